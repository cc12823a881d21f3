//! What a cluster knows of its last backup, whoever has made that, for `onefold doctor`.

use std::time::Duration;

use onefold_admin::BackupCoverage;
use onefold_data_dir::lies_in_data_dir;
use onefold_image::Cluster;
use onefold_kv::{Kv, KvError};
use onefold_records::Consistency::Serializable;
use onefold_records::{Record, schema};
use onefold_worker::blocking;
use tokio::time::timeout;

use crate::lock::Lock;
use crate::repository::MARKER;
use crate::{Backup, Repository};

const LAST: Record<BackupCoverage> = schema::LAST_BACKUP.of();

/// How long the cluster may take to say whether it has the target's objects.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

impl Repository {
    /// Whether the target is a bucket of this very cluster, or lies in a data directory, so that its backups are lost with it.
    ///
    /// Addresses cannot tell, because of proxies. A lock can: it has a new random name, which no copy of the target has.
    pub async fn lies_in(&self, cluster: &Cluster) -> bool {
        if let Some(folder) = self.folder.clone() {
            return blocking(move || lies_in_data_dir(&folder)).await;
        }
        let Some((bucket, prefix)) = &self.bucket_and_prefix else { return false };
        let probe = async {
            if !cluster.has_file(bucket, &format!("{prefix}{MARKER}")).await {
                return false;
            }
            let Some(lock) = Lock::for_reading(self).await else { return false };
            let is_there = cluster.has_file(bucket, &format!("{prefix}{}", lock.object())).await;
            lock.release().await;
            is_there
        };
        timeout(PROBE_TIMEOUT, probe).await.unwrap_or(false)
    }

    /// Tells a cluster of the backup that was made of it.
    pub(crate) async fn announce(&self, cluster: &Cluster, backup: &Backup) {
        let mut coverage = BackupCoverage::default();
        coverage.last_taken = Some(backup.image.taken);
        coverage.missing_files = backup.missing.count;
        coverage.is_in_cluster = self.lies_in(cluster).await;
        if let Err(error) = LAST.set(cluster.system(), &coverage).await {
            tracing::warn!("`onefold doctor` does not learn of this backup: {error}");
        }
    }
}

/// The record as the nearest replica has it. A damaged one vouches for no backup.
pub(crate) async fn read(system: &dyn Kv) -> Result<BackupCoverage, KvError> {
    Ok(LAST.value(system, Serializable).await?.unwrap_or_default())
}
