//! What only services do with files: changes behind a guard for their orders, and removing their own files.

use bytes::Bytes;
use onefold_files_namespace::{GuardSwap, Lookup};
use onefold_replica::Consistency;

use super::LocalFiles;
use crate::api::FilesError;
use crate::service_files::ServiceFolders;

impl LocalFiles {
    /// Protects the folders of services on this node, and returns the one file system that may remove files there.
    #[doc(hidden)]
    #[must_use]
    pub fn reserve(&self, folders: Box<dyn ServiceFolders>) -> Self {
        Self { commands: self.commands.reserve(folders), ..self.clone() }
    }

    /// The same file system for one write or removal, which is carried out together with the swap or fails with
    /// `PreconditionFailed`. The cluster must have `Feature::GuardedOrders`.
    #[must_use]
    pub fn guarded(&self, swap: GuardSwap) -> Self {
        Self { commands: self.commands.guarded(swap), ..self.clone() }
    }

    /// The value of a guard; nothing if the guard or its bucket does not exist.
    ///
    /// # Errors
    /// When the bucket's group does not answer.
    pub async fn guard(&self, bucket: &str, owner: u64) -> Result<Option<Bytes>, FilesError> {
        let lookup = Lookup::Guard(bucket.to_owned(), owner);
        self.commands.look_up(lookup, Consistency::Linearizable).await
    }
}
