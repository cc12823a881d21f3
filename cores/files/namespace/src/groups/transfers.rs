//! Transfers: files, or a whole bucket, go from one group to another in one atomic step.
//!
//! ```text
//! target   Open ──────────── Import … ─────────── Commit or Arrive ─ Resolve ──────── Forget
//! source          Prepare ── (exported) ─ Freeze ───────────────────────────── Finish
//! ```
//!
//! This is two-phase commit with presumed abort, and the target decides: a transfer is committed when its arrival
//! says so, and aborted when there is no arrival. The source serves nothing of what is frozen until it knows which,
//! so nobody sees both halves or neither.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{CopyOptions, FilePath, FilesError, Removal, Totals, Version, Versioning};
use onefold_table_core::{KeyRange, Order, View};
use onefold_types::GroupId;
use serde::{Deserialize, Serialize};

use super::super::command::{COMMAND_CHUNKS_MAX, Command, Reply};
use super::super::envelope::enveloped;
use super::super::files::{invalid, no_folders_with_versions};
use super::super::keys;
use super::super::query::text;
use super::super::records::{SharedId, encode};
use super::super::state::{Applied, Change, Stop};
use super::super::tree::{components, find_directory, find_file, get_any_bucket, no_such_key};
use super::super::versions::has_versions;
use super::access::Access;
use super::{Declined, Item, ROOT, Scope};

/// What the names of the buckets begin with that transfers use. Neither users nor images see them.
pub(crate) const INTERNAL: &str = "~/";

/// Those among them that were given up, and still have versions.
const DISCARDED: &str = "~/gone/";

/// Transfers into a group at once, and out of it.
const TRANSFERS_MAX: usize = 256;

/// After so many renames out of a bucket without a gap, the next one waits for a gap. Listings wait for every
/// frozen key, and would otherwise never get their turn.
const TAKES_IN_A_ROW_MAX: u32 = 32;

pub(crate) fn is_internal(bucket: &str) -> bool {
    bucket.starts_with(INTERNAL)
}

/// A transfer, by its target and the number that it has there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TransferId {
    /// The group that decides it.
    pub target: GroupId,
    /// Never given twice by that group.
    pub number: u64,
}

impl TransferId {
    /// The bucket at the source that has what a copy or a snapshot is made of.
    pub fn fork(self) -> String {
        format!("{INTERNAL}out/{}/{}", self.target.get(), self.number)
    }
}

/// The bucket at the target that takes the items of a transfer.
pub(super) fn staging(number: u64) -> String {
    format!("{INTERNAL}in/{number}")
}

/// The bucket at the target in which one removed file or folder is put together.
pub(super) fn scratch(number: u64) -> String {
    format!("{INTERNAL}removed/{number}")
}

/// What a source is to hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Prepare {
    /// The whole bucket, which serves meanwhile.
    Move,
    /// A file or folder that is renamed: nobody changes it meanwhile.
    Rename(String),
    /// The same for a folder that replaces another one.
    Replace(String),
    /// A version of a file as it is now.
    Copy(String, Option<Version>),
    /// A folder as it is now.
    Snapshot(String),
}

/// A transfer, at its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// Which.
    pub id: TransferId,
    /// Whose files it holds.
    pub bucket: String,
    /// Whether the target may have committed.
    pub is_frozen: bool,
    /// What it holds.
    pub kind: IntentKind,
}

/// What an [`Intent`] holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "fields are described with their variants")]
pub enum IntentKind {
    /// The bucket. Its `journal` has so many `entries`, each a part that has changed since the move began. It
    /// `was_used` unless it was created for the move.
    Move { journal: u64, entries: u64, was_used: bool },
    /// A file or folder that goes when the transfer commits; the `in_a_row`th since the bucket had none frozen.
    Take { key: String, in_a_row: u32 },
    /// A hidden copy.
    Fork,
}

impl Intent {
    /// Whether it moves a bucket.
    pub fn is_move(&self) -> bool {
        matches!(self.kind, IntentKind::Move { .. })
    }
}

/// A transfer, at its target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    /// Its number.
    pub number: u64,
    /// Where it comes from.
    pub source: GroupId,
    /// Whether it moves a bucket.
    pub is_move: bool,
    /// Whether users wait for it, so that it is aborted soon if it stalls.
    pub is_urgent: bool,
    /// Rises with each import.
    pub steps: u64,
    /// Set when it commits.
    pub arrived: Option<Arrived>,
}

