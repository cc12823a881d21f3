//! The streams of a file's bytes, which encryption wraps and the API hands out.

use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use onefold_files_api::{FileInfo, FilesError, FinishOptions};

/// Pieces of a file in order, each at most [`PIECE_BYTES_MAX`](super::limits::PIECE_BYTES_MAX) and
/// verified. After an error the stream ends.
pub type ByteStream = BoxStream<'static, Result<Bytes, FilesError>>;

/// A file (or part of a multipart upload) being written. Dropping it is aborting it.
#[async_trait]
pub trait FileWriter: Send {
    /// Appends bytes, as many as one likes; waits when storage is slower than the caller. After an
    /// error the writer can only be aborted.
    ///
    /// # Errors
    /// `TooLarge`, `Unavailable`, `NoSpace`.
    async fn write(&mut self, bytes: Bytes) -> Result<(), FilesError>;

    /// Makes the file visible with everything written, atomically and durably.
    ///
    /// # Errors
    /// `PreconditionFailed`, `BadDigest`, `NoSuchUpload`, `NoSuchBucket`, and those of `write`.
    /// After an error nothing is visible, but for `Unknown`, when it may be.
    async fn finish(self: Box<Self>, options: FinishOptions) -> Result<FileInfo, FilesError>;

    /// Promises that [`finish`](Self::finish) will get an `etag` and no `expected_md5`, so the writer need not
    /// compute the MD5 of its bytes. If the promise is broken, `finish` may fail with `Internal`.
    fn skip_md5(&mut self) {}

    /// Gives up: nothing of it was visible, and its bytes become garbage.
    async fn abort(self: Box<Self>);
}

/// Where a [`FileReader`](crate::FileReader) gets its bytes from.
pub trait RangeSource: Send + Sync {
    /// The bytes of the range, which lies within the file.
    fn read(&self, range: Range<u64>) -> ByteStream;
}
