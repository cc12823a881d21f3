//! How records are written in the table. All numbers are big-endian.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use onefold_table_core::{Overlay, TableError, View};
use onefold_types::Revision;

use super::keys::{self, EventId};
use crate::{EventKind, KeyValue, LeaseId};

/// Bytes in front of the value in the record of a version, current or superseded.
const VERSION_HEAD_BYTES: usize = 32;
/// Bytes of a value up to which it lies in the record of its version. A larger one has a record of its
/// own, which stays where it is when its version moves to the history.
pub(crate) const VALUE_WITHIN_BYTES_MAX: usize = 512;
/// The bit of a stored `version` that says that the value lies apart.
const APART: u64 = 1 << 63;
/// The highest number of a key's version.
pub(crate) const VERSION_MAX: u64 = APART - 1;

/// Bytes in front of the key in the record of an event.
const LOGGED_HEAD_BYTES: usize = 13;
/// Bytes of a lease's record.
const LEASE_BYTES: usize = 16;

/// The bit of a stored event's kind that it is a deletion.
const DELETE: u8 = 1;
/// The bit of a stored event's kind that the value of the version before lies apart.
const PREVIOUS_APART: u8 = 2;

/// A record does not decode.
pub(crate) fn damaged(what: &str) -> TableError {
    corrupt(format!("{what} has a form that this program did not write"))
}

/// The replica cannot go on with what it has.
pub(crate) fn corrupt(reason: String) -> TableError {
    TableError::Corrupt { file: "of the key-value store".into(), reason }
}

/// A version of a key as its record tells it: a large value is somewhere else, and is read only if it is
/// wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    /// Lacks a value that lies apart, if the version was read from its record.
    head: KeyValue,
    /// Bytes of the value, if it lies apart.
    apart: Option<u32>,
}

impl Version {
    /// How a version is to be stored.
    pub(crate) fn of(kv: KeyValue) -> Self {
        let bytes = u32::try_from(kv.value.len()).expect("a request of 4 GiB is never proposed");
        let apart = (kv.value.len() > VALUE_WITHIN_BYTES_MAX).then_some(bytes);
        Self { head: kv, apart }
    }

    /// What [`of`](Self::of) was given.
    pub(crate) fn into_head(self) -> KeyValue {
        self.head
    }

    /// All but the value, which may be there or not.
    pub(crate) fn head(&self) -> &KeyValue {
        &self.head
    }

    /// Whether the value has a record of its own.
    pub(crate) fn is_apart(&self) -> bool {
        self.apart.is_some()
    }

    /// Bytes of the value.
    pub(crate) fn value_bytes(&self) -> usize {
        self.apart.map_or(self.head.value.len(), |bytes| bytes as usize)
    }

    /// The version without its value.
    pub(crate) fn without_value(self) -> KeyValue {
        // An emptied value would still keep its memory.
        KeyValue { value: Bytes::new(), ..self.head }
    }

    /// As [`whole`](Self::whole), without a copy of what the record has.
    pub(crate) fn into_whole(self, view: &dyn View) -> Result<KeyValue, TableError> {
        if self.is_apart() { self.whole(view) } else { Ok(self.head) }
    }

    /// The version with its value, from the view that has its record.
    pub(crate) fn whole(&self, view: &dyn View) -> Result<KeyValue, TableError> {
        let kv = self.head.clone();
        if !self.is_apart() {
            return Ok(kv);
        }
        let stored = view.get(&keys::value(kv.mod_revision, &kv.key))?;
        let value = stored.filter(|value| value.len() == self.value_bytes());
        Ok(KeyValue { value: value.ok_or_else(|| damaged("a large value"))?, ..kv })
    }

    /// Bytes of the record of this as a current version, with its key, and of that of its value.
    pub(crate) fn current_bytes(&self) -> u64 {
        (keys::CURRENT_BYTES + self.head.key.len() + self.stored_bytes()) as u64
    }

    /// Bytes that this takes as a superseded version, with its key and its value.
    pub(crate) fn old_bytes(&self) -> u64 {
        (keys::old_bytes(&self.head.key) + self.stored_bytes()) as u64
    }

