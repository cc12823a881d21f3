//! The watches of a keyspace on a node without a replica: a hub like a replica's, fed by one subscription.
//!
//! ```text
//! holder ── Pulled ──► WatchRelay ──► Hub ──► RelayedWatch, RelayedWatch, …
//!        ◄── Errand ───┘                    │
//!        ◄── Backlog, for one that is behind ┘
//! ```
//!
//! The subscription is a sequence of [pulls](Pull), one at a time, for a cover of all watched spans. Each begins
//! where the one before has ended, so no change of holder can lose or repeat an event. The driver makes the calls and
//! tells the time.
//!
//! `docs/decisions/0074-one-subscription-for-watches.md` gives the reasons.

mod gathering;
mod holders;
#[cfg(test)]
mod tests;
mod watch;

use alloc::borrow::ToOwned;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use onefold_types::{NodeId, Revision};

use self::gathering::Gathering;
use self::holders::Holders;
use super::cover::Cover;
use super::hub::{Hub, RING_BYTES_MAX};
use super::pull::{AuthStamp, EventPlace, Excerpt, Found, Pull, Pulled};
use crate::{Header, KeySpan, KvError, WatchFilters};

pub use self::holders::Holder;
pub use self::watch::{Backlog, Need, RelayedWatch, Step};

/// How long a pull waits for an event. Its answer is the holder's sign of life, and moves idle watches on.
const PULL_WAIT: Duration = Duration::from_secs(1);

/// Least time from one pull to the next while events keep coming, so that they share calls.
const PULL_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// Bytes of events after which an answer ends, even within a revision.
const PART_BYTES_MAX: usize = 1 << 20;

/// How long a subscription outlives its last watch: long polls come back.
const LINGER: Duration = Duration::from_secs(10);

/// Least time between two passes over all watches that narrow the cover, and what each watch adds to it.
const NARROWING_INTERVAL: Duration = Duration::from_secs(10);
const NARROWING_INTERVAL_PER_WATCH: Duration = Duration::from_millis(1);

/// Answers in a row that new spans may make useless. Then the cover takes all keys, so that events go on.
const WASTED_MAX: u32 = 8;

/// Why a subscription takes no further watch when its store has another history than a holder has told.
const REPLACED: &str = "the keyspace was loaded with another state; watch again";

/// A keyspace's hub on a node without a replica, and the state of the subscription that feeds it.
pub struct WatchRelay {
    /// Its revision is zero until a holder has said where the store stands.
    hub: Hub,
    holders: Holders,
    /// Includes the span of every watch.
    cover: Arc<Cover>,
    /// From this revision on, the ring has the events of all of the cover.
    covered_from: Revision,
    /// The revision after the hub's, if a part of it has arrived.
    gathering: Option<Gathering>,
    /// No holder had the events before this revision any more.
    gone_before: Revision,
    /// The users and roles, at least as new as every revision in the hub.
    auth: AuthStamp,
    /// The newest revision and term that any holder has told. It never goes down: if the store does, all ends.
    header: Header,
    /// The count of loads that names the history which it follows; none until one was told.
    loads: Option<u64>,
    /// The newest revision that the node has told a client, by whichever holder's word.
    seen: Revision,
    errands: Errands,
    usage: Usage,
    status: RelayStatus,
    /// Why all watches are over.
    end: Option<KvError>,
    /// Where the store stood, if they are over because it has another history.
    replaced_at: Option<Revision>,
    part_bytes_max: usize,
    revision_bytes_max: usize,
}

/// The errands by their numbers, which count from one.
#[derive(Default)]
struct Errands {
    begun: u64,
    heard: u64,
    /// Errands do not wait for events until this one is heard of.
    hurried_until: u64,
    /// Earlier ones have asked for too few keys, or for the wrong place.
    useful_from: u64,
    /// Useless answers since the last whole revision.
    wasted: u32,
    /// Whom the last one has asked.
    holder: Option<Holder>,
    /// The next one begins no sooner, unless it is hurried.
    not_before: Duration,
}

/// What decides when the cover is narrowed, and when the subscription ends.
#[derive(Default)]
struct Usage {
    is_wanted: bool,
    wanted_at: Duration,
    may_narrow: bool,
    narrowed_at: Duration,
}

/// One call of the subscription.
#[derive(Clone, Debug)]
pub struct Errand {
    /// Whom to ask; nobody while no holder is known.
    pub holder: Option<Holder>,
    /// What to ask.
    pub pull: Pull,
    /// How long the call may take in all.
    pub timeout: Duration,
    number: u64,
    began: Duration,
}

