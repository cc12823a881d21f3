//! `onefold torture`: breaks a real cluster while clients use all of its systems, and checks that what
//! they saw is what a cluster without faults would have shown, and that it answers whenever it should.
//!
//! ```text
//! run        the rounds: load and faults, checks of liveness, then the judges
//! plan       which faults, when, drawn from a seed
//! faults     does them, aimed at the `roles` of the moment
//! liveness   does every system answer in time?
//! systems    the workloads, each with its load, its probe and its judge
//! workload   the clients of the etcd API
//! ledger     a service, its clients and their judge
//! cluster    the nodes as clients reach them; joining and leaving
//! machines   their processes, on `disks` that can lose power
//! network    the relays between them
//! report     what is printed in the end
//! ```

mod cluster;
mod disks;
mod faults;
mod findings;
pub mod http;
pub mod ledger;
mod liveness;
mod machines;
mod network;
mod plan;
mod report;
mod roles;
mod run;
mod systems;
mod workload;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::{Args, ValueEnum};
use onefold_admin::Mode;
use parking_lot::Mutex;

use crate::local::{NODES_DEFAULT, NODES_MAX, Ports, free_base_port};
use crate::output::Format;
use crate::service::ModeName;
use crate::waiting::StopSignals;
use cluster::{Cluster, Options};
use plan::Fault;
use report::{Liveness, Report};
use run::Run;
use systems::System;

/// How long the nodes may take to stop after the last round.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
struct Interrupted;

/// Kill, cut off, slow down, restart, grow and shrink a real cluster of separate processes while clients
/// use all of it, and check every answer.
///
/// Clients use keys and watches, S3, record appends, jobs and services at once, through any node. What
/// they saw is checked: nothing acknowledged is lost, nothing is done twice, and results are right. And
/// every system has to answer soon after a majority of the nodes is whole. Exit code 0 means that all was
/// checked and nothing found.
#[derive(Args)]
pub struct TortureArgs {
    /// How many nodes at the beginning.
    #[arg(long, env = "ONEFOLD_NODES", default_value_t = NODES_DEFAULT)]
    nodes: usize,

    /// How many seconds under faults. After each minute the cluster is checked.
    #[arg(long, env = "ONEFOLD_SECONDS", default_value_t = 60, value_name = "N",
          value_parser = clap::value_parser!(u64).range(5..))]
    seconds: u64,

    /// Decides which faults happen when [default: a new one each time, which is printed].
    #[arg(long, env = "ONEFOLD_SEED", value_name = "S")]
    seed: Option<u64>,

    /// Which faults [default: all that need no root].
    #[arg(long, env = "ONEFOLD_FAULTS", value_delimiter = ',', value_name = "FAULT,…")]
    faults: Vec<Fault>,

    /// Add power cuts to the faults. Each node then runs on an ext4 file system in a file, which needs root.
    #[arg(long)]
    power_cuts: bool,

    /// Which systems are under load; one alone gets more of it [default: all, but services only on three
    /// nodes or more].
    #[arg(long, value_delimiter = ',', value_name = "SYSTEM,…")]
    workloads: Vec<System>,

    /// Torture only a service: a ledger that 64 clients use through any node. The same as --workloads MODE.
    #[arg(
        long,
        env = "ONEFOLD_SERVICE",
        value_enum,
        value_name = "MODE",
        conflicts_with = "workloads"
    )]
    service: Option<ModeName>,

    /// Run the cluster with TLS on every port, and with encryption at rest.
    #[arg(long)]
    encrypted: bool,

    /// Within so many seconds after a majority is whole, every system has to answer. Raise it on a machine
    /// that has other work.
    #[arg(long, default_value_t = 10, value_name = "N",
          value_parser = clap::value_parser!(u64).range(1..=3600))]
    liveness_seconds: u64,

    /// Run the nodes from this program, such as another release [default: this one].
    #[arg(long, value_name = "FILE")]
    node_program: Option<PathBuf>,

    /// A further flag of `onefold start` for every node, such as --node-flag=--lease-reads.
    #[arg(long, value_name = "FLAG", allow_hyphen_values = true)]
    node_flag: Vec<String>,

    /// An empty folder for the nodes' data, which stays [default: a temporary one, which stays if
    /// something is found].
    #[arg(long, env = "ONEFOLD_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// Node k (from 0) uses ports P+10k to P+10k+5, and a node that joins the next ones [default: free ones].
    #[arg(long, env = "ONEFOLD_BASE_PORT", value_name = "P")]
    base_port: Option<u16>,
}

