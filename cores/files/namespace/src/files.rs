//! Commands on buckets and files.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::attributes::{Field, Operation};
use onefold_files_api::content::Content;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{
    Attributes, Condition, CopyOptions, CreateOptions, FileInfo, FilePath, FilesError, Quota,
    Removal, Totals, Version, Versioning, limits, validate_bucket_name, validate_key,
};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::Feature;

use super::command::Reply;
use super::groups::Declined;
use super::keys;
use super::layers::find_entry;
use super::records::{
    BucketId, BucketRecord, Directory, FileRecord, RemovedEntry, SharedId, corrupt,
};
use super::state::{Applied, Change};
use super::tombstones::has_removed_files;
use super::tree::{components, find_directory, find_file, get_bucket, no_such_key};
use super::versions::{get_version, has_versions};
use super::walk::Walk;

/// Most buckets of a cluster (S3's bound on an account).
const BUCKETS_MAX: u64 = 10_000;

pub(super) fn precondition_failed(bucket: &str, key: &str, reason: &str) -> FilesError {
    let (bucket, key) = (bucket.to_owned(), key.to_owned());
    FilesError::PreconditionFailed { bucket, key, reason: reason.to_owned() }
}

pub(super) fn invalid(reason: impl Into<String>) -> FilesError {
    FilesError::Invalid { reason: reason.into() }
}

pub(super) fn no_folders_with_versions() -> FilesError {
    invalid("a folder cannot be renamed in a bucket with versions; copy its files and remove them")
}

/// Whether a condition holds for a path.
pub(super) fn check_path(
    view: &dyn View,
    root: &Directory,
    path: (&str, &str),
    condition: &Condition,
) -> Applied<()> {
    match condition {
        Condition::Always => Ok(()),
        Condition::InTree => match name_taken(view, root, path.1)? {
            Some(reason) => Err(precondition_failed(path.0, path.1, &reason).into()),
            None => Ok(()),
        },
        condition => {
            let file = find_file(view, root, path.1)?.map(|file| file.info);
            Ok(check_condition(path, file.as_ref(), condition)?)
        }
    }
}

/// Why a file of this key would share its name, or that of a folder above it, with something else.
fn name_taken(view: &dyn View, root: &Directory, key: &str) -> Result<Option<String>, TableError> {
    let (above, name) = components(key);
    let mut directory = Some(root.clone());
    let mut passed = String::new();
    for folder in above {
        let Some(inside) = &directory else { return Ok(None) };
        let file = folder.strip_suffix('/').unwrap_or(folder);
        passed.push_str(file);
        if !file.is_empty() && find_entry(view, inside, file)?.is_some() {
            return Ok(Some(format!("{passed:?} is a file there, and no folder")));
        }
        passed.push('/');
        directory = find_directory(view, inside, &[folder])?;
    }
    let Some(inside) = directory.filter(|_| !name.is_empty()) else { return Ok(None) };
    let folder = find_directory(view, &inside, &[&format!("{name}/")])?;
    Ok(folder.map(|_| "it is a folder; end it in / to put something into it".to_owned()))
}

/// Whether a condition holds for the file that is (or is not) there.
fn check_condition(
    path: (&str, &str),
    file: Option<&FileInfo>,
    condition: &Condition,
) -> Result<(), FilesError> {
    let (bucket, key) = path;
    match (condition, file) {
        (Condition::Always | Condition::InTree, _) | (Condition::IfAbsent, None) => Ok(()),
        (Condition::IfAbsent, Some(_)) => {
            Err(precondition_failed(bucket, key, "it was to be absent, and it exists"))
        }
        (Condition::IfMatch(_), None) => Err(no_such_key(bucket, key)),
        (Condition::IfMatch(etag), Some(file)) if file.etag == *etag => Ok(()),
        (Condition::IfMatch(etag), Some(file)) => {
            let reason = format!("its ETag was to be {etag} and is {}", file.etag);
            Err(precondition_failed(bucket, key, &reason))
        }
    }
}