/// What a transfer has committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Arrived {
    /// Files of a user's command.
    Files,
    /// A bucket, and the generation of the route that names its source.
    Bucket(String, u64),
}

fn busy(reason: &str) -> Stop {
    Declined::Busy(reason.to_owned()).into()
}

fn aborted() -> Stop {
    busy("a transfer between two groups stalled, and was given up")
}

/// The source's side.
impl Change<'_> {
    pub(super) fn prepare(&mut self, id: TransferId, bucket: String, what: Prepare) -> Applied<()> {
        let access = match &what {
            Prepare::Move => Access::prefix(&bucket, "").exclusive(),
            Prepare::Rename(key) | Prepare::Replace(key) => {
                Access::file_or_folder(&bucket, key).exclusive()
            }
            Prepare::Copy(key, _) => Access::key(&bucket, key),
            Prepare::Snapshot(key) => Access::prefix(&bucket, key),
        };
        access.check((self.group, &self.state), &self.table)?;
        self.bucket(&bucket)?;
        let (kind, is_frozen) = match what {
            Prepare::Move if self.is_moving(&bucket) => {
                return Err(busy("the bucket is moving already"));
            }
            Prepare::Move => (self.begin_journal(true), false),
            Prepare::Rename(key) => self.hold(&bucket, key, false)?,
            Prepare::Replace(key) => self.hold(&bucket, key, true)?,
            Prepare::Copy(key, version) => {
                let (from, to) = self.fork_paths(id, &bucket, &key)?;
                self.copy(&from, version, &to, CopyOptions::default())?;
                (IntentKind::Fork, false)
            }
            Prepare::Snapshot(key) => {
                let (from, to) = self.fork_paths(id, &bucket, &key)?;
                self.snapshot(&from, &to)?;
                (IntentKind::Fork, false)
            }
        };
        self.add_intent(Intent { id, bucket, is_frozen, kind })
    }

    pub(crate) fn is_moving(&self, bucket: &str) -> bool {
        self.state.intents.iter().any(|intent| intent.is_move() && intent.bucket == bucket)
    }

    fn begin_journal(&mut self, was_used: bool) -> IntentKind {
        IntentKind::Move { journal: self.next_id(), entries: 0, was_used }
    }

    fn add_intent(&mut self, intent: Intent) -> Applied<()> {
        if self.state.intents.len() >= TRANSFERS_MAX {
            return Err(busy("too many transfers leave one group at once"));
        }
        self.state.intents.push(intent);
        Ok(())
    }

    /// Checks now whatever could keep the file or folder from being removed later. A file is frozen at once.
    fn hold(&mut self, bucket: &str, key: String, replaces: bool) -> Applied<(IntentKind, bool)> {
        self.posix().check_not_exclusive(bucket)?;
        let (record, path) = (self.bucket(bucket)?, FilePath::existing(bucket, &key));
        if path.is_bucket() {
            return Err(invalid("a file is renamed to a file, a folder to a folder").into());
        }
        if path.is_directory() && record.versioning != Versioning::Never {
            if !replaces {
                return Err(no_folders_with_versions().into());
            }
            self.files_below(&path)?;
        }
        let exists = match path.is_directory() {
            true => find_directory(&self.table, &record.tree, &components(&key).0)?.is_some(),
            false => find_file(&self.table, &record.tree, &key)?.is_some(),
        };
        if !exists {
            return Err(no_such_key(bucket, &key).into());
        }
        let frozen = self.state.intents.iter().filter(|it| it.bucket == bucket && it.is_frozen);
        let before = frozen.map(|intent| match intent.kind {
            IntentKind::Take { in_a_row, .. } => in_a_row,
            _ => 0,
        });
        let in_a_row = before.max().unwrap_or_default() + 1;
        if in_a_row > TAKES_IN_A_ROW_MAX {
            return Err(busy("many files leave the bucket at once"));
        }
        Ok((IntentKind::Take { key, in_a_row }, !path.is_directory()))
    }

    fn fork_paths(
        &mut self,
        id: TransferId,
        bucket: &str,
        key: &str,
    ) -> Applied<(FilePath, FilePath)> {
        self.enter_internal_bucket(&id.fork())?;
        Ok((FilePath::existing(bucket, key), FilePath::existing(&id.fork(), key)))
    }

    pub(super) fn create_frozen(
        &mut self,
        id: TransferId,
        bucket: String,
        settings: Vec<(BucketSetting, Bytes)>,
    ) -> Applied<()> {
        self.create_bucket_with(&bucket, settings)?;
        let kind = self.begin_journal(false);
        self.add_intent(Intent { id, bucket, is_frozen: true, kind })
    }

    pub(super) fn freeze(&mut self, id: TransferId) -> Applied<()> {
        let intents = &mut self.state.intents;
        let place = intents.iter().position(|intent| intent.id == id).ok_or_else(aborted)?;
        let is_take_there = |other: &Intent| {
            other.bucket == intents[place].bucket && matches!(other.kind, IntentKind::Take { .. })
        };
        if intents[place].is_move() && intents.iter().any(is_take_there) {
            return Err(busy("files of the bucket are being moved to another one"));
        }
        intents[place].is_frozen = true;
        Ok(())
    }

    pub(super) fn finish(&mut self, id: TransferId, is_committed: bool) -> Applied<()> {
        let Some(place) = self.state.intents.iter().position(|intent| intent.id == id) else {
            return Ok(());
        };
        let Intent { bucket, kind, .. } = self.state.intents.remove(place);
        match kind {
            IntentKind::Fork => self.discard(&id.fork()),
            IntentKind::Take { key, .. } if is_committed => self.remove_taken(&bucket, &key),
            IntentKind::Take { .. } => Ok(()),
            IntentKind::Move { journal, was_used, .. } => {
                self.release(SharedId(journal))?;
                if is_committed && self.group == ROOT {
                    self.set_route(&bucket, id.target, was_used)?;
                }
                if is_committed { self.discard(&bucket) } else { Ok(()) }
            }
        }
    }

    fn remove_taken(&mut self, bucket: &str, key: &str) -> Applied<()> {
        let path = FilePath::existing(bucket, key);
        self.journal(Access::path(&path).write());
        if !path.is_directory() {
            return self.remove_latest(bucket, key, false, Removal::Final).map(drop);
        }
        if self.bucket(bucket)?.versioning == Versioning::Never {
            let directory = self.take_directory(bucket, key)?;
            return directory.map_or(Ok(()), |directory| self.give_up_directory(&directory));
        }
        for (key, _) in self.files_below(&path)? {
            self.remove_latest(bucket, &key, false, Removal::Final)?;
        }
        Ok(())
    }
}

