//! Reads through a holder. A weak one is never older than what this node has told any client, whichever holder
//! answers it.

use onefold_types::Revision;

use super::kv::RelayKv;
use super::ranking::Choice;
use super::tour::{Attempt, Way};
use super::{compat, large};
use crate::remote::methods::{Once, Range, Txn};
use crate::remote::{Carrier, Headed, unanswered_read};
use crate::{
    KvError, Operation, OperationResponse, RangePage, RangeRequest, RangeResponse, TxnRequest,
    TxnResponse,
};

/// What a read asks of the holder that answers it.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    /// Whether it may answer from what it has.
    pub(super) is_weak: bool,
    /// Whether its work grows with the keyspace.
    pub(super) is_long: bool,
}

impl Reading {
    fn of_range(request: &RangeRequest) -> Self {
        Self { is_weak: request.serializable, is_long: !request.range_end.is_empty() }
    }

    fn of_txn(request: &TxnRequest) -> Self {
        Self { is_weak: request.is_serializable(), is_long: reads_a_span(request) }
    }
}

fn reads_a_span(request: &TxnRequest) -> bool {
    let is_span = |operation: &Operation| match operation {
        Operation::Range(range) => !range.range_end.is_empty(),
        Operation::Txn(inner) => reads_a_span(inner),
        Operation::Put(_) | Operation::DeleteRange(_) => false,
    };
    let compares_a_span = request.compare.iter().any(|compare| !compare.range_end.is_empty());
    compares_a_span || request.success.iter().chain(&request.failure).any(is_span)
}

/// Whether the replica that answered lacks the revision `floor`.
fn is_older<T: Headed>(answer: &Result<T, KvError>, floor: Revision) -> bool {
    match answer {
        Ok(response) => response.header().is_some_and(|header| header.revision < floor),
        Err(KvError::FutureRevision { current, .. }) => *current < floor,
        Err(_) => false,
    }
}

/// Whether an answer has not fitted into one piece. Very many tiny records can fill a frame before they reach the
/// bound on their keys and values, and the transport reports that as an internal error.
fn is_too_large(error: &KvError) -> bool {
    matches!(error, KvError::AnswerTooLarge | KvError::Internal { .. })
}

impl RelayKv {
    /// Has a holder answer a read, which `ask` makes there.
    pub(super) async fn read<T, F>(
        &self,
        reading: Reading,
        ask: impl Fn(Attempt) -> F,
    ) -> Result<T, KvError>
    where
        T: Headed,
        F: Future<Output = Result<T, KvError>>,
    {
        let choice = if reading.is_weak { self.relay.weak_choice() } else { Choice::Reader };
        let way = Way { choice, is_long: reading.is_long };
        let answer = self.call(way, |attempt| self.read_at(attempt, reading, &ask)).await;
        let response = answer.map_err(unanswered_read)?;
        if let Some(header) = response.header() {
            self.relay.note_answer(header);
        }
        Ok(response)
    }

    async fn read_at<T, F>(
        &self,
        attempt: Attempt,
        reading: Reading,
        ask: &impl Fn(Attempt) -> F,
    ) -> Result<T, KvError>
    where
        T: Headed,
        F: Future<Output = Result<T, KvError>>,
    {
        let floor = if reading.is_weak { self.relay.seen() } else { Revision::ZERO };
        let answer = ask(attempt).await;
        if !is_older(&answer, floor) {
            return answer;
        }
        drop(answer);
        let floor = self.relay.catch_up(attempt, floor).await?;
        let answer = ask(attempt).await;
        if is_older(&answer, floor) {
            let reason = format!("node {} lacks revision {floor} of the keyspace", attempt.node);
            return Err(KvError::Unavailable { reason });
        }
        answer
    }

    /// As much of a range as fits into one piece.
    pub(crate) async fn page(&self, request: RangeRequest) -> Result<RangePage, KvError> {
        let reading = Reading::of_range(&request);
        let request = self.at(request);
        self.read(reading, |attempt| self.relay.ask::<Range>(attempt, &request)).await
    }

    /// All of a range, from one view of one holder.
    pub(super) async fn whole_range(
        &self,
        request: RangeRequest,
    ) -> Result<RangeResponse, KvError> {
        let reading = Reading::of_range(&request);
        self.read(reading, |attempt| self.range_at(attempt, &request)).await
    }

    async fn range_at(
        &self,
        attempt: Attempt,
        request: &RangeRequest,
    ) -> Result<RangeResponse, KvError> {
        match self.relay.ask::<Range>(attempt, &self.at(request.clone())).await {
            Ok(page) if !page.cut => return Ok(page.response),
            Err(error) if !is_too_large(&error) => return Err(error),
            _ => {}
        }
        Box::pin(self.large_range_at(attempt, request.clone())).await
    }

    async fn large_range_at(
        &self,
        attempt: Attempt,
        request: RangeRequest,
    ) -> Result<RangeResponse, KvError> {
        let success = vec![Operation::Range(request.clone())];
        let alone = self.at(TxnRequest { success, ..TxnRequest::default() });
        let Some(mut response) = large::read(&self.relay.peers, attempt.node, &alone).await? else {
            return compat::range_by_pages(&*self.remote(), request).await;
        };
        let Some(OperationResponse::Range(range)) = response.responses.pop() else {
            let reason = format!("node {} has not answered a range with one", attempt.node);
            return Err(KvError::Internal { reason });
        };
        Ok(RangeResponse { header: response.header, ..range })
    }

    /// Runs a transaction whose answer has to fit into one frame.
    pub(crate) async fn txn_in_one_piece(
        &self,
        request: TxnRequest,
    ) -> Result<TxnResponse, KvError> {
        if !request.is_read_only() {
            return self.write::<Txn, _>(Way::LEADER, request).await;
        }
        let reading = Reading::of_txn(&request);
        let request = self.without_session(request);
        self.read(reading, |attempt| self.relay.ask::<Txn>(attempt, &request)).await
    }

    /// Answers a transaction that cannot write, however much it reads.
    pub(super) async fn read_only_txn(&self, request: TxnRequest) -> Result<TxnResponse, KvError> {
        let reading = Reading::of_txn(&request);
        let request = self.without_session(request);
        self.read(reading, |attempt| self.txn_at(attempt, &request)).await
    }

    async fn txn_at(
        &self,
        attempt: Attempt,
        request: &Once<TxnRequest>,
    ) -> Result<TxnResponse, KvError> {
        let error = match self.relay.ask::<Txn>(attempt, request).await {
            Err(error) if is_too_large(&error) => error,
            answer => return answer,
        };
        let request = self.at(request.request.clone());
        let response = Box::pin(large::read(&self.relay.peers, attempt.node, &request)).await?;
        response.ok_or(error)
    }

    fn without_session(&self, request: TxnRequest) -> Once<TxnRequest> {
        Once { group: self.relay.group, caller: self.caller.clone(), session: None, request }
    }
}
