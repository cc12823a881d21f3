//! Requests that give a target the stored bytes of a source, and so may go around the default key of a bucket.

use crate::api::{FileInfo, FilePath, Request};
use crate::encryption::needs_customer_key;
use crate::mount::mode;
use crate::posix;

/// The two ends of a copy, or of a move or a snapshot into another bucket.
#[derive(Clone, Copy)]
pub(crate) struct Sharing<'a> {
    pub(crate) from: &'a FilePath,
    pub(crate) to: &'a FilePath,
    pub(crate) is_folder: bool,
}

impl<'a> Sharing<'a> {
    /// Nothing for other requests.
    pub(crate) fn of(request: &'a Request) -> Option<Self> {
        match request {
            Request::Copy { from, to, .. } if from != to => {
                Some(Self { from, to, is_folder: false })
            }
            Request::Rename { from, to, .. }
            | Request::Replace { from, to }
            | Request::Snapshot { from, to }
                if from.bucket() != to.bucket() =>
            {
                Some(Self { from, to, is_folder: from.is_directory() })
            }
            _ => None,
        }
    }
}

/// Whether no default key concerns a file. Folders, links and devices have no bytes to encrypt, and only its client has
/// the key of a file under SSE-C.
pub(crate) fn is_exempt_from_default_key(key: &str, info: &FileInfo) -> bool {
    let is_marker = key.ends_with('/') && info.size == 0;
    let is_special = posix::kind_of(&info.attributes).is_some_and(|kind| kind != mode::FILE);
    is_marker || is_special || needs_customer_key(&info.attributes)
}
