//! Filling an empty store with the content of another one.
//!
//! Records come in the order in which they were written, so that each finds the version before it
//! as the current one. What the other store had compacted is not made up: of the history below its
//! compacted revision only what stood at that revision exists.

use alloc::borrow::ToOwned;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_table_core::{KeyRange, Overlay, TableError, View};
use onefold_types::Revision;
use serde::{Deserialize, Serialize};

use super::error::StoreError;
use super::keys::{self, EventId};
use super::state::State;
use super::stored::{Logged, StoredLease, Superseded, Version};
use super::usage::{Usage, growth_of_put};
use super::{check, lease, stored, versions};
use crate::limits::LOADED_REVISION_MAX;
use crate::limits::{LEASE_TTL_SECONDS_MAX, LEASE_TTL_SECONDS_MIN};
use crate::{
    Event, EventKind, ImportBegin, ImportId, ImportProgress, ImportRecord, KeyValue, KvError,
    LeaseId, PutRequest,
};

/// Names the adding of revisions to a store; no file has this digest.
const GOES_ON: ImportId = [0; 32];

/// An import that has begun and not ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Import {
    begin: ImportBegin,
    pub(crate) progress: ImportProgress,
    /// The place of the last record.
    last: (Revision, u32),
    /// Whether an abort has begun to remove it.
    is_aborted: bool,
}

impl Import {
    /// Begins an import into a store, which must be empty.
    pub(crate) fn begin(
        view: &dyn View,
        state: &State,
        begin: ImportBegin,
    ) -> Result<Self, StoreError> {
        let has_lease = view.scan(keys::leases(), Default::default()).next().transpose()?.is_some();
        let nothing = State { lessor_term: state.lessor_term, ..State::default() };
        if has_lease || state.revision != nothing.revision || state.compacted != nothing.compacted {
            return Err(refused("the keyspace is not empty; import into a new one"));
        }
        Self::new(begin)
    }

    /// One that has written nothing yet.
    pub(crate) fn new(begin: ImportBegin) -> Result<Self, StoreError> {
        let is_sound = State::default().revision <= begin.revision
            && begin.compacted <= begin.revision
            && begin.revision <= LOADED_REVISION_MAX;
        if !is_sound {
            return Err(refused("its revisions are no revisions of a store; use another copy"));
        }
        let (progress, last) = (ImportProgress::default(), (Revision::ZERO, 0));
        Ok(Self { begin, progress, last, is_aborted: false })
    }

    /// Accepts a repeated beginning of this import, which goes on where it stands.
    pub(crate) fn resume(&self, begin: &ImportBegin) -> Result<(), StoreError> {
        if self.is_aborted {
            return Err(refused("it is being aborted; finish that with --abort, then begin anew"));
        }
        if self.begin != *begin {
            return Err(refused("another file's import has begun; finish or --abort that one"));
        }
        Ok(())
    }

    /// Grants leases.
    pub(crate) fn leases(
        &mut self,
        table: &mut Overlay<'_>,
        usage: &mut Usage,
        id: &ImportId,
        after: u64,
        leases: &[(LeaseId, i64)],
    ) -> Result<(), StoreError> {
        self.expect(id, after, self.progress.leases)?;
        if self.progress.records > 0 {
            return Err(refused("leases come before records; import with one program only"));
        }
        for (lease, ttl_seconds) in leases {
            grant(table, usage, *lease, *ttl_seconds)?;
        }
        self.progress.leases += leases.len() as u64;
        Ok(())
    }

    /// Writes records. Answers the keys that they create and delete.
    pub(crate) fn records(
        &mut self,
        table: &mut Overlay<'_>,
        usage: &mut Usage,
        id: &ImportId,
        after: u64,
        records: &[ImportRecord],
    ) -> Result<Vec<Event>, StoreError> {
        self.expect(id, after, self.progress.records)?;
        let mut events = Vec::new();
        for record in records {
            events.extend(self.record(table, usage, record)?);
        }
        self.progress.records += records.len() as u64;
        Ok(events)
    }

