//! Quotas of folders (`docs/files/quotas.md`).
//!
//! All those of a bucket are one of its settings, so they move with the bucket and are in its images. They are kept by
//! key and not with the directory: whoever may empty, replace or rename a folder must not thereby lift its quota.
//! Every directory has its totals anyway, so only the [`Duplicates`] of hard links are counted beside them.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{FilePath, FilesError, FolderQuota, Quota, Totals};
use onefold_table_core::{TableError, View};
use onefold_types::Feature;
use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::duplicates::Duplicates;
use super::files::invalid;
use super::groups::Access;
use super::keys;
use super::query::Query;
use super::records::{BucketId, BucketRecord, decode, encode};
use super::state::{Applied, Change, excess};
use super::tree::{components, find_directory, get_bucket, no_such_bucket};

/// Most bytes of a bucket's setting, which each write to a folder of that bucket reads.
const FOLDER_QUOTAS_BYTES_MAX: usize = 128 << 10;

/// Most quotas that renames have left at paths without a folder.
const ORPHANS_MAX: usize = 64;

/// A quota at one path.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Placed {
    quota: Quota,
    /// How many renames have brought it here from where an administrator set it.
    renames: u32,
}

/// By the keys of their folders.
type Quotas = BTreeMap<String, Placed>;

/// The setting of a bucket that has it.
struct Row(Bytes);

impl Row {
    fn read(view: &dyn View, bucket: BucketId) -> Result<Option<Self>, TableError> {
        Ok(view.get(&keys::setting(bucket, BucketSetting::FolderQuotas))?.map(Self))
    }

    /// Each folder comes before those below it.
    fn entries(&self) -> Result<Vec<(&str, Placed)>, FilesError> {
        decode("quotas", &self.0).map_err(|_| FilesError::Internal {
            reason: "the quotas of this bucket's folders are damaged; set each of them anew"
                .to_owned(),
        })
    }
}

/// For changing them. Damaged ones count as none, so that they can be set anew.
fn quotas_of(view: &dyn View, bucket: BucketId) -> Result<Quotas, TableError> {
    let row = Row::read(view, bucket)?;
    Ok(row.and_then(|row| decode("quotas", &row.0).ok()).unwrap_or_default())
}

pub(super) fn bounded_folders(
    view: &dyn View,
    bucket: BucketId,
) -> Result<BTreeSet<String>, TableError> {
    Ok(quotas_of(view, bucket)?.into_keys().collect())
}

fn totals_of(view: &dyn View, bucket: &BucketRecord, folder: &str) -> Result<Totals, TableError> {
    let directory = find_directory(view, &bucket.tree, &components(folder).0)?;
    Ok(directory.map(|directory| directory.totals).unwrap_or_default())
}

