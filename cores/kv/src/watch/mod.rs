//! What a watcher does without waiting: takes news from its subscription, and asks history for what is not
//! there any more.
//!
//! ```text
//! hub      the newest revisions, and who waits for which keys
//! relay    a hub on a node without a replica, and the one subscription that feeds it
//! supply   a holder's side of that subscription
//! pull     what the two say to each other
//! cover    the keys that a subscription is for
//! ```

mod cover;
mod hub;
mod pull;
mod relay;
mod supply;

use alloc::borrow::ToOwned;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::task::Waker;

use onefold_table_core::View;
use onefold_types::Revision;

use crate::store::question::{Events, History};
use crate::store::{Question, RevisionEvents};
use crate::{Event, EventRef, KeySpan, KvError, WatchRequest};
use hub::{Subscription, Taken};

pub use hub::Hub;
pub use pull::{Admission, AuthStamp, EventPlace, Excerpt, Found, Pull, Pulled};
pub use relay::{Backlog, Errand, Holder, Need, RelayStatus, RelayedWatch, Step, WatchRelay};
pub use supply::{Supplied, Supplier, Supply, read_excerpt};

/// Events that one look into the history passes at most before it answers.
const HISTORY_LOOKS_MAX: usize = 10_000;

/// How a driver shares a hub between the store's observer and the watchers.
pub trait SharedHub {
    /// Lends the hub for a short piece of work.
    fn with<T>(&self, work: impl FnOnce(&mut Hub) -> T) -> T;
}

/// Follows a span: from the hub's ring, and from history when it is behind.
pub struct WatchCursor<H: SharedHub> {
    hub: H,
    subscription: Subscription,
    request: WatchRequest,
    bytes_max: usize,
    compacted: Option<Revision>,
}

/// What there is to hear now.
#[derive(Debug)]
pub enum WatchUpdate<'a> {
    /// Nothing.
    None,
    /// These events, perhaps none.
    Fresh(Fresh<'a>),
    /// What history has: to be [asked](Question::ask), and [told](WatchCursor::history_read).
    History(History),
    /// Nothing any more: a load has replaced the history, which counts as [compacted](WatchCursor::compacted).
    Replaced,
}

/// Revisions from the ring, as one watcher sees them.
#[derive(Debug)]
pub struct Fresh<'a> {
    /// The newest revision that was out.
    pub current: Revision,
    revisions: Vec<Arc<RevisionEvents>>,
    request: &'a WatchRequest,
    span: &'a KeySpan,
}

impl Fresh<'_> {
    /// The events that are wanted.
    pub fn events(&self) -> impl Iterator<Item = EventRef<'_>> {
        let events = self.revisions.iter().flat_map(|revision| &revision.events);
        let wanted = events.filter(|event| {
            self.request.filters.pass(event.kind) && self.span.contains(&event.kv.key)
        });
        wanted.map(|event| EventRef {
            prev_kv: event.prev_kv.as_ref().filter(|_| self.request.prev_kv),
            ..event.into()
        })
    }
}

impl<H: SharedHub> WatchCursor<H> {
    /// Takes a subscription for a [checked](WatchRequest::check) request, until this is dropped. A batch
    /// begins no revision after `bytes_max`.
    pub fn new(hub: H, request: WatchRequest, bytes_max: usize) -> Self {
        let subscription = hub.with(|hub| hub.subscribe(request.span(), request.from_revision));
        Self { hub, subscription, request, bytes_max, compacted: None }
    }

    /// The oldest readable revision, once that was found to be beyond what is wanted: nothing is told
    /// any more. After a load that has replaced the history, the revision at which that ended.
    pub fn compacted(&self) -> Option<Revision> {
        self.compacted.or_else(|| self.replaced_at())
    }

    fn replaced_at(&self) -> Option<Revision> {
        self.hub.with(|hub| hub.replaced_at(&self.subscription))
    }

    /// The newest revision that watchers of this replica may have heard of.
    pub fn current(&self) -> Revision {
        self.hub.with(|hub| hub.current())
    }

