//! The names of a file with hard links, for the authorizer. The cluster must have `Feature::SeparateNames`.

use onefold_files_namespace::{Command, Lookup, OtherName, Reply};
use onefold_replica::Consistency;

use super::LocalFiles;
use crate::api::FilesError;
use crate::mount::Target;

impl LocalFiles {
    /// The other names of a file; nothing if the target is stale.
    ///
    /// # Errors
    /// When the bucket's group does not answer.
    pub async fn other_names(
        &self,
        bucket: &str,
        file: &Target,
    ) -> Result<Option<Vec<OtherName>>, FilesError> {
        let lookup = Lookup::OtherNames(bucket.to_owned(), file.clone());
        self.commands.look_up(lookup, Consistency::Linearizable).await
    }

    /// Makes each other name of a file a file of its own, except those that are `kept`. False if the target is stale.
    ///
    /// # Errors
    /// When the bucket's group does not answer, or takes no writes.
    pub async fn separate_names(
        &self,
        bucket: &str,
        file: &Target,
        kept: Vec<String>,
    ) -> Result<bool, FilesError> {
        let command =
            Command::SeparateNames { bucket: bucket.to_owned(), file: file.clone(), kept };
        Ok(self.commands.run(&command).await? == Reply::Done)
    }
}