/// The target's side.
impl Change<'_> {
    pub(super) fn open(&mut self, source: GroupId, is_move: bool) -> Applied<u64> {
        if self.state.arrivals.len() >= TRANSFERS_MAX {
            return Err(busy("too many transfers come into one group at once"));
        }
        let (number, is_urgent) = (self.next_id(), true);
        let arrival = Arrival { number, source, is_move, is_urgent, steps: 0, arrived: None };
        self.state.arrivals.push(arrival);
        Ok(number)
    }

    fn undecided(&mut self, number: u64) -> Applied<&mut Arrival> {
        let mut arrivals = self.state.arrivals.iter_mut();
        arrivals.find(|it| it.number == number && it.arrived.is_none()).ok_or_else(aborted)
    }

    pub(super) fn import_page(
        &mut self,
        number: u64,
        items: Vec<Item>,
        is_urgent: bool,
    ) -> Applied<u64> {
        let arrival = self.undecided(number)?;
        (arrival.steps, arrival.is_urgent) = (arrival.steps + 1, is_urgent);
        self.import(number, items)
    }

    pub(super) fn commit(
        &mut self,
        number: Option<u64>,
        items: Vec<Item>,
        mut command: Command,
    ) -> Applied<Reply> {
        let number = match number {
            Some(number) => {
                self.undecided(number)?.arrived = Some(Arrived::Files);
                number
            }
            None => self.next_id(),
        };
        let staging = staging(number);
        let source = command.take_from(&staging).ok_or_else(|| invalid("it has no source"))?;
        self.import(number, items)?;
        let reply = self.execute(command).map_err(|stop| match stop {
            Stop::Refused(FilesError::PreconditionFailed { bucket, key, reason })
                if bucket == staging =>
            {
                FilesError::PreconditionFailed { bucket: source, key, reason }.into()
            }
            stop => stop,
        })?;
        self.discard(&staging)?;
        Ok(reply)
    }

    pub(super) fn arrive(
        &mut self,
        number: u64,
        bucket: String,
        generation: u64,
        used: Totals,
    ) -> Applied<()> {
        self.undecided(number)?.arrived = Some(Arrived::Bucket(bucket.clone(), generation));
        let staging = staging(number);
        self.enter_internal_bucket(&staging)?;
        let record = self.bucket(&staging)?;
        if record.used() != used {
            let reason = format!("the copy of {bucket:?} holds {:?}, not {used:?}", record.used());
            return Err(FilesError::Internal { reason }.into());
        }
        if get_any_bucket(&self.table, &bucket)?.is_some() {
            return Err(busy("the group has not yet given up an earlier copy of the bucket"));
        }
        self.forget_bucket(&staging);
        self.put_bucket(&bucket, &record);
        self.discard(&scratch(number))
    }

    pub(super) fn resolve(&mut self, number: u64) -> Applied<Option<Arrived>> {
        let arrivals = &mut self.state.arrivals;
        let Some(place) = arrivals.iter().position(|it| it.number == number) else {
            return Ok(None);
        };
        if let Some(arrived) = &arrivals[place].arrived {
            return Ok(Some(arrived.clone()));
        }
        arrivals.remove(place);
        self.discard(&staging(number))?;
        self.discard(&scratch(number))?;
        Ok(None)
    }
}

