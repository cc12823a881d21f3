//! `onefold torture`: breaks a real cluster while clients use all of its systems, and checks that what
//! they saw is what a cluster without faults would have shown, and that it answers whenever it should.
//!
//! ```text
//! rounds     load and faults, checks of liveness, then the judges
//! plan       which faults, when, drawn from a seed
//! faults     does them, aimed at the `roles` of the moment; also `disk_faults`, `node_faults`, `clock_faults`
//! trials     the faults that come alone, with checks of their own
//! resize     grows and shrinks the cluster; `replicas` says whether it has healed
//! liveness   does every system answer in time?
//! workloads  for each system: its load, its probe and its judge
//! etcd       the clients of the etcd API
//! ledger     a service, its clients and their judge
//! cluster    the nodes as clients reach them; joining and leaving
//! machines   their processes, on `disks` that can lose power, with an `interposer` for clocks and syncs
//! network    the relays between them
//! report     what is printed in the end
//! ```
//!
//! Internal to Onefold: this crate has no stable API.

// `pub` marks what a module offers to its neighbours.
#![allow(unreachable_pub)]

mod clock_faults;
mod cluster;
mod disk_faults;
mod disks;
mod etcd;
mod faults;
mod findings;
pub mod http;
mod interposer;
pub mod ledger;
mod liveness;
mod machines;
mod network;
mod node_faults;
mod plan;
mod program;
mod replicas;
mod report;
mod resize;
mod roles;
mod rounds;
mod run;
mod system;
mod trials;
pub mod word_count;
mod workloads;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::ValueEnum;
use futures::future::BoxFuture;
use onefold_local::StopSignals;
use onefold_local::{NODES_DEFAULT, Ports, free_base_port};
use parking_lot::Mutex;

use cluster::{Cluster, Options};
use plan::Lane;
use report::Liveness;
use run::Run;

pub use plan::Fault;
pub use report::Report;
pub use system::System;

/// How long the nodes may take to stop after the last round.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);

/// Most nodes at once: each ordered pair of them has a relay.
const NODES_MAX: usize = 16;

#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
struct Interrupted;

/// What a run does. The flags of `onefold torture` have the same names.
pub struct Settings {
    /// How many nodes at the beginning.
    pub nodes: usize,
    /// The sizes that the cluster then grows or shrinks to, one after the other.
    pub resize: Vec<usize>,
    /// How many seconds under faults.
    pub seconds: u64,
    /// Decides which faults happen when; random if none.
    pub seed: Option<u64>,
    /// Which faults; the usual ones if empty.
    pub faults: Vec<Fault>,
    /// Whether power cuts are added to them.
    pub power_cuts: bool,
    /// Disks for chunks of each node, on loop devices; none if zero.
    pub disks: usize,
    /// Which systems are under load; the usual ones that so many nodes can run if empty.
    pub workloads: Vec<System>,
    /// Whether the cluster has TLS and encryption at rest.
    pub encrypted: bool,
    /// How soon after a majority is whole every system has to answer.
    pub liveness_seconds: u64,
    /// The program of the nodes; this one if none.
    pub node_program: Option<PathBuf>,
    /// Further flags of `onefold start`, for every node.
    pub node_flags: Vec<String>,
    /// An empty folder for the nodes' data; a temporary one if none.
    pub data_dir: Option<PathBuf>,
    /// The first of the nodes' ports; free ones if none.
    pub base_port: Option<u16>,
}

/// Forms a cluster, tortures it and stops it. What was found is in the report, and is no error.
pub fn run(settings: Settings) -> BoxFuture<'static, anyhow::Result<Report>> {
    Box::pin(run_in_folder(settings))
}

async fn run_in_folder(settings: Settings) -> anyhow::Result<Report> {
    let systems = settings.systems()?;
    let faults = settings.faults(&systems)?;
    if faults.iter().any(|fault| fault.needs_file_systems()) || settings.disks > 0 {
        disks::enter_own_mounts()?;
    }
    let mut signals = StopSignals::listen()?;
    let (folder, temporary) = match &settings.data_dir {
        Some(folder) => (empty_folder(folder)?, None),
        None => {
            let temporary = tempfile::Builder::new().prefix("onefold-torture-").tempdir();
            let temporary = temporary.context("cannot create a temporary folder")?;
            (empty_folder(temporary.path())?, Some(temporary))
        }
    };
    let report = torture(settings, systems, faults, folder, &mut signals).await;
    let is_interrupted = report.as_ref().is_err_and(|error| error.is::<Interrupted>());
    if let Some(temporary) = temporary
        && !is_interrupted
        && !report.as_ref().is_ok_and(Report::is_clean)
    {
        eprintln!("the nodes' data and logs are kept in {}", temporary.keep().display());
    }
    report
}

