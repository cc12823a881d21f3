//! Clients of services and of Redis: bytes in and bytes out, one request at a time.

use std::borrow::Cow;

use anyhow::{Context, Result, bail, ensure};
use onefold_bench_common::fleet::{Event, Protocol};

/// A client that speaks HTTP/1.1 and keeps its connection.
pub(crate) struct Http {
    host: String,
    out: Vec<u8>,
    partial: Vec<u8>,
}

/// How a client asks for a transfer between two accounts.
pub(crate) trait Ledger: Protocol {
    /// Appends the request for a transfer of one coin, and says how many bytes it has.
    fn transfer(&mut self, from: char, to: char) -> usize;
}

impl Http {
    /// Appends a request, and says how many bytes it has.
    pub(crate) fn request(&mut self, method: &str, path: &str, body: &str) -> usize {
        let (host, length) = (&self.host, body.len());
        let before = self.out.len();
        self.out.extend_from_slice(
            format!(
                "{method} {path} HTTP/1.1\r\nhost: {host}\r\ncontent-length: {length}\r\n\r\n{body}"
            )
            .as_bytes(),
        );
        self.out.len() - before
    }
}

impl Ledger for Http {
    fn transfer(&mut self, from: char, to: char) -> usize {
        self.request("POST", "/transfers", &format!("from={from}&to={to}&amount=1"))
    }
}

impl Protocol for Http {
    fn new(address: &str) -> Self {
        Self { host: address.to_owned(), out: Vec::new(), partial: Vec::new() }
    }

    fn out(&mut self) -> &mut Vec<u8> {
        &mut self.out
    }

    fn receive(&mut self, bytes: &[u8], on: &mut impl FnMut(u32, Event<'_>)) -> Result<()> {
        self.partial.extend_from_slice(bytes);
        let Some(end) = self.partial.windows(4).position(|it| it == b"\r\n\r\n") else {
            return Ok(());
        };
        let head = std::str::from_utf8(&self.partial[..end]).context("an answer of text")?;
        let length = head.lines().find_map(|line| {
            let (name, value) = line.split_once(':')?;
            name.eq_ignore_ascii_case("content-length")
                .then(|| value.trim().parse::<usize>().ok())?
        });
        let rest = &self.partial[end + 4..];
        let body = match length {
            Some(length) => {
                ensure!(rest.len() <= length, "more than one answer to one request");
                rest.get(..length).map(Cow::Borrowed)
            }
            None => join_chunks(rest)?.map(Cow::Owned),
        };
        let Some(body) = body else { return Ok(()) };
        let succeeded = head.split(' ').nth(1).is_some_and(|status| status.starts_with('2'));
        on(0, Event::Message(&body));
        on(0, Event::End { succeeded });
        self.partial.clear();
        Ok(())
    }
}

/// A chunked body without trailers, once all of it is there.
fn join_chunks(mut rest: &[u8]) -> Result<Option<Vec<u8>>> {
    let mut body = Vec::new();
    while let Some(end) = rest.windows(2).position(|pair| pair == b"\r\n") {
        let length = usize::from_str_radix(std::str::from_utf8(&rest[..end])?, 16);
        let length = length.context("an answer with neither a length nor chunks")?;
        let Some((chunk, later)) = rest[end + 2..].split_at_checked(length + 2) else { break };
        if length == 0 {
            return Ok(Some(body));
        }
        body.extend_from_slice(&chunk[..length]);
        rest = later;
    }
    Ok(None)
}

/// A client of Redis, whose answer counts once a replica has it, too.
pub(crate) struct Redis {
    out: Vec<u8>,
    partial: Vec<u8>,
}

/// What the ledger's transfer does, as a script: checked and then done, in one step.
const TRANSFER: &str = "\
local payer = tonumber(redis.call('GET', KEYS[1])) \
local amount = tonumber(ARGV[1]) \
if not payer or redis.call('EXISTS', KEYS[2]) == 0 then return redis.error_reply('no account') end \
if payer < amount then return redis.error_reply('too little') end \
redis.call('INCRBY', KEYS[2], amount) \
return redis.call('DECRBY', KEYS[1], amount)";

impl Redis {
    pub(crate) fn command(&mut self, words: &[&str]) {
        self.out.extend_from_slice(&command(words));
    }
}

/// A command as bytes.
pub(crate) fn command(words: &[&str]) -> Vec<u8> {
    let mut text = format!("*{}\r\n", words.len());
    for word in words {
        text.push_str(&format!("${}\r\n{word}\r\n", word.len()));
    }
    text.into_bytes()
}

impl Ledger for Redis {
    fn transfer(&mut self, from: char, to: char) -> usize {
        let before = self.out.len();
        let (from, to) = (from.to_string(), to.to_string());
        // The server keeps compiled scripts by their text.
        self.command(&["EVAL", TRANSFER, "2", &from, &to, "1"]);
        self.command(&["WAIT", "1", "0"]);
        self.out.len() - before
    }
}

impl Protocol for Redis {
    fn new(_address: &str) -> Self {
        Self { out: Vec::new(), partial: Vec::new() }
    }

    fn out(&mut self) -> &mut Vec<u8> {
        &mut self.out
    }

    fn receive(&mut self, bytes: &[u8], on: &mut impl FnMut(u32, Event<'_>)) -> Result<()> {
        self.partial.extend_from_slice(bytes);
        let text = std::str::from_utf8(&self.partial).context("an answer of text")?;
        if text.matches("\r\n").count() < 2 {
            return Ok(());
        }
        let mut lines = text.split("\r\n");
        let (Some(transfer), Some(replicas)) = (lines.next(), lines.next()) else {
            bail!("an answer without lines");
        };
        let succeeded = transfer.starts_with(':') && replicas == ":1";
        on(0, Event::End { succeeded });
        self.partial.clear();
        Ok(())
    }
}
