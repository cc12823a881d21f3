//! Reading a keyspace for an image of the cluster, from any place on.

use alloc::vec::Vec;

use bytes::Bytes;
use onefold_table_core::{KeyRange, TableError, View};
use onefold_types::Revision;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::auth::Switch;
use super::error::StoreError;
use super::export::event;
use super::keys::{self, EventId};
use super::load::Fence;
use super::state::State;
use super::stored::{self, damaged};
use super::{retention, versions};
use crate::{EventKind, ImportRecord, KeySpan, KeyValue, KvError, StoreEntry, StoreHead};

/// Takes an entry, and says whether more are wanted.
type Visitor<'a> = &'a mut dyn FnMut(StoreEntry) -> bool;

/// A view of a keyspace, also of one that is being filled. Reading it blocks.
pub struct StoreImage<'a>(pub &'a dyn View);

/// The users, the roles and the switch of authentication, as a store has them in its table.
#[doc(hidden)]
#[derive(Debug)]
pub struct StoredAccounts {
    /// How often they were changed.
    pub revision: u64,
    /// Their keys and values.
    pub records: Vec<(Bytes, Bytes)>,
}

impl StoreEntry {
    /// Whether it is the switch of authentication, and that is on.
    #[doc(hidden)]
    pub fn enables_authentication(&self) -> bool {
        let Self::Account(key, value) = self else { return false };
        key == keys::AUTH_SWITCH && Switch::decode(value).is_ok_and(|switch| switch.is_enabled)
    }
}

impl StoreImage<'_> {
    /// How it stands.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn head(&self) -> Result<StoreHead, KvError> {
        Ok(self.read_head().map_err(StoreError::from)?)
    }

    /// Shows the entries after a place; with `since`, of keys only the records of later revisions.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn visit(
        &self,
        since: Option<Revision>,
        after: Option<&StoreEntry>,
        visitor: Visitor<'_>,
    ) -> Result<(), KvError> {
        Ok(self.entries(since, after, visitor).map_err(StoreError::from)?)
    }

    /// The keys of a span as they are now.
    pub fn currents(
        &self,
        span: &KeySpan,
    ) -> impl Iterator<Item = Result<KeyValue, KvError>> + use<'_> {
        versions::currents(self.0, span, Default::default())
            .map(|version| Ok(version.and_then(|it| it.whole(self.0)).map_err(StoreError::from)?))
    }

    /// Its accounts, if it requires authentication and they are no longer at the `known` revision.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn changed_accounts(&self, known: Option<u64>) -> Result<Option<StoredAccounts>, KvError> {
        Ok(self.read_changed_accounts(known).map_err(StoreError::from)?)
    }

    /// The epoch of whoever has closed it last.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn epoch(&self) -> Result<u64, KvError> {
        Ok(Fence::read(self.0).map_err(StoreError::from)?.epoch)
    }

    /// Its state, and whether it is being filled: then it counts as empty.
    fn state(&self) -> Result<(State, bool), TableError> {
        Ok(match State::read_with_import(self.0)? {
            (_, Some(import)) if !import.is_incremental() => (State::default(), true),
            (state, _) => (state, false),
        })
    }

    fn read_changed_accounts(
        &self,
        known: Option<u64>,
    ) -> Result<Option<StoredAccounts>, TableError> {
        let Some(stored) = self.0.get(keys::AUTH_SWITCH)? else { return Ok(None) };
        let Switch { is_enabled, revision, .. } = Switch::decode(&stored)?;
        let (_, is_filling) = self.state()?;
        if !is_enabled || is_filling || known == Some(revision) {
            return Ok(None);
        }
        let scan = self.0.scan(KeyRange::prefix(keys::ACCOUNTS), Default::default());
        Ok(Some(StoredAccounts { revision, records: scan.collect::<Result<_, _>>()? }))
    }

    fn read_head(&self) -> Result<StoreHead, TableError> {
        let ((state, is_filling), fence) = (self.state()?, Fence::read(self.0)?);
        let mut digest = 0;
        self.entries(Some(state.revision), None, &mut |entry| {
            let bytes = postcard::to_allocvec(&entry).expect("plain data always serializes");
            digest = xxh3_64_with_seed(&bytes, digest);
            true
        })?;
        Ok(StoreHead {
            revision: state.revision,
            compacted: state.compacted,
            keys: state.usage.keys,
            bytes: state.usage.bytes(),
            line: fence.line,
            parent: fence.parent,
            digest,
            times: if is_filling { Vec::new() } else { retention::read(self.0)? },
            is_closed: fence.closure.is_some(),
            is_copy: fence.is_copy,
            is_filling,
        })
    }

    fn entries(
        &self,
        since: Option<Revision>,
        after: Option<&StoreEntry>,
        visitor: Visitor<'_>,
    ) -> Result<(), TableError> {
        let (view, (state, is_filling)) = (self.0, self.state()?);
        let all = KeyRange::prefix(keys::ACCOUNTS);
        let accounts = match after {
            None => Some(all),
            Some(StoreEntry::Account(key, _)) => Some(all.rest_after(key.clone())),
            Some(_) => None,
        };
        for pair in accounts.into_iter().flat_map(|range| view.scan(range, Default::default())) {
            let (key, value) = pair?;
            if !visitor(StoreEntry::Account(key, value)) {
                return Ok(());
            }
        }
        let leases = match after {
            None | Some(StoreEntry::Account(..)) => Some(keys::leases()),
            Some(StoreEntry::Lease(id, _)) => Some(keys::leases().rest_after(keys::lease(*id))),
            Some(_) => None,
        };
        for pair in leases.into_iter().flat_map(|range| view.scan(range, Default::default())) {
            let (key, value) = pair?;
            let id = keys::lease_id(&key).ok_or_else(|| damaged("a lease's id"))?;
            if !visitor(StoreEntry::Lease(id, stored::decode_lease(&value)?.ttl_seconds)) {
                return Ok(());
            }
        }
        if is_filling || since.is_none() && !self.settled(state.compacted, after, visitor)? {
            return Ok(());
        }
        let range = match (after, since) {
            (Some(StoreEntry::Record(last)), _) => {
                let last = EventId { revision: last.kv.mod_revision, sub: last.sub };
                keys::events(last, state.revision).rest_after(keys::event(last))
            }
            (_, Some(since)) if since >= state.revision => return Ok(()),
            (_, since) => {
                let revision = since.map_or(state.compacted, Revision::next).max(state.compacted);
                keys::events(EventId { revision, sub: 0 }, state.revision)
            }
        };
        for pair in view.scan(range, Default::default()) {
            let Some((sub, event)) = event(view, pair)? else { continue };
            let is_deletion = event.kind == EventKind::Delete;
            if !visitor(StoreEntry::Record(ImportRecord { sub, kv: event.kv, is_deletion })) {
                break;
            }
        }
        Ok(())
    }

    /// Says whether more entries are wanted.
    fn settled(
        &self,
        compacted: Revision,
        after: Option<&StoreEntry>,
        visitor: Visitor<'_>,
    ) -> Result<bool, TableError> {
        let from = match after {
            _ if compacted == Revision::ZERO => return Ok(true),
            Some(StoreEntry::Record(_)) => return Ok(true),
            Some(StoreEntry::Settled(last)) => [&last.key[..], &[0]].concat().into(),
            _ => Bytes::from_static(&[0]),
        };
        for version in versions::at(self.0, &KeySpan::From(from), compacted) {
            let version = version?;
            if version.head().mod_revision < compacted
                && !visitor(StoreEntry::Settled(version.whole(self.0)?))
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
