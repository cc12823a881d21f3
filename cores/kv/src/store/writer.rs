//! All that one revision writes.

use alloc::vec::Vec;

use bytes::Bytes;
use onefold_table_core::{Order, Overlay, TableError};
use onefold_types::Revision;

use super::error::StoreError;
use super::keys::{self, EventId};
use super::lease;
use super::range;
use super::state::State;
use super::stored::{self, Logged, Superseded, Version};
use super::usage::Usage;
use super::versions::{self, Versions};
use crate::limits::{ANSWER_BYTES_MAX, DELETION_BYTES_MAX, DELETION_VALUES_BYTES_MAX};
use crate::{
    DeleteRangeRequest, DeleteRangeResponse, Event, EventKind, Header, KeyValue, KvError, LeaseId,
    PutRequest, PutResponse, RangePage, RangeRequest, RangeResponse,
};

/// Records that the deletion of a key changes, mostly.
const DELETION_RECORDS: usize = 3;

/// What the deletion of a key writes besides its version.
const DELETION_OVERHEAD: usize = 96;

/// Bytes of large values that the events of one revision have of the versions before. Those who want to
/// know more of them read the history.
const PREVIOUS_BYTES_MAX: usize = 4 << 20;

/// What a revision has changed.
pub(crate) struct Written {
    /// In order. Empty when there is no new revision.
    pub(crate) events: Vec<Event>,
    /// Whether the events have the values of all versions before.
    pub(crate) is_whole: bool,
    /// The room that the store takes now.
    pub(crate) usage: Usage,
}

/// Writes the operations of one revision, and reads what they have written so far.
///
/// It makes a revision only if it changes something. Requests are checked before: an error here is
/// the disk's, or an answer that grew too large; then the caller drops the table's changes.
pub(crate) struct Writer<'t, 'v> {
    table: &'t mut Overlay<'v>,
    state: &'t State,
    written: Written,
    /// Bytes of large values that the events may still have of versions before.
    previous_room: usize,
    /// Bytes of keys and values that the answers may still take.
    answer_room: usize,
    deletion_budget: DeletionBudget,
}

/// What one revision may still delete. All of it moves to the history in one write, on every node.
struct DeletionBudget {
    record_bytes: usize,
    value_bytes: usize,
}

impl DeletionBudget {
    const WHOLE: Self =
        Self { record_bytes: DELETION_BYTES_MAX, value_bytes: DELETION_VALUES_BYTES_MAX };

    /// Counts a version in, if there is room for it.
    fn take(&mut self, version: &Version) -> bool {
        let record_bytes = self.record_bytes.checked_sub(version.moved_bytes() + DELETION_OVERHEAD);
        let value_bytes = self.value_bytes.checked_sub(version.value_bytes());
        let (Some(record_bytes), Some(value_bytes)) = (record_bytes, value_bytes) else {
            return false;
        };
        *self = Self { record_bytes, value_bytes };
        true
    }
}

impl<'t, 'v> Writer<'t, 'v> {
    pub(crate) fn new(table: &'t mut Overlay<'v>, state: &'t State) -> Self {
        Self {
            table,
            state,
            written: Written { events: Vec::new(), is_whole: true, usage: state.usage },
            previous_room: PREVIOUS_BYTES_MAX,
            answer_room: ANSWER_BYTES_MAX,
            deletion_budget: DeletionBudget::WHOLE,
        }
    }

    /// The same with another bound on the bytes of its answers. Only for what does not go through the log.
    pub(crate) fn answering(self, bytes_max: usize) -> Self {
        Self { answer_room: bytes_max, ..self }
    }

    /// The same with events that lack the large values of the versions before.
    pub(crate) fn without_previous_values(self) -> Self {
        Self { previous_room: 0, ..self }
    }

    /// What was changed.
    pub(crate) fn finish(self) -> Written {
        self.written
    }

    /// Where the store stands after the operations so far.
    pub(crate) fn header(&self) -> Header {
        let is_new = !self.written.events.is_empty();
        let revision = if is_new { self.revision() } else { self.state.revision };
        Header { revision, ..Header::default() }
    }

