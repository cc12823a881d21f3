//! What the faults and the workloads of a run share.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use onefold_checker::history::Nanos;
use parking_lot::Mutex;

use crate::cluster::Cluster;
use crate::foreign::ForeignCluster;
use crate::journal::Journal;
use crate::plan::Fault;
use crate::report::Report;
use crate::system::System;

/// What a node may take to stop beyond the bound of liveness: it first drains its clients.
const STOP_GRACE: Duration = Duration::from_secs(20);

/// One run of the verb.
pub struct Run {
    pub cluster: Cluster,
    pub systems: Vec<System>,
    pub faults: Vec<Fault>,
    /// The sizes that the cluster goes through; none if it keeps about the one that it has.
    pub sizes: Vec<usize>,
    pub seed: u64,
    /// Time under faults.
    pub total: Duration,
    pub liveness_bound: Duration,
    pub base_port: u16,
    pub folder: PathBuf,
    pub report: Mutex<Report>,
    /// The times of those faults of this round that may have taken both memories of a service.
    pub pair_losses: Mutex<Vec<Range<Nanos>>>,
    /// The WASI services, by which backups and a standby are judged too.
    pub journals: Mutex<Vec<Arc<Journal>>>,
    pub foreign: Arc<ForeignCluster>,
}

/// One round of a run.
#[derive(Clone, Copy)]
pub struct Round {
    pub number: u64,
    pub seed: u64,
}

impl Run {
    /// The services among the systems.
    pub fn services(&self) -> Vec<System> {
        self.systems.iter().copied().filter(|system| system.mode().is_some()).collect()
    }

    /// The service in mode pair. There is at most one, since faults wait until it has a backup.
    pub fn pair(&self) -> Option<System> {
        self.systems.iter().copied().find(|system| system.is_pair())
    }

    /// How long a node may take to stop.
    pub fn stop_timeout(&self) -> Duration {
        self.liveness_bound + STOP_GRACE
    }

    /// Keeps the history of a round in which something was found.
    pub fn keep(&self, name: &str, history: &[u8]) -> anyhow::Result<String> {
        let path = self.folder.join(name).display().to_string();
        std::fs::write(&path, history)
            .with_context(|| format!("cannot keep a history in {path}"))?;
        self.report.lock().history = Some(path.clone());
        Ok(path)
    }
}
