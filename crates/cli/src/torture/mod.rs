//! `onefold torture`: kills, cuts off, slows and restarts a real cluster while clients use it, and
//! checks that what they saw is what a store without faults would have shown.
//!
//! ```text
//! plan       which faults, when, drawn from a seed
//! faults     does them: to processes with signals, to the network through relays
//! network    the relays between the nodes
//! workload   clients of the etcd API that write down what they see
//! run        divides the time into rounds
//! round      a minute of all that, then rest, read back, judge
//! ledger     the same for a service instead of the store
//! report     what is printed in the end
//! ```

mod faults;
pub mod ledger;
mod network;
mod plan;
mod report;
mod round;
mod run;
mod workload;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::Args;
use onefold_admin::Mode;
use onefold_types::NodeId;
use tokio::sync::Mutex;

use crate::etcd_options::EtcdArgs;
use crate::local::{ClusterOptions, LocalCluster, NODES_DEFAULT, NODES_MAX, Ports, free_base_port};
use crate::output::Format;
use crate::service::ModeName;
use crate::waiting::StopSignals;
use faults::Target;
use ledger::Ledger;
use network::Network;
use plan::Fault;
use report::Report;
use round::Rounds;
use run::Run;
use workload::session::Address;

/// Kill, cut off, slow down and restart a real cluster of separate processes while clients use it,
/// and check every answer.
///
/// The clients put, get, delete, compare, move amounts in transactions, hold leases, watch and
/// compact through any node of the etcd API. What they saw is checked: linearizability, strict
/// serializability by revisions, watches, leases, that nothing acknowledged is lost, and that all
/// nodes hold the same in the end. Exit code 0 means that all was checked and nothing found.
#[derive(Args)]
pub struct TortureArgs {
    /// How many nodes.
    #[arg(long, env = "ONEFOLD_NODES", default_value_t = NODES_DEFAULT)]
    nodes: usize,

    /// How many seconds under faults. After each minute the cluster rests and is checked.
    #[arg(long, env = "ONEFOLD_SECONDS", default_value_t = 60, value_name = "N",
          value_parser = clap::value_parser!(u64).range(5..))]
    seconds: u64,

    /// Decides which faults happen when [default: a new one each time, which is printed].
    #[arg(long, env = "ONEFOLD_SEED", value_name = "S")]
    seed: Option<u64>,

    /// Which faults [default: all].
    #[arg(long, env = "ONEFOLD_FAULTS", value_delimiter = ',', value_name = "FAULT,…")]
    faults: Vec<Fault>,

    /// Torture a service instead of the store: a ledger that 64 clients use through any node. Faults hit its
    /// primary, its backup and the leader of the system group.
    #[arg(long, env = "ONEFOLD_SERVICE", value_enum, value_name = "MODE")]
    service: Option<ModeName>,

    /// An empty folder for the nodes' data, which stays [default: a temporary one, which stays if
    /// something is found].
    #[arg(long, env = "ONEFOLD_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// Node k (from 0) uses ports P+10k to P+10k+3 [default: free ones].
    #[arg(long, env = "ONEFOLD_BASE_PORT", value_name = "P")]
    base_port: Option<u16>,
}

