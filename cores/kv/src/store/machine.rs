//! The state machine.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_replica_core::{Apply, StateMachine};
use onefold_table_core::{Overlay, SpaceView, TableError, View};
use onefold_types::{ClusterTime, LogIndex, Term};

use super::auth::AuthState;
use super::auth::change::AuthCommand;
use super::batch::{BATCH_ANSWER_BYTES, WriteRequest, answer_bytes};
use super::command::{Answer, Command, Outcome, encode_outcome};
use super::counts::Blocks;
use super::error::{StoreError, split};
use super::import::Import;
use super::invariants::{Before, assert_revision};
use super::load::Fence;
use super::observer::{LeaseChange, Observer, Position, RevisionEvents, Round};
use super::permit;
use super::state::{State, read_loads};
use super::stored::{self, StoredLease};
use super::txn::{self, Plan};
use super::usage::{Usage, growth_of_put};
use super::writer::{Writer, Written};
use super::{check, compact, import, keys, lease, retention};
use crate::{
    Caller, CompactResponse, DeleteRangeRequest, Header, ImportResponse, ImportStep, KvError,
    LeaseId, LeaseRevokeResponse, PutRequest, TxnRequest,
};

/// Most keys that one revision deletes because their lease ends. All of them move to the history in one
/// write, on every node, in less time than a request may take. Few in tests, so that some reach it.
const REVOKED_KEYS_MAX: usize = if cfg!(test) { 20 } else { 100_000 };

/// A put writes its version, the one before, an event, and perhaps a large value.
const ROWS_PER_WRITE: usize = 4;

/// The key-value store as a replicated state machine.
pub struct KvStore {
    observer: Box<dyn Observer>,
    /// A cache of the state's record in the table.
    pub(super) state: State,
    /// The import that fills the store; until its end nothing else is done.
    pub(super) import: Option<Import>,
    pub(super) blocks: Blocks,
    /// A cache of the users and roles in the table.
    pub(super) auth: AuthState,
    /// A cache of the fence's record in the table.
    pub(super) fence: Fence,
    /// A cache of the count of loads in the table.
    pub(super) loads: u64,
    /// What the commands since the last commit changed.
    pub(super) round: Round,
    /// What the observer has said for this round. It changes events only, never the table or an answer.
    wants_previous_values: bool,
    /// While a batch runs. It saves the state once, after its last write.
    is_in_batch: bool,
    /// Where the store stood when an import ended since the last commit.
    pub(super) imported: Option<Position>,
}

impl KvStore {
    /// A store that tells `observer` what it commits.
    pub fn new(observer: impl Observer) -> Self {
        Self {
            observer: Box::new(observer),
            state: State::default(),
            blocks: Blocks::default(),
            import: None,
            auth: AuthState::default(),
            fence: Fence::default(),
            loads: 0,
            round: Round::default(),
            wants_previous_values: true,
            is_in_batch: false,
            imported: None,
        }
    }

    /// Runs one command, and asserts the invariants of a step.
    fn step(
        &mut self,
        context: &mut Apply<'_, '_>,
        caller: &Caller,
        command: Command,
    ) -> Result<Outcome, TableError> {
        let before = Before::of(&self.state, &command);
        let outcome = split(self.run_for(context.table, context.time, caller, command))?;
        before.assert_step(&self.state, outcome.is_err());
        Ok(outcome)
    }

    fn puts(
        &mut self,
        context: &mut Apply<'_, '_>,
        puts: Vec<(Caller, PutRequest)>,
    ) -> Result<Answer, TableError> {
        let mut revisions = Vec::with_capacity(puts.len());
        for (caller, put) in puts {
            let outcome = self.step(context, &caller, Command::Put(put))?;
            revisions.push(outcome.map(|_| self.state.revision));
        }
        Ok(Answer::Puts(self.header(), revisions))
    }

    fn batch(
        &mut self,
        context: &mut Apply<'_, '_>,
        writes: Vec<(Caller, WriteRequest)>,
    ) -> Result<Answer, TableError> {
        let first_keys = Vec::from_iter(writes.iter().filter_map(|(_, write)| write.first_key()));
        context.table.prefetch(&[keys::CURRENT], &first_keys);
        context.table.reserve(ROWS_PER_WRITE * writes.len());
        self.round.revisions.reserve(writes.len());
        let mut outcomes = Vec::with_capacity(writes.len());
        let mut bytes = 0;
        self.is_in_batch = true;
        for (caller, write) in writes {
            let outcome = self.step(context, &caller, write.command())?;
            bytes += outcome.as_ref().map_or(0, answer_bytes);
            outcomes.push(outcome);
            if bytes >= BATCH_ANSWER_BYTES {
                break;
            }
        }
        self.is_in_batch = false;
        self.save(context.table);
        Ok(Answer::Batch(self.header(), outcomes))
    }

