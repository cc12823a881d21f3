//! Takes the pages of an export into the hidden bucket of a transfer.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_api::image::{BucketEntry, Slot};
use onefold_table_core::{KeyRange, Order, View};

use super::super::command::COMMAND_CHUNKS_MAX;
use super::super::keys;
use super::super::query::text;
use super::super::records::{RecordRun, RemovedEntry, UploadId, corrupt, encode};
use super::super::state::{Applied, Change};
use super::super::uploads::parts;
use super::super::walk::Walk;
use super::Scope;
use super::export::{Item, SCRATCH_FOLDER, Step};
use super::transfers::{scratch, staging};

impl Change<'_> {
    /// Answers how many items it has taken: not all, if a scope has more to clear than one command may.
    pub(super) fn import(&mut self, number: u64, items: Vec<Item>) -> Applied<u64> {
        let (staging, scratch) = (staging(number), scratch(number));
        self.enter_internal_bucket(&staging)?;
        let (mut budget, mut taken) = (2 * COMMAND_CHUNKS_MAX, 0);
        for Item(step) in items {
            match step {
                Step::Numbers(last) => self.counters.last_id = self.counters.last_id.max(last),
                Step::Bucket(image) => {
                    let record = self.change_bucket(&staging)?;
                    (record.created, record.versioning, record.quota) =
                        (image.created, image.versioning, image.quota);
                }
                Step::Clear(scope) => {
                    if !self.clear(&staging, &scope, &mut budget)? {
                        break;
                    }
                }
                Step::Entry(false, entry, identity) => {
                    self.import_entry(&staging, entry, identity)?
                }
                Step::Entry(true, entry, identity) => {
                    self.enter_internal_bucket(&scratch)?;
                    self.import_entry(&scratch, entry, identity)?;
                }
                Step::Upload(key, upload, record) => {
                    self.check_upload_is_new(upload)?;
                    let bucket = self.bucket(&staging)?.id;
                    self.table.put(keys::upload(bucket, &key, upload), encode(&record));
                }
                Step::Part(upload, number, part) => {
                    self.chunks().reference(&part.content)?;
                    self.change_bucket(&staging)?.part_bytes += part.content.size();
                    self.table.put(keys::part(upload, number), encode(&part));
                }
                Step::Leases(rows) => self.posix().import_leases(&staging, rows)?,
                Step::Journal(part) => self.import_journal(&staging, part)?,
                Step::BeginRemoved => {
                    self.enter_internal_bucket(&scratch)?;
                    if let Some(left) = self.take_directory(&scratch, "")? {
                        self.give_up_directory(&left)?;
                    }
                }
                Step::EndRemoved(key, since, is_folder) => {
                    self.enter_internal_bucket(&scratch)?;
                    let what = match is_folder {
                        true => self
                            .take_directory(&scratch, SCRATCH_FOLDER)?
                            .map(RemovedEntry::Directory),
                        false => self.take_file(&scratch, SCRATCH_FOLDER)?.map(RemovedEntry::File),
                    };
                    what.map_or(Ok(()), |what| {
                        self.keep_removed_since(&staging, &key, what, since)
                    })?;
                }
            }
            taken += 1;
        }
        Ok(taken)
    }

    fn import_entry(
        &mut self,
        bucket: &str,
        entry: BucketEntry,
        identity: Option<u64>,
    ) -> Applied<()> {
        match entry {
            BucketEntry::Settings(settings) => self.load_settings(bucket, settings),
            BucketEntry::Version(version) => {
                self.load_version(bucket, version, identity.map(RecordRun::naming))
            }
            // Records that do not fit are of a file that has changed between two pages, and comes again.
            BucketEntry::Records(records) => self.load_records(bucket, records).map(drop),
        }
    }

    /// Parts are keyed by their upload alone.
    fn check_upload_is_new(&self, upload: UploadId) -> Applied<()> {
        if parts(&self.table, upload, 0).next().is_none() {
            return Ok(());
        }
        let reason = format!("the target group has an upload {upload} already");
        Err(FilesError::Unavailable { reason }.into())
    }

    /// Removes what a bucket has in a scope, while the budget lasts; says whether nothing is left.
    pub(super) fn clear(
        &mut self,
        bucket: &str,
        scope: &Scope,
        budget: &mut usize,
    ) -> Applied<bool> {
        let (record, start) = (self.bucket(bucket)?, scope.start());
        let mut slots = Vec::new();
        let mut walk = Walk::starting_at(&self.table, &record.tree, start.as_bytes())?;
        while slots.len() < *budget
            && let Some(found) = walk.next()?
            && let key = text(found.key)?
            && scope.contains(&key)
        {
            slots.push(Slot { key, sequence: None });
        }
        drop(walk);
        *budget -= slots.len();
        let versions = keys::versions_under(record.id, start);
        let versions = self.named_rows(&versions, scope, budget, keys::parse_version)?;
        slots.extend(versions.into_iter().map(|(key, at)| Slot { key, sequence: Some(at) }));
        for slot in slots {
            self.empty_slot(bucket, &slot)?;
        }
        let uploads = keys::uploads_under(record.id, start);
        for (key, upload) in self.named_rows(&uploads, scope, budget, keys::parse_upload)? {
            self.abort_upload((bucket, &key, &upload.to_string()))?;
        }
        let removed = keys::removed_under(record.id, start);
        for (key, number) in self.named_rows(&removed, scope, budget, keys::parse_removed_name)? {
            self.drop_removed(&keys::removed_name(record.id, &key, number))?;
        }
        Ok(*budget > 0)
    }

    /// The keys and numbers of the rows with a prefix that are in a scope, while the budget lasts.
    fn named_rows<T>(
        &self,
        prefix: &[u8],
        scope: &Scope,
        budget: &mut usize,
        parse: fn(&[u8]) -> Option<(String, T)>,
    ) -> Applied<Vec<(String, T)>> {
        let mut rows = Vec::new();
        for pair in self.table.scan(KeyRange::prefix(prefix), Order::Ascending).take(*budget) {
            let row = parse(&pair?.0).ok_or_else(|| corrupt("row", "malformed key"))?;
            if !scope.contains(&row.0) {
                break;
            }
            rows.push(row);
        }
        *budget -= rows.len();
        Ok(rows)
    }
}
