//! Versions: what is kept when a file of a versioned bucket is replaced or removed.
//!
//! The tree holds the latest version of each key that is a file. Everything else lies in a list of its
//! own, `V`: older versions and delete markers, of each key the newest first. So a key that the tree
//! lacks but the list has is one whose newest version is a delete marker; when that marker is removed,
//! the file below it goes back into the tree. Whoever knows nothing of versions finds the tree as it
//! always was.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use onefold_files_api::attributes::{Operation, Value};
use onefold_files_api::journal::ChangeKind;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{
    Attributes, FileInfo, FilesError, HeaderChanges, Removal, RemoveTarget, Removed, Version,
    Versioning, limits, lock,
};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::{Feature, Timestamp};
use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::files::{check_attributes, precondition_failed};
use super::keys;
use super::records::{BucketId, BucketRecord, FileRecord, corrupt, decode, encode};
use super::state::{Applied, Change};
use super::tree::{find_file, no_such_key};

/// An older version or a delete marker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VersionRecord {
    pub(crate) version: Version,
    pub(crate) modified: Timestamp,
    /// `None` for a delete marker.
    pub(crate) file: Option<FileRecord>,
}

impl VersionRecord {
    /// A file of the tree as it would stand in the list.
    pub(super) fn of(file: FileRecord) -> Self {
        let (version, modified) = (file.info.attributes.version(), file.info.modified);
        Self { version, modified, file: Some(file) }
    }
}

/// Where a version is found.
pub(super) enum Place {
    /// It is the latest, and a file.
    Tree(FileRecord),
    /// In the list, under this sequence.
    List(u64, VersionRecord),
}

/// The list of a key's versions with their sequences, newest first, from below `below`.
pub(super) fn versions_of(
    view: &dyn View,
    bucket: BucketId,
    key: &str,
    below: u64,
) -> impl Iterator<Item = Result<(u64, VersionRecord), TableError>> {
    let all = KeyRange::prefix(&keys::versions_of(bucket, key));
    let range = all.rest_after(keys::version(bucket, key, below));
    view.scan(range, Order::Ascending).map(|pair| {
        let (key, value) = pair?;
        let (_, sequence) =
            keys::parse_version(&key).ok_or_else(|| corrupt("version", "malformed key"))?;
        Ok((sequence, decode("version", &value)?))
    })
}

/// The newest in the list of a key.
pub(super) fn newest(
    view: &dyn View,
    bucket: BucketId,
    key: &str,
) -> Result<Option<(u64, VersionRecord)>, TableError> {
    versions_of(view, bucket, key, u64::MAX).next().transpose()
}

/// Under which sequence the list has a version, if it has it.
pub(super) fn sequence_of(
    view: &dyn View,
    bucket: BucketId,
    key: &str,
    version: Version,
) -> Result<Option<u64>, TableError> {
    match version {
        Version::Number(number) => Ok(Some(number)),
        Version::Null => {
            let sequence = view.get(&keys::null_version(bucket, key))?;
            sequence.map(|bytes| decode("null version", &bytes)).transpose()
        }
    }
}

/// Finds a version.
pub(super) fn find_version(
    view: &dyn View,
    bucket: &BucketRecord,
    key: &str,
    version: Version,
) -> Result<Option<Place>, TableError> {
    if let Some(file) = find_file(view, &bucket.tree, key)?
        && file.info.attributes.version() == version
    {
        return Ok(Some(Place::Tree(file)));
    }
    let Some(sequence) = sequence_of(view, bucket.id, key, version)? else { return Ok(None) };
    let Some(bytes) = view.get(&keys::version(bucket.id, key, sequence))? else { return Ok(None) };
    Ok(Some(Place::List(sequence, decode("version", &bytes)?)))
}

fn delete_marker(bucket: &str, key: &str, record: &VersionRecord) -> FilesError {
    let (bucket, key) = (bucket.to_owned(), key.to_owned());
    FilesError::DeleteMarker { bucket, key, version: record.version, modified: record.modified }
}

