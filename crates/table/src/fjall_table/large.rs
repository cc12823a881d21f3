//! Batches that would keep others waiting.
//!
//! One batch at a time is written, so that one with hundreds of thousands of operations would hold up
//! every group of the node for seconds. Such a batch is written in pieces, between which others write.
//! It is whole all the same:
//!
//! - *After a crash.* The pieces are first put aside, each as one value, and the last one says that it
//!   is. Only then are they written, and what was put aside is removed. Opening a table writes again what
//!   was put aside whole, and forgets the rest.
//! - *For readers.* Until the last piece is written, what the batch may change is read as it was before.
//!   Whoever wants to write there waits.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, BufMut, Bytes};
use fjall::{Slice, Snapshot};
use parking_lot::{Condvar, MutexGuard, RwLock, RwLockReadGuard};

use super::{DATA_PREFIX, FjallTable, State, Store, Writer, Written, add};
use crate::{Batch, KeyRange, Operation, Part, TableError, joined};

/// Operations from which on a batch is written in pieces: fewer keep others waiting for a few hundredths
/// of a second at most.
const LARGE_OPERATIONS: usize = 16 << 10;

/// Operations and bytes of a piece, which takes a few milliseconds. A single value may be longer.
const PIECE_OPERATIONS: usize = 1 << 10;
const PIECE_BYTES: usize = 256 << 10;

/// Buffers that may wait to be written out before another piece is written, how often that is looked at,
/// and how long it is waited for. fjall stops every writer at one more.
const BUFFERS_MAX: usize = 3;
const FLUSH_LOOK: Duration = Duration::from_millis(5);
const FLUSH_MAX: Duration = Duration::from_secs(60);

/// What stands in front of the keys of pieces that were put aside. The number of the batch follows, and
/// that of the piece.
const ASIDE_PREFIX: &[u8] = b"\0large";

/// The number that follows the last piece: all of them were put aside.
const END: u32 = u32::MAX;
/// Where the number of the piece begins in a key.
const PIECE_AT: usize = ASIDE_PREFIX.len() + 8;

/// The parts of the table in which large batches are being written.
#[derive(Default)]
pub(super) struct Hidden {
    parts: RwLock<Parts>,
    /// One of them can be seen again, or never will be. Waited for with the writer's lock.
    changed: Condvar,
    /// The state before the batch that is being written at once. While fjall takes one in, a snapshot may
    /// have a part of it, when a buffer happens to be written out at the same time.
    before: RwLock<Option<Snapshot>>,
}

/// Each begins with another prefix, of which none begins with another one.
#[derive(Clone, Default)]
pub(super) struct Parts(Vec<Arc<Before>>);

struct Before {
    prefix: Bytes,
    state: Snapshot,
}

impl Parts {
    /// The state in which a key is to be read, if not the present one.
    pub(super) fn before(&self, key: &[u8]) -> Option<&Snapshot> {
        let found = self.0.iter().find(|it| key.starts_with(&it.prefix));
        found.map(|it| &it.state)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The range, cut where another state begins, in order.
    pub(super) fn cut<'a>(
        &'a self,
        now: &'a Snapshot,
        range: &KeyRange,
    ) -> Vec<(&'a Snapshot, KeyRange)> {
        let mut cut = Vec::with_capacity(2 * self.0.len() + 1);
        let mut rest = range.clone();
        for part in &self.0 {
            let [before, within, after] = rest.around(&part.prefix);
            cut.extend([(now, before), (&part.state, within)]);
            rest = after;
        }
        cut.push((now, rest));
        cut.retain(|(_, range)| !range.is_empty());
        cut
    }
}

impl Hidden {
    /// The parts as they are. Nothing is hidden or shown while the answer is held.
    pub(super) fn parts(&self) -> RwLockReadGuard<'_, Parts> {
        self.parts.read()
    }

    /// A batch is written at once from now on, until [`written`](Self::written).
    pub(super) fn writes(&self, before: Snapshot) {
        *self.before.write() = Some(before);
    }

    pub(super) fn written(&self) {
        *self.before.write() = None;
    }

    /// A snapshot that has no part of a batch, save for those that are hidden.
    fn snapshot(&self, now: impl FnOnce() -> Snapshot) -> Snapshot {
        // Held while it is made: no batch begins in the meantime.
        let before = self.before.read();
        before.clone().unwrap_or_else(now)
    }

    fn hide(&self, prefix: Bytes, state: Snapshot) {
        let Parts(parts) = &mut *self.parts.write();
        let at = parts.partition_point(|it| it.prefix < prefix);
        parts.insert(at, Arc::new(Before { prefix, state }));
    }

    fn show(&self, prefix: &[u8]) {
        self.parts.write().0.retain(|it| it.prefix != prefix);
    }

    /// Whether keys under the prefix are hidden.
    fn touches(&self, prefix: &[u8]) -> bool {
        let is_near =
            |it: &Arc<Before>| it.prefix.starts_with(prefix) || prefix.starts_with(&it.prefix);
        self.parts.read().0.iter().any(is_near)
    }
}

