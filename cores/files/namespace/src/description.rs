//! What each operation needs, costs and reports. The matches name every operation, so a new one does not compile until
//! it is described here, and `groups/access.rs` says what it touches.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::attributes::Field;
use onefold_files_api::content::Extent;
use onefold_files_api::image::{Load, LoadStep};
use onefold_files_api::import::ImportStep;
use onefold_files_api::journal::ChangeCause;
use onefold_files_api::mount::{MountCommand, Operation};
use onefold_files_api::posix::WantedMode;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{Attributes, FilePath, HeaderChanges, RemoveTarget};
use onefold_types::{ChunkId, Feature};

use crate::accounts::Charge;
use crate::command::Command;
use crate::envelope::enveloped;
use crate::groups::{GroupCommand, Scope};
use crate::storage::StorageCommand;

/// Attributes of a file with which the answer to its creation is surely small.
const SMALL_ATTRIBUTES_BYTES: usize = 4 << 10;

/// A feature that the cluster's level must have, and the words for it in a refusal.
pub type Need = (Feature, &'static str);

const FOLDER_QUOTAS: Need = (Feature::FolderQuotas, "keeping quotas of folders");
const JOURNAL: Need = (Feature::ChangeJournal, "the journal of changes");
const PACKING: Need = (Feature::PackedFiles, "packing small files");
const REMOVED_BUCKETS: Need = (Feature::RemovedBuckets, "undeleting buckets");
const RESUMED_LEASES: Need = (Feature::ResumedLeases, "keeping locks through an outage");

/// What it takes to change a part of an encrypted file.
pub const SEALED_SECTORS: Need = (Feature::SealedSectors, "changing a part of an encrypted file");

/// The properties of one operation.
///
/// The fields that are private to this crate decide what replicas write. They must stay as the releases have them.
#[derive(Clone, Copy, Debug)]
pub struct Description<'a> {
    /// A replica of an earlier release would stop at the operation, or carry it out wrongly.
    pub needs: Option<Need>,
    /// It is refused while the data directories of its group are full. What removes, renames or sets up adds none,
    /// since that is how room is made.
    pub adds_data: bool,
    /// Its answer is surely small, so it can share its way to the leader.
    pub has_small_answer: bool,
    /// Where it takes files from, and where it puts them.
    pub ends: Option<(&'a FilePath, &'a FilePath)>,
    /// The files that it removes, moves away or changes in place.
    pub destroys: Destroys<'a>,
    /// The file that it writes as a whole, in place of any that is there.
    pub overwrites: Option<Overwrite<'a>>,
    /// It ends a bucket, whose route the root then has to forget.
    pub deletes_bucket: bool,
    /// It goes to the group that has its bucket at the time, and not to one that its sender has chosen.
    pub follows_bucket: bool,
    /// It changes what users see, so a namespace that is closed refuses it.
    pub is_of_user: bool,
    /// What journals give as the reason for its changes.
    pub(crate) cause: ChangeCause,
    /// Journals name the client that has asked for it.
    pub(crate) names_origin: bool,
    /// It writes a file that a mount keeps open.
    pub(crate) stays_open: bool,
    pub(crate) charge: Charge,
    pub(crate) heeds_folder_quotas: bool,
    pub(crate) heeds_exclusive_mounts: bool,
}

/// The files whose present bytes an operation takes from under their names.
#[derive(Clone, Copy, Debug)]
pub enum Destroys<'a> {
    /// None.
    Nothing,
    /// One key of a bucket.
    Key(&'a str, &'a str),
    /// Some keys of a bucket.
    Keys(&'a str, &'a [String]),
    /// Versions of some keys of a bucket.
    Versions(&'a str, &'a [RemoveTarget]),
    /// All keys of a bucket that begin with a prefix.
    Prefix(&'a str, &'a str),
    /// A file or a folder.
    Path(&'a FilePath),
    /// Two files or folders.
    Paths(&'a FilePath, &'a FilePath),
}

