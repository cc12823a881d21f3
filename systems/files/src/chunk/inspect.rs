//! What a chunkserver tells the check of files. It looks into its folders, since a file may have been removed or cut
//! off behind its back.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_files_chunkserver::{ChunkError, ReplicaReport};
use onefold_types::ChunkId;
use onefold_worker::spawn;
use tokio::time::timeout;

use super::disk::Disk;
use super::store::ChunkStore;

/// How long a disk may take. One that hangs must not make the whole node look silent.
const DISK_TIMEOUT: Duration = Duration::from_secs(2);

impl ChunkStore {
    /// Those of the replicas that the node has. One that it cannot vouch for counts as damaged, so the check reads it.
    pub(super) async fn inspect(&self, chunks: Vec<ChunkId>) -> Vec<ReplicaReport> {
        let mut reports = Vec::new();
        let mut by_disk = BTreeMap::new();
        for chunk in chunks {
            self.until_read(chunk).await;
            if let Ok(disk) = self.disk_of(chunk)
                && let Some(report) = self.stat(chunk)
            {
                let (_, known) = by_disk.entry(disk.id).or_insert((disk, Vec::new()));
                known.push(report);
            } else {
                reports.extend(self.read_only().report(chunk).await);
            }
        }
        let looks =
            by_disk.into_values().map(|(disk, known)| self.compare_with_folder(disk, known));
        reports.extend(join_all(looks).await.into_iter().flatten());
        reports
    }

    async fn compare_with_folder(
        &self,
        disk: Arc<Disk>,
        mut reports: Vec<ReplicaReport>,
    ) -> Vec<ReplicaReport> {
        let mut short = reports.clone();
        let look = disk.run(reports[0].chunk, move |files| {
            short.retain(|report| !report.damaged && !files.reaches(report.chunk, report.length));
            Ok(short)
        });
        let short = timeout(DISK_TIMEOUT, look).await.ok().and_then(Result::ok);
        for report in &mut reports {
            report.damaged |= short.as_ref().is_none_or(|short| short.contains(report));
        }
        for report in short.unwrap_or_default() {
            drop(spawn(self.clone().confirm_loss(report)));
        }
        reports
    }

    /// Has a replica replaced whose file is gone or cut off, unless a deletion or a seal has just done that.
    async fn confirm_loss(self, report: ReplicaReport) {
        let verified = self.verify(report.chunk, report.length.saturating_sub(1), 1).await;
        if let Err(ChunkError::NotFound { .. }) = verified {
            self.report_if_lost(report.chunk).await;
        }
    }
}
