//! The leader's lease table: when each lease expires.
//!
//! Times come in, counted by one clock that goes on while the process does not run.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use onefold_table_core::View;
use onefold_types::Term;

use crate::store::stored::StoredLease;
use crate::store::{LeaseChange, lease};
use crate::{KvError, LeaseId};

/// How often somebody looks at the lease table at least, as long as the process runs.
pub const TICK: Duration = Duration::from_millis(200);

/// When nobody has looked at the lease table for this long, the process or its machine did not run. That
/// time does not count against leases: their keep-alives could not arrive.
const STALL: Duration = Duration::from_millis(1200);

/// The least time that a lease has after a change of leader, if it was granted as much: enough for a
/// client to notice, to find the new leader and to renew.
const GRACE: Duration = Duration::from_secs(15);

/// When each lease is over. Kept by the leader alone, from the start of its term.
#[derive(Default)]
pub struct LeaseTable {
    open: Option<Open>,
}

struct Open {
    term: Term,
    /// Whether every lease there is has been entered.
    complete: bool,
    /// Leases that ended before that: who reads the old ones may still have seen them.
    ended: BTreeSet<LeaseId>,
    clock: LeaseClock,
    /// How long a lease goes without a note of the time it has left.
    note_interval: Duration,
    leases: BTreeMap<LeaseId, Entry>,
    by_deadline: BTreeSet<(Duration, LeaseId)>,
    by_note: BTreeSet<(Duration, LeaseId)>,
}

struct Entry {
    ttl: Duration,
    /// By the clock of the leases, as are all times here.
    deadline: Duration,
    /// When the time that is left is to be noted in the log; nothing for a lease that is not worth it.
    note_at: Option<Duration>,
    /// The log may have a note of less time than the lease has when it is renewed.
    is_noted: bool,
}

/// The time that passes for leases since the term began: that in which this process runs.
struct LeaseClock {
    seen: Duration,
    passed: Duration,
    /// Time that did not count and was not told yet.
    lost: Duration,
}

impl LeaseClock {
    fn read(&mut self, now: Duration) -> Duration {
        let since = now.saturating_sub(self.seen);
        self.seen = self.seen.max(now);
        if since > STALL {
            self.lost += since - TICK;
            self.passed += TICK;
        } else {
            self.passed += since;
        }
        self.passed
    }
}

/// What the lease table says about a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// This node does not keep the lease table of this term, or not yet.
    Closed,
    /// No such lease, or its time is over.
    Over,
    /// The lease lives.
    Alive {
        /// The time that it has left.
        left: Duration,
        /// The log may have a note of less.
        is_noted: bool,
    },
}

/// The leases that were there before a term. They may be many, so they are read without the lease table.
#[derive(Default)]
pub struct Inherited(Vec<(LeaseId, StoredLease)>);

impl Inherited {
    /// Reads them, once the term is [announced](super::LeaderCommand::lead) in the log.
    ///
    /// # Errors
    /// When the table fails.
    pub fn read(view: &dyn View) -> Result<Self, KvError> {
        Ok(Self(lease::all(view)?))
    }
}

impl LeaseTable {
    /// Begins a term's lease table: grants are entered from now on.
    pub fn open(&mut self, term: Term, note_interval: Duration, now: Duration) {
        self.open = Some(Open {
            term,
            complete: false,
            ended: BTreeSet::new(),
            clock: LeaseClock { seen: now, passed: Duration::ZERO, lost: Duration::ZERO },
            note_interval,
            leases: BTreeMap::new(),
            by_deadline: BTreeSet::new(),
            by_note: BTreeSet::new(),
        });
    }

    /// How many leases it has; none where another node leads.
    pub fn count(&self) -> usize {
        self.open.as_ref().map_or(0, |open| open.leases.len())
    }

    /// Ends the lease table: another node leads.
    pub fn close(&mut self) {
        self.open = None;
    }

    /// Enters the leases that were there before the term: each with the time that was last noted, or
    /// all of its time, and in any case with enough to be renewed.
    pub fn complete(&mut self, leases: Inherited, now: Duration) {
        if let Some(open) = &mut self.open {
            let now = open.clock.read(now);
            for (id, lease) in leases.0 {
                if !open.leases.contains_key(&id) && !open.ended.contains(&id) {
                    if lease.is_ending() {
                        open.enter_expired(id, now);
                        continue;
                    }
                    let ttl = seconds(lease.ttl_seconds);
                    let is_noted = lease.left_seconds > 0;
                    let noted = if is_noted { seconds(lease.left_seconds) } else { ttl };
                    let left = noted.max(GRACE).min(ttl);
                    open.enter(id, ttl, left, is_noted, now);
                }
            }
            open.complete = true;
            open.ended.clear();
        }
    }

