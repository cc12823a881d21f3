//! Making a store the copy of another one, and closing it to its clients meanwhile.

use alloc::vec;
use alloc::vec::Vec;

use onefold_table_core::{Overlay, TableError, View};
use onefold_types::{Revision, serialize_after};
use serde::{Deserialize, Serialize};

use super::auth::{AuthState, Role, Switch, User};
use super::command::Command;
use super::error::StoreError;
use super::import::{Import, grant, refused};
use super::machine::KvStore;
use super::observer::LeaseChange;
use super::state::State;
use super::stored::{self, StoredLease, damaged};
use super::usage::Usage;
use super::{compact, keys, lease};
use crate::{Closure, ImportBegin, KvError, Line, Load, LoadStep, StoreEntry};

/// The format of the record of a fence.
const FORMAT: u8 = 1;

/// Entries of the table that one step removes. Few in tests, so that some need several.
const CLEARED_MAX: u32 = if cfg!(test) { 16 } else { 4096 };

/// Who may load a store, and whose history it has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fence {
    pub(crate) epoch: u64,
    pub(crate) closure: Option<Closure>,
    pub(crate) line: Option<Line>,
    pub(crate) parent: Option<(Line, Revision)>,
    /// Whether the line is another store's.
    pub(crate) is_copy: bool,
}

impl Fence {
    pub(crate) fn read(view: &dyn View) -> Result<Self, TableError> {
        let Some(stored) = view.get(keys::FENCE)? else { return Ok(Self::default()) };
        let record = stored.strip_prefix(&[FORMAT]).and_then(|it| postcard::from_bytes(it).ok());
        record.ok_or_else(|| damaged("the fence"))
    }

    /// Whether nothing at all is written, and the time of leases stands still.
    pub(crate) fn is_closed(&self) -> bool {
        self.closure.as_ref().is_some_and(|closure| closure.prefixes.is_empty())
    }

    /// Refuses a write of this key.
    pub(crate) fn check_key(&self, key: &[u8]) -> Result<(), KvError> {
        match &self.closure {
            Some(Closure { reason, prefixes })
                if prefixes.is_empty() || prefixes.iter().any(|it| key.starts_with(it)) =>
            {
                Err(KvError::closed(reason))
            }
            _ => Ok(()),
        }
    }

    /// Refuses a command, as far as that is known before it runs.
    pub(crate) fn check(&self, command: &Command) -> Result<(), KvError> {
        match command {
            _ if self.closure.is_none() => Ok(()),
            Command::Put(request) => self.check_key(&request.key),
            Command::DeleteRange(request) => self.check_key(&request.key),
            Command::Txn(request) if request.is_read_only() => Ok(()),
            Command::Load(_)
            | Command::CountedLoad(_)
            | Command::Sweep { .. }
            | Command::Lead(_)
            | Command::SetQuota { .. }
            | Command::Fork { .. }
            | Command::Retain(_) => Ok(()),
            // No prefix is empty: only a store that is shut refuses these.
            _ => self.check_key(&[]),
        }
    }

    fn copy(&mut self, line: Line) {
        (self.line, self.parent, self.is_copy) = (Some(line), None, true);
    }
}

impl KvStore {
    /// Takes a step like [`load`](Self::load), and counts the load if that step ends a fill.
    pub(super) fn counted_load(
        &mut self,
        table: &mut Overlay<'_>,
        load: Load,
    ) -> Result<bool, StoreError> {
        let ends_fill = self.import.is_some() && matches!(load.step, LoadStep::End { .. });
        let is_done = self.load(table, load)?;
        if ends_fill {
            self.loads += 1;
            table.put(keys::LOADS, self.loads.to_be_bytes().to_vec());
            self.jump();
        }
        Ok(is_done)
    }

