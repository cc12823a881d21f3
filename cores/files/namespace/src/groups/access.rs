//! What a command or a read touches, and whether this group may serve it now.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use onefold_files_api::FilePath;
use onefold_files_api::import::Import;
use onefold_table_core::View;
use onefold_types::GroupId;
use serde::{Deserialize, Serialize};

use super::super::command::Command;
use super::super::envelope::enveloped;
use super::super::guards::GuardSwap;
use super::super::keys;
use super::super::load::loaded_bucket;
use super::super::publish::folder_of;
use super::super::records::encode;
use super::super::state::{Applied, Change};
use super::super::storage::StorageCommand;
use super::routes::is_elsewhere;
use super::{Declined, GroupCommand, GroupState, IntentKind, ROOT};

/// Changes of a bucket that its journal takes. A move that lags by more is given up.
const JOURNAL_ENTRIES_MAX: u64 = 2_000_000_000;
/// The same for replicas of the releases up to 0.3.0.
const FORMER_JOURNAL_ENTRIES_MAX: u64 = 10_000_000;

/// A part of a bucket. Keys include their versions, their uploads, and what was removed under them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    /// Its settings, quota and versioning.
    Settings,
    /// One key.
    Key(String),
    /// All keys that start with this.
    Prefix(String),
}

impl Scope {
    /// All of a folder if the key is empty or ends in a slash, else that one key.
    pub fn of(key: &str) -> Self {
        Borrowed::of(key).owned()
    }

    pub(super) fn borrowed(&self) -> Borrowed<'_> {
        match self {
            Self::Settings => Borrowed::Settings,
            Self::Key(key) => Borrowed::Key(key),
            Self::Prefix(prefix) => Borrowed::Prefix(prefix),
        }
    }

    /// The least key in it.
    pub fn start(&self) -> &str {
        match self {
            Self::Settings => "",
            Self::Key(key) | Self::Prefix(key) => key,
        }
    }

    /// Whether this key is in it.
    pub fn contains(&self, key: &str) -> bool {
        self.borrowed().overlaps(Borrowed::Key(key))
    }
}

