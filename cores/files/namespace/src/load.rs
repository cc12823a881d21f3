//! Making buckets the copies of others, with their times, ETags and numbers of versions; and closing the
//! namespace to its users meanwhile.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::image::{
    BucketImage, HIDDEN, Load, LoadStep, Slot, StoredRecords, StoredVersion,
};
use onefold_files_api::{FilesError, Version, limits, sectors, validate_bucket_name};
use onefold_table_core::{KeyRange, Order, TableError, View};
use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::files::{check_size, invalid};
use super::keys;
use super::records::{FileRecord, RecordRun, corrupt, decode, encode};
use super::state::{Applied, Change};
use super::tree::get_any_bucket;
use super::versions::{VersionRecord, sequence_of};

/// More numbers than any namespace has given out, and room for as many to come.
const NUMBER_MAX: u64 = u64::MAX / 2;

/// Who may load the namespace.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Fence {
    epoch: u64,
    /// Why users' changes are refused.
    closed: Option<String>,
}

impl Fence {
    pub(super) fn read(view: &dyn View) -> Result<Self, TableError> {
        view.get(keys::FENCE)?.map_or(Ok(Self::default()), |bytes| decode("fence", &bytes))
    }

    pub(super) fn check(self) -> Result<(), FilesError> {
        self.closed.map_or(Ok(()), |reason| Err(FilesError::closed(&reason)))
    }
}

fn bucket_of(step: &LoadStep) -> Option<&str> {
    match step {
        LoadStep::Close(_) | LoadStep::Open | LoadStep::Numbers(_) => None,
        LoadStep::Bucket(BucketImage { name, .. })
        | LoadStep::Settings(name, _)
        | LoadStep::Put(name, _)
        | LoadStep::Records(name, _)
        | LoadStep::Drop(name, _)
        | LoadStep::DropBucket(name)
        | LoadStep::Reveal(name, _) => Some(name),
    }
}

/// The bucket that the steps of a load change, unless they change only hidden ones, which are in the root.
pub(super) fn loaded_bucket(load: &Load) -> Option<&str> {
    load.steps.iter().filter_map(bucket_of).find(|bucket| !bucket.starts_with(HIDDEN))
}