/// Bounds what is stored with a file.
pub(super) fn check_attributes(attributes: &Attributes) -> Result<(), FilesError> {
    let bytes = attributes.size_bytes();
    if bytes <= limits::ATTRIBUTE_BYTES_MAX {
        return Ok(());
    }
    Err(FilesError::TooLarge {
        what: "the file's metadata".to_owned(),
        bytes: bytes as u64,
        maximum: limits::ATTRIBUTE_BYTES_MAX as u64,
    })
}

/// Bounds a content that is to be a whole file.
pub(super) fn check_size(content: &Content) -> Result<(), FilesError> {
    let bytes = content.size();
    if content.inline.len() > limits::INLINE_BYTES_MAX {
        let bytes = content.inline.len();
        return Err(invalid(format!("{bytes} bytes are too many to be kept inline")));
    }
    if bytes <= limits::FILE_BYTES_MAX {
        return Ok(());
    }
    let maximum = limits::FILE_BYTES_MAX;
    Err(FilesError::TooLarge { what: "the file".to_owned(), bytes, maximum })
}

impl Change<'_> {
    pub(super) fn create_bucket(&mut self, bucket: &str) -> Applied<Reply> {
        validate_bucket_name(bucket)?;
        if get_bucket(&self.table, bucket)?.is_some() {
            return Err(FilesError::BucketExists { bucket: bucket.to_owned() }.into());
        }
        self.check_name_is_here(bucket)?;
        self.add_bucket(bucket)?;
        self.set_default_storage(bucket).map(|()| Reply::Done)
    }

    pub(super) fn create_bucket_with(
        &mut self,
        bucket: &str,
        settings: Vec<(BucketSetting, Bytes)>,
    ) -> Applied<Reply> {
        self.create_bucket(bucket)?;
        for (setting, value) in settings {
            self.set_setting(bucket, setting, Some(value))?;
        }
        Ok(Reply::Done)
    }

    /// Enters an empty bucket under a name that none has.
    pub(super) fn add_bucket(&mut self, bucket: &str) -> Applied<Reply> {
        if self.counters.buckets + self.buckets_elsewhere()? >= BUCKETS_MAX {
            return Err(
                invalid(format!("there are {BUCKETS_MAX} buckets; no more can be had")).into()
            );
        }
        self.put_empty_bucket(bucket);
        Ok(Reply::Done)
    }

    pub(super) fn put_empty_bucket(&mut self, bucket: &str) {
        let (id, layer) = (BucketId(self.next_id()), SharedId(self.next_id()));
        self.counters.buckets += 1;
        let record = BucketRecord {
            id,
            created: self.time,
            tree: Directory::new(layer),
            versioning: Versioning::Never,
            older: Totals::default(),
            part_bytes: 0,
            quota: Quota::default(),
        };
        self.put_bucket(bucket, &record);
    }

    pub(super) fn check_bucket_is_empty(&self, bucket: &str) -> Applied<()> {
        let record = self.bucket(bucket)?;
        let is_empty = record.tree.totals.files == 0 && !has_versions(&self.table, record.id)?;
        if !is_empty || self.has_uploads(record.id)? {
            return Err(FilesError::BucketNotEmpty { bucket: bucket.to_owned() }.into());
        }
        Ok(())
    }

    pub(super) fn delete_bucket(&mut self, bucket: &str) -> Applied<Reply> {
        self.check_bucket_is_empty(bucket)?;
        if self.is_moving(bucket) {
            return Err(Declined::Busy(format!("the bucket {bucket:?} is moving")).into());
        }
        let record = self.bucket(bucket)?;
        self.forget_settings(record.id)?;
        self.posix().forget_mounts(record.id)?;
        self.forget_journal(record.id)?;
        self.counters.buckets -= 1;
        if has_removed_files(&self.table, record.id)? {
            self.table.put(keys::gone_bucket(record.id), Vec::new());
        }
        self.give_up_empty(&record.tree)?;
        self.forget_bucket(bucket);
        Ok(Reply::Done)
    }

    pub(super) fn forget_settings(&mut self, bucket: BucketId) -> Applied<()> {
        let settings = KeyRange::prefix(&keys::settings(bucket));
        let settings: Result<Vec<_>, TableError> =
            self.table.scan(settings, Order::Ascending).map(|pair| Ok(pair?.0)).collect();
        for setting in settings? {
            self.table.delete(setting.to_vec());
        }
        Ok(())
    }

    pub(super) fn put_file(
        &mut self,
        bucket: &str,
        key: &str,
        content: Content,
        etag: String,
        options: CreateOptions,
    ) -> Applied<Reply> {
        validate_key(key)?;
        check_attributes(&options.attributes)?;
        check_size(&content)?;
        let conditions = [&options.condition];
        self.check_target((bucket, key), &conditions)?;
        let mut attributes = options.attributes;
        self.lock_by_default(bucket, &mut attributes)?;
        self.chunks().reference(&content)?;
        let info = FileInfo { size: content.size(), etag, modified: self.time, attributes };
        let mut file = FileRecord::new(info, content);
        let is_pinned = matches!(options.condition, Condition::IfMatch(_));
        if is_pinned && self.posix().continues_inode(bucket, key, &mut file.info.attributes)? {
            return Ok(Reply::File(self.place_same(bucket, key, file)?));
        }
        Ok(Reply::File(self.posix().place_put(bucket, key, file)?))
    }

    pub(super) fn check_target(
        &self,
        path: (&str, &str),
        conditions: &[&Condition],
    ) -> Applied<()> {
        let record = self.bucket(path.0)?;
        for condition in conditions {
            check_path(&self.table, &record.tree, path, condition)?;
        }
        Ok(())
    }

    /// Removes the file in whose place another one comes.
    pub(super) fn drop_replaced(&mut self, bucket: &str, key: &str) -> Applied<()> {
        let Some(file) = self.take_file(bucket, key)? else { return Ok(()) };
        self.dispose_replaced(bucket, key, file)
    }

    /// The same for one that was taken out of the tree already.
    pub(super) fn dispose_replaced(
        &mut self,
        bucket: &str,
        key: &str,
        file: FileRecord,
    ) -> Applied<()> {
        self.dispose(bucket, key, file, self.replaced)?;
        if self.replaced == Removal::Undoable {
            self.trim_removed(bucket, key)?;
        }
        Ok(())
    }

    /// Removes the file in the tree; says whether there was one.
    pub(super) fn drop_file(&mut self, bucket: &str, key: &str, removal: Removal) -> Applied<bool> {
        let Some(file) = self.take_file(bucket, key)? else { return Ok(false) };
        self.dispose(bucket, key, file, removal)?;
        Ok(true)
    }

    fn dispose(
        &mut self,
        bucket: &str,
        key: &str,
        file: FileRecord,
        removal: Removal,
    ) -> Applied<()> {
        match removal {
            Removal::Undoable => self.keep_removed(bucket, key, RemovedEntry::File(file)),
            Removal::Final => self.give_up_file(&file),
        }
    }

    pub(super) fn make_directory(
        &mut self,
        bucket: &str,
        key: &str,
        etag: String,
    ) -> Applied<Reply> {
        validate_key(key)?;
        if !key.ends_with('/') {
            return Err(invalid("a folder's key ends in a slash").into());
        }
        if find_file(&self.table, &self.bucket(bucket)?.tree, key)?.is_none() {
            let (modified, attributes) = (self.time, Attributes::default());
            let info = FileInfo { size: 0, etag, modified, attributes };
            self.place(bucket, key, FileRecord::new(info, Content::default()))?;
        }
        Ok(Reply::Done)
    }

    pub(super) fn remove(
        &mut self,
        bucket: &str,
        keys: &[String],
        removal: Removal,
    ) -> Applied<Reply> {
        if keys.len() > limits::REMOVE_KEYS_MAX {
            let reason = format!("{} keys; at most 1,000 are removed at once", keys.len());
            return Err(invalid(reason).into());
        }
        self.bucket(bucket)?;
        let mut removed = Vec::with_capacity(keys.len());
        for key in keys {
            removed.push(self.remove_latest(bucket, key, false, removal)?.existed);
        }
        Ok(Reply::Removed(removed))
    }

    /// A file that is gone is no error: the client may have repeated its call.
    pub(super) fn remove_unchanged(&mut self, path: &FilePath, read: &FileInfo) -> Applied<Reply> {
        let (bucket, key) = (path.bucket(), path.key());
        let Some(file) = find_file(&self.table, &self.bucket(bucket)?.tree, key)? else {
            return Ok(Reply::Done);
        };
        if !file.info.is_as_read(read) {
            return Err(precondition_failed(bucket, key, "it was changed meanwhile").into());
        }
        self.remove_latest(bucket, key, false, Removal::Undoable)?;
        Ok(Reply::Done)
    }

    pub(super) fn remove_prefix(
        &mut self,
        bucket: &str,
        prefix: &str,
        limit: u32,
        removal: Removal,
    ) -> Applied<Reply> {
        let record = self.bucket(bucket)?;
        let is_folder = prefix.is_empty() || prefix.ends_with('/');
        if is_folder && record.versioning == Versioning::Never {
            let Some(directory) = self.take_directory(bucket, prefix)? else {
                return Ok(Reply::RemovedSome { count: 0, more: false });
            };
            let count = directory.totals.files;
            match removal {
                Removal::Undoable => {
                    self.keep_removed(bucket, prefix, RemovedEntry::Directory(directory))?;
                }
                Removal::Final => self.give_up_directory(&directory)?,
            }
            return Ok(Reply::RemovedSome { count, more: false });
        }
        let limit = (limit as usize).min(limits::REMOVE_KEYS_MAX);
        let mut found = Vec::new();
        let mut walk = Walk::starting_at(&self.table, &record.tree, prefix.as_bytes())?;
        while found.len() < limit
            && let Some(file) = walk.next()?
            && file.key.starts_with(prefix.as_bytes())
        {
            found.push(file.key);
        }
        drop(walk);
        for key in &found {
            let key = core::str::from_utf8(key).map_err(|error| corrupt("name", error))?;
            self.remove_latest(bucket, key, false, removal)?;
        }
        Ok(Reply::RemovedSome { count: found.len() as u64, more: found.len() == limit })
    }

    pub(super) fn rename(
        &mut self,
        from: &FilePath,
        to: &FilePath,
        condition: &Condition,
    ) -> Applied<Reply> {
        let (target, source) = (self.bucket(to.bucket())?, self.bucket(from.bucket())?);
        if from.is_bucket() || to.is_bucket() || from.is_directory() != to.is_directory() {
            return Err(invalid("a file is renamed to a file, a folder to a folder").into());
        }
        validate_key(to.key())?;
        let has_versions =
            [&source, &target].iter().any(|bucket| bucket.versioning != Versioning::Never);
        if from.is_directory() {
            if has_versions {
                return Err(no_folders_with_versions().into());
            }
            return self.rename_directory((from, &source), (to, &target));
        }
        let no_source = || no_such_key(from.bucket(), from.key());
        if !has_versions && from != to {
            let mut file = self.take_file(from.bucket(), from.key())?.ok_or_else(no_source)?;
            self.check_target((to.bucket(), to.key()), &[condition])?;
            self.set_rights_of_renamed(from, to, &mut file.info.attributes)?;
            self.drop_replaced(to.bucket(), to.key())?;
            self.enter_file(to.bucket(), to.key(), file)?;
            return Ok(Reply::Done);
        }
        let mut file = find_file(&self.table, &source.tree, from.key())?.ok_or_else(no_source)?;
        self.check_target((to.bucket(), to.key()), &[condition])?;
        if from != to {
            self.set_rights_of_renamed(from, to, &mut file.info.attributes)?;
            self.share_file(&file)?;
            self.place(to.bucket(), to.key(), file)?;
            self.remove_latest(from.bucket(), from.key(), false, Removal::Final)?;
        }
        Ok(Reply::Done)
    }

    /// A file keeps its ACL and its lock only within its bucket: whoever moves it may have no right to set them in another.
    fn set_rights_of_renamed(
        &self,
        from: &FilePath,
        to: &FilePath,
        attributes: &mut Attributes,
    ) -> Applied<()> {
        if !self.has(Feature::RightsOfCopies) {
            return Ok(());
        }
        if from.bucket() != to.bucket() {
            attributes.keep_for(Operation::NativeCopy);
        }
        self.lock_by_default(to.bucket(), attributes)
    }

    fn rename_directory(
        &mut self,
        (from, source): (&FilePath, &BucketRecord),
        (to, target): (&FilePath, &BucketRecord),
    ) -> Applied<Reply> {
        let (from_names, _) = components(from.key());
        let (to_names, _) = components(to.key());
        if find_directory(&self.table, &source.tree, &from_names)?.is_none() {
            return Err(no_such_key(from.bucket(), from.key()).into());
        }
        if from == to {
            return Ok(Reply::Done);
        }
        if from.bucket() == to.bucket() && to.key().starts_with(from.key()) {
            return Err(invalid(format!("{from} cannot be moved into itself")).into());
        }
        if find_directory(&self.table, &target.tree, &to_names)?.is_some() {
            return Err(precondition_failed(to.bucket(), to.key(), "the folder exists").into());
        }
        let directory = self.take_directory(from.bucket(), from.key())?;
        let directory = directory.expect("it was found just now");
        self.enter_directory(to.bucket(), to.key(), directory)?;
        Ok(Reply::Done)
    }

    pub(super) fn copy(
        &mut self,
        from: &FilePath,
        version: Option<Version>,
        to: &FilePath,
        options: CopyOptions,
    ) -> Applied<Reply> {
        let file = self.copied(from, version, to, options)?;
        Ok(Reply::File(self.posix().place_put(to.bucket(), to.key(), file)?))
    }

    /// The record of a copy, whose content is referenced.
    pub(super) fn copied(
        &mut self,
        from: &FilePath,
        version: Option<Version>,
        to: &FilePath,
        options: CopyOptions,
    ) -> Applied<FileRecord> {
        validate_key(to.key())?;
        let source = (from.bucket(), from.key());
        let mut file = get_version(&self.table, &self.bucket(from.bucket())?, source, version)?;
        if let Some(etag) = &options.source_etag
            && *etag != file.info.etag
        {
            let reason = format!("its ETag was to be {etag} and is {}", file.info.etag);
            return Err(precondition_failed(from.bucket(), from.key(), &reason).into());
        }
        self.check_target((to.bucket(), to.key()), &[&options.condition])?;
        file.info.modified = self.time;
        if let Some(mut attributes) = options.attributes {
            // A key stays with its bytes.
            if !attributes.is_encrypted() {
                attributes.copy_field(Field::Encryption, &file.info.attributes);
            }
            check_attributes(&attributes)?;
            file.info.attributes = attributes;
        } else if self.has(Feature::RightsOfCopies) {
            file.info.attributes.keep_for(Operation::NativeCopy);
        }
        if self.has(Feature::RightsOfCopies) {
            self.lock_by_default(to.bucket(), &mut file.info.attributes)?;
        }
        self.share_file(&file)?;
        Ok(file)
    }
}