    /// Bytes that move when this is superseded, give or take those of keys.
    pub(crate) fn moved_bytes(&self) -> usize {
        VERSION_HEAD_BYTES + self.head.key.len() + self.head.value.len()
    }

    fn stored_bytes(&self) -> usize {
        let apart = if self.is_apart() { 4 + keys::VALUE_BYTES + self.head.key.len() } else { 0 };
        VERSION_HEAD_BYTES + self.value_bytes() + apart
    }

    /// `create`, `mod`, `version`, `lease`, value or how many bytes it has.
    pub(crate) fn encode_current(&self, out: &mut Vec<u8>) {
        self.encode(out, [self.head.create_revision, self.head.mod_revision]);
    }

    /// `end`, `create`, `version`, `lease`, value or how many bytes it has.
    pub(crate) fn encode_old(&self, out: &mut Vec<u8>, end: Revision) {
        self.encode(out, [end, self.head.create_revision]);
    }

    fn encode(&self, out: &mut Vec<u8>, revisions: [Revision; 2]) {
        for revision in revisions {
            out.put_u64(revision.get());
        }
        out.put_u64(self.head.version | if self.is_apart() { APART } else { 0 });
        out.put_i64(self.head.lease.0);
        match self.apart {
            Some(value_bytes) => out.put_u32(value_bytes),
            None => out.put_slice(&self.head.value),
        }
    }

    /// Reads what [`encode_current`](Self::encode_current) wrote. A value is a slice of `stored`.
    pub(crate) fn decode_current(key: Bytes, stored: Bytes) -> Result<Self, TableError> {
        let ([create_revision, mod_revision], version) = Self::decode(key, stored)?;
        let head = KeyValue { create_revision, mod_revision, ..version.head };
        Ok(Self { head, ..version })
    }

    /// Reads the two revisions, and the rest without its own ones.
    fn decode(key: Bytes, mut stored: Bytes) -> Result<([Revision; 2], Self), TableError> {
        if stored.len() < VERSION_HEAD_BYTES {
            return Err(damaged("a key's version"));
        }
        let revisions = [Revision(stored.get_u64()), Revision(stored.get_u64())];
        let numbered = stored.get_u64();
        let (version, lease) = (numbered & !APART, LeaseId(stored.get_i64()));
        let apart = if numbered & APART == 0 {
            None
        } else {
            let bytes = stored[..].try_into().map_err(|_| damaged("the size of a large value"))?;
            stored.clear();
            Some(u32::from_be_bytes(bytes))
        };
        let head = KeyValue { key, version, lease, value: stored, ..KeyValue::default() };
        Ok((revisions, Self { head, apart }))
    }
}

/// A superseded version: it was the key's state from its `mod_revision` on, and no longer at `end`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Old {
    pub(crate) version: Version,
    pub(crate) end: Revision,
}

/// The `end` of a superseded version.
pub(crate) fn old_end(stored: &[u8]) -> Result<Revision, TableError> {
    let end = stored.first_chunk().ok_or_else(|| damaged("a key's superseded version"))?;
    Ok(Revision(u64::from_be_bytes(*end)))
}

/// Reads what [`Version::encode_old`] wrote.
pub(crate) fn decode_old(
    key: Bytes,
    mod_revision: Revision,
    stored: Bytes,
) -> Result<Old, TableError> {
    let ([end, create_revision], version) = Version::decode(key, stored)?;
    let head = KeyValue { create_revision, mod_revision, ..version.head };
    Ok(Old { version: Version { head, ..version }, end })
}

/// What one operation did: enough to find the versions before and after it without a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Logged {
    pub(crate) kind: EventKind,
    pub(crate) previous: Option<Superseded>,
    pub(crate) key: Bytes,
}

/// The version that an event superseded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Superseded {
    /// The revision that wrote it.
    pub(crate) revision: Revision,
    /// Bytes that it has in the history; 0 once it is removed.
    pub(crate) bytes: u32,
    /// Whether its value has a record of its own.
    pub(crate) is_apart: bool,
}

