//! Operations on single keys: closed loops of clients, and arrivals at a rate.

use std::time::Duration;

use anyhow::Result;
use clap::Args;
use onefold_bench_common::limits::{self, SyncsAndTrips};
use onefold_bench_common::members::Kind;
use onefold_bench_common::process;
use onefold_bench_common::report::{Page, Table};
use onefold_bench_common::statistics::Outcome;
use onefold_bench_common::turns::{PAUSE, Turns, count, positive};

use crate::contenders::{Contender, Servers};
use crate::floor::Floor;
use crate::grpc::Connection;
use crate::library;
use crate::load::{self, Action, Load};
use crate::wire::Wire;
use crate::zookeeper::Session;

#[derive(Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    servers: Servers,
    /// Clients, one table each. Each has one operation under way, unless a rate is offered: then
    /// it is how many operations may be under way.
    #[arg(long, value_delimiter = ',', value_parser = count)]
    clients: Vec<usize>,
    #[command(flatten)]
    turns: Turns,
    /// Keys of eight bytes.
    #[arg(long, default_value = "100000", value_parser = count)]
    keys: usize,
    /// Bytes of a value.
    #[arg(long, default_value_t = 256)]
    bytes: usize,
}

#[derive(Args)]
pub(crate) struct OfferedArguments {
    #[command(flatten)]
    common: Arguments,
    /// Operations a second that are offered, one table each.
    #[arg(long, value_delimiter = ',', default_value = "1000,3000,6000", value_parser = positive)]
    rates: Vec<f64>,
}

#[derive(Args)]
#[command(mut_arg("keys", |keys| keys.default_value("10000")))]
#[command(mut_arg("bytes", |bytes| bytes.default_value("600")))]
pub(crate) struct UpdateArguments {
    #[command(flatten)]
    common: Arguments,
    /// Operations a second that are offered after the closed loops, one table each.
    #[arg(long, value_delimiter = ',', default_value = "2500", value_parser = positive)]
    rates: Vec<f64>,
}

/// Clients that write the keys before anything is measured.
const FILLING_CLIENTS: usize = 512;
/// Operations that may be under way at an offered rate.
const OFFERED_CLIENTS: usize = 4096;
/// An offered load comes over as many connections as so many clients have.
const OFFERED_CONNECTION_CLIENTS: usize = 256;
/// Gets in a hundred operations of the mixed load.
const MIXED_GET_PERCENT: u32 = 80;
/// How long each server meets each kind of operation before it is measured, for the caches and the
/// compilers that some have.
const WARMING: Duration = Duration::from_secs(10);
/// A short look is not warmed for longer than so many of its turns.
const WARMING_TURNS_MAX: u32 = 3;
const WARMING_CLIENTS: usize = 256;

const LINEARIZABLE: Action = Action::Get { serializable: false };
const SERIALIZABLE: Action = Action::Get { serializable: true };

/// One table: what is done, by how many clients, and how.
struct Row {
    title: String,
    action: Action,
    clients: usize,
    driver: Driver,
}

#[derive(Clone, Copy, PartialEq)]
enum Driver {
    ClosedLoop,
    OpenLoop {
        per_second: f64,
    },
    /// A closed loop of tonic's client.
    Tonic,
}

/// Measures puts.
pub(crate) async fn puts(arguments: Arguments) -> Result<()> {
    closed_loops(&arguments, &[1, 64, 256, 1000], &[("put", Action::Put)]).await
}

/// Measures compare-and-put: first in closed loops, then at offered rates.
pub(crate) async fn updates(arguments: UpdateArguments) -> Result<()> {
    let name = "compare-and-put";
    let mut rows = closed_rows(&arguments.common, &[1, 256], &[(name, Action::Update)]);
    rows.extend(offered_rows(name, Action::Update, OFFERED_CLIENTS, &arguments.rates));
    run(&arguments.common, rows).await
}