async fn torture(
    settings: Settings,
    systems: Vec<System>,
    faults: Vec<Fault>,
    folder: PathBuf,
    signals: &mut StopSignals,
) -> anyhow::Result<Report> {
    let Settings { nodes, encrypted, liveness_seconds, .. } = settings;
    let seed = settings.seed.unwrap_or_else(rand::random);
    let largest = settings.resize.iter().copied().fold(nodes, usize::max);
    let machines = largest + usize::from(faults.contains(&Fault::Grow));
    let mut node_flags = settings.node_flags;
    let sets_patience = node_flags.iter().any(|flag| flag.starts_with("--replace-dead-after"));
    if !settings.resize.is_empty() && !sets_patience {
        node_flags.push(format!("--replace-dead-after={}", resize::REPLACE_DEAD_AFTER));
    }
    let with_standby = machines + usize::from(systems.contains(&System::Standby));
    let base_port = settings.base_port.map_or_else(|| free_base_port(with_standby), Ok)?;
    // The ports of the services on the last machine lie below those of a further one.
    Ports::of(with_standby, Some(base_port))?;
    let program = match settings.node_program {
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
        node_flags,
        is_encrypted: encrypted,
        chunk_disks: settings.disks,
        has_disks: faults.iter().any(|fault| fault.needs_file_systems()),
        has_interposer: faults.iter().any(|fault| fault.needs_interposer()),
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
        sizes: settings.resize,
        seed,
        total: Duration::from_secs(settings.seconds),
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

impl Settings {
    /// The systems that were asked for, or the usual ones that so many nodes can run.
    fn systems(&self) -> anyhow::Result<Vec<System>> {
        let nodes = self.nodes;
        ensure!(
            (1..=NODES_MAX).contains(&nodes),
            "torture runs 1 to {NODES_MAX} nodes, not {nodes}; choose another --nodes"
        );
        let can_heal = |size: &usize| (NODES_DEFAULT..=NODES_MAX).contains(size);
        ensure!(
            self.resize.is_empty() || self.resize.iter().chain([&nodes]).all(can_heal),
            "with --resize the cluster has {NODES_DEFAULT} to {NODES_MAX} nodes; choose other sizes or --nodes"
        );
        let asked = &self.workloads;
        let fits = |system: &System| system.mode().is_none() || nodes >= NODES_DEFAULT;
        ensure!(
            asked.iter().all(fits),
            "a service needs {NODES_DEFAULT} nodes to survive one, not {nodes}; choose another --nodes"
        );
        let wanted = if asked.is_empty() { &System::USUAL[..] } else { asked };
        let all = System::value_variants().iter().copied().filter(fits);
        Ok(all.filter(|system| wanted.contains(system)).collect())
    }

    /// The faults that were asked for, or the usual ones. A service in mode pair that is tortured alone is to
    /// lose nothing, and gets none that may take both of its memories.
    fn faults(&self, systems: &[System]) -> anyhow::Result<Vec<Fault>> {
        let is_survived =
            |fault: &Fault| systems != [System::Pair] || !fault.may_take_both_memories();
        if let Some(fault) = self.faults.iter().find(|fault| !is_survived(fault)) {
            bail!(
                "a service in mode pair does not survive {fault}; give --service durable or other --faults"
            );
        }
        let mut faults = if self.faults.is_empty() { Fault::usual() } else { self.faults.clone() };
        if !self.resize.is_empty() {
            ensure!(
                self.faults.iter().all(|fault| fault.lane() != Lane::Membership),
                "--resize decides when nodes come and go; take grow and shrink out of --faults"
            );
            faults.retain(|fault| fault.lane() != Lane::Membership);
        }
        ensure!(
            !faults.contains(&Fault::Shrink)
                || faults.contains(&Fault::Grow)
                || self.nodes > NODES_DEFAULT,
            "a cluster is not shrunk below {NODES_DEFAULT} nodes; add grow to --faults, or give more --nodes"
        );
        ensure!(
            !faults.contains(&Fault::FillAll) || !systems.contains(&System::Jobs),
            "jobs fail in a cluster that is full; give --workloads without jobs, or other --faults"
        );
        let changes_size =
            !self.resize.is_empty() || faults.iter().any(|fault| fault.lane() == Lane::Membership);
        ensure!(
            !faults.contains(&Fault::BootUnmounted) || self.nodes >= NODES_DEFAULT && !changes_size,
            "boot-unmounted needs {NODES_DEFAULT} nodes or more, without grow, shrink or --resize; give \
             other flags"
        );
        faults.extend(Fault::POWER_CUTS.into_iter().filter(|_| self.power_cuts));
        faults.retain(is_survived);
        self.with_disk_faults(faults)
    }

    /// Adds the faults of disks to the usual ones. They exclude those that take a whole machine's disks.
    fn with_disk_faults(&self, mut faults: Vec<Fault>) -> anyhow::Result<Vec<Fault>> {
        let may = self.disks > 0
            && self.nodes >= NODES_DEFAULT
            && self.resize.is_empty()
            && !Fault::cut_power(&faults);
        if may && self.faults.is_empty() {
            faults.retain(|fault| fault.lane() != Lane::Membership);
            faults.extend(Fault::OF_DISKS);
        }
        let has = |lane| faults.iter().any(|fault| fault.lane() == lane);
        ensure!(
            !has(Lane::Disks) || may && !has(Lane::Membership),
            "faults of disks need --disks and {NODES_DEFAULT} nodes or more, without grow, shrink, --resize \
             or power cuts; give other flags"
        );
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
