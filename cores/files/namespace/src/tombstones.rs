//! What is left of a removed bucket: its name and settings, for as long as files that were removed from it are kept
//! (`docs/decisions/0111-undo-before-refusal.md`).
//!
//! The name is free at once. To undelete, a bucket of that name in the same group inherits the removed files.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{FilesError, Quota, RemovedBucket, Totals, Versioning, limits};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::command::{COMMAND_CHUNKS_MAX, Reply};
use super::files::invalid;
use super::keys;
use super::query::Query;
use super::records::{BucketId, decode, encode};
use super::state::{Applied, Change};

/// A removed bucket, as its group keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tombstone {
    /// The number that the bucket had in its group.
    pub id: u64,
    name: String,
    /// When the bucket was removed.
    pub removed: Timestamp,
    totals: Totals,
    created: Timestamp,
    quota: Quota,
    versioning: Versioning,
    /// The rows of its settings, by their numbers.
    settings: Vec<(u8, Bytes)>,
}

impl Tombstone {
    /// The settings that a bucket can be created with, so that it never exists without its owner and policy.
    pub fn documents(&self) -> Vec<(BucketSetting, Bytes)> {
        let mut documents = Vec::new();
        for (number, value) in &self.settings {
            // The number of a document is that of its variant.
            if let Ok(setting) = postcard::from_bytes::<BucketSetting>(&[*number])
                && setting.is_document()
            {
                documents.push((setting, value.clone()));
            }
        }
        documents
    }

    /// What users are told of it.
    pub fn describe(self) -> RemovedBucket {
        let mut bucket = RemovedBucket::default();
        bucket.name = self.name;
        bucket.removed = self.removed;
        bucket.totals = self.totals;
        bucket
    }

    fn setting(&self, setting: BucketSetting) -> Option<Bytes> {
        let row = self.settings.iter().find(|(number, _)| *number == setting.number());
        row.map(|(_, value)| value.clone())
    }
}

/// Whether anything that was removed from a bucket is still kept.
pub(super) fn has_removed_files(view: &dyn View, bucket: BucketId) -> Result<bool, TableError> {
    let names = KeyRange::prefix(&keys::removed_under(bucket, ""));
    Ok(view.scan(names, Order::Ascending).next().transpose()?.is_some())
}

impl Query<'_> {
    /// The tombstone of the bucket that had this name last.
    pub(super) fn tombstone(&self, name: &str) -> Result<Option<Tombstone>, FilesError> {
        for tombstone in self.tombstones() {
            let tombstone = tombstone?;
            if tombstone.name == name {
                return Ok(Some(tombstone));
            }
        }
        Ok(None)
    }

    /// One page of this group's removed buckets: those that it got last.
    pub(super) fn removed_buckets(&self) -> Result<Vec<RemovedBucket>, FilesError> {
        let page = self.tombstones().take(limits::PAGE_ENTRIES_MAX);
        page.map(|tombstone| Ok(tombstone?.describe())).collect()
    }

    fn tombstones(&self) -> impl Iterator<Item = Result<Tombstone, TableError>> {
        let rows = self.0.scan(KeyRange::prefix(keys::TOMBSTONES), Order::Descending);
        rows.map(|row| decode("tombstone", &row?.1))
    }
}