/// Runs the verb.
pub async fn run(arguments: TortureArgs, format: Format) -> anyhow::Result<ExitCode> {
    let mut signals = StopSignals::listen()?;
    let temporary = match arguments.data_dir {
        Some(_) => None,
        None => Some(
            tempfile::Builder::new()
                .prefix("onefold-torture-")
                .tempdir()
                .context("cannot create a temporary folder")?,
        ),
    };
    let folder = match (&arguments.data_dir, &temporary) {
        (Some(folder), _) => folder.clone(),
        (None, Some(temporary)) => temporary.path().to_owned(),
        (None, None) => bail!("there is no folder for the nodes' data"),
    };
    // Dropping the cluster closes the nodes' standard input, at which they stop.
    let report = tokio::select! {
        report = torture(&arguments, &folder) => report,
        () = signals.received() => bail!("interrupted"),
    };
    if let Some(temporary) = temporary
        && !report.as_ref().is_ok_and(Report::is_clean)
    {
        eprintln!("the nodes' data and logs are kept in {}", temporary.keep().display());
    }
    let report = report?;
    report.print(format)?;
    Ok(if report.is_clean() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn torture(arguments: &TortureArgs, folder: &Path) -> anyhow::Result<Report> {
    let nodes = arguments.nodes;
    ensure!(
        (1..=NODES_MAX).contains(&nodes),
        "a local cluster has 1 to {NODES_MAX} nodes, not {nodes}; choose another --nodes"
    );
    let is_empty = std::fs::read_dir(folder).map_or(true, |mut entries| entries.next().is_none());
    ensure!(is_empty, "{} is not empty; choose another --data-dir", folder.display());
    let seed = arguments.seed.unwrap_or_else(rand::random);
    let mode = arguments.service.map(Mode::from);
    let faults = choose_faults(&arguments.faults, mode)?;
    ensure!(
        mode.is_none() || nodes >= NODES_DEFAULT,
        "a service needs {NODES_DEFAULT} nodes to survive one, not {nodes}; choose another --nodes"
    );
    // The ports behind those of the nodes are the service's.
    let base_port = match arguments.base_port {
        Some(port) => port,
        None => free_base_port(nodes + usize::from(mode.is_some()))?,
    };
    let ports: BTreeMap<u64, Ports> = (1..=nodes as u64)
        .map(|id| Ok((id, Ports::of_node(id, Some(base_port))?)))
        .collect::<anyhow::Result<_>>()?;
    let peers = ports.iter().map(|(id, ports)| (*id, format!("127.0.0.1:{}", ports.peer)));
    let network = Network::start(&peers.collect()).await?;
    let options = ClusterOptions {
        nodes: Some(nodes),
        folder: folder.to_owned(),
        base_port: Some(base_port),
        etcd: EtcdArgs::default(),
        zones: 0,
        routes: network.routes(),
    };
    eprintln!("seed {seed}: starting {nodes} nodes in {}", folder.display());
    let cluster = LocalCluster::start(options).await?;
    let target = Arc::new(Target {
        cluster: Mutex::new(cluster),
        network,
        nodes: ports.keys().copied().collect(),
        health: ports.values().map(|ports| format!("127.0.0.1:{}", ports.http)).collect(),
        ended: Mutex::default(),
        done: Mutex::default(),
        hit: Mutex::default(),
        spares_last_member: mode == Some(Mode::Pair),
        disturbance: Mutex::default(),
    });
    let (total, folder, epoch) =
        (Duration::from_secs(arguments.seconds), folder.to_owned(), Instant::now());
    let run = Run { target: target.clone(), faults, seed, total, folder, epoch };
    let report = if let Some(mode) = mode {
        let port = Ports::of(nodes, Some(base_port))?.peer;
        let address = |position| {
            let port = u16::try_from(position).ok().and_then(|position| port.checked_add(position));
            let port = port.context("the ports would pass 65535; choose a smaller --base-port")?;
            Ok(format!("127.0.0.1:{port}"))
        };
        let addresses = (0..nodes).map(address).collect::<anyhow::Result<_>>()?;
        Ledger { run, mode, port, addresses }.run().await
    } else {
        let address = |(id, ports): (&u64, &Ports)| Address {
            node: NodeId(*id),
            etcd: format!("127.0.0.1:{}", ports.etcd),
        };
        let addresses = ports.iter().map(address).collect();
        Rounds { run, addresses }.run().await
    };
    if let Some(target) = Arc::into_inner(target) {
        target.cluster.into_inner().stop().await?;
    }
    report
}

/// The faults that were asked for, or all that what is tortured survives.
fn choose_faults(asked: &[Fault], mode: Option<Mode>) -> anyhow::Result<Vec<Fault>> {
    let is_survived = |fault: &Fault| mode != Some(Mode::Pair) || *fault != Fault::RestartAll;
    ensure!(
        asked.iter().all(is_survived),
        "a service in mode pair does not survive restart-all; give --service durable or other --faults"
    );
    let faults = if asked.is_empty() { Fault::ALL } else { asked };
    Ok(faults.iter().copied().filter(is_survived).collect())
}