impl Destroys<'_> {
    /// The keys and prefixes that it destroys in one bucket.
    pub fn scopes_in(self, bucket: &str) -> Vec<Scope> {
        let of_paths = |paths: &[&FilePath]| {
            let inside = paths.iter().filter(|path| path.bucket() == bucket);
            inside.map(|path| Scope::of(path.key())).collect()
        };
        match self {
            Self::Key(own, key) if own == bucket => Vec::from([Scope::Key(key.into())]),
            Self::Keys(own, keys) if own == bucket => {
                keys.iter().cloned().map(Scope::Key).collect()
            }
            Self::Versions(own, targets) if own == bucket => {
                targets.iter().map(|target| Scope::Key(target.key.clone())).collect()
            }
            Self::Prefix(own, prefix) if own == bucket => Vec::from([Scope::Prefix(prefix.into())]),
            Self::Path(path) => of_paths(&[path]),
            Self::Paths(one, other) => of_paths(&[one, other]),
            Self::Nothing
            | Self::Key(..)
            | Self::Keys(..)
            | Self::Versions(..)
            | Self::Prefix(..) => Vec::new(),
        }
    }
}

/// A file that is written as a whole.
#[derive(Clone, Copy, Debug)]
pub struct Overwrite<'a> {
    /// Its bucket.
    pub bucket: &'a str,
    /// Its key.
    pub key: &'a str,
    /// What is known of its new bytes.
    pub content: NewContent<'a>,
}

/// What an operation says of the bytes that it writes.
#[derive(Clone, Copy, Debug)]
pub enum NewContent<'a> {
    /// They have this ETag.
    WithEtag(&'a str),
    /// They are those of this file.
    OfFile(&'a FilePath),
    /// Nothing.
    Unknown,
}

impl<'a> Overwrite<'a> {
    /// Nothing for a folder.
    fn of(path: &'a FilePath, content: NewContent<'a>) -> Option<Self> {
        (!path.is_directory()).then(|| Self { bucket: path.bucket(), key: path.key(), content })
    }
}

/// A user's operation, with no further property.
const USER: Description<'static> = Description {
    needs: None,
    adds_data: false,
    has_small_answer: false,
    ends: None,
    destroys: Destroys::Nothing,
    overwrites: None,
    deletes_bucket: false,
    follows_bucket: true,
    is_of_user: true,
    cause: ChangeCause::Other,
    names_origin: false,
    stays_open: false,
    charge: Charge::Files,
    heeds_folder_quotas: true,
    heeds_exclusive_mounts: true,
};

/// The cluster's own work.
const UPKEEP: Description<'static> = Description { is_of_user: false, ..USER };

/// A user's operation that takes room.
const GROWTH: Description<'static> = Description { adds_data: true, ..USER };

const COPY: Description<'static> =
    Description { cause: ChangeCause::Copy, names_origin: true, ..GROWTH };

const RENAME: Description<'static> =
    Description { cause: ChangeCause::Rename, has_small_answer: true, ..USER };

const DELETION: Description<'static> = Description { cause: ChangeCause::Delete, ..USER };

