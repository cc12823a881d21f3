//! What a replica's file holds durably, and the writes that change it. Whoever has the file
//! carries them out.
//!
//! Each change writes the slot that is not the newest, and counts when all of it is durable. A write
//! that fails leaves the state before it: nothing of that was written over, and the next change
//! takes the place of the failed one.
//!
//! A last append that does not match its checksums was torn by a crash, or acknowledged and damaged later. Only the
//! namespace knows which. The append is *in doubt* until the seal: it does not count, but nothing of it is given up.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::limits::PIECE_BYTES_MAX;
use onefold_types::limits::{CHUNK_BLOCK_BYTES, CHUNK_BYTES_MAX};
use onefold_types::{ChunkId, ChunkVersion, ClusterId};

use super::error::ChunkError;
use super::format::{self, BLOCK, Crc32c, DATA_AT, Slot, TABLE_AT};
use super::medium::{Identity, Medium};
use super::replica::Summary;

/// The durable state of a replica's file.
#[derive(Clone)]
pub struct Image {
    slot: Slot,
    /// Checksums of the full blocks.
    table: Vec<u32>,
    /// The chunk to which its slots bind those checksums.
    chunk: Option<ChunkId>,
    crc32c: Crc32c,
    /// The sequence of the last slot that was written or begun: beyond the durable one's after a
    /// write has failed.
    begun: u64,
    /// The state with the last append, while that is in doubt.
    in_doubt: Option<Box<Image>>,
    /// The other slot of a damaged replica. Its checksum verifies the start of a block whose rest is damaged.
    earlier: Option<Slot>,
}

/// Writes that make a file another image once all of them are durable.
pub struct Change {
    /// Where in the file, and what. Data comes first, each piece behind the one before.
    pub writes: Vec<(u64, Bytes)>,
    /// What the file is then.
    pub next: Image,
}

impl Image {
    /// An empty replica, as releases up to 0.3.0 write it unless it is [bound](Self::bound_to).
    pub fn new(version: ChunkVersion, crc32c: Crc32c) -> Self {
        let (length, tail_crc, sealed, damaged) = (0, 0, false, false);
        let slot = Slot { sequence: 1, version, length, tail_crc, sealed, damaged, binding: None };
        Self {
            slot,
            table: Vec::new(),
            chunk: None,
            crc32c,
            begun: slot.sequence,
            in_doubt: None,
            earlier: None,
        }
    }

    /// The same, with changes that are refused in the file of any other chunk.
    #[must_use]
    pub fn bound_to(self, chunk: ChunkId) -> Self {
        Self { chunk: Some(chunk), ..self }
    }

    /// The first bytes of the file of an empty replica, up to where its data starts.
    pub fn header(&self, chunk: ChunkId, cluster: ClusterId) -> Vec<u8> {
        let mut header = vec![0; DATA_AT as usize];
        let identity = format::encode_identity(chunk, cluster, self.crc32c);
        header[..identity.len()].copy_from_slice(&identity);
        let (at, slot) = (self.slot.at() as usize, self.slot.encode(self.crc32c));
        header[at..at + slot.len()].copy_from_slice(&slot);
        header
    }

    /// Whether a file that starts with `header` is surely the same on disk as in memory: it is
    /// sealed, and nothing is left behind its end, which is cut off only once the seal is durable.
    pub fn is_settled(header: &[u8], file_bytes: u64, crc32c: Crc32c) -> bool {
        let newest = format::slots(header, crc32c).into_iter().next();
        newest.is_some_and(|slot| slot.sealed && file_bytes <= DATA_AT + slot.length)
    }

