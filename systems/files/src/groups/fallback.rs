//! The way to a group when this node's replica of it hears no leader.
//!
//! A node behind a firewall that lets nothing in gets no message of Raft, while its own calls still work. Unless it
//! holds the system group, it keeps its leases, such as that of the jobs' coordinator. So it has to reach the files.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use onefold_files_namespace::Lookup;
use onefold_replica::{Consistency, Group, Route};
use onefold_transport::Peers;
use onefold_types::{GroupId, LogIndex, NodeId};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::holders::{Answer, Holders};

/// How long a replica may be without a leader before other holders are asked. An election ends sooner.
const LEADERLESS_MAX: Duration = Duration::from_secs(2);

pub(super) struct Fallback {
    pub(super) holders: Arc<Holders>,
    route: watch::Sender<Route>,
    /// Whether another holder has reached a leader since this node's replica was last seen with one.
    has_leader_elsewhere: AtomicBool,
}

impl Fallback {
    pub(super) fn new(id: GroupId, peers: Peers) -> Self {
        let (route, routed) = watch::channel(Route::Remote([].into()));
        let holders = Arc::new(Holders::new(id, peers, routed));
        Self { holders, route, has_leader_elsewhere: false.into() }
    }

    /// Tells which other nodes hold the group.
    pub(super) fn set_holders(&self, others: Arc<[NodeId]>) {
        let now = Route::Remote(others);
        self.route.send_if_modified(|before| std::mem::replace(before, now.clone()) != now);
    }

    /// Whether the group has a leader that the replica does not hear, as a read has shown.
    pub(super) fn is_cut_off(&self, replica: &Group) -> bool {
        if !self.has_leader_elsewhere.load(Ordering::Relaxed) {
            return false;
        }
        let hears_leader = replica.leadership().borrow().leader.is_some();
        if hears_leader {
            self.has_leader_elsewhere.store(false, Ordering::Relaxed);
        }
        !hears_leader
    }

    /// The answer of another holder, once the replica has been without a leader for too long. Never ends if there is
    /// none: the read at the replica goes on beside this, and has the better error.
    pub(super) async fn look_up(
        &self,
        replica: &Group,
        lookup: &Arc<Lookup>,
        consistency: Consistency,
        seen: LogIndex,
        until: Instant,
    ) -> Answer {
        if !self.is_cut_off(replica) {
            until_leaderless(replica).await;
        }
        loop {
            match Box::pin(self.holders.look_up(lookup, consistency, seen, until)).await {
                Ok(Some((found, applied))) if applied > LogIndex::ZERO => {
                    if consistency == Consistency::Linearizable {
                        self.has_leader_elsewhere.store(true, Ordering::Relaxed);
                    }
                    return (found, applied);
                }
                // The holders have changed.
                Ok(None) => {}
                Ok(Some(_)) | Err(_) => return pending().await,
            }
        }
    }
}

/// Waits until a replica has had no leader for [`LEADERLESS_MAX`].
async fn until_leaderless(replica: &Group) {
    let mut leadership = replica.leadership();
    loop {
        let is_stopped = leadership.wait_for(|now| now.leader.is_none()).await.is_err();
        if is_stopped {
            return pending().await;
        }
        let elected = leadership.wait_for(|now| now.leader.is_some());
        if timeout(LEADERLESS_MAX, elected).await.is_err() {
            return;
        }
    }
}
