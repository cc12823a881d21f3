//! The watchers and leases of one replica, for a driver that takes each step itself.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
pub use onefold_kv_core::leader::Found;
use onefold_kv_core::leader::{Inherited, LeaderCommand, LeaseTable};
use onefold_kv_core::store::{AuthState, Observer, Position, Round};
use onefold_kv_core::watch::{Hub, SharedHub, WatchCursor};
use onefold_table::View;
use onefold_types::{Revision, Term};
use parking_lot::Mutex;

use crate::{Event, KvError, KvOptions, KvStore, LeaseId, WatchRequest};

/// All that a revision changed.
pub type Change = (Revision, Vec<Event>);

/// Observes a replica's store, and keeps its watchers and the deadlines of its leases.
#[derive(Clone)]
pub struct Attendant(Shared);

#[derive(Clone)]
struct Shared {
    clock: Arc<dyn Fn() -> Duration + Send + Sync>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    hub: Hub,
    leases: LeaseTable,
    position: Position,
    committed: Vec<Change>,
}

impl Observer for Shared {
    fn committed(&mut self, round: Round) {
        let (now, mut state) = ((self.clock)(), self.state.lock());
        for change in round.leases {
            state.leases.changed(change, now);
        }
        state.committed.extend(round.revisions.iter().map(|it| (it.revision, it.events.clone())));
        state.position = round.position;
        state.hub.publish(round.revisions, round.position.compacted);
    }

    fn restored(&mut self, position: Position, _: &AuthState) {
        let mut state = self.state.lock();
        state.position = position;
        state.hub.restore(position);
    }
}

impl SharedHub for Shared {
    fn with<T>(&self, work: impl FnOnce(&mut Hub) -> T) -> T {
        work(&mut self.state.lock().hub)
    }
}

impl Attendant {
    /// `clock` tells the time of one clock, from wherever it began; watchers find so many of the newest
    /// revisions in memory.
    pub fn new(
        clock: impl Fn() -> Duration + Send + Sync + 'static,
        ring_revisions_max: usize,
    ) -> Self {
        let mut state = State::default();
        state.hub.keep_at_most(ring_revisions_max);
        Self(Shared { clock: Arc::new(clock), state: Arc::new(Mutex::new(state)) })
    }

    fn leases<T>(&self, work: impl FnOnce(&mut LeaseTable, Duration) -> T) -> T {
        let now = (self.0.clock)();
        work(&mut self.0.state.lock().leases, now)
    }

    fn position(&self) -> Position {
        self.0.state.lock().position
    }

    /// The store that is attended.
    pub fn store(&self) -> KvStore {
        KvStore::new(self.0.clone())
    }

    /// What was committed since this was last asked.
    pub fn take_committed(&self) -> Vec<Change> {
        std::mem::take(&mut self.0.state.lock().committed)
    }

    /// The oldest revision that can be read.
    pub fn compacted(&self) -> Revision {
        self.position().compacted
    }

    /// Begins a watch.
    ///
    /// # Errors
    /// What the request does wrong.
    pub fn watch(&self, request: WatchRequest, bytes_max: usize) -> Result<Watching, KvError> {
        request.check()?;
        Ok(Watching(WatchCursor::new(self.0.clone(), request, bytes_max)))
    }

    /// Begins to count the time of leases, as the leader of a term.
    pub fn lead(&self, term: Term, note_interval: Duration) {
        self.leases(|leases, now| leases.open(term, note_interval, now));
    }

    /// Enters the leases of before the term, once the term is announced in the log.
    ///
    /// # Errors
    /// When the view does not hold a store.
    pub fn complete(&self, view: &dyn View) -> Result<(), KvError> {
        let inherited = Inherited::read(view)?;
        self.leases(|leases, now| leases.complete(inherited, now));
        Ok(())
    }

    /// Stops counting.
    pub fn follow(&self) {
        self.leases(|leases, _| leases.close());
    }

    /// Lets the time pass in which the process runs.
    pub fn tick(&self) {
        self.leases(|leases, now| leases.tick(now));
    }

    /// Leases whose time is over.
    pub fn due(&self, count_max: usize) -> Vec<LeaseId> {
        self.leases(|leases, now| leases.due(now, count_max))
    }

    /// Leases whose time is to be noted in the log, with the seconds that they have left.
    pub fn to_note(&self, count_max: usize) -> Vec<(LeaseId, i64)> {
        self.leases(|leases, now| leases.take_notes(now, count_max))
    }

    /// Gives a lease all of its time again.
    pub fn renew(&self, term: Term, id: LeaseId) -> Found {
        self.leases(|leases, now| leases.renew(term, id, now))
    }

    /// The time that a lease has left.
    pub fn left(&self, term: Term, id: LeaseId) -> Found {
        self.leases(|leases, now| leases.left(term, id, now))
    }

    /// The log has no note of a lease's time any more.
    pub fn cleared(&self, term: Term, id: LeaseId) {
        self.leases(|leases, _| leases.cleared(term, id));
    }

    /// Forgets a lease that the store does not know.
    pub fn ended(&self, id: LeaseId) {
        self.leases(|leases, _| leases.ended(id));
    }

    /// Whether compacted history waits to be removed.
    pub fn is_sweep_due(&self) -> bool {
        self.position().sweep_is_due
    }

    /// The command with which a leader keeps its store within what was chosen, at its tick of this
    /// number.
    pub fn upkeep(&self, options: &KvOptions, tick: u64) -> Option<Bytes> {
        LeaderCommand::upkeep(options, &self.position(), tick).map(|command| command.encode())
    }
}

/// Follows a span of keys.
pub struct Watching(WatchCursor<Shared>);

impl Watching {
    /// The oldest readable revision, once the watch has fallen behind it and has ended.
    pub fn compacted(&self) -> Option<Revision> {
        self.0.compacted()
    }

    /// The newest revision that watchers of this replica may have received.
    pub fn current(&self) -> Revision {
        self.0.current()
    }

    /// Every event before this revision was returned.
    pub fn next_revision(&self) -> Revision {
        self.0.next_revision()
    }

    /// The next events, of whole revisions; none if there are none or they are compacted.
    ///
    /// # Errors
    /// When the view does not hold a store, or one that is behind what watchers have received.
    pub fn next(&mut self, view: &dyn View) -> Result<Vec<Event>, KvError> {
        self.0.next(view)
    }
}
