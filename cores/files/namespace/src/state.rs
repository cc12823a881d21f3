//! The state machine: from a command to a change and an answer.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::mount::{Outcome, Refusal};
use onefold_files_api::{FilesError, Quota, Removal, Totals};
use onefold_replica_core::{Apply, StateMachine};
use onefold_table_core::{KEY_BYTES_MAX, Overlay, SpaceView, TableError, View};
use onefold_types::{ClusterTime, Feature, GroupId, Term, Timestamp};

use super::accounts::Accounting;
use super::chunks::Chunks;
use super::command::{Command, DECLINED, OUTDATED, Reply, encode_answer};
use super::description::Description;
use super::duplicates::{Duplicates, LinkNotes};
use super::envelope::{enveloped, level_of};
use super::folder_quotas::Growth;
use super::groups::{Access, Declined, GroupState, ROOT, SessionSummary, is_internal};
use super::journal_notes::Notes;
use super::keys;
use super::load::Fence;
use super::records::{BucketRecord, Counters, corrupt, decode, encode};
use super::tree::{get_any_bucket, get_bucket, no_such_bucket};

/// Most bytes of a row's key; the table needs some in front of it.
const ROW_KEY_BYTES_MAX: usize = KEY_BYTES_MAX - 64;

/// The namespace of the file system as a replicated state machine. All its state is in its table.
#[derive(Debug, Default)]
pub struct Namespace;

/// The same for any group of the namespace; [`Namespace`] is that of the root.
#[derive(Debug)]
pub struct NamespaceGroup(pub GroupId);

/// More than any cluster holds. Snapshots of snapshots could count the same bytes beyond all numbers.
pub(super) const USED_MAX: u64 = 1 << 60;

/// Why a command changed nothing: it was declined or refused, or the disk is broken.
pub(super) enum Stop {
    Declined(Declined),
    Refused(FilesError),
    /// A refusal that only mounts get.
    Posix(Refusal),
    /// See [`Reply::Outdated`].
    Outdated,
    Table(TableError),
}

impl From<FilesError> for Stop {
    fn from(error: FilesError) -> Self {
        Self::Refused(error)
    }
}

impl From<Declined> for Stop {
    fn from(why: Declined) -> Self {
        Self::Declined(why)
    }
}

impl From<TableError> for Stop {
    fn from(error: TableError) -> Self {
        Self::Table(error)
    }
}

pub(super) type Applied<T> = Result<T, Stop>;

/// The bound of a quota that is broken, if more of that is `used` than `before`.
pub(super) fn excess(quota: Quota, before: Totals, used: Totals) -> Option<String> {
    let excess = |now: u64, before: u64, most: Option<u64>, unit: &str| {
        let most = most.filter(|most| now > *most && now > before)?;
        Some(format!("{now} {unit} of {most}"))
    };
    excess(used.bytes, before.bytes, quota.bytes, "bytes")
        .or_else(|| excess(used.files, before.files, quota.files, "files"))
}

/// One command being applied: its writes stay apart until it has succeeded.
pub(super) struct Change<'a> {
    pub(super) group: GroupId,
    pub(super) state: GroupState,
    pub(super) term: Term,
    /// The format level at which the command was made; 0 below level 4.
    pub(super) level: u32,
    /// What records are dated with. What expires goes by the earliest of `cluster_time`.
    pub(super) time: Timestamp,
    pub(super) cluster_time: ClusterTime,
    pub(super) table: Overlay<'a>,
    pub(super) counters: Counters,
    /// What becomes of a file that another one replaces, unless it becomes an older version.
    pub(super) replaced: Removal,
    /// Set by a command that copies what another cluster has taken, or that adds no more than a directory's marker.
    pub(super) ignores_quota: bool,
    /// Buckets that the command changes, as they are now, and what they held before.
    buckets: BTreeMap<String, (BucketRecord, Totals)>,
    /// Buckets whose content it changes, which need a new stamp even if their record stays.
    pub(super) touched: Vec<String>,
    /// By bucket, for the quotas of folders.
    pub(super) growth: BTreeMap<String, Growth>,
    /// For counting hard links once.
    pub(super) links: LinkNotes,
    /// For the journals of its buckets.
    pub(super) notes: Notes,
}