    /// Enters what the store has committed.
    pub fn changed(&mut self, change: LeaseChange, now: Duration) {
        match change {
            LeaseChange::Granted { id, ttl_seconds } => self.granted(id, ttl_seconds, now),
            LeaseChange::Ending(id) => self.ending(id, now),
            LeaseChange::Ended(id) => self.ended(id),
        }
    }

    /// Enters a new lease.
    fn granted(&mut self, id: LeaseId, ttl_seconds: i64, now: Duration) {
        if let Some(open) = &mut self.open {
            let now = open.clock.read(now);
            let ttl = seconds(ttl_seconds);
            open.enter(id, ttl, ttl, false, now);
        }
    }

    /// The time of a lease is over, whatever it had left.
    fn ending(&mut self, id: LeaseId, now: Duration) {
        if let Some(open) = &mut self.open {
            let now = open.clock.read(now);
            open.enter_expired(id, now);
        }
    }

    /// Removes a lease that has ended.
    pub fn ended(&mut self, id: LeaseId) {
        if let Some(open) = &mut self.open {
            open.remove(id);
            if !open.complete {
                open.ended.insert(id);
            }
        }
    }

    /// Gives a lease its full time again. One whose time is over gets none.
    ///
    /// When the answer says that less was noted, the note must be [cleared](Self::cleared) before anybody
    /// hears that the lease was renewed.
    pub fn renew(&mut self, term: Term, id: LeaseId, now: Duration) -> Found {
        let Some(open) = self.open.as_mut().filter(|open| open.term == term && open.complete)
        else {
            return Found::Closed;
        };
        let now = open.clock.read(now);
        match open.leases.get(&id) {
            Some(entry) if now < entry.deadline => {
                let (ttl, is_noted) = (entry.ttl, entry.is_noted);
                open.enter(id, ttl, ttl, is_noted, now);
                Found::Alive { left: ttl, is_noted }
            }
            _ => Found::Over,
        }
    }

    /// The log has no note of the lease's time any more.
    pub fn cleared(&mut self, term: Term, id: LeaseId) {
        let open = self.open.as_mut().filter(|open| open.term == term);
        if let Some(entry) = open.and_then(|open| open.leases.get_mut(&id)) {
            entry.is_noted = false;
        }
    }

    /// The time that a lease has left.
    pub fn left(&mut self, term: Term, id: LeaseId, now: Duration) -> Found {
        let Some(open) = self.open.as_mut().filter(|open| open.term == term && open.complete)
        else {
            return Found::Closed;
        };
        let now = open.clock.read(now);
        match open.leases.get(&id) {
            Some(entry) if now < entry.deadline => {
                Found::Alive { left: entry.deadline - now, is_noted: entry.is_noted }
            }
            _ => Found::Over,
        }
    }

    /// The first leases, at most so many, whose time is over.
    pub fn due(&mut self, now: Duration, count_max: usize) -> Vec<LeaseId> {
        let Some(open) = &mut self.open else { return Vec::new() };
        let now = open.clock.read(now);
        let due = open.by_deadline.iter().take_while(|(deadline, _)| *deadline <= now);
        due.take(count_max).map(|(_, id)| *id).collect()
    }

    /// The first leases, at most so many, whose time is to be noted, with the seconds that they have
    /// left. They count as noted from now on.
    pub fn take_notes(&mut self, now: Duration, count_max: usize) -> Vec<(LeaseId, i64)> {
        let Some(open) = &mut self.open else { return Vec::new() };
        let now = open.clock.read(now);
        let due = open.by_note.iter().take_while(|(at, _)| *at <= now).take(count_max);
        let due: Vec<_> = due.map(|(_, id)| *id).collect();
        due.into_iter().filter_map(|id| open.note(id, now)).collect()
    }

    /// Lets the time pass. Answers how much of it did not count since this was last asked.
    pub fn tick(&mut self, now: Duration) -> Duration {
        let Some(open) = &mut self.open else { return Duration::ZERO };
        open.clock.read(now);
        core::mem::take(&mut open.clock.lost)
    }
}

impl Open {
    fn enter(&mut self, id: LeaseId, ttl: Duration, left: Duration, is_noted: bool, now: Duration) {
        self.remove(id);
        let deadline = now + left;
        let note_at = self.note_at(now, left);
        self.leases.insert(id, Entry { ttl, deadline, note_at, is_noted });
        self.by_deadline.insert((deadline, id));
        self.by_note.extend(note_at.map(|at| (at, id)));
        assert_eq!(self.by_deadline.len(), self.leases.len(), "each lease has one deadline");
        assert!(self.by_note.len() <= self.leases.len(), "a lease awaits one checkpoint at most");
    }

