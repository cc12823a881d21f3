//! Measures what it costs that a service survives its machine.

mod cluster;
mod cores;
mod failover;
mod idle;
mod ledger;
mod load;
mod log;
mod redis;
mod resp;
mod syncs;
mod transfer;
mod wire;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, bail};
use clap::{Args, Parser};
use onefold_bench_common::fleet::{Event, Fleet};

use wire::Http;

/// Measures services beside themselves without a backup, and beside Redis.
#[derive(Parser)]
enum Program {
    /// Transfers of a ledger: rate, latency, CPU time.
    Ledger(ledger::Arguments),
    /// The longest gap after SIGKILL of the primary.
    Failover(failover::Arguments),
    /// The longest pause while a large service gets a new backup.
    Transfer(transfer::Arguments),
    /// Bytes between the members of a pair.
    Log(log::Arguments),
    /// `redis-benchmark` against the example that speaks its protocol, and against Redis.
    Redis(resp::Arguments),
    /// CPU time of services that nobody uses.
    Idle(idle::Arguments),
}

/// What all programs want to know.
#[derive(Args)]
struct Common {
    /// The product's program.
    #[arg(long)]
    onefold: PathBuf,
    /// Folder on the disk to measure.
    #[arg(long)]
    data_dir: PathBuf,
    /// The first of some hundred ports that nobody uses.
    #[arg(long, default_value_t = 27_000)]
    base_port: u16,
}

fn main() -> Result<()> {
    match Program::parse() {
        Program::Ledger(arguments) => ledger::run(&arguments),
        Program::Failover(arguments) => failover::run(&arguments),
        Program::Transfer(arguments) => transfer::run(&arguments),
        Program::Log(arguments) => log::run(&arguments),
        Program::Redis(arguments) => resp::run(&arguments),
        Program::Idle(arguments) => idle::run(&arguments),
    }
}

/// One request on a connection of its own.
fn ask(address: &str, method: &str, path: &str, body: &str) -> Result<String> {
    let mut fleet = Fleet::<Http>::connect(std::iter::once(address))?;
    fleet.wire(0).request(method, path, body);
    let (mut answer, mut end) = (String::new(), None);
    while end.is_none() {
        fleet.turn(Duration::from_secs(1), &mut |_, _, event| match event {
            Event::Message(text) => answer = String::from_utf8_lossy(text).into_owned(),
            Event::End { succeeded } => end = Some(succeeded),
        })?;
    }
    match end {
        Some(true) => Ok(answer),
        _ => bail!("{method} {path} was refused: {answer}"),
    }
}