impl<'a> Change<'a> {
    pub(super) fn chunks(&mut self) -> Chunks<'_, 'a> {
        Chunks {
            group: self.group,
            time: self.time,
            cluster_time: self.cluster_time,
            table: &mut self.table,
            counters: &mut self.counters,
            state: &mut self.state,
        }
    }

    pub(super) fn accounting(&mut self) -> Accounting<'_, 'a> {
        Accounting { table: &mut self.table, ignores_quota: self.ignores_quota }
    }

    /// Whether the command was made at a level that has a feature of level 4 or later.
    pub(super) fn has(&self, feature: Feature) -> bool {
        feature.is_in(self.level)
    }

    /// A number that was never given out before.
    pub(super) fn next_id(&mut self) -> u64 {
        self.counters.next_id()
    }

    /// A number that no group has given out before, for what keeps its number when its bucket moves.
    pub(super) fn next_global_id(&mut self) -> u64 {
        u64::from(self.group.namespace_index().unwrap_or_default()) << 56 ^ self.next_id()
    }

    /// A bucket as the command has left it so far.
    pub(super) fn bucket(&self, bucket: &str) -> Applied<BucketRecord> {
        if let Some((record, _)) = self.buckets.get(bucket) {
            return Ok(record.clone());
        }
        Ok(get_bucket(&self.table, bucket)?.ok_or_else(|| no_such_bucket(bucket))?)
    }

    /// A bucket that the command changes; it is written when the command ends.
    pub(super) fn change_bucket(&mut self, bucket: &str) -> Applied<&mut BucketRecord> {
        if !self.buckets.contains_key(bucket) {
            let record = self.bucket(bucket)?;
            let before = record.used();
            self.buckets.insert(bucket.to_owned(), (record, before));
        }
        let (record, _) = self.buckets.get_mut(bucket).expect("it was entered just now");
        Ok(record)
    }

    /// Lets the command find a bucket even if it is hidden; says whether there is one.
    pub(super) fn enter_any_bucket(&mut self, bucket: &str) -> Applied<bool> {
        if self.buckets.contains_key(bucket) {
            return Ok(true);
        }
        let Some(record) = get_any_bucket(&self.table, bucket)? else { return Ok(false) };
        let before = record.used();
        self.buckets.insert(bucket.to_owned(), (record, before));
        Ok(true)
    }

    /// Removes a bucket that holds nothing.
    pub(super) fn forget_bucket(&mut self, bucket: &str) {
        self.buckets.remove(bucket);
        self.notes.forget(bucket);
        self.table.delete(keys::bucket(bucket));
    }

    /// Writes a bucket's record, with a new [stamp](super::Query::bucket_stamps) behind it.
    pub(super) fn put_bucket(&mut self, bucket: &str, record: &BucketRecord) {
        // Release 0.2.0 has replicas of the root, and they must come to the same rows.
        let row =
            if self.group == ROOT { encode(record) } else { encode(&(record, self.next_id())) };
        self.table.put(keys::bucket(bucket), row);
    }

    fn excess_of_bucket(&self, record: &BucketRecord, before: Totals) -> Applied<Option<String>> {
        if record.quota == Quota::default() {
            return Ok(None);
        }
        let duplicates = Duplicates::read(&self.table, record.id)?;
        let before = self.links.former(record.id).unwrap_or(&duplicates).deducted("", before);
        Ok(excess(record.quota, before, duplicates.deducted("", record.used())))
    }

    /// Writes the changed buckets, unless one holds more than it may and more than before.
    pub(super) fn settle_buckets(&mut self) -> Applied<()> {
        for bucket in core::mem::take(&mut self.touched) {
            self.enter_any_bucket(&bucket)?;
        }
        for (name, (record, before)) in core::mem::take(&mut self.buckets) {
            let used = record.used();
            let broken = self.excess_of_bucket(&record, before)?;
            if let Some(reason) = broken.filter(|_| !self.ignores_quota && !is_internal(&name)) {
                // Files that have been renamed into another group may still be counted here.
                Access::prefix(&name, "").check((self.group, &self.state), &self.table)?;
                return Err(FilesError::QuotaExceeded { bucket: name, reason }.into());
            }
            self.counters.used = self.counters.used + used - before;
            if self.counters.used.bytes.max(self.counters.used.files) > USED_MAX {
                let reason = "the files would have more than an exabyte; remove snapshots first";
                return Err(FilesError::Invalid { reason: reason.to_owned() }.into());
            }
            self.put_bucket(&name, &record);
        }
        Ok(())
    }

