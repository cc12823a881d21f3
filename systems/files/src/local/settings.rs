//! Changing a setting of a bucket without undoing another change of it.

use bytes::Bytes;
use onefold_files_namespace::Command;

use super::LocalFiles;
use crate::api::FilesError;
use crate::api::settings::BucketSetting;

impl LocalFiles {
    /// Sets or removes a setting, if it is still `former`.
    ///
    /// # Errors
    /// `PreconditionFailed` if it is not; `Invalid` below format level 5.
    pub async fn replace_setting(
        &self,
        bucket: &str,
        setting: BucketSetting,
        former: Bytes,
        value: Option<Bytes>,
    ) -> Result<(), FilesError> {
        let command = Command::ReplaceSetting { bucket: bucket.to_owned(), setting, former, value };
        self.commands.run(&command).await.map(drop)
    }
}