    /// The state in which the last process left a file that starts with `header`.
    ///
    /// The newest slot counts if the bytes that were written with it are there: slot and data went
    /// to disk in one sync, and a crash may have kept the slot alone. The older slot's bytes were
    /// durable before the newer one was written. If they do not match either, the replica is damaged, and
    /// still gives its other blocks.
    ///
    /// # Errors
    /// When no slot matches its checksums, or the file cannot be read.
    pub fn recover<M: Medium>(file: &M, header: &[u8]) -> Result<Self, ChunkError> {
        let slots = format::slots(header, M::CRC32C);
        let Some(&newest_slot) = slots.first() else {
            return Err(file.corrupt("neither of its two slots matches its checksum"));
        };
        let older_slot = slots.get(1).copied();
        let image_of = |slot: Slot| Self {
            slot,
            table: format::table(header, slot.length),
            chunk: format::chunk_in(header),
            crc32c: M::CRC32C,
            begun: newest_slot.sequence,
            in_doubt: None,
            earlier: None,
        };
        let mut newest = image_of(newest_slot);
        if !newest.is_intact_from(file, older_slot.unwrap_or(newest_slot).length)? {
            if let Some(mut older) = older_slot.map(image_of)
                && older.is_intact_from(file, older.slot.length)?
            {
                older.check_binding(file)?;
                older.slot.version = newest_slot.version;
                older.slot.damaged = newest_slot.damaged;
                older.in_doubt = newest.check_binding(file).is_ok().then(|| Box::new(newest));
                return Ok(older);
            }
            newest.slot.damaged = true;
        }
        newest.earlier = older_slot.filter(|_| newest.slot.damaged);
        newest.check_binding(file)?;
        Ok(newest)
    }

    fn binding(&self, table: &[u32]) -> Option<u32> {
        self.chunk.map(|chunk| format::binding(chunk, table, self.slot.tail_crc, self.crc32c))
    }

    /// Refuses blocks that match their checksums, but were written for another chunk or another offset.
    fn check_binding(&self, file: &impl Medium) -> Result<(), ChunkError> {
        if self.slot.binding.is_none() || self.slot.binding == self.binding(&self.table) {
            return Ok(());
        }
        // If only the table is damaged, that costs the blocks of its wrong entries and not the whole replica.
        let block_crc = |block| {
            let data = file.read(DATA_AT + block * CHUNK_BLOCK_BYTES, BLOCK)?;
            Ok((self.crc32c)(0, &data))
        };
        let found: Result<Vec<u32>, ChunkError> =
            (0..self.table.len() as u64).map(block_crc).collect();
        if self.slot.binding == self.binding(&found?) {
            return Ok(());
        }
        Err(file.corrupt("its blocks were written for another chunk, or in another order"))
    }

