//! The leader of each group of the catalog keeps a watermark in the system keyspace, and checks it before it moves it.

use std::collections::BTreeMap;
use std::time::Duration;

use onefold_replica::Group;
use onefold_types::{Feature, GroupId, LogIndex, Revision};
use onefold_worker::{Routine, Worker};
use tokio::time::sleep;

use super::{CheckError, RollbackDetector, records};

/// The pause between two rounds. A rollback by less may go unnoticed.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a write, for each node of the cluster. All nodes together thus write at most 100 times a second.
const WRITE_PAUSE_PER_NODE: Duration = Duration::from_millis(10);

/// What earlier rounds have done.
#[derive(Default)]
struct Progress {
    /// How far each group was when this node last wrote its watermark.
    written: BTreeMap<GroupId, LogIndex>,
    /// The revision of the catalog by which the watermarks of deleted groups were last removed.
    swept: Revision,
}

struct GroupRounds<'a> {
    detector: &'a RollbackDetector,
    progress: Progress,
}

impl Routine for GroupRounds<'_> {
    type Error = CheckError;

    async fn wait_for_work(&mut self) {
        sleep(ROUND_INTERVAL).await;
    }

    async fn work(&mut self) -> Result<(), CheckError> {
        self.detector.advance_watermarks(&mut self.progress).await
    }
}

impl RollbackDetector {
    /// Keeps the watermarks of the groups that this node leads. Never ends.
    pub(crate) async fn watch_groups(&self, worker: &Worker) {
        self.member.level.until_has(Feature::ForkDetection).await;
        worker.run(GroupRounds { detector: self, progress: Progress::default() }).await;
    }

    async fn advance_watermarks(&self, progress: &mut Progress) -> Result<(), CheckError> {
        let member = &self.member;
        let catalog = member.catalog.get();
        let nodes = member.registry.get().members().count();
        // A group that is on every node cannot be rolled back without the system group.
        for record in catalog.all.values().filter(|record| record.members.len() < nodes) {
            let group = member.host.group(record.group).filter(Group::is_leader);
            let Some(group) = group.filter(|_| record.members.contains(&member.id)) else {
                continue;
            };
            let applied = group.applied();
            if progress.written.get(&record.group) != Some(&applied) {
                self.advance_watermark(&group).await?;
                progress.written.insert(record.group, applied);
                sleep(WRITE_PAUSE_PER_NODE * nodes as u32).await;
            }
        }
        progress.written.retain(|group, _| member.host.group(*group).is_some());

        if member.group(GroupId::SYSTEM).is_leader() && progress.swept != catalog.revision {
            for (group, _) in records::watermarks(member).await? {
                if catalog.is_gone(group) {
                    records::forget_watermark(member, group).await?;
                }
            }
            progress.swept = catalog.revision;
        }
        Ok(())
    }

    async fn advance_watermark(&self, group: &Group) -> Result<(), CheckError> {
        if let Some(watermark) = records::watermark(&self.member, group.id()).await? {
            self.check(group, watermark).await?;
        }
        if let Some(watermark) = group.history()?.watermark() {
            records::set_watermark(&self.member, group.id(), watermark).await?;
        }
        Ok(())
    }
}
