//! The durable state of a replica's file, read through a closure.

use std::cell::RefCell;

use bytes::Bytes;
use onefold_files_chunkserver::{
    self as today, ChunkError, Crc32c, DATA_AT, Identity, Medium, Summary,
};
use onefold_types::limits::CHUNK_BLOCK_BYTES;
use onefold_types::{ChunkId, ChunkVersion, ClusterId, NodeId};

use crate::chunk::CRC32C;

/// The durable state of a replica's file.
#[derive(Clone)]
pub struct Image(today::Image);

/// Writes that make a file another image once all of them are durable.
pub struct Change {
    /// Where in the file, and what.
    pub writes: Vec<(u64, Bytes)>,
    /// What the file is then.
    pub next: Image,
}

/// Data to be read in whole blocks, with their checksums.
pub struct Blocks {
    /// Where the first block starts in the data.
    pub from: u64,
    /// Where the last one ends.
    pub to: u64,
    image: today::Image,
}

/// Why a file's state cannot be told.
pub enum Unreadable<E> {
    /// Checksums do not match, or bytes are missing.
    Corrupt(String),
    /// The file cannot be read.
    Failed(E),
}

fn change(change: today::Change) -> Change {
    Change { writes: change.writes, next: Image(change.next) }
}

impl Image {
    /// An empty replica.
    pub fn new(version: ChunkVersion) -> Self {
        Self(today::Image::new(version, CRC32C))
    }

    /// The first bytes of the file of an empty replica, up to where its data starts.
    pub fn header(&self, chunk: ChunkId, cluster: ClusterId) -> Vec<u8> {
        self.0.header(chunk, cluster)
    }

    /// Whether a file that starts with `header` is sealed, and has nothing behind its end.
    pub fn is_settled(header: &[u8], file_bytes: u64) -> bool {
        today::Image::is_settled(header, file_bytes, CRC32C)
    }

    /// The state in which the last process left a file that starts with `header`; `read` gives data.
    ///
    /// # Errors
    /// When no state matches its checksums, or `read` fails.
    pub fn recover<E>(
        header: &[u8],
        mut read: impl FnMut(u64, usize) -> Result<Vec<u8>, Unreadable<E>>,
    ) -> Result<Self, Unreadable<E>> {
        let mut failure = None;
        let mut read = |at, length| {
            read(at, length).map_err(|error| match error {
                Unreadable::Corrupt(reason) => corrupt(reason),
                Unreadable::Failed(error) => {
                    failure = Some(error);
                    // Any error but `Corrupt` ends the recovery; the caller gets its own back.
                    ChunkError::Full { chunk: UNNAMED.chunk }
                }
            })
        };
        let recovered = today::Image::recover(&Data(RefCell::new(&mut read)), header);
        recovered.map(Self).map_err(|error| match failure {
            Some(failure) => Unreadable::Failed(failure),
            None => Unreadable::Corrupt(reason(error)),
        })
    }

    /// What the replica has.
    pub fn summary(&self) -> Summary {
        self.0.summary()
    }

    /// Whether a write has failed since the state became what it is.
    pub fn has_failed(&self) -> bool {
        self.0.has_failed()
    }

    /// A change did not become durable, or not all of it.
    pub fn failed(&mut self, change: &Change) {
        self.0.failed(&today::Change { writes: Vec::new(), next: change.next.0.clone() });
    }

    /// The pieces behind each other at the end of the data; `None` when they do not fit.
    pub fn append(&self, pieces: &[Bytes]) -> Option<Change> {
        self.0.append(pieces).map(change)
    }

    /// Records a version, unless it is not newer.
    pub fn fence(&self, version: ChunkVersion) -> Option<Change> {
        self.0.fence(version).map(change)
    }

    /// Whether the chunk ends at this length here, under this version or a newer one.
    pub fn is_sealed_at(&self, version: ChunkVersion, length: u64) -> bool {
        self.0.is_sealed_at(version, length)
    }

    /// Ends the chunk at a durable length; `tail` are the bytes of its last block, if that is not full.
    pub fn seal(&self, version: ChunkVersion, length: u64, tail: &[u8]) -> Change {
        change(self.0.seal(version, length, tail))
    }

    /// Records that a checksum did not match, unless that is known.
    pub fn damage(&self) -> Option<Change> {
        self.0.damage().map(change)
    }

    /// The blocks that a range touches; `None` when it reaches beyond what is durable.
    pub fn blocks(&self, offset: u64, length: u64) -> Option<Blocks> {
        let (end, durable) = (offset + length, self.summary().length);
        (end <= durable).then(|| Blocks {
            from: offset - offset % CHUNK_BLOCK_BYTES,
            to: end.next_multiple_of(CHUNK_BLOCK_BYTES).min(durable),
            image: self.0.clone(),
        })
    }
}

impl Blocks {
    /// Compares what was read from `from` to `to` with the checksums.
    ///
    /// # Errors
    /// Names the first block that differs.
    pub fn verify(&self, bytes: &[u8]) -> Result<(), String> {
        assert_eq!(bytes.len() as u64, self.to - self.from, "whole blocks are compared");
        let mut read = |_, _| Ok(bytes.to_vec());
        let verified = self.image.read(&Data(RefCell::new(&mut read)), self.from, bytes.len());
        verified.map(drop).map_err(reason)
    }
}

/// Errors of this interface name no chunk and no node.
const UNNAMED: Identity = Identity { chunk: ChunkId(0), cluster: ClusterId(0), node: NodeId(0) };

fn corrupt(reason: String) -> ChunkError {
    ChunkError::Corrupt { chunk: UNNAMED.chunk, node: UNNAMED.node, reason }
}

fn reason(error: ChunkError) -> String {
    match error {
        ChunkError::Corrupt { reason, .. } => reason,
        other => other.to_string(),
    }
}

type Read<'a> = dyn FnMut(u64, usize) -> Result<Vec<u8>, ChunkError> + 'a;

/// A replica's data without its header, and without a cache.
struct Data<'a>(RefCell<&'a mut Read<'a>>);

impl Medium for Data<'_> {
    const CRC32C: Crc32c = CRC32C;

    fn identity(&self) -> Identity {
        UNNAMED
    }

    fn name(&self) -> String {
        String::new()
    }

    fn read(&self, at: u64, length: usize) -> Result<Vec<u8>, ChunkError> {
        self.0.borrow_mut()(at - DATA_AT, length)
    }

    fn flush(&mut self) {}

    fn forget(&mut self, _: u64, _: u64) {}

    fn corrupt(&self, reason: &str) -> ChunkError {
        corrupt(reason.to_owned())
    }
}
