//! What people ask about copies and codes.

use onefold_files_namespace::{GroupCommand, Lookup, Reply, StorageCommand};
use onefold_replica::Consistency;
use onefold_transport::Router;
use onefold_types::Feature;

use super::LocalFiles;
use crate::api::{FilesError, validate_bucket_name};
use crate::remote::methods::{GetRedundancy, GetStorage, SetStorage};
use crate::repairs::PatrolMetrics;
use crate::storage::{Redundancy, Storage, StorageInfo};

impl LocalFiles {
    /// A bucket's storage setting, and what it means now.
    ///
    /// # Errors
    /// `NoSuchBucket`, `Unavailable`; `Invalid` before format level 3.
    pub async fn storage(&self, bucket: String) -> Result<StorageInfo, FilesError> {
        self.groups().require(Feature::ErasureCoding, "erasure coding").await?;
        let (_, storage): (bool, Storage) =
            self.commands.look_up(Lookup::WriteSettings(bucket), Consistency::Linearizable).await?;
        self.leader.describe(storage).await
    }

    /// Changes it; the data follows in the background.
    ///
    /// # Errors
    /// As [`storage`](Self::storage), and `Invalid` for a code that is too wide for the cluster.
    pub async fn set_storage(
        &self,
        bucket: String,
        storage: Storage,
    ) -> Result<StorageInfo, FilesError> {
        validate_bucket_name(&bucket)?;
        self.groups().require(Feature::ErasureCoding, "erasure coding").await?;
        let info = self.leader.describe(storage).await?;
        if let Some(reason) = info.problem {
            return Err(FilesError::Invalid { reason });
        }
        self.commands.run(&StorageCommand::Set { bucket, storage }.into()).await?;
        Ok(info)
    }

    /// How file data is kept, and what it survives.
    ///
    /// # Errors
    /// When the namespace has no leader, or that may run an earlier release.
    pub async fn redundancy(&self) -> Result<Redundancy, FilesError> {
        Ok(self.leader.stock().await?.redundancy)
    }

    /// The same as of some seconds ago, if this node leads.
    pub fn cached_redundancy(&self) -> Option<Redundancy> {
        self.leader.cached_redundancy()
    }

    /// Whether this node leads, and has found chunks that are newer than the namespace.
    pub fn has_seen_rollback(&self) -> bool {
        self.leader.master.is_rolled_back().unwrap_or(false)
    }

    /// Keeps all chunks until a rollback is accepted. It needs format level 5.
    ///
    /// # Errors
    /// When the namespace does not answer.
    pub async fn hold_deletions(&self) -> Result<(), FilesError> {
        self.commands.run(&StorageCommand::HoldDeletions.into()).await.map(drop)
    }

    /// Lets chunks be deleted again after a rollback, gives the journals a gap, and answers whether there was one. It
    /// needs format level 5.
    ///
    /// # Errors
    /// When the namespace does not answer.
    pub async fn accept_rollback(&self) -> Result<bool, FilesError> {
        let reply = self.commands.run(&StorageCommand::AcceptRollback.into()).await?;
        let was_rolled_back = reply == Reply::Number(1);
        if was_rolled_back {
            // The other groups may also have lost changes that readers of their journals have seen.
            self.commands.router().run_in_others(&GroupCommand::Recover.into()).await;
        }
        Ok(was_rolled_back)
    }

    /// What comparing the nodes' chunks with their records has found, if this node leads.
    pub fn patrol_metrics(&self) -> Option<PatrolMetrics> {
        self.leader.master.patrol_metrics()
    }

    /// Pieces that this node has decoded from other fragments than their own, since it started.
    pub fn degraded_reads(&self) -> u64 {
        self.reader.counts().degraded
    }

    pub(super) fn register_storage(&self, router: &mut Router) {
        router.answer(GetStorage, self, async |files, bucket| Ok(files.storage(bucket).await));
        router.answer(SetStorage, self, async |files, (bucket, storage)| {
            Ok(files.set_storage(bucket, storage).await)
        });
        router.answer(GetRedundancy, self, async |files, ()| Ok(files.redundancy().await));
    }
}