fn usage_where(
    view: &dyn View,
    bucket: &BucketRecord,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<FolderQuota>, FilesError> {
    let mut found = Vec::new();
    let Some(row) = Row::read(view, bucket.id)? else { return Ok(found) };
    let duplicates = Duplicates::read(view, bucket.id)?;
    for (folder, placed) in row.entries()?.into_iter().filter(|(folder, _)| is_wanted(folder)) {
        let used = duplicates.deducted(folder, totals_of(view, bucket, folder)?);
        found.push(FolderQuota::new(folder.to_owned(), used, placed.quota));
    }
    Ok(found)
}

fn exceeded(bucket: &str, folder: &str, excess: &str) -> FilesError {
    // The answers to mounts must stay small.
    let reason = format!("{excess} in its folder {folder:.1024}");
    FilesError::QuotaExceeded { bucket: bucket.to_owned(), reason }
}

/// What `df` shows for a folder: the nearest quota, with no more room than those above it leave.
pub(super) fn space(
    view: &dyn View,
    bucket: &BucketRecord,
    folder: &str,
) -> Result<(Totals, Quota), FilesError> {
    let mut used = bucket.charged(view)?;
    let mut quota = bucket.quota;
    for inner in usage_where(view, bucket, |above| folder.starts_with(above))? {
        let bytes = quota.bytes.map(|most| most.saturating_sub(used.bytes) + inner.used.bytes);
        let files = quota.files.map(|most| most.saturating_sub(used.files) + inner.used.files);
        quota.bytes = bytes.into_iter().chain(inner.quota.bytes).min();
        quota.files = files.into_iter().chain(inner.quota.files).min();
        used = inner.used;
    }
    Ok((used, quota))
}

impl Query<'_> {
    /// The quotas of a folder, of those above it, and of those below it.
    pub(super) fn folder_quotas(&self, path: &FilePath) -> Result<Vec<FolderQuota>, FilesError> {
        let bucket = path.bucket();
        let record = get_bucket(self.0, bucket)?.ok_or_else(|| no_such_bucket(bucket))?;
        let key = path.key();
        usage_where(self.0, &record, |folder| key.starts_with(folder) || folder.starts_with(key))
    }

    /// Whether the folders above a key may hold more bytes than they do.
    pub(super) fn check_room_above(&self, bucket: &str, key: &str) -> Result<(), FilesError> {
        let Some(record) = get_bucket(self.0, bucket)? else { return Ok(()) };
        for above in usage_where(self.0, &record, |folder| key.starts_with(folder))? {
            if let Some(most) = above.quota.bytes.filter(|most| above.used.bytes >= *most) {
                let excess = format!("more than {} bytes of {most}", above.used.bytes);
                return Err(exceeded(bucket, &above.folder, &excess));
            }
        }
        Ok(())
    }

    /// The setting that goes with a folder into another group; nothing if no quota lies within that folder.
    pub(super) fn quotas_within(
        &self,
        bucket: BucketId,
        folder: &str,
    ) -> Result<Option<(u8, Bytes)>, TableError> {
        let mut quotas = quotas_of(self.0, bucket)?;
        quotas.retain(|key, _| key.starts_with(folder));
        let number = BucketSetting::FolderQuotas.number();
        Ok((!quotas.is_empty()).then(|| (number, encode(&quotas).into())))
    }
}

/// Where a command has added something to one bucket.
#[derive(Default)]
pub(super) struct Growth {
    /// Folders whose totals have risen, and with them those of all above.
    folders: Vec<String>,
    /// Folders that were entered with all below them.
    trees: Vec<String>,
    /// What was renamed. The folders above it gain at most markers, for which no rename is refused.
    source: Option<String>,
    /// The quotas that have come with their folders, ascending.
    carried: Vec<String>,
}

impl Growth {
    fn concerns(&self, folder: &str) -> bool {
        let has_grown = self.folders.iter().any(|grown| grown.starts_with(folder))
            || self.trees.iter().any(|tree| folder.starts_with(tree));
        has_grown
            && !self.source.as_ref().is_some_and(|source| source.starts_with(folder))
            && self.carried.binary_search_by_key(&folder, String::as_str).is_err()
    }
}