    /// Whether the blocks from the one that holds `from` to the end match their checksums.
    fn is_intact_from(&self, file: &impl Medium, from: u64) -> Result<bool, ChunkError> {
        // A sealed replica's bytes were durable before they were sealed.
        if self.slot.sealed {
            return Ok(true);
        }
        let length = self.slot.length;
        let first = from.min(length) / CHUNK_BLOCK_BYTES * CHUNK_BLOCK_BYTES;
        for at in (first..length).step_by(PIECE_BYTES_MAX) {
            match self.read(file, at, PIECE_BYTES_MAX.min((length - at) as usize)) {
                Ok(_) => {}
                Err(ChunkError::Corrupt { .. }) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    /// What the replica has.
    pub fn summary(&self) -> Summary {
        let Slot { version, length, sealed, damaged, .. } = self.slot;
        Summary { version, length, sealed, damaged }
    }

    /// Whether a write has failed since the state became what it is.
    pub fn has_failed(&self) -> bool {
        self.begun > self.slot.sequence
    }

    /// A change did not become durable, or not all of it.
    pub fn failed(&mut self, change: &Change) {
        self.begun = change.next.begun;
    }

    /// The state after the next write. Its slot never lies where the durable one does, so that
    /// this one is still there if the write is torn.
    fn next(&self) -> Self {
        let mut next = Self { in_doubt: None, ..self.clone() };
        next.slot.sequence = self.begun + if self.has_failed() { 2 } else { 1 };
        next.begun = next.slot.sequence;
        next
    }

    /// The pieces behind each other at the end of the data; `None` when they do not fit.
    pub fn append(&self, pieces: &[Bytes]) -> Option<Change> {
        assert!(!self.slot.sealed, "nothing is appended to a sealed replica");
        let bytes: u64 = pieces.iter().map(|piece| piece.len() as u64).sum();
        if self.slot.length + bytes > CHUNK_BYTES_MAX {
            return None;
        }
        let mut next = self.next();
        let mut writes = Vec::with_capacity(pieces.len() + 2);
        for piece in pieces {
            writes.push((DATA_AT + next.slot.length, piece.clone()));
            next.extend(piece);
        }
        let full_before = self.table.len();
        if next.table.len() > full_before {
            let entries = next.table[full_before..].iter().flat_map(|crc| crc.to_le_bytes());
            writes.push((TABLE_AT + 4 * full_before as u64, entries.collect()));
        }
        Some(next.written(writes))
    }

    /// Records a version, unless it is not newer.
    pub fn fence(&self, version: ChunkVersion) -> Option<Change> {
        if version <= self.slot.version {
            return None;
        }
        Some(self.amend(|slot| slot.version = version))
    }

    /// Changes the version or a flag. An append in doubt stays so: its slot is written again, in its own place.
    fn amend(&self, edit: impl Fn(&mut Slot)) -> Change {
        let mut next = self.next();
        let Some(mut in_doubt) = self.in_doubt.clone() else {
            edit(&mut next.slot);
            return next.written(Vec::new());
        };
        in_doubt.slot.sequence = next.begun;
        next.slot = self.slot;
        edit(&mut in_doubt.slot);
        edit(&mut next.slot);
        let writes = vec![(in_doubt.slot.at(), in_doubt.slot.encode(self.crc32c).into())];
        next.in_doubt = Some(in_doubt);
        Change { writes, next }
    }

    /// Whether the last append does not match its checksums, and no seal has decided on it yet.
    pub fn has_append_in_doubt(&self) -> bool {
        self.in_doubt.is_some()
    }

    /// The state with the append in doubt, if `end` lies within that append.
    fn in_doubt_at(&self, end: u64) -> Option<&Self> {
        let in_doubt = self.in_doubt.as_deref()?;
        (self.slot.length < end && end <= in_doubt.slot.length).then_some(in_doubt)
    }

    /// Ends the chunk at a length. If that lies within the append in doubt, the append was acknowledged, and the
    /// replica is damaged.
    pub(super) fn plan_seal(
        &self,
        file: &impl Medium,
        version: ChunkVersion,
        length: u64,
    ) -> Result<Change, ChunkError> {
        let Some(in_doubt) = self.in_doubt_at(length) else {
            return Ok(self.seal(version, length, &self.tail(file, length)?));
        };
        let tail_crc = if length == in_doubt.slot.length {
            in_doubt.slot.tail_crc
        } else {
            (self.crc32c)(0, &in_doubt.tail(file, length)?)
        };
        let mut next = self.next();
        next.table.clone_from(&in_doubt.table);
        next.slot.damaged = true;
        next.earlier = Some(self.slot);
        Ok(next.sealed(version, length, tail_crc))
    }

    /// Whether the chunk ends at this length here, under this version or a newer one.
    pub fn is_sealed_at(&self, version: ChunkVersion, length: u64) -> bool {
        self.slot.sealed && self.slot.length == length && self.slot.version >= version
    }

    /// Ends the chunk at a length that is durable; `tail` are the bytes of its last block, if that is
    /// not full.
    pub fn seal(&self, version: ChunkVersion, length: u64, tail: &[u8]) -> Change {
        assert!(length <= self.slot.length, "a replica is sealed at a length that it has");
        assert_eq!(tail.len() as u64, length % CHUNK_BLOCK_BYTES, "the tail is the last block's");
        self.next().sealed(version, length, (self.crc32c)(0, tail))
    }

    fn sealed(mut self, version: ChunkVersion, length: u64, tail_crc: u32) -> Change {
        self.table.truncate((length / CHUNK_BLOCK_BYTES) as usize);
        self.slot.tail_crc = tail_crc;
        self.slot.length = length;
        self.slot.version = self.slot.version.max(version);
        self.slot.sealed = true;
        self.written(Vec::new())
    }

    /// Remembers that a checksum did not match, unless that is known.
    pub fn damage(&self) -> Option<Change> {
        if self.slot.damaged {
            return None;
        }
        Some(self.amend(|slot| slot.damaged = true))
    }

    fn written(mut self, mut writes: Vec<(u64, Bytes)>) -> Change {
        self.slot.binding = self.binding(&self.table);
        writes.push((self.slot.at(), self.slot.encode(self.crc32c).into()));
        Change { writes, next: self }
    }

    /// Reads durable bytes and verifies every block that they touch.
    ///
    /// # Errors
    /// When they reach beyond what is durable, cannot be read, or do not match their checksums.
    pub fn read(
        &self,
        file: &impl Medium,
        offset: u64,
        length: usize,
    ) -> Result<Bytes, ChunkError> {
        self.read_with(file, offset, length, |at, length| file.read(at, length).map(Bytes::from))
    }

    /// As [`read`](Self::read), with `read_blocks` in the place of [`Medium::read`].
    ///
    /// # Errors
    /// Those of [`read`](Self::read).
    pub fn read_with(
        &self,
        file: &impl Medium,
        offset: u64,
        length: usize,
        read_blocks: impl FnOnce(u64, usize) -> Result<Bytes, ChunkError>,
    ) -> Result<Bytes, ChunkError> {
        let end = offset + length as u64;
        if end > self.slot.length {
            if let Some(in_doubt) = self.in_doubt_at(end) {
                return in_doubt.read_with(file, offset, length, read_blocks);
            }
            let Identity { chunk, node, .. } = file.identity();
            return Err(ChunkError::OutOfRange {
                chunk,
                node,
                length: self.slot.length,
                asked: end,
            });
        }
        if length == 0 {
            return Ok(Bytes::new());
        }
        let from = offset / CHUNK_BLOCK_BYTES * CHUNK_BLOCK_BYTES;
        let to = end.next_multiple_of(CHUNK_BLOCK_BYTES).min(self.slot.length);
        let bytes = read_blocks(DATA_AT + from, (to - from) as usize)?;
        assert_eq!(bytes.len() as u64, to - from, "whole blocks are compared");
        for (block, data) in (from as usize / BLOCK..).zip(bytes.chunks(BLOCK)) {
            let expected = self.table.get(block).copied().unwrap_or(self.slot.tail_crc);
            let found = (self.crc32c)(0, data);
            if found != expected && !self.is_start_intact(block, data, end) {
                let reason =
                    format!("block {block} has CRC32C {found:08x} instead of {expected:08x}");
                return Err(file.corrupt(&reason));
            }
        }
        let start = (offset - from) as usize;
        Ok(bytes.slice(start..start + length))
    }

    /// Whether the earlier slot verifies a damaged block as far as `end`.
    fn is_start_intact(&self, block: usize, data: &[u8], end: u64) -> bool {
        let Some(earlier) = self.earlier else { return false };
        let length = earlier.length as usize;
        let Some(start) = data.get(..length % BLOCK) else { return false };
        end <= earlier.length
            && block == length / BLOCK
            && (self.crc32c)(0, start) == earlier.tail_crc
    }

    /// One checksum of the first `length` bytes: that of the checksums of their blocks.
    ///
    /// # Errors
    /// When they are not all there, or a last block that is not full cannot be read.
    pub fn checksum(&self, file: &impl Medium, length: u64) -> Result<u32, ChunkError> {
        if let Some(in_doubt) = self.in_doubt_at(length) {
            return in_doubt.checksum(file, length);
        }
        let tail_crc = (self.crc32c)(0, &self.tail(file, length)?);
        Ok(self.checksum_with(length, tail_crc))
    }

    /// The same without a read, if the replica ends there.
    pub fn known_checksum(&self, length: u64) -> Option<u32> {
        (length == self.slot.length).then(|| self.checksum_with(length, self.slot.tail_crc))
    }

    fn checksum_with(&self, length: u64, tail_crc: u32) -> u32 {
        let blocks = self.table[..(length / CHUNK_BLOCK_BYTES) as usize].iter().chain([&tail_crc]);
        (self.crc32c)(0, &Vec::from_iter(blocks.flat_map(|crc| crc.to_le_bytes())))
    }

    /// Takes bytes into length and checksums.
    fn extend(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let in_block = (self.slot.length % CHUNK_BLOCK_BYTES) as usize;
            let (now, rest) = bytes.split_at(bytes.len().min(BLOCK - in_block));
            self.slot.tail_crc = (self.crc32c)(self.slot.tail_crc, now);
            self.slot.length += now.len() as u64;
            if in_block + now.len() == BLOCK {
                self.table.push(core::mem::take(&mut self.slot.tail_crc));
            }
            bytes = rest;
        }
    }
}
