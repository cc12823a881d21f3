//! Each node keeps watermarks of its replicas of the namespace on its disks with chunks.
//!
//! The ids of chunks do not show a rollback that took only small files, or bytes of chunks that were open before.

use std::time::Duration;

use onefold_admin::Rollback;
use onefold_records::encoding::{Encoding, Json};
use onefold_replica::{Group, ReplicaError, Watermark};
use onefold_types::{Feature, GroupId, LogIndex, NodeId};
use onefold_worker::{Routine, Worker};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::{CheckError, RollbackDetector, records};

/// The pause between two rounds. A rollback by less may go unnoticed.
const ROUND_INTERVAL: Duration = Duration::from_millis(50);

/// The pause between two rounds while there is no disk to write to, or a loss waits to be accepted.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// What a disk holds, as JSON. It names no cluster, since it also counts after its node was forced into a new one.
#[derive(Serialize, Deserialize)]
struct DiskWatermarks {
    node: NodeId,
    groups: Vec<(GroupId, Watermark)>,
}

/// What earlier rounds have left to do, and have done.
#[derive(Default)]
struct Progress {
    unchecked: Vec<(GroupId, Watermark)>,
    /// The groups that have lost their watermarks. The disks keep those until the loss is accepted, so that they
    /// still fit the newest data directory.
    unaccepted: Vec<GroupId>,
    /// How far the replicas were at the last write.
    written: Vec<LogIndex>,
}

struct DiskRounds<'a> {
    detector: &'a RollbackDetector,
    progress: Progress,
    pause: Duration,
}

impl Routine for DiskRounds<'_> {
    type Error = CheckError;

    async fn wait_for_work(&mut self) {
        sleep(self.pause).await;
    }

    async fn work(&mut self) -> Result<(), CheckError> {
        let outcome = self.detector.advance_disks(&mut self.progress).await;
        let is_writing =
            self.detector.disks.keeps_watermarks() && self.progress.unaccepted.is_empty();
        self.pause = if is_writing { ROUND_INTERVAL } else { IDLE_INTERVAL };
        outcome
    }
}

impl RollbackDetector {
    /// Checks the watermarks of each disk that comes into service, and then keeps them current. Never ends.
    pub(crate) async fn watch_disks(&self, worker: &Worker) {
        self.member.level.until_has(Feature::ForkDetection).await;
        worker
            .run(DiskRounds {
                detector: self,
                progress: Progress::default(),
                pause: Duration::ZERO,
            })
            .await;
    }

    async fn advance_disks(&self, progress: &mut Progress) -> Result<(), CheckError> {
        while let Some(&(id, watermark)) = progress.unchecked.last() {
            if let Some(group) = self.replica(id)
                && self.check(&group, watermark).await?
            {
                progress.unaccepted.push(id);
            }
            progress.unchecked.pop();
        }
        while let Some(&id) = progress.unaccepted.last() {
            if records::has_finding(&self.member, Rollback::OfGroup(id)).await? {
                return Ok(());
            }
            progress.unaccepted.pop();
        }
        progress.unchecked = self.take_own_watermarks();
        if !progress.unchecked.is_empty() {
            return Ok(());
        }
        let replicas = self.namespace_replicas();
        let applied = Vec::from_iter(replicas.iter().map(Group::applied));
        if applied != progress.written {
            self.disks.write_watermarks(&Json::encode(&self.watermarks_of(&replicas)?));
            progress.written = applied;
        }
        Ok(())
    }

    /// A disk that was taken over from a lost node may know of entries that a revival has given up.
    fn take_own_watermarks(&self) -> Vec<(GroupId, Watermark)> {
        let mut own = Vec::new();
        for content in self.disks.take_watermarks() {
            if let Ok(found) = serde_json::from_slice::<DiskWatermarks>(&content)
                && found.node == self.member.id
            {
                own.extend(found.groups);
            }
        }
        own
    }

    fn namespace_replicas(&self) -> Vec<Group> {
        let catalog = self.member.catalog.get();
        let ids = catalog.namespace_groups().map(|record| record.group).chain([GroupId::NAMESPACE]);
        ids.filter_map(|id| self.replica(id)).collect()
    }

    fn watermarks_of(&self, replicas: &[Group]) -> Result<DiskWatermarks, ReplicaError> {
        let mut groups = Vec::new();
        for group in replicas {
            groups.extend(group.history()?.watermark().map(|watermark| (group.id(), watermark)));
        }
        Ok(DiskWatermarks { node: self.member.id, groups })
    }

    fn replica(&self, id: GroupId) -> Option<Group> {
        self.member.host.group(id).filter(|group| !group.is_retired())
    }
}
