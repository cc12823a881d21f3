//! Notices a replica that applies nothing while its group goes on.

use std::time::{Duration, Instant};

use onefold_types::LogIndex;

/// Follows how far a replica and its group are. A replica that is only slow is not stalled.
pub(super) struct StallDetector {
    patience: Duration,
    applied: LogIndex,
    /// Since when the replica has stood at `applied` although the group was known to be further.
    behind_since: Option<Instant>,
}

impl StallDetector {
    pub(super) const fn new(patience: Duration) -> Self {
        Self { patience, applied: LogIndex::ZERO, behind_since: None }
    }

    /// Says whether the replica is stalled. `commit` is what another member knows to be committed.
    pub(super) fn observe(&mut self, now: Instant, applied: LogIndex, commit: LogIndex) -> bool {
        if applied != self.applied || applied >= commit {
            self.behind_since = None;
        }
        self.applied = applied;
        applied < commit && now - *self.behind_since.get_or_insert(now) >= self.patience
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_replica_that_stands_still_behind_its_group_is_stalled() {
        let (start, mut detector) = (Instant::now(), StallDetector::new(Duration::from_secs(2)));
        for (second, applied, commit, is_stalled) in [
            (0, 5, 5, false),
            (9, 5, 6, false),
            (11, 6, 9, false),
            (12, 6, 9, false),
            (13, 6, 9, true),
            (14, 7, 9, false),
        ] {
            let now = start + Duration::from_secs(second);
            let found = detector.observe(now, LogIndex(applied), LogIndex(commit));
            assert_eq!(found, is_stalled, "after {second} s");
        }
    }
}