    /// Runs a command if the caller may have it.
    fn run_for(
        &mut self,
        table: &mut Overlay<'_>,
        time: ClusterTime,
        caller: &Caller,
        command: Command,
    ) -> Result<Answer, StoreError> {
        if self.state.enforced.is_some() {
            let rights = self.auth.rights(caller)?;
            permit::command(&rights, table, &command)?;
        }
        self.run(table, time, command)
    }

    fn run(
        &mut self,
        table: &mut Overlay<'_>,
        time: ClusterTime,
        command: Command,
    ) -> Result<Answer, StoreError> {
        self.fence.check(&command)?;
        let goes_on_during_import = matches!(
            command,
            Command::Import(_)
                | Command::Load(_)
                | Command::CountedLoad(_)
                | Command::Lead(_)
                | Command::SetQuota { .. }
        );
        if self.import.is_some() && !goes_on_during_import {
            return Err(KvError::Importing.into());
        }
        match command {
            Command::Put(request) => self.put(table, request),
            Command::DeleteRange(request) => self.delete_range(table, &request),
            Command::Txn(request) => self.txn(table, &request),
            Command::Compact(revision) => {
                compact::compact(&mut self.state, revision)?;
                self.save(table);
                Ok(Answer::Compact(CompactResponse { header: self.header() }))
            }
            Command::Sweep { events_max } => {
                compact::sweep(table, &mut self.state, events_max)?;
                self.save(table);
                Ok(Answer::Sweep { due: self.state.sweep_is_due() })
            }
            Command::LeaseGrant(request) => {
                self.admit(table, stored::lease_bytes())?;
                let response = lease::grant(table, &mut self.state, time.latest(), request)?;
                self.save(table);
                let (id, ttl_seconds) = (response.id, response.ttl_seconds);
                self.round.leases.push(LeaseChange::Granted { id, ttl_seconds });
                Ok(Answer::LeaseGrant(response))
            }
            Command::LeaseRevoke(id) => {
                if lease::find(table, id)?.is_none() {
                    return Err(KvError::LeaseNotFound { id }.into());
                }
                if !self.end_lease(table, id)? {
                    return Ok(Answer::LeaseGoesOn);
                }
                Ok(Answer::LeaseRevoke(LeaseRevokeResponse { header: self.header() }))
            }
            Command::LeaseExpire { id, term } => {
                let ended = self.may_expire(table, id, term)?;
                if ended && !self.end_lease(table, id)? {
                    return Ok(Answer::LeaseGoesOn);
                }
                Ok(Answer::LeaseExpire { ended })
            }
            Command::Lead(term) => {
                self.state.lessor_term = self.state.lessor_term.max(term);
                self.save(table);
                Ok(Answer::Lead)
            }
            Command::Import(step) => self.import(table, &step),
            Command::SetQuota { quota_bytes } => {
                self.state.usage.quota_bytes = quota_bytes;
                self.state.usage.settle();
                self.save(table);
                Ok(Answer::SetQuota)
            }
            Command::Retain(wanted) => {
                retention::retain(table, &mut self.state, wanted, time)?;
                self.save(table);
                Ok(Answer::Retain)
            }
            Command::LeaseCheckpoint { term, left } => {
                if term == self.state.lessor_term {
                    lease::checkpoint(table, &left)?;
                }
                Ok(Answer::LeaseCheckpoint)
            }
            Command::Auth(change) => self.change_auth(table, change),
            Command::Load(load) => Ok(Answer::Load { is_done: self.load(table, load)? }),
            Command::CountedLoad(load) => {
                Ok(Answer::Load { is_done: self.counted_load(table, load)? })
            }
            Command::Fork { skipped, line } => {
                self.fork(table, skipped, line)?;
                Ok(Answer::Fork)
            }
            Command::Puts(_) | Command::Batch(_) => {
                unreachable!("each of them is a step of its own")
            }
        }
    }

