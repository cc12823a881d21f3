//! A real store with its hub, as a holder has them.

use std::sync::{Arc, Mutex};
use std::task::Waker;

use bytes::Bytes;
use onefold_replica_core::{Apply, StateMachine};
use onefold_table_core::{MemoryTable, Overlay, Space};
use onefold_types::{GroupId, LogIndex, Revision, Term, Timestamp};

use crate::store::{AuthState, KvStore, Observer, Position, Round};
use crate::watch::{
    Admission, AuthStamp, Found, Hub, Pull, SharedHub, Supplied, Supplier, Supply, read_excerpt,
};
use crate::{Caller, Header, KeySpan};

/// What a store has told.
#[derive(Clone, Default)]
pub(super) struct Feed(Arc<Mutex<Told>>);

#[derive(Default)]
struct Told {
    hub: Hub,
    auth: AuthState,
    compacted: Revision,
    /// While a snapshot stands in for the commands.
    is_muted: bool,
}

impl Observer for Feed {
    fn committed(&mut self, round: Round) {
        let mut told = self.0.lock().unwrap();
        if told.is_muted {
            return;
        }
        if let Some(auth) = round.auth {
            told.auth = auth;
        }
        told.compacted = round.position.compacted;
        told.hub.publish(round.revisions, round.position.compacted);
    }

    fn restored(&mut self, position: Position, auth: &AuthState) {
        let mut told = self.0.lock().unwrap();
        if told.is_muted {
            return;
        }
        told.auth = auth.clone();
        told.compacted = position.compacted;
        told.hub.restore(position);
    }

    fn wants_previous_values(&self) -> bool {
        self.0.lock().unwrap().hub.is_watched()
    }
}

impl SharedHub for Feed {
    fn with<T>(&self, work: impl FnOnce(&mut Hub) -> T) -> T {
        work(&mut self.0.lock().unwrap().hub)
    }
}

impl Supplier for Feed {
    fn auth_stamp(&self) -> AuthStamp {
        AuthStamp::of(&self.0.lock().unwrap().auth)
    }
}

pub(super) struct Replica {
    store: KvStore,
    pub(super) space: Space,
    pub(super) feed: Feed,
    /// How many commands it has applied.
    applied: usize,
    /// It answers, but has no leader and hears of no commands.
    pub(super) is_cut_off: bool,
    /// It answers nobody.
    pub(super) is_silent: bool,
}

impl Replica {
    pub(super) fn new() -> Self {
        let space = Space::new(Arc::new(MemoryTable::new()), GroupId::KV);
        let feed = Feed::default();
        let mut store = KvStore::new(feed.clone());
        store.restored(&space.snapshot()).unwrap();
        Self { store, space, feed, applied: 0, is_cut_off: false, is_silent: false }
    }

    pub(super) fn revision(&self) -> Revision {
        self.feed.with(|hub| hub.current())
    }

    pub(super) fn loads(&self) -> u64 {
        self.feed.with(|hub| hub.loads())
    }

    pub(super) fn apply(&mut self, command: &Bytes) {
        self.applied += 1;
        let index = LogIndex(self.applied as u64);
        let view = self.space.snapshot();
        let mut table = Overlay::new(&view);
        let mut context = Apply {
            index,
            term: Term(1),
            time: Timestamp(index.get()).into(),
            table: &mut table,
            sessions: Default::default(),
        };
        self.store.apply(&mut context, command).unwrap();
        self.space.write(table.into_batch(&[])).unwrap();
        self.store.committed(index);
    }

    /// Applies up to so many further commands of a log.
    pub(super) fn follow(&mut self, log: &[Bytes], count: usize) {
        if self.is_cut_off {
            return;
        }
        for command in log.iter().skip(self.applied).take(count) {
            self.apply(command);
        }
    }

    /// Gets the state after a whole log, and none of its events.
    pub(super) fn install_snapshot(&mut self, log: &[Bytes]) {
        self.feed.0.lock().unwrap().is_muted = true;
        self.follow(log, usize::MAX);
        self.feed.0.lock().unwrap().is_muted = false;
        self.store.restored(&self.space.snapshot()).unwrap();
    }

    /// None if the caller may not read the span.
    pub(super) fn admit(&self, caller: &Caller, span: &KeySpan) -> Option<Admission> {
        let mut told = self.feed.0.lock().unwrap();
        told.auth.may_read(caller, span).ok()?;
        told.hub.expect_watcher();
        Some(Admission {
            header: Header { revision: told.hub.current(), raft_term: Term(1) },
            loads: told.hub.loads(),
            compacted: told.compacted,
            auth: AuthStamp::of(&told.auth),
            has_leader: !self.is_cut_off,
        })
    }

    /// The answer to a pull that waits here, if it has one or its wait is over.
    pub(super) fn answer(
        &self,
        supply: &Supply<Feed>,
        pull: &Pull,
        is_over: bool,
    ) -> Option<Found> {
        match supply.look(Waker::noop()) {
            Supplied::Nothing => is_over.then(|| Found::Events(supply.progress())),
            Supplied::Ready(excerpt) => Some(Found::Events(excerpt)),
            Supplied::History(from) => {
                Some(read_excerpt(&self.space.snapshot(), pull, from).unwrap())
            }
        }
    }

    pub(super) fn answer_at_once(&self, pull: &Pull) -> Option<Found> {
        if self.is_silent {
            return None;
        }
        self.answer(&Supply::new(self.feed.clone(), pull.clone()), pull, true)
    }
}
