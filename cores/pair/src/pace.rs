//! Slows a primary whose backup falls behind in work (VM-FT, section 3.2).
//!
//! The bytes of the log do not show that: an entry of a few bytes can let a process compute for long.

use alloc::collections::VecDeque;

use crate::Position;
use crate::limits::UNRUN_WORK_MICROS_MAX;

/// All work is in microseconds since the primary began.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pace {
    /// The work up to some positions of the log that is kept.
    marks: VecDeque<(Position, u64)>,
    total: u64,
    /// The work before the first mark.
    forgotten: u64,
    /// What the backup has done or begun, as it last said.
    reached: u64,
    /// How far the primary may go although the backup is far behind, as a new one is. It rises by half of
    /// what the backup does, so that one catches up and clients are served meanwhile.
    granted: u64,
}

impl Pace {
    pub(crate) fn add(&mut self, position: Position, micros: u64) {
        self.total += micros;
        self.marks.push_back((position, self.total));
    }

    pub(crate) fn forget(&mut self, up_to: Position) {
        while let Some((_, work)) = self.marks.pop_front_if(|(position, _)| *position <= up_to) {
            self.forgotten = work;
        }
    }

    /// A new backup begins at a position.
    pub(crate) fn begin(&mut self, run: Position) {
        self.reached = self.begun(run);
        self.granted = self.total;
    }

    /// The backup has run the log up to a position.
    pub(crate) fn hear(&mut self, run: Position) {
        let progress = self.begun(run).saturating_sub(self.reached);
        self.reached += progress;
        self.granted += progress / 2;
    }

    /// Whether the primary has to wait for a backup that has run the log up to a position.
    pub(crate) fn is_ahead_of(&self, run: Position) -> bool {
        self.total > self.granted.max(self.begun(run) + UNRUN_WORK_MICROS_MAX)
    }

    /// The microseconds of the step that a backup is at, in which it can report no progress.
    pub(crate) fn step_behind(&self, run: Position) -> u64 {
        let next = self.marks.partition_point(|(position, _)| *position <= run);
        let before = next.checked_sub(1).map_or(self.forgotten, |last| self.marks[last].1);
        self.begun(run) - before
    }

    /// The work that a backup is at counts as done, or the two would take turns at long steps.
    fn begun(&self, run: Position) -> u64 {
        let next = self.marks.partition_point(|(position, _)| *position <= run);
        self.marks.get(next).map_or(self.total, |(_, work)| *work)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_primary_takes_one_long_step_while_the_backup_takes_the_one_before() {
        let mut pace = Pace::default();
        pace.add(Position(1), 1_000_000);
        assert!(!pace.is_ahead_of(Position(0)));
        pace.add(Position(2), 1_000_000);
        assert!(pace.is_ahead_of(Position(0)));
        pace.hear(Position(1));
        assert!(!pace.is_ahead_of(Position(1)));
        pace.forget(Position(1));
        assert_eq!([1, 2].map(|run| pace.step_behind(Position(run))), [1_000_000, 0]);
    }

    #[test]
    fn a_new_backup_catches_up_while_the_primary_runs_at_half_speed() {
        const STEP_MICROS: u64 = UNRUN_WORK_MICROS_MAX / 10;
        let mut pace = Pace::default();
        let mut end = 500;
        for position in 1..=end {
            pace.add(Position(position), STEP_MICROS);
        }
        pace.begin(Position(0));
        for run in 1..=2_000 {
            pace.hear(Position(run));
            pace.forget(Position(run));
            while !pace.is_ahead_of(Position(run)) {
                end += 1;
                pace.add(Position(end), STEP_MICROS);
            }
            assert_eq!(end, (501 + run / 2).max(run + 12));
        }
    }
}
