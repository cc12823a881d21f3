//! A relay, three holders and some watches, each of which is compared with the same watch at a replica's hub.

use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use onefold_types::{NodeId, Revision, Term};

use super::replica::{Feed, Replica};
use crate::store::{Change, CountedLoad};
use crate::watch::{
    Backlog, Errand, Found, Holder, Need, Pull, Pulled, RelayedWatch, SharedHub, Step, Supply,
    WatchCursor, WatchRelay,
};
use crate::{
    AuthChange, Caller, Closure, CompactRequest, Event, Load, LoadStep, Password, Proof, ROOT,
    WatchRequest,
};

/// The user who may read everything until that is [revoked](World::revoke).
const USER: &str = "ann";

pub(super) struct World {
    log: Vec<Bytes>,
    /// Applies each command at once, and never compacts.
    pub(super) reference: Replica,
    /// Node n has the replica at index n; the last one also stands for the relay's own.
    pub(super) replicas: [Replica; 3],
    pub(super) relay: WatchRelay,
    call: Option<(Errand, Stage)>,
    pub(super) watchers: Vec<Watcher>,
    pub(super) now: Duration,
    compacted: Revision,
    /// The last revision that the user may hear of.
    revoked_at: Option<Revision>,
    pub(super) tally: Tally,
}

/// Where the subscription's call is.
enum Stage {
    Sent,
    Waiting(Supply<Feed>),
    Answered(Pulled),
}

/// What has become of the watches.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tally {
    pub(super) events: usize,
    /// Watches that were admitted in time, and later ended as compacted.
    pub(super) overtaken: usize,
    pub(super) denied: usize,
}

pub(super) struct Watcher {
    watch: RelayedWatch,
    caller: Caller,
    is_too_late: bool,
    backlog: Option<Backlog>,
    pub(super) told: Vec<Event>,
    reference: WatchCursor<Feed>,
    expected: Vec<Event>,
}

/// What befalls the subscription's call in one step.
#[derive(Clone, Copy, Default)]
pub(super) struct Fate {
    pub(super) is_wait_over: bool,
    pub(super) is_lost: bool,
    /// The driver has not noticed yet that it is superseded.
    pub(super) is_unnoticed: bool,
}

pub(super) fn user() -> Caller {
    Caller::User(Proof { name: USER.to_owned(), revision: 0 }).let_in()
}

impl World {
    /// With authentication on, and every ring kept.
    pub(super) fn new() -> Self {
        let mut world = Self {
            log: Vec::new(),
            reference: Replica::new(),
            replicas: [Replica::new(), Replica::new(), Replica::new()],
            relay: WatchRelay::default(),
            call: None,
            watchers: Vec::new(),
            now: Duration::ZERO,
            compacted: Revision::ZERO,
            revoked_at: None,
            tally: Tally::default(),
        };
        for name in [ROOT, USER] {
            let role = ROOT.to_owned();
            world.change_auth(AuthChange::UserAdd { name: name.into(), password: Password::None });
            world.change_auth(AuthChange::UserGrantRole { user: name.into(), role });
        }
        world.change_auth(AuthChange::Enable);
        world.replicate();
        for replica in &world.replicas {
            replica.feed.with(|hub| hub.expect_watcher());
        }
        world.relay.set_holders([0, 1, 2].map(NodeId).into());
        world
    }

    pub(super) fn write(&mut self, change: impl Change) {
        let command = change.encode();
        self.reference.apply(&command);
        self.log.push(command);
    }

    pub(super) fn change_auth(&mut self, change: AuthChange) {
        self.write(change.prepared(None, [7; 32]));
    }

    pub(super) fn revoke(&mut self) {
        self.change_auth(AuthChange::UserRevokeRole { user: USER.into(), role: ROOT.into() });
        self.revoked_at.get_or_insert(self.reference.revision());
    }

    pub(super) fn compact(&mut self, revision: Revision) {
        self.compacted = self.compacted.max(revision);
        self.log.push(CompactRequest { revision, physical: false }.encode());
    }

    /// Loads a small store with a state that has this revision and no keys.
    pub(super) fn load(&mut self, revision: Revision) {
        let end = self.fill(revision);
        self.write(CountedLoad(end));
    }