impl Change<'_> {
    pub(super) fn load(&mut self, Load { epoch, steps }: Load) -> Applied<Reply> {
        self.ignores_quota = true;
        for step in steps {
            self.check_loader(epoch, &step)?;
            if let Some(bucket) = bucket_of(&step) {
                self.posix().end_exclusive_lease(bucket)?;
            }
            let exists =
                bucket_of(&step).map(|bucket| self.enter_any_bucket(bucket)).transpose()?;
            match step {
                LoadStep::Close(reason) => {
                    self.posix().end_all_leases()?;
                    self.table.put(keys::FENCE, encode(&Fence { epoch, closed: Some(reason) }));
                }
                LoadStep::Open => {
                    self.table.put(keys::FENCE, encode(&Fence { epoch, closed: None }))
                }
                LoadStep::Numbers(last) if last > NUMBER_MAX => {
                    return Err(invalid("the image has numbers that no cluster gives out").into());
                }
                LoadStep::Numbers(last) => self.counters.last_id = self.counters.last_id.max(last),
                LoadStep::Bucket(bucket) => self.load_bucket(bucket, exists == Some(true))?,
                LoadStep::Settings(bucket, settings) => {
                    self.load_settings(&bucket, settings)?;
                    self.update_webhook_readers(&bucket)?;
                }
                LoadStep::Put(bucket, version) => self.load_version(&bucket, version, None)?,
                LoadStep::Records(bucket, records) => {
                    let key = records.slot.key.clone();
                    if !self.load_records(&bucket, records)? {
                        let reason = format!("the image's records of {key:?} do not fit the file");
                        return Err(invalid(reason).into());
                    }
                }
                LoadStep::Drop(..) | LoadStep::DropBucket(_) if exists == Some(false) => {}
                LoadStep::Drop(bucket, slot) => self.empty_slot(&bucket, &slot)?,
                LoadStep::DropBucket(bucket) => self.drop_bucket(&bucket)?,
                LoadStep::Reveal(hidden, name) => self.reveal(&hidden, name)?,
            }
            // The next step finds the buckets in the table.
            self.settle_buckets()?;
        }
        Ok(Reply::Done)
    }

    fn check_loader(&self, epoch: u64, step: &LoadStep) -> Applied<()> {
        let fence = Fence::read(&self.table)?;
        let may = match step {
            LoadStep::Close(_) if epoch > fence.epoch => true,
            LoadStep::Close(_) | LoadStep::Open if epoch == 0 => false,
            _ if epoch == 0 => {
                fence.check()?;
                bucket_of(step).is_none_or(|bucket| bucket.starts_with(HIDDEN))
            }
            _ => epoch == fence.epoch && fence.closed.is_some(),
        };
        let reason = "another restore or switch has taken over; wait for that one";
        if may { Ok(()) } else { Err(invalid(reason).into()) }
    }

    fn load_bucket(&mut self, image: BucketImage, exists: bool) -> Applied<()> {
        if !exists {
            if !image.name.starts_with(HIDDEN) {
                validate_bucket_name(&image.name)?;
            }
            self.add_bucket(&image.name)?;
            self.enter_any_bucket(&image.name)?;
        }
        let record = self.change_bucket(&image.name)?;
        (record.created, record.versioning, record.quota) =
            (image.created, image.versioning, image.quota);
        Ok(())
    }

    pub(super) fn load_settings(
        &mut self,
        bucket: &str,
        settings: Vec<(u8, Bytes)>,
    ) -> Applied<()> {
        let id = self.bucket(bucket)?.id;
        self.forget_settings(id)?;
        self.posix().note_bucket(bucket)?;
        for (number, value) in settings {
            self.table.put([&keys::settings(id)[..], &[number]].concat(), value);
        }
        Ok(())
    }

    pub(super) fn load_version(
        &mut self,
        bucket: &str,
        stored: StoredVersion,
        naming: Option<RecordRun>,
    ) -> Applied<()> {
        let StoredVersion { slot, version, modified, info, content, .. } = stored;
        check_size(&content)?;
        // The marker of a folder that becomes a bucket.
        if let Some(marker) = info.as_ref().filter(|it| slot.key.is_empty() && it.size == 0)
            && self.is_at_level_3()?
        {
            return self.posix().put_top_marker(bucket, marker);
        }
        let size = info.as_ref().map_or(0, |info| info.size);
        let is_sealed =
            info.as_ref().is_some_and(|info| sectors::key_id(&info.attributes).is_some());
        let is_sound = !slot.key.is_empty()
            && (size == content.size()
                || is_sealed && sectors::stored_size(size) == content.size())
            && slot.sequence.is_none_or(|sequence| sequence <= self.counters.last_id);
        if !is_sound {
            return Err(invalid(format!("the image has {:?} as no file can be", slot.key)).into());
        }
        self.chunks().reference(&content)?;
        self.empty_slot(bucket, &slot)?;
        let file = info.map(|info| FileRecord { info, content, records: Vec::from_iter(naming) });
        self.fill_slot(bucket, &slot, VersionRecord { version, modified, file })
    }

    /// Says whether they fit the file; if not, nothing changes.
    pub(super) fn load_records(&mut self, bucket: &str, records: StoredRecords) -> Applied<bool> {
        let StoredRecords { slot, first, offset, lengths } = records;
        let Some(mut version) = self.take_slot(bucket, &slot)? else { return Ok(false) };
        let end = lengths.iter().try_fold(offset, |end, length| end.checked_add(*length));
        let fitting = version.file.as_mut().filter(|file| {
            first == file.records.last().map_or(0, |run| run.end)
                && (1..=limits::APPEND_RECORDS_MAX).contains(&lengths.len())
                && end.is_some_and(|end| end <= file.info.size)
        });
        let fits = fitting.is_some();
        if let Some(file) = fitting {
            self.add_records(&mut file.records, offset, lengths)?;
        }
        self.fill_slot(bucket, &slot, version)?;
        Ok(fits)
    }

    pub(super) fn empty_slot(&mut self, bucket: &str, slot: &Slot) -> Applied<()> {
        let file = self.take_slot(bucket, slot)?.and_then(|version| version.file);
        file.map_or(Ok(()), |file| self.give_up_file(&file))
    }

    /// The caller has to enter it somewhere or to give it up.
    fn take_slot(&mut self, bucket: &str, slot: &Slot) -> Applied<Option<VersionRecord>> {
        let Some(sequence) = slot.sequence else {
            return Ok(self.take_file(bucket, &slot.key)?.map(VersionRecord::of));
        };
        let id = self.bucket(bucket)?.id;
        let Some(stored) = self.table.get(&keys::version(id, &slot.key, sequence))? else {
            return Ok(None);
        };
        let version: VersionRecord = decode("version", &stored)?;
        // A newer null version may have been loaded before this one goes.
        let null = sequence_of(&self.table, id, &slot.key, Version::Null)?;
        self.forget_listed(bucket, &slot.key, sequence, &version)?;
        if let Some(null) = null.filter(|null| *null != sequence) {
            self.table.put(keys::null_version(id, &slot.key), encode(&null));
        }
        Ok(Some(version))
    }

    fn fill_slot(&mut self, bucket: &str, slot: &Slot, version: VersionRecord) -> Applied<()> {
        match (slot.sequence, version) {
            (Some(sequence), version) => self.list_version(bucket, &slot.key, sequence, &version),
            (None, VersionRecord { file: Some(file), .. }) => {
                self.posix().enter_loaded(bucket, &slot.key, file)
            }
            (None, _) => {
                Err(invalid("the image has a delete marker in the place of a file").into())
            }
        }
    }

    fn drop_bucket(&mut self, bucket: &str) -> Applied<()> {
        self.empty_bucket(bucket)?;
        self.delete_bucket(bucket).map(drop)
    }

    /// Gives up a bucket's uploads and latest files.
    pub(super) fn empty_bucket(&mut self, bucket: &str) -> Applied<()> {
        let uploads = KeyRange::prefix(&keys::uploads_under(self.bucket(bucket)?.id, ""));
        let rows: Result<Vec<_>, _> = self.table.scan(uploads, Order::Ascending).collect();
        for (row, _) in rows? {
            let (key, upload) =
                keys::parse_upload(&row).ok_or_else(|| corrupt("upload", "malformed key"))?;
            self.abort_upload((bucket, &key, &upload.to_string()))?;
        }
        if let Some(tree) = self.take_directory(bucket, "")? {
            self.give_up_directory(&tree)?;
        }
        // What it held leaves the counters.
        self.settle_buckets()?;
        self.enter_any_bucket(bucket).map(drop)
    }

    fn reveal(&mut self, hidden: &str, name: String) -> Applied<()> {
        validate_bucket_name(&name)?;
        if get_any_bucket(&self.table, &name)?.is_some() {
            return Err(FilesError::BucketExists { bucket: name }.into());
        }
        self.check_name_is_here(&name)?;
        let record = self.bucket(hidden)?;
        self.forget_bucket(hidden);
        self.put_bucket(&name, &record);
        // Copies then have a position to start from, even if it never changes.
        self.append_to_journal(&record, [])?;
        self.reveal_webhook_readers(&name)
    }
}
