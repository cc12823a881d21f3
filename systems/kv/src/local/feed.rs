//! Receives the notifications of a replica's store, and shares them with the node's tasks.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use onefold_kv_core::leader::LeaseTable;
use onefold_kv_core::store::{AuthState, Observer, Position, RevisionEvents, Round};
use onefold_kv_core::watch::{Hub, SharedHub};
use onefold_types::Revision;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, RwLock};
use tokio::time::Instant;

use super::known::Known;
use super::rests::LatestRests;
use super::supply::Excerpts;
use crate::EventKind;

/// What a replica's store tells the node about: events for watchers, leases for the lessor. Cheap to
/// clone.
#[derive(Clone, Default)]
pub struct Feed {
    pub(super) shared: Arc<Shared>,
}

#[derive(Default)]
pub(super) struct Shared {
    start: OnceLock<Instant>,
    hub: Mutex<Hub>,
    book: Mutex<LeaseTable>,
    /// Replaced when the store may get another history: who still reads the old one has the old counts.
    rests: Mutex<Arc<LatestRests>>,
    /// Written by who notes the time of leases in the log, read by who clears such notes.
    pub(super) notes: RwLock<()>,
    pub(super) auth: Known,
    pub(super) excerpts: Excerpts,
    pub(super) sweep_wake: Notify,
    position: Mutex<Position>,
    /// The store has become full.
    pub(super) full: Notify,
    /// The newest revision that a client of this node was told, and the one that its replica has
    /// applied. The first is ahead when a follower hears of a commit after the leader's answer.
    newest_seen: AtomicU64,
    applied: AtomicU64,
    /// The oldest revision from which watches can begin.
    compacted: AtomicU64,
    /// Puts that this replica has applied, and keys whose deletion it has.
    pub(super) puts: AtomicU64,
    pub(super) deletions: AtomicU64,
}

impl Shared {
    /// The clock by which leases live. It goes on while the process does not run.
    pub(super) fn now(&self) -> Duration {
        self.start.get_or_init(Instant::now).elapsed()
    }

    pub(super) fn hub(&self) -> MutexGuard<'_, Hub> {
        self.hub.lock()
    }

    pub(super) fn book(&self) -> MutexGuard<'_, LeaseTable> {
        self.book.lock()
    }

    /// To be taken before the view that they are used with.
    pub(super) fn rests(&self) -> Arc<LatestRests> {
        self.rests.lock().clone()
    }

    pub(super) fn position(&self) -> Position {
        *self.position.lock()
    }

    /// Notes that a client of this node knows of a revision.
    pub(super) fn note_seen(&self, revision: Revision) {
        self.newest_seen.fetch_max(revision.get(), Ordering::AcqRel);
    }

    /// The newest revision that clients of this node know of.
    pub(super) fn newest_seen(&self) -> Revision {
        Revision(self.newest_seen.load(Ordering::Acquire))
    }

    /// The revision that readers and new watches find.
    pub(super) fn applied(&self) -> Revision {
        Revision(self.applied.load(Ordering::Acquire))
    }

    /// Forgets what clients know of beyond the replica, which does not hear of it.
    pub(super) fn stop_waiting(&self) {
        self.newest_seen.store(self.applied.load(Ordering::Acquire), Ordering::Release);
    }

    /// Notes what readers and new watches find now.
    fn set_applied(&self, position: Position) {
        self.compacted.store(position.compacted.get(), Ordering::Release);
        self.applied.store(position.revision.get(), Ordering::Release);
    }

    /// Counts what was written.
    fn count(&self, revisions: &[RevisionEvents]) {
        let events = || revisions.iter().flat_map(|revision| &revision.events);
        let puts = events().filter(|event| event.kind == EventKind::Put).count();
        self.puts.fetch_add(puts as u64, Ordering::Relaxed);
        self.deletions.fetch_add((events().count() - puts) as u64, Ordering::Relaxed);
    }

    /// The oldest revision from which watches can begin.
    pub(super) fn compacted(&self) -> Revision {
        Revision(self.compacted.load(Ordering::Acquire))
    }

    fn set_position(&self, position: Position) {
        let mut current = self.position.lock();
        if position.sweep_is_due && !current.sweep_is_due {
            self.sweep_wake.notify_one();
        }
        if position.is_full && !current.is_full {
            self.full.notify_one();
        }
        *current = position;
    }
}

impl Observer for Feed {
    fn committed(&mut self, round: Round) {
        for change in round.leases {
            self.shared.book().changed(change, self.shared.now());
        }
        if let Some(auth) = round.auth {
            // Before the revisions that watchers may no longer hear of.
            self.shared.auth.set(auth);
        }
        if round.position.is_closed {
            // It may be loaded.
            *self.shared.rests.lock() = Arc::default();
        }
        self.shared.set_position(round.position);
        self.shared.count(&round.revisions);
        self.shared.hub().publish(round.revisions, round.position.compacted);
        self.shared.set_applied(round.position);
    }

    fn restored(&mut self, position: Position, auth: &AuthState) {
        *self.shared.rests.lock() = Arc::default();
        self.shared.excerpts.forget_views();
        self.shared.auth.set(auth.clone());
        self.shared.set_position(position);
        self.shared.hub().restore(position);
        self.shared.set_applied(position);
    }

    fn wants_previous_values(&self) -> bool {
        self.shared.hub().is_watched()
    }

    fn accepts_batching(&self) -> bool {
        !self.shared.hub().is_watched()
    }
}

impl SharedHub for Feed {
    fn with<T>(&self, work: impl FnOnce(&mut Hub) -> T) -> T {
        work(&mut self.shared.hub())
    }
}
