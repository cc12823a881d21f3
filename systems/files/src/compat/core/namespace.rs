//! Commands to the state machine [`Namespace`](crate::Namespace), and reads of its state.

use bytes::Bytes;
use onefold_files_namespace::{Command, Query, Reply, decode_answer};
use onefold_types::{ChunkId, ChunkVersion, NodeId, Term, Timestamp};

use crate::{
    ChunkRecord, Condition, Content, CopyOptions, CreateOptions, Extent, FilePath, FilesError,
    Removal,
};

/// Most chunks that one command names.
pub const COMMAND_CHUNKS_MAX: usize = onefold_files_namespace::COMMAND_CHUNKS_MAX;

/// What a command answers when it was carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// To a command about one chunk.
    Chunk {
        /// The chunk.
        chunk: ChunkId,
        /// What is known of it now.
        record: Option<ChunkRecord>,
    },
    /// To [`collect`]: the chunks that are gone, and where their replicas were.
    Collected(Vec<(ChunkId, Vec<NodeId>)>),
    /// To another command.
    Done,
}

/// Reads what a command was answered.
///
/// # Errors
/// Why it was not carried out.
pub fn answer(bytes: &[u8]) -> Result<Answer, FilesError> {
    Ok(match decode_answer(bytes)? {
        Reply::Chunk { chunk, record, .. } => Answer::Chunk { chunk, record },
        Reply::Collected(chunks) => Answer::Collected(chunks),
        _ => Answer::Done,
    })
}

/// Creates a bucket.
pub fn create_bucket(bucket: &str) -> Bytes {
    Command::CreateBucket { bucket: bucket.to_owned() }.encode()
}

/// Makes a file visible.
pub fn put_file(path: &FilePath, content: Content, etag: String) -> Bytes {
    let (bucket, key) = (path.bucket().to_owned(), path.key().to_owned());
    let options = CreateOptions::default();
    Command::PutFile { bucket, key, content, etag, options }.encode()
}

/// Puts one record at the end of a file.
pub fn append(path: &FilePath, extents: Vec<Extent>) -> Bytes {
    let (bucket, key) = (path.bucket().to_owned(), path.key().to_owned());
    let lengths = vec![extents.iter().map(|extent| u64::from(extent.length)).sum()];
    let (options, offset) = (CreateOptions::default(), None);
    Command::Append { bucket, key, extents, lengths, options, offset }.encode()
}

/// Removes a file for good.
pub fn remove(path: &FilePath) -> Bytes {
    let (bucket, keys) = (path.bucket().to_owned(), vec![path.key().to_owned()]);
    Command::Remove { bucket, keys, removal: Removal::Final }.encode()
}

/// Moves a file, in the place of another one if there is any.
pub fn rename(from: &FilePath, to: &FilePath) -> Bytes {
    let (from, to) = (from.clone(), to.clone());
    Command::Rename { from, to, condition: Condition::Always }.encode()
}

/// Makes a file that refers to the same bytes.
pub fn copy(from: &FilePath, to: &FilePath) -> Bytes {
    let (from, to) = (from.clone(), to.clone());
    Command::Copy { from, to, options: CopyOptions::default() }.encode()
}

/// A new open chunk on these nodes, the first of which is the primary.
pub fn allocate(replicas: Vec<NodeId>, writer: NodeId) -> Bytes {
    Command::Allocate { replicas, writer }.encode()
}

/// Fences an open chunk.
pub fn begin_seal(chunk: ChunkId) -> Bytes {
    Command::BeginSeal { chunk }.encode()
}

/// Ends the sealing that raised the version to `version`.
pub fn finish_seal(
    chunk: ChunkId,
    version: ChunkVersion,
    length: u64,
    survivors: Vec<NodeId>,
) -> Bytes {
    Command::FinishSeal { chunk, version, length, survivors }.encode()
}

