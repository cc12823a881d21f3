//! Changes of files behind a guard, for the orders of services.

use bytes::Bytes;
use onefold_files_namespace::{GuardSwap, Lookup};
use onefold_replica::Consistency;

use super::LocalFiles;
use crate::api::FilesError;

impl LocalFiles {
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