    /// `before` is the state without anything that the command writes.
    fn carry_out(&mut self, command: Command, before: &dyn View) -> Applied<Reply> {
        let Description { is_of_user, charge, heeds_folder_quotas, .. } = command.describe();
        if is_of_user {
            Fence::read(&self.table)?.check()?;
        }
        let reply = self.execute(command)?;
        self.settle_journals()?;
        self.chunks().settle_digests(before)?;
        self.posix().settle_duplicates(before)?;
        self.settle_buckets()?;
        if heeds_folder_quotas {
            self.check_folder_quotas(before)?;
        }
        self.accounting().settle_accounts(before, charge)?;
        Ok(reply)
    }

    /// Opens a command, and carries its operation out if this group may and the envelope's conditions hold.
    pub(super) fn execute(&mut self, command: Command) -> Applied<Reply> {
        let (envelope, operation) = command.open();
        self.admit(&operation, envelope.guard.as_ref())?;
        self.heed(envelope)?;
        self.dispatch(operation)
    }

    fn dispatch(&mut self, operation: Command) -> Applied<Reply> {
        match operation {
            enveloped!(_inner) => {
                unreachable!("an envelope is opened before its operation is carried out")
            }
            Command::CreateBucket { bucket } => self.create_bucket(&bucket),
            Command::CreateBucketWith { bucket, settings } => {
                self.create_bucket_with(&bucket, settings)
            }
            Command::DeleteBucket { bucket } => self.delete_bucket_after_its_events(&bucket),
            Command::RemoveBucket { bucket } => self.remove_bucket(&bucket),
            Command::Inherit { bucket, former, with_settings } => {
                self.inherit(&bucket, former, with_settings)
            }
            Command::PutFile { bucket, key, content, etag, options } => {
                self.put_file(&bucket, &key, content, etag, options)
            }
            Command::MakeDirectory { bucket, key, etag } => {
                self.make_directory(&bucket, &key, etag)
            }
            Command::Remove { bucket, keys, removal } => self.remove(&bucket, &keys, removal),
            Command::RemovePrefix { bucket, prefix, limit, removal } => {
                self.remove_prefix(&bucket, &prefix, limit, removal)
            }
            Command::Rename { from, to, condition } => {
                self.posix().moving((&from, &to), |change| change.rename(&from, &to, &condition))
            }
            Command::Replace { from, to } => {
                self.posix().moving((&from, &to), |change| change.replace(&from, &to))
            }
            Command::Publish { marker, to, replaces_folders } => {
                self.publish(&marker, &to, replaces_folders)
            }
            Command::Copy { from, to, options } => self.copy(&from, None, &to, options),
            Command::CopyVersion { from, version, to, options } => {
                self.copy(&from, version, &to, options)
            }
            Command::CopyOntoItself { file, version, options } => {
                self.posix().copy_onto_itself(&file, version, options)
            }
            Command::CreateUpload { bucket, key, options } => {
                self.create_upload(&bucket, &key, options)
            }
            Command::PutPart { bucket, key, upload, number, content, etag, options } => {
                self.put_part((&bucket, &key, &upload), number, content, etag, options)
            }
            Command::CompleteUpload { bucket, key, upload, parts, condition, options } => {
                self.complete_upload((&bucket, &key, &upload), &parts, &condition, options)
            }
            Command::AbortUpload { bucket, key, upload } => {
                self.abort_upload((&bucket, &key, &upload))
            }
            Command::Allocate { replicas, writer } => self.chunks().allocate(replicas, writer),
            Command::BeginSeal { chunk } => self.chunks().begin_seal(chunk),
            Command::FinishSeal { chunk, version, length, survivors } => {
                self.chunks().finish_seal(chunk, version, length, &survivors)
            }
            Command::AddReplica { chunk, version, node, instead_of } => {
                self.chunks().add_replica(chunk, version, node, instead_of)
            }
            Command::DropReplica { chunk, version, node } => {
                self.chunks().drop_replica(chunk, version, node)
            }
            Command::Touch { chunks } => self.chunks().touch(&chunks),
            Command::Collect { grace_ms, limit } => {
                let now = self.cluster_time;
                self.chunks().collect(now, grace_ms, limit)
            }
            Command::CollectEarly { grace_ms, limit } => {
                let latest = self.cluster_time.latest().into();
                self.chunks().collect(latest, grace_ms, limit)
            }
            Command::Snapshot { from, to } => self.snapshot(&from, &to),
            Command::SetQuota { bucket, quota } => {
                self.change_bucket(&bucket)?.quota = quota;
                Ok(Reply::Done)
            }
            Command::SetFolderQuota { folder, quota } => self.set_folder_quota(&folder, quota),
            Command::Restore { path, to } => self.restore(path.bucket(), path.key(), to.as_deref()),
            Command::Exchange(path) => self.exchange(path.bucket(), path.key()),
            Command::Purge { grace_ms, limit } => self.purge(grace_ms, limit),
            Command::Reclaim { limit } => self.reclaim(limit),
            Command::Merge { limit } => self.merge(limit),
            Command::CountLinks => self.posix().count_links(),
            Command::Import(import) => self.import_versions(import),
            Command::Load(load) => self.load(load),
            Command::Group(command) => self.dispatch_group(command),
            Command::Storage(command) => self.dispatch_storage(command),
            Command::Mount(command) => self.posix().dispatch_mount(*command),
            Command::SeparateNames { bucket, file, kept } => {
                self.posix().separate_names(&bucket, &file, &kept)
            }
            Command::Journal { bucket, reader } => self.update_journal(&bucket, reader),
            Command::Pack(files) => self.pack(files),
            Command::AdvancePacking { bucket, progress } => self.advance_pass(&bucket, progress),
            Command::CloseAbandoned { bucket, mount } => {
                self.posix().close_open_files(&bucket, mount).map(|()| Reply::Done)
            }
            Command::Settle => Ok(Reply::Done),
            Command::Join { row, joined } => self.join(row, &joined),
            Command::Relocate { row, moves } => self.relocate(row, moves),
            Command::Append { bucket, key, extents, lengths, options, offset } => {
                self.append((&bucket, &key), extents, lengths, options, offset)
            }
            Command::WriteAt { bucket, key, offset, extents, etag } => {
                self.write_at((&bucket, &key), offset, extents, etag.as_deref())
            }
            Command::WriteSectors(write) => self.write_sectors(*write),
            Command::TakeTurn { bucket, key, writer } => self
                .take_turn((&bucket, &key), writer)?
                .then_some(Reply::Done)
                .ok_or(Stop::Outdated),
            Command::Truncate { file, size } => self.truncate((file.bucket(), file.key()), size),
            Command::SetVersioning { bucket, versioning } => {
                self.set_versioning(&bucket, versioning)
            }
            Command::SetSetting { bucket, setting, value } => {
                self.set_setting(&bucket, setting, value)
            }
            Command::ReplaceSetting { bucket, setting, former, value } => {
                self.replace_setting(&bucket, setting, &former, value)
            }
            Command::RemoveVersions { bucket, targets } => self.remove_versions(&bucket, &targets),
            Command::RemoveUnchanged { file, read } => self.remove_unchanged(&file, &read),
            Command::Expire { bucket, targets } => self.posix().expire(&bucket, targets),
            Command::ChangeHeaders { bucket, key, version, expected, changes } => {
                self.change_headers((&bucket, &key), version, &expected, changes)
            }
        }
    }
}