/// How a relay stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RelayStatus {
    /// Watches that it serves.
    pub watches: u64,
    /// Runs of consecutive keys that it subscribes to.
    pub ranges: u64,
    /// The revision up to which it has all events of those keys.
    pub revision: Revision,
    /// Whether the last call was answered by a holder that knows a leader.
    pub has_leader: bool,
    /// Calls of the subscription.
    pub calls_total: u64,
    /// Events that they have brought.
    pub events_total: u64,
    /// How often it has turned to another holder.
    pub holder_changes_total: u64,
    /// How often a watch that was behind has read a holder's history.
    pub history_reads_total: u64,
}

impl Default for WatchRelay {
    fn default() -> Self {
        Self {
            hub: Hub::default(),
            holders: Holders::default(),
            cover: Arc::default(),
            covered_from: Revision::ZERO,
            gathering: None,
            gone_before: Revision::ZERO,
            auth: AuthStamp::OFF,
            header: Header::default(),
            loads: None,
            seen: Revision::ZERO,
            errands: Errands::default(),
            usage: Usage::default(),
            status: RelayStatus::default(),
            end: None,
            replaced_at: None,
            part_bytes_max: PART_BYTES_MAX,
            revision_bytes_max: RING_BYTES_MAX,
        }
    }
}

/// What the driver tells and asks beside the calls.
impl WatchRelay {
    /// These nodes hold the keyspace now, and are to be asked in this order.
    pub fn set_holders(&mut self, nodes: Vec<NodeId>) {
        self.holders.set_nodes(nodes);
    }

    /// This node holds the keyspace now. The watches stay here, and its replica feeds them.
    pub fn set_own_holder(&mut self) {
        self.holders.set_own();
    }

    /// The node's clients know of this revision. A holder that stands still before it is left.
    pub fn set_seen(&mut self, revision: Revision) {
        self.seen = revision;
    }

    /// The holders, beginning with the one that the subscription asks.
    pub fn holders(&self) -> &[Holder] {
        self.holders.in_turn()
    }

    /// Keeps the subscription for a watch that is on its way. False if it has ended.
    pub fn keep(&mut self) -> bool {
        self.usage.is_wanted = true;
        self.end.is_none()
    }

    /// Ends the subscription, and all its watches with this reason.
    pub fn end(&mut self, reason: &str) {
        self.end.get_or_insert_with(|| KvError::Unavailable { reason: reason.to_owned() });
        self.gathering = None;
        self.hub.release();
    }

    /// Ends the subscription, and all its watches as compacted: their clients must list again, not resume.
    fn end_as_replaced(&mut self, revision: Revision) {
        if self.end.is_none() {
            self.replaced_at = Some(revision);
        }
        self.end(REPLACED);
    }

    /// Whether a store with this count of loads, at this revision, has the history that the subscription follows.
    /// A later history ends the subscription.
    fn follows(&mut self, loads: u64, revision: Revision) -> bool {
        let followed = *self.loads.get_or_insert(loads);
        if loads > followed {
            self.end_as_replaced(revision);
        }
        loads == followed
    }

    /// Has the subscription ask at once where the store stands. That is done when [`heard`](Self::heard) returns
    /// this number or a higher one.
    pub fn hurry(&mut self) -> u64 {
        self.errands.hurried_until = self.errands.begun + 1;
        self.errands.hurried_until
    }

    /// Whether an errand that waits for events has to make way for one that does not.
    pub fn is_hurried(&self) -> bool {
        self.errands.hurried_until > self.errands.heard
    }

    /// The newest revision and term that any holder has told.
    pub fn header(&self) -> Header {
        self.header
    }

    /// How it stands.
    pub fn status(&self) -> RelayStatus {
        RelayStatus {
            watches: self.hub.subscriptions() as u64,
            ranges: self.cover.runs() as u64,
            revision: self.hub.current(),
            ..self.status
        }
    }
}

/// The calls of the subscription. `now` is the time of one clock, from wherever it began.
impl WatchRelay {
    /// How long to wait before the next errand.
    pub fn pause(&self, now: Duration) -> Duration {
        if self.is_hurried() {
            return self.holders.pause();
        }
        self.holders.pause().max(self.errands.not_before.saturating_sub(now))
    }

