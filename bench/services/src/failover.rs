//! The longest time without an answer when a service's primary is killed.

use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use clap::Args;
use onefold_bench_common::fleet::Fleet;
use onefold_bench_common::statistics::Summary;
use rand::distr::{Alphanumeric, SampleString};

use crate::cluster::{Cluster, address, node};
use crate::load::transfers;
use crate::wire::Http;
use crate::{Common, ask};

/// Load before and after a kill.
const BEFORE: Duration = Duration::from_secs(1);
const AFTER: Duration = Duration::from_secs(4);

/// What a node needs after its start to take part in everything.
const REST: Duration = Duration::from_secs(3);

/// Bytes of each path with which the Python example is filled.
const PATH_BYTES: usize = 32 << 10;

#[derive(Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    common: Common,
    /// The ledger, compiled; with --python-mib, the Python example.
    #[arg(long)]
    module: PathBuf,
    /// Fill the Python example, which counts the visits of each path, with so many MiB of random paths.
    #[arg(long)]
    python_mib: Option<usize>,
    /// The service's mode.
    #[arg(long, default_value = "pair")]
    mode: String,
    #[arg(long, default_value_t = 12)]
    kills: u32,
    /// How many clients there are, half of them at each of the nodes that live.
    #[arg(long, default_value_t = 16)]
    clients: usize,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let Arguments { common, module, python_mib, mode, kills, clients } = arguments;
    let cluster = Cluster::start(&common.onefold, &common.data_dir, common.base_port, 3)?;
    cluster.deploy(module, "bank", 0, &["--mode", mode])?;
    let status = cluster.wait_for_state("bank", "protected")?;
    let front = address(&status, node(&status, "primary")?)?;
    match python_mib {
        Some(mib) => fill(&front, *mib)?,
        None => open_accounts(&front)?,
    }
    println!("{clients} clients; mode {mode}; SIGKILL of the primary's process");
    let mut answered = 0;
    let (mut plain, mut leading) = (Vec::new(), Vec::new());
    for kill in 0..*kills {
        // A snapshot that was written while a node was dead has to be repaired first.
        cluster.wait_for("healthy cluster", || Ok(cluster.run(&["status"]).is_ok()))?;
        let mut status = cluster.wait_for_state("bank", "protected")?;
        // Every other time that node leads the cluster's own group, too, where the members allow it.
        let leader = leader(&cluster)?;
        let is_wanted = kill % 2 == 1;
        let primary_leads = node(&status, "primary")? == leader;
        let backup_leads = node(&status, "backup")? == leader;
        if is_wanted && backup_leads || !is_wanted && primary_leads {
            cluster.run(&["service", "move", "bank"])?;
            status = cluster.wait_for_state("bank", "protected")?;
        }
        let primary = node(&status, "primary")?;
        let living: Vec<String> = (1..=3)
            .filter(|it| *it != primary)
            .map(|it| address(&status, it))
            .collect::<Result<_>>()?;
        let addresses = living.iter().map(String::as_str).cycle().take(*clients);
        let mut fleet = Fleet::<Http>::connect(addresses)?;
        let start = Instant::now();
        let (seen, killed_at) = thread::scope(|scope| {
            let killing = scope.spawn(|| {
                thread::sleep(BEFORE);
                let at = Instant::now();
                cluster.act("kill", primary).map(|()| at)
            });
            let seen = transfers(&mut fleet, || start.elapsed() < BEFORE + AFTER);
            (seen, killing.join())
        });
        let (seen, killed_at) = (seen?, killed_at.map_err(|_| anyhow!("nobody was killed"))??);
        ensure!(seen.failed == 0, "{} transfers failed", seen.failed);
        if python_mib.is_some() {
            answered += seen.micros.len() + 1;
            let visits = ask(&living[0], "GET", "/transfers", "")?;
            ensure!(
                visits.trim() == answered.to_string(),
                "{answered} answers, but a count of {visits}"
            );
        }
        let after = seen.gaps.iter().filter(|(since, gap)| *since + *gap >= killed_at);
        let gap = after.map(|(_, gap)| gap.as_secs_f64() * 1e3).fold(0.0, f64::max);
        let leads = primary == leader;
        println!(
            "gap {gap:.0} ms; the node {} the system group",
            if leads { "led" } else { "did not lead" }
        );
        if leads { &mut leading } else { &mut plain }.push(gap);
        cluster.act("start", primary)?;
        thread::sleep(REST);
    }
    for (name, gaps) in [("did not lead", plain), ("led", leading)] {
        if !gaps.is_empty() {
            println!("median where the node {name} the system group: {:.0} ms", Summary::of(gaps));
        }
    }
    Ok(())
}

fn open_accounts(front: &str) -> Result<()> {
    for account in ["a", "b"] {
        ask(front, "PUT", &format!("/accounts/{account}?balance=1000000000"), "")?;
    }
    Ok(())
}

fn fill(front: &str, mib: usize) -> Result<()> {
    for _ in 0..(mib << 20) / PATH_BYTES {
        let name = Alphanumeric.sample_string(&mut rand::rng(), PATH_BYTES);
        ask(front, "GET", &format!("/{name}"), "")?;
    }
    println!("Python, with {mib} MiB of keys in a dictionary");
    Ok(())
}

/// Who leads the system group.
fn leader(cluster: &Cluster) -> Result<u64> {
    let status = cluster.run(&["status", "--output", "json"])?;
    let status: serde_json::Value = serde_json::from_str(&status)?;
    let nodes = status["nodes"].as_array().context("no nodes")?;
    let groups = nodes.iter().filter_map(|node| node["status"]["groups"].as_array()).flatten();
    let system = groups.filter(|group| group["group"] == 1 && group["leader"].is_u64());
    let latest = system.max_by_key(|group| group["term"].as_u64());
    latest.and_then(|group| group["leader"].as_u64()).context("nobody leads")
}
