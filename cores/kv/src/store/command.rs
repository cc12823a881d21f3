//! What is written to the group's log, and what the store answers.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::{Revision, Term, serialize_after};
use serde::{Deserialize, Serialize};

use super::auth::change::AuthCommand;
use super::batch::WriteRequest;
use crate::{
    Caller, CompactResponse, DeleteRangeRequest, DeleteRangeResponse, Header, ImportResponse,
    ImportStep, KvError, LeaseGrantRequest, LeaseGrantResponse, LeaseId, LeaseRevokeResponse, Line,
    Load, PutRequest, PutResponse, TxnRequest, TxnResponse,
};

/// The format of commands and answers; the first byte of a command.
const FORMAT: u8 = 1;

/// The format of commands of clients: the caller, then the command.
const FORMAT_OF_CALLER: u8 = 2;

/// One command of the replicated log. The order of the variants is the format.
///
/// Other crates cannot name it: they have a client's [`Change`](super::Change) or a leader's
/// [`LeaderCommand`](crate::leader::LeaderCommand).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Writes one key.
    Put(PutRequest),
    /// Deletes a span.
    DeleteRange(DeleteRangeRequest),
    /// Runs a transaction.
    Txn(TxnRequest),
    /// Makes the history below a revision unreadable.
    Compact(Revision),
    /// Removes some of what is unreadable: a bounded step, repeated by the leader.
    Sweep {
        /// Most events to look at.
        events_max: u32,
    },
    /// Creates a lease.
    LeaseGrant(LeaseGrantRequest),
    /// Ends a lease because a client says so.
    LeaseRevoke(LeaseId),
    /// Ends a lease because its time is over, as the leader of this term found.
    LeaseExpire {
        /// The lease.
        id: LeaseId,
        /// The term.
        term: Term,
    },
    /// The leader of this term counts the time of leases from now on, and no earlier one does.
    Lead(Term),
    /// Takes a step of an import.
    Import(ImportStep),
    /// Bounds the room that the store takes, in bytes; 0 takes the bound away.
    SetQuota {
        /// The bound.
        quota_bytes: u64,
    },
    /// Gives up the history that nobody wants to keep, by the time that the log has.
    Retain(Retention),
    /// Notes the time that leases have left, as the leader of this term found.
    LeaseCheckpoint {
        /// The term.
        term: Term,
        /// Leases and seconds; 0 for all of a lease's time.
        left: Vec<(LeaseId, i64)>,
    },
    /// Changes users, roles or the switch.
    Auth(AuthCommand),
    /// Takes a step of a load.
    Load(Load),
    /// Runs puts in turn, each for its own caller and with its own revision. From level 3 on.
    Puts(Vec<(Caller, PutRequest)>),
    /// The store may have lost its newest revisions: it goes on so many later, as another history, and none before
    /// is readable. From level 4 on.
    Fork {
        /// How many revisions are skipped.
        skipped: u64,
        /// The name of the history from now on.
        line: Line,
    },
    /// Runs writes in turn, each for its own caller and with its own revision, until the answer is full. From level 4 on.
    Batch(Vec<(Caller, WriteRequest)>),
    /// As `Load`, and the end of a load that has replaced the history is counted. From level 4 on.
    CountedLoad(Load),
}

/// Which history is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Retention {
    /// What was current at some moment of the last so many milliseconds, and the newest revisions.
    Age {
        /// Milliseconds.
        millis: u64,
        /// How many of the newest revisions.
        revisions_min: u64,
    },
    /// So many of the newest revisions.
    Revisions(u64),
}

/// The answer to a command, variant by variant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each variant answers the command of its name")]
pub enum Answer {
    Put(PutResponse),
    DeleteRange(DeleteRangeResponse),
    Txn(TxnResponse),
    Compact(CompactResponse),
    /// Whether another step is needed.
    Sweep {
        due: bool,
    },
    LeaseGrant(LeaseGrantResponse),
    LeaseRevoke(LeaseRevokeResponse),
    /// Whether the lease was ended.
    LeaseExpire {
        ended: bool,
    },
    Lead,
    Import(ImportResponse),
    SetQuota,
    Retain,
    LeaseCheckpoint,
    /// Where the store stands.
    Auth(Header),
    /// A lease that is to end had more keys than one revision deletes. It exists, and the command is
    /// to be repeated.
    LeaseGoesOn,
    /// Whether the step need not be repeated.
    Load {
        is_done: bool,
    },
    /// Where the store stands after all, and the revision or refusal of each.
    Puts(Header, Vec<Result<Revision, KvError>>),
    Fork,
    /// Where the store stands after all, and the outcome of each write that was run.
    Batch(Header, Vec<Result<Answer, KvError>>),
}

impl Answer {
    /// Reads what the state machine answered.
    ///
    /// # Errors
    /// The store's refusal, or [`KvError::Internal`] if these bytes are no answer.
    pub fn decode(bytes: &[u8]) -> Result<Self, KvError> {
        postcard::from_bytes(bytes).unwrap_or_else(|error| {
            let reason = format!("the store's answer does not decode: {error}");
            Err(KvError::Internal { reason })
        })
    }

    /// Where a client is told that the store stands. The term is the driver's to fill in.
    pub fn header_mut(&mut self) -> Option<&mut Header> {
        match self {
            Self::Put(response) => Some(&mut response.header),
            Self::DeleteRange(response) => Some(&mut response.header),
            Self::Txn(response) => Some(&mut response.header),
            Self::Compact(response) => Some(&mut response.header),
            Self::LeaseGrant(response) => Some(&mut response.header),
            Self::LeaseRevoke(response) => Some(&mut response.header),
            Self::Import(response) => Some(&mut response.header),
            Self::Auth(header) | Self::Puts(header, _) | Self::Batch(header, _) => Some(header),
            Self::Sweep { .. }
            | Self::LeaseExpire { .. }
            | Self::Lead
            | Self::SetQuota
            | Self::Retain
            | Self::LeaseGoesOn
            | Self::Fork
            | Self::Load { .. }
            | Self::LeaseCheckpoint => None,
        }
    }
}

/// What the proposer gets.
pub(crate) type Outcome = Result<Answer, KvError>;

impl Command {
    /// The bytes for the log.
    pub(crate) fn encode(&self) -> Bytes {
        self.encode_for(&Caller::Trusted)
    }

    /// The bytes for the log, of a command that only counts if the caller may have it then.
    pub(crate) fn encode_for(&self, caller: &Caller) -> Bytes {
        let encoded = match caller {
            Caller::Trusted => serialize_after(vec![FORMAT], self),
            caller => serialize_after(vec![FORMAT_OF_CALLER], &(caller, self)),
        };
        encoded.expect("plain data always serializes").into()
    }

    /// Reads what [`encode_for`](Self::encode_for) wrote; says what is wrong otherwise.
    pub(crate) fn decode(bytes: &[u8]) -> Result<(Caller, Self), String> {
        let decoded = match bytes.split_first() {
            Some((&FORMAT, rest)) => {
                postcard::from_bytes(rest).map(|command| (Caller::Trusted, command))
            }
            Some((&FORMAT_OF_CALLER, rest)) => postcard::from_bytes(rest),
            Some((format, _)) => {
                return Err(format!("the command has the unknown format {format}"));
            }
            None => return Err("the command is empty".to_owned()),
        };
        decoded.map_err(|error| format!("the command does not decode: {error}"))
    }
}

/// The bytes for the proposer.
pub(crate) fn encode_outcome(outcome: &Outcome) -> Bytes {
    postcard::to_allocvec(outcome).expect("plain data always serializes").into()
}