/// Runs the verb.
pub async fn run(arguments: TortureArgs, format: Format) -> anyhow::Result<ExitCode> {
    let systems = arguments.systems()?;
    let faults = arguments.faults(&systems)?;
    if Fault::cut_power(&faults) {
        disks::enter_own_mounts()?;
    }
    let mut signals = StopSignals::listen()?;
    let (folder, temporary) = match &arguments.data_dir {
        Some(folder) => (empty_folder(folder)?, None),
        None => {
            let temporary = tempfile::Builder::new().prefix("onefold-torture-").tempdir();
            let temporary = temporary.context("cannot create a temporary folder")?;
            (empty_folder(temporary.path())?, Some(temporary))
        }
    };
    let report = torture(arguments, systems, faults, folder, &mut signals).await;
    let is_interrupted = report.as_ref().is_err_and(|error| error.is::<Interrupted>());
    if let Some(temporary) = temporary
        && !is_interrupted
        && !report.as_ref().is_ok_and(Report::is_clean)
    {
        eprintln!("the nodes' data and logs are kept in {}", temporary.keep().display());
    }
    let report = report?;
    report.print(format)?;
    Ok(if report.is_clean() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn torture(
    arguments: TortureArgs,
    systems: Vec<System>,
    faults: Vec<Fault>,
    folder: PathBuf,
    signals: &mut StopSignals,
) -> anyhow::Result<Report> {
    let TortureArgs { nodes, encrypted, liveness_seconds, .. } = arguments;
    let seed = arguments.seed.unwrap_or_else(rand::random);
    let machines = nodes + usize::from(faults.contains(&Fault::Grow));
    let base_port = arguments.base_port.map_or_else(|| free_base_port(machines), Ok)?;
    // The ports of the services on the last machine lie below those of a further one.
    Ports::of(machines, Some(base_port))?;
    let program = match arguments.node_program {
        Some(program) => std::fs::canonicalize(&program)
            .with_context(|| format!("--node-program {} cannot be used", program.display()))?,
        None => std::env::current_exe().context("cannot find this program's own file")?,
    };
    eprintln!("seed {seed}: starting {nodes} nodes in {}", folder.display());
    let options = Options {
        folder: folder.clone(),
        base_port,
        nodes: nodes as u64,
        machines: machines as u64,
        program,
        node_flags: arguments.node_flag,
        is_encrypted: encrypted,
        has_disks: Fault::cut_power(&faults),
    };
    let liveness = Liveness { bound_seconds: liveness_seconds, ..Liveness::default() };
    let workloads = systems.clone();
    // Dropping the cluster closes the nodes' standard input, at which they stop.
    let cluster = tokio::select! {
        cluster = Cluster::form(options) => cluster?,
        () = signals.received() => bail!(Interrupted),
    };
    let run = Run {
        cluster,
        systems,
        faults,
        seed,
        total: Duration::from_secs(arguments.seconds),
        liveness_bound: Duration::from_secs(liveness_seconds),
        base_port,
        folder,
        report: Report { seed, nodes, encrypted, workloads, liveness, ..Report::default() }.into(),
        pair_losses: Mutex::default(),
    };
    let outcome = tokio::select! {
        outcome = run.torture() => outcome,
        () = signals.received() => Err(Interrupted.into()),
    };
    // A node that is paused or stuck would not stop by itself.
    if let Err(error) = run.cluster.machines.shut_down(SHUTDOWN_TIMEOUT).await {
        eprintln!("not all was cleaned up: {error:#}");
    }
    outcome.map(|()| run.report.into_inner())
}

impl TortureArgs {
    /// The systems that were asked for, or all that so many nodes can run.
    fn systems(&self) -> anyhow::Result<Vec<System>> {
        let nodes = self.nodes;
        ensure!(
            (1..=NODES_MAX).contains(&nodes),
            "a local cluster has 1 to {NODES_MAX} nodes, not {nodes}; choose another --nodes"
        );
        let asked = match self.service.map(Mode::from) {
            Some(Mode::Pair) => &[System::Pair],
            Some(Mode::Durable) => &[System::Durable],
            None => &self.workloads[..],
        };
        let fits = |system: &System| system.mode().is_none() || nodes >= NODES_DEFAULT;
        ensure!(
            asked.iter().all(fits),
            "a service needs {NODES_DEFAULT} nodes to survive one, not {nodes}; choose another --nodes"
        );
        let all = System::value_variants().iter().copied().filter(fits);
        Ok(all.filter(|system| asked.is_empty() || asked.contains(system)).collect())
    }

    /// The faults that were asked for, or all. A service in mode pair that is tortured alone is to lose
    /// nothing, and gets none that may take both of its memories.
    fn faults(&self, systems: &[System]) -> anyhow::Result<Vec<Fault>> {
        let is_survived = |fault: &Fault| systems != [System::Pair] || !fault.kills_several();
        if let Some(fault) = self.faults.iter().find(|fault| !is_survived(fault)) {
            bail!(
                "a service in mode pair does not survive {fault}; give --service durable or other --faults"
            );
        }
        let mut faults = if self.faults.is_empty() { Fault::usual() } else { self.faults.clone() };
        ensure!(
            !faults.contains(&Fault::Shrink)
                || faults.contains(&Fault::Grow)
                || self.nodes > NODES_DEFAULT,
            "a cluster is not shrunk below {NODES_DEFAULT} nodes; add grow to --faults, or give more --nodes"
        );
        faults.extend(Fault::POWER_CUTS.into_iter().filter(|_| self.power_cuts));
        faults.retain(is_survived);
        Ok(faults)
    }
}

/// The absolute path of a folder that is empty, and made if it is not there.
fn empty_folder(folder: &Path) -> anyhow::Result<PathBuf> {
    let open = || std::fs::create_dir_all(folder).and_then(|()| std::fs::read_dir(folder));
    let mut entries = open().with_context(|| format!("cannot create {}", folder.display()))?;
    ensure!(
        entries.next().is_none(),
        "{} is not empty; choose another --data-dir",
        folder.display()
    );
    Ok(std::fs::canonicalize(folder)?)
}
