//! A pool of open chunks for each group of the namespace. A chunk is then pinned by one group, and sealing it waits
//! for no other.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_types::{ChunkId, GroupId};
use parking_lot::Mutex;

use super::ChunkPool;
use crate::master::Leader;
use crate::namespace::ROOT;

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Pools {
    leader: Leader,
    /// Each with whether it was used since the last look.
    pools: Arc<Mutex<BTreeMap<GroupId, (ChunkPool, bool)>>>,
}

impl Pools {
    pub(crate) fn new(leader: Leader) -> Self {
        Self { leader, pools: Arc::default() }
    }

    pub(crate) fn of_group(&self, group: GroupId) -> ChunkPool {
        let mut pools = self.pools.lock();
        let (pool, is_used) =
            pools.entry(group).or_insert_with(|| (ChunkPool::new(self.leader.clone()), true));
        *is_used = true;
        let pool = pool.clone();
        pool.share_node_with(pools.len() - 1);
        pool
    }

    /// That of the group in which a bucket was seen last. Any other one would do.
    pub(crate) fn of_bucket(&self, bucket: &str) -> ChunkPool {
        self.of_group(self.leader.host.0.commands.router().group_of(bucket))
    }

    /// The chunks whose leases are to be renewed.
    pub(crate) fn writing(&self) -> Vec<ChunkId> {
        self.pools.lock().values().flat_map(|(pool, _)| pool.writing()).collect()
    }

    /// Lets the chunks of pools be sealed that were not used since the last call, or an idle node would keep some
    /// open for every group.
    pub(crate) fn forget_idle(&self) {
        self.pools.lock().retain(|group, (pool, is_used)| {
            std::mem::take(is_used) || !pool.is_unused() || *group == ROOT
        });
    }
}
