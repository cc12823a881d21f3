//! Stopping the nodes of a former cluster that come back.
//!
//! They cannot harm the new cluster, whose identity differs. But enough of them together are a majority of
//! the former one, and would serve its clients. So every node of the new cluster tells them that they were
//! removed, and every node asks for that as soon as it starts.

use std::sync::Arc;

use onefold_admin::ForcedCluster;
use onefold_membership::Membership;
use onefold_part::{Part, Workers};
use onefold_records::Consistency::{Linearizable, Serializable};
use onefold_transport::IdentityCell;
use onefold_worker::Worker;
use parking_lot::Mutex;

use crate::finish::Recovery;

/// Refuses the nodes of the clusters that this one has replaced.
pub struct Fence {
    member: Arc<Membership>,
    identity: Arc<IdentityCell>,
    recovery: Mutex<Option<Recovery>>,
}

impl Fence {
    /// A fence that refuses nobody yet.
    pub fn new(member: Arc<Membership>, identity: Arc<IdentityCell>) -> Self {
        Self { member, identity, recovery: Mutex::default() }
    }

    /// Refuses the clusters that a recovery has replaced.
    pub fn refuse_former(&self, recovery: Recovery) {
        self.identity.set_superseded(recovery.former.iter().copied().collect());
        *self.recovery.lock() = Some(recovery);
    }

    /// How this cluster was forced, if it was.
    pub fn forced(&self) -> Option<ForcedCluster> {
        let recovery = self.recovery.lock();
        let Recovery { former, survivor, newest_entry, .. } = recovery.as_ref()?;
        Some(ForcedCluster::new(*former.last()?, *survivor, *newest_entry))
    }

    /// Learns which clusters this one has replaced. Never ends.
    async fn run(&self, worker: &Worker) {
        // The node's own replica needs no majority, but may lag. The record is older than any node but the
        // survivor, so one linearizable read is enough.
        for consistency in [Serializable, Linearizable] {
            if let Some(recovery) =
                worker.until_done(|| Recovery::read(&self.member, consistency)).await
            {
                self.refuse_former(recovery);
            }
        }
        std::future::pending().await
    }
}

impl Part for Fence {
    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add("former-cluster-fence", &self, async |fence, worker| fence.run(&worker).await);
    }
}