impl Command {
    /// The properties of its operation.
    pub fn describe(&self) -> Description<'_> {
        use ChangeCause as Cause;
        match self {
            enveloped!(command) => command.describe(),

            Self::CreateBucket { .. } => Description { follows_bucket: false, ..GROWTH },
            Self::CreateBucketWith { settings, .. } => {
                let needs = need_of_settings(settings.iter().map(|(setting, _)| *setting));
                Description { needs, follows_bucket: false, ..GROWTH }
            }
            Self::DeleteBucket { .. } => Description { deletes_bucket: true, ..USER },
            Self::RemoveBucket { .. } => {
                Description { needs: Some(REMOVED_BUCKETS), deletes_bucket: true, ..USER }
            }
            Self::Inherit { .. } => Description { needs: Some(REMOVED_BUCKETS), ..USER },
            Self::SetVersioning { .. } | Self::SetQuota { .. } => USER,
            Self::SetSetting { setting, .. } => {
                Description { needs: need_of_settings([*setting]), charge: Charge::Setting, ..USER }
            }
            Self::ReplaceSetting { .. } => {
                let needs = Some((Feature::ReplacedSettings, "replacing a setting of a bucket"));
                Description { needs, charge: Charge::Setting, ..USER }
            }
            Self::SetFolderQuota { .. } => Description { needs: Some(FOLDER_QUOTAS), ..USER },

            Self::PutFile { bucket, key, etag, options, .. } => Description {
                overwrites: Some(Overwrite { bucket, key, content: NewContent::WithEtag(etag) }),
                ..describe_put(&options.attributes)
            },
            Self::MakeDirectory { .. } => {
                Description { cause: Cause::Put, has_small_answer: true, ..GROWTH }
            }
            Self::Append { bucket, key, .. } => Description {
                destroys: Destroys::Key(bucket, key),
                cause: Cause::Write,
                names_origin: true,
                has_small_answer: true,
                ..GROWTH
            },
            Self::WriteAt { bucket, key, .. } => {
                Description { destroys: Destroys::Key(bucket, key), cause: Cause::Write, ..GROWTH }
            }
            Self::WriteSectors(write) => Description {
                needs: Some(SEALED_SECTORS),
                destroys: Destroys::Key(&write.bucket, &write.key),
                cause: Cause::Write,
                names_origin: true,
                adds_data: write.edit.size_min > 0,
                ..USER
            },
            Self::TakeTurn { .. } => {
                Description { needs: Some(SEALED_SECTORS), has_small_answer: true, ..USER }
            }
            Self::Truncate { file, .. } => {
                Description { destroys: Destroys::Path(file), cause: Cause::Write, ..USER }
            }
            Self::ChangeHeaders { changes, .. } => {
                Description { cause: cause_of_headers(changes), names_origin: true, ..USER }
            }

            Self::CreateUpload { .. } => Description { has_small_answer: true, ..GROWTH },
            Self::PutPart { .. } => GROWTH,
            Self::CompleteUpload { bucket, key, .. } => {
                let overwrites = Some(Overwrite { bucket, key, content: NewContent::Unknown });
                Description { overwrites, cause: Cause::Multipart, names_origin: true, ..USER }
            }
            // Lifecycle rules go on beside an exclusive mount, which relies only on names staying absent.
            Self::AbortUpload { .. } => {
                Description { has_small_answer: true, heeds_exclusive_mounts: false, ..USER }
            }

            Self::Copy { from, to, .. } | Self::CopyVersion { from, version: None, to, .. } => {
                let overwrites = Overwrite::of(to, NewContent::OfFile(from));
                Description { ends: Some((from, to)), overwrites, ..COPY }
            }
            Self::CopyVersion { from, to, .. } => {
                let overwrites = Overwrite::of(to, NewContent::Unknown);
                Description { ends: Some((from, to)), overwrites, ..COPY }
            }
            Self::CopyOntoItself { file, version, .. } => {
                let overwrites = version.and(Overwrite::of(file, NewContent::Unknown));
                Description { overwrites, ..COPY }
            }
            Self::Snapshot { from, to } => {
                Description { ends: Some((from, to)), cause: Cause::Copy, ..GROWTH }
            }
            Self::Rename { from, to, .. } => Description {
                ends: Some((from, to)),
                destroys: Destroys::Path(from),
                overwrites: Overwrite::of(to, NewContent::OfFile(from)),
                ..RENAME
            },
            Self::Replace { from, to } => Description {
                ends: Some((from, to)),
                destroys: Destroys::Paths(from, to),
                ..RENAME
            },
            Self::Publish { marker, to, replaces_folders } => {
                let replaced = Destroys::Prefix(marker.bucket(), to);
                let destroys = if *replaces_folders { replaced } else { Destroys::Nothing };
                let needs = Some((Feature::TableLoads, "adding to a table in one step"));
                Description { needs, destroys, cause: Cause::Rename, ..USER }
            }

            Self::Remove { bucket, keys, .. } => Description {
                destroys: Destroys::Keys(bucket, keys),
                names_origin: true,
                has_small_answer: true,
                ..DELETION
            },
            Self::RemoveUnchanged { file, .. } => Description {
                needs: Some((Feature::RightsOfCopies, "removing a file that has not changed")),
                destroys: Destroys::Key(file.bucket(), file.key()),
                has_small_answer: true,
                ..DELETION
            },
            Self::RemovePrefix { bucket, prefix, .. } => Description {
                destroys: Destroys::Prefix(bucket, prefix),
                has_small_answer: true,
                ..DELETION
            },
            // Removing always works, although it may add a directory's marker or uncover an older version.
            Self::RemoveVersions { bucket, targets } => Description {
                destroys: Destroys::Versions(bucket, targets),
                names_origin: true,
                heeds_folder_quotas: false,
                ..DELETION
            },
            Self::Expire { bucket, targets } => Description {
                destroys: Destroys::Versions(bucket, targets),
                cause: Cause::Expiry,
                heeds_folder_quotas: false,
                heeds_exclusive_mounts: false,
                ..USER
            },
            // All that a bucket has got since makes way for its former content.
            Self::Exchange(path) if path.is_bucket() => {
                Description { destroys: Destroys::Path(path), cause: Cause::Undelete, ..USER }
            }
            Self::Restore { .. } | Self::Exchange(_) => {
                Description { cause: Cause::Undelete, ..USER }
            }

            Self::Mount(command) => describe_mount(command),
            Self::SeparateNames { .. } => Description { cause: Cause::Mount, ..USER },
            Self::CloseAbandoned { .. } => {
                Description { needs: Some(JOURNAL), cause: Cause::Mount, ..UPKEEP }
            }

            Self::Import(import) => {
                let mut steps = import.steps.iter();
                let adds_data = steps.any(|(_, step)| matches!(step, ImportStep::Put { .. }));
                Description { adds_data, cause: Cause::Import, ..USER }
            }
            Self::Load(load) => describe_load(load),
            Self::Group(command) => {
                Description { follows_bucket: false, ..describe_group(command) }
            }
            Self::Storage(command) => describe_storage(command),

            Self::Journal { .. } => {
                Description { needs: Some(JOURNAL), has_small_answer: true, ..UPKEEP }
            }
            Self::Pack(_) | Self::AdvancePacking { .. } => {
                Description { needs: Some(PACKING), ..UPKEEP }
            }
            Self::Touch { .. } => Description { has_small_answer: true, ..UPKEEP },
            Self::Allocate { .. }
            | Self::BeginSeal { .. }
            | Self::FinishSeal { .. }
            | Self::AddReplica { .. }
            | Self::DropReplica { .. }
            | Self::Collect { .. }
            | Self::CollectEarly { .. }
            | Self::Purge { .. }
            | Self::Reclaim { .. }
            | Self::Merge { .. }
            | Self::CountLinks
            | Self::Relocate { .. }
            | Self::Join { .. }
            | Self::Settle => UPKEEP,
        }
    }

    /// Where it takes files from, if that is another bucket.
    pub fn foreign_source(&self) -> Option<&FilePath> {
        let (from, to) = self.describe().ends?;
        (from.bucket() != to.bucket()).then_some(from)
    }

    /// The chunks of the extents that it brings, each with the end of the last one.
    pub fn chunks(&self) -> Vec<(ChunkId, u64)> {
        let mut ends = BTreeMap::new();
        self.visit_extents(&mut |extents| {
            for extent in extents.iter().filter(|extent| !extent.is_zeros()) {
                let end = ends.entry(extent.chunk).or_default();
                *end = extent.end().max(*end);
            }
        });
        Vec::from_iter(ends)
    }

    fn visit_extents(&self, visit: &mut dyn FnMut(&[Extent])) {
        match self {
            enveloped!(command) => command.visit_extents(visit),
            Self::PutFile { content, .. } | Self::PutPart { content, .. } => {
                visit(&content.extents)
            }
            Self::Append { extents, .. } | Self::WriteAt { extents, .. } => visit(extents),
            Self::Mount(command) => {
                for piece in command.operation.pieces() {
                    visit(&piece.extents);
                }
            }
            Self::WriteSectors(write) => {
                for piece in &write.edit.pieces {
                    visit(&piece.extents);
                }
            }
            Self::Join { joined, .. } => {
                for (_, to) in joined.values() {
                    visit(to);
                }
            }
            Self::Relocate { moves, .. } => {
                for (_, to) in moves {
                    visit(to);
                }
            }
            Self::Pack(files) => {
                for file in files {
                    visit(&file.extents);
                }
            }
            Self::Import(import) => {
                for (_, step) in &import.steps {
                    if let ImportStep::Put { content, .. } = step {
                        visit(&content.extents);
                    }
                }
            }
            Self::Load(load) => {
                for step in &load.steps {
                    if let LoadStep::Put(_, version) = step {
                        visit(&version.content.extents);
                    }
                }
            }
            Self::Group(command) => {
                if let GroupCommand::Import { items, .. } | GroupCommand::Commit { items, .. } =
                    command
                {
                    for item in items {
                        visit(item.extents());
                    }
                }
            }
            Self::CreateBucket { .. }
            | Self::CreateBucketWith { .. }
            | Self::DeleteBucket { .. }
            | Self::RemoveBucket { .. }
            | Self::Inherit { .. }
            | Self::SetVersioning { .. }
            | Self::SetSetting { .. }
            | Self::ReplaceSetting { .. }
            | Self::SetQuota { .. }
            | Self::SetFolderQuota { .. }
            | Self::MakeDirectory { .. }
            | Self::Truncate { .. }
            | Self::TakeTurn { .. }
            | Self::ChangeHeaders { .. }
            | Self::CreateUpload { .. }
            | Self::CompleteUpload { .. }
            | Self::AbortUpload { .. }
            | Self::Copy { .. }
            | Self::CopyVersion { .. }
            | Self::CopyOntoItself { .. }
            | Self::Snapshot { .. }
            | Self::Rename { .. }
            | Self::Replace { .. }
            | Self::Publish { .. }
            | Self::Remove { .. }
            | Self::RemovePrefix { .. }
            | Self::RemoveVersions { .. }
            | Self::RemoveUnchanged { .. }
            | Self::Expire { .. }
            | Self::Restore { .. }
            | Self::Exchange(_)
            | Self::SeparateNames { .. }
            | Self::CloseAbandoned { .. }
            | Self::Storage(_)
            | Self::Journal { .. }
            | Self::AdvancePacking { .. }
            | Self::Touch { .. }
            | Self::Allocate { .. }
            | Self::BeginSeal { .. }
            | Self::FinishSeal { .. }
            | Self::AddReplica { .. }
            | Self::DropReplica { .. }
            | Self::Collect { .. }
            | Self::CollectEarly { .. }
            | Self::Purge { .. }
            | Self::Reclaim { .. }
            | Self::Merge { .. }
            | Self::CountLinks
            | Self::Settle => {}
        }
    }
}

