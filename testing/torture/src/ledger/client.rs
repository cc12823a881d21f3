//! A client of the ledger, by HTTP through any node.

use std::time::Duration;

use anyhow::{anyhow, ensure};
use bytes::{Buf, Bytes};
use hyper::{Method, Request, StatusCode};
use onefold_local::retry_for;

use crate::http::{Connection, Endpoint};

/// How many accounts there are.
pub const ACCOUNTS: usize = 16;
/// What is in each of them at first.
pub const AMOUNT_AT_FIRST: u64 = 1_000;

/// How long a client waits for an answer before it asks elsewhere.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// What all accounts hold.
pub type Balances = [u64; ACCOUNTS];

/// What a client wishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Drawn at random, so that it names one operation.
    pub id: u64,
    pub from: u8,
    pub to: u8,
    pub amount: u64,
}

/// What the ledger said of a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answer {
    /// Which transfer it was, from 1.
    pub number: u64,
    /// All balances together.
    pub sum: u64,
    /// What is left where it came from.
    pub left: u64,
    /// What there is now where it went to.
    pub now: u64,
    pub moved: u64,
}

/// A transfer as the ledger lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listed {
    pub id: u64,
    pub from: u8,
    pub to: u8,
    pub moved: u64,
}

/// A part of the list, and the balances after all of it.
#[derive(Clone, Debug)]
pub struct Page {
    pub count: u64,
    pub balances: Balances,
    pub transfers: Vec<Listed>,
}

/// Why there is no answer.
#[derive(Debug)]
pub enum Failure {
    /// Nobody knows whether the request was handled.
    Unknown(String),
    /// The ledger's program failed, which it never does.
    Program(String),
}

/// A client, with the connection that it used last.
#[derive(Default)]
pub struct LedgerClient {
    connection: Connection,
}

impl LedgerClient {
    /// Lets go of the connection.
    pub fn leave(&mut self) {
        self.connection = Connection::default();
    }

    /// Asks for a transfer. With a key it happens once, however often it is asked for.
    pub async fn transfer(
        &mut self,
        address: &Endpoint,
        operation: &Operation,
        has_key: bool,
    ) -> Result<Answer, Failure> {
        let Operation { id, from, to, amount } = operation;
        let path = format!("/{from}/{to}/{amount}/{id}");
        let key = has_key.then(|| id.to_string());
        let body = self.ask(address, Method::POST, &path, key).await?;
        parse_answer(&body).ok_or_else(|| {
            Failure::Program(format!("a transfer's answer is {:?}", String::from_utf8_lossy(&body)))
        })
    }

    /// Reads the list behind a transfer.
    pub async fn read(&mut self, address: &Endpoint, behind: u64) -> Result<Page, Failure> {
        let body = self.ask(address, Method::GET, &format!("/{behind}/"), None).await?;
        let length = body.len();
        parse_page(body).ok_or_else(|| Failure::Program(format!("a list has {length} bytes")))
    }

    async fn ask(
        &mut self,
        address: &Endpoint,
        method: Method,
        path: &str,
        key: Option<String>,
    ) -> Result<Bytes, Failure> {
        let mut request = Request::builder().method(method).uri(path);
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        let answer = self.connection.send(address, request, Bytes::new(), ANSWER_TIMEOUT).await;
        let answer = answer.map_err(|error| Failure::Unknown(format!("{error:#}")))?;
        let (status, body) = (answer.status(), answer.into_body());
        let text = || format!("{status}: {}", String::from_utf8_lossy(&body).trim());
        match status {
            StatusCode::OK => Ok(body),
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => {
                self.leave();
                Err(Failure::Unknown(text()))
            }
            _ => Err(Failure::Program(text())),
        }
    }
}

fn parse_answer(body: &[u8]) -> Option<Answer> {
    let text = std::str::from_utf8(body).ok()?.strip_suffix('\n')?;
    let numbers: Vec<u64> = text.split(' ').map(str::parse).collect::<Result<_, _>>().ok()?;
    let [number, sum, left, now, moved] = numbers[..] else { return None };
    Some(Answer { number, sum, left, now, moved })
}

fn parse_page(mut body: Bytes) -> Option<Page> {
    const NUMBER_BYTES: usize = 8;
    if body.len() < NUMBER_BYTES * (1 + ACCOUNTS) {
        return None;
    }
    let count = body.get_u64_le();
    let balances = std::array::from_fn(|_| body.get_u64_le());
    let mut transfers = Vec::with_capacity(body.len() / (2 * NUMBER_BYTES));
    while body.len() >= 2 * NUMBER_BYTES {
        let (id, packed) = (body.get_u64_le(), body.get_u64_le());
        let [from, to, ..] = packed.to_le_bytes();
        transfers.push(Listed { id, from, to, moved: packed >> 16 });
    }
    body.is_empty().then_some(Page { count, balances, transfers })
}

/// Reads everything behind a transfer at a ledger that nobody changes any more, within `timeout`.
pub async fn read_back(address: &Endpoint, behind: u64, timeout: Duration) -> anyhow::Result<Page> {
    retry_for(timeout, || read_all(address, behind)).await
}

/// Reads the accounts once, and no transfers.
pub async fn read_balances(address: &Endpoint) -> anyhow::Result<Balances> {
    Ok(read_page(&mut LedgerClient::default(), address, u64::from(u32::MAX)).await?.balances)
}

async fn read_all(address: &Endpoint, behind: u64) -> anyhow::Result<Page> {
    let mut client = LedgerClient::default();
    let mut all = read_page(&mut client, address, behind).await?;
    loop {
        let read = all.transfers.len() as u64;
        let next = read_page(&mut client, address, behind + read).await?;
        ensure!(
            (all.count, all.balances) == (next.count, next.balances),
            "the ledger changes while it is read"
        );
        if next.transfers.is_empty() {
            return Ok(all);
        }
        all.transfers.extend(next.transfers);
    }
}

async fn read_page(
    client: &mut LedgerClient,
    address: &Endpoint,
    behind: u64,
) -> anyhow::Result<Page> {
    let page = client.read(address, behind).await;
    page.map_err(|(Failure::Unknown(why) | Failure::Program(why))| {
        anyhow!("the ledger cannot be read: {why}")
    })
}