    /// Reads a range. A revision of zero means: with the changes so far.
    pub(crate) fn range(&mut self, request: &RangeRequest) -> Result<RangeResponse, StoreError> {
        let room = self.answer_room;
        let page = if self.written.events.is_empty() {
            range::range(&*self.table, self.state, request, room, None)?
        } else {
            self.range_with_changes(request, room)?
        };
        if page.cut {
            return Err(KvError::AnswerTooLarge.into());
        }
        for kv in &page.response.kvs {
            self.answer(kv)?;
        }
        Ok(page.response)
    }

    /// Reads a range where the counts of keys do not know of the changes so far.
    fn range_with_changes(
        &self,
        request: &RangeRequest,
        room: usize,
    ) -> Result<RangePage, StoreError> {
        let span = request.span();
        let versions = if request.revision == Revision::ZERO {
            versions::currents(&*self.table, &span, Order::Ascending)
        } else {
            versions::at(&*self.table, &span, self.state.readable(request.revision)?)
        };
        range::collect(&*self.table, versions, request, self.header(), room)
    }

    /// Writes one key.
    pub(crate) fn put(&mut self, request: PutRequest) -> Result<PutResponse, StoreError> {
        let previous = versions::current(&*self.table, &request.key)?;
        self.put_over(request, previous)
    }

    /// Writes a key whose current version the caller has read. A refusal comes before the first change.
    pub(crate) fn put_over(
        &mut self,
        request: PutRequest,
        previous: Option<Version>,
    ) -> Result<PutResponse, StoreError> {
        if previous.is_none() && (request.ignore_value || request.ignore_lease) {
            // It was there, but an operation before this one has deleted it.
            return Err(KvError::KeyNotFound.into());
        }
        let head = previous.as_ref().map(Version::head);
        let value = match &previous {
            Some(previous) if request.ignore_value => previous.whole(&*self.table)?.value,
            _ => request.value,
        };
        let lease = head.filter(|_| request.ignore_lease).map_or(request.lease, |kv| kv.lease);
        let revision = self.revision();
        let kv = KeyValue {
            key: request.key,
            create_revision: head.map_or(revision, |kv| kv.create_revision),
            mod_revision: revision,
            version: head.map_or(0, |kv| kv.version) + 1,
            value,
            lease,
        };
        let mut prev_kv = None;
        if let Some(previous) = previous.as_ref().filter(|_| request.prev_kv) {
            let previous = previous.whole(&*self.table)?;
            self.answer(&previous)?;
            prev_kv = Some(previous);
        }
        self.attach(&kv.key, head.map_or(LeaseId::NONE, |kv| kv.lease), lease);
        let version = versions::write(self.table, kv);
        self.written.usage.count(&version.head().key, Some(&version), previous.as_ref());
        self.log(EventKind::Put, version.into_head(), previous)?;
        Ok(PutResponse { header: self.header(), prev_kv })
    }