    /// The next call, once the one before is [heard of](Self::heard) or [superseded](Self::is_superseded). None when
    /// the subscription has ended.
    pub fn next_errand(&mut self, now: Duration) -> Option<Errand> {
        self.end_if_unused(now);
        if self.end.is_some() {
            return None;
        }
        self.narrow(now);
        let holder = self.holders.first();
        let former = mem::replace(&mut self.errands.holder, holder);
        if former != holder {
            self.status.holder_changes_total += u64::from(former.is_some());
            // So it is known soon whether the new one is any better.
            self.hurry();
        }
        let wait = if self.is_hurried() { Duration::ZERO } else { PULL_WAIT };
        let pull = Pull {
            cover: self.cover.clone(),
            filters: WatchFilters::default(),
            prev_kv: self.gathering.as_ref().is_none_or(|gathering| gathering.gathered.is_whole),
            from: self.next_place(),
            known: self.header.revision,
            loads: self.loads.unwrap_or_default(),
            wait,
            bytes_max: self.part_bytes_max,
            part_bytes_max: self.part_bytes_max,
        };
        self.errands.begun += 1;
        self.status.calls_total += 1;
        let timeout = wait + self.holders.patience();
        Some(Errand { holder, pull, timeout, number: self.errands.begun, began: now })
    }

    /// Whether a call that is under way is to be dropped. One that does not wait is left to end, or nothing might
    /// ever be heard; so is one to a node that gives up its replica, whose last answer moves idle watches on.
    pub fn is_superseded(&self, errand: &Errand) -> bool {
        let is_listed = errand.holder.is_some_and(|asked| self.holders().contains(&asked));
        let is_displaced = is_listed && errand.holder != self.holders.first();
        self.end.is_some() || is_displaced || (self.is_hurried() && !errand.pull.wait.is_zero())
    }

    /// Takes the answer to an errand, or that there was none. Returns the errand's number.
    pub fn heard(&mut self, errand: &Errand, answer: Option<Pulled>, now: Duration) -> u64 {
        self.errands.heard = errand.number;
        self.status.has_leader = answer.as_ref().is_some_and(|pulled| pulled.has_leader);
        let Some(Pulled { term, has_leader, found }) = answer else {
            self.missed(errand);
            return errand.number;
        };
        self.header.raft_term = self.header.raft_term.max(term);
        if let Found::Events(excerpt) = &found
            && !self.follows(excerpt.loads, excerpt.revision)
        {
            self.missed(errand);
            return errand.number;
        }
        match found {
            Found::SetBack(revision) => self.end_as_replaced(revision),
            Found::Compacted(compacted) => {
                self.holders.refused(compacted);
                self.missed(errand);
            }
            // This holder lags so much that it has neither compacted nor got what the others have refused.
            Found::Events(excerpt)
                if excerpt.next == errand.pull.from && self.holders.is_refused() =>
            {
                self.missed(errand);
            }
            Found::Events(excerpt) => {
                // One that waits for a snapshot, or for its disk, knows a leader all the same.
                let is_stalled = excerpt.next == errand.pull.from && excerpt.revision < self.seen;
                self.holders.answered(errand.holder, has_leader && !is_stalled, now);
                self.take(errand, excerpt);
            }
        }
        errand.number
    }

    fn next_place(&self) -> EventPlace {
        if let Some(gathering) = &self.gathering {
            return gathering.next();
        }
        if self.hub.current() == Revision::ZERO {
            return EventPlace::default();
        }
        EventPlace::first_of(self.hub.current().next())
    }

    fn missed(&mut self, errand: &Errand) {
        let Some(compacted) = self.holders.missed(errand.holder) else { return };
        // Watches that begin at `compacted` or later go on.
        self.gone_before = compacted;
        self.begin_at(compacted);
    }

    /// Skips all before a revision. Watches that want some of that are behind now.
    fn begin_at(&mut self, next: Revision) {
        self.gathering = None;
        self.hub.jump_to(before(next), Revision::ZERO);
        self.covered_from = next;
        self.note_revision(before(next));
    }

    /// The store has come at least so far.
    fn note_revision(&mut self, revision: Revision) {
        self.header.revision = self.header.revision.max(revision);
    }