    /// Takes a step, all of it or nothing. False if it is to be repeated.
    pub(super) fn load(&mut self, table: &mut Overlay<'_>, load: Load) -> Result<bool, StoreError> {
        let Load { epoch, step } = load;
        let is_holder = epoch == self.fence.epoch && self.fence.closure.is_some();
        let takes_over = epoch > self.fence.epoch && matches!(step, LoadStep::Close(_));
        if !is_holder && !takes_over {
            return Err(refused("another restore or switch has taken over; wait for that one"));
        }
        let mut is_done = true;
        match step {
            LoadStep::Close(closure) => {
                (self.fence.epoch, self.fence.closure) = (epoch, Some(closure))
            }
            LoadStep::Open(line) => self.open(table, line)?,
            LoadStep::Begin { line, revision, compacted } => {
                let mut id = [u8::MAX; 32];
                id[..8].copy_from_slice(&line.to_be_bytes());
                is_done = self.begin(table, ImportBegin { id, revision, compacted })?;
                self.fence.copy(line);
            }
            LoadStep::Entries { line, entries, whole_until } => {
                self.enter(table, &entries, whole_until)?;
                self.fence.copy(line);
            }
            LoadStep::Forget(places) => self.forget(table, &places)?,
            LoadStep::End { line, revision, compacted } => {
                self.end(revision, compacted)?;
                self.fence.copy(line);
            }
            LoadStep::Txn(request) => {
                if self.import.is_some() {
                    return Err(KvError::Importing.into());
                }
                let closure = self.fence.closure.take();
                let outcome = self.txn(table, &request);
                self.fence.closure = closure;
                return outcome.map(|_| true);
            }
        }
        self.save_with_fence(table);
        Ok(is_done)
    }

    /// Goes on as another history. No revision that clients, backups or a standby have seen gets a second meaning,
    /// and whoever follows the store by its revisions has to read it anew.
    pub(super) fn fork(
        &mut self,
        table: &mut Overlay<'_>,
        skipped: u64,
        line: Line,
    ) -> Result<(), KvError> {
        // A copy that has lost revisions is merely behind its source.
        if self.fence.is_copy {
            return Ok(());
        }
        let revision = Revision(self.state.revision.get().saturating_add(skipped));
        self.state.revision = revision;
        compact::compact(&mut self.state, revision)?;
        table.delete(keys::SAMPLES);
        self.fence.line = Some(line);
        self.fence.parent = None;
        self.save_with_fence(table);
        self.jump();
        Ok(())
    }

    fn save_with_fence(&self, table: &mut Overlay<'_>) {
        let fence = serialize_after(vec![FORMAT], &self.fence);
        table.put(keys::FENCE, fence.expect("plain data always serializes"));
        self.save(table);
    }

    fn open(&mut self, table: &mut Overlay<'_>, line: Line) -> Result<(), TableError> {
        if self.fence.is_copy && self.import.is_some() {
            return Ok(());
        }
        if self.fence.is_closed() {
            for (id, lease) in lease::all(table)? {
                if lease.is_ending() {
                    self.round.leases.push(LeaseChange::Ending(id));
                    continue;
                }
                if lease.left_seconds != 0 {
                    let whole = StoredLease { left_seconds: 0, ..lease };
                    table.put(keys::lease(id), stored::encode_lease(whole));
                }
                self.round.leases.push(LeaseChange::Granted { id, ttl_seconds: lease.ttl_seconds });
            }
        }
        if core::mem::take(&mut self.fence.is_copy) {
            self.fence.parent = self.fence.line.replace(line).map(|it| (it, self.state.revision));
        }
        self.fence.closure = None;
        Ok(())
    }

    /// Says whether nothing is left of what was there.
    fn begin(&mut self, table: &mut Overlay<'_>, begin: ImportBegin) -> Result<bool, StoreError> {
        let fresh = Import::new(begin)?;
        match &self.import {
            Some(import) if import.resume(&begin).is_ok() => return Ok(true),
            Some(_) if self.state.revision == State::default().revision => {}
            _ => {
                let leases = lease::all(table)?;
                self.round.leases.extend(leases.into_iter().map(|(id, _)| LeaseChange::Ended(id)));
            }
        }
        let mut clearing = fresh.clone();
        let is_clear = clearing.abort(table, CLEARED_MAX)?;
        table.delete(keys::SAMPLES);
        self.blocks.clear();
        let State { lessor_term, leases_named, enforced, usage, .. } = self.state;
        let usage = Usage { quota_bytes: usage.quota_bytes, ..Usage::default() };
        self.state = State { lessor_term, leases_named, enforced, usage, ..State::default() };
        self.import = Some(if is_clear { fresh } else { clearing });
        Ok(is_clear)
    }

