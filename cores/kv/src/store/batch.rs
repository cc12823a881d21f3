//! Writes of several clients in one entry of the log.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::change::{Change, mismatched_answer};
use super::command::{Answer, Command};
use crate::{
    Caller, Compare, CompareTarget, DeleteRangeRequest, Header, KeyValue, KvError, Operation,
    OperationResponse, PutRequest, TxnRequest, TxnResponse,
};

/// Bytes of keys and values in the answers of a batch after which it runs no further write. It is a part of the
/// format: a replica with another bound would diverge.
pub(super) const BATCH_ANSWER_BYTES: usize = 1 << 20;

/// A larger write has an entry of its own.
pub(crate) const BATCHED_WRITE_BYTES_MAX: usize = 64 << 10;

/// Most bytes of an encoded condition, operation or caller, beside its keys, values and names.
const PART_BYTES: usize = 96;

/// A request that may be part of a [`WriteBatch`]. The order of the variants is the format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteRequest {
    /// Writes one key.
    Put(PutRequest),
    /// Deletes a span.
    DeleteRange(DeleteRangeRequest),
    /// Runs a transaction.
    Txn(TxnRequest),
}

impl WriteRequest {
    /// As [`Change::check`].
    ///
    /// # Errors
    /// What is wrong with it whatever the state of the store is.
    pub fn check(&self) -> Result<(), KvError> {
        match self {
            Self::Put(request) => request.check(),
            Self::DeleteRange(request) => request.check(),
            Self::Txn(request) => request.check(),
        }
    }

    /// Most bytes that it adds to a batch. None if it needs an entry of its own: it is large, or it names a span, whose
    /// work and answer grow with the keyspace.
    pub fn batched_bytes(&self, caller: &Caller) -> Option<usize> {
        let name_bytes = if let Caller::User(proof) = caller { proof.name.len() } else { 0 };
        let request_bytes = match self {
            Self::Put(request) => put_bytes(request),
            Self::DeleteRange(request) => key_bytes(&request.key, &request.range_end)?,
            Self::Txn(request) => txn_bytes(request)?,
        };
        let bytes = PART_BYTES + name_bytes + request_bytes;
        (bytes <= BATCHED_WRITE_BYTES_MAX).then_some(bytes)
    }

    /// The key that it reads first, as far as that is known without the store.
    pub(super) fn first_key(&self) -> Option<&[u8]> {
        match self {
            Self::Put(request) => Some(&request.key),
            Self::DeleteRange(request) => Some(&request.key),
            Self::Txn(request) => Some(&request.compare.first()?.key),
        }
    }

    fn may_grow(&self) -> bool {
        match self {
            Self::Put(request) => request.may_grow(),
            Self::DeleteRange(request) => request.may_grow(),
            Self::Txn(request) => request.may_grow(),
        }
    }

    pub(super) fn command(self) -> Command {
        match self {
            Self::Put(request) => request.command(),
            Self::DeleteRange(request) => request.command(),
            Self::Txn(request) => request.command(),
        }
    }
}

fn put_bytes(request: &PutRequest) -> usize {
    PART_BYTES + request.key.len() + request.value.len()
}

fn key_bytes(key: &[u8], range_end: &[u8]) -> Option<usize> {
    range_end.is_empty().then_some(PART_BYTES + key.len())
}

fn compare_bytes(compare: &Compare) -> Option<usize> {
    let operand_bytes =
        if let CompareTarget::Value(value) = &compare.target { value.len() } else { 0 };
    Some(key_bytes(&compare.key, &compare.range_end)? + operand_bytes)
}

fn txn_bytes(request: &TxnRequest) -> Option<usize> {
    let mut bytes = PART_BYTES;
    for compare in &request.compare {
        bytes += compare_bytes(compare)?;
    }
    for operation in request.success.iter().chain(&request.failure) {
        bytes += match operation {
            Operation::Range(range) => key_bytes(&range.key, &range.range_end)?,
            Operation::Put(put) => put_bytes(put),
            Operation::DeleteRange(delete) => key_bytes(&delete.key, &delete.range_end)?,
            Operation::Txn(inner) => txn_bytes(inner)?,
        };
    }
    Some(bytes)
}

/// Writes that run in turn, each as if it had an entry of its own: for its caller, with its revision or refusal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WriteBatch(pub Vec<(Caller, WriteRequest)>);

impl Change for WriteBatch {
    /// Where the store stands afterwards, and the outcomes in order. They are fewer than the writes if the answer was
    /// full; the remaining writes had no effect.
    type Response = (Header, Vec<Result<Answer, KvError>>);

    fn may_answer_much(&self) -> bool {
        true
    }

    fn may_grow(&self) -> bool {
        self.0.iter().any(|(_, write)| write.may_grow())
    }

    fn command(self) -> Command {
        Command::Batch(self.0)
    }

    fn response(answer: Answer) -> Result<Self::Response, KvError> {
        let Answer::Batch(header, mut outcomes) = answer else {
            return Err(mismatched_answer(&answer));
        };
        for own in outcomes.iter_mut().flatten().filter_map(Answer::header_mut) {
            own.raft_term = header.raft_term;
        }
        Ok((header, outcomes))
    }
}

/// Bytes of the keys and values in the answer to a write.
pub(super) fn answer_bytes(answer: &Answer) -> usize {
    match answer {
        Answer::Put(response) => records_bytes(response.prev_kv.as_slice()),
        Answer::DeleteRange(response) => records_bytes(&response.prev_kvs),
        Answer::Txn(response) => txn_answer_bytes(response),
        _ => 0,
    }
}

fn txn_answer_bytes(response: &TxnResponse) -> usize {
    let bytes_of = |operation: &OperationResponse| match operation {
        OperationResponse::Range(range) => records_bytes(&range.kvs),
        OperationResponse::Put(put) => records_bytes(put.prev_kv.as_slice()),
        OperationResponse::DeleteRange(delete) => records_bytes(&delete.prev_kvs),
        OperationResponse::Txn(inner) => txn_answer_bytes(inner),
    };
    response.responses.iter().map(bytes_of).sum()
}

fn records_bytes(records: &[KeyValue]) -> usize {
    records.iter().map(|record| record.key.len() + record.value.len()).sum()
}
