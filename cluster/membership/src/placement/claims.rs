//! A node that makes most writes of a busy group asks to lead it, which saves each of them a round trip
//! (`docs/decisions/0016-logs-of-services.md`).
//!
//! It compares its own writes with the growth of the log. Two nodes cannot both have most of them, so nodes need
//! not agree on anything.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_admin::NodeState;
use onefold_types::{GroupId, LogIndex};
use onefold_worker::spawn;
use parking_lot::Mutex;

use super::steps::order_hand_over;
use crate::member::Membership;

/// The writes of this node that are judged together.
const SAMPLE_WRITES: u64 = 128;

/// Most entries by which the log may grow meanwhile: two thirds must be this node's.
const SAMPLE_ENTRIES_MAX: u64 = SAMPLE_WRITES * 3 / 2;

/// Writes that take longer are too rare to be worth a change of leader.
const SAMPLE_TIME_MAX: Duration = Duration::from_secs(10);

/// Least time between two claims of a node to a group. Each change of leader holds up its writes for a moment.
const CLAIM_INTERVAL: Duration = Duration::from_secs(30);

/// What this node has written lately: at most one entry for each group that it has had a replica of.
#[derive(Default)]
pub struct LeaderClaims {
    samples: Mutex<BTreeMap<GroupId, Sample>>,
}

impl LeaderClaims {
    /// Counts a write of this node, and claims the group's leadership in the background if that is due.
    pub fn note_write(&self, member: &Arc<Membership>, group: GroupId) {
        let Some(replica) = member.host.group(group) else { return };
        let now = Instant::now();
        let mut samples = self.samples.lock();
        let sample = samples.entry(group).or_insert_with(|| Sample::new(replica.applied(), now));
        if !sample.add_write(replica.applied(), now) || !may_lead(member, group) {
            return;
        }
        let Some(leader) = replica.leadership().borrow().leader else { return };
        member.pinned.pin(group);
        if leader == member.id {
            return;
        }
        sample.claimed_at = Some(now);
        let member = Arc::clone(member);
        spawn(async move {
            let name = member.catalog.get().name_of(group);
            match order_hand_over(&member, group, leader, member.id).await {
                Ok(()) => tracing::info!("leads {name} now, since it makes most of its writes"),
                Err(error) => tracing::debug!("{name} stays with node {leader}: {error}"),
            }
        });
    }
}

/// Whether the controller would leave the group with this node.
fn may_lead(member: &Membership, group: GroupId) -> bool {
    let catalog = member.catalog.get();
    catalog.of_group(group).is_some_and(|record| record.members.contains(&member.id))
        && member.registry.get().state(member.id) == Some(NodeState::Active)
        && !member.peers.is_slow(member.id)
        && !member.tie_breakers().contains(&member.id)
}

struct Sample {
    began_at: Instant,
    /// What this node's replica had applied then.
    began_behind: LogIndex,
    writes: u64,
    claimed_at: Option<Instant>,
}

impl Sample {
    const fn new(applied: LogIndex, now: Instant) -> Self {
        Self { began_at: now, began_behind: applied, writes: 0, claimed_at: None }
    }

    /// Whether this write completes a sample by which this node should lead.
    fn add_write(&mut self, applied: LogIndex, now: Instant) -> bool {
        self.writes += 1;
        if self.writes < SAMPLE_WRITES {
            return false;
        }
        let entries = applied.get().saturating_sub(self.began_behind.get());
        // A replica that has applied far fewer entries than its node wrote is falling behind.
        let writes_most = (SAMPLE_WRITES / 2..=SAMPLE_ENTRIES_MAX).contains(&entries);
        let is_busy = now - self.began_at <= SAMPLE_TIME_MAX;
        let may_claim = self.claimed_at.is_none_or(|at| now - at >= CLAIM_INTERVAL);
        *self = Self { claimed_at: self.claimed_at, ..Self::new(applied, now) };
        writes_most && is_busy && may_claim
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a node should lead after a sample in which the log grew by so many entries.
    fn should_lead(sample: &mut Sample, entries: u64, seconds: u64) -> bool {
        let applied = LogIndex(sample.began_behind.get() + entries);
        let now = sample.began_at + Duration::from_secs(seconds);
        for _ in 1..SAMPLE_WRITES {
            assert!(!sample.add_write(applied, now));
        }
        sample.add_write(applied, now)
    }

    #[test]
    fn only_the_main_writer_of_a_busy_group_claims_it_and_seldom() {
        let mut sample = Sample::new(LogIndex(7), Instant::now());
        assert!(!should_lead(&mut sample, 2 * SAMPLE_WRITES, 1), "another node writes as much");
        assert!(!should_lead(&mut sample, 0, 1), "its replica stands still");
        assert!(!should_lead(&mut sample, SAMPLE_WRITES, 60), "it writes seldom");
        assert!(should_lead(&mut sample, SAMPLE_WRITES, 1));

        sample.claimed_at = Some(sample.began_at);
        let later = [10; 3].map(|seconds| should_lead(&mut sample, SAMPLE_WRITES, seconds));
        assert_eq!(later, [false, false, true]);
    }
}