/// [`apply_in`] for the root.
///
/// # Errors
/// As there.
pub fn apply(
    (term, time): (Term, Timestamp),
    table: &mut Overlay<'_>,
    command: &[u8],
) -> Result<Result<Reply, FilesError>, TableError> {
    apply_in(ROOT, (term, time.into()), table, command)
}

/// Whether a session keeps this answer.
pub fn is_final(answer: &[u8]) -> bool {
    !answer.starts_with(&DECLINED) && !answer.starts_with(&OUTDATED)
}

/// Applies one command to the state of a group below `table`, all of it or nothing.
///
/// # Errors
/// When the table fails or the command cannot be read. A refusal is an answer.
pub fn apply_in(
    group: GroupId,
    (term, cluster_time): (Term, ClusterTime),
    table: &mut Overlay<'_>,
    command: &[u8],
) -> Result<Result<Reply, FilesError>, TableError> {
    // A replica that cannot read what the others can must stop, or it would drift from them.
    let (level, command) =
        Command::decode_with_level(command).map_err(|error| corrupt("command", error))?;
    let counters = match table.get(keys::COUNTERS)? {
        Some(bytes) => decode::<Counters>("counters", &bytes)?,
        None => Counters::default(),
    };
    let state = GroupState::read(table)?;
    let (before, state_before) = (counters.clone(), state.clone());
    let mut change = Change {
        group,
        state,
        term,
        level: level_of(level, cluster_time),
        time: cluster_time.latest(),
        cluster_time,
        table: Overlay::new(&*table),
        counters,
        replaced: Removal::Final,
        ignores_quota: false,
        buckets: BTreeMap::new(),
        touched: Vec::new(),
        growth: BTreeMap::new(),
        links: LinkNotes::default(),
        notes: Notes::new(&command.describe()),
    };
    let reply = match change.carry_out(command, &*table) {
        Ok(reply) => reply,
        Err(Stop::Declined(why)) => return Ok(Ok(Reply::Declined(why))),
        Err(Stop::Outdated) => return Ok(Ok(Reply::Outdated)),
        Err(Stop::Refused(error)) => return Ok(Err(error)),
        Err(Stop::Posix(refusal)) => return Ok(Ok(Reply::Mount(Outcome::Refused(refusal).into()))),
        Err(Stop::Table(error)) => return Err(error),
    };
    assert!(change.counters.last_id >= before.last_id, "no id is given out twice");
    assert!(change.buckets.is_empty(), "every changed bucket is checked against its quota");
    if change.counters != before {
        change.table.put(keys::COUNTERS, encode(&change.counters));
    }
    match &change.state {
        state if *state == state_before => {}
        state if *state == GroupState::default() => change.table.delete(keys::GROUP_STATE),
        state => change.table.put(keys::GROUP_STATE, encode(state)),
    }
    // Names grow when folders are moved into others, and what the table refuses stops the node.
    if change.table.keys().any(|key| key.len() > ROW_KEY_BYTES_MAX) {
        let reason = "a key would become too long; move its folder up first".to_owned();
        return Ok(Err(FilesError::Invalid { reason }));
    }
    let changes = change.table.into_changes();
    table.extend(changes);
    Ok(Ok(reply))
}

