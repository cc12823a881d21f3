//! Each node outside the system group keeps a watermark of it in memory.
//!
//! Such a node's copies of the cluster's records never go back to an older revision. If it runs on while all nodes of the
//! group are rolled back, it would ignore their changes, revocations too. So the group then skips ahead as in a revival.

use std::sync::Arc;
use std::time::Duration;

use onefold_kv::{Kv, LeaderCommand, RangeRequest};
use onefold_records::schema;
use onefold_replica::{Group, Route, Watermark};
use onefold_transport::{CallError, RemoteError, Router, methods};
use onefold_types::{Feature, GroupId, Revision};
use onefold_worker::{Routine, Worker};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::{CATCH_UP_TIMEOUT, CheckError, RollbackDetector, has_lost};
use crate::error::unavailable;

/// The pause between two rounds. A rollback by less may go unnoticed.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// How far the system group was at some moment.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct SystemMark {
    watermark: Watermark,
    revision: Revision,
}

methods! {
    /// Has a node of the system group check the mark that the caller got last, and give the present one.
    685 AdvanceSystemMark "node.advance_system_mark" Option<SystemMark> => Option<SystemMark>, Peer on Cluster;
}

pub(super) fn register(detector: &Arc<RollbackDetector>, router: &mut Router) {
    router.answer_node(AdvanceSystemMark, detector, async |detector, _, earlier| {
        detector.advance_system_mark(earlier).await
    });
}

struct SystemRounds<'a> {
    detector: &'a RollbackDetector,
    mark: Option<SystemMark>,
    /// Chooses the node to ask among those of the group.
    turn: usize,
}

impl Routine for SystemRounds<'_> {
    type Error = CallError;

    async fn wait_for_work(&mut self) {
        sleep(ROUND_INTERVAL).await;
    }

    async fn work(&mut self) -> Result<(), CallError> {
        let member = &self.detector.member;
        let Route::Remote(holders) = member.routes.system.route().borrow().clone() else {
            self.mark = None;
            return Ok(());
        };
        let mut outcome = Ok(());
        for _ in 0..holders.len() {
            let holder = holders[self.turn % holders.len()];
            match member.peers.ask::<AdvanceSystemMark>(holder, &self.mark, CATCH_UP_TIMEOUT).await
            {
                Ok(Some(mark)) => {
                    self.mark = Some(mark);
                    return Ok(());
                }
                Ok(None) => {}
                Err(error) => outcome = Err(error),
            }
            self.turn += 1;
        }
        outcome
    }
}

impl RollbackDetector {
    /// Has the system group checked against this node's mark, while this node has no replica of it. Never ends.
    pub(crate) async fn watch_system(&self, worker: &Worker) {
        self.member.level.until_has(Feature::ForkDetection).await;
        let turn = self.member.id.get() as usize;
        worker.run(SystemRounds { detector: self, mark: None, turn }).await;
    }

    /// Answers nothing if this node has no replica of the group.
    async fn advance_system_mark(
        &self,
        earlier: Option<SystemMark>,
    ) -> Result<Option<SystemMark>, RemoteError> {
        let system = self.member.group(GroupId::SYSTEM);
        if system.is_retired() {
            return Ok(None);
        }
        if let Some(earlier) = earlier
            && has_lost(&system, earlier.watermark).await?
        {
            self.supersede_lost_records(&system, earlier.revision).await?;
        }
        let history = system.history().map_err(CheckError::from)?;
        let Some(watermark) = history.watermark() else { return Ok(None) };
        Ok(Some(SystemMark { watermark, revision: self.system_revision().await? }))
    }

    /// Makes the group's records newer than all copies of those that it had at the `lost` revision. It can be repeated.
    async fn supersede_lost_records(
        &self,
        system: &Group,
        lost: Revision,
    ) -> Result<(), RemoteError> {
        let skipped = self.system_revision().await?.get().saturating_sub(lost.get());
        // A revival has skipped ahead already, and its loss is no rollback.
        if skipped < LeaderCommand::FORK_REVISIONS_SKIPPED / 2 {
            self.report(system).await?;
            let fork = LeaderCommand::fork(rand::random()).encode();
            system.propose(fork, None, CATCH_UP_TIMEOUT).await.map_err(unavailable)?;
        }
        self.member.supersede_copies().await.map_err(unavailable)
    }

    async fn system_revision(&self) -> Result<Revision, CheckError> {
        let request = RangeRequest { serializable: true, ..RangeRequest::key(schema::LEVEL.key) };
        Ok(self.member.system.range(request).await?.header.revision)
    }
}
