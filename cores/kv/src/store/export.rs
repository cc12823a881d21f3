//! A whole keyspace at one moment, in the order in which it was written.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_table_core::{Order, SpaceView, TableError, View};
use onefold_types::{Revision, Term};
use serde::{Deserialize, Serialize};

use super::auth::{AuthState, User};
use super::keys::{self, EventId};
use super::state::State;
use super::stored::{Version, damaged, decode_logged};
use super::{history, lease, versions};
use crate::{Account, Accounts, Event, KeySpan, KeyValue, KvError, LeaseId, Password};

/// Most bytes of a record on the wire, beside its key and value.
const RECORD_OVERHEAD_BYTES: usize = 64;

/// The smallest key.
const FIRST_KEY: Bytes = Bytes::from_static(&[0]);

/// Some records of an export. It may be empty, and yet not the last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportPage<T, P> {
    /// In the order of the export.
    pub records: Vec<T>,
    /// Where the next page begins; none after the last.
    pub next: Option<P>,
}

/// A page of [`Export::settled`], which begins at a key.
pub type SettledPage = ExportPage<KeyValue, Bytes>;

/// A page of [`Export::events`], which begins at a revision and the number of an operation in it.
pub type EventsPage = ExportPage<(u32, Event), (Revision, u32)>;

/// Brings the pages of an export from where its view is. Each record takes reads of its own, which are dear where
/// the view is on another node.
pub trait ExportPages: Send + Sync {
    /// What [`Export::settled_page`] answers there.
    ///
    /// # Errors
    /// When the view cannot be read or reached.
    fn settled(&self, from: Bytes) -> Result<SettledPage, KvError>;

    /// What [`Export::events_page`] answers there.
    ///
    /// # Errors
    /// When the view cannot be read or reached.
    fn events(&self, from: (Revision, u32)) -> Result<EventsPage, KvError>;
}

type Records<'a, T> = Box<dyn Iterator<Item = Result<T, KvError>> + 'a>;

/// A keyspace at one moment: its leases, and all of its history that is readable.
///
/// It holds old data in the table for as long as it lives. Reading it blocks.
pub struct Export {
    view: SpaceView,
    state: State,
    raft_term: Term,
    pages: Option<Box<dyn ExportPages>>,
}

impl Export {
    /// The keyspace as a view shows it, at a replica in this term.
    ///
    /// # Errors
    /// When the table cannot be read, or an import is under way.
    pub fn new(view: SpaceView, raft_term: Term) -> Result<Self, KvError> {
        let state = State::read(&view)?;
        Ok(Self { view, state, raft_term, pages: None })
    }

    /// The same export, which takes its keys and events from `pages`. Those must be of the same view.
    #[must_use]
    pub fn with_pages(self, pages: Box<dyn ExportPages>) -> Self {
        Self { pages: Some(pages), ..self }
    }

    /// The term of the group at the replica that was read.
    pub fn raft_term(&self) -> Term {
        self.raft_term
    }

    /// The store's revision.
    pub fn revision(&self) -> Revision {
        self.state.revision
    }

    /// The oldest readable revision; zero when nothing was compacted yet.
    pub fn compacted(&self) -> Revision {
        self.state.compacted
    }