/// The need of the newest of some settings. A replica stops at one that it does not know.
fn need_of_settings(settings: impl IntoIterator<Item = BucketSetting>) -> Option<Need> {
    let features = settings.into_iter().filter_map(|setting| setting.feature());
    let newest = features.max_by_key(|feature| feature.level())?;
    Some((newest, "this setting of a bucket"))
}

fn describe_put(attributes: &Attributes) -> Description<'static> {
    let is_exact = matches!(WantedMode::of(attributes), Some(WantedMode::Exact(_)));
    Description {
        needs: is_exact.then_some((Feature::ModesOfPuts, "storing modes and links")),
        has_small_answer: attributes.size_bytes() <= SMALL_ATTRIBUTES_BYTES,
        cause: ChangeCause::Put,
        names_origin: true,
        ..GROWTH
    }
}

/// The S3 gateway changes the headers of one field at a time.
fn cause_of_headers(changes: &HeaderChanges) -> ChangeCause {
    let Some((name, value)) = changes.first() else { return ChangeCause::Other };
    match Field::of(name) {
        Field::Tags if value.is_some() => ChangeCause::TagsPut,
        Field::Tags => ChangeCause::TagsDeleted,
        Field::Acl => ChangeCause::Acl,
        Field::Retention => ChangeCause::Retention,
        Field::LegalHold => ChangeCause::LegalHold,
        _ => ChangeCause::Other,
    }
}

