//! The steps of an import from another S3 store. None touches a file that was written here, or weakens a lock.

use alloc::borrow::ToOwned;
use alloc::vec::Vec;

use onefold_files_api::attributes::Value;
use onefold_files_api::import::{Identity, Import, ImportStep, origin};
use onefold_files_api::lock::{LegalHold, Retention, RetentionMode};
use onefold_files_api::{
    Attributes, FileInfo, FilesError, Removal, Version, Versioning, validate_key,
};

use super::command::Reply;
use super::files::{check_attributes, check_size, invalid, precondition_failed};
use super::records::FileRecord;
use super::state::{Applied, Change, Stop};
use super::tree::find_file;
use super::versions::{Place, VersionRecord, find_version, newest};

type Path<'a> = (&'a str, &'a str);

fn identity_of(record: &VersionRecord) -> Identity {
    let etag = record.file.as_ref().map(|file| file.info.etag.clone());
    Identity::new(record.modified, etag, record.version == Version::Null)
}

fn changed((bucket, key): Path<'_>) -> Stop {
    precondition_failed(bucket, key, "it was changed here meanwhile").into()
}

fn protected((bucket, key): Path<'_>, reason: &str) -> Stop {
    let (bucket, key, reason) = (bucket.to_owned(), key.to_owned(), reason.to_owned());
    FilesError::Protected { bucket, key, reason }.into()
}

fn check_imported(path: Path<'_>, record: &VersionRecord) -> Applied<()> {
    match &record.file {
        Some(file) if origin(path.1, &file.info).is_none() => Err(changed(path)),
        _ => Ok(()),
    }
}