impl Store {
    /// The state as it is now.
    pub(super) fn state(&self) -> State {
        let hidden = self.hidden.parts();
        State { now: self.hidden.snapshot(|| self.database().snapshot()), hidden: hidden.clone() }
    }

    /// The right to write under a prefix, once no large batch is being written there.
    pub(super) fn writer_under(&self, prefix: &[u8]) -> MutexGuard<'_, Writer> {
        let mut writer = self.writer();
        // Once the table has stopped, what is hidden stays so, and the write is refused.
        while self.hidden.touches(prefix) && !self.guard.has_stopped() {
            self.hidden.changed.wait(&mut writer);
        }
        writer
    }

    /// Writes the large batches that a crash has interrupted.
    pub(super) fn finish_large(&self) -> Result<(), TableError> {
        let aside = self.guard.run(|| {
            let keys = self.keyspace().prefix(ASIDE_PREFIX).map(fjall::Guard::key);
            keys.collect::<fjall::Result<Vec<_>>>()
        })?;
        let mut writer = self.writer();
        for keys in aside.chunk_by(|one, next| one[..PIECE_AT] == next[..PIECE_AT]) {
            let (last, pieces) = keys.split_last().expect("a chunk is not empty");
            let is_whole = last[PIECE_AT..] == END.to_be_bytes();
            for key in pieces.iter().filter(|_| is_whole) {
                let value = self.guard.run(|| self.keyspace().get(key))?;
                let part = value.map(Bytes::from).and_then(decode).ok_or_else(|| {
                    self.guard.corrupt("a piece of a large batch does not decode".to_owned())
                })?;
                self.write(&mut writer, part.operations.len(), |batch, keyspace| {
                    add(part, batch, keyspace, |_, _| {});
                })?;
            }
            self.forget_aside(&mut writer, keys.to_vec())?;
        }
        Ok(())
    }

    /// Removes the pieces of a batch that is written, before anybody else writes to its part of the table.
    fn forget_aside(&self, writer: &mut Writer, keys: Vec<Slice>) -> Result<(), TableError> {
        self.write(writer, keys.len(), |batch, keyspace| {
            keys.into_iter().for_each(|key| batch.remove(keyspace, key));
        })
    }
}

/// Whether a batch is to be written in pieces.
pub(super) fn is_large(batch: &Batch) -> bool {
    batch.len() >= LARGE_OPERATIONS
}

impl FjallTable {
    /// Writes a batch in pieces.
    pub(super) fn write_large(&self, batch: Batch) -> Result<(), TableError> {
        let (store, prefix) = (&self.store, Bytes::copy_from_slice(batch.common_prefix()));
        let mut writer = store.writer_under(&prefix);
        store.hidden.hide(prefix.clone(), store.database().snapshot());
        writer.large += 1;
        let number = writer.large;
        drop(writer);
        let mut hiding = Hiding { store, prefix: &prefix, is_written: false };
        // What is hidden is read past them until all is written.
        self.values.forget(&joined(DATA_PREFIX, &prefix));
        self.write_pieces(number, into_pieces(batch))?;
        hiding.is_written = true;
        Ok(())
    }

    fn write_pieces(&self, number: u64, pieces: Vec<Part>) -> Result<(), TableError> {
        let last = pieces.len() as u32 - 1;
        for (piece, part) in (0..).zip(&pieces) {
            let value = encode(part);
            let (bytes, mut writer) = (value.len(), self.store.writer());
            self.store.write(&mut writer, 2, |batch, keyspace| {
                batch.insert(keyspace, aside_key(number, piece), value);
                if piece == last {
                    batch.insert(keyspace, aside_key(number, END), Bytes::new());
                }
            })?;
            self.let_others_write(writer, bytes)?;
        }
        for part in pieces {
            let (operations, mut written) = (part.operations.len(), Written::default());
            let mut writer = self.store.writer();
            self.store.write(&mut writer, operations, |batch, keyspace| {
                add(part, batch, keyspace, |key, value| written.count(key, value));
            })?;
            self.tidier.note(&written);
            self.let_others_write(writer, written.bytes)?;
        }
        let aside = (0..=last).chain([END]).map(|piece| aside_key(number, piece).into());
        self.store.forget_aside(&mut self.store.writer(), aside.collect())
    }

    /// Hands the table to whoever waits for it, and pauses if merging or writing out falls behind: fjall
    /// would wait for that with the journal in its hands.
    fn let_others_write(
        &self,
        writer: MutexGuard<'_, Writer>,
        bytes: usize,
    ) -> Result<(), TableError> {
        MutexGuard::unlock_fair(writer);
        self.pause(bytes);
        let until = Instant::now() + FLUSH_MAX;
        while self.store.keyspace().sealed_memtable_count() >= BUFFERS_MAX {
            self.store.guard.run_write(|| match Instant::now() < until {
                true => Ok(()),
                false => Err(io::Error::from(io::ErrorKind::TimedOut).into()),
            })?;
            std::thread::sleep(FLUSH_LOOK);
        }
        Ok(())
    }
}