fn describe_mount(command: &MountCommand) -> Description<'_> {
    let operation = &command.operation;
    // Which keys an operation changes shows only while it runs.
    let changes_no_file = matches!(
        operation,
        Operation::Begin { .. }
            | Operation::Renew(_)
            | Operation::Resume { .. }
            | Operation::End
            | Operation::Evict(_)
            | Operation::Lock { .. }
            | Operation::Close(_)
            | Operation::TakeTurn(_)
    );
    let destroys =
        if changes_no_file { Destroys::Nothing } else { Destroys::Prefix(&command.bucket, "") };
    let adds_data = match operation {
        Operation::Create { .. }
        | Operation::CreateOpen { .. }
        | Operation::CreateWritten { .. }
        | Operation::Link { .. } => true,
        Operation::SetXattr { value, .. } => value.is_some(),
        operation => !operation.pieces().is_empty(),
    };
    let removes = matches!(operation, Operation::Remove(_) | Operation::RemoveFiles { .. });
    let resumes = matches!(operation, Operation::Resume { .. });
    let seals = matches!(operation, Operation::TakeTurn(_))
        || operation.edit().is_some_and(|edit| edit.key_id().is_some());
    Description {
        needs: resumes.then_some(RESUMED_LEASES).or(seals.then_some(SEALED_SECTORS)),
        adds_data,
        destroys,
        has_small_answer: true,
        cause: ChangeCause::Mount,
        stays_open: matches!(operation, Operation::CreateOpen { .. } | Operation::WriteOpen { .. }),
        heeds_folder_quotas: !removes,
        ..USER
    }
}

