//! The passing of time: ticks for the groups that need them, and beats to the neighbours.

use super::{Consensus, Outputs};
use crate::ReplicaError;

/// Ticks between two looks for proposers that gave up waiting.
const PRUNE_TICKS: u64 = 64;

impl<O: Outputs> Consensus<O> {
    /// A round begins at this time of the monotonic clock. Only leases need it.
    pub fn set_clock(&mut self, now_micros: u64) {
        self.now_micros = Some(now_micros);
    }

    /// How many ticks the driver may sleep through, beside the next one: up to the next beat if all
    /// groups are quiet.
    pub fn idle_ticks(&self) -> u32 {
        if !self.active.is_empty() {
            return 0;
        }
        let interval = self.config.beat_ticks();
        let since_beat = u32::try_from(self.ticks % u64::from(interval));
        interval - 1 - since_beat.expect("it is less than the interval")
    }

    /// Ticks are due, and the wall clock shows so many microseconds since 1970.
    ///
    /// # Errors
    /// What stops the host.
    pub fn pass_ticks(
        &mut self,
        out: &mut O,
        due: u32,
        wall_micros: u64,
    ) -> Result<(), ReplicaError> {
        let interval = self.config.beat_ticks();
        // Missed ticks are made up for as far as heartbeats and beats need it. More would make elections that
        // nobody needs, since what others said meanwhile may still be under way.
        let due = due.min(interval);
        let mut is_beating = false;
        for _ in 0..due {
            self.ticks += 1;
            is_beating |= self.ticks.is_multiple_of(u64::from(interval));
            self.tick_active(out)?;
        }
        for change in self.liveness.tick(due) {
            self.step_liveness(out, change)?;
        }
        if is_beating {
            self.beat(out, wall_micros);
            self.continue_comparisons(out);
        }
        Ok(())
    }

    fn tick_active(&mut self, out: &mut O) -> Result<(), ReplicaError> {
        let tick = self.ticks;
        let is_publishing = tick.is_multiple_of(u64::from(self.config.heartbeat_ticks));
        let is_pruning = tick.is_multiple_of(PRUNE_TICKS);
        for group in &self.active {
            let driven = self.groups.get_mut(group).expect("active groups are on this node");
            driven.set_clock(out, self.now_micros);
            driven.tick(out, tick)?;
            if is_publishing {
                driven.publish_progress(out);
            }
            if is_pruning {
                driven.forget_waiters_that_gave_up();
            }
            self.stepped.insert(*group);
        }
        Ok(())
    }
}

/// The tick up to which a group that begins to send heartbeats at `tick` waits, so that all groups
/// send theirs at the same ticks, in one frame for each node.
pub(super) fn aligned(tick: u64, heartbeat_ticks: u32) -> u64 {
    tick.next_multiple_of(u64::from(heartbeat_ticks))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_begin_their_heartbeats_at_common_ticks() {
        assert_eq!([9, 10, 11, 12].map(|tick| aligned(tick, 3)), [9, 12, 12, 12]);
        assert_eq!(aligned(7, 1), 7);
    }
}
