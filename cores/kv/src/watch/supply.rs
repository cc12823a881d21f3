//! A holder's side of another node's subscription: it answers one [`Pull`] from its ring or its history.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::task::Waker;

use onefold_table_core::View;

use super::SharedHub;
use super::hub::{Subscription, Taken};
use super::pull::{AuthStamp, EventPlace, Excerpt, Found, Pull};
use crate::store::state::{State, read_loads};
use crate::store::{RevisionEvents, history};
use crate::{Event, EventKind, EventRef, KvError};

/// What looking at an event counts towards the size of a part, so that a search for rare keys ends in time too.
const LOOK_BYTES: usize = 100;

/// A replica's hub, and the users and roles that go with it.
pub trait Supplier: SharedHub {
    /// The users and roles, at least as new as every revision that the hub has.
    fn auth_stamp(&self) -> AuthStamp;
}

/// One pull at a replica's hub, for as long as it waits there.
pub struct Supply<H: Supplier> {
    hub: H,
    subscription: Subscription,
    pull: Pull,
}

/// What a replica has in memory for a pull.
#[derive(Debug)]
pub enum Supplied {
    /// No event yet.
    Nothing,
    /// The answer.
    Ready(Excerpt),
    /// The answer has to be [read](read_excerpt) from this place on.
    History(EventPlace),
}

impl<H: Supplier> Supply<H> {
    /// Takes a subscription for the pull's keys, until this is dropped.
    pub fn new(hub: H, pull: Pull) -> Self {
        let subscription =
            hub.with(|hub| hub.subscribe_cover(pull.cover.clone(), pull.from.revision));
        Self { hub, subscription, pull }
    }

    /// Takes what the ring has. After [`Supplied::Nothing`], `wake` is woken when there may be more; after anything
    /// else, the pull is over.
    pub fn look(&self, wake: &Waker) -> Supplied {
        let pull = &self.pull;
        if pull.from == EventPlace::default() {
            return Supplied::Ready(self.progress());
        }
        loop {
            let taken =
                self.hub.with(|hub| hub.take(&self.subscription, pull.part_bytes_max, wake));
            let revisions = match taken {
                Taken::Nothing => return Supplied::Nothing,
                Taken::Replaced(_) => return Supplied::Ready(self.progress()),
                Taken::History(revision) => {
                    return Supplied::History(pull.from.max(EventPlace::first_of(revision)));
                }
                Taken::Revisions(revisions) => revisions,
            };
            let mut part = Part::new(pull);
            let end = part.fill(&revisions);
            if end.is_some() || !part.events.is_empty() || pull.from.is_within_revision() {
                return Supplied::Ready(self.excerpt(part.events, end));
            }
        }
    }

    /// The answer when the wait is over without an event: how far there was none.
    pub fn progress(&self) -> Excerpt {
        self.excerpt(Vec::new(), None)
    }

    fn excerpt(&self, events: Vec<Event>, end: Option<EventPlace>) -> Excerpt {
        let mut excerpt = self.hub.with(|hub| {
            let taken_until = EventPlace::first_of(hub.next(&self.subscription));
            let mut excerpt = Excerpt {
                events,
                next: end.unwrap_or(taken_until).max(self.pull.from),
                revision: hub.current(),
                loads: hub.loads(),
                auth: AuthStamp::OFF,
                is_from_history: false,
            };
            // What was taken before a load must not travel under the count after it.
            if hub.replaced_at(&self.subscription).is_some() {
                excerpt.events.clear();
                excerpt.next = self.pull.from;
            }
            excerpt
        });
        // Afterwards, so that the stamp is no older than the revision.
        excerpt.auth = self.hub.auth_stamp();
        excerpt
    }
}

impl<H: Supplier> Drop for Supply<H> {
    fn drop(&mut self) {
        self.hub.with(|hub| hub.unsubscribe(&self.subscription));
    }
}

/// Answers a pull from the history in a view, beginning at the place that [`Supplied::History`] has named.
///
/// # Errors
/// When the view does not hold a whole store, or cannot be read.
pub fn read_excerpt(view: &dyn View, pull: &Pull, from: EventPlace) -> Result<Found, KvError> {
    let state = State::read(view)?;
    if from.revision < state.compacted {
        return Ok(Found::Compacted(state.compacted));
    }
    let mut part = Part::new(pull);
    let mut next = from.max(EventPlace::first_of(state.revision.next()));
    for entry in history::logged_from(view, &state, from.revision, from.index) {
        let (revision, index, logged) = entry?;
        if let Some(end) = part.end_before(EventPlace { revision, index }) {
            next = end;
            break;
        }
        if part.wants(logged.kind, &logged.key)
            && let Some(event) = history::restore(view, revision, &logged, pull.prev_kv)?
        {
            part.add(event);
        }
    }
    Ok(Found::Events(Excerpt {
        events: part.events,
        next,
        revision: state.revision,
        loads: read_loads(view)?,
        auth: AuthStamp(state.enforced),
        is_from_history: true,
    }))
}

/// The events of one answer, and the rule for where it ends.
struct Part<'p> {
    pull: &'p Pull,
    events: Vec<Event>,
    /// Of the events.
    bytes: usize,
    /// Events that were looked at, wanted or not.
    looks: usize,
    /// The last of them.
    last: Option<EventPlace>,
}

impl<'p> Part<'p> {
    fn new(pull: &'p Pull) -> Self {
        Self { pull, events: Vec::new(), bytes: 0, looks: 0, last: None }
    }

    /// Adds events from the ring. Says where the part ends, unless all of them fit.
    fn fill(&mut self, revisions: &[Arc<RevisionEvents>]) -> Option<EventPlace> {
        for revision in revisions {
            for (index, event) in (0..).zip(&revision.events) {
                let place = EventPlace { revision: revision.revision, index };
                if place < self.pull.from {
                    continue;
                }
                if let Some(end) = self.end_before(place) {
                    return Some(end);
                }
                if self.wants(event.kind, &event.kv.key) {
                    let prev_kv = event.prev_kv.as_ref().filter(|_| self.pull.prev_kv);
                    self.add(Event::from(EventRef { prev_kv, ..EventRef::from(event) }));
                }
            }
        }
        None
    }

    /// Says where the part ends if the event at this place is to be left out. Otherwise counts that event.
    fn end_before(&mut self, place: EventPlace) -> Option<EventPlace> {
        let pull = self.pull;
        let size = self.bytes + self.looks * LOOK_BYTES;
        // The rest of a revision travels alone, so that the asker holds one unfinished revision at most.
        let is_rest_over = pull.from.is_within_revision() && place.revision > pull.from.revision;
        let begins_revision = self.last.is_some_and(|last| last.revision < place.revision);
        // Half of a part is kept for finishing a revision, so that only large ones are cut.
        let is_enough = self.bytes >= pull.bytes_max || size >= pull.part_bytes_max / 2;
        if is_rest_over || (begins_revision && is_enough) {
            return Some(EventPlace::first_of(place.revision));
        }
        if self.last.is_some() && size >= pull.part_bytes_max {
            return Some(place);
        }
        self.looks += 1;
        self.last = Some(place);
        None
    }

    fn wants(&self, kind: EventKind, key: &[u8]) -> bool {
        self.pull.filters.pass(kind) && self.pull.cover.contains(key)
    }

    fn add(&mut self, event: Event) {
        self.bytes += history::size(&event);
        self.events.push(event);
    }
}