#[derive(Clone, Copy)]
pub(super) enum Borrowed<'a> {
    Settings,
    Key(&'a str),
    Prefix(&'a str),
}

impl<'a> Borrowed<'a> {
    fn of(key: &'a str) -> Self {
        if key.is_empty() || key.ends_with('/') { Self::Prefix(key) } else { Self::Key(key) }
    }

    fn owned(self) -> Scope {
        match self {
            Self::Settings => Scope::Settings,
            Self::Key(key) => Scope::Key(key.to_owned()),
            Self::Prefix(prefix) => Scope::Prefix(prefix.to_owned()),
        }
    }

    fn overlaps(self, other: Self) -> bool {
        match (self, other) {
            (Self::Settings, _) | (_, Self::Settings) => false,
            (Self::Key(a), Self::Key(b)) => a == b,
            (Self::Key(key), Self::Prefix(prefix)) | (Self::Prefix(prefix), Self::Key(key)) => {
                key.starts_with(prefix)
            }
            (Self::Prefix(a), Self::Prefix(b)) => a.starts_with(b) || b.starts_with(a),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// Waits only for what is frozen.
    Read,
    /// Also waits for what is being moved to another bucket, and changes nothing there.
    Exclusive,
    /// Also enters the journal of a bucket that moves.
    Write,
}

/// One part of a bucket that is touched.
#[derive(Clone, Copy)]
pub(crate) struct Access<'a> {
    pub(crate) bucket: &'a str,
    scope: Borrowed<'a>,
    mode: Mode,
}

impl<'a> Access<'a> {
    pub(crate) fn settings(bucket: &'a str) -> Self {
        Self { bucket, scope: Borrowed::Settings, mode: Mode::Read }
    }

    pub(crate) fn key(bucket: &'a str, key: &'a str) -> Self {
        Self { bucket, scope: Borrowed::Key(key), mode: Mode::Read }
    }

    pub(crate) fn prefix(bucket: &'a str, prefix: &'a str) -> Self {
        Self { bucket, scope: Borrowed::Prefix(prefix), mode: Mode::Read }
    }

    pub(crate) fn path(path: &'a FilePath) -> Self {
        Self::file_or_folder(path.bucket(), path.key())
    }

    pub(crate) fn file_or_folder(bucket: &'a str, key: &'a str) -> Self {
        Self { bucket, scope: Borrowed::of(key), mode: Mode::Read }
    }

    pub(super) fn exclusive(self) -> Self {
        Self { mode: Mode::Exclusive, ..self }
    }

    pub(super) fn write(self) -> Self {
        Self { mode: Mode::Write, ..self }
    }

    fn writes_keys(&self) -> bool {
        self.mode == Mode::Write && !matches!(self.scope, Borrowed::Settings)
    }

    /// Declines it if the bucket may be in another group, or a transfer is in the way.
    pub(crate) fn check(
        &self,
        (group, state): (GroupId, &GroupState),
        view: &dyn View,
    ) -> Applied<()> {
        let bucket = self.bucket;
        if view.get(&keys::bucket(bucket))?.is_none()
            && (group != ROOT || is_elsewhere(view, bucket)?)
        {
            return Err(Declined::Missing(bucket.to_owned()).into());
        }
        for intent in state.intents.iter().filter(|intent| intent.bucket == bucket) {
            let reason = match &intent.kind {
                IntentKind::Move { .. } if intent.is_frozen => {
                    format!("the bucket {bucket:?} is moving to the group {}", intent.id.target)
                }
                IntentKind::Take { key, .. }
                    if (intent.is_frozen || self.mode != Mode::Read)
                        && self.scope.overlaps(Borrowed::of(key)) =>
                {
                    format!("/{bucket}/{key} is being moved to another bucket")
                }
                _ => continue,
            };
            return Err(Declined::Busy(reason).into());
        }
        Ok(())
    }
}

impl Command {
    /// What it touches; what it writes to comes first. Nothing for the creation of a bucket, which the root
    /// decides.
    fn accesses(&self) -> Vec<Access<'_>> {
        let key = |bucket, key| vec![Access::key(bucket, key).write()];
        let write = |path| Access::path(path).write();
        match self {
            enveloped!(command) => command.accesses(),
            Self::SeparateNames { bucket, .. }
            | Self::Journal { bucket, .. }
            | Self::AdvancePacking { bucket, .. }
            | Self::CloseAbandoned { bucket, .. } => {
                vec![Access::settings(bucket)]
            }
            Self::PutFile { bucket, key: name, .. }
            | Self::MakeDirectory { bucket, key: name, .. }
            | Self::CreateUpload { bucket, key: name, .. }
            | Self::PutPart { bucket, key: name, .. }
            | Self::CompleteUpload { bucket, key: name, .. }
            | Self::AbortUpload { bucket, key: name, .. }
            | Self::ChangeHeaders { bucket, key: name, .. }
            | Self::Append { bucket, key: name, .. }
            | Self::TakeTurn { bucket, key: name, .. }
            | Self::WriteAt { bucket, key: name, .. } => key(bucket, name),
            Self::WriteSectors(write) => key(&write.bucket, &write.key),
            Self::Truncate { file, .. }
            | Self::CopyOntoItself { file, .. }
            | Self::RemoveUnchanged { file, .. } => key(file.bucket(), file.key()),
            Self::Remove { bucket, keys, .. } => {
                let keys = keys.iter().map(|key| Access::key(bucket, key).write());
                [Access::settings(bucket)].into_iter().chain(keys).collect()
            }
            Self::RemoveVersions { bucket, targets } | Self::Expire { bucket, targets } => {
                let keys = targets.iter().map(|it| Access::key(bucket, &it.key).write());
                [Access::settings(bucket)].into_iter().chain(keys).collect()
            }
            Self::Import(Import { bucket, steps, .. }) => {
                let keys = steps.iter().map(|(key, _)| Access::key(bucket, key).write());
                [Access::settings(bucket)].into_iter().chain(keys).collect()
            }
            Self::RemovePrefix { bucket, prefix, .. } => {
                vec![Access::prefix(bucket, prefix).write()]
            }
            Self::Rename { from, to, .. } => vec![write(to), write(from)],
            Self::Replace { from, to } => {
                // A file with the folder's name goes, too.
                let file = Access::key(to.bucket(), to.key().strip_suffix('/').unwrap_or_default());
                vec![write(to), file.write(), write(from)]
            }
            Self::Copy { from, to, .. } | Self::CopyVersion { from, to, .. } => {
                let source = Access::key(from.bucket(), from.key());
                vec![Access::key(to.bucket(), to.key()).write(), source]
            }
            Self::Publish { marker, to, .. } => {
                let source = Access::prefix(marker.bucket(), folder_of(marker.key()));
                vec![Access::prefix(marker.bucket(), to).write(), source.write()]
            }
            Self::Snapshot { from, to } => vec![write(to), Access::path(from)],
            Self::Restore { path, to } => {
                let to = to.iter().map(|to| Access::file_or_folder(path.bucket(), to).write());
                to.chain([write(path)]).collect()
            }
            Self::Mount(command) => vec![Access::settings(&command.bucket)],
            Self::Exchange(path) => vec![write(path)],
            Self::SetSetting { bucket, .. }
            | Self::ReplaceSetting { bucket, .. }
            | Self::SetQuota { bucket, .. }
            | Self::Storage(StorageCommand::Set { bucket, .. }) => {
                vec![Access::settings(bucket).write()]
            }
            Self::SetVersioning { bucket, .. } => {
                vec![Access::settings(bucket).write(), Access::prefix(bucket, "").exclusive()]
            }
            Self::SetFolderQuota { folder, .. } => {
                vec![Access::settings(folder.bucket()).write(), Access::path(folder).exclusive()]
            }
            Self::Inherit { bucket, .. } => {
                vec![Access::prefix(bucket, "").write(), Access::settings(bucket).write()]
            }
            Self::DeleteBucket { bucket } | Self::RemoveBucket { bucket } => {
                vec![Access::prefix(bucket, "").exclusive()]
            }
            Self::Load(load) => {
                let bucket = loaded_bucket(load).map(|bucket| Access::prefix(bucket, "").write());
                bucket.into_iter().collect()
            }
            Self::Group(GroupCommand::Refuse { bucket, .. }) => {
                bucket.iter().map(|bucket| Access::settings(bucket)).collect()
            }
            Self::CreateBucket { .. }
            | Self::CreateBucketWith { .. }
            | Self::Allocate { .. }
            | Self::BeginSeal { .. }
            | Self::FinishSeal { .. }
            | Self::AddReplica { .. }
            | Self::DropReplica { .. }
            | Self::Touch { .. }
            | Self::Collect { .. }
            | Self::CollectEarly { .. }
            | Self::Purge { .. }
            | Self::Reclaim { .. }
            | Self::Merge { .. }
            | Self::CountLinks
            | Self::Relocate { .. }
            | Self::Join { .. }
            | Self::Pack(_)
            | Self::Settle
            | Self::Storage(_)
            | Self::Group(_) => Vec::new(),
        }
    }

    /// The bucket whose group carries it out; none for a command of the root.
    pub fn bucket(&self) -> Option<&str> {
        self.accesses().first().map(|access| access.bucket)
    }
}

impl Change<'_> {
    /// Declines a command that this group cannot carry out now, and notes what it changes in a bucket that moves.
    pub(crate) fn admit(&mut self, command: &Command, guard: Option<&GuardSwap>) -> Applied<()> {
        let mut accesses = command.accesses();
        accesses.extend(guard.map(|swap| Access::settings(&swap.bucket).write()));
        for access in &accesses {
            access.check((self.group, &self.state), &self.table)?;
            if access.mode == Mode::Write {
                self.journal(*access);
            }
        }
        if command.describe().heeds_exclusive_mounts {
            accesses.retain(Access::writes_keys);
            accesses.dedup_by_key(|access| access.bucket);
            for access in accesses {
                self.posix().check_not_exclusive(access.bucket)?;
            }
        }
        self.chunks().check_pins(command)
    }

    /// [Admits](Self::admit) a write that the command did not name.
    pub(crate) fn claim(&mut self, access: Access<'_>) -> Applied<()> {
        if !self.state.intents.is_empty() {
            access.write().check((self.group, &self.state), &self.table)?;
        }
        self.journal(access);
        Ok(())
    }

    pub(super) fn journal(&mut self, access: Access<'_>) {
        if self.group != ROOT && self.touched.iter().all(|it| it != access.bucket) {
            self.touched.push(access.bucket.to_owned());
        }
        let entries_max =
            if self.is_at_level_4() { JOURNAL_ENTRIES_MAX } else { FORMER_JOURNAL_ENTRIES_MAX };
        for intent in self.state.intents.iter_mut().filter(|it| it.bucket == access.bucket) {
            if let IntentKind::Move { journal, entries, .. } = &mut intent.kind {
                if *entries < entries_max {
                    let row = keys::journal_entry(*journal, *entries);
                    self.table.put(row, encode(&access.scope.owned()));
                }
                *entries += 1;
            }
        }
    }
}