impl StateMachine for Namespace {
    fn apply(&mut self, context: &mut Apply<'_, '_>, command: &Bytes) -> Result<Bytes, TableError> {
        NamespaceGroup(ROOT).apply(context, command)
    }

    fn is_final(&self, answer: &[u8]) -> bool {
        is_final(answer)
    }

    fn may_gather(&self) -> bool {
        NamespaceGroup(ROOT).may_gather()
    }

    fn is_watchable(&self) -> bool {
        NamespaceGroup(ROOT).is_watchable()
    }

    fn restored(&mut self, view: &SpaceView) -> Result<(), TableError> {
        NamespaceGroup(ROOT).restored(view)
    }
}

impl StateMachine for NamespaceGroup {
    fn apply(&mut self, context: &mut Apply<'_, '_>, command: &Bytes) -> Result<Bytes, TableError> {
        let mut answer = apply_in(self.0, (context.term, context.time), context.table, command)?;
        if let Ok(Reply::Summary(summary)) = &mut answer {
            *summary = SessionSummary::of(context.sessions)?;
        }
        Ok(encode_answer(&answer))
    }

    fn is_final(&self, answer: &[u8]) -> bool {
        is_final(answer)
    }

    fn may_gather(&self) -> bool {
        // Readers of journals can wait a few milliseconds.
        true
    }

    fn is_watchable(&self) -> bool {
        false
    }

    fn restored(&mut self, view: &SpaceView) -> Result<(), TableError> {
        // Nothing is cached; but a format that this version cannot read is refused at once.
        view.get(keys::COUNTERS)?
            .map_or(Ok(()), |bytes| decode::<Counters>("counters", &bytes).map(drop))
    }
}
