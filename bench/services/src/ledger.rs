//! The same ledger alone, with a backup, on disks, and in Redis.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use onefold_bench_common::fleet::Fleet;
use onefold_bench_common::statistics::{Meter, Summary};
use onefold_bench_common::turns::{PAUSE, Turns, count};
use onefold_bench_common::{limits, process};

use crate::cluster::{Cluster, PORTS, address, node};
use crate::cores;
use crate::load::{Seen, transfers};
use crate::redis::Pair;
use crate::wire::{Http, Ledger, Redis};
use crate::{Common, ask, syncs};

/// Coins of each account at the start.
const BALANCE: u64 = 1_000_000_000;

#[derive(Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    common: Common,
    #[command(flatten)]
    turns: Turns,
    /// The ledger, compiled.
    #[arg(long)]
    module: PathBuf,
    /// How many clients there are at once.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 64], value_parser = count)]
    clients: Vec<usize>,
    /// Give the process that serves a core of its own; all others and the clients share the next one.
    #[arg(long)]
    pin: bool,
    /// Only these: alone, pair, durable, redis, redis-memory.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
}

struct Contender {
    name: &'static str,
    address: String,
    /// The process that serves comes first.
    processes: Vec<u32>,
    is_redis: bool,
}

/// What one turn came to.
struct Turn {
    per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
    /// CPU time an operation of the process that serves, and of all.
    serving_micros: f64,
    all_micros: f64,
    client_micros: f64,
    /// Of all processes, for one operation.
    wake_ups: f64,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let Arguments { common, turns, module, clients, pin, only } = arguments;
    let wants = |name: &str| only.is_empty() || only.iter().any(|it| it == name);
    limits::print(&common.data_dir)?;
    if wants("durable") {
        syncs::print(&common.data_dir)?;
    }
    let start = |at: u16, nodes| {
        Cluster::start(&common.onefold, &common.data_dir, common.base_port + PORTS * at, nodes)
    };
    let mut contenders = Vec::new();
    let mut clusters = Vec::new();
    if wants("alone") {
        let cluster = start(0, 1)?;
        cluster.deploy(module, "bank", 0, &[])?;
        contenders.push(contender("alone", &cluster, "bank", "alone")?);
        clusters.push(cluster);
    }
    if wants("pair") || wants("durable") {
        let cluster = start(1, 3)?;
        for (at, name) in ["pair", "durable"].into_iter().enumerate().filter(|(_, it)| wants(it)) {
            cluster.deploy(module, name, 10 * at as u16, &["--mode", name])?;
            contenders.push(contender(name, &cluster, name, "protected")?);
        }
        clusters.push(cluster);
    }
    let mut pairs = Vec::new();
    for (at, name) in ["redis", "redis-memory"].into_iter().enumerate() {
        if wants(name) {
            let port = common.base_port + PORTS * 2 + 10 * at as u16;
            let pair = Pair::start(&common.data_dir, port, name == "redis")?;
            for account in ["a", "b"] {
                pair.ask(&["SET", account, &BALANCE.to_string()])?;
            }
            let (address, processes) = (pair.address.clone(), pair.processes());
            contenders.push(Contender { name, address, processes, is_redis: true });
            pairs.push(pair);
        }
    }
    println!("{turns}{}", if *pin { "; who serves has a core of its own" } else { "" });
    for clients in clients {
        println!("\n{clients} clients");
        println!(
            "{:<14}{:>9}{:>9}{:>9}{:>14}{:>10}{:>12}",
            "ledger", "per s", "p50 ms", "p99 ms", "serving µs/op", "all µs/op", "client µs/op"
        );
        let mut all: Vec<Vec<Turn>> = contenders.iter().map(|_| Vec::new()).collect();
        for _ in 0..turns.rounds {
            for (contender, turns_of) in contenders.iter().zip(&mut all) {
                if *pin {
                    cores::divide(&contender.processes)?;
                }
                let turn = match contender.is_redis {
                    true => measure::<Redis>(contender, *clients, *turns)?,
                    false => measure::<Http>(contender, *clients, *turns)?,
                };
                println!(
                    "{:<14}{:>9.0}{:>9.3}{:>9.3}{:>14.1}{:>10.1}{:>12.1}",
                    contender.name,
                    turn.per_second,
                    turn.p50_ms,
                    turn.p99_ms,
                    turn.serving_micros,
                    turn.all_micros,
                    turn.client_micros
                );
                turns_of.push(turn);
                std::thread::sleep(PAUSE);
            }
        }
        summarize(&contenders, &all);
        compare_with_redis(&contenders, &all);
    }
    for contender in contenders.iter().filter(|it| !it.is_redis) {
        let sum = ask(&contender.address, "GET", "/sum", "")?;
        ensure!(sum.trim() == (2 * BALANCE).to_string(), "{}: the sum is {sum}", contender.name);
    }
    println!("\nthe sum of all accounts never changed");
    Ok(())
}

