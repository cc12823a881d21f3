//! Where everything that clients see is written down.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use onefold_checker::history::{Nanos, Operation, Reading, Watch};
use onefold_etcd::proto::etcdserverpb::ResponseHeader;
use onefold_types::Revision;
use parking_lot::Mutex;

use super::convert::revision;
use crate::foreign::ForeignCluster;

/// What one round of clients records.
pub struct Recorder {
    epoch: Instant,
    /// The id that the keyspace has in its answers.
    cluster_id: u64,
    foreign: Arc<ForeignCluster>,
    operations: Mutex<Vec<Operation>>,
    watches: Mutex<Vec<Watch>>,
    readings: Mutex<Vec<Reading>>,
    /// Drawn by every write, so that each value tells who wrote it.
    values: AtomicU64,
    /// The highest revision that any client saw.
    latest: AtomicU64,
    /// The highest revision to which history may have been compacted.
    compacted: AtomicU64,
}

impl Recorder {
    /// Records what happens from a revision on; all recorders of a run share one epoch.
    pub fn new(
        epoch: Instant,
        begin: Revision,
        cluster_id: u64,
        foreign: Arc<ForeignCluster>,
    ) -> Self {
        Self {
            epoch,
            cluster_id,
            foreign,
            operations: Mutex::default(),
            watches: Mutex::default(),
            readings: Mutex::default(),
            values: AtomicU64::new(0),
            latest: AtomicU64::new(begin.get()),
            compacted: AtomicU64::new(begin.get()),
        }
    }

    /// The revision of an answer. One of another cluster ends the run.
    pub fn revision_of(&self, header: Option<&ResponseHeader>) -> Revision {
        if let Some(header) = header {
            self.foreign.check(header.cluster_id, self.cluster_id);
        }
        revision(header)
    }

    /// The time now.
    pub fn now(&self) -> Nanos {
        u64::try_from(self.epoch.elapsed().as_nanos()).unwrap_or(Nanos::MAX)
    }

    /// A number that nobody else gets in this round.
    pub fn unique(&self) -> u64 {
        self.values.fetch_add(1, Ordering::Relaxed)
    }

    /// Writes an operation down.
    pub fn operation(&self, operation: Operation) {
        if let Some((revision, _)) = operation.answered() {
            self.latest.fetch_max(revision.get(), Ordering::Relaxed);
        }
        self.operations.lock().push(operation);
    }

    /// Writes down what a watcher was told in its life.
    pub fn watch(&self, watch: Watch) {
        self.watches.lock().push(watch);
    }

    /// Writes down a stretch of history that was read back.
    pub fn reading(&self, reading: Reading) {
        self.readings.lock().push(reading);
    }

    /// The highest revision that any client saw.
    pub fn latest(&self) -> Revision {
        Revision(self.latest.load(Ordering::Relaxed))
    }

    /// The highest revision to which anybody asked to compact, or the first one of the round.
    pub fn compacted(&self) -> Revision {
        Revision(self.compacted.load(Ordering::Relaxed))
    }

    /// Notes, before it is asked, that history may be compacted.
    pub fn compacts(&self, at: Revision) {
        self.compacted.fetch_max(at.get(), Ordering::Relaxed);
    }

    /// All that was written down.
    pub fn take(&self) -> (Vec<Operation>, Vec<Watch>, Vec<Reading>) {
        let take = (&self.operations, &self.watches, &self.readings);
        (
            std::mem::take(&mut *take.0.lock()),
            std::mem::take(&mut *take.1.lock()),
            std::mem::take(&mut *take.2.lock()),
        )
    }
}