    /// Enters a lease that is due at once and cannot be renewed.
    fn enter_expired(&mut self, id: LeaseId, now: Duration) {
        self.enter(id, Duration::ZERO, Duration::ZERO, false, now);
    }

    fn remove(&mut self, id: LeaseId) {
        if let Some(entry) = self.leases.remove(&id) {
            self.by_deadline.remove(&(entry.deadline, id));
            if let Some(at) = entry.note_at {
                self.by_note.remove(&(at, id));
            }
        }
    }

    /// A lease that is over before the next note needs none.
    fn note_at(&self, now: Duration, left: Duration) -> Option<Duration> {
        (left > self.note_interval).then(|| now + self.note_interval)
    }

    fn note(&mut self, id: LeaseId, now: Duration) -> Option<(LeaseId, i64)> {
        let left = self.leases.get(&id)?.deadline.saturating_sub(now);
        let next = self.note_at(now, left);
        let entry = self.leases.get_mut(&id)?;
        entry.is_noted = true;
        let before = core::mem::replace(&mut entry.note_at, next);
        before.map(|at| self.by_note.remove(&(at, id)));
        self.by_note.extend(next.map(|at| (at, id)));
        // Rather a second more than one less; and zero would mean that nothing was noted.
        Some((id, i64::try_from(left.as_secs() + 1).unwrap_or(i64::MAX)))
    }
}

