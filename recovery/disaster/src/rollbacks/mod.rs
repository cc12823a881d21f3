//! Finds the rollbacks that the replicas of a group cannot find among themselves (`docs/decisions/0106-forks.md`).
//!
//! ```text
//! forks     a node that was rolled back to before another one joined cannot send to it, so the newer one calls
//! groups    all replicas of one group were rolled back, and the system keyspace has a watermark of it
//! disks     all data directories were rolled back, and the disks with chunks have watermarks
//! system    all nodes of the system group were rolled back, and a node outside it has a watermark in memory
//! records   the watermarks and the findings in the system keyspace
//! ```

mod disks;
mod forks;
mod groups;
mod records;
mod system;

use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{AcceptRollback, Rollback};
use onefold_files::{Disks, FilesError, LocalFiles};
use onefold_kv::KvError;
use onefold_membership::Membership;
use onefold_part::{AuditRules, Part, Workers, audit};
use onefold_replica::{Consistency, Group, ReadError, ReplicaError, Watermark};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::Feature;

pub(crate) use self::records::forget_watermark;
pub use self::records::forked_nodes;

/// How long a replica may take to catch up with its group.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a check for rollbacks has to be repeated.
#[derive(Debug, thiserror::Error)]
enum CheckError {
    #[error(transparent)]
    System(#[from] KvError),
    #[error(transparent)]
    Group(#[from] ReadError),
    #[error(transparent)]
    Replica(#[from] ReplicaError),
    #[error(transparent)]
    Files(#[from] FilesError),
}

impl From<CheckError> for RemoteError {
    fn from(error: CheckError) -> Self {
        Self::new(RemoteCode::Unavailable, error.to_string())
    }
}

/// One node's part in finding rollbacks.
pub struct RollbackDetector {
    /// This node's cluster.
    pub member: Arc<Membership>,
    /// This node's way to the namespace.
    pub files: LocalFiles,
    /// Its disks with chunks.
    pub disks: Arc<Disks>,
}

impl RollbackDetector {
    /// The rollbacks that were found, and that no operator has accepted.
    ///
    /// # Errors
    /// When no replica of the system keyspace answers.
    pub async fn findings(&self) -> Result<Vec<Rollback>, KvError> {
        records::findings(&self.member).await
    }

    /// Answers whether there was a rollback to accept.
    async fn accept(&self) -> Result<bool, CheckError> {
        // A fork has left no note in the namespace, whose journals need a gap all the same.
        if self.findings().await?.iter().any(|finding| matches!(finding, Rollback::ForkOf(_))) {
            self.files.hold_deletions().await?;
        }
        let held_deletions = self.files.accept_rollback().await?;
        let had_findings = records::clear_findings(&self.member).await?;
        Ok(held_deletions || had_findings)
    }

    /// Records a rollback if the group has lost entries up to a watermark, and answers whether it has.
    async fn check(&self, group: &Group, watermark: Watermark) -> Result<bool, CheckError> {
        let is_rolled_back = has_lost(group, watermark).await?;
        if is_rolled_back {
            self.report(group).await?;
        }
        Ok(is_rolled_back)
    }

    async fn report(&self, group: &Group) -> Result<(), CheckError> {
        tracing::error!(
            group = %group.id(),
            "the group has lost writes, since its nodes were started from older data directories; `onefold doctor` says \
             what to do"
        );
        if group.id().is_namespace() {
            self.files.hold_deletions().await?;
        }
        Ok(records::add_finding(&self.member, Rollback::OfGroup(group.id())).await?)
    }
}

impl Part for RollbackDetector {
    fn register(self: Arc<Self>, router: &mut Router) {
        forks::register(&self.member, router);
        system::register(&self, router);
        router.answer(AcceptRollback, &self, async |detector, ()| {
            detector.member.level.require(Feature::UniqueChunkIds, "accepting a rollback").await?;
            Ok(detector.accept().await?)
        });
    }

    fn plan_audit(&self, rules: &mut AuditRules) {
        audit! { rules,
            AcceptRollback(()) => (),
        }
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add("fork-probe", &self, async |detector, worker| {
            detector.probe_silent_voters(&worker).await
        });
        workers.add("fork-record", &self, async |detector, worker| {
            detector.record_forks(&worker).await
        });
        workers.add("group-watermarks", &self, async |detector, worker| {
            detector.watch_groups(&worker).await
        });
        workers.add("disk-watermarks", &self, async |detector, worker| {
            detector.watch_disks(&worker).await
        });
        workers.add("system-watermark", &self, async |detector, worker| {
            detector.watch_system(&worker).await
        });
    }
}

/// Whether the group, and not only this replica of it, lacks entries up to a watermark.
async fn has_lost(group: &Group, watermark: Watermark) -> Result<bool, CheckError> {
    if !group.history()?.has_lost(watermark) {
        return Ok(false);
    }
    group.read(Consistency::Linearizable, CATCH_UP_TIMEOUT).await?;
    let history = group.history()?;
    // A replica that has just given up its state has no history.
    Ok(history.watermark().is_some() && history.has_lost(watermark))
}