    /// Deletes a span, in key order.
    pub(crate) fn delete_range(
        &mut self,
        request: &DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, StoreError> {
        let found = versions::currents(&*self.table, &request.span(), Order::Ascending);
        let victims = within(&mut self.deletion_budget, found)?;
        let deleted = victims.len() as u64;
        let mut prev_kvs = Vec::new();
        self.table.reserve(DELETION_RECORDS * victims.len());
        for version in victims {
            if request.prev_kv {
                let kv = version.whole(&*self.table)?;
                self.answer(&kv)?;
                prev_kvs.push(kv);
            }
            self.delete(version)?;
        }
        Ok(DeleteRangeResponse { header: self.header(), deleted, prev_kvs })
    }

    /// Deletes the first keys that are attached to a lease, as many as one revision may. False when there
    /// may be more.
    pub(crate) fn revoke(&mut self, id: LeaseId, keys_max: usize) -> Result<bool, TableError> {
        let attached = lease::attached(&*self.table, id, keys_max)?;
        let are_all = attached.len() < keys_max;
        for key in attached {
            let version = versions::current(&*self.table, &key)?
                .ok_or_else(|| stored::damaged("a key attached to a lease"))?;
            if !self.deletion_budget.take(&version) {
                return Ok(false);
            }
            self.delete(version)?;
        }
        Ok(are_all)
    }

    /// The revision that this makes, if it makes one.
    fn revision(&self) -> Revision {
        self.state.revision.next()
    }

    fn delete(&mut self, version: Version) -> Result<(), TableError> {
        let KeyValue { key, lease, .. } = version.head().clone();
        self.attach(&key, lease, LeaseId::NONE);
        self.table.delete(keys::current(&key));
        self.written.usage.count(&key, None, Some(&version));
        let gone = KeyValue { key, mod_revision: self.revision(), ..KeyValue::default() };
        self.log(EventKind::Delete, gone, Some(version))
    }

    fn attach(&mut self, key: &Bytes, before: LeaseId, after: LeaseId) {
        if before == after {
            return;
        }
        if before.is_some() {
            self.table.delete(keys::lease_key(before, key));
        }
        if after.is_some() {
            self.table.put(keys::lease_key(after, key), Bytes::new());
        }
    }

    /// Notes an event, and moves the version before to the history.
    fn log(
        &mut self,
        kind: EventKind,
        mut kv: KeyValue,
        previous: Option<Version>,
    ) -> Result<(), TableError> {
        let events = self.written.events.len();
        let sub = u32::try_from(events).expect("a revision of 2^32 keys fits no memory");
        let id = EventId { revision: self.revision(), sub };
        if let Some(previous) = &previous {
            versions::supersede(self.table, previous, id.revision);
        }
        let superseded = previous.as_ref().map(Superseded::of);
        let logged = Logged { kind, previous: superseded, key: kv.key };
        stored::put_logged(self.table, id, &logged);
        kv.key = logged.key;
        let prev_kv = previous.map(|previous| self.previous_of_event(previous)).transpose()?;
        if events == 0 {
            // Most revisions have one event, and a first push would make room for four.
            self.written.events.reserve_exact(1);
        }
        self.written.events.push(Event { kind, kv, prev_kv });
        Ok(())
    }

    /// The version before an event, with its value if there is room for that.
    fn previous_of_event(&mut self, version: Version) -> Result<KeyValue, TableError> {
        if version.is_apart() {
            match self.previous_room.checked_sub(version.value_bytes()) {
                Some(room) => self.previous_room = room,
                None => {
                    self.written.is_whole = false;
                    return Ok(version.without_value());
                }
            }
        }
        version.into_whole(&*self.table)
    }

    /// Counts a record of the answer.
    fn answer(&mut self, kv: &KeyValue) -> Result<(), KvError> {
        let room = self.answer_room.checked_sub(kv.key.len() + kv.value.len());
        self.answer_room = room.ok_or(KvError::AnswerTooLarge)?;
        Ok(())
    }
}

/// The versions to be deleted, if there is room for all of them.
fn within(room: &mut DeletionBudget, versions: Versions<'_>) -> Result<Vec<Version>, StoreError> {
    let mut found = Vec::new();
    for version in versions {
        let version = version?;
        if !room.take(&version) {
            return Err(KvError::DeletionTooLarge.into());
        }
        found.push(version);
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_with_many_keys_ends_over_several_revisions() {
        let (nothing, state) = (onefold_table_core::MemoryTable::new(), State::default());
        let mut table = Overlay::new(&nothing);
        let mut writer = Writer::new(&mut table, &state);
        for key in ["a", "b", "c"] {
            let put = PutRequest { lease: LeaseId(7), ..PutRequest::new(key, "") };
            writer.put(put).expect("memory does not fail");
        }
        let state = State { usage: writer.finish().usage, ..state };
        let mut writer = Writer::new(&mut table, &state);
        assert!(!writer.revoke(LeaseId(7), 2).expect("memory does not fail"));
        assert!(writer.revoke(LeaseId(7), 2).expect("memory does not fail"));
        assert_eq!(writer.finish().events.len(), 3);
    }

    #[test]
    fn a_deletion_takes_no_more_than_there_is_room_for() {
        let versions = |count| -> Versions<'static> {
            let value = Bytes::from_static(&[0; 100]);
            let version = Version::of(KeyValue { value, ..KeyValue::default() });
            Box::new(core::iter::repeat_n(version, count).map(Ok))
        };
        let (record_bytes, value_bytes) = (3 * (132 + DELETION_OVERHEAD), 300);
        let rooms = [
            DeletionBudget { record_bytes, ..DeletionBudget::WHOLE },
            DeletionBudget { value_bytes, ..DeletionBudget::WHOLE },
        ];
        for mut room in rooms {
            assert_eq!(within(&mut room, versions(2)).expect("room").len(), 2);
            let refused = within(&mut room, versions(2));
            assert!(matches!(refused, Err(StoreError::Request(KvError::DeletionTooLarge))));
        }
    }
}
