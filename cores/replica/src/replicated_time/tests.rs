use alloc::collections::BTreeSet;

use onefold_types::NodeId;

use super::*;

const SECOND: i64 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
const WEEK: i64 = 7 * DAY;
const YEAR: i64 = 365 * DAY;

/// A group that node 1 leads.
struct Group {
    /// The true time, which is also the monotonic clock.
    now: i64,
    /// How far each voter's clock is ahead; none for one that is not heard.
    errors: Vec<Option<i64>>,
    clocks: Clocks,
    time: ReplicatedTime,
    applied: Timestamp,
    is_reversible: bool,
}

impl Group {
    fn new(voters: usize, is_reversible: bool) -> Self {
        let mut group = Self {
            now: 56 * YEAR,
            errors: vec![Some(0); voters],
            clocks: Clocks::default(),
            time: ReplicatedTime::new(Timestamp::ZERO, 0),
            applied: Timestamp::ZERO,
            is_reversible,
        };
        group.restart_after(0);
        group
    }

    /// One that has run with right clocks for two days.
    fn running(voters: usize) -> Self {
        let mut group = Self::new(voters, true);
        assert_eq!(group.after(0), (0, 0));
        assert_eq!(group.after(2 * DAY), (0, 0));
        group
    }

    fn restart_after(&mut self, off: i64) {
        self.now += off;
        self.clocks = Clocks::default();
        self.time = ReplicatedTime::new(self.applied, self.now as u64);
        if self.is_reversible {
            self.time.allow_reversal();
        }
    }

    fn set_all(&mut self, error: i64) {
        self.errors.fill(Some(error));
        self.reading();
    }

    fn reading(&mut self) -> Reading {
        let wall = |error: i64| (self.now + error) as u64;
        for (node, error) in (1..).zip(&self.errors) {
            if let Some(error) = error {
                self.clocks.heard(NodeId(node), wall(*error), self.now as u64);
            }
        }
        let voters: BTreeSet<_> = (1..=self.errors.len() as u64).map(NodeId).collect();
        self.clocks.reading(NodeId(1), &voters, wall(self.errors[0].unwrap()), self.now as u64)
    }

    fn command(&mut self) -> Option<ClusterTime> {
        let reading = self.reading();
        let stamped = self.time.stamp(&reading, self.now as u64)?;
        self.applied = steady_after(self.applied, stamped);
        self.time.applied(self.applied, self.now as u64);
        Some(stamped)
    }

    /// The errors of the earliest and the latest time of a command after a pause.
    fn after(&mut self, pause: i64) -> (i64, i64) {
        self.now += pause;
        let stamped = self.command().expect("a majority is heard");
        assert_eq!(self.applied, stamped.steady, "replicas take the leader's time");
        let error = |time: Timestamp| micros(time) as i64 - self.now;
        (error(stamped.earliest()), error(stamped.latest()))
    }
}

#[test]
fn one_wrong_clock_changes_nothing_however_long_it_lasts() {
    for error in [-50 * YEAR, -HOUR, 20 * SECOND, YEAR] {
        // With two clocks heard, nobody can say which one is wrong.
        for errors in [[Some(error), Some(0), Some(0)], [Some(error), Some(0), None]] {
            let mut group = Group::running(3);
            group.errors = errors.to_vec();
            for pause in [11 * SECOND, MINUTE, WEEK] {
                assert_eq!(group.after(pause), (0, 0), "{errors:?}");
            }
        }
    }
}

#[test]
fn a_short_jump_forward_of_all_clocks_leaves_no_trace() {
    for voters in [1, 3] {
        for is_reversible in [false, true] {
            let mut group = Group::new(voters, is_reversible);
            group.after(0);
            group.set_all(YEAR);
            assert_eq!(group.after(20 * SECOND), (0, 0));
            group.set_all(0);
            assert_eq!(group.after(SECOND), (0, 0));
        }
    }
}

#[test]
fn after_a_pause_of_all_machines_dates_are_right_at_once() {
    for voters in [1, 3] {
        let mut group = Group::running(voters);
        // The nodes see nothing of a pause but that their clocks jump.
        group.set_all(WEEK);
        assert_eq!(group.after(SECOND), (0, WEEK));
        group.set_all(0);
        assert_eq!(group.after(SECOND), (0, 0), "it was a wrong jump after all");
    }
}

