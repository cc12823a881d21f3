//! One file (or part of a multipart upload) being written on this node.

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};

use super::{ChunkPool, HeldChunks, PieceWriter};
use crate::api::limits::{FILE_BYTES_MAX, INLINE_BYTES_MAX, PART_BYTES_MAX, PIECE_BYTES_MAX};
use crate::api::{FileInfo, FileWriter, FilesError, FinishOptions, WriteTarget};
use crate::commands::Commands;
use crate::hasher::Hasher;
use crate::namespace::Content;

/// Writes one file.
pub(crate) struct LocalWriter {
    commands: Commands,
    target: WriteTarget,
    hasher: Hasher,
    size: u64,
    /// Bytes that do not fill a piece yet.
    buffer: BytesMut,
    pieces: PieceWriter,
}

impl LocalWriter {
    pub(crate) fn new(
        commands: Commands,
        pool: ChunkPool,
        held: &HeldChunks,
        target: WriteTarget,
    ) -> Self {
        let (hasher, buffer) = (Hasher::new(), BytesMut::new());
        let pieces = PieceWriter::new(pool, held);
        Self { commands, target, hasher, size: 0, buffer, pieces }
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

    /// Has everything on disk, and says where.
    async fn content(&mut self) -> Result<Content, FilesError> {
        let rest = self.buffer.split().freeze();
        let is_file = matches!(self.target, WriteTarget::File { .. });
        let is_whole = rest.len() as u64 == self.size;
        if is_whole && (rest.is_empty() || is_file && rest.len() <= INLINE_BYTES_MAX) {
            return Ok(Content::inline(rest));
        }
        if is_whole {
            self.pieces.submit_small(rest).await?;
        } else if !rest.is_empty() {
            self.pieces.submit(rest).await?;
        }
        let content = self.pieces.settle().await?;
        assert_eq!(content.size(), self.size, "every byte of the file lies in an extent");
        Ok(content)
    }
}

#[async_trait]
impl FileWriter for LocalWriter {
    async fn write(&mut self, mut bytes: Bytes) -> Result<(), FilesError> {
        self.check_size(bytes.len())?;
        while !bytes.is_empty() {
            let piece = bytes.split_to(bytes.len().min(PIECE_BYTES_MAX));
            self.size += piece.len() as u64;
            self.hasher.update(piece.clone()).await?;
            if self.buffer.is_empty() && piece.len() == PIECE_BYTES_MAX {
                self.pieces.submit(piece).await?;
                continue;
            }
            let room = PIECE_BYTES_MAX - self.buffer.len();
            let (now, later) = piece.split_at(piece.len().min(room));
            self.buffer.extend_from_slice(now);
            if self.buffer.len() == PIECE_BYTES_MAX {
                let full = self.buffer.split().freeze();
                self.pieces.submit(full).await?;
                self.buffer.extend_from_slice(later);
            }
        }
        Ok(())
    }

    async fn finish(mut self: Box<Self>, finish: FinishOptions) -> Result<FileInfo, FilesError> {
        let content = self.content().await?;
        let digest = self.hasher.finish().await?;
        let command = self.target.into_command(content, digest, finish)?;
        self.commands.run(&command).await?.into_response()?.try_into()
    }

    async fn abort(self: Box<Self>) {}
}
