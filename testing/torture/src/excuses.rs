//! When the faults were in place for which a request may be refused. At any other time that is a violation.

use std::ops::Range;
use std::time::Instant;

use onefold_checker::history::Nanos;
use parking_lot::Mutex;

/// How long nodes may still act on a fault that has ended. They go by what others told them some seconds ago,
/// and a partition and then a pause may each have held up that message for six seconds.
const NOTICE_NANOS: Nanos = 20_000_000_000;

/// A fault that makes some refusals right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// One full node and one that is down leave a group of three no majority with room, so it refuses new data.
    FullDisk,
    /// A node judges signatures and the ends of new locks by its own clock.
    WrongClock,
    /// A body that is under way seems to have taken an hour, and a lease loses one tick of its leader.
    SkippedHour,
}

/// The times of all such faults of a run.
pub struct Excuses {
    epoch: Instant,
    periods: Mutex<Vec<(Cause, Range<Nanos>)>>,
}

/// A fault is in place until this is dropped.
#[must_use]
pub struct InPlace<'a> {
    excuses: &'a Excuses,
    position: usize,
}

impl Excuses {
    /// Times are counted from `epoch`.
    pub fn new(epoch: Instant) -> Self {
        Self { epoch, periods: Mutex::default() }
    }

    /// Those of a run that had one fault.
    #[cfg(test)]
    pub fn of(cause: Cause, period: Range<Nanos>) -> Self {
        Self { epoch: Instant::now(), periods: Mutex::new(vec![(cause, period)]) }
    }

    /// The time of the run.
    pub fn now(&self) -> Nanos {
        u64::try_from(self.epoch.elapsed().as_nanos()).unwrap_or(Nanos::MAX)
    }

    /// Notes a fault, before it is done.
    pub fn begin(&self, cause: Cause) -> InPlace<'_> {
        let mut periods = self.periods.lock();
        let position = periods.len();
        periods.push((cause, self.now()..Nanos::MAX));
        InPlace { excuses: self, position }
    }

    /// Whether nodes may have acted on such a fault at some moment between a request and its answer.
    pub fn cover(&self, cause: Cause, request: &Range<Nanos>) -> bool {
        self.periods.lock().iter().any(|(noted, period)| {
            let noticed = period.end.saturating_add(NOTICE_NANOS);
            *noted == cause && period.start <= request.end && request.start <= noticed
        })
    }
}

impl Drop for InPlace<'_> {
    fn drop(&mut self) {
        let mut periods = self.excuses.periods.lock();
        let (_, period) = &mut periods[self.position];
        period.end = self.excuses.now();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Nanos = 60_000_000_000;

    #[test]
    fn a_fault_excuses_only_the_requests_that_meet_it_or_follow_soon() {
        let excuses = Excuses::of(Cause::FullDisk, 2 * MINUTE..3 * MINUTE);
        let covers = |request: Range<Nanos>| excuses.cover(Cause::FullDisk, &request);
        assert!(covers(MINUTE..4 * MINUTE));
        assert!(covers(3 * MINUTE + NOTICE_NANOS..4 * MINUTE));
        assert!(!covers(0..MINUTE), "before it");
        assert!(!covers(4 * MINUTE..5 * MINUTE), "long after it");
        assert!(!excuses.cover(Cause::WrongClock, &(MINUTE..4 * MINUTE)), "another fault");
    }

    #[test]
    fn a_fault_has_no_end_while_it_is_in_place() {
        let excuses = Excuses::new(Instant::now());
        let much_later = 1_000 * MINUTE..1_001 * MINUTE;
        let full = excuses.begin(Cause::FullDisk);
        assert!(excuses.cover(Cause::FullDisk, &much_later));
        drop(full);
        assert!(!excuses.cover(Cause::FullDisk, &much_later));
    }
}
