//! Replicated time: what state machines take for the time.
//!
//! A command carries the time that its leader stamped on it. Locks end and data expires by it, so neither one clock
//! nor a short error of all clocks may decide it.
//!
//! The *steady* time goes on by what has really passed, measured by a clock that nobody can set. It follows the
//! clocks of a majority of the voters while they are close to it. When they are not, the leader cannot tell wrong
//! clocks from a cluster that was switched off, and stamps both times ([`ClusterTime`]). The steady time joins the
//! clocks, forward or back, once they have run evenly for their probation.
//!
//! Pure: all clocks are handed in.

mod clocks;
#[cfg(test)]
mod tests;

use onefold_types::{ClusterTime, Timestamp};

use self::clocks::{Bounds, Clock};
pub use self::clocks::{CLOCK_HEARD_MICROS_MAX, Clocks, Reading};

const TOLERANCE_MICROS: u64 = ClusterTime::TOLERANCE_MS * 1000;

/// A jump forward of clocks that were right dates nothing until it has lasted so long, unless it may be a pause.
const GLITCH_MICROS_MAX: u64 = 30_000_000;

/// A jump forward of up to 30 days may be the end of a pause of all machines, which no monotonic clock has counted.
const PAUSE_MICROS_MAX: u64 = 30 * 24 * 3_600_000_000;

/// One group's time, as a node follows it and stamps it on commands when it leads.
#[derive(Clone, Copy, Debug)]
pub struct ReplicatedTime {
    steady_micros: u64,
    /// When it was that, by this process's monotonic clock.
    at_micros: u64,
    /// The steady time of the last command that was applied.
    applied: Timestamp,
    /// The last time of the clocks that was stamped beside the steady one.
    doubted_micros: u64,
    is_reversible: bool,
}

impl ReplicatedTime {
    /// The time of a state that was just read from disk.
    pub fn new(time: Timestamp, now_micros: u64) -> Self {
        Self {
            steady_micros: micros(time),
            at_micros: now_micros,
            applied: time,
            doubted_micros: 0,
            is_reversible: false,
        }
    }

    /// All replicas understand stamps that have two times or go back. Until then there is one time, which follows
    /// the clocks forward without probation, and runs at half speed while it is ahead of them.
    pub fn allow_reversal(&mut self) {
        self.is_reversible = true;
    }

    /// Whether the group has no time yet. It then begins with that of the clocks, unless it is [given one](Self::begin).
    pub fn is_new(&self) -> bool {
        self.steady_micros == 0
    }

    /// Has a new group begin with the steady time of another one, and so share its doubt of the clocks.
    pub fn begin(&mut self, other: ClusterTime, now_micros: u64) {
        if self.is_new() && other.is_reversible {
            self.set(micros(other.steady), now_micros);
        }
    }

    /// Commands were applied, after which the group's steady time is this.
    pub fn applied(&mut self, time: Timestamp, now_micros: u64) {
        if micros(time) > self.steady_micros || time < self.applied {
            self.set(micros(time), now_micros);
        }
        self.applied = time;
    }

