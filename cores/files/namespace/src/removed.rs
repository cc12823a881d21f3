//! What was removed and can be brought back for a while (GFS section 4.4): a file, or a folder with
//! everything in it. It still holds its bytes; its bucket's totals do not count them.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::{FilesError, Removal, RemovedInfo, Versioning, validate_key};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::{Feature, Timestamp};

use super::chores::grace_began_before;
use super::command::Reply;
use super::files::{invalid, precondition_failed};
use super::keys;
use super::records::{BucketId, Directory, RemovedEntry, RemovedRecord, corrupt, decode, encode};
use super::state::{Applied, Change, USED_MAX};
use super::tree::{components, find_directory, find_file};

/// Most things that are kept of one name when files replace each other there: some are written over
/// many times in a second.
const REPLACED_MAX: usize = 10;

/// Things removed whose keys start with `prefix`, by key, of each key the oldest first; after one of
/// them if it is given by its key and number.
pub(super) fn list(
    view: &dyn View,
    bucket: BucketId,
    prefix: &str,
    after: Option<&(String, u64)>,
    limit: usize,
) -> Result<Vec<RemovedInfo>, FilesError> {
    let mut range = KeyRange::prefix(&keys::removed_under(bucket, prefix));
    if let Some((key, number)) = after {
        let after = keys::removed_name(bucket, key, *number);
        if range.contains(&after) {
            range = range.rest_after(after);
        } else if after > keys::removed_under(bucket, prefix) {
            return Ok(Vec::new());
        }
    }
    let mut found = Vec::new();
    for pair in view.scan(range, Order::Ascending).take(limit) {
        let (row, since) = pair?;
        let (key, number) =
            keys::parse_removed_name(&row).ok_or_else(|| corrupt("removed", "malformed key"))?;
        let since = decode("removed", &since)?;
        let record = get(view, since, number)?;
        let totals = record.what.totals();
        found.push(RemovedInfo { key, number, removed: since, totals });
    }
    Ok(found)
}

pub(super) fn get(
    view: &dyn View,
    since: Timestamp,
    number: u64,
) -> Result<RemovedRecord, TableError> {
    let record = view.get(&keys::removed(since, number))?;
    decode("removed", &record.ok_or_else(|| corrupt("removed", "a name without a record"))?)
}

/// The folder that was removed under a key at a time, if it is among the last things of that name that are kept.
pub(super) fn folder_removed_at(
    view: &dyn View,
    bucket: BucketId,
    key: &str,
    time: Timestamp,
) -> Result<Option<Directory>, TableError> {
    let names = KeyRange::prefix(&keys::removed_names(bucket, key));
    for pair in view.scan(names, Order::Descending).take(REPLACED_MAX) {
        let (row, since) = pair?;
        let number = keys::trailing_number(&row).ok_or_else(|| corrupt("removed", "short key"))?;
        if decode::<Timestamp>("removed", &since)? == time
            && let RemovedEntry::Directory(directory) = get(view, time, number)?.what
        {
            return Ok(Some(directory));
        }
    }
    Ok(None)
}