    fn take(&mut self, errand: &Errand, excerpt: Excerpt) {
        self.note_revision(excerpt.revision);
        if errand.pull.from == EventPlace::default() {
            self.auth = excerpt.auth;
            self.begin_at(excerpt.next.revision);
            return;
        }
        if errand.number < self.errands.useful_from {
            self.waste();
            return;
        }
        // A holder that lags behind the hub has older users and roles than the hub's events need.
        if excerpt.next > errand.pull.from || excerpt.revision >= self.hub.current() {
            self.auth = excerpt.auth;
        }
        if excerpt.is_from_history {
            // The store may have been loaded with another past than the one in the ring.
            self.covered_from = self.hub.current().next();
        }
        let has_more = excerpt.next.revision <= excerpt.revision;
        if !excerpt.events.is_empty() && !has_more {
            self.errands.not_before = errand.began + PULL_INTERVAL_MIN;
        }
        self.status.events_total += excerpt.events.len() as u64;
        self.gather(excerpt);
    }

    /// Hands out the revisions that an excerpt completes, and keeps the beginning of one that it cuts.
    fn gather(&mut self, excerpt: Excerpt) {
        let bytes_max = self.revision_bytes_max;
        for event in excerpt.events {
            let revision = event.kv.mod_revision;
            self.publish_before(revision);
            self.gathering.get_or_insert_with(|| Gathering::new(revision)).add(event, bytes_max);
        }
        let next = excerpt.next;
        self.publish_before(next.revision);
        self.hub.skip_to(before(next.revision));
        if next.is_within_revision() {
            let gathering = self.gathering.get_or_insert_with(|| Gathering::new(next.revision));
            gathering.next_index = next.index;
        } else {
            self.errands.wasted = 0;
        }
    }

    /// Hands out what was gathered, if that is of an earlier revision than this.
    fn publish_before(&mut self, revision: Revision) {
        let is_complete = |gathering: &mut Gathering| gathering.revision() < revision;
        let Some(complete) = self.gathering.take_if(is_complete) else { return };
        assert!(complete.revision() > self.hub.current(), "a revision is handed out once");
        if complete.is_narrow {
            self.covered_from = complete.revision().next();
        }
        if !complete.gathered.events.is_empty() {
            self.hub.add(complete.gathered);
        }
    }

    fn end_if_unused(&mut self, now: Duration) {
        if mem::take(&mut self.usage.is_wanted) || self.hub.subscriptions() > 0 {
            self.usage.wanted_at = now;
        }
        if now.saturating_sub(self.usage.wanted_at) >= LINGER {
            self.end("the watch took too long to begin");
        }
    }
}

/// The cover.
impl WatchRelay {
    /// Sees to it that the hub hears of a span's events from `from` on, as far as they are still to come.
    fn include(&mut self, span: &KeySpan, from: Revision) {
        if !self.cover.includes(span) {
            Arc::make_mut(&mut self.cover).add(span);
            self.cover_has_grown();
        }
        let lacks_events =
            |gathering: &mut Gathering| gathering.is_narrow && from <= gathering.revision();
        if self.gathering.take_if(lacks_events).is_some() {
            self.errands.useful_from = self.hurry();
            self.waste();
        }
    }

    fn cover_has_grown(&mut self) {
        self.covered_from = self.hub.current().next();
        self.errands.useful_from = self.hurry();
        if let Some(gathering) = &mut self.gathering {
            gathering.is_narrow = true;
        }
    }

    /// Counts an answer that is useless, since the cover has grown after it was asked for.
    fn waste(&mut self) {
        self.errands.wasted += 1;
        if self.errands.wasted < WASTED_MAX {
            return;
        }
        self.errands.wasted = 0;
        self.cover = Arc::new(Cover::everything());
        self.usage.may_narrow = true;
        self.cover_has_grown();
    }

    /// Takes the spans of watches that have ended out of the cover, now and then. No errand is under way.
    fn narrow(&mut self, now: Duration) {
        let watches = u32::try_from(self.hub.subscriptions()).unwrap_or(u32::MAX);
        let interval = NARROWING_INTERVAL + NARROWING_INTERVAL_PER_WATCH * watches;
        let is_due = now.saturating_sub(self.usage.narrowed_at) >= interval;
        if !self.usage.may_narrow || !is_due || self.gathering.is_some() {
            return;
        }
        self.usage.may_narrow = false;
        self.usage.narrowed_at = now;
        let cover = self.hub.cover();
        if cover != *self.cover {
            self.cover = Arc::new(cover);
            // It may also have keys that the former one lacked.
            self.covered_from = self.hub.current().next();
        }
    }
}

fn before(revision: Revision) -> Revision {
    Revision(revision.get().saturating_sub(1))
}