    /// The same without counting it, so that only revisions can tell.
    pub(super) fn set_back(&mut self, revision: Revision) {
        let end = self.fill(revision);
        self.write(end);
        assert_eq!(self.reference.revision(), revision);
    }

    /// Takes all steps of a load but the last, which it returns.
    fn fill(&mut self, revision: Revision) -> Load {
        let line = 7;
        let compacted = Revision::ZERO;
        let closure = Closure { reason: "a restore".to_owned(), prefixes: Vec::new() };
        self.write(Load { epoch: 1, step: LoadStep::Close(closure) });
        // Each of these removes only a part of what is there.
        for _ in 0..10 {
            self.write(Load { epoch: 1, step: LoadStep::Begin { line, revision, compacted } });
        }
        Load { epoch: 1, step: LoadStep::End { line, revision, compacted } }
    }

    pub(super) fn follow(&mut self, replica: usize, count: usize) {
        self.replicas[replica].follow(&self.log, count);
    }

    pub(super) fn install_snapshot(&mut self, replica: usize) {
        self.replicas[replica].install_snapshot(&self.log);
    }

    /// Every replica that is not cut off applies the whole log.
    pub(super) fn replicate(&mut self) {
        for replica in &mut self.replicas {
            replica.follow(&self.log, usize::MAX);
        }
    }

    fn replica(&self, holder: Holder) -> &Replica {
        match holder {
            Holder::Own => &self.replicas[2],
            Holder::Node(node) => &self.replicas[node.get() as usize],
        }
    }

    /// A holder that lacks what the asker has heard of asks its leader, for whom the reference stands.
    fn pulled(&self, replica: &Replica, pull: &Pull, mut found: Found) -> Pulled {
        let has_leader = !replica.is_cut_off;
        let latest = self.reference.revision();
        if has_leader
            && pull.is_ahead_of_answer(&found)
            && pull.is_ahead_of(self.reference.loads(), latest)
        {
            found = Found::SetBack(latest);
        }
        Pulled { term: Term(1), has_leader, found }
    }

    /// Takes the subscription's call one step further.
    pub(super) fn advance_call(&mut self, fate: Fate) {
        let Some((errand, stage)) = self.call.take() else {
            self.relay.keep();
            let errand = self.relay.next_errand(self.now).unwrap();
            self.call = Some((errand, Stage::Sent));
            return;
        };
        if self.relay.is_superseded(&errand) && !fate.is_unnoticed {
            return;
        }
        let replica = self.replica(errand.holder.unwrap());
        let stage = match stage {
            _ if replica.is_silent || fate.is_lost => {
                self.relay.heard(&errand, None, self.now);
                return;
            }
            Stage::Sent => Stage::Waiting(Supply::new(replica.feed.clone(), errand.pull.clone())),
            Stage::Waiting(supply) => {
                let is_over = fate.is_wait_over || errand.pull.wait.is_zero();
                if let Some(found) = replica.answer(&supply, &errand.pull, is_over) {
                    Stage::Answered(self.pulled(replica, &errand.pull, found))
                } else {
                    Stage::Waiting(supply)
                }
            }
            Stage::Answered(pulled) => {
                self.relay.heard(&errand, Some(pulled), self.now);
                return;
            }
        };
        self.call = Some((errand, stage));
    }

    /// Begins a watch that a replica admits; or without one, a watch that goes on from elsewhere.
    pub(super) fn watch(&mut self, request: WatchRequest, caller: Caller, at: Option<usize>) {
        let mut admission = None;
        if let Some(replica) = at {
            admission = self.replicas[replica].admit(&caller, &request.span());
            if admission.is_none() {
                return;
            }
        }
        let watch = self.relay.watch(request.clone(), &caller, admission, 400);
        let from_revision = self.relay.next_revision(&watch);
        if request.from_revision == Revision::ZERO {
            assert!(from_revision > admission.unwrap().header.revision, "it begins in the past");
        } else {
            assert_eq!(from_revision, request.from_revision);
        }
        let request = WatchRequest { from_revision, ..request };
        self.watchers.push(Watcher {
            watch,
            caller,
            is_too_late: admission.is_some_and(|admission| from_revision < admission.compacted),
            backlog: None,
            told: Vec::new(),
            reference: WatchCursor::new(self.reference.feed.clone(), request, usize::MAX),
            expected: Vec::new(),
        });
    }