/// Buckets that only transfers see.
impl Change<'_> {
    /// Lets the command find such a bucket, which is created if there is none.
    pub(super) fn enter_internal_bucket(&mut self, bucket: &str) -> Applied<()> {
        if !self.enter_any_bucket(bucket)? {
            self.put_empty_bucket(bucket);
            self.enter_any_bucket(bucket)?;
        }
        Ok(())
    }

    /// Gives up a bucket with all that it holds, if there is one. Its name is free at once; its versions go with
    /// [`sweep`](Self::sweep).
    pub(super) fn discard(&mut self, bucket: &str) -> Applied<()> {
        self.settle_buckets()?;
        if !self.enter_any_bucket(bucket)? {
            return Ok(());
        }
        self.empty_bucket(bucket)?;
        let record = self.bucket(bucket)?;
        if !has_versions(&self.table, record.id)? {
            return self.delete_bucket(bucket).map(drop);
        }
        self.forget_bucket(bucket);
        self.table.put(keys::bucket(&format!("{DISCARDED}{}", record.id.0)), encode(&record));
        Ok(())
    }

    pub(super) fn sweep(&mut self, limit: u32) -> Applied<bool> {
        let Some(bucket) = first_discarded(&self.table)? else { return Ok(false) };
        self.enter_any_bucket(&bucket)?;
        let mut budget = (limit as usize).min(COMMAND_CHUNKS_MAX);
        if self.clear(&bucket, &Scope::Prefix(String::new()), &mut budget)? {
            self.discard(&bucket)?;
        }
        Ok(true)
    }
}

fn first_discarded(view: &dyn View) -> Applied<Option<String>> {
    let discarded = KeyRange::prefix(&keys::bucket(DISCARDED));
    let row = view.scan(discarded, Order::Ascending).next().transpose()?;
    Ok(row.map(|(key, _)| text(key[1..].to_vec())).transpose()?)
}

impl super::super::Query<'_> {
    /// Whether buckets that were given up still have versions.
    pub fn has_discarded(&self) -> Result<bool, FilesError> {
        Ok(first_discarded(self.0)?.is_some())
    }

    /// What the group has under way with others.
    pub fn group_state(&self) -> Result<super::GroupState, FilesError> {
        Ok(super::GroupState::read(self.0)?)
    }
}

impl Command {
    /// Has it take its files from the same key of another bucket; answers the bucket that it named.
    fn take_from(&mut self, bucket: &str) -> Option<String> {
        let from = match self {
            enveloped!(command) => return command.take_from(bucket),
            Self::CopyVersion { from, version, .. } => {
                *version = None;
                from
            }
            Self::Rename { from, .. }
            | Self::Replace { from, .. }
            | Self::Copy { from, .. }
            | Self::Snapshot { from, .. } => from,
            _ => return None,
        };
        let staged = FilePath::existing(bucket, from.key());
        Some(core::mem::replace(from, staged).bucket().to_owned())
    }
}