/// A part of the table that is hidden until all of a large batch is written. A batch that was not stops the
/// table; then nobody needs to wait any more.
struct Hiding<'a> {
    store: &'a Store,
    prefix: &'a [u8],
    is_written: bool,
}

impl Drop for Hiding<'_> {
    fn drop(&mut self) {
        let _writer = self.store.writer();
        if self.is_written {
            self.store.hidden.show(self.prefix);
        } else {
            self.store.guard.stop("a large batch was not written to its end".to_owned());
        }
        self.store.hidden.changed.notify_all();
    }
}

/// The parts of a batch, each cut to pieces.
fn into_pieces(batch: Batch) -> Vec<Part> {
    let mut pieces = Vec::new();
    for Part { prefix, operations } in batch.into_parts() {
        let (mut piece, mut bytes) = (Vec::new(), 0);
        for operation in operations {
            bytes += operation.bytes();
            piece.push(operation);
            if piece.len() >= PIECE_OPERATIONS || bytes >= PIECE_BYTES {
                let operations = std::mem::take(&mut piece);
                pieces.push(Part { prefix: prefix.clone(), operations });
                bytes = 0;
            }
        }
        if !piece.is_empty() {
            pieces.push(Part { prefix, operations: piece });
        }
    }
    pieces
}

fn aside_key(number: u64, piece: u32) -> Vec<u8> {
    [ASIDE_PREFIX, &number.to_be_bytes(), &piece.to_be_bytes()].concat()
}

/// What is put aside of a piece, compressed: neighbours have much in common, and it is needed only for a
/// moment. The prefix, then each operation: its key, and the new value or nothing. In front of each stands its
/// length, in front of a value one more than that, and a zero where there is none.
fn encode(part: &Part) -> Vec<u8> {
    let mut out = Vec::with_capacity(2 * PIECE_BYTES);
    let mut put = |bytes: &[u8], more: u32| {
        out.put_u32_le(bytes.len() as u32 + more);
        out.put_slice(bytes);
    };
    put(&part.prefix, 0);
    for operation in &part.operations {
        put(operation.key(), 0);
        match operation {
            Operation::Put { value, .. } => put(value, 1),
            Operation::Delete { .. } => put(&[], 0),
        }
    }
    lz4_flex::block::compress_prepend_size(&out)
}

fn decode(bytes: Bytes) -> Option<Part> {
    let mut bytes = Bytes::from(lz4_flex::block::decompress_size_prepended(&bytes).ok()?);
    let length = |bytes: &mut Bytes| bytes.try_get_u32_le().ok().map(|length| length as usize);
    let take =
        |bytes: &mut Bytes, length: usize| (length <= bytes.len()).then(|| bytes.split_to(length));
    let prefix = length(&mut bytes).and_then(|length| take(&mut bytes, length))?;
    let mut operations = Vec::new();
    while bytes.has_remaining() {
        let key = length(&mut bytes).and_then(|length| take(&mut bytes, length))?;
        operations.push(match length(&mut bytes)? {
            0 => Operation::Delete { key },
            length => Operation::Put { key, value: take(&mut bytes, length - 1)? },
        });
    }
    Some(Part { prefix, operations })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_decode_to_what_they_were_and_nothing_else_decodes() {
        let mut batch = Batch::new();
        batch.put("a", "");
        batch.put("", "value");
        batch.delete("gone");
        let batch = batch.under(b"prefix");
        let part = batch.clone().into_parts().remove(0);
        let bytes = Bytes::from(encode(&part));
        assert_eq!(decode(bytes.clone()), Some(part));
        assert_eq!(decode(bytes.slice(..bytes.len() - 1)), None);
        let cut = lz4_flex::block::compress_prepend_size(&[9, 0, 0, 0]);
        assert_eq!(decode(cut.into()), None);
    }

    #[test]
    fn pieces_are_bounded_and_keep_their_order() {
        let mut batch = Batch::new();
        for number in 0..3 * PIECE_OPERATIONS {
            batch.put(
                number.to_be_bytes().to_vec(),
                vec![0; if number == 5 { PIECE_BYTES } else { 1 }],
            );
        }
        let operations: Vec<_> = batch.operations().collect();
        let pieces = into_pieces(batch);
        assert_eq!(pieces[0].operations.len(), 6, "a long value ends its piece");
        assert!(pieces.iter().all(|piece| piece.operations.len() <= PIECE_OPERATIONS));
        assert!(pieces.into_iter().flat_map(|piece| piece.operations).eq(operations));
    }
}
