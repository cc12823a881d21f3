//! Forks with nodes that no longer know this one, and the record of each node that holds another history.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_admin::Rollback;
use onefold_membership::Membership;
use onefold_replica::{Group, LogSummary, ReplicaError};
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::{GroupId, NodeId};
use onefold_worker::{Routine, Worker};
use tokio::time::{Instant, sleep};

use super::{CheckError, RollbackDetector, records};

/// The pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_millis(250);

/// How long a node may take to answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// A node that has run so long beside a majority has compared all its groups.
const COMPARISON_TIME_MAX: Duration = Duration::from_secs(10);

methods! {
    /// Has a node compare its history of the system group with the caller's, and tell its own.
    679 CompareHistories "node.compare_histories" LogSummary => LogSummary, Peer on Cluster;
}

pub(super) fn register(member: &Arc<Membership>, router: &mut Router) {
    router.answer_node(CompareHistories, member, async |member, from, theirs| {
        // Nodes that a revival has given up hold another history too. Just after a start they are not refused yet.
        if !member.registry.is_read() || member.registry.get().removed().contains(&from) {
            return Err(RemoteError::new(
                RemoteCode::Unavailable,
                "the caller may have been removed",
            ));
        }
        let system = member.group(GroupId::SYSTEM);
        system.compare(from, theirs).map_err(CheckError::from)?;
        Ok(system.summary().map_err(CheckError::from)?)
    });
}

impl RollbackDetector {
    /// Compares histories with the voters of the system group that seem to be down. Never ends.
    ///
    /// It does not wait for the cluster's level, which a node without a majority never learns. An older release
    /// refuses the call.
    pub(crate) async fn probe_silent_voters(&self, worker: &Worker) {
        let system = self.member.group(GroupId::SYSTEM);
        let lives = self.member.host.lives();
        let probe_all = || async {
            let mut silent = system.status().voters;
            silent.retain(|node| lives.borrow().get(node).is_some_and(|life| life.is_down));
            let probes = join_all(silent.into_iter().map(|node| self.probe(&system, node))).await;
            Result::<(), _>::from_iter(probes)
        };
        worker.run_every(ROUND_INTERVAL, probe_all).await;
    }

    async fn probe(&self, system: &Group, node: NodeId) -> Result<(), ReplicaError> {
        let own = system.summary()?;
        let answer = self.member.peers.ask::<CompareHistories>(node, &own, CALL_TIMEOUT).await;
        answer.map_or(Ok(()), |theirs| system.compare(node, theirs))
    }

    /// Records each node that turns out to hold another history, so that no restart forgets it. Never ends.
    pub(crate) async fn record_forks(&self, worker: &Worker) {
        worker.run(ForkRounds { detector: self, progress: Progress::default() }).await;
    }

    async fn update_fork_records(&self, progress: &mut Progress) -> Result<(), CheckError> {
        let member = &self.member;
        let forked = member.host.forked_nodes();
        let is_led = member.leaderless().is_empty();
        if !is_led {
            progress.led_since = None;
            return Ok(());
        }
        for &node in forked.difference(&progress.recorded) {
            records::add_finding(member, Rollback::ForkOf(node)).await?;
        }
        progress.recorded = forked;

        // This node may be on record from a start on other disks.
        let led_since = progress.led_since.get_or_insert_with(Instant::now);
        if !progress.is_cleared && led_since.elapsed() > COMPARISON_TIME_MAX {
            let own = Rollback::ForkOf(member.id);
            if records::has_finding(member, own).await? {
                records::remove_finding(member, own).await?;
            }
            progress.is_cleared = true;
        }
        Ok(())
    }
}

/// What earlier rounds have done.
#[derive(Default)]
struct Progress {
    recorded: BTreeSet<NodeId>,
    /// Since when the cluster's own groups have had leaders.
    led_since: Option<Instant>,
    /// Whether this node has made sure that it is not on record itself.
    is_cleared: bool,
}

struct ForkRounds<'a> {
    detector: &'a RollbackDetector,
    progress: Progress,
}

impl Routine for ForkRounds<'_> {
    type Error = CheckError;

    async fn wait_for_work(&mut self) {
        sleep(ROUND_INTERVAL).await;
    }

    async fn work(&mut self) -> Result<(), CheckError> {
        self.detector.update_fork_records(&mut self.progress).await
    }
}
