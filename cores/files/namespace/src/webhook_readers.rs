//! A bucket's journal has a reader for exactly the webhooks that its notification rules name. Both change in one
//! command, so that no crash leaves a rule without its cursor.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::image::HIDDEN;
use onefold_files_api::journal::{ReaderStep, WEBHOOK_READER};
use onefold_files_api::settings::BucketSetting;
use onefold_table_core::View;
use onefold_types::Feature;
use onefold_types::tagged::{self, Record};
use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::groups::Declined;
use super::journal_readers::Readers;
use super::keys;
use super::query::Query;
use super::state::{Applied, Change};

/// What the namespace needs of the setting that `docs/formats/notifications.md` describes.
#[derive(Default, Serialize, Deserialize)]
struct NamedWebhooks {
    rules: Vec<NamedWebhook>,
}

#[derive(Serialize, Deserialize)]
struct NamedWebhook {
    webhook: String,
}

impl Record for NamedWebhooks {
    const NAME: &'static str = "the bucket's notification configuration";
}

impl Change<'_> {
    /// Makes the readers match the rules. New ones begin at the journal's end.
    pub(crate) fn update_webhook_readers(&mut self, bucket: &str) -> Applied<()> {
        if bucket.starts_with(HIDDEN) {
            return Ok(());
        }
        let id = self.bucket(bucket)?.id;
        let stored = self.table.get(&keys::setting(id, BucketSetting::Notifications))?;
        let Ok(named) = stored.map(|value| tagged::decode::<NamedWebhooks>(&value)).transpose()
        else {
            // It must not stop a restore. The gateway and the senders report the damage.
            return Ok(());
        };
        let mut wanted = BTreeSet::new();
        for rule in named.unwrap_or_default().rules {
            wanted.insert(format!("{WEBHOOK_READER}{}", rule.webhook));
        }
        for name in Readers::read(&self.table, id)?.into_names() {
            if name.starts_with(WEBHOOK_READER) && !wanted.contains(&name) {
                self.update_journal(bucket, Some((name, ReaderStep::Remove)))?;
            }
        }
        for name in wanted {
            self.update_journal(bucket, Some((name, ReaderStep::Register)))?;
        }
        Ok(())
    }

    /// The same for a bucket that was loaded while hidden. Its journal does not tell of that, so they begin with a gap.
    pub(super) fn reveal_webhook_readers(&mut self, bucket: &str) -> Applied<()> {
        // A single bucket can be restored through a node of 0.3.0, whose replicas keep no readers.
        if !self.has(Feature::Notifications) {
            return Ok(());
        }
        self.update_webhook_readers(bucket)?;
        let id = self.bucket(bucket)?.id;
        let mut readers = Readers::read(&self.table, id)?;
        readers.leave_epoch();
        readers.write(&mut self.table, id);
        Ok(())
    }

    /// The journal goes with its bucket, and nothing would be left to announce a gap. So a user's deletion waits.
    pub(super) fn delete_bucket_after_its_events(&mut self, bucket: &str) -> Applied<Reply> {
        self.check_bucket_is_empty(bucket)?;
        self.posix().check_not_exclusive(bucket)?;
        for reader in Query(&self.table).journal_readers(bucket)? {
            if let Some(webhook) = reader.name.strip_prefix(WEBHOOK_READER)
                && reader.rows_behind > 0
            {
                let reason = format!(
                    "the webhook {webhook} has not yet received all events of the bucket {bucket:?}; try again \
                     later, or give them up by removing the bucket's notification rules"
                );
                return Err(Declined::Busy(reason).into());
            }
        }
        self.delete_bucket(bucket)
    }
}