/// The leader of `term` has had a whole replica of a sealed chunk made on `node`; `instead_of` is
/// forgotten.
pub fn add_replica(
    term: u64,
    chunk: ChunkId,
    version: ChunkVersion,
    node: NodeId,
    instead_of: Option<NodeId>,
) -> Bytes {
    decision(term, Command::AddReplica { chunk, version, node, instead_of })
}

/// The leader of `term` needs the replica on `node` of a sealed chunk no more.
pub fn drop_replica(term: u64, chunk: ChunkId, version: ChunkVersion, node: NodeId) -> Bytes {
    decision(term, Command::DropReplica { chunk, version, node })
}

fn decision(term: u64, command: Command) -> Bytes {
    Command::Decision { term: Term(term), command: Box::new(command) }.encode()
}

/// A writer still needs these chunks.
pub fn touch(chunks: Vec<ChunkId>) -> Bytes {
    Command::Touch { chunks }.encode()
}

/// Forgets chunks that are without references for longer than this.
pub fn collect(grace_ms: u64) -> Bytes {
    Command::Collect { grace_ms, limit: COMMAND_CHUNKS_MAX as u32 }.encode()
}

/// Reads of one state of the namespace.
pub struct View<'a>(pub &'a dyn onefold_table::View);

impl View<'_> {
    /// What is known of a chunk.
    ///
    /// # Errors
    /// When the table fails, as with all reads.
    pub fn chunk(&self, chunk: ChunkId) -> Result<Option<ChunkRecord>, FilesError> {
        Query(self.0).chunk(chunk)
    }

    /// Chunks that are not sealed, after a chunk.
    ///
    /// # Errors
    /// When the table fails.
    pub fn open_chunks(
        &self,
        after: Option<ChunkId>,
        limit: usize,
    ) -> Result<Vec<ChunkId>, FilesError> {
        Query(self.0).open_chunks(after, limit)
    }

    /// Chunks with a replica on the node, after a chunk.
    ///
    /// # Errors
    /// When the table fails.
    pub fn chunks_on(
        &self,
        node: NodeId,
        after: Option<ChunkId>,
        limit: usize,
    ) -> Result<Vec<ChunkId>, FilesError> {
        Query(self.0).chunks_on(node, after, limit)
    }

    /// Sealed chunks with this number of replicas, fewer than wanted, after a chunk.
    ///
    /// # Errors
    /// When the table fails.
    pub fn chunks_wanting(
        &self,
        replicas: usize,
        after: Option<ChunkId>,
        limit: usize,
    ) -> Result<Vec<ChunkId>, FilesError> {
        Query(self.0).under_replicated_chunks(replicas, after, limit)
    }

    /// Whether a chunk has been without references since before this time.
    ///
    /// # Errors
    /// When the table fails.
    pub fn has_garbage(&self, due: Timestamp) -> Result<bool, FilesError> {
        Query(self.0).has_garbage(due)
    }

    /// All files of a bucket and where their bytes are, by key.
    ///
    /// # Errors
    /// When there is no such bucket, or the table fails.
    pub fn files(&self, bucket: &str) -> Result<Vec<(String, Content)>, FilesError> {
        let files = Query(self.0).files_under(bucket, "", None, usize::MAX)?;
        Ok(files.into_iter().map(|(key, file)| (key, file.content)).collect())
    }

    /// Where a file's bytes are, if there is one.
    ///
    /// # Errors
    /// When there is no such bucket, or the table fails.
    pub fn file(&self, path: &FilePath) -> Result<Option<Content>, FilesError> {
        let found = Query(self.0).find_file(path.bucket(), path.key())?;
        Ok(found.map(|file| file.content))
    }

    /// How many chunks there are, the bytes of those in use, and of the others.
    ///
    /// # Errors
    /// When the table fails.
    pub fn chunk_totals(&self) -> Result<(u64, u64, u64), FilesError> {
        let counters = Query(self.0).counters()?;
        Ok((counters.chunks, counters.live_bytes, counters.garbage_bytes))
    }
}