#[test]
fn hours_of_wrong_clocks_expire_nothing_early_and_date_nothing_early() {
    for voters in [1, 3] {
        for error in [-YEAR, YEAR] {
            for restarts in [false, true] {
                let mut group = Group::running(voters);
                if restarts {
                    group.restart_after(0);
                }
                group.set_all(error);
                assert_eq!(group.after(23 * HOUR), (error.min(0), error.max(0)));
                if restarts {
                    group.restart_after(0);
                    group.reading();
                    assert_eq!(group.after(23 * HOUR), (error.min(0), error.max(0)));
                }
                group.set_all(0);
                assert_eq!(group.after(0), (0, 0));
            }
        }
    }
}

#[test]
fn after_a_week_off_dates_are_right_at_once_and_expiry_within_an_hour() {
    for voters in [1, 3] {
        let mut group = Group::running(voters);
        group.restart_after(WEEK);
        assert_eq!(group.after(0), (-WEEK, 0));
        assert_eq!(group.after(45 * MINUTE), (-WEEK, 0));
        assert_eq!(group.after(10 * MINUTE), (0, 0));
    }
}

#[test]
fn clocks_that_boot_in_1970_are_followed_as_soon_as_they_are_set() {
    let mut group = Group::running(3);
    group.restart_after(WEEK);
    group.set_all(-56 * YEAR);
    assert_eq!(group.after(SECOND), (-56 * YEAR, -WEEK));
    group.set_all(0);
    assert_eq!(group.after(SECOND), (-WEEK, 0));
}

#[test]
fn a_wrong_time_that_was_trusted_comes_back() {
    let mut group = Group::running(3);
    group.set_all(YEAR);
    assert_eq!(group.after(2 * DAY), (YEAR, YEAR));
    let mut follower = group.time;
    group.set_all(0);
    assert_eq!(group.after(0), (0, YEAR), "locks hold at once");
    assert_eq!(group.after(DAY), (0, 0));

    follower.applied(group.applied, group.now as u64);
    group.time = follower;
    group.clocks = Clocks::default();
    assert_eq!(group.after(SECOND), (0, 0), "the next leader has come back too");
}

#[test]
fn a_proven_wrong_clock_gains_nothing_from_a_second_one_that_jumps() {
    let mut group = Group::running(3);
    group.errors[1] = Some(YEAR);
    group.after(0);
    group.after(WEEK);
    group.errors[2] = Some(YEAR);
    group.after(0);
    assert_eq!(group.after(HOUR), (0, YEAR));
}

#[test]
fn a_group_that_is_formed_while_the_clocks_are_wrong_shares_the_doubt() {
    let mut group = Group::running(3);
    group.set_all(YEAR);
    group.after(HOUR);
    let other = group.command().unwrap();
    group.applied = Timestamp::ZERO;
    group.restart_after(0);
    group.time.begin(other, group.now as u64);
    assert_eq!(group.after(SECOND), (0, YEAR));
}

#[test]
fn small_corrections_are_followed_without_going_back() {
    let mut group = Group::running(3);
    group.set_all(10 * SECOND);
    assert_eq!(group.after(0), (10 * SECOND, 10 * SECOND));
    group.set_all(0);
    assert_eq!(group.after(4 * SECOND), (8 * SECOND, 8 * SECOND), "at half speed");
    assert_eq!(group.after(MINUTE), (0, 0));
}

#[test]
fn stamps_much_faster_than_the_clock_counts_do_not_stop_time() {
    let mut group = Group::running(1);
    let before = group.applied;
    group.set_all(-30 * SECOND);
    for _ in 0..30_000 {
        group.after(1);
    }
    assert!(group.applied.get() >= before.get() + 10);
}

#[test]
fn without_a_majority_only_a_plausible_clock_stamps() {
    let mut group = Group::new(3, true);
    group.errors = vec![Some(0), None, None];
    assert_eq!(group.command(), None, "a new group has no time to compare with");
    group.errors[1] = Some(YEAR);
    assert_eq!(group.after(0), (0, 0), "it begins with the earlier of two clocks");
    group.errors[1] = None;
    assert_eq!(group.after(MINUTE), (0, 0));
    group.restart_after(WEEK);
    assert_eq!(group.command(), None);
}

#[test]
fn before_level_4_there_is_one_time_that_never_goes_back() {
    let mut group = Group::new(3, false);
    group.after(0);
    group.restart_after(WEEK);
    assert_eq!(group.after(0), (0, 0));
    group.set_all(-YEAR);
    assert_eq!(group.after(2 * DAY), (-DAY, -DAY));
    group.set_all(-2 * YEAR);
    let reading = group.reading();
    let peeked = group.time.peek(&reading, group.now as u64).unwrap();
    assert_eq!(micros(peeked.earliest()) as i64, group.now - 2 * YEAR);
}
