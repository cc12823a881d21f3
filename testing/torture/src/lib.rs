//! `onefold torture`: breaks a real cluster while clients use all of its systems, and checks that what
//! they saw is what a cluster without faults would have shown, and that it answers whenever it should.
//!
//! ```text
//! settings   which systems and faults a run has
//! rounds     load and faults, checks of liveness, then the judges
//! plan       which faults, when, drawn from a seed
//! faults     does them, aimed at the `roles` of the moment; also `disk_faults`, `node_faults`, `clock_faults`
//! trials     the faults that come alone, with checks of their own
//! resize     grows and shrinks the cluster; `replicas` says whether it has healed
//! releases   has its nodes run two releases
//! liveness   does every system answer in time?
//! excuses    when faults were in place for which requests may be refused
//! foreign    ends a run at whose ports another cluster answers
//! workloads  for each system: its load, its probe and its judge; also the load of a greedy `neighbour`
//! etcd       the clients of the etcd API
//! ledger     a service, its clients and their judge
//! journal    the same for an ordinary WASI server
//! cluster    the nodes as clients reach them; joining and leaving; `certificates` that outlast wrong clocks
//! machines   their processes, on `disks` that can lose power, also `tearing`, with an `interposer` for clocks and syncs
//! network    the relays between them; `client_faults` has those between them and their clients
//! report     what is printed in the end
//! ```
//!
//! Internal to Onefold: this crate has no stable API.

// `pub` marks what a module offers to its neighbours.
#![allow(unreachable_pub)]

mod certificates;
mod client_faults;
mod clock_faults;
mod cluster;
mod compiler;
mod disk_faults;
mod disks;
mod etcd;
mod excuses;
mod faults;
mod findings;
mod foreign;
pub mod http;
mod interposer;
mod journal;
pub mod ledger;
mod liveness;
mod machines;
mod network;
mod node_faults;
mod plan;
mod program;
mod releases;
mod replicas;
mod report;
mod resize;
mod roles;
mod rounds;
mod run;
mod settings;
mod system;
mod tearing;
mod trials;
pub mod word_count;
mod workloads;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use futures::future::BoxFuture;
use onefold_local::StopSignals;
use onefold_local::{Ports, free_base_port};
use parking_lot::Mutex;

use cluster::{Cluster, Options};
use plan::Lane;
use report::Liveness;
use run::Run;
use settings::{Abilities, Selection};

pub use plan::Fault;
pub use report::Report;
pub use settings::Settings;
pub use system::System;

/// How long the nodes may take to stop after the last round.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
struct Interrupted;

/// Forms a cluster, tortures it and stops it. What was found is in the report, and is no error.
pub fn run(settings: Settings) -> BoxFuture<'static, anyhow::Result<Report>> {
    Box::pin(run_in_folder(settings))
}

async fn run_in_folder(settings: Settings) -> anyhow::Result<Report> {
    let Selection { systems, faults, left_out } = settings.select(Abilities::find(&settings)?)?;
    let has_disks = faults.iter().any(|fault| fault.needs_file_systems()) || settings.disks > 0;
    if has_disks || systems.contains(&System::Mounts) {
        disks::enter_own_mounts()?;
    }
    for sentence in left_out {
        eprintln!("{sentence}");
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
    // After the cluster's machines come that of a standby, that on which backups are restored, and the source of imports.
    // The machines of the trials of recovery are the last.
    let sites = if faults.iter().any(|fault| fault.needs_own_cluster()) {
        workloads::SITES + trials::recovery::MACHINES
    } else if systems.contains(&System::Imports) {
        workloads::SITES
    } else if systems.contains(&System::Backups) {
        2
    } else {
        usize::from(systems.contains(&System::Standby))
    };
    let base_port = settings.base_port.map_or_else(|| free_base_port(machines + sites), Ok)?;
    // The ports of the services on the last machine lie below those of a further one.
    Ports::of(machines + sites, Some(base_port))?;
    let program = match settings.node_program {
        Some(program) => std::fs::canonicalize(&program)
            .with_context(|| format!("--node-program {} cannot be used", program.display()))?,
        None => std::env::current_exe().context("cannot find this program's own file")?,
    };
    let older_program = settings.older_program.map(std::fs::canonicalize).transpose()?;
    eprintln!("seed {seed}: starting {nodes} nodes in {}", folder.display());
    let options = Options {
        folder: folder.clone(),
        base_port,
        nodes: nodes as u64,
        machines: machines as u64,
        program,
        older_program,
        node_flags,
        is_encrypted: encrypted,
        chunk_disks: settings.disks,
        has_disks: faults.iter().any(|fault| fault.needs_file_systems()),
        has_client_links: faults.iter().any(|fault| fault.lane() == Lane::Clients),
        changes_clocks: faults.iter().any(|fault| fault.changes_clocks()),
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
        journals: Mutex::default(),
        foreign: Arc::default(),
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