impl Change<'_> {
    pub(super) fn import_versions(&mut self, import: Import) -> Applied<Reply> {
        let Import { bucket, locks_by_default, steps, .. } = import;
        self.bucket(&bucket)?;
        let mut refused = Vec::new();
        for (at, (key, step)) in (0..).zip(steps) {
            // A step cannot be undone by itself, so all that may refuse it comes first.
            match self.check_step((&bucket, &key), &step) {
                Ok(()) => self.take_step((&bucket, &key), step, locks_by_default)?,
                Err(Stop::Refused(error)) => refused.push((at, error)),
                Err(stop) => return Err(stop),
            }
        }
        Ok(Reply::Imported { refused })
    }

    fn version_record(&self, path: Path<'_>, version: Version) -> Applied<Option<VersionRecord>> {
        let found = find_version(&self.table, &self.bucket(path.0)?, path.1, version)?;
        Ok(found.map(|place| match place {
            Place::Tree(file) => VersionRecord::of(file),
            Place::List(_, record) => record,
        }))
    }

    // The lint names a variant that `ImportStep` gains.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn check_step(&self, path: Path<'_>, step: &ImportStep) -> Applied<()> {
        let existing = |version, identity: Option<&Identity>| {
            let is_meant = |it: &_| identity.is_none_or(|identity| *identity == identity_of(it));
            let record = self.version_record(path, version)?.filter(is_meant);
            let record = record.ok_or_else(|| changed(path))?;
            check_imported(path, &record).map(|()| record)
        };
        match step {
            ImportStep::Put { after, identity, attributes, content } => {
                validate_key(path.1)?;
                check_attributes(attributes)?;
                check_size(content)?;
                let needs_versions = !identity.is_null || identity.etag.is_none();
                if needs_versions && self.bucket(path.0)?.versioning == Versioning::Never {
                    return Err(invalid("the bucket keeps no versions").into());
                }
                self.check_latest(path, after)?;
                if identity.is_null
                    && after.is_some()
                    && let Some(replaced) = self.version_record(path, Version::Null)?
                {
                    check_imported(path, &replaced)?;
                    self.check_unlocked(path, &replaced)?;
                }
                Ok(())
            }
            ImportStep::Promote { after, version } => {
                existing(*version, None)?;
                self.check_latest(path, after)
            }
            ImportStep::Amend(version, identity, changes) => {
                let file = existing(*version, Some(identity))?.file.ok_or_else(|| changed(path))?;
                let mut amended = file.info.attributes.clone();
                amended.apply(changes.clone());
                if self.weakens_lock(&file.info.attributes, &amended) {
                    return Err(protected(path, "an import never shortens or lifts a lock"));
                }
                Ok(check_attributes(&amended)?)
            }
            ImportStep::Remove(version, identity) => {
                self.check_unlocked(path, &existing(*version, Some(identity))?)
            }
            _ => unreachable!("every step has an arm"),
        }
    }

    fn check_latest(&self, path: Path<'_>, expected: &Option<Identity>) -> Applied<()> {
        let bucket = self.bucket(path.0)?;
        let latest = match find_file(&self.table, &bucket.tree, path.1)? {
            Some(file) => Some(VersionRecord::of(file)),
            None if bucket.versioning == Versioning::Never => None,
            None => newest(&self.table, bucket.id, path.1)?.map(|(_, record)| record),
        };
        if latest.as_ref().map(identity_of) != *expected {
            return Err(changed(path));
        }
        latest.map_or(Ok(()), |latest| check_imported(path, &latest))
    }

    fn check_unlocked(&self, path: Path<'_>, record: &VersionRecord) -> Applied<()> {
        let attributes = record.file.as_ref().map(|file| &file.info.attributes);
        let reason = attributes.and_then(|attributes| self.why_locked(attributes, false));
        reason.map_or(Ok(()), |reason| Err(protected(path, &reason)))
    }

    fn weakens_lock(&self, before: &Attributes, after: &Attributes) -> bool {
        let strength = |attributes: &Attributes| {
            let retention = Retention::in_force(attributes, self.cluster_time.earliest());
            let until_s = retention.as_ref().map_or(0, |retention| retention.until_s);
            let is_final =
                retention.is_some_and(|retention| retention.mode == RetentionMode::Compliance);
            let is_held = LegalHold::of(attributes) == Some(LegalHold::On);
            [until_s, u64::from(is_final), u64::from(is_held)]
        };
        strength(before).into_iter().zip(strength(after)).any(|(before, after)| after < before)
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn take_step(
        &mut self,
        path: Path<'_>,
        step: ImportStep,
        locks_by_default: bool,
    ) -> Applied<()> {
        let (bucket, key) = path;
        match step {
            ImportStep::Put { identity, mut attributes, content, .. } => {
                let Some(etag) = identity.etag.clone() else {
                    return self.put_latest(path, &identity, None);
                };
                if locks_by_default {
                    self.lock_by_default(bucket, &mut attributes)?;
                }
                self.chunks().reference(&content)?;
                let (size, modified) = (content.size(), identity.modified);
                let info = FileInfo { size, etag, modified, attributes };
                self.put_latest(path, &identity, Some(FileRecord::new(info, content)))
            }
            ImportStep::Promote { version, .. } => {
                let record = self.version_record(path, version)?.ok_or_else(|| changed(path))?;
                if let Some(file) = &record.file {
                    self.share_file(file)?;
                }
                self.remove_version(bucket, key, version)?;
                self.put_latest(path, &identity_of(&record), record.file)
            }
            ImportStep::Amend(version, _, changes) => {
                self.change_headers(path, Some(version), &Vec::new(), changes).map(drop)
            }
            ImportStep::Remove(version, _) => {
                if self.bucket(bucket)?.versioning == Versioning::Never {
                    self.drop_file(bucket, key, Removal::Undoable).map(drop)
                } else {
                    self.remove_version(bucket, key, version).map(drop)
                }
            }
            _ => unreachable!("every step has an arm"),
        }
    }

    /// Unlike in [`place`](Self::place), the source decides whether it is the null version.
    fn put_latest(
        &mut self,
        (bucket, key): Path<'_>,
        identity: &Identity,
        file: Option<FileRecord>,
    ) -> Applied<()> {
        let versioning = match self.bucket(bucket)?.versioning {
            Versioning::Never => Versioning::Never,
            _ if identity.is_null => Versioning::Suspended,
            _ => Versioning::Enabled,
        };
        self.replaced = Removal::Undoable;
        let version = self.make_room_as(versioning, bucket, key)?;
        let Some(mut file) = file else {
            let (version, modified) = (version.unwrap_or(Version::Null), identity.modified);
            return self.enter_version(
                bucket,
                key,
                &VersionRecord { version, modified, file: None },
            );
        };
        Version::replace(version, &mut file.info.attributes);
        self.enter_file(bucket, key, file)
    }
}
