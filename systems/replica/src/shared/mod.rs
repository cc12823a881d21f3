//! What the threads, the tasks and the handles of one host share: state and queues. Nothing here calls them.

pub(crate) mod cell;
pub(crate) mod forwarding;
pub(crate) mod full_nodes;
pub(crate) mod groups;
pub(crate) mod inbox;
pub(crate) mod maintenance;
pub(crate) mod pauses;
pub(crate) mod queue;
pub(crate) mod rounds;
pub(crate) mod transfers;
pub(crate) mod work;
pub(crate) mod write_deadline;

use std::any::Any;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use onefold_replica_core::metrics::{Counter, NodeCounters};
use onefold_table::Table;
use onefold_transport::Peers;
use onefold_types::{GroupId, NodeId};
use parking_lot::RwLock;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout_at};

use self::cell::GroupCell;
use self::groups::Groups;
use self::inbox::Inbox;
use self::maintenance::Maintenance;
use self::rounds::Rounds;
use self::transfers::Transfers;
use self::write_deadline::WriteDeadline;
use crate::clock;
use crate::liveness::LivenessMap;
use crate::replicated_time::Clocks;
use crate::{HostConfig, HostError};

/// What everything in one host shares.
pub(crate) struct Shared {
    pub(crate) config: HostConfig,
    pub(crate) inbox: Inbox,
    /// For as long as the consensus thread runs.
    pub(crate) driver: Mutex<Option<Box<dyn Rounds>>>,
    /// Whether a follower has passed on a request since the last round.
    pub(crate) has_follower_asked: AtomicBool,
    /// Whether the host goes on when a read meets damage in the table.
    pub(crate) tolerates_damage: AtomicBool,
    pub(crate) groups: Groups,
    /// Held while a group is created or destroyed.
    pub(crate) lifecycle: Mutex<()>,
    pub(crate) table: Arc<dyn Table>,
    pub(crate) peers: Peers,
    pub(crate) maintenance: Maintenance,
    pub(crate) transfers: Transfers,
    pub(crate) runtime: tokio::runtime::Handle,
    pub(crate) failure: watch::Sender<Option<HostError>>,
    pub(crate) lives: watch::Sender<LivenessMap>,
    /// The nodes whose data directories are full, this one included.
    pub(crate) full_nodes: RwLock<BTreeSet<NodeId>>,
    pub(crate) write_deadline: WriteDeadline,
    pub(crate) counters: Arc<NodeCounters>,
    /// Commands that this node proposed, or was sent, and whose outcome somebody waits for.
    pub(crate) awaited: Counter,
    /// Reads that wait until this node is confirmed as the leader.
    pub(crate) confirming: Counter,
    /// What the nodes' clocks show.
    pub(crate) clocks: Mutex<Clocks>,
    /// Whether all nodes understand a time that goes back.
    pub(crate) is_time_reversible: AtomicBool,
}

/// Why a request to the host's threads has no answer.
pub(crate) enum Unanswered {
    Late,
    Stopped { reason: String },
}

impl Shared {
    /// Notes what this node's clock shows, so that its jumps are seen like those of the others, and gives that.
    pub(crate) fn watch_own_clock(&self) -> u64 {
        let mut clocks = lock(&self.clocks);
        let wall_micros = clock::wall_micros();
        clocks.heard(self.config.node, wall_micros, clock::monotonic_micros());
        wall_micros
    }

    /// The group, if this node hosts it.
    pub(crate) fn group(&self, id: GroupId) -> Option<Arc<GroupCell>> {
        self.groups.get(id)
    }

    /// Waits for the answer to a request to the host's threads.
    pub(crate) async fn answer<T>(
        &self,
        answer: oneshot::Receiver<T>,
        until: Instant,
    ) -> Result<T, Unanswered> {
        timeout_at(until, answer).await.map_err(|_| Unanswered::Late)?.map_err(|_| {
            let reason = self.inbox.closed().unwrap_or_else(|| "it was dropped".to_owned());
            Unanswered::Stopped { reason }
        })
    }

    /// Does work of one of the host's threads. Its failure, a panic included, stops the host.
    pub(crate) fn guarded<T>(
        &self,
        thread: &str,
        work: impl FnOnce() -> Result<T, HostError>,
    ) -> Option<T> {
        let outcome = catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
            Err(HostError::Thread { thread: thread.to_owned(), reason: panic_text(&*panic) })
        });
        outcome.map_err(|error| self.fail(error)).ok()
    }

    /// Stops the host: it serves nothing any more. The first failure is the one that is shown.
    pub(crate) fn fail(&self, error: HostError) {
        self.inbox.close(&error.to_string());
        self.maintenance.close();
        self.failure.send_if_modified(|failure| {
            let is_first = failure.is_none();
            if is_first {
                tracing::error!(node = %self.config.node, %error, "the group host stops");
                *failure = Some(error);
            }
            is_first
        });
    }

    /// Stops the host because that was asked for.
    pub(crate) fn close(&self) {
        self.inbox.close("the node is shutting down");
        self.maintenance.close();
    }
}

fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    format!("it panicked: {}", text.as_deref().unwrap_or("no message"))
}

/// Locks; a thread that panicked with the lock has stopped the host already.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