    pub(super) fn unwatch(&mut self, index: usize) {
        let watcher = self.watchers.remove(index);
        self.relay.unwatch(&watcher.watch);
    }

    /// Takes a watch one step further, and checks all that it was told.
    pub(super) fn advance_watcher(&mut self, index: usize) {
        let mut watcher = self.watchers.remove(index);
        let goes_on = if let Some(backlog) = watcher.backlog.take() {
            self.read_part(&mut watcher, backlog);
            true
        } else {
            self.step(&mut watcher)
        };
        self.check(&mut watcher);
        if goes_on {
            self.watchers.insert(index, watcher);
        } else {
            self.relay.unwatch(&watcher.watch);
        }
    }

    /// False when the watch has ended.
    fn step(&mut self, watcher: &mut Watcher) -> bool {
        let next = self.relay.next_revision(&watcher.watch);
        let need = match self.relay.step(&mut watcher.watch, Waker::noop()).unwrap() {
            Step::Compacted(compacted) => {
                assert!(compacted <= self.compacted, "nobody has compacted so far");
                assert!(watcher.is_too_late || next < compacted, "it wants nothing of that");
                self.tally.overtaken += usize::from(!watcher.is_too_late);
                return false;
            }
            Step::Nothing => None,
            Step::Fresh(fresh) => {
                watcher.told.extend(fresh.events().map(Event::from));
                None
            }
            Step::Read(events) => {
                watcher.told.extend(events);
                None
            }
            Step::Need(need) => Some(need),
        };
        assert!(!watcher.is_too_late, "it begins in what is compacted");
        match need {
            Some(Need::Permission(stamp)) => {
                let span = watcher.watch.request().span();
                if self.reference.admit(&watcher.caller, &span).is_none() {
                    self.tally.denied += 1;
                    return false;
                }
                watcher.watch.permit(stamp);
            }
            Some(Need::History(from)) => {
                watcher.backlog = Some(self.relay.backlog(&watcher.watch, from));
            }
            None => {}
        }
        true
    }

    /// Asks one holder after the other for the next part.
    fn read_part(&self, watcher: &mut Watcher, mut backlog: Backlog) {
        for holder in self.relay.holders() {
            let found = self.replica(*holder).answer_at_once(backlog.pull());
            if found.is_some_and(|found| backlog.add(found)) {
                break;
            }
        }
        if backlog.is_whole() || backlog.is_refused() {
            watcher.watch.set_backlog(backlog);
        } else {
            watcher.backlog = Some(backlog);
        }
    }

    /// A watch was told exactly what a replica tells before its bookmark.
    fn check(&mut self, watcher: &mut Watcher) {
        loop {
            let events = watcher.reference.next(&self.reference.space.snapshot()).unwrap();
            if events.is_empty() {
                break;
            }
            self.tally.events += events.len();
            watcher.expected.extend(events);
        }
        let next = self.relay.next_revision(&watcher.watch);
        let due = watcher.expected.partition_point(|event| event.kv.mod_revision < next);
        assert_eq!(watcher.told[..], watcher.expected[..due], "before revision {next}");
        if let Some(revoked_at) = self.revoked_at
            && let Some(last) = watcher.told.last()
            && watcher.caller != Caller::Trusted
        {
            assert!(last.kv.mod_revision <= revoked_at, "told without the right to it");
        }
    }

    /// Goes on without further faults until the relay and every watch have come to the newest revision.
    pub(super) fn settle(&mut self) {
        self.replicate();
        let newest = self.reference.revision();
        for _ in 0..10_000 {
            self.now += Duration::from_millis(100);
            self.advance_call(Fate { is_wait_over: true, ..Fate::default() });
            for index in (0..self.watchers.len()).rev() {
                self.advance_watcher(index);
            }
            let has_all = |watcher: &Watcher| self.relay.next_revision(&watcher.watch) > newest;
            if self.relay.status().revision == newest && self.watchers.iter().all(has_all) {
                return;
            }
        }
        panic!("the watches stand still: {:?}", self.relay.status());
    }
}