    /// Ends the import: the state that the store has from now on.
    pub(crate) fn end(
        &self,
        state: &State,
        id: &ImportId,
        expected: &ImportProgress,
    ) -> Result<State, StoreError> {
        self.expect(id, expected.records, self.progress.records)?;
        self.expect(id, expected.leases, self.progress.leases)?;
        self.end_at(state, self.begin.revision)
    }

    /// Ends the import at a revision, without comparing counts of records and leases.
    pub(crate) fn end_at(&self, state: &State, at: Revision) -> Result<State, StoreError> {
        let ImportBegin { revision, compacted, .. } = self.begin;
        if self.is_aborted || at != revision {
            return Err(refused("it has not begun here, or another one has"));
        }
        let (swept, sweep_from) = (compacted, (compacted, 0));
        Ok(State { revision, compacted, swept, sweep_from, ..state.clone() })
    }

    /// One that adds revisions to a store.
    pub(crate) fn incremental(state: &State) -> Self {
        let begin =
            ImportBegin { id: GOES_ON, revision: LOADED_REVISION_MAX, compacted: state.compacted };
        let (progress, last) = (ImportProgress::default(), (state.revision, u32::MAX));
        Self { begin, progress, last, is_aborted: false }
    }

    /// Whether it [adds revisions](Self::incremental) to what was there.
    pub(crate) fn is_incremental(&self) -> bool {
        self.begin.id == GOES_ON
    }

    /// That of the last record.
    pub(crate) fn last_revision(&self) -> Revision {
        self.last.0
    }

    /// Writes a version from before the compacted revision, unless it is there. These come first, in any order.
    pub(crate) fn settle(
        &mut self,
        table: &mut Overlay<'_>,
        usage: &mut Usage,
        kv: &KeyValue,
    ) -> Result<Option<Event>, StoreError> {
        if self.is_aborted || kv.mod_revision >= self.begin.compacted {
            return Err(refused("its records are out of order; use another copy"));
        }
        check::put(&PutRequest::new(kv.key.clone(), Bytes::new()))?;
        if self.progress_has_last() || versions::current(table, &kv.key)?.is_some() {
            return Ok(None);
        }
        let record = ImportRecord { sub: 0, kv: kv.clone(), is_deletion: false };
        let event = self.record(table, usage, &record)?;
        self.last = (Revision::ZERO, 0);
        Ok(event)
    }

    /// Writes a record, unless it is there.
    pub(crate) fn record_once(
        &mut self,
        table: &mut Overlay<'_>,
        usage: &mut Usage,
        record: &ImportRecord,
    ) -> Result<Option<Event>, StoreError> {
        let revision = record.kv.mod_revision;
        if self.is_aborted || self.is_incremental() && revision > self.last.0.next() {
            return Err(refused("revisions are missing; use another copy"));
        }
        if (revision, record.sub) <= self.last {
            return Ok(None);
        }
        self.record(table, usage, record)
    }

    /// Removes at most so many entries of the table. True once nothing is left.
    pub(crate) fn abort(
        &mut self,
        table: &mut Overlay<'_>,
        entries_max: u32,
    ) -> Result<bool, TableError> {
        self.is_aborted = true;
        let mut left = entries_max as usize;
        for kind in keys::KINDS_IMPORTED {
            let scan = table.scan(KeyRange::prefix(&[kind]), Default::default()).take(left);
            let found = scan.map(|pair| Ok(pair?.0)).collect::<Result<Vec<Bytes>, TableError>>()?;
            left -= found.len();
            found.into_iter().for_each(|key| table.delete(key));
        }
        Ok(left > 0)
    }

    fn expect(&self, id: &ImportId, said: u64, is: u64) -> Result<(), StoreError> {
        if self.is_aborted || self.begin.id != *id {
            return Err(refused("another import, or an abort, has begun meanwhile"));
        }
        if said != is {
            return Err(refused("another program imports the same file at the same time"));
        }
        Ok(())
    }

