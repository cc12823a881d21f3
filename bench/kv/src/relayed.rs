//! A node without a replica beside one that has one: what writes, events and idle watches cost at each.

use std::fs::File;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use onefold_bench_common::fleet::Fleet;
use onefold_bench_common::members::Members;
use onefold_bench_common::process::{anonymous_bytes, cpu_time, mib};
use onefold_bench_common::report::{Page, Table};
use onefold_bench_common::statistics::Outcome;
use onefold_bench_common::turns::{PAUSE, Turns, count};
use onefold_bench_common::{NODES, free_addresses};

use crate::contenders::Servers;
use crate::grpc::Connection;
use crate::keyspaces::{SETTLING, create_keyspace, free_ports, get};
use crate::load::{self, Action, Load};
use crate::watch::{self, Shape};

#[derive(Args)]
#[command(mut_arg("rounds", |rounds| rounds.default_value("3")))]
#[command(mut_arg("seconds", |seconds| seconds.default_value("2")))]
pub(crate) struct Arguments {
    #[command(flatten)]
    servers: Servers,
    #[command(flatten)]
    turns: Turns,
    /// Clients that write, each with one operation under way.
    #[arg(long, default_value = "256", value_parser = count)]
    clients: usize,
    /// Keys of eight bytes.
    #[arg(long, default_value = "10000", value_parser = count)]
    keys: usize,
    /// Bytes of a value.
    #[arg(long, default_value_t = 600)]
    bytes: usize,
    /// Watchers of the one key that is written.
    #[arg(long, default_value = "1000", value_parser = count)]
    watchers: usize,
    /// Watches of a key each, whose memory is measured.
    #[arg(long, default_value = "100000", value_parser = count)]
    idle_watches: usize,
}

const CLIENTS_PER_CONNECTION: usize = 16;
const WATCHERS_PER_STREAM: usize = 10;
const IDLE_WATCHES_PER_STREAM: usize = 1000;
const PUTS_UNDER_WAY: usize = 4;
/// Longest wait for the fourth node to serve the keyspace.
const READY_MAX: Duration = Duration::from_secs(60);

/// A fourth node. It joins when the keyspace has its three replicas, and so gets none. Dropping it kills it.
struct Outsider {
    process: Child,
    http: String,
}

impl Outsider {
    fn start(members: &Members) -> Result<Self> {
        let addresses = free_addresses(4)?;
        let log = File::create(members.folder().join("outsider-output"))?;
        let process = Command::new(members.program())
            .arg("start")
            .arg("--data-dir")
            .arg(members.folder().join("outsider"))
            .args(["--listen", &addresses[0]])
            .args(["--join", &members.peers().join(",")])
            .args(["--etcd-listen", &addresses[1]])
            .args(["--s3-listen", &addresses[2]])
            .args(["--http-listen", &addresses[3]])
            .args(["--keyspace-port-offset", &NODES.to_string()])
            .arg("--no-initial-s3-key")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        Ok(Self { process, http: addresses[3].clone() })
    }

    /// The watches that its subscriptions feed, which those of a replica are not among.
    fn subscribed_watches(&self) -> Result<f64> {
        let page = get(&self.http, "/metrics")?;
        let samples =
            page.lines().filter(|line| line.starts_with("onefold_kv_subscription_watchers"));
        Ok(samples.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
    }
}

impl Drop for Outsider {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

/// A node whose clients are measured.
struct Entrance {
    name: &'static str,
    /// Of the keyspace.
    address: String,
    process: u32,
}

impl Entrance {
    fn connect(&self, connections: usize) -> Result<Fleet<Connection>> {
        Fleet::connect(std::iter::repeat_n(self.address.as_str(), connections))
    }
}

struct Cluster {
    /// Before the members, which remove its folder.
    outsider: Outsider,
    members: Members,
    holder: Entrance,
    relay: Entrance,
}

/// Measures both nodes in turns.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let Arguments { turns, clients, keys, bytes, watchers, .. } = arguments;
    println!(
        "a keyspace on three of four nodes; values of {bytes} bytes under {keys} keys; {turns}; CPU time is \
         that of all four nodes"
    );
    let cluster = Cluster::start(&arguments).await?;
    // First, while no other load has left free memory behind.
    cluster.print_idle_watches(arguments.idle_watches)?;

