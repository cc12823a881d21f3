//! Listing a bucket of many keys from its first to its last.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::Args;
use onefold_bench_common::report::{Page, Table};
use onefold_bench_common::statistics::{Meter, Outcome};
use onefold_bench_common::turns::{Turns, count};

use crate::deferred;
use crate::servers::{BUCKET, Contender, Servers};
use crate::small::{Bodies, fill};

#[derive(Args)]
// A listing reads no data, so the code does not matter.
#[command(mut_arg("storage", |storage| storage.default_value("copies")))]
pub(crate) struct Arguments {
    #[command(flatten)]
    servers: Servers,
    #[command(flatten)]
    turns: Turns,
    /// Keys in the bucket.
    #[arg(long, default_value = "100000", value_parser = count)]
    keys: usize,
}

/// Bytes of an object that is only listed.
const OBJECT_BYTES: usize = 16;

/// Measures one client that asks for one page of a thousand after the other, and begins
/// again at the first until the turn is over.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    println!("{}", arguments.turns);
    let contenders = arguments.servers.start()?;
    let bodies = Bodies::new(OBJECT_BYTES);
    for contender in &contenders {
        fill(contender, &bodies, "listed", 0..arguments.keys as u32)?;
        deferred::finish(contender)?;
    }
    let title = format!("keys listed, {} in the bucket, times of pages of 1,000", arguments.keys);
    let mut table = Table::new(title);
    for _ in 0..arguments.turns.rounds {
        for contender in &contenders {
            let meter = Meter::start(|| contender.cpu_time())?;
            let mut listed = 0;
            let mut micros = Vec::new();
            while meter.started().elapsed() < arguments.turns.duration() {
                let (keys, pages) = list(contender)?;
                ensure!(keys == arguments.keys, "{} listed {keys} keys", contender.name);
                listed += keys as u64;
                micros.extend(pages);
            }
            let outcome = Outcome { done: listed, ..meter.stop(micros)? };
            table.add(&contender.name, outcome);
        }
    }
    let mut page = Page::default();
    page.add(table);
    page.print();
    Ok(())
}

/// Lists all keys; answers how many there were, and the microseconds that each page took.
fn list(contender: &Contender) -> Result<(usize, Vec<u32>)> {
    let mut connection = contender.connect_blocking(0)?;
    let (path, mut query) = (format!("/{BUCKET}"), "list-type=2".to_owned());
    let (mut keys, mut micros) = (0, Vec::new());
    loop {
        let (begun, mut page) = (Instant::now(), Vec::new());
        let body = std::iter::empty();
        connection.call(("GET", &path, &query), body, |piece| page.extend_from_slice(piece))?;
        micros.push(u32::try_from(begun.elapsed().as_micros()).unwrap_or(u32::MAX));
        let page = std::str::from_utf8(&page)?;
        keys += page.matches("<Key>").count();
        if !page.contains("<IsTruncated>true</IsTruncated>") {
            return Ok((keys, micros));
        }
        let (_, rest) = page.split_once("<NextContinuationToken>").context("no token")?;
        let (token, _) = rest.split_once('<').context("a token without end")?;
        query = format!("continuation-token={}&list-type=2", encode(token));
    }
}

/// Percent-encodes a query's value.
fn encode(value: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let encoded = value.bytes().map(|byte| match is_plain(byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    });
    encoded.collect()
}