    /// Writes a record. Answers what it did to its key, if anything.
    fn record(
        &mut self,
        table: &mut Overlay<'_>,
        usage: &mut Usage,
        record: &ImportRecord,
    ) -> Result<Option<Event>, StoreError> {
        let (kv, at) = (&record.kv, (record.kv.mod_revision, record.sub));
        check::put(&PutRequest::new(kv.key.clone(), Bytes::new()))?;
        if at.0 == Revision::ZERO || (at <= self.last && self.progress_has_last()) {
            return Err(refused("its records are out of order; use another copy"));
        }
        if at.0 > self.begin.revision {
            return Err(refused("it has a record beyond its own revision; use another copy"));
        }
        let previous = versions::current(table, &kv.key)?;
        let is_past = at.0 <= self.begin.compacted;
        let is_possible = match &previous {
            _ if record.is_deletion => true,
            // One revision writes a key once.
            Some(previous) if previous.head().mod_revision == at.0 => false,
            _ => (1..=stored::VERSION_MAX).contains(&kv.version),
        };
        if !is_possible || !is_past && !follows(record, previous.as_ref().map(Version::head)) {
            return Err(refused("a version does not follow from the one before; use another copy"));
        }
        if let Some(previous) = &previous {
            if !is_past {
                versions::supersede(table, previous, at.0);
            } else if previous.is_apart() {
                table.delete(keys::value(previous.head().mod_revision, &kv.key));
            }
            table.delete(keys::lease_key(previous.head().lease, &kv.key));
            table.delete(keys::current(&kv.key));
        }
        let written = (!record.is_deletion).then(|| versions::write(table, kv.clone()));
        if written.is_some() && kv.lease.is_some() && lease::ttl_seconds(table, kv.lease)?.is_some()
        {
            table.put(keys::lease_key(kv.lease, &kv.key), Bytes::new());
        }
        let kind = if record.is_deletion { EventKind::Delete } else { EventKind::Put };
        if at.0 >= self.begin.compacted {
            let previous = previous.as_ref().filter(|_| !is_past).map(Superseded::of);
            let logged = Logged { kind, previous, key: kv.key.clone() };
            stored::put_logged(table, EventId { revision: at.0, sub: at.1 }, &logged);
            usage.history_bytes += stored::logged_bytes(&kv.key);
        }
        self.last = at;
        if record.is_deletion && previous.is_none() {
            return Ok(None);
        }
        usage.count_live(written.as_ref(), previous.as_ref());
        if let Some(previous) = previous.as_ref().filter(|_| !is_past) {
            usage.history_bytes += previous.old_bytes();
        }
        let prev_kv = previous.map(Version::without_value);
        Ok(Some(Event { kind, kv: kv.clone(), prev_kv }))
    }

    /// Whether there was a record already; the first one may have any place.
    fn progress_has_last(&self) -> bool {
        self.last.0 != Revision::ZERO
    }
}

/// Writes a lease.
pub(crate) fn grant(
    table: &mut Overlay<'_>,
    usage: &mut Usage,
    lease: LeaseId,
    ttl_seconds: i64,
) -> Result<(), StoreError> {
    if !lease.is_some() || ttl_seconds > LEASE_TTL_SECONDS_MAX {
        return Err(refused("it has a lease that cannot exist; use another copy"));
    }
    let ttl_seconds = ttl_seconds.max(LEASE_TTL_SECONDS_MIN);
    if lease::find(table, lease)?.is_none() {
        usage.live_bytes += stored::lease_bytes();
    }
    table.put(
        keys::lease(lease),
        stored::encode_lease(StoredLease { ttl_seconds, left_seconds: 0 }),
    );
    Ok(())
}

/// Whether a record is what a store would have written after this version of its key.
fn follows(record: &ImportRecord, previous: Option<&KeyValue>) -> bool {
    let kv = &record.kv;
    match previous {
        Some(_) if record.is_deletion => true,
        None if record.is_deletion => false,
        Some(previous) => {
            kv.create_revision == previous.create_revision && kv.version == previous.version + 1
        }
        None => kv.create_revision == kv.mod_revision && kv.version == 1,
    }
}

/// Bytes that a record adds at most, give or take those of a key.
pub(crate) fn growth(record: &ImportRecord) -> u64 {
    growth_of_put(&record.kv.key, &record.kv.value)
}

/// An import's own fault.
pub(crate) fn refused(reason: &str) -> StoreError {
    KvError::ImportRefused { reason: reason.to_owned() }.into()
}