/// A load copies what another cluster has taken. It comes while no user writes, and ends an exclusive mount's lease.
fn describe_load(load: &Load) -> Description<'static> {
    let has_setting = |setting: BucketSetting| {
        load.steps.iter().any(|step| {
            let LoadStep::Settings(_, settings) = step else { return false };
            settings.iter().any(|(number, _)| *number == setting.number())
        })
    };
    let needs = if has_setting(BucketSetting::FolderQuotas) {
        Some(FOLDER_QUOTAS)
    } else if has_setting(BucketSetting::Notifications) {
        Some((Feature::Notifications, "keeping notification rules"))
    } else {
        None
    };
    let mut steps = load.steps.iter();
    Description {
        needs,
        adds_data: steps.any(|step| matches!(step, LoadStep::Put(..) | LoadStep::Records(..))),
        deletes_bucket: matches!(load.steps.last(), Some(LoadStep::DropBucket(_))),
        follows_bucket: false,
        cause: ChangeCause::Load,
        heeds_folder_quotas: false,
        heeds_exclusive_mounts: false,
        ..UPKEEP
    }
}

/// A namespace that is closed ends transfers, and begins none.
fn describe_group(command: &GroupCommand) -> Description<'static> {
    const BEGINS: Description<'static> =
        Description { charge: Charge::Transfer, heeds_folder_quotas: false, ..USER };
    const ENDS: Description<'static> = Description { is_of_user: false, ..BEGINS };
    match command {
        GroupCommand::Commit { command, .. } => {
            let Description { adds_data, cause, .. } = command.describe();
            Description { adds_data, cause, ..USER }
        }
        GroupCommand::Import { .. } => Description { adds_data: true, ..BEGINS },
        GroupCommand::Create { settings, .. } => {
            let needs = need_of_settings(settings.iter().map(|(setting, _)| *setting));
            Description { needs, ..BEGINS }
        }
        GroupCommand::Enroll(_)
        | GroupCommand::Open { .. }
        | GroupCommand::Prepare { .. }
        | GroupCommand::Freeze(_)
        | GroupCommand::Arrive { .. } => BEGINS,
        GroupCommand::Finish { .. } => Description { cause: ChangeCause::Rename, ..ENDS },
        GroupCommand::SetAside { .. } => {
            let needs = Some((Feature::RecoveredBuckets, "keeping a second copy of a bucket"));
            Description { needs, ..ENDS }
        }
        GroupCommand::Point { .. }
        | GroupCommand::ExpireRoutes(_)
        | GroupCommand::Dismiss(_)
        | GroupCommand::Recover
        | GroupCommand::Recovered
        | GroupCommand::Pin { .. }
        | GroupCommand::EnterPins(_)
        | GroupCommand::ClosePin { .. }
        | GroupCommand::BoundPin { .. }
        | GroupCommand::DisownPins(_)
        | GroupCommand::Unpin { .. }
        | GroupCommand::Resolve(_)
        | GroupCommand::Forget(_)
        | GroupCommand::Discard(_)
        | GroupCommand::Sweep { .. }
        | GroupCommand::Probe
        | GroupCommand::Refuse { .. }
        | GroupCommand::Summarize
        | GroupCommand::KeepSummary { .. }
        | GroupCommand::UpdateLedgers(_) => ENDS,
    }
}

fn describe_storage(command: &StorageCommand) -> Description<'static> {
    match command {
        StorageCommand::Set { .. } => USER,
        StorageCommand::Enable
        | StorageCommand::Allocate { .. }
        | StorageCommand::FinishSeal { .. }
        | StorageCommand::Claim { .. }
        | StorageCommand::Switch { .. }
        | StorageCommand::Move { .. }
        | StorageCommand::BuildDigests { .. }
        | StorageCommand::SetLost { .. }
        | StorageCommand::SkipNumbers { .. }
        | StorageCommand::NoteRollback { .. }
        | StorageCommand::AcceptRollback
        | StorageCommand::Adopt(_)
        | StorageCommand::HoldDeletions => UPKEEP,
    }
}