impl Change<'_> {
    /// Keeps something that was taken out of the tree.
    pub(super) fn keep_removed(
        &mut self,
        bucket: &str,
        key: &str,
        what: RemovedEntry,
    ) -> Applied<()> {
        self.keep_removed_since(bucket, key, what, self.time)
    }

    pub(super) fn keep_removed_since(
        &mut self,
        bucket: &str,
        key: &str,
        what: RemovedEntry,
        since: Timestamp,
    ) -> Applied<()> {
        let removed = self.counters.removed + what.totals();
        if removed.bytes.max(removed.files) > USED_MAX {
            return self.give_up_removed(&what);
        }
        self.counters.removed = removed;
        let (bucket, number) = (self.bucket(bucket)?.id, self.next_id());
        self.table.put(keys::removed_name(bucket, key, number), encode(&since));
        let record = RemovedRecord { bucket, key: key.to_owned(), what };
        self.table.put(keys::removed(since, number), encode(&record));
        Ok(())
    }

    /// Gives up what was removed before so many others of its name.
    pub(super) fn trim_removed(&mut self, bucket: &str, key: &str) -> Applied<()> {
        let names = KeyRange::prefix(&keys::removed_names(self.bucket(bucket)?.id, key));
        let surplus = self.table.scan(names, Order::Descending).nth(REPLACED_MAX).transpose()?;
        surplus.map_or(Ok(()), |(row, _)| self.drop_removed(&row))
    }

    /// Gives up what has this row of its name.
    pub(super) fn drop_removed(&mut self, row: &[u8]) -> Applied<()> {
        let Some(since) = self.table.get(row)? else { return Ok(()) };
        let (since, number, record) = self.removed(row, &since)?;
        self.forget_removed(since, number, &record);
        self.give_up_removed(&record.what)
    }

    /// Since when something was removed, its number, and what it is, from the row of its name.
    pub(super) fn removed(
        &self,
        row: &[u8],
        since: &[u8],
    ) -> Applied<(Timestamp, u64, RemovedRecord)> {
        let number = keys::trailing_number(row).ok_or_else(|| corrupt("removed", "short key"))?;
        let since = decode("removed", since)?;
        Ok((since, number, get(&self.table, since, number)?))
    }

    fn give_up_removed(&mut self, what: &RemovedEntry) -> Applied<()> {
        match what {
            RemovedEntry::File(file) => self.give_up_file(file),
            RemovedEntry::Directory(directory) => self.give_up_directory(directory),
        }
    }

    fn forget_removed(&mut self, since: Timestamp, number: u64, record: &RemovedRecord) {
        self.counters.removed = self.counters.removed - record.what.totals();
        self.table.delete(keys::removed(since, number));
        self.table.delete(keys::removed_name(record.bucket, &record.key, number));
    }

    /// Brings back what was removed last under a key, there or under another one.
    pub(super) fn restore(&mut self, bucket: &str, key: &str, to: Option<&str>) -> Applied<Reply> {
        let what = self.take_removed(bucket, key)?;
        let to = to.unwrap_or(key);
        if !to.is_empty() {
            validate_key(to)?;
        }
        let tree = self.bucket(bucket)?.tree;
        match &what {
            RemovedEntry::File(_) => {
                if find_file(&self.table, &tree, to)?.is_some() {
                    return Err(precondition_failed(bucket, to, "the file exists").into());
                }
            }
            RemovedEntry::Directory(_) => {
                let (names, name) = components(to);
                if !name.is_empty() {
                    return Err(invalid("a folder comes back as a folder").into());
                }
                let found = find_directory(&self.table, &tree, &names)?;
                if found.is_some_and(|found| found.totals.files > 0) {
                    return Err(precondition_failed(bucket, to, "the folder exists").into());
                }
            }
        }
        self.reinsert(bucket, to, what)
    }

    /// Brings back what was removed last under a key, and keeps what is there now in its place.
    pub(super) fn exchange(&mut self, bucket: &str, key: &str) -> Applied<Reply> {
        let what = self.take_removed(bucket, key)?;
        match &what {
            // A file that has versions keeps them.
            RemovedEntry::File(_) => self.replaced = Removal::Undoable,
            // With versions, no folder leaves as a whole.
            RemovedEntry::Directory(_) if self.bucket(bucket)?.versioning != Versioning::Never => {}
            RemovedEntry::Directory(_) => {
                if let Some(now) = self.take_directory(bucket, key)? {
                    self.keep_removed(bucket, key, RemovedEntry::Directory(now))?;
                }
            }
        }
        self.reinsert(bucket, key, what)
    }

    /// What was removed last under a key, which is to be entered or given up.
    fn take_removed(&mut self, bucket: &str, key: &str) -> Applied<RemovedEntry> {
        let names = KeyRange::prefix(&keys::removed_names(self.bucket(bucket)?.id, key));
        let newest = self.table.scan(names, Order::Descending).next().transpose()?;
        let Some((row, since)) = newest else {
            let reason = format!("nothing that was removed as /{bucket}/{key} can be brought back");
            return Err(invalid(reason).into());
        };
        let (since, number, record) = self.removed(&row, &since)?;
        self.forget_removed(since, number, &record);
        Ok(record.what)
    }

    /// Enters something where nothing is.
    fn reinsert(&mut self, bucket: &str, key: &str, what: RemovedEntry) -> Applied<Reply> {
        let totals = what.totals();
        match what {
            RemovedEntry::File(file) => drop(self.place(bucket, key, file)?),
            RemovedEntry::Directory(directory) => {
                self.check_room_beside_versions(bucket, key)?;
                self.enter_directory(bucket, key, directory)?;
                self.posix().renumber_at(bucket, key)?;
            }
        }
        Ok(Reply::Totals(totals))
    }

    /// A folder that was removed before its bucket got versions comes back with null versions, like all files that were
    /// there then. They would pass for the latest ones, so no key in its place may have a version.
    fn check_room_beside_versions(&self, bucket: &str, folder: &str) -> Applied<()> {
        let record = self.bucket(bucket)?;
        if record.versioning == Versioning::Never {
            return Ok(());
        }
        if !self.has(Feature::UndeleteBesideVersions) {
            return Err(invalid("a folder does not come back to a bucket with versions").into());
        }
        let versions = KeyRange::prefix(&keys::versions_under(record.id, folder));
        let older = self.table.scan(versions, Order::Ascending).next().transpose()?;
        let (names, _) = components(folder);
        let present = find_directory(&self.table, &record.tree, &names)?;
        if older.is_some() || present.is_some_and(|present| present.totals.files > 0) {
            let reason =
                "the folder has other files or versions now; undelete it to another one with --to";
            return Err(precondition_failed(bucket, folder, reason).into());
        }
        Ok(())
    }

    /// Gives up what was removed longer ago than this, and before that whatever was removed from a bucket
    /// that is gone.
    pub(super) fn purge(&mut self, grace_ms: u64, limit: u32) -> Applied<Reply> {
        // No journal would tell the target of a move, which may have half of a folder.
        if self.state.has_move() {
            return Ok(Reply::Progress { more: false });
        }
        let limit = (limit as usize).min(super::COMMAND_CHUNKS_MAX);
        let gone = KeyRange::prefix(&keys::gone_buckets());
        let gone = self.table.scan(gone, Order::Ascending).next().transpose()?;
        if let Some((row, _)) = gone {
            let bucket = keys::trailing_number(&row).ok_or_else(|| corrupt("gone", "short key"))?;
            let names = KeyRange::prefix(&keys::removed_under(BucketId(bucket), ""));
            let due = self.table.scan(names, Order::Ascending).take(limit).map(|pair| {
                let (row, since) = pair?;
                let number = keys::trailing_number(&row);
                let number = number.ok_or_else(|| corrupt("removed", "short key"))?;
                Ok((decode("removed", &since)?, number))
            });
            let due = due.collect::<Result<Vec<_>, TableError>>()?;
            if self.purge_all(due, limit)? {
                self.table.delete(row);
            }
            return Ok(Reply::Progress { more: true });
        }
        self.redate_removed()?;
        let before = grace_began_before(self.cluster_time, grace_ms);
        let (start, end) = keys::removed_until(before);
        let due = self.table.scan(KeyRange::half_open(start, end), Order::Ascending).take(limit);
        let due = due.map(|pair| {
            keys::parse_removed(&pair?.0).ok_or_else(|| corrupt("removed", "short key"))
        });
        let due = due.collect::<Result<Vec<_>, TableError>>()?;
        Ok(Reply::Progress { more: !self.purge_all(due, limit)? })
    }

    /// Gives these up until it has done about `limit` things; says whether nothing is left of them or
    /// behind them.
    fn purge_all(&mut self, due: Vec<(Timestamp, u64)>, limit: usize) -> Applied<bool> {
        let mut done = 0;
        let mut is_last = due.len() < limit;
        let mut buckets = BTreeSet::new();
        for (since, number) in due {
            if done >= limit {
                is_last = false;
                break;
            }
            let record = get(&self.table, since, number)?;
            buckets.insert(record.bucket);
            done += match &record.what {
                RemovedEntry::File(file) => file.weight(),
                RemovedEntry::Directory(directory) => directory.layers.len(),
            };
            self.forget_removed(since, number, &record);
            self.give_up_removed(&record.what)?;
        }
        for bucket in buckets {
            self.drop_spent_tombstone(bucket)?;
        }
        Ok(is_last)
    }
}
