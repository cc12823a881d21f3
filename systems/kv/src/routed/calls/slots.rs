//! The calls that a node has in flight at each holder, shared by its keyspaces.
//!
//! They go over one connection, whose own queue knows no keyspaces. The reads of a keyspace without a leader would
//! fill it for seconds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use onefold_fair::{Bounds, FairPool, Permit};
use onefold_transport::Class;
use onefold_types::{GroupId, NodeId};
use parking_lot::Mutex;
use tokio::time::timeout;

use crate::KvError;

/// Calls of one keyspace that wait for one holder: more than the etcd port lets in.
const WAITING_CALLS_MAX: usize = 128 << 10;

/// A keyspace alone gets half. Beside three that hang, twelve more get 16 calls each.
const BOUNDS: Bounds = Bounds {
    capacity: Class::Call.calls_in_flight_max(),
    held_per_free: 1,
    kept: 192,
    waiters_max: WAITING_CALLS_MAX,
};

/// Cheap to clone; clones are the same slots.
#[derive(Clone, Default)]
pub(crate) struct CallSlots(Arc<Mutex<BTreeMap<NodeId, FairPool<GroupId>>>>);

impl CallSlots {
    /// Waits until a keyspace may make one more call to a holder.
    ///
    /// # Errors
    /// `Unavailable` after `wait`.
    pub(super) async fn take(
        &self,
        holder: NodeId,
        group: GroupId,
        wait: Duration,
    ) -> Result<Permit<GroupId>, KvError> {
        let pool = self.pool_of(holder);
        if let Ok(Ok(slot)) = timeout(wait, pool.take(&group, 1)).await {
            return Ok(slot);
        }
        let reason = format!("too many requests of the keyspace wait for node {holder}; try again");
        Err(KvError::Unavailable { reason })
    }

    fn pool_of(&self, holder: NodeId) -> FairPool<GroupId> {
        let mut pools = self.0.lock();
        pools.entry(holder).or_insert_with(|| FairPool::new(BOUNDS)).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn take_all(slots: &CallSlots, holder: u64, group: GroupId) -> Vec<Permit<GroupId>> {
        let mut taken = Vec::new();
        while let Ok(slot) = slots.take(NodeId(holder), group, Duration::ZERO).await {
            taken.push(slot);
        }
        taken
    }

    #[tokio::test]
    async fn keyspaces_whose_calls_hang_leave_slots_to_others_and_keep_those_at_other_holders() {
        let slots = CallSlots::default();
        let mut hanging = Vec::new();
        for group in 16..21 {
            hanging.push(take_all(&slots, 1, GroupId(group)).await);
        }
        assert_eq!(Vec::from_iter(hanging.iter().map(Vec::len)), [512, 256, 64, 16, 16]);
        assert_eq!(take_all(&slots, 1, GroupId::KV).await.len(), 16);
        assert_eq!(take_all(&slots, 2, GroupId(16)).await.len(), 512);
    }
}
