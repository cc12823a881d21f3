//! Guards: values that change together with a file, so that a writer's successor can tell what it has done, and a
//! writer that was replaced changes nothing (`docs/decisions/0068-orders-behind-guards.md`).
//!
//! All guards of a bucket are one of its settings. So they move with the bucket, and are in its images.

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::FilesError;
use onefold_files_api::settings::BucketSetting;
use onefold_table_core::{TableError, View};
use serde::{Deserialize, Serialize};

use super::keys;
use super::query::Query;
use super::records::{BucketId, decode, encode};
use super::state::{Applied, Change};
use super::tree::get_bucket;

/// Most guards of a bucket. The one that was unused for longest gives way, which is how those of removed services go.
pub(super) const GUARDS_MAX: usize = 1024;

/// A compare-and-swap of one guard of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardSwap {
    /// The bucket that the guarded command changes.
    pub bucket: String,
    /// Whose guard it is: the token of a service.
    pub owner: u64,
    /// The value that it must have. Otherwise the command fails with `PreconditionFailed`.
    pub expected: Option<Bytes>,
    /// The value that it has afterwards.
    pub next: Bytes,
}

/// The owners and values of a bucket's guards, the most recently changed one last.
fn guards(view: &dyn View, bucket: BucketId) -> Result<Vec<(u64, Bytes)>, TableError> {
    let row = view.get(&keys::setting(bucket, BucketSetting::Guards))?;
    row.map_or(Ok(Vec::new()), |row| decode("guards", &row))
}

impl Query<'_> {
    /// The value of a guard; nothing if the guard or its bucket does not exist.
    pub(super) fn guard(&self, bucket: &str, owner: u64) -> Result<Option<Bytes>, FilesError> {
        let Some(bucket) = get_bucket(self.0, bucket)? else { return Ok(None) };
        let mut guards = guards(self.0, bucket.id)?.into_iter();
        Ok(guards.find(|(other, _)| *other == owner).map(|(_, value)| value))
    }
}

impl Change<'_> {
    pub(super) fn swap_guard(&mut self, swap: GuardSwap) -> Applied<()> {
        let GuardSwap { bucket, owner, expected, next } = swap;
        let id = self.bucket(&bucket)?.id;
        let mut guards = guards(&self.table, id)?;
        let index = guards.iter().position(|(other, _)| *other == owner);
        let found = index.map(|index| guards.remove(index).1);
        if found != expected {
            let reason = "the writer's guard has changed".to_owned();
            return Err(
                FilesError::PreconditionFailed { bucket, key: String::new(), reason }.into()
            );
        }
        if guards.len() >= GUARDS_MAX {
            guards.remove(0);
        }
        guards.push((owner, next));
        self.table.put(keys::setting(id, BucketSetting::Guards), encode(&guards));
        Ok(())
    }
}