/// Measures puts under three loads that leave more or less to batch.
pub(crate) async fn costs(arguments: Arguments) -> Result<()> {
    let mut rows = closed_rows(&arguments, &[256], &[("put", Action::Put)]);
    let name = format!("put by tonic on {} connections", library::CONNECTIONS);
    for row in closed_rows(&arguments, &[256], &[(&name, Action::Put)]) {
        rows.push(Row { driver: Driver::Tonic, ..row });
    }
    rows.extend(offered_rows("put", Action::Put, OFFERED_CLIENTS, &[2500.0]));
    run(&arguments, rows).await
}

/// Measures puts at each build of the product, and counts only the CPU time of the leader's threads that apply.
pub(crate) async fn applying(arguments: Arguments) -> Result<()> {
    let clients = arguments.clients.first().copied().unwrap_or(256);
    let load = Load::new(arguments.turns, clients, arguments.keys, arguments.bytes);
    let mut contenders = arguments.servers.start_etcd_api().await?;
    contenders.retain(|contender| matches!(contender.members.kind(), Kind::Onefold));
    for contender in &contenders {
        warm::<Connection>(contender, &arguments, &[Action::Put]).await?;
    }
    let mut table =
        Table::new(format!("put, {clients} clients; CPU time of the leader's applying"));
    for _ in 0..arguments.turns.rounds {
        for contender in &contenders {
            let leader = contender.members.wait_for_leader().await?;
            let pid = contender.members.processes().nth(leader).expect("all members run");
            let cpu = || process::cpu_time_of_threads(pid, "onefold-apply");
            let mut fleet = contender.connect::<Connection>(clients).await?;
            table.add(&contender.name, load::closed_loop(&mut fleet, load, Action::Put, cpu)?);
            tokio::time::sleep(PAUSE).await;
        }
    }
    let mut page = Page::default();
    page.add(table);
    page.print();
    Ok(())
}

/// Measures ranges of one key: first linearizable, then serializable.
pub(crate) async fn ranges(arguments: Arguments) -> Result<()> {
    let actions = [("linearizable range", LINEARIZABLE), ("serializable range", SERIALIZABLE)];
    closed_loops(&arguments, &[1, 64, 256], &actions).await
}

/// Measures linearizable ranges and puts at once.
pub(crate) async fn mixed(arguments: Arguments) -> Result<()> {
    let title = format!("{MIXED_GET_PERCENT} % linearizable range, else put");
    let action = Action::Mixed { get_percent: MIXED_GET_PERCENT };
    closed_loops(&arguments, &[64, 256], &[(title.as_str(), action)]).await
}

/// Measures latency at offered rates.
pub(crate) async fn offered(arguments: OfferedArguments) -> Result<()> {
    let clients = arguments.common.clients.first().copied().unwrap_or(OFFERED_CLIENTS);
    let mut rows = Vec::new();
    for (name, action) in [("put", Action::Put), ("linearizable range", LINEARIZABLE)] {
        rows.extend(offered_rows(name, action, clients, &arguments.rates));
    }
    run(&arguments.common, rows).await
}

fn offered_rows(name: &str, action: Action, clients: usize, rates: &[f64]) -> Vec<Row> {
    let row = |&rate: &f64| Row {
        title: format!("{name}, {rate} offered per s"),
        action,
        clients,
        driver: Driver::OpenLoop { per_second: rate },
    };
    rates.iter().map(row).collect()
}

async fn closed_loops(
    arguments: &Arguments,
    clients: &[usize],
    actions: &[(&str, Action)],
) -> Result<()> {
    run(arguments, closed_rows(arguments, clients, actions)).await
}

fn closed_rows(arguments: &Arguments, clients: &[usize], actions: &[(&str, Action)]) -> Vec<Row> {
    let clients = if arguments.clients.is_empty() { clients } else { &arguments.clients };
    let mut rows = Vec::new();
    for &(name, action) in actions {
        rows.extend(clients.iter().map(|&clients| Row {
            title: format!("{name}, {clients} clients"),
            action,
            clients,
            driver: Driver::ClosedLoop,
        }));
    }
    rows
}