/// The file that a request for a version, or for the latest, is about.
pub(super) fn get_version(
    view: &dyn View,
    record: &BucketRecord,
    (bucket, key): (&str, &str),
    version: Option<Version>,
) -> Result<FileRecord, super::state::Stop> {
    let Some(version) = version else {
        if let Some(file) = find_file(view, &record.tree, key)? {
            return Ok(file);
        }
        return Err(match newest(view, record.id, key)? {
            Some((_, record)) => delete_marker(bucket, key, &record).into(),
            None => no_such_key(bucket, key).into(),
        });
    };
    match find_version(view, record, key, version)? {
        Some(Place::Tree(file) | Place::List(_, VersionRecord { file: Some(file), .. })) => {
            Ok(file)
        }
        Some(Place::List(_, record)) => Err(delete_marker(bucket, key, &record).into()),
        None => {
            let (bucket, key) = (bucket.to_owned(), key.to_owned());
            Err(FilesError::NoSuchVersion { bucket, key, version: version.to_string() }.into())
        }
    }
}

/// Whether a bucket has versions besides the files in its tree.
pub(super) fn has_versions(view: &dyn View, bucket: BucketId) -> Result<bool, TableError> {
    let range = KeyRange::prefix(&keys::versions_under(bucket, ""));
    Ok(view.scan(range, Order::Ascending).next().transpose()?.is_some())
}