    /// Takes a step of an import, all of it or nothing.
    fn import(&mut self, table: &mut Overlay<'_>, step: &ImportStep) -> Result<Answer, StoreError> {
        if let (ImportStep::Records { records, .. }, Some(_)) = (step, &self.import) {
            self.admit(table, records.iter().map(import::growth).sum())?;
        }
        let mut import = self.import.clone();
        let mut usage = self.state.usage;
        let mut scratch = Overlay::new(&*table);
        let stage = &mut scratch;
        let begun = || import::refused("it has not begun here, or has ended");
        match (step, &mut import) {
            (ImportStep::Begin(begin), None) => {
                import = Some(Import::begin(stage, &self.state, *begin)?);
            }
            (ImportStep::Begin(begin), Some(import)) => import.resume(begin)?,
            (ImportStep::Leases { id, after, leases }, Some(import)) => {
                import.leases(stage, &mut usage, id, *after, leases)?;
                self.state.usage = usage;
            }
            (ImportStep::Records { id, after, records }, Some(import)) => {
                let events = import.records(stage, &mut usage, id, *after, records)?;
                self.blocks.count(stage, &events)?;
                self.state.usage = usage;
            }
            (ImportStep::End { id, expected }, Some(running)) => {
                self.state = running.end(&self.state, id, expected)?;
                self.imported = Some(self.position());
                for lease in lease::scan(stage) {
                    let (id, StoredLease { ttl_seconds, .. }) = lease?;
                    self.round.leases.push(LeaseChange::Granted { id, ttl_seconds });
                }
                import = None;
            }
            (ImportStep::Abort { entries_max }, Some(running)) => {
                self.blocks.clear();
                if running.abort(stage, *entries_max)? {
                    let quota_bytes = usage.quota_bytes;
                    self.state.usage = Usage { quota_bytes, ..Usage::default() };
                    import = None;
                }
            }
            (ImportStep::Abort { .. }, None) => {}
            (_, None) => return Err(begun()),
        }
        let changes = scratch.into_changes();
        table.extend(changes);
        let progress = import.as_ref().map(|import| import.progress).unwrap_or_default();
        self.import = import;
        self.save(table);
        let is_open = self.import.is_none();
        Ok(Answer::Import(ImportResponse { header: self.header(), progress, is_open }))
    }

    fn put(&mut self, table: &mut Overlay<'_>, request: PutRequest) -> Result<Answer, StoreError> {
        check::put(&request)?;
        txn::check_put(table, &request)?;
        self.admit(table, growth_of_put(&request.key, &request.value))?;
        let mut writer = self.writer(table);
        let response = writer.put(request)?;
        let written = writer.finish();
        self.commit(table, written)?;
        Ok(Answer::Put(response))
    }

    fn delete_range(
        &mut self,
        table: &mut Overlay<'_>,
        request: &DeleteRangeRequest,
    ) -> Result<Answer, StoreError> {
        check::delete_range(request)?;
        if request.prev_kv {
            let response = self.whole(table, |writer| writer.delete_range(request))?;
            return Ok(Answer::DeleteRange(response));
        }
        // What can go wrong does so before the first change.
        let mut writer = self.writer(table);
        let response = writer.delete_range(request)?;
        let written = writer.finish();
        self.commit(table, written)?;
        Ok(Answer::DeleteRange(response))
    }

    pub(super) fn txn(
        &mut self,
        table: &mut Overlay<'_>,
        request: &TxnRequest,
    ) -> Result<Answer, StoreError> {
        check::txn(request)?;
        let plan = Plan::new(table, request)?;
        txn::check(table, &self.state, request, &plan)?;
        let growth_bytes = txn::growth(request, &plan);
        if growth_bytes > 0 {
            self.admit(table, growth_bytes)?;
        }
        // One put is refused before its first change and writes no row twice. So it needs no overlay of
        // its own, and the hash of its changes is the same without one.
        if let Some(put) = plan.only_put(request)
            && self.fence.closure.is_none()
        {
            let mut writer = self.writer(table);
            let response = txn::run_only_put(&mut writer, put, plan)?;
            let written = writer.finish();
            self.commit(table, written)?;
            return Ok(Answer::Txn(response));
        }
        let response = self.whole(table, |writer| txn::run(writer, request, &plan))?;
        Ok(Answer::Txn(response))
    }

    /// Deletes a lease's keys, and the lease if that are all. False when there are more.
    fn end_lease(&mut self, table: &mut Overlay<'_>, id: LeaseId) -> Result<bool, TableError> {
        let mut writer = self.writer(table);
        let is_over = writer.revoke(id, REVOKED_KEYS_MAX)?;
        let written = writer.finish();
        self.commit(table, written)?;
        if is_over {
            table.delete(keys::lease(id));
            self.state.usage.live_bytes -= stored::lease_bytes();
            self.state.usage.settle();
            self.save(table);
            self.round.leases.push(LeaseChange::Ended(id));
        } else if let Some(lease) = lease::find(table, id)?.filter(|lease| !lease.is_ending()) {
            table.put(keys::lease(id), stored::encode_lease(lease.ending()));
            self.round.leases.push(LeaseChange::Ending(id));
        }
        Ok(is_over)
    }

    fn change_auth(
        &mut self,
        table: &mut Overlay<'_>,
        change: AuthCommand,
    ) -> Result<Answer, StoreError> {
        self.auth.change(table, change)?;
        self.state.enforced = self.auth.enforced();
        self.save(table);
        self.round.auth = Some(self.auth.clone());
        Ok(Answer::Auth(self.header()))
    }