    /// All users and roles.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn accounts(&self) -> Result<Accounts, KvError> {
        let AuthState { switch, users, roles } = AuthState::read(&self.view)?;
        let account = |(name, user): (String, User)| {
            let password = user.hash.map_or(Password::None, Password::Hashed);
            Account { name, password, roles: user.roles.into_iter().collect() }
        };
        Ok(Accounts {
            is_enabled: switch.is_enabled,
            revision: switch.revision,
            users: users.into_iter().map(account).collect(),
            roles: roles.into_iter().map(|(name, keys)| (name, keys.role.permissions)).collect(),
        })
    }

    /// All leases by id, with the seconds that each lives after a keep-alive.
    pub fn leases(&self) -> impl Iterator<Item = Result<(LeaseId, i64), KvError>> + '_ {
        lease::scan(&self.view).map(|lease| {
            let (id, lease) = lease?;
            Ok((id, lease.ttl_seconds))
        })
    }

    /// What stood at the compacted revision and was written before it, in the order of keys.
    pub fn settled(&self) -> Records<'_, KeyValue> {
        match &self.pages {
            Some(pages) => records_of(FIRST_KEY, move |from| pages.settled(from)),
            None => self.settled_in(&KeySpan::From(FIRST_KEY)),
        }
    }

    /// Every event from the compacted revision on, in order, with the number of its operation
    /// within its revision. What an event of the compacted revision itself wrote may be gone.
    pub fn events(&self) -> Records<'_, (u32, Event)> {
        let first = (self.state.compacted, 0);
        match &self.pages {
            Some(pages) => records_of(first, move |from| pages.events(from)),
            None => self.events_from(first),
        }
    }

    /// The page of [`settled`](Self::settled) that begins at a key. It takes no further record beyond `bytes_max`.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn settled_page(&self, from: Bytes, bytes_max: usize) -> Result<SettledPage, KvError> {
        let end = self.end_of_page(&from, bytes_max)?;
        let span = match &end {
            Some(end) => KeySpan::Between { start: from, end: end.clone() },
            None => KeySpan::From(from),
        };
        let mut records = Vec::new();
        let mut bytes = 0;
        for record in self.settled_in(&span) {
            let record = record?;
            if bytes > bytes_max {
                return Ok(ExportPage { records, next: Some(record.key) });
            }
            bytes += wire_bytes(&record);
            records.push(record);
        }
        Ok(ExportPage { records, next: end })
    }

    /// The page of [`events`](Self::events) that begins at a place. It takes no further event beyond `bytes_max`.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn events_page(
        &self,
        from: (Revision, u32),
        bytes_max: usize,
    ) -> Result<EventsPage, KvError> {
        let mut records = Vec::new();
        let mut bytes = 0;
        for record in self.events_from(from) {
            let (sub, event) = record?;
            if bytes > bytes_max {
                return Ok(ExportPage { records, next: Some((event.kv.mod_revision, sub)) });
            }
            bytes += wire_bytes(&event.kv);
            records.push((sub, event));
        }
        Ok(ExportPage { records, next: None })
    }

    /// The first key beyond a page's worth of the keys that exist. Without an end, each page could search all the
    /// rest of the table for one more record.
    fn end_of_page(&self, from: &Bytes, bytes_max: usize) -> Result<Option<Bytes>, KvError> {
        let span = KeySpan::From(from.clone());
        let mut bytes = 0;
        for version in versions::currents(&self.view, &span, Order::Ascending) {
            let version = version?;
            let head = version.head();
            if bytes > bytes_max {
                return Ok(Some(head.key.clone()));
            }
            bytes += head.key.len() + RECORD_OVERHEAD_BYTES;
            if head.mod_revision < self.state.compacted {
                bytes += version.value_bytes();
            }
        }
        Ok(None)
    }

    fn settled_in(&self, span: &KeySpan) -> Records<'_, KeyValue> {
        let compacted = self.state.compacted;
        let is_settled = move |version: &Result<Version, TableError>| {
            version.as_ref().map_or(true, |version| version.head().mod_revision < compacted)
        };
        let versions = versions::at(&self.view, span, compacted).filter(is_settled);
        Box::new(versions.map(|version| Ok::<_, KvError>(version?.whole(&self.view)?)))
    }

    fn events_from(&self, (revision, sub): (Revision, u32)) -> Records<'_, (u32, Event)> {
        let range = keys::events(EventId { revision, sub }, self.state.revision);
        let scan = self.view.scan(range, Order::Ascending);
        let events = scan.filter_map(|pair| event(&self.view, pair).transpose());
        Box::new(events.map(|event| event.map_err(KvError::from)))
    }
}

fn wire_bytes(record: &KeyValue) -> usize {
    record.key.len() + record.value.len() + RECORD_OVERHEAD_BYTES
}

/// The records of all pages from `first` on. An error is the last of them.
fn records_of<'a, T: 'a, P: 'a>(
    first: P,
    read: impl Fn(P) -> Result<ExportPage<T, P>, KvError> + 'a,
) -> Records<'a, T> {
    let mut next = Some(first);
    let pages = core::iter::from_fn(move || {
        let mut records: Vec<Result<T, KvError>> = Vec::new();
        match read(next.take()?) {
            Ok(page) => {
                next = page.next;
                records.extend(page.records.into_iter().map(Ok));
            }
            Err(error) => records.push(Err(error)),
        }
        Some(records)
    });
    Box::new(pages.flatten())
}

/// The event that a row of the log of events stands for, and the number of its operation.
pub(super) fn event(
    view: &dyn View,
    pair: Result<(Bytes, Bytes), TableError>,
) -> Result<Option<(u32, Event)>, TableError> {
    let (key, stored) = pair?;
    let EventId { revision, sub } =
        keys::event_id(&key).ok_or_else(|| damaged("an event's key"))?;
    let logged = decode_logged(stored)?;
    let event = history::restore(view, revision, &logged, false)?;
    Ok(event.map(|event| (sub, event)))
}
