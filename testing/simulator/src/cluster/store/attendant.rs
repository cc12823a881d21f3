//! What a replica's store tells its simulated node.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};
use std::time::Duration;

use onefold_kv_core::{
    Event,
    leader::Book,
    store::{AuthState, KvStore, Observer, Position, Round},
    watch::{self, Hub, SharedHub},
};
use onefold_types::Revision;
use parking_lot::{Mutex, MutexGuard};

/// All that a revision changed.
pub(in super::super) type Change = (Revision, Vec<Event>);

/// A watch at a simulated node.
pub(in super::super) type Watching = watch::Watching<Attendant>;

/// The observer of a store. Clones share what they hear.
#[derive(Clone, Default)]
pub(in super::super) struct Attendant {
    heard: Arc<Mutex<Heard>>,
    /// What the node's clock shows, in microseconds.
    pub(super) shown: Arc<AtomicU64>,
}

#[derive(Default)]
pub(super) struct Heard {
    pub(super) hub: Hub,
    pub(super) book: Book,
    pub(super) position: Position,
    /// What the checkers have not taken yet.
    pub(super) committed: Vec<Change>,
}

impl Attendant {
    /// The store that is attended.
    pub(in super::super) fn store(&self) -> KvStore {
        KvStore::new(self.clone())
    }

    pub(super) fn heard(&self) -> MutexGuard<'_, Heard> {
        // Watches are dropped after a panic, too.
        self.heard.lock()
    }

    /// Looks at the book of leases, at the time that is shown.
    pub(super) fn book<T>(&self, look: impl FnOnce(&mut Book, Duration) -> T) -> T {
        look(&mut self.heard().book, Duration::from_micros(self.shown.load(Ordering::Relaxed)))
    }
}

impl Observer for Attendant {
    fn committed(&mut self, round: Round) {
        for change in round.leases {
            self.book(|book, now| book.changed(change, now));
        }
        let mut heard = self.heard();
        heard.committed.extend(round.revisions.iter().map(|it| (it.revision, it.events.clone())));
        heard.position = round.position;
        heard.hub.publish(round.revisions, round.position.compacted);
    }

    fn restored(&mut self, position: Position, _: &AuthState) {
        let mut heard = self.heard();
        heard.position = position;
        heard.hub.restore(position.revision, position.compacted);
    }
}

impl SharedHub for Attendant {
    fn with<T>(&self, work: impl FnOnce(&mut Hub) -> T) -> T {
        work(&mut self.heard().hub)
    }
}
