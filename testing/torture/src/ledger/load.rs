//! Clients that move amounts through any node, and write down what they see.

use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_checker::history::Nanos;
use onefold_worker::boxed;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::client::{ACCOUNTS, AMOUNT_AT_FIRST, Failure, LedgerClient, Operation};
use super::judge::{Look, Transfer};
use crate::http::Endpoint;

/// One of so many clients gives its requests no key, and does not repeat them.
const KEYLESS_CLIENTS: u64 = 4;
/// Longest rest between two requests. Answers to requests with a key are kept for minutes, and clients
/// without a rest would reach the bound of that.
const REST_MAX: Duration = Duration::from_millis(90);
/// Rest before a request is repeated that got no answer.
const REPEAT_PAUSE: Duration = Duration::from_millis(20);
/// Of so many requests, one goes to another node than the one before.
const REQUESTS_PER_NODE: u32 = 20;
/// Of so many answered requests, one is repeated.
const ANSWERS_PER_REPEAT: u32 = 16;
/// Of so many requests, one only looks at the accounts.
const REQUESTS_PER_LOOK: u32 = 8;

/// What clients saw.
#[derive(Default)]
pub struct Seen {
    /// The transfers that they asked for.
    pub transfers: Vec<Transfer>,
    /// Their reads of the accounts.
    pub looks: Vec<Look>,
    /// What a ledger never answers.
    pub failures: Vec<String>,
}

/// The clients of one round.
pub struct Clients {
    tasks: JoinSet<Seen>,
    stop: CancellationToken,
    give_up: CancellationToken,
}

impl Clients {
    /// Starts so many, at one address or more. Times are counted from `epoch`.
    pub fn start(count: u64, seed: u64, epoch: Instant, addresses: &Arc<[Endpoint]>) -> Self {
        let (stop, give_up) = (CancellationToken::new(), CancellationToken::new());
        let mut tasks = JoinSet::new();
        for number in 0..count {
            let random = SmallRng::seed_from_u64(seed ^ number);
            let client = Client {
                random,
                epoch,
                addresses: Arc::clone(addresses),
                node: addresses[0].clone(),
                client: LedgerClient::default(),
                has_keys: !number.is_multiple_of(KEYLESS_CLIENTS),
                give_up: give_up.clone(),
                seen: Seen::default(),
            };
            tasks.spawn(boxed(client.run(stop.clone())));
        }
        Self { tasks, stop, give_up }
    }

    /// Stops them after their last request, which they repeat until it is answered, but not beyond
    /// `timeout`.
    pub async fn stop(mut self, timeout: Duration) -> Seen {
        self.stop.cancel();
        let mut all = Seen::default();
        let deadline = tokio::time::sleep(timeout);
        tokio::pin!(deadline);
        loop {
            tokio::select! {
                seen = self.tasks.join_next() => match seen {
                    Some(Ok(seen)) => {
                        all.transfers.extend(seen.transfers);
                        all.looks.extend(seen.looks);
                        all.failures.extend(seen.failures);
                    }
                    Some(Err(error)) => all.failures.push(format!("a client failed: {error}")),
                    None => return all,
                },
                () = &mut deadline, if !self.give_up.is_cancelled() => self.give_up.cancel(),
            }
        }
    }
}

struct Client {
    random: SmallRng,
    epoch: Instant,
    addresses: Arc<[Endpoint]>,
    node: Endpoint,
    client: LedgerClient,
    has_keys: bool,
    give_up: CancellationToken,
    seen: Seen,
}

impl Client {
    async fn run(mut self, stop: CancellationToken) -> Seen {
        self.go_elsewhere();
        while !stop.is_cancelled() {
            let rest = self.random.random_range(0..REST_MAX.as_micros() as u64);
            tokio::time::sleep(Duration::from_micros(rest)).await;
            if self.random.random_ratio(1, REQUESTS_PER_NODE) {
                self.go_elsewhere();
            }
            if self.random.random_ratio(1, REQUESTS_PER_LOOK) {
                self.look().await;
            } else {
                self.transfer().await;
            }
        }
        self.seen
    }

    fn now(&self) -> Nanos {
        u64::try_from(self.epoch.elapsed().as_nanos()).unwrap_or(Nanos::MAX)
    }

    fn go_elsewhere(&mut self) {
        self.client.leave();
        if let Some(address) = self.addresses.choose(&mut self.random) {
            self.node.clone_from(address);
        }
    }

    /// Looks at the accounts, and at no transfers: nobody counts that far.
    async fn look(&mut self) {
        let called = self.now();
        match self.client.read(&self.node, u64::from(u32::MAX)).await {
            Ok(page) => {
                let (count, balances) = (page.count, page.balances);
                self.seen.looks.push(Look { called, returned: self.now(), count, balances });
            }
            Err(failure) => self.recover(failure).await,
        }
    }

    async fn transfer(&mut self) {
        let account = |random: &mut SmallRng| random.random_range(0..ACCOUNTS as u8);
        let operation = Operation {
            id: self.random.random(),
            from: account(&mut self.random),
            to: account(&mut self.random),
            amount: self.random.random_range(0..AMOUNT_AT_FIRST),
        };
        let (called, has_key) = (self.now(), self.has_keys);
        let mut transfer = Transfer { operation, called, has_key, answer: None, again: None };
        while transfer.answer.is_none() && !self.give_up.is_cancelled() {
            match self.client.transfer(&self.node, &operation, has_key).await {
                Ok(answer) => transfer.answer = Some((self.now(), answer)),
                Err(failure) => {
                    self.recover(failure).await;
                    if !has_key {
                        break;
                    }
                }
            }
        }
        if has_key && transfer.answer.is_some() && self.random.random_ratio(1, ANSWERS_PER_REPEAT) {
            self.go_elsewhere();
            match self.client.transfer(&self.node, &operation, has_key).await {
                Ok(answer) => transfer.again = Some(answer),
                Err(failure) => self.recover(failure).await,
            }
        }
        self.seen.transfers.push(transfer);
    }

    async fn recover(&mut self, failure: Failure) {
        if let Failure::Program(what) = failure {
            self.seen.failures.push(what);
        }
        self.go_elsewhere();
        tokio::time::sleep(REPEAT_PAUSE).await;
    }
}
