//! After a disaster two groups can each have a copy of one bucket, and either may have files that the other lacks.

use alloc::format;
use alloc::string::String;

use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{FilesError, validate_bucket_name};
use onefold_table_core::View;

use super::super::keys;
use super::super::state::{Applied, Change};

impl Change<'_> {
    /// Renames a bucket, if there is one. Its policy then is about the new name, and it calls no webhook.
    pub(super) fn set_aside(&mut self, bucket: &str, name: &str) -> Applied<()> {
        validate_bucket_name(name)?;
        if !self.enter_any_bucket(bucket)? {
            return Ok(());
        }
        if self.enter_any_bucket(name)? {
            return Err(FilesError::BucketExists { bucket: name.into() }.into());
        }
        let record = self.bucket(bucket)?;
        self.forget_bucket(bucket);
        self.put_bucket(name, &record);
        self.enter_any_bucket(name)?;

        let policy_key = keys::setting(record.id, BucketSetting::Policy);
        if let Some(policy) = self.table.get(&policy_key)? {
            let resource = |bucket| format!("\"arn:aws:s3:::{bucket}");
            let renamed =
                String::from_utf8_lossy(&policy).replace(&resource(bucket), &resource(name));
            self.table.put(policy_key, renamed.into_bytes());
        }
        self.table.delete(keys::setting(record.id, BucketSetting::Notifications));
        self.update_webhook_readers(name)
    }
}
