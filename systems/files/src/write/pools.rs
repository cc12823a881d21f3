//! A pool of open chunks for each group of the namespace and each storage setting. A chunk is then pinned by one
//! group, so that sealing it waits for no other, and can get the code that all its files want.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_files_chunkserver::Filling;
use onefold_files_client::router::Groups;
use onefold_files_client::write::StripeWriters;
use onefold_files_namespace::{Lookup, ROOT};
use onefold_replica::Consistency;
use onefold_types::{ChunkId, Feature, GroupId};
use parking_lot::Mutex;
use quick_cache::sync::Cache;

use super::{ChunkPool, HeldChunks, PieceWriter};
use crate::commands::Commands;
use crate::master::{ChunkAllocator, Leader};
use crate::storage::Storage;

/// Buckets whose settings are remembered for small writes, and for how long. Those get copies first whatever the
/// setting is, and the census corrects what they become.
const SETTINGS_CACHED_MAX: usize = 4096;
const SETTING_CACHE_TIME: Duration = Duration::from_secs(2);

/// Each with whether it was used since the last look.
type ByKind = BTreeMap<(GroupId, Storage, Filling), (ChunkPool, bool)>;

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Pools {
    leader: Leader,
    pools: Arc<Mutex<ByKind>>,
    settings: Arc<Cache<String, (Instant, Storage)>>,
    coding: StripeWriters,
}

impl Pools {
    pub(crate) fn new(leader: Leader) -> Self {
        let settings = Arc::new(Cache::new(SETTINGS_CACHED_MAX));
        Self { leader, pools: Arc::default(), settings, coding: StripeWriters::default() }
    }

    fn commands(&self) -> &Commands {
        &self.leader.host.0.commands
    }

    /// A restore may bring settings into a cluster whose older nodes know only copies.
    fn usable(&self, storage: Storage) -> Storage {
        if self.commands().groups().has(Feature::ErasureCoding) { storage } else { Storage::Copies }
    }

    pub(crate) fn of_group(&self, group: GroupId, storage: Storage) -> ChunkPool {
        self.filling(Filling::Data, group, storage)
    }

    pub(crate) fn filling(&self, filling: Filling, group: GroupId, storage: Storage) -> ChunkPool {
        let storage = self.usable(storage);
        let new = || {
            (ChunkPool::new(ChunkAllocator { leader: self.leader.clone(), storage, filling }), true)
        };
        let mut pools = self.pools.lock();
        let (pool, is_used) = pools.entry((group, storage, filling)).or_insert_with(new);
        *is_used = true;
        let pool = pool.clone();
        pool.share_node_with(pools.len() - 1);
        pool
    }

    /// That of the group and the setting with which a bucket was seen last. Any other one would do.
    pub(crate) async fn of_bucket(&self, bucket: &str) -> ChunkPool {
        let storage = self.storage_of(bucket).await;
        self.of_group(self.commands().router().group_of(bucket), storage)
    }

    async fn storage_of(&self, bucket: &str) -> Storage {
        let cached = self.settings.get(bucket).filter(|(at, _)| at.elapsed() < SETTING_CACHE_TIME);
        if let Some((_, storage)) = cached {
            return storage;
        }
        let lookup = Lookup::WriteSettings(bucket.to_owned());
        let found = self.commands().look_up::<(bool, Storage)>(lookup, Consistency::Local).await;
        // The command that commits the write says whether the bucket is there. The census corrects the copies.
        let Ok((_, storage)) = found else { return Storage::Copies };
        self.settings.insert(bucket.to_owned(), (Instant::now(), storage));
        storage
    }

    /// For a file that may be large, in a bucket whose setting has just been read.
    pub(crate) fn writer(&self, bucket: &str, storage: Storage, held: &HeldChunks) -> PieceWriter {
        let storage = self.usable(storage);
        let writer = PieceWriter::new(
            self.of_group(self.commands().router().group_of(bucket), storage),
            held,
        );
        if storage == Storage::Copies { writer } else { writer.coding(self.coding.clone()) }
    }

    /// The chunks whose leases are to be renewed.
    pub(crate) fn writing(&self) -> Vec<ChunkId> {
        self.pools.lock().values().flat_map(|(pool, _)| pool.writing()).collect()
    }

    /// Lets the chunks of pools be sealed that were not used since the last call, or an idle node would keep some
    /// open for every group and code.
    pub(crate) fn forget_idle(&self) {
        // The master seals idle chunks that are to be coded only if the root's own files lie in them.
        let has_one_group = !self.commands().groups().has_several();
        self.pools.lock().retain(|kind, (pool, is_used)| {
            let is_usual = *kind == (ROOT, Storage::Copies, Filling::Data)
                || *kind == (ROOT, Storage::Auto, Filling::Data) && has_one_group;
            std::mem::take(is_used) || !pool.is_unused() || is_usual
        });
    }
}
