//! What a node without a replica and a holder say to each other about watches.
//!
//! These types travel as postcard, so their fields and variants are a format.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_types::{Revision, Term};
use serde::{Deserialize, Serialize};

use super::cover::Cover;
use crate::store::AuthState;
use crate::{Event, Header, WatchFilters};

/// The place of an event among all events of a store. It is the same at every replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EventPlace {
    /// The event's revision.
    pub revision: Revision,
    /// How many events of that revision come before it.
    pub index: u32,
}

impl EventPlace {
    /// Where a revision begins.
    pub(super) fn first_of(revision: Revision) -> Self {
        Self { revision, index: 0 }
    }

    /// Whether it cuts a revision in two.
    pub fn is_within_revision(self) -> bool {
        self.index > 0
    }
}

/// Tells one state of a store's users and roles from another: the auth revision while authentication is on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthStamp(pub(super) Option<u64>);

impl AuthStamp {
    /// While authentication is off.
    pub(super) const OFF: Self = Self(None);

    /// The stamp of these users and roles.
    pub fn of(auth: &AuthState) -> Self {
        Self(auth.enforced())
    }
}

/// Asks a holder for the next events of some keys. It says all that the holder needs, so any holder can answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pull {
    /// The keys.
    pub(super) cover: Arc<Cover>,
    /// Kinds of events to leave out.
    pub(super) filters: WatchFilters,
    /// Tell each key's version before the event.
    pub(super) prev_kv: bool,
    /// The first event wanted. With revision zero, the answer only says where the store stands.
    pub from: EventPlace,
    /// A revision that the store has had, by any holder's word. It may be far beyond `from`.
    pub(super) known: Revision,
    /// The count of loads that the store had then.
    pub(super) loads: u64,
    /// How long to wait when there is no event yet.
    pub wait: Duration,
    /// Bytes of events after which no further revision is begun.
    pub(super) bytes_max: usize,
    /// Bytes of events after which a revision is cut. Each event that is looked at counts a little, wanted or not.
    pub(super) part_bytes_max: usize,
}

impl Pull {
    /// Whether the asker has heard of loads or revisions that a store with these lacks.
    pub fn is_ahead_of(&self, loads: u64, revision: Revision) -> bool {
        self.loads > loads || self.known > revision || self.from.revision > revision.next()
    }

    /// The same of the holder that has found this. It lags, or the store was [set back](Found::SetBack).
    pub fn is_ahead_of_answer(&self, found: &Found) -> bool {
        matches!(found, Found::Events(excerpt) if self.is_ahead_of(excerpt.loads, excerpt.revision))
    }
}

/// A holder's answer to a [`Pull`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pulled {
    /// The term of the holder's replica.
    pub term: Term,
    /// Whether that replica knows a leader. Without one it may be cut off from new events.
    pub has_leader: bool,
    /// What it has found.
    pub found: Found,
}

/// What a holder has for a [`Pull`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Found {
    /// Events, perhaps none.
    Events(Excerpt),
    /// This holder no longer has what is wanted; its history begins with this revision.
    Compacted(Revision),
    /// The leader confirms that the store lacks revisions which the asker has heard of: it was loaded with an
    /// earlier state, and is at this revision.
    SetBack(Revision),
}

/// The wanted events between the place that was asked for and another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excerpt {
    /// In order.
    pub(super) events: Vec<Event>,
    /// Where to go on; never before the place that was asked for.
    pub next: EventPlace,
    /// The holder's newest revision.
    pub revision: Revision,
    /// How many loads had replaced the store's history. It names the history that all of this belongs to.
    pub loads: u64,
    /// The users and roles at that revision, or later ones.
    pub(super) auth: AuthStamp,
    /// Whether the holder had to read its table.
    pub(super) is_from_history: bool,
}

/// A holder's word that a caller may watch a span, and where the store stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    /// The holder's newest revision, and its term.
    pub header: Header,
    /// How many loads had replaced the store's history at that revision.
    pub loads: u64,
    /// The oldest revision from which a watch can begin.
    pub compacted: Revision,
    /// The users and roles by which the caller was judged.
    pub auth: AuthStamp,
    /// Whether the holder knows a leader. Without one, all of this may be outdated.
    pub has_leader: bool,
}