async fn run(arguments: &Arguments, rows: Vec<Row>) -> Result<()> {
    println!(
        "values of {} bytes under {} keys; {}; {}",
        arguments.bytes,
        arguments.keys,
        arguments.turns,
        arguments.servers.connections(),
    );
    limits::print(&arguments.servers.data_dir)?;
    let has_floor =
        rows.iter().all(|row| row.action == Action::Put && row.driver == Driver::ClosedLoop);
    let floor = has_floor.then(Floor::start).transpose()?;
    let needs_etcd_api =
        rows.iter().any(|row| row.action == Action::Update || row.driver == Driver::Tonic);
    let servers = &arguments.servers;
    let contenders =
        if needs_etcd_api { servers.start_etcd_api().await? } else { servers.start().await? };
    let mut actions: Vec<Action> = rows.iter().map(|row| row.action).collect();
    actions.dedup();
    for contender in &contenders {
        match contender.members.kind() {
            Kind::Onefold | Kind::Etcd => {
                warm::<Connection>(contender, arguments, &actions).await?
            }
            Kind::ZooKeeper => warm::<Session>(contender, arguments, &actions).await?,
        }
    }
    let mut page = Page::default();
    for row in rows {
        let mut table = Table::new(row.title.clone());
        let load = Load::new(arguments.turns, row.clients, arguments.keys, arguments.bytes);
        let mut alone = SyncsAndTrips::default();
        for _ in 0..arguments.turns.rounds {
            if has_floor && row.clients == 1 {
                alone.measure(&arguments.servers.data_dir)?;
            }
            for contender in &contenders {
                let outcome = match contender.members.kind() {
                    Kind::Onefold | Kind::Etcd => turn::<Connection>(contender, load, &row).await?,
                    Kind::ZooKeeper => turn::<Session>(contender, load, &row).await?,
                };
                table.add(&contender.name, outcome);
                tokio::time::sleep(PAUSE).await;
            }
            if let Some(floor) = &floor {
                table.add("empty tonic", floor.turn(load, contenders[0].connections(row.clients))?);
            }
        }
        page.add(table);
        alone.print();
    }
    page.print();
    Ok(())
}

/// Writes all keys, and runs for a while what will be measured.
async fn warm<W: Wire>(
    contender: &Contender,
    arguments: &Arguments,
    actions: &[Action],
) -> Result<()> {
    let load = Load::new(arguments.turns, FILLING_CLIENTS, arguments.keys, arguments.bytes);
    load::fill(&mut contender.connect::<W>(FILLING_CLIENTS).await?, load)?;
    let load = Load {
        duration: WARMING.min(WARMING_TURNS_MAX * arguments.turns.duration()),
        ..Load::new(arguments.turns, WARMING_CLIENTS, arguments.keys, arguments.bytes)
    };
    for &action in actions {
        let mut fleet = contender.connect::<W>(WARMING_CLIENTS).await?;
        load::closed_loop(&mut fleet, load, action, || contender.members.cpu_time())?;
    }
    Ok(())
}

async fn turn<W: Wire>(contender: &Contender, load: Load, row: &Row) -> Result<Outcome> {
    let cpu = || contender.members.cpu_time();
    match row.driver {
        Driver::Tonic => library::turn(contender, load).await,
        Driver::ClosedLoop => {
            let mut fleet = contender.connect::<W>(load.clients).await?;
            load::closed_loop(&mut fleet, load, row.action, cpu)
        }
        Driver::OpenLoop { per_second } => {
            let mut fleet = contender.connect::<W>(OFFERED_CONNECTION_CLIENTS).await?;
            load::open_loop(&mut fleet, load, row.action, per_second, cpu)
        }
    }
}