    /// Every event before this revision was told.
    pub fn next_revision(&self) -> Revision {
        self.hub.with(|hub| hub.next(&self.subscription))
    }

    /// The next events, of whole revisions, from the subscription and from a view of the store: none when
    /// there is no news, or when what is wanted is [compacted](Self::compacted).
    ///
    /// # Errors
    /// When the view does not hold a store, or one that is behind what watchers have heard.
    pub fn next(&mut self, view: &dyn View) -> Result<Vec<Event>, KvError> {
        loop {
            let events = match self.look(Waker::noop()) {
                WatchUpdate::None | WatchUpdate::Replaced => return Ok(Vec::new()),
                WatchUpdate::Fresh(fresh) => fresh.events().map(Event::from).collect(),
                WatchUpdate::History(query) => self.history_read(query.ask(view))?,
            };
            if !events.is_empty() || self.compacted.is_some() {
                return Ok(events);
            }
        }
    }

    /// Takes what the subscription has. Unless history has to be asked, `wake` is woken when there may be more.
    pub fn look(&self, wake: &Waker) -> WatchUpdate<'_> {
        let (taken, current) = self
            .hub
            .with(|hub| (hub.take(&self.subscription, self.bytes_max, wake), hub.current()));
        let (request, span) = (&self.request, &self.subscription.span);
        match taken {
            Taken::Nothing => WatchUpdate::None,
            Taken::Replaced(_) => WatchUpdate::Replaced,
            Taken::Revisions(revisions) => {
                WatchUpdate::Fresh(Fresh { current, revisions, request, span })
            }
            Taken::History(from) => WatchUpdate::History(History {
                span: span.clone(),
                filters: request.filters,
                prev_kv: request.prev_kv,
                from,
                bytes_max: self.bytes_max,
                looks_max: HISTORY_LOOKS_MAX,
            }),
        }
    }

    /// Notes how a look into history ended.
    ///
    /// # Errors
    /// That look's, unless what is wanted is compacted; and when history ends before what was asked for.
    pub fn history_read(&mut self, found: Result<Events, KvError>) -> Result<Vec<Event>, KvError> {
        if self.replaced_at().is_some() {
            return Ok(Vec::new());
        }
        match found {
            // A replica that has lost its state has told more than it has now.
            Ok(found) if found.next <= self.next_revision() => {
                Err(KvError::Unavailable { reason: "this replica is being rebuilt".to_owned() })
            }
            Ok(found) => {
                self.hub.with(|hub| hub.saw(&self.subscription, found.next));
                Ok(found.events)
            }
            Err(KvError::Compacted { compacted, .. }) => {
                self.compacted = Some(compacted);
                Ok(Vec::new())
            }
            Err(error) => Err(error),
        }
    }
}

impl<H: SharedHub> Drop for WatchCursor<H> {
    fn drop(&mut self) {
        self.hub.with(|hub| hub.unsubscribe(&self.subscription));
    }
}

#[cfg(test)]
mod tests {
    use core::cell::RefCell;

    use onefold_table_core::{MemoryTable, Space};
    use onefold_types::GroupId;

    use super::*;

    impl SharedHub for RefCell<Hub> {
        fn with<T>(&self, work: impl FnOnce(&mut Hub) -> T) -> T {
            work(&mut self.borrow_mut())
        }
    }

    #[test]
    fn a_store_that_is_behind_what_was_told_ends_the_watch() {
        let mut hub = Hub::default();
        hub.jump_to(Revision(9), Revision::ZERO);
        let request = WatchRequest { from_revision: Revision(4), ..WatchRequest::prefix("") };
        let mut watching = WatchCursor::new(RefCell::new(hub), request, 1 << 20);
        let empty = Space::new(Arc::new(MemoryTable::new()), GroupId::KV).snapshot();
        let refused = watching.next(&empty).err();
        assert!(matches!(refused, Some(KvError::Unavailable { .. })), "{refused:?}");
        assert_eq!(watching.next_revision(), Revision(4), "nothing counts as told");
    }
}