    fn enter(
        &mut self,
        table: &mut Overlay<'_>,
        entries: &[StoreEntry],
        whole_until: Revision,
    ) -> Result<(), StoreError> {
        let mut import = self.import.clone().unwrap_or_else(|| Import::incremental(&self.state));
        let (mut usage, mut events) = (self.state.usage, Vec::new());
        let mut scratch = Overlay::new(&*table);
        for entry in entries {
            match entry {
                StoreEntry::Account(key, value) if is_account(key, value) => {
                    scratch.put(key.clone(), value.clone());
                }
                StoreEntry::Account(..) => return Err(refused("it has a user that cannot exist")),
                StoreEntry::Lease(id, ttl_seconds) => {
                    grant(&mut scratch, &mut usage, *id, *ttl_seconds)?
                }
                StoreEntry::Settled(kv) => {
                    events.extend(import.settle(&mut scratch, &mut usage, kv)?)
                }
                StoreEntry::Record(record) => {
                    events.extend(import.record_once(&mut scratch, &mut usage, record)?);
                }
            }
        }
        self.blocks.count(&mut scratch, &events)?;
        let changes = scratch.into_changes();
        table.extend(changes);
        self.state.usage = usage;
        self.reread_accounts(table, entries)?;
        if import.is_incremental() && import.last_revision() <= whole_until.max(self.state.revision)
        {
            (self.state.revision, self.import) = (import.last_revision(), None);
            self.jump();
        } else {
            self.import = Some(import);
        }
        Ok(())
    }

    fn forget(&mut self, table: &mut Overlay<'_>, places: &[StoreEntry]) -> Result<(), TableError> {
        for place in places {
            match place {
                StoreEntry::Account(key, _)
                    if key.starts_with(keys::ACCOUNTS) && key.len() <= NAME_BYTES_MAX =>
                {
                    table.delete(key.clone());
                }
                StoreEntry::Lease(id, _) if lease::find(table, *id)?.is_some() => {
                    table.delete(keys::lease(*id));
                    self.state.usage.live_bytes -= stored::lease_bytes();
                    self.round.leases.push(LeaseChange::Ended(*id));
                }
                _ => {}
            }
        }
        self.reread_accounts(table, places)
    }

    fn end(&mut self, revision: Revision, compacted: Revision) -> Result<(), StoreError> {
        match &self.import {
            Some(import) => {
                self.state = import.end_at(&self.state, revision)?;
                self.import = None;
                self.jump();
            }
            None if self.state.revision != revision => {
                return Err(refused("revisions are missing; use another copy"));
            }
            None if compacted > self.state.compacted => {
                compact::compact(&mut self.state, compacted)?
            }
            None => {}
        }
        Ok(())
    }

    /// Watchers find what was loaded in the history, unless the count of loads tells them that it is another one.
    fn jump(&mut self) {
        self.round.revisions.clear();
        self.imported = Some(self.position());
    }

    fn reread_accounts(
        &mut self,
        view: &dyn View,
        changed: &[StoreEntry],
    ) -> Result<(), TableError> {
        if changed.iter().any(|entry| matches!(entry, StoreEntry::Account(..))) {
            self.auth = AuthState::read(view)?;
            self.state.enforced = self.auth.enforced();
            self.round.auth = Some(self.auth.clone());
        }
        Ok(())
    }
}

/// Of the key of an account's record: the table stops at a longer one.
const NAME_BYTES_MAX: usize = onefold_table_core::KEY_BYTES_MAX - 64;

/// Whether the store could read this record.
fn is_account(key: &[u8], value: &[u8]) -> bool {
    key.len() <= NAME_BYTES_MAX
        && match key {
            keys::AUTH_SWITCH => Switch::decode(value).is_ok(),
            [b'a', b'u', ..] => keys::user_name(key).is_ok() && User::decode(value).is_ok(),
            [b'a', b'r', ..] => keys::role_name(key).is_ok() && Role::decode(value).is_ok(),
            _ => false,
        }
}
