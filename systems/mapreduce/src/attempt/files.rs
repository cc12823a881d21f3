//! The files of a job as a task sees them: plain, blocking, and the same in a cluster and locally.

use std::ops::Range;

use bytes::Bytes;

use super::error::TaskError;
use crate::api::FileRange;

/// Where a task reads its input and writes its output.
pub(crate) trait TaskFiles: Send + Sync {
    /// Opens the file of a range, which must still have the range's ETag.
    fn open(&self, range: &FileRange) -> Result<Box<dyn InputFile>, TaskError>;

    /// Opens a file as it is now, if it exists. Nobody's rights are checked.
    fn open_path(&self, path: &str) -> Result<Option<Box<dyn InputFile>>, TaskError>;

    /// Fails unless the job's owner may read a file that the job does not name.
    fn authorize_read(&self, _path: &str) -> Result<(), TaskError> {
        Ok(())
    }

    /// The path of a name in the folder where the job's attempts write.
    fn temporary(&self, name: &str) -> String;

    /// Creates or replaces a file, which appears when it is finished.
    fn create(&self, path: &str) -> Result<Box<dyn OutputFile + '_>, TaskError>;

    /// Creates a small file unless it exists. Of several attempts that try at once, exactly one does.
    fn create_once(&self, path: &str, content: Bytes) -> Result<(), TaskError>;
}

/// A file to read.
pub(crate) trait InputFile: Send + Sync {
    /// Bytes.
    fn size(&self) -> u64;

    /// The bytes of a range, cut to the file's size.
    fn read<'a>(&self, range: Range<u64>) -> Box<dyn Pieces + 'a>
    where
        Self: 'a;

    /// The bytes of a range that is small enough for memory.
    fn read_all(&self, range: Range<u64>) -> Result<Vec<u8>, TaskError> {
        let (mut pieces, mut all) = (self.read(range), Vec::new());
        while let Some(piece) = pieces.next()? {
            all.extend_from_slice(&piece);
        }
        Ok(all)
    }
}

/// Bytes in order.
pub(crate) trait Pieces: Send {
    /// The next piece; `None` after the last.
    fn next(&mut self) -> Result<Option<Bytes>, TaskError>;
}

/// A file to write. Dropping it is giving it up.
pub(crate) trait OutputFile: Send {
    /// Appends.
    fn write(&mut self, bytes: Bytes) -> Result<(), TaskError>;

    /// Makes it durable under its name.
    fn finish(self: Box<Self>) -> Result<(), TaskError>;
}