impl Change<'_> {
    /// Deletes an empty bucket, and keeps what was removed from it for the rest of its time.
    pub(super) fn remove_bucket(&mut self, bucket: &str) -> Applied<Reply> {
        let record = self.bucket(bucket)?;
        if !has_removed_files(&self.table, record.id)? {
            return self.delete_bucket_after_its_events(bucket);
        }
        let mut settings = Vec::new();
        for row in self.table.scan(KeyRange::prefix(&keys::settings(record.id)), Order::Ascending) {
            let (key, value) = row?;
            settings.extend(key.last().map(|number| (*number, value)));
        }
        let tombstone = Tombstone {
            id: record.id.0,
            name: bucket.to_owned(),
            removed: self.time,
            totals: self.last_removed_content(record.id)?,
            created: record.created,
            quota: record.quota,
            versioning: record.versioning,
            settings,
        };
        self.delete_bucket_after_its_events(bucket)?;
        // That row would have the removed files purged at once.
        self.table.delete(keys::gone_bucket(record.id));
        self.table.put(keys::tombstone(record.id), encode(&tombstone));
        Ok(Reply::Done)
    }

    fn last_removed_content(&self, bucket: BucketId) -> Applied<Totals> {
        let names = KeyRange::prefix(&keys::removed_names(bucket, ""));
        let newest = self.table.scan(names, Order::Descending).next().transpose()?;
        let Some((row, since)) = newest else { return Ok(Totals::default()) };
        let (_, _, record) = self.removed(&row, &since)?;
        Ok(record.what.totals())
    }

    /// Gives a bucket some of the removed files of a former one of its name, and answers whether more are left.
    pub(super) fn inherit(
        &mut self,
        bucket: &str,
        former: u64,
        with_settings: bool,
    ) -> Applied<Reply> {
        let former = BucketId(former);
        let present = self.bucket(bucket)?;
        let heir = present.id;
        let row = self.table.get(&keys::tombstone(former))?;
        let tombstone = row.map(|row| decode::<Tombstone>("tombstone", &row)).transpose()?;
        let Some(tombstone) = tombstone.filter(|tombstone| tombstone.name == bucket) else {
            return Ok(Reply::Progress { more: false });
        };
        self.check_heir(heir, &tombstone)?;
        if with_settings {
            self.load_settings(bucket, tombstone.settings)?;
            self.change_bucket(bucket)?.created = tombstone.created;
        }
        // An attempt that failed after it had created the bucket has left it so.
        let is_blank = present.used().files == 0
            && present.quota == Quota::default()
            && present.versioning == Versioning::Never;
        if with_settings || is_blank {
            let record = self.change_bucket(bucket)?;
            record.quota = tombstone.quota;
            record.versioning = tombstone.versioning;
        }
        let names = KeyRange::prefix(&keys::removed_under(former, ""));
        // The whole content has the least key, and comes last: a bucket that has it has everything.
        let rows = self.table.scan(names, Order::Descending).take(COMMAND_CHUNKS_MAX);
        let rows: Vec<_> = rows.collect::<Result<_, _>>()?;
        for (row, value) in rows {
            let (since, number, mut record) = self.removed(&row, &value)?;
            record.bucket = heir;
            self.table.delete(row);
            self.table.put(keys::removed_name(heir, &record.key, number), value);
            self.table.put(keys::removed(since, number), encode(&record));
        }
        self.drop_spent_tombstone(former)?;
        Ok(Reply::Progress { more: self.table.get(&keys::tombstone(former))?.is_some() })
    }

    /// Refuses a bucket through which somebody could read files that the removed one kept from them.
    fn check_heir(&self, heir: BucketId, tombstone: &Tombstone) -> Applied<()> {
        let name = &tombstone.name;
        let of_heir = |setting| self.table.get(&keys::setting(heir, setting));
        if of_heir(BucketSetting::Owner)? != tombstone.setting(BucketSetting::Owner) {
            let reason = format!(
                "the removed bucket {name:?} belonged to another account than the one that has its name now; it \
                 can come back only while that name is free"
            );
            return Err(invalid(reason).into());
        }
        if of_heir(BucketSetting::Policy)? != tombstone.setting(BucketSetting::Policy) {
            let reason = format!(
                "the removed bucket {name:?} had another policy than the present one of that name; move the present \
                 one's files elsewhere, remove it with `onefold fs rm --for-good`, and undelete again"
            );
            return Err(invalid(reason).into());
        }
        Ok(())
    }

    /// Forgets a removed bucket once none of its files is kept.
    pub(super) fn drop_spent_tombstone(&mut self, bucket: BucketId) -> Applied<()> {
        let key = keys::tombstone(bucket);
        if self.table.get(&key)?.is_some() && !has_removed_files(&self.table, bucket)? {
            self.table.delete(key);
        }
        Ok(())
    }
}
