//! What clients may put into the log.

use alloc::format;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::Revision;
use serde::{Deserialize, Serialize};

use super::auth::change::AuthCommand;
use super::check;
use super::command::{Answer, Command};
use crate::{
    Caller, CompactRequest, CompactResponse, DeleteRangeRequest, DeleteRangeResponse, Header,
    ImportResponse, ImportStep, KvError, LeaseGrantRequest, LeaseGrantResponse, LeaseId,
    LeaseRevokeResponse, Load, LoadStep, Operation, PutRequest, PutResponse, TxnRequest,
    TxnResponse,
};

/// A client's request that goes through the log. Only this crate can implement it.
pub trait Change: Sized {
    /// What the client is answered.
    type Response;

    /// Spares the log a request that every replica would refuse.
    ///
    /// # Errors
    /// What is wrong with it whatever the state of the store is.
    fn check(&self) -> Result<(), KvError> {
        Ok(())
    }

    /// Whether the answer may be more than an acknowledgement.
    fn may_answer_much(&self) -> bool {
        false
    }

    /// Whether it may add to the store, so that a full disk refuses it.
    fn may_grow(&self) -> bool {
        false
    }

    /// Its place in the format of the log.
    fn command(self) -> Command;

    /// Takes the response out of the store's answer.
    ///
    /// # Errors
    /// [`KvError::Internal`] if that answers another command.
    fn response(answer: Answer) -> Result<Self::Response, KvError>;

    /// The bytes for the log, for a caller who may do everything.
    fn encode(self) -> Bytes {
        self.command().encode()
    }

    /// The bytes for the log. They count only if the caller may have the change when it is applied.
    fn encode_for(self, caller: &Caller) -> Bytes {
        self.command().encode_for(caller)
    }
}

impl Change for PutRequest {
    type Response = PutResponse;

    fn check(&self) -> Result<(), KvError> {
        check::put(self)
    }

    fn may_answer_much(&self) -> bool {
        self.prev_kv
    }

    fn may_grow(&self) -> bool {
        true
    }

    fn command(self) -> Command {
        Command::Put(self)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        let Answer::Put(response) = answer else { return Err(mismatched_answer(&answer)) };
        Ok(response)
    }
}

/// Puts of several callers in one entry of the log. Each succeeds or fails by itself; none answers the previous value.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Puts(pub Vec<(Caller, PutRequest)>);

impl Puts {
    /// The answer to so many is small even if all are refused.
    const FEW: usize = 32;
}

impl Change for Puts {
    type Response = (Header, Vec<Result<Revision, KvError>>);

    fn may_answer_much(&self) -> bool {
        self.0.len() > Self::FEW
    }

    fn may_grow(&self) -> bool {
        true
    }

    fn command(self) -> Command {
        Command::Puts(self.0)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        let Answer::Puts(header, revisions) = answer else {
            return Err(mismatched_answer(&answer));
        };
        Ok((header, revisions))
    }
}

impl Change for DeleteRangeRequest {
    type Response = DeleteRangeResponse;

    fn check(&self) -> Result<(), KvError> {
        check::delete_range(self)
    }

    fn may_answer_much(&self) -> bool {
        self.prev_kv
    }

    fn command(self) -> Command {
        Command::DeleteRange(self)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        let Answer::DeleteRange(response) = answer else { return Err(mismatched_answer(&answer)) };
        Ok(response)
    }
}

impl Change for TxnRequest {
    type Response = TxnResponse;

    fn check(&self) -> Result<(), KvError> {
        check::txn(self)
    }

    fn may_answer_much(&self) -> bool {
        true
    }

    fn may_grow(&self) -> bool {
        has_put(self)
    }

    fn command(self) -> Command {
        Command::Txn(self)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        let Answer::Txn(response) = answer else { return Err(mismatched_answer(&answer)) };
        Ok(response)
    }
}

/// Whether either branch puts a key, at any depth.
fn has_put(request: &TxnRequest) -> bool {
    request.success.iter().chain(&request.failure).any(|operation| match operation {
        Operation::Put(_) => true,
        Operation::Txn(inner) => has_put(inner),
        Operation::Range(_) | Operation::DeleteRange(_) => false,
    })
}

impl Change for CompactRequest {
    type Response = CompactResponse;

    fn command(self) -> Command {
        Command::Compact(self.revision)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        let Answer::Compact(response) = answer else { return Err(mismatched_answer(&answer)) };
        Ok(response)
    }
}

impl Change for LeaseGrantRequest {
    type Response = LeaseGrantResponse;

    fn may_grow(&self) -> bool {
        true
    }

    fn command(self) -> Command {
        Command::LeaseGrant(self)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        let Answer::LeaseGrant(response) = answer else { return Err(mismatched_answer(&answer)) };
        Ok(response)
    }
}

/// Ends a lease. One with more keys than a revision deletes answers nothing, and is revoked again.
#[derive(Clone, Copy, Debug)]
pub struct Revoke(pub LeaseId);

impl Change for Revoke {
    type Response = Option<LeaseRevokeResponse>;

    fn command(self) -> Command {
        Command::LeaseRevoke(self.0)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        match answer {
            Answer::LeaseRevoke(response) => Ok(Some(response)),
            Answer::LeaseGoesOn => Ok(None),
            other => Err(mismatched_answer(&other)),
        }
    }
}

impl Change for ImportStep {
    type Response = ImportResponse;

    fn may_answer_much(&self) -> bool {
        true
    }

    fn may_grow(&self) -> bool {
        matches!(self, Self::Leases { .. } | Self::Records { .. })
    }

    fn command(self) -> Command {
        Command::Import(self)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        let Answer::Import(response) = answer else { return Err(mismatched_answer(&answer)) };
        Ok(response)
    }
}

impl Change for Load {
    /// Whether the step need not be repeated.
    type Response = bool;

    fn may_grow(&self) -> bool {
        matches!(self.step, LoadStep::Entries { .. })
    }

    fn command(self) -> Command {
        Command::Load(self)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        let Answer::Load { is_done } = answer else { return Err(mismatched_answer(&answer)) };
        Ok(is_done)
    }
}

/// A step of a load in a cluster whose level has [`CountedLoads`](onefold_types::Feature::CountedLoads).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountedLoad(pub Load);

impl Change for CountedLoad {
    /// Whether the step need not be repeated.
    type Response = bool;

    fn may_grow(&self) -> bool {
        self.0.may_grow()
    }

    fn command(self) -> Command {
        Command::CountedLoad(self.0)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        Load::response(answer)
    }
}

impl Change for AuthCommand {
    type Response = Header;

    fn command(self) -> Command {
        Command::Auth(self)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        let Answer::Auth(response) = answer else { return Err(mismatched_answer(&answer)) };
        Ok(response)
    }
}

pub(super) fn mismatched_answer(answer: &Answer) -> KvError {
    KvError::Internal { reason: format!("the store's answer does not fit the request: {answer:?}") }
}