    /// The time to stamp on a command. `None` until the clocks of a majority are known, unless this node's clock
    /// agrees with the group's time.
    pub fn stamp(&mut self, reading: &Reading, now_micros: u64) -> Option<ClusterTime> {
        let passed = now_micros.saturating_sub(self.at_micros);
        let expected = self.steady_micros.saturating_add(passed);
        let is_new = self.is_new();
        let Some(Bounds { least, most }) = reading.bounds(|clock| Some(clock.wall_micros)) else {
            let is_plausible = !is_new && are_close(expected, reading.own_micros);
            return is_plausible.then(|| self.settle(expected, now_micros));
        };
        let shown = if is_new { least } else { expected.clamp(least, most) };
        let is_close = are_close(expected, shown);
        if shown < expected && !is_new && (is_close || !self.is_reversible) {
            let half_speed = self.steady_micros.saturating_add(passed / 2);
            return Some(self.settle(shown.max(half_speed), now_micros));
        }
        if is_new || is_close || has_passed_probation(reading, expected, shown) {
            return Some(self.settle(shown, now_micros));
        }
        // What is dated back by a pause expires that much early. With one time, following would expire data at once.
        let may_be_pause = self.is_reversible && shown.abs_diff(expected) <= PAUSE_MICROS_MAX;
        if shown > expected && !may_be_pause && is_glitch(reading, expected) {
            return Some(self.settle(expected, now_micros));
        }
        if !self.is_reversible {
            return Some(self.settle(shown, now_micros));
        }
        // Reports of clocks jitter, and dates shall not go back by that.
        if shown > self.doubted_micros || !are_close(shown, self.doubted_micros) {
            self.doubted_micros = shown;
        }
        let clocks = Timestamp(self.doubted_micros / 1000);
        let steady = self.settle(expected, now_micros).steady;
        Some(ClusterTime::new(steady, clocks, self.is_reversible))
    }

    /// The time as a leader would stamp it at level 4, for decisions outside the state machine.
    pub fn peek(mut self, reading: &Reading, now_micros: u64) -> Option<ClusterTime> {
        let is_reversible = self.is_reversible;
        self.allow_reversal();
        let time = self.stamp(reading, now_micros)?;
        Some(ClusterTime::new(time.steady, time.clocks, is_reversible))
    }

    fn settle(&mut self, steady_micros: u64, now_micros: u64) -> ClusterTime {
        // Less than two microseconds may be half of nothing: they count for the next stamp.
        if steady_micros != self.steady_micros {
            self.set(steady_micros, now_micros);
        }
        let steady = Timestamp(steady_micros / 1000);
        ClusterTime::new(steady, steady, self.is_reversible)
    }

    fn set(&mut self, steady_micros: u64, now_micros: u64) {
        self.steady_micros = steady_micros;
        self.at_micros = self.at_micros.max(now_micros);
    }
}

/// The steady time of a group after it has applied a command. Stamps reach the log slightly out of order, and
/// leaders differ a little: only a leader that means to turn the time back does so.
pub(crate) fn steady_after(before: Timestamp, stamped: ClusterTime) -> Timestamp {
    let is_far = before.get().abs_diff(stamped.steady.get()) > ClusterTime::TOLERANCE_MS;
    if stamped.is_reversible && is_far { stamped.steady } else { before.max(stamped.steady) }
}

/// Whether a majority has shown a time like `shown` for long enough to give up the `expected` one.
fn has_passed_probation(reading: &Reading, expected: u64, shown: u64) -> bool {
    let probation_micros = 1000 * ClusterTime::probation_ms(expected.abs_diff(shown) / 1000);
    let proven =
        |clock: &Clock| (clock.even_micros >= probation_micros).then_some(clock.wall_micros);
    let bounds = reading.bounds(proven);
    bounds.is_some_and(|bounds| are_close(expected.clamp(bounds.least, bounds.most), shown))
}

/// Whether a majority is ahead only by jumps that have just taken clocks away from the `expected` time.
fn is_glitch(reading: &Reading, expected: u64) -> bool {
    let without_glitch = |clock: &Clock| {
        let is_fresh = clock.even_micros < GLITCH_MICROS_MAX;
        let unjumped = clock.unjumped_micros.filter(|wall| is_fresh && are_close(*wall, expected));
        Some(unjumped.unwrap_or(clock.wall_micros))
    };
    let bounds = reading.bounds(without_glitch);
    bounds.is_some_and(|bounds| bounds.least <= expected.saturating_add(TOLERANCE_MICROS))
}

fn are_close(a_micros: u64, b_micros: u64) -> bool {
    a_micros.abs_diff(b_micros) <= TOLERANCE_MICROS
}

fn micros(time: Timestamp) -> u64 {
    time.get().saturating_mul(1000)
}
