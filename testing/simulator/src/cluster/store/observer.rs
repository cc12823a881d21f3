//! What a replica's store tells its simulated node.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};
use std::time::Duration;

use onefold_kv_core::{
    Event,
    leader::LeaseTable,
    store::{AuthState, KvStore, Observer, Position, Round},
    watch::{self, Hub, SharedHub},
};
use onefold_types::Revision;
use parking_lot::{Mutex, MutexGuard};

/// All that a revision changed.
pub(in super::super) type Change = (Revision, Vec<Event>);

/// A watch at a simulated node.
pub(in super::super) type WatchCursor = watch::WatchCursor<StoreObserver>;

/// The observer of a store. Clones share what they hear.
#[derive(Clone, Default)]
pub(in super::super) struct StoreObserver {
    heard: Arc<Mutex<Observed>>,
    /// What the node's clock shows, in microseconds.
    pub(in super::super) shown: Arc<AtomicU64>,
}

#[derive(Default)]
pub(in super::super) struct Observed {
    pub(in super::super) hub: Hub,
    pub(in super::super) lease_table: LeaseTable,
    pub(in super::super) position: Position,
    /// What the checkers have not taken yet.
    pub(in super::super) committed: Vec<Change>,
}

impl StoreObserver {
    /// The store that is attended.
    pub(in super::super) fn store(&self) -> KvStore {
        KvStore::new(self.clone())
    }

    pub(in super::super) fn heard(&self) -> MutexGuard<'_, Observed> {
        // Watches are dropped after a panic, too.
        self.heard.lock()
    }

    /// Looks at the lease table, at the time that is shown.
    pub(in super::super) fn lease_table<T>(
        &self,
        look: impl FnOnce(&mut LeaseTable, Duration) -> T,
    ) -> T {
        look(
            &mut self.heard().lease_table,
            Duration::from_micros(self.shown.load(Ordering::Relaxed)),
        )
    }
}

impl Observer for StoreObserver {
    fn committed(&mut self, round: Round) {
        for change in round.leases {
            self.lease_table(|lease_table, now| lease_table.changed(change, now));
        }
        let mut heard = self.heard();
        heard.committed.extend(round.revisions.iter().map(|it| (it.revision, it.events.clone())));
        heard.position = round.position;
        heard.hub.publish(round.revisions, round.position.compacted);
    }

    fn restored(&mut self, position: Position, _: &AuthState) {
        let mut heard = self.heard();
        heard.position = position;
        heard.hub.restore(position);
    }
}

impl SharedHub for StoreObserver {
    fn with<T>(&self, work: impl FnOnce(&mut Hub) -> T) -> T {
        work(&mut self.heard().hub)
    }
}
