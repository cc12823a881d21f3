//! One file (or part of a multipart upload) being written on this node.

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};

use futures::future::BoxFuture;
use onefold_files_client::write::Unconfirmed;
use onefold_files_namespace::WriteTargetExt;

use super::PieceWriter;
use crate::api::limits::{FILE_BYTES_MAX, INLINE_BYTES_MAX, PART_BYTES_MAX, PIECE_BYTES_MAX};
use crate::api::{FileInfo, FileWriter, FilesError, FinishOptions, WriteTarget};
use crate::commands::Commands;
use crate::content::{Content, Extent};
use crate::durations::Timer;
use crate::hasher::{self, Hasher};
use crate::remote::methods::CHECKPOINT_BYTES_MAX;

/// A file that has grown beyond this gets buffers of a whole piece.
const SMALL_BYTES_MAX: u64 = 256 << 10;

/// Writes one file.
pub(crate) struct LocalWriter {
    commands: Commands,
    target: WriteTarget,
    hasher: Hasher,
    /// See [`FileWriter::skip_md5`].
    skips_md5: bool,
    size: u64,
    /// Bytes that do not fill a piece yet.
    buffer: BytesMut,
    pieces: PieceWriter,
    /// Bytes before the last checkpoint.
    checkpointed: u64,
}

impl LocalWriter {
    pub(crate) fn new(commands: Commands, pieces: PieceWriter, target: WriteTarget) -> Self {
        let (hasher, buffer) = (Hasher::new(), BytesMut::new());

        Self {
            commands,
            target,
            hasher,
            skips_md5: false,
            size: 0,
            buffer,
            pieces,
            checkpointed: 0,
        }
    }

    /// Goes on behind the extents that another writer stored and `hasher` has taken in.
    pub(crate) async fn resume(
        &mut self,
        extents: &[Extent],
        hasher: Hasher,
    ) -> Result<(), Unconfirmed> {
        assert_eq!(self.size, 0, "a writer resumes before it writes");
        self.size = extents.iter().map(|extent| u64::from(extent.length)).sum();
        self.checkpointed = self.size;
        self.hasher = hasher;
        self.pieces.adopt(extents).await
    }

    /// Writes, and answers the MD5 state and the content of all that came *before* these bytes, once
    /// that is on disk. The new bytes are still on their way then, so the disks are not left idle.
    /// There is no answer if the earlier bytes do not end where a piece and a stripe do.
    pub(crate) async fn write_after_checkpoint(
        &mut self,
        bytes: Bytes,
    ) -> Result<Option<(Bytes, &Content)>, FilesError> {
        if self.pieces.is_gathering() {
            if self.size - self.checkpointed < CHECKPOINT_BYTES_MAX as u64 {
                return self.write(bytes).await.map(|()| None);
            }
            Box::pin(self.pieces.flush()).await?;
        }
        self.checkpointed = self.size;
        let (size, digest) = (self.size, self.hasher.state().await);
        self.write(bytes).await?;
        let stored = self.pieces.settle_first(size).await?;
        Ok((stored.size() == size).then_some((digest, stored)))
    }

    fn check_size(&self, more: usize) -> Result<(), FilesError> {
        let (what, maximum) = match self.target {
            WriteTarget::File { .. } | WriteTarget::Record { .. } => ("the file", FILE_BYTES_MAX),
            WriteTarget::Part { .. } => ("the part", PART_BYTES_MAX),
        };
        let bytes = self.size + more as u64;
        if bytes <= maximum {
            return Ok(());
        }
        Err(FilesError::TooLarge { what: what.to_owned(), bytes, maximum })
    }

    fn gather(&mut self, bytes: &[u8]) {
        // Growing by doubling would copy each piece of a large file once more, and end with up to twice its size.
        if self.size > SMALL_BYTES_MAX && !bytes.is_empty() {
            self.buffer.reserve(PIECE_BYTES_MAX - self.buffer.len());
        }
        self.buffer.extend_from_slice(bytes);
    }

    fn submit(&mut self, piece: Bytes) -> BoxFuture<'_, Result<(), FilesError>> {
        Box::pin(self.pieces.submit(piece))
    }

    /// Has everything on disk, and says where.
    fn content(&mut self) -> BoxFuture<'_, Result<Content, FilesError>> {
        Box::pin(async move {
            let rest = self.buffer.split().freeze();
            let is_file = matches!(self.target, WriteTarget::File { .. });
            let is_whole = rest.len() as u64 == self.size;
            if is_whole && (rest.is_empty() || is_file && rest.len() <= INLINE_BYTES_MAX) {
                return Ok(Content::inline(rest));
            }
            if is_whole {
                self.pieces.submit_small(rest).await?;
            } else if !rest.is_empty() {
                self.submit(rest).await?;
            }
            let content = self.pieces.settle().await?;
            assert_eq!(content.size(), self.size, "every byte of the file lies in an extent");
            Ok(content)
        })
    }
}

#[async_trait]
impl FileWriter for LocalWriter {
    async fn write(&mut self, mut bytes: Bytes) -> Result<(), FilesError> {
        self.check_size(bytes.len())?;
        while !bytes.is_empty() {
            let piece = bytes.split_to(bytes.len().min(PIECE_BYTES_MAX));
            self.size += piece.len() as u64;
            if !self.skips_md5 {
                self.hasher.update(piece.clone()).await;
            }
            if self.buffer.is_empty() && piece.len() == PIECE_BYTES_MAX {
                self.submit(piece).await?;
                continue;
            }
            let room = PIECE_BYTES_MAX - self.buffer.len();
            let (now, later) = piece.split_at(piece.len().min(room));
            self.gather(now);
            if self.buffer.len() == PIECE_BYTES_MAX {
                let full = self.buffer.split().freeze();
                self.submit(full).await?;
                self.gather(later);
            }
        }
        Ok(())
    }

    async fn finish(mut self: Box<Self>, finish: FinishOptions) -> Result<FileInfo, FilesError> {
        if self.skips_md5 && (finish.etag.is_none() || finish.expected_md5.is_some()) {
            return Err(hasher::skipped());
        }
        let commands = self.commands.clone();
        let _timer = Timer::start(&commands.histograms().writes);
        let mut hasher = std::mem::take(&mut self.hasher);
        let (content, digest) = futures::join!(self.content(), hasher.finish());
        let command = self.target.into_command(content?, digest, finish)?;
        commands.run(&command).await?.into_response()?.try_into()
    }

    fn skip_md5(&mut self) {
        self.skips_md5 = true;
    }

    async fn abort(self: Box<Self>) {}
}