fn seconds(seconds: i64) -> Duration {
    // A granted time is positive.
    Duration::from_secs(seconds.unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TERM: Term = Term(3);
    const ID: LeaseId = LeaseId(7);
    const NOTE_INTERVAL: Duration = Duration::from_secs(60);

    /// A lease table, and a clock at which somebody looks all the time.
    struct Fixture {
        lease_table: LeaseTable,
        now: Duration,
    }

    impl Fixture {
        fn with(leases: Vec<(LeaseId, StoredLease)>) -> Self {
            let mut fixture =
                Self { lease_table: LeaseTable::default(), now: Duration::from_secs(1000) };
            fixture.lease_table.open(TERM, NOTE_INTERVAL, fixture.now);
            fixture.lease_table.complete(Inherited(leases), fixture.now);
            fixture
        }

        fn with_lease(ttl_seconds: i64) -> Self {
            Self::with(vec![(ID, lease(ttl_seconds, 0))])
        }

        fn pass(&mut self, time_seconds: u64) {
            for _ in 0..time_seconds {
                self.now += Duration::from_secs(1);
                assert_eq!(self.lease_table.tick(self.now), Duration::ZERO);
            }
        }

        /// The process does not run.
        fn stall(&mut self, time_seconds: u64) {
            self.now += Duration::from_secs(time_seconds);
        }

        fn renew(&mut self) -> Found {
            self.lease_table.renew(TERM, ID, self.now)
        }

        fn left(&mut self) -> Found {
            self.lease_table.left(TERM, ID, self.now)
        }

        fn due(&mut self) -> Vec<LeaseId> {
            self.lease_table.due(self.now, 9)
        }

        fn take_notes(&mut self) -> Vec<(LeaseId, i64)> {
            self.lease_table.take_notes(self.now, 9)
        }
    }

    fn lease(ttl_seconds: i64, left_seconds: i64) -> StoredLease {
        StoredLease { ttl_seconds, left_seconds }
    }

    fn alive(left_seconds: u64) -> Found {
        Found::Alive { left: Duration::from_secs(left_seconds), is_noted: false }
    }

    #[test]
    fn a_lease_is_over_after_its_time_unless_it_is_renewed() {
        let mut fixture = Fixture::with_lease(10);
        fixture.pass(9);
        assert_eq!(fixture.due(), []);
        assert_eq!(fixture.renew(), alive(10));
        fixture.pass(9);
        assert_eq!(fixture.due(), []);
        fixture.pass(1);
        assert_eq!(fixture.due(), [ID]);
        assert_eq!(fixture.renew(), Found::Over);
    }

    #[test]
    fn only_a_complete_book_of_the_term_answers() {
        let start = Duration::from_secs(1000);
        let mut lease_table = LeaseTable::default();
        assert_eq!(lease_table.renew(TERM, ID, start), Found::Closed);
        lease_table.open(TERM, NOTE_INTERVAL, start);
        lease_table.granted(ID, 10, start);
        assert_eq!(lease_table.renew(TERM, ID, start), Found::Closed);
        lease_table.complete(Inherited(Vec::new()), start);
        assert_eq!(lease_table.renew(TERM, ID, start), alive(10));
        assert_eq!(lease_table.renew(TERM.next(), ID, start), Found::Closed);
        lease_table.close();
        assert_eq!(lease_table.left(TERM, ID, start), Found::Closed);
    }

    #[test]
    fn a_grant_during_the_reading_of_old_leases_keeps_its_deadline() {
        let start = Duration::from_secs(1000);
        let later = start + Duration::from_secs(1);
        let mut lease_table = LeaseTable::default();
        lease_table.open(TERM, NOTE_INTERVAL, start);
        lease_table.granted(ID, 10, later);
        lease_table.complete(Inherited(vec![(ID, lease(10, 0))]), start);
        assert_eq!(lease_table.left(TERM, ID, later), alive(10));
    }

    #[test]
    fn a_lease_that_ends_during_the_reading_of_old_leases_stays_ended() {
        let start = Duration::from_secs(1000);
        let mut lease_table = LeaseTable::default();
        lease_table.open(TERM, NOTE_INTERVAL, start);
        lease_table.ended(ID);
        lease_table.complete(Inherited(vec![(ID, lease(10, 0))]), start);
        assert_eq!(lease_table.renew(TERM, ID, start), Found::Over);
    }

    #[test]
    fn time_in_which_the_process_did_not_run_does_not_count() {
        let mut fixture = Fixture::with_lease(10);
        fixture.pass(5);
        fixture.stall(1000);
        assert_eq!(fixture.due(), [], "nobody could renew meanwhile");
        assert_eq!(fixture.lease_table.tick(fixture.now), Duration::from_secs(1000) - TICK);
        fixture.pass(4);
        assert_eq!(fixture.due(), []);
        fixture.pass(1);
        assert_eq!(fixture.due(), [ID]);
    }

    #[test]
    fn a_keep_alive_that_comes_first_after_a_stall_finds_the_lease() {
        let mut fixture = Fixture::with_lease(10);
        fixture.stall(1000);
        assert_eq!(fixture.renew(), alive(10));
        assert_eq!(fixture.lease_table.tick(fixture.now), Duration::from_secs(1000) - TICK);
    }

    #[test]
    fn a_lease_that_ends_is_due_at_once_and_cannot_be_renewed() {
        let mut fixture = Fixture::with_lease(10);
        fixture.lease_table.ending(ID, fixture.now);
        assert_eq!((fixture.renew(), fixture.due()), (Found::Over, vec![ID]));
        let mut fixture = Fixture::with(vec![(ID, lease(10, 0).ending())]);
        assert_eq!(
            (fixture.renew(), fixture.due()),
            (Found::Over, vec![ID]),
            "after a change of leader"
        );
    }

    #[test]
    fn an_ended_lease_is_never_due() {
        let mut fixture = Fixture::with_lease(10);
        fixture.lease_table.ended(ID);
        fixture.pass(100);
        assert_eq!((fixture.due(), fixture.take_notes()), (vec![], vec![]));
    }

    #[test]
    fn the_time_of_a_long_lease_is_noted_now_and_then() {
        let mut fixture = Fixture::with_lease(150);
        fixture.pass(59);
        assert_eq!(fixture.take_notes(), []);
        fixture.pass(1);
        assert_eq!(fixture.take_notes(), [(ID, 91)]);
        assert_eq!(fixture.take_notes(), []);
        fixture.pass(60);
        assert_eq!(fixture.take_notes(), [(ID, 31)]);
        fixture.pass(20);
        assert_eq!(fixture.take_notes(), [], "it is over before the next one");
    }

    #[test]
    fn a_renewed_lease_says_that_less_was_noted_until_that_is_cleared() {
        let mut fixture = Fixture::with_lease(150);
        assert_eq!(fixture.renew(), alive(150));
        fixture.pass(60);
        assert_eq!(fixture.take_notes().len(), 1);
        let noted = Found::Alive { left: Duration::from_secs(150), is_noted: true };
        assert_eq!((fixture.renew(), fixture.renew()), (noted, noted));
        fixture.lease_table.cleared(TERM, ID);
        assert_eq!(fixture.renew(), alive(150));
        fixture.pass(59);
        assert_eq!(fixture.take_notes(), [], "the time begins anew");
    }

    #[test]
    fn a_new_leader_goes_on_from_what_was_noted_but_leaves_time_to_renew() {
        for (noted, left) in [(lease(1000, 300), 300), (lease(1000, 2), 15), (lease(8, 1), 8)] {
            let mut fixture = Fixture::with(vec![(ID, noted)]);
            let is_noted = true;
            let expected = Found::Alive { left: Duration::from_secs(left), is_noted };
            assert_eq!(fixture.left(), expected, "{noted:?}");
        }
        assert_eq!(Fixture::with_lease(1000).left(), alive(1000));
    }
}