    let load = Load::new(turns, clients, keys, bytes);
    let connections = clients.div_ceil(CLIENTS_PER_CONNECTION);
    load::fill(&mut cluster.holder.connect(connections)?, load)?;
    let mut page = Page::default();
    for (name, action) in [("put", Action::Put), ("compare-and-put", Action::Update)] {
        let turn = |entrance: &Entrance| {
            let mut fleet = entrance.connect(connections)?;
            load::closed_loop(&mut fleet, load, action, || cluster.cpu_time())
        };
        page.add(cluster.table(format!("{name}, {clients} clients"), turns, turn)?);
    }

    let shape = Shape {
        watchers,
        per_stream: WATCHERS_PER_STREAM,
        under_way: PUTS_UNDER_WAY,
        bytes,
        turns,
    };
    let turn = |entrance: &Entrance| {
        // The writer is at the holder in both cases, so that only the events differ.
        let writer = std::iter::once(cluster.holder.address.as_str());
        let streams = std::iter::repeat_n(entrance.address.as_str(), shape.streams());
        watch::measure(Fleet::connect(writer.chain(streams))?, shape, || cluster.cpu_time())
    };
    page.add(cluster.table(format!("events to {watchers} watchers"), turns, turn)?);
    page.print();
    Ok(())
}

impl Cluster {
    async fn start(arguments: &Arguments) -> Result<Self> {
        let members = arguments.servers.start_plain_onefold().await?;
        let port = free_ports(NODES + 1)?;
        create_keyspace(&members, "bench", port)?;
        let outsider = Outsider::start(&members)?;
        let address = |offset: usize| format!("127.0.0.1:{}", usize::from(port) + offset);
        let first = members.processes().next().context("a member")?;
        let holder = Entrance { name: "with a replica", address: address(0), process: first };
        let relay = Entrance {
            name: "without one",
            address: address(NODES),
            process: outsider.process.id(),
        };
        let began = Instant::now();
        while relay.connect(1).is_err() {
            ensure!(began.elapsed() < READY_MAX, "the fourth node does not serve the keyspace");
            tokio::time::sleep(PAUSE).await;
        }
        tokio::time::sleep(SETTLING).await;
        Ok(Self { outsider, members, holder, relay })
    }

    fn cpu_time(&self) -> Result<Duration> {
        Ok(self.members.cpu_time()? + cpu_time(self.relay.process)?)
    }

    fn table(
        &self,
        title: String,
        turns: Turns,
        turn: impl Fn(&Entrance) -> Result<Outcome>,
    ) -> Result<Table> {
        let mut table = Table::new(title);
        for _ in 0..turns.rounds {
            for entrance in [&self.holder, &self.relay] {
                table.add(entrance.name, turn(entrance)?);
                std::thread::sleep(PAUSE);
            }
        }
        Ok(table)
    }

    fn print_idle_watches(&self, watches: usize) -> Result<()> {
        println!("\n{watches} idle watches of a key each: RssAnon of their node");
        for entrance in [&self.holder, &self.relay] {
            let before = mib(anonymous_bytes(entrance.process)?);
            let streams = watches.div_ceil(IDLE_WATCHES_PER_STREAM);
            let mut fleet = entrance.connect(streams)?;
            let key_of = |number: usize| load::key(number as u32);
            watch::create_watchers(&mut fleet, 0, watches, IDLE_WATCHES_PER_STREAM, key_of)?;
            std::thread::sleep(PAUSE);
            let after = mib(anonymous_bytes(entrance.process)?);
            println!(
                "{:<17}{before:>6.0} MiB before{after:>6.0} MiB with them; the fourth node's \
                 subscriptions feed {} watches",
                entrance.name,
                self.outsider.subscribed_watches()?
            );
        }
        // For the nodes to drop them.
        std::thread::sleep(PAUSE);
        Ok(())
    }
}