    /// A leader that was deposed without knowing it ends no leases: its successor has given them
    /// their full time again.
    fn may_expire(&self, view: &dyn View, id: LeaseId, term: Term) -> Result<bool, TableError> {
        Ok(term == self.state.lessor_term && lease::find(view, id)?.is_some())
    }

    fn writer<'t, 'v>(&'t self, table: &'t mut Overlay<'v>) -> Writer<'t, 'v> {
        let writer = Writer::new(table, &self.state);
        if self.wants_previous_values { writer } else { writer.without_previous_values() }
    }

    /// Writes all of one revision, or nothing when the answer grows too large on the way.
    fn whole<T>(
        &mut self,
        table: &mut Overlay<'_>,
        write: impl FnOnce(&mut Writer<'_, '_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut scratch = Overlay::new(&*table);
        let mut writer = self.writer(&mut scratch);
        let response = write(&mut writer)?;
        let written = writer.finish();
        if self.fence.closure.is_some() {
            written.events.iter().try_for_each(|event| self.fence.check_key(&event.kv.key))?;
        }
        let changes = scratch.into_changes();
        table.extend(changes);
        self.commit(table, written)?;
        Ok(response)
    }

    /// Lets the store grow by so much, or refuses it and remembers that.
    fn admit(&mut self, table: &mut Overlay<'_>, growth_bytes: u64) -> Result<(), StoreError> {
        let before = self.state.usage.is_full;
        let admitted = self.state.usage.admit(growth_bytes);
        if self.state.usage.is_full != before {
            self.save(table);
        }
        Ok(admitted?)
    }

    /// Makes the revision that was written, if there is anything in it.
    fn commit(&mut self, table: &mut Overlay<'_>, written: Written) -> Result<(), TableError> {
        let Written { events, is_whole, usage } = written;
        if events.is_empty() {
            return Ok(());
        }
        assert_revision(self.state.revision.next(), &events, &self.state.usage, &usage);
        self.blocks.count(table, &events)?;
        self.state.usage = usage;
        self.state.usage.settle();
        self.state.revision = self.state.revision.next();
        if !self.is_in_batch {
            self.save(table);
        }
        self.round.revisions.push(RevisionEvents {
            revision: self.state.revision,
            events,
            is_whole,
        });
        Ok(())
    }

    pub(super) fn save(&self, table: &mut Overlay<'_>) {
        table.put_with(
            |out| out.extend_from_slice(keys::STATE),
            |out| self.state.encode(out, self.import.as_ref()),
        );
    }

    pub(super) fn position(&self) -> Position {
        Position {
            revision: self.state.revision,
            compacted: self.state.compacted,
            sweep_is_due: self.state.sweep_is_due(),
            quota_bytes: self.state.usage.quota_bytes,
            is_full: self.state.usage.is_full,
            is_closed: self.fence.is_closed(),
            loads: self.loads,
        }
    }

    fn header(&self) -> Header {
        Header { revision: self.state.revision, ..Header::default() }
    }
}

impl StateMachine for KvStore {
    fn apply(&mut self, context: &mut Apply<'_, '_>, command: &Bytes) -> Result<Bytes, TableError> {
        if self.round.revisions.is_empty() {
            self.wants_previous_values = self.observer.wants_previous_values();
        }
        // A replica that cannot read what the others can must stop, or it would drift from them.
        let (caller, command) = Command::decode(command)
            .map_err(|reason| stored::corrupt(format!("log entry {}: {reason}", context.index)))?;
        let outcome = match command {
            Command::Puts(puts) => Ok(self.puts(context, puts)?),
            Command::Batch(writes) => Ok(self.batch(context, writes)?),
            command => self.step(context, &caller, command)?,
        };
        Ok(encode_outcome(&outcome))
    }

    fn committed(&mut self, _applied: LogIndex) {
        if let Some(position) = self.imported.take() {
            self.observer.restored(position, &self.auth);
        }
        let mut round = core::mem::take(&mut self.round);
        round.position = self.position();
        self.observer.committed(round);
    }

    fn may_gather(&self) -> bool {
        self.observer.accepts_batching()
    }

    fn restored(&mut self, view: &SpaceView) -> Result<(), TableError> {
        (self.state, self.import) = State::read_with_import(view)?;
        self.auth = AuthState::read(view)?;
        self.fence = Fence::read(view)?;
        self.loads = read_loads(view)?;
        self.imported = None;
        self.is_in_batch = false;
        self.blocks.clear();
        self.round = Round::default();
        self.observer.restored(self.position(), &self.auth);
        Ok(())
    }
}
