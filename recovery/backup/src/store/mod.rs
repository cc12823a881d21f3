//! Where a repository's objects lie. An object is written whole and durably or not at all, and a
//! listing shows every write that has ended.

mod folder;
mod s3;

use std::io;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use onefold_admin::BackupTarget;
use onefold_s3_client::{Client, Role, environment};

use crate::Error;

/// Of files that are being written, or were when their process ended.
pub(crate) const UNNAMED_PREFIX: &str = ".unnamed-";

/// No object is larger, whatever a target says.
pub(crate) const OBJECT_BYTES_MAX: usize = 64 << 20;

/// How reading an archived object fails.
pub(crate) const ARCHIVED: io::ErrorKind = io::ErrorKind::NotSeekable;

/// An object in a listing.
#[derive(Clone, Debug)]
pub(crate) struct Listed {
    /// Without its folder.
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// When it was written, in milliseconds of the store's own clock.
    pub(crate) written_ms: i64,
    /// Whether it can be read only while a copy of it is restored.
    pub(crate) is_archived: bool,
}

/// Objects by name: `NAME` or `FOLDER/NAME`. What is not there fails as [`io::ErrorKind::NotFound`].
#[async_trait]
pub(crate) trait Store: Send + Sync {
    /// Writes or replaces an object.
    async fn put(&self, name: &str, content: Bytes) -> io::Result<()>;

    /// Writes an object unless there is one, in which case that stays.
    async fn put_new(&self, name: &str, content: Bytes) -> io::Result<()>;

    /// The object, or as much of a range of it as there is.
    async fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes>;

    /// The objects of a folder, in any order.
    async fn list(&self, folder: &str) -> io::Result<Vec<Listed>>;

    /// Removes an object if it is there.
    async fn delete(&self, name: &str) -> io::Result<()>;
}

pub(crate) fn open(target: &BackupTarget, role: Option<Role>) -> Result<Arc<dyn Store>, Error> {
    Ok(match target {
        BackupTarget::Folder(path) => Arc::new(folder::Folder::new(path)?),
        BackupTarget::S3(s3) => {
            let client = Client::new(s3, role, &environment);
            Arc::new(s3::S3(client.map_err(|error| Error::Target(error.to_string()))?))
        }
    })
}
