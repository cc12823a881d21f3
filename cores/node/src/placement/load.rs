//! What each group takes and writes, and so what its replicas weigh on a node.

use alloc::collections::BTreeMap;
use core::time::Duration;

use onefold_types::{GroupId, LogIndex};

use crate::placement::World;
use crate::placement::world::moved_with;

/// A replica weighs 1, and 1 more for each so many bytes.
const BYTES_PER_WEIGHT: u64 = 256 << 20;

/// Entries in a second from which a group is placed by its writes and not by its size.
const HOT_WRITES_PER_SECOND: u64 = 500;

/// About how long a rate is averaged over: a burst moves nothing.
const AVERAGE_MS: u64 = 60_000;

/// What replicas are evened out in. Each group is moved for one of them only, so that they do not work against
/// each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Measure {
    Space,
    Writes,
}

/// The sizes and rates of the groups.
#[derive(Debug, Default)]
pub(super) struct Loads {
    bytes: BTreeMap<GroupId, u64>,
    rates: BTreeMap<GroupId, Rate>,
}

#[derive(Debug)]
struct Rate {
    commit: LogIndex,
    at: Duration,
    /// Entries committed, each of which counts less the longer ago that was.
    recent: u64,
}

impl Loads {
    /// Notes how far each group is at `now`, and the sizes that are known anew.
    pub(super) fn observe(&mut self, world: &World, now: Duration, bytes: &BTreeMap<GroupId, u64>) {
        let exists = |group: &GroupId| !group.is_in_catalog() || world.placed.contains_key(group);
        self.bytes.extend(bytes);
        self.bytes.retain(|group, _| exists(group));
        self.rates.retain(|group, _| exists(group));
        for view in &world.groups {
            let new = Rate { commit: view.commit, at: now, recent: 0 };
            let rate = self.rates.entry(view.group).or_insert(new);
            let passed_ms = now.saturating_sub(rate.at).as_millis().min(AVERAGE_MS.into()) as u64;
            rate.recent -= (rate.recent * passed_ms).div_ceil(AVERAGE_MS);
            rate.recent += view.commit.get().saturating_sub(rate.commit.get());
            (rate.commit, rate.at) = (view.commit.max(rate.commit), now);
        }
    }

    pub(super) fn bytes(&self, group: GroupId) -> u64 {
        self.bytes.get(&group).copied().unwrap_or_default()
    }

    pub(super) fn writes_per_second(&self, group: GroupId) -> u64 {
        self.rates.get(&group).map_or(0, |rate| rate.recent * 1000 / AVERAGE_MS)
    }

    /// What a replica weighs of a group and those that move with it.
    pub(super) fn weight(&self, group: GroupId, measure: Measure) -> u64 {
        match measure {
            Measure::Space => {
                1 + moved_with(group).map(|it| self.bytes(it)).sum::<u64>() / BYTES_PER_WEIGHT
            }
            Measure::Writes => moved_with(group).map(|it| self.writes_per_second(it)).sum(),
        }
    }

    /// What a group is moved for.
    pub(super) fn measure(&self, group: GroupId) -> Measure {
        let is_hot = self.writes_per_second(group) >= HOT_WRITES_PER_SECOND;
        if is_hot { Measure::Writes } else { Measure::Space }
    }
}