impl Change<'_> {
    pub(super) fn set_versioning(
        &mut self,
        bucket: &str,
        versioning: Versioning,
    ) -> Applied<Reply> {
        let record = self.bucket(bucket)?;
        if versioning == Versioning::Never && record.versioning != Versioning::Never {
            let reason = "versioning can be suspended, but not undone".to_owned();
            return Err(FilesError::Invalid { reason }.into());
        }
        let lock = keys::setting(record.id, BucketSetting::ObjectLock);
        if versioning == Versioning::Suspended && self.table.get(&lock)?.is_some() {
            let reason = "versions can be locked here, so versioning stays enabled".to_owned();
            return Err(FilesError::Invalid { reason }.into());
        }
        if record.versioning != versioning {
            self.change_bucket(bucket)?.versioning = versioning;
        }
        Ok(Reply::Done)
    }

    pub(super) fn set_setting(
        &mut self,
        bucket: &str,
        setting: BucketSetting,
        value: Option<bytes::Bytes>,
    ) -> Applied<Reply> {
        if !setting.is_document() {
            let reason = format!("the setting {setting:?} has a command of its own");
            return Err(FilesError::Invalid { reason }.into());
        }
        let key = keys::setting(self.bucket(bucket)?.id, setting);
        match value {
            None => self.table.delete(key),
            Some(value) if value.len() > limits::SETTING_BYTES_MAX => {
                return Err(FilesError::TooLarge {
                    what: "the bucket's setting".to_owned(),
                    bytes: value.len() as u64,
                    maximum: limits::SETTING_BYTES_MAX as u64,
                }
                .into());
            }
            Some(value) => self.table.put(key, value.to_vec()),
        }
        if setting == BucketSetting::Notifications {
            self.update_webhook_readers(bucket)?;
        }
        Ok(Reply::Done)
    }

    pub(super) fn replace_setting(
        &mut self,
        bucket: &str,
        setting: BucketSetting,
        former: &[u8],
        value: Option<bytes::Bytes>,
    ) -> Applied<Reply> {
        let present = self.table.get(&keys::setting(self.bucket(bucket)?.id, setting))?;
        if present.as_deref() != Some(former) {
            return Err(precondition_failed(bucket, "", "its setting was changed meanwhile").into());
        }
        self.set_setting(bucket, setting, value)
    }

    /// Why a version cannot be removed now, if it cannot.
    pub(super) fn why_locked(&self, attributes: &Attributes, bypass: bool) -> Option<String> {
        if self.sees_damage() && lock::is_damaged(attributes) {
            return Some("the end of its retention is damaged; set the retention anew".to_owned());
        }
        lock::reason(attributes, self.cluster_time.earliest(), bypass)
    }

    /// Gives a new version the retention that its bucket asks for. Only versions can be locked.
    pub(super) fn lock_by_default(&self, bucket: &str, attributes: &mut Attributes) -> Applied<()> {
        let record = self.bucket(bucket)?;
        if record.versioning != Versioning::Enabled {
            return Ok(());
        }
        let setting = self.table.get(&keys::setting(record.id, BucketSetting::ObjectLock))?;
        Ok(setting
            .map_or(Ok(()), |setting| lock::apply_default(attributes, &setting, self.time))?)
    }

    /// A new version has the bucket's default retention, and not that of the one before.
    pub(super) fn lock_anew(&self, bucket: &str, attributes: &mut Attributes) -> Applied<()> {
        attributes.keep_for(Operation::NewVersion);
        self.lock_by_default(bucket, attributes)
    }

    /// Puts a file, whose content is referenced already, in the place of what was there, as the
    /// bucket's versioning says, and answers it as it is now.
    pub(super) fn place(
        &mut self,
        bucket: &str,
        key: &str,
        mut file: FileRecord,
    ) -> Applied<FileInfo> {
        self.posix().renumber(&mut file.info.attributes);
        self.place_same(bucket, key, file)
    }

    /// The same for a file that keeps its inode number.
    pub(super) fn place_same(
        &mut self,
        bucket: &str,
        key: &str,
        file: FileRecord,
    ) -> Applied<FileInfo> {
        let version = self.make_room(bucket, key)?;
        self.enter_as(version, bucket, key, file)
    }

    /// Enters a file where none is, with the version that its bucket gives it.
    pub(super) fn enter_as(
        &mut self,
        version: Option<Version>,
        bucket: &str,
        key: &str,
        mut file: FileRecord,
    ) -> Applied<FileInfo> {
        Version::replace(version, &mut file.info.attributes);
        let info = file.info.clone();
        self.enter_file(bucket, key, file)?;
        Ok(info)
    }

    /// Leaves no file in the tree under the key, and says which version comes now, in a bucket that
    /// has any.
    fn make_room(&mut self, bucket: &str, key: &str) -> Applied<Option<Version>> {
        self.make_room_as(self.bucket(bucket)?.versioning, bucket, key)
    }

    pub(super) fn make_room_as(
        &mut self,
        versioning: Versioning,
        bucket: &str,
        key: &str,
    ) -> Applied<Option<Version>> {
        match versioning {
            Versioning::Never => {
                self.drop_replaced(bucket, key)?;
                Ok(None)
            }
            Versioning::Enabled => {
                self.keep_latest(bucket, key)?;
                Ok(Some(Version::Number(self.next_id())))
            }
            Versioning::Suspended => {
                self.drop_null(bucket, key)?;
                self.keep_latest(bucket, key)?;
                Ok(Some(Version::Null))
            }
        }
    }

    /// Moves the file in the tree, if there is one, into the list.
    fn keep_latest(&mut self, bucket: &str, key: &str) -> Applied<()> {
        let Some(file) = self.take_file(bucket, key)? else { return Ok(()) };
        self.enter_version(bucket, key, &VersionRecord::of(file))
    }

    /// Puts a version on top of the list. A null version gets a sequence above all before it.
    pub(super) fn enter_version(
        &mut self,
        bucket: &str,
        key: &str,
        record: &VersionRecord,
    ) -> Applied<()> {
        let sequence = match record.version {
            Version::Number(number) => number,
            Version::Null => self.next_id(),
        };
        if record.file.is_none() {
            self.note_version(bucket, key, ChangeKind::MarkerCreated, record.version);
        }
        self.list_version(bucket, key, sequence, record)
    }

    /// Puts a version into the list, under a sequence that none has.
    pub(super) fn list_version(
        &mut self,
        bucket: &str,
        key: &str,
        sequence: u64,
        record: &VersionRecord,
    ) -> Applied<()> {
        self.note_version(bucket, key, ChangeKind::Metadata, record.version);
        let of_bucket = self.change_bucket(bucket)?;
        if let Some(file) = &record.file {
            of_bucket.older = of_bucket.older + file.totals();
        }
        let id = of_bucket.id;
        if record.version == Version::Null {
            self.table.put(keys::null_version(id, key), encode(&sequence));
        }
        self.table.put(keys::version(id, key, sequence), encode(record));
        Ok(())
    }

    /// Removes the null version, wherever it is. It is kept for a while like a replaced file of a bucket without versions.
    fn drop_null(&mut self, bucket: &str, key: &str) -> Applied<()> {
        let is_kept =
            self.replaced == Removal::Undoable && self.has(Feature::UndeleteBesideVersions);
        match find_version(&self.table, &self.bucket(bucket)?, key, Version::Null)? {
            Some(Place::Tree(_)) if is_kept => self.drop_replaced(bucket, key),
            Some(Place::Tree(_)) => self.drop_file(bucket, key, Removal::Final).map(drop),
            Some(Place::List(sequence, record)) => {
                let file = self.take_listed(bucket, key, sequence, record)?;
                self.notes.mark_replaced(bucket, key);
                match file {
                    Some(file) if is_kept => self.dispose_replaced(bucket, key, file),
                    Some(file) => self.give_up_file(&file),
                    None => Ok(()),
                }
            }
            None => Ok(()),
        }
    }

    fn drop_listed(
        &mut self,
        bucket: &str,
        key: &str,
        sequence: u64,
        record: VersionRecord,
    ) -> Applied<()> {
        let file = self.take_listed(bucket, key, sequence, record)?;
        file.map_or(Ok(()), |file| self.give_up_file(&file))
    }

    /// Takes a version out of the list, and answers its file unless it is a delete marker.
    fn take_listed(
        &mut self,
        bucket: &str,
        key: &str,
        sequence: u64,
        record: VersionRecord,
    ) -> Applied<Option<FileRecord>> {
        self.note_version(bucket, key, ChangeKind::VersionDeleted, record.version);
        self.forget_listed(bucket, key, sequence, &record)?;
        Ok(record.file)
    }

    pub(super) fn forget_listed(
        &mut self,
        bucket: &str,
        key: &str,
        sequence: u64,
        record: &VersionRecord,
    ) -> Applied<()> {
        self.note_version(bucket, key, ChangeKind::Metadata, record.version);
        let of_bucket = self.change_bucket(bucket)?;
        if let Some(file) = &record.file {
            of_bucket.older = of_bucket.older - file.totals();
        }
        let id = of_bucket.id;
        self.table.delete(keys::version(id, key, sequence));
        if record.version == Version::Null {
            self.table.delete(keys::null_version(id, key));
        }
        Ok(())
    }

    /// Removes a file as its bucket's versioning says; says whether there was one. In a bucket with
    /// versions a delete marker takes its place, and with `always` even the place of none.
    pub(super) fn remove_latest(
        &mut self,
        bucket: &str,
        key: &str,
        always: bool,
        removal: Removal,
    ) -> Applied<Removed> {
        let record = self.bucket(bucket)?;
        if record.versioning == Versioning::Never {
            let existed = self.drop_file(bucket, key, removal)?;
            return Ok(Removed { existed, version: None, is_marker: false });
        }
        let existed = find_file(&self.table, &record.tree, key)?.is_some();
        if !existed && !always {
            return Ok(Removed { existed, version: None, is_marker: false });
        }
        // The marker replaces the file.
        let replaced = core::mem::replace(&mut self.replaced, removal);
        let version = self.make_room(bucket, key)?;
        self.replaced = replaced;
        if let Some(version) = version {
            let record = VersionRecord { version, modified: self.time, file: None };
            self.enter_version(bucket, key, &record)?;
        }
        Ok(Removed { existed, version, is_marker: version.is_some() })
    }

    /// Removes a version for good. If it was the latest, the one before it takes its place.
    pub(super) fn remove_version(
        &mut self,
        bucket: &str,
        key: &str,
        version: Version,
    ) -> Applied<Removed> {
        let gone = |existed, is_marker| Removed { existed, version: Some(version), is_marker };
        let removed = match find_version(&self.table, &self.bucket(bucket)?, key, version)? {
            None => return Ok(gone(false, false)),
            Some(Place::Tree(_)) => {
                self.drop_file(bucket, key, Removal::Final)?;
                gone(true, false)
            }
            Some(Place::List(sequence, record)) => {
                let is_marker = record.file.is_none();
                self.drop_listed(bucket, key, sequence, record)?;
                gone(true, is_marker)
            }
        };
        let record = self.bucket(bucket)?;
        if find_file(&self.table, &record.tree, key)?.is_none()
            && let Some((sequence, newest)) = newest(&self.table, record.id, key)?
            && newest.file.is_some()
        {
            self.forget_listed(bucket, key, sequence, &newest)?;
            let file = newest.file.expect("it was looked at just now");
            self.enter_noted(bucket, key, ChangeKind::Revealed, file)?;
            self.posix().renumber_at(bucket, key)?;
        }
        Ok(removed)
    }

    pub(super) fn remove_versions(
        &mut self,
        bucket: &str,
        targets: &[RemoveTarget],
    ) -> Applied<Reply> {
        if targets.len() > limits::REMOVE_KEYS_MAX {
            let reason = format!("{} keys; at most 1,000 are removed at once", targets.len());
            return Err(FilesError::Invalid { reason }.into());
        }
        self.bucket(bucket)?;
        let mut removed = Vec::with_capacity(targets.len());
        for target in targets {
            removed.push(match self.refusal(bucket, target)? {
                Some(refusal) => Err(refusal),
                None => Ok(match target.version {
                    None => self.remove_latest(bucket, &target.key, true, Removal::Undoable)?,
                    Some(version) => self.remove_version(bucket, &target.key, version)?,
                }),
            });
        }
        Ok(Reply::RemovedVersions(removed))
    }

    /// Why a target must stay, if it must.
    fn refusal(&self, bucket: &str, target: &RemoveTarget) -> Applied<Option<FilesError>> {
        if target.condition.is_empty() && target.version.is_none() {
            return Ok(None);
        }
        let record = self.bucket(bucket)?;
        let found = match target.version {
            None => find_file(&self.table, &record.tree, &target.key)?.map(|file| file.info),
            Some(version) => match find_version(&self.table, &record, &target.key, version)? {
                Some(Place::Tree(file)) => Some(file.info),
                Some(Place::List(_, record)) => record.file.map(|file| file.info),
                None => None,
            },
        };
        let locked = found
            .as_ref()
            .filter(|_| target.version.is_some())
            .and_then(|info| self.why_locked(&info.attributes, target.bypass_governance));
        if let Some(reason) = locked {
            let (bucket, key) = (bucket.to_owned(), target.key.clone());
            return Ok(Some(FilesError::Protected { bucket, key, reason }));
        }
        if target.condition.is_empty() {
            return Ok(None);
        }
        Ok(match found {
            None => Some(no_such_key(bucket, &target.key)),
            Some(info) if target.condition.holds(&info) => None,
            Some(_) => {
                let reason = "it is not as it was to be when it is removed";
                Some(precondition_failed(bucket, &target.key, reason))
            }
        })
    }

    pub(super) fn change_headers(
        &mut self,
        path: (&str, &str),
        version: Option<Version>,
        expected: &HeaderChanges,
        changes: HeaderChanges,
    ) -> Applied<Reply> {
        let (bucket, key) = path;
        let record = self.bucket(bucket)?;
        let mut file = get_version(&self.table, &record, path, version)?;
        let attributes = &mut file.info.attributes;
        if !attributes.matches(expected) {
            let reason = "its headers were changed meanwhile";
            return Err(precondition_failed(bucket, key, reason).into());
        }
        let own_version = Version::as_stored(attributes);
        attributes.apply(changes);
        Version::replace(None, attributes);
        check_attributes(attributes)?;
        attributes.apply(own_version);
        let info = file.info.clone();
        match find_version(&self.table, &record, key, info.attributes.version())? {
            Some(Place::List(sequence, listed)) => {
                self.note_file(bucket, key, ChangeKind::Metadata, &info);
                let listed = VersionRecord { file: Some(file), ..listed };
                self.table.put(keys::version(record.id, key, sequence), encode(&listed));
            }
            _ => self.amend_file(bucket, key, file)?,
        }
        Ok(Reply::File(info))
    }
}