impl Superseded {
    pub(crate) fn of(version: &Version) -> Self {
        let bytes = u32::try_from(version.old_bytes());
        Self {
            revision: version.head.mod_revision,
            bytes: bytes.expect("a request of 4 GiB is never proposed"),
            is_apart: version.is_apart(),
        }
    }
}

/// Writes an event: kind, revision of the version before (0 for none), its bytes, key.
pub(crate) fn put_logged(table: &mut Overlay<'_>, id: EventId, logged: &Logged) {
    let previous = logged.previous.as_ref();
    let deletes = if logged.kind == EventKind::Delete { DELETE } else { 0 };
    let apart = if previous.is_some_and(|it| it.is_apart) { PREVIOUS_APART } else { 0 };
    let encode = |out: &mut Vec<u8>| {
        out.push(deletes | apart);
        out.put_u64(previous.map_or(0, |it| it.revision.get()));
        out.put_u32(previous.map_or(0, |it| it.bytes));
        out.put_slice(&logged.key);
    };
    table.put_with(|out| keys::append_event(out, id), encode);
}

/// Reads what [`put_logged`] wrote.
pub(crate) fn decode_logged(mut stored: Bytes) -> Result<Logged, TableError> {
    if stored.len() < LOGGED_HEAD_BYTES || stored[0] > DELETE | PREVIOUS_APART {
        return Err(damaged("an event"));
    }
    let flags = stored.get_u8();
    let kind = if flags & DELETE == 0 { EventKind::Put } else { EventKind::Delete };
    let (revision, bytes) = (Revision(stored.get_u64()), stored.get_u32());
    let is_apart = flags & PREVIOUS_APART != 0;
    let previous = Superseded { revision, bytes, is_apart };
    let previous = Some(previous).filter(|it| it.revision != Revision::ZERO);
    Ok(Logged { kind, previous, key: stored })
}

/// A lease as the log knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredLease {
    /// Seconds to live from each keep-alive on.
    pub(crate) ttl_seconds: i64,
    /// Seconds that were left at the last checkpoint; 0 when there was none since the lease was
    /// granted or kept alive; [`ENDING`] once some of its keys are deleted.
    pub(crate) left_seconds: i64,
}

/// In place of the seconds that are left: the lease ends over several revisions, and nothing can stop that.
const ENDING: i64 = -1;

impl StoredLease {
    /// The lease while it ends.
    pub(crate) fn ending(self) -> Self {
        Self { left_seconds: ENDING, ..self }
    }

    /// Whether only the deletion of its keys is left of it.
    pub(crate) fn is_ending(&self) -> bool {
        self.left_seconds == ENDING
    }
}

/// Time to live, time left.
pub(crate) fn encode_lease(lease: StoredLease) -> Bytes {
    let mut stored = BytesMut::with_capacity(LEASE_BYTES);
    stored.put_i64(lease.ttl_seconds);
    stored.put_i64(lease.left_seconds);
    stored.freeze()
}

/// Reads what [`encode_lease`] wrote.
pub(crate) fn decode_lease(mut stored: &[u8]) -> Result<StoredLease, TableError> {
    if stored.len() != LEASE_BYTES {
        return Err(damaged("a lease"));
    }
    Ok(StoredLease { ttl_seconds: stored.get_i64(), left_seconds: stored.get_i64() })
}

/// Bytes of the record of a current version with a small value, with its key.
pub(crate) fn version_bytes(key: &[u8], value: &[u8]) -> u64 {
    (keys::CURRENT_BYTES + key.len() + VERSION_HEAD_BYTES + value.len()) as u64
}

/// Bytes of the record of an event, with its key.
pub(crate) fn logged_bytes(key: &[u8]) -> u64 {
    (keys::EVENT_BYTES + LOGGED_HEAD_BYTES + key.len()) as u64
}

/// Bytes of the record of a lease, with its key.
pub(crate) const fn lease_bytes() -> u64 {
    (keys::LEASE_BYTES + LEASE_BYTES) as u64
}

/// Bytes of the mark that a key is attached to a lease.
pub(crate) fn lease_key_bytes(key: &[u8]) -> u64 {
    (keys::LEASE_BYTES + key.len()) as u64
}
