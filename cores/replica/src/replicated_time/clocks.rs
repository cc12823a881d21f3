//! The wall clocks of the nodes: what each shows, and for how long it has run without a jump.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use onefold_types::NodeId;

use super::TOLERANCE_MICROS;

/// What another node said about the time counts for so long.
pub const CLOCK_HEARD_MICROS_MAX: u64 = 10_000_000;

/// Most nodes whose clocks are remembered.
const CLOCKS_MAX: usize = 1024;

/// One clock at one moment. Times are in microseconds since 1970.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    pub(super) wall_micros: u64,
    /// For how long this process has seen it run without a jump.
    pub(super) even_micros: u64,
    /// What it would show without its last jump, if this process has seen one.
    pub(super) unjumped_micros: Option<u64>,
}

impl Clock {
    fn after(self, passed_micros: u64) -> Self {
        let later = |micros: u64| micros.saturating_add(passed_micros);
        Self {
            wall_micros: later(self.wall_micros),
            even_micros: later(self.even_micros),
            unjumped_micros: self.unjumped_micros.map(later),
        }
    }
}

/// The last that was heard of each node's clock, this node's included.
#[derive(Clone, Debug, Default)]
pub struct Clocks {
    /// With the moment at which it was heard, by this process's monotonic clock.
    heard: BTreeMap<NodeId, (Clock, u64)>,
}

impl Clocks {
    /// A node's clock shows this, at a moment of this process's monotonic clock.
    pub fn heard(&mut self, node: NodeId, wall_micros: u64, now_micros: u64) {
        let expected =
            self.heard.get(&node).map(|(clock, at)| clock.after(now_micros.saturating_sub(*at)));
        let clock = match expected {
            Some(expected) if expected.wall_micros.abs_diff(wall_micros) <= TOLERANCE_MICROS => {
                Clock { wall_micros, ..expected }
            }
            None if self.heard.len() >= CLOCKS_MAX => return,
            _ => {
                let unjumped_micros = expected.map(|expected| expected.wall_micros);
                Clock { wall_micros, even_micros: 0, unjumped_micros }
            }
        };
        self.heard.insert(node, (clock, now_micros));
    }

    /// The clocks of a group's voters now, when the clock of this `node` shows `wall_micros`.
    pub fn reading(
        &mut self,
        node: NodeId,
        voters: &BTreeSet<NodeId>,
        wall_micros: u64,
        now_micros: u64,
    ) -> Reading {
        self.heard(node, wall_micros, now_micros);
        let current = |voter| {
            let (clock, at) = self.heard.get(voter)?;
            let age = now_micros.saturating_sub(*at);
            (age <= CLOCK_HEARD_MICROS_MAX).then(|| clock.after(age))
        };
        Reading {
            clocks: voters.iter().filter_map(current).collect(),
            majority: voters.len() / 2 + 1,
            own_micros: wall_micros,
        }
    }
}

/// The clocks of those voters of a group that were heard lately.
#[derive(Clone, Debug)]
pub struct Reading {
    clocks: Vec<Clock>,
    majority: usize,
    /// What this node's clock shows, whether it votes or not.
    pub(super) own_micros: u64,
}

/// What a majority of the voters says about the time. With an odd number of voters that are all heard, both bounds
/// are the median.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// A majority shows this time or a later one.
    pub(super) least: u64,
    /// A majority shows this time or an earlier one.
    pub(super) most: u64,
}

impl Reading {
    /// The bounds, if a majority of the voters takes part. `shown` says what a clock counts as, if it counts.
    pub(super) fn bounds(&self, shown: impl Fn(&Clock) -> Option<u64>) -> Option<Bounds> {
        let mut times: Vec<u64> = self.clocks.iter().filter_map(shown).collect();
        times.sort_unstable();
        let spare = times.len().checked_sub(self.majority)?;
        Some(Bounds { least: times[spare], most: times[self.majority - 1] })
    }
}
