//! A store of one process alone, without a log: to bring the copy of another store up to date.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use onefold_kv_core::store::{Answer, Change, Revoke};
use onefold_replica::{Apply, StateMachine};
use onefold_table::{FjallTable, Overlay, Space, TableOptions};
use onefold_types::{GroupId, LogIndex, Revision, Term, Timestamp};

use super::auth::hashed;
use crate::{
    AuthChange, Caller, CompactRequest, DeleteRangeRequest, Export, ImportResponse, ImportStep,
    KvError, KvStore, LeaseGrantRequest, LeaseId, Proof, PutRequest, TxnRequest,
};

/// A change as another store's log has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoggedChange {
    /// Writes one key.
    Put(PutRequest),
    /// Deletes a span.
    DeleteRange(DeleteRangeRequest),
    /// Runs a transaction.
    Txn(TxnRequest),
    /// Makes the history below a revision unreadable.
    Compact(Revision),
    /// Creates a lease.
    LeaseGrant(LeaseGrantRequest),
    /// Ends a lease.
    LeaseRevoke(LeaseId),
    /// Changes users or roles.
    Auth(AuthChange),
}

/// A store in a folder that nobody else uses. What it does blocks.
pub struct ScratchStore {
    machine: KvStore,
    space: Space,
    index: LogIndex,
}

impl ScratchStore {
    /// An empty store in an empty folder.
    ///
    /// # Errors
    /// When the folder cannot be used.
    pub fn create(folder: &Path) -> Result<Self, KvError> {
        let table = FjallTable::open(folder, TableOptions::default())?;
        let space = Space::new(Arc::new(table), GroupId::KV);
        let mut machine = KvStore::new(());
        machine.restored(&space.snapshot())?;
        Ok(Self { machine, space, index: LogIndex::ZERO })
    }

    /// Takes a step of an import.
    ///
    /// # Errors
    /// As [`Kv::import`](crate::Kv::import).
    pub fn import(&mut self, step: ImportStep) -> Result<ImportResponse, KvError> {
        ImportStep::response(self.run(step.encode())?)
    }

    /// Makes a change on behalf of a user, or of a client that did not say who it is.
    ///
    /// # Errors
    /// The store's refusal, which the one who asked was answered then, or the table's failure.
    pub fn change(&mut self, user: Option<String>, change: LoggedChange) -> Result<(), KvError> {
        let caller = match user {
            Some(name) => Caller::User(Proof { name, revision: 0 }).let_in(),
            None => Caller::Anonymous,
        };
        let command = match change {
            LoggedChange::Put(request) => request.encode_for(&caller),
            LoggedChange::DeleteRange(request) => request.encode_for(&caller),
            LoggedChange::Txn(request) => request.encode_for(&caller),
            // Neither compactions nor new leases are judged when they are applied.
            LoggedChange::Compact(revision) => {
                CompactRequest { revision, physical: false }.encode()
            }
            LoggedChange::LeaseGrant(request) => request.encode(),
            LoggedChange::LeaseRevoke(id) => Revoke(id).encode_for(&caller),
            LoggedChange::Auth(change) => {
                let hash = change.password().cloned().map(hashed).transpose()?;
                change.prepared(hash.flatten(), rand::random()).encode_for(&caller)
            }
        };
        // A lease with very many keys ends in several steps.
        while self.run(command.clone())? == Answer::LeaseGoesOn {}
        Ok(())
    }

    /// All that the store has now.
    ///
    /// # Errors
    /// When the table fails.
    pub fn export(&self) -> Result<Export, KvError> {
        Export::new(self.space.snapshot(), Term::ZERO)
    }

    fn run(&mut self, command: Bytes) -> Result<Answer, KvError> {
        let view = self.space.snapshot();
        let mut table = Overlay::new(&view);
        self.index = self.index.next();
        let (index, time) = (self.index, Timestamp(self.index.get()));
        let mut context = Apply {
            index,
            term: Term::ZERO,
            time: time.into(),
            table: &mut table,
            sessions: Default::default(),
        };
        let answer = self.machine.apply(&mut context, &command)?;
        let batch = table.into_batch(&[]);
        self.space.write(batch)?;
        self.machine.committed(self.index);
        Answer::decode(&answer)
    }
}