/// Opens the accounts of a ledger, and says whom to ask.
fn contender(
    name: &'static str,
    cluster: &Cluster,
    service: &str,
    state: &str,
) -> Result<Contender> {
    let status = cluster.wait_for_state(service, state)?;
    let primary = node(&status, "primary")?;
    let address = address(&status, primary)?;
    for account in ["a", "b"] {
        ask(&address, "PUT", &format!("/accounts/{account}?balance={BALANCE}"), "")?;
    }
    let first = cluster.process(primary)?;
    let others = cluster.processes()?.into_iter().filter(|process| *process != first);
    let processes = std::iter::once(first).chain(others).collect();
    Ok(Contender { name, address, processes, is_redis: false })
}

fn measure<W: Ledger>(contender: &Contender, clients: usize, turns: Turns) -> Result<Turn> {
    let addresses = std::iter::repeat_n(&*contender.address, clients);
    let mut fleet = Fleet::<W>::connect(addresses)?;
    let mut during = |duration: Duration| -> Result<Seen> {
        let until = Instant::now() + duration;
        transfers(&mut fleet, || Instant::now() < until)
    };
    during(turns.warm_up())?;
    let serving = *contender.processes.first().context("nobody serves")?;
    let before = process::cpu_time(serving)?;
    let wake_ups_before = cores::wake_ups(&contender.processes)?;
    let meter = Meter::start(|| contender.processes.iter().copied().map(process::cpu_time).sum())?;
    let Seen { micros, failed, .. } = during(turns.duration())?;
    let outcome = meter.stop(micros)?;
    ensure!(failed == 0, "{failed} transfers failed at {}", contender.name);
    let serving = process::cpu_time(serving)? - before;
    let wake_ups = cores::wake_ups(&contender.processes)?.saturating_sub(wake_ups_before);
    Ok(Turn {
        wake_ups: wake_ups as f64 / outcome.done as f64,
        per_second: outcome.per_second(),
        p50_ms: outcome.p50_ms,
        p99_ms: outcome.p99_ms,
        serving_micros: serving.as_secs_f64() * 1e6 / outcome.done as f64,
        all_micros: outcome.server_micros(),
        client_micros: outcome.client_micros(),
    })
}

/// Prints medians, and each as a multiple of the first contender in the same round.
fn summarize(contenders: &[Contender], all: &[Vec<Turn>]) {
    let Some(first) = all.first() else { return };
    for (contender, turns) in contenders.iter().zip(all) {
        let of = |figure: fn(&Turn) -> f64| Summary::of(turns.iter().map(figure));
        let ratio = |figure: fn(&Turn) -> f64| {
            Summary::of(turns.iter().zip(first).map(|(own, first)| figure(own) / figure(first)))
        };
        println!(
            "median {}: {:.0} per s; p50 {:.3} ms; p99 {:.2} ms; CPU of who serves {:.1} µs, of all {:.1} µs; {:.2} wake-ups",
            contender.name,
            of(|it| it.per_second),
            of(|it| it.p50_ms),
            of(|it| it.p99_ms),
            of(|it| it.serving_micros),
            of(|it| it.all_micros),
            of(|turn| turn.wake_ups),
        );
        if !std::ptr::eq(turns, first) {
            println!(
                "  beside {}: {:.2} of the rate; {:.2} of the CPU of who serves; p50 {:+.3} ms",
                contenders[0].name,
                ratio(|it| it.per_second),
                ratio(|it| it.serving_micros),
                of(|it| it.p50_ms).median - Summary::of(first.iter().map(|it| it.p50_ms)).median,
            );
        }
    }
}

/// Prints the rate of mode `durable` as a multiple of that of Redis in the same round, if both have run.
fn compare_with_redis(contenders: &[Contender], all: &[Vec<Turn>]) {
    let turns_of = |name| all.get(contenders.iter().position(|contender| contender.name == name)?);
    if let Some(durable) = turns_of("durable")
        && let Some(redis) = turns_of("redis")
    {
        let ratios = durable.iter().zip(redis).map(|(own, peer)| own.per_second / peer.per_second);
        println!("durable ÷ redis: {:.2}", Summary::of(ratios));
    }
}
