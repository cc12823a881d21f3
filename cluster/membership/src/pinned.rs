//! Leaders that an operator has moved, or that make most writes of their group: for a while the controller does not move them back for balance.
//!
//! Each node remembers the moves that were made through it, and reports them in its status. A node that
//! restarts has forgotten them, so those leaders may be rebalanced sooner.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use onefold_types::GroupId;
use parking_lot::Mutex;

/// How long a leadership stays where it was pinned, unless its node goes.
const HOLD: Duration = Duration::from_secs(600);

/// The moves made through this node: at most one entry for each of its groups.
#[derive(Debug, Default)]
pub struct PinnedLeaders {
    moved: Mutex<BTreeMap<GroupId, Instant>>,
}

impl PinnedLeaders {
    /// Records that the leader of a group is chosen on purpose now.
    pub fn pin(&self, group: GroupId) {
        self.pin_at(group, Instant::now());
    }

    /// The groups whose leaders are to be left alone.
    pub fn held(&self) -> BTreeSet<GroupId> {
        self.held_at(Instant::now())
    }

    fn pin_at(&self, group: GroupId, now: Instant) {
        self.moved.lock().insert(group, now);
    }

    fn held_at(&self, now: Instant) -> BTreeSet<GroupId> {
        let mut moved = self.moved.lock();
        moved.retain(|_, at| now.saturating_duration_since(*at) < HOLD);
        moved.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moved_leadership_is_held_for_a_while() {
        let (pinned, now) = (PinnedLeaders::default(), Instant::now());
        pinned.pin_at(GroupId(16), now);
        pinned.pin_at(GroupId(17), now + HOLD / 2);
        assert_eq!(pinned.held_at(now + HOLD / 2), [16, 17].map(GroupId).into());
        assert_eq!(pinned.held_at(now + HOLD), [GroupId(17)].into());
        assert_eq!(pinned.held_at(now + HOLD * 2), BTreeSet::new());
    }
}