impl Change<'_> {
    pub(super) fn set_folder_quota(&mut self, folder: &FilePath, quota: Quota) -> Applied<Reply> {
        let record = self.bucket(folder.bucket())?;
        let mut quotas = quotas_of(&self.table, record.id)?;
        let had_quota = quotas.remove(folder.key()).is_some();
        let exists =
            folder.key().ends_with('/') && totals_of(&self.table, &record, folder.key())?.files > 0;
        if !had_quota && !exists {
            return Err(invalid(format!("there is no folder {folder}; create it first")).into());
        }
        if quota != Quota::default() {
            quotas.insert(folder.key().to_owned(), Placed { quota, renames: 0 });
        }
        self.put_quotas(folder.bucket(), &quotas)?;
        Ok(Reply::Done)
    }

    fn put_quotas(&mut self, bucket: &str, quotas: &Quotas) -> Applied<()> {
        self.claim(Access::settings(bucket))?;
        let key = keys::setting(self.bucket(bucket)?.id, BucketSetting::FolderQuotas);
        let row = encode(quotas);
        if row.len() > FOLDER_QUOTAS_BYTES_MAX {
            let reason = format!(
                "the quotas of the folders of /{bucket} would take over {FOLDER_QUOTAS_BYTES_MAX} bytes with their \
                 names; lift some, or use another bucket"
            );
            return Err(invalid(reason).into());
        }
        self.posix().note_bucket(bucket)?;
        if quotas.is_empty() {
            self.table.delete(key);
        } else {
            self.table.put(key, row);
        }
        Ok(())
    }

    /// Is called when something was renamed. A folder takes its quotas along, except to keys for which an administrator
    /// has set one. They also stay where they were: the right to write is enough to rename a folder and to make it anew.
    pub(super) fn carry_quotas(&mut self, from: &FilePath, to: &FilePath) -> Applied<()> {
        // A folder that replaces one above it may come to lie in any folder between the two.
        if !(to.is_directory() && from.key().starts_with(to.key())) {
            self.growth_of(from.bucket()).source = Some(from.key().to_owned());
        }
        if !from.is_directory() {
            return Ok(());
        }
        let mut taken = quotas_of(&self.table, self.bucket(from.bucket())?.id)?;
        taken.retain(|key, _| key.starts_with(from.key()));
        if taken.is_empty() {
            return Ok(());
        }
        let mut quotas = quotas_of(&self.table, self.bucket(to.bucket())?.id)?;
        for (former, Placed { quota, renames }) in taken {
            let key = [to.key(), &former[from.key().len()..]].concat();
            let gives_way =
                |found: &Placed| found.renames > 0 && self.has(Feature::FairFolderQuotas);
            if quotas.get(&key).is_none_or(gives_way) {
                self.growth_of(to.bucket()).carried.push(key.clone());
                quotas.insert(key, Placed { quota, renames: renames.saturating_add(1) });
            }
        }
        self.drop_orphans(to.bucket(), &mut quotas)?;
        self.put_quotas(to.bucket(), &quotas)
    }

    /// Keeps renames from piling up quotas. Those that have travelled furthest go first, so renaming a folder on and on
    /// never frees one of its earlier paths.
    fn drop_orphans(&self, bucket: &str, quotas: &mut Quotas) -> Applied<()> {
        let record = self.bucket(bucket)?;
        let mut orphans = Vec::new();
        for (folder, placed) in quotas.iter().filter(|(_, placed)| placed.renames > 0) {
            if totals_of(&self.table, &record, folder)?.files == 0 {
                orphans.push((placed.renames, folder.clone()));
            }
        }
        orphans.sort_unstable();
        for (_, folder) in orphans.iter().skip(ORPHANS_MAX) {
            quotas.remove(folder);
        }
        Ok(())
    }

    fn growth_of(&mut self, bucket: &str) -> &mut Growth {
        self.growth.entry(bucket.to_owned()).or_default()
    }

    /// The directory to which these names lead holds more than before.
    pub(super) fn note_growth(&mut self, bucket: &str, names: &[&str]) {
        if !names.is_empty() {
            self.growth_of(bucket).folders.push(names.concat());
        }
    }

    /// A directory has come to this key with all that is below it.
    pub(super) fn note_tree(&mut self, bucket: &str, key: &str) {
        self.growth_of(bucket).trees.push(key.to_owned());
    }

    /// Refuses the command if a folder holds more than it may, and more than `before`.
    pub(super) fn check_folder_quotas(&self, before: &dyn View) -> Applied<()> {
        for (bucket, growth) in &self.growth {
            let Some(record) = get_bucket(&self.table, bucket)? else { continue };
            let Some(row) = Row::read(&self.table, record.id)? else { continue };
            let Some(former) = get_bucket(before, bucket)? else { continue };
            let duplicates = Duplicates::read(&self.table, record.id)?;
            let former_duplicates = self.links.former(record.id).unwrap_or(&duplicates);
            for (folder, Placed { quota, .. }) in row.entries()? {
                if !growth.concerns(folder) {
                    continue;
                }
                let used = duplicates.deducted(folder, totals_of(&self.table, &record, folder)?);
                let used_before =
                    former_duplicates.deducted(folder, totals_of(before, &former, folder)?);
                if let Some(excess) = excess(quota, used_before, used) {
                    // Files that have been renamed into another group may still be counted here.
                    Access::prefix(bucket, folder).check((self.group, &self.state), &self.table)?;
                    return Err(exceeded(bucket, folder, &excess).into());
                }
            }
        }
        Ok(())
    }
}
