//! Transactions that only read, and whose answer does not fit into a frame. They run without their records first,
//! which settles the branches and the revision. Each range is then read at that revision, page by page.

use onefold_types::Revision;

use crate::{
    Kv, KvError, Operation, OperationResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};

/// Most bytes of keys and values in an answer.
pub(crate) const LARGE_ANSWER_BYTES_MAX: usize = 512 << 20;

/// How often a transaction is begun whose ranges a compaction overtakes.
const ATTEMPTS: usize = 3;

/// The same transaction with ranges that answer no records.
pub(super) fn outline(request: &TxnRequest) -> TxnRequest {
    let without_records = |operation: &Operation| match operation {
        Operation::Range(range) => {
            Operation::Range(RangeRequest { count_only: true, ..range.clone() })
        }
        Operation::Txn(inner) => Operation::Txn(outline(inner)),
        Operation::Put(_) | Operation::DeleteRange(_) => operation.clone(),
    };
    TxnRequest {
        compare: request.compare.clone(),
        success: request.success.iter().map(without_records).collect(),
        failure: request.failure.iter().map(without_records).collect(),
    }
}

/// Answers `request`. `run_outline` runs its [`outline`].
pub(super) async fn read<F>(
    kv: &dyn Kv,
    request: &TxnRequest,
    run_outline: impl Fn() -> F,
) -> Result<TxnResponse, KvError>
where
    F: Future<Output = Result<TxnResponse, KvError>>,
{
    for _ in 0..ATTEMPTS {
        // A range that asks for a revision which is gone fails here.
        let mut response = run_outline().await?;
        match fill(kv, request, &mut response).await {
            Err(KvError::Compacted { .. }) => {}
            filled => return filled.map(|()| response),
        }
    }
    let reason = "compactions have overtaken the ranges of a large transaction".to_owned();
    Err(KvError::Unavailable { reason })
}

async fn fill(
    kv: &dyn Kv,
    request: &TxnRequest,
    response: &mut TxnResponse,
) -> Result<(), KvError> {
    let present = response.header.revision;
    let mut bytes = 0;
    for (range, answer) in ranges_of(request, response) {
        if range.count_only {
            continue;
        }
        let revision = if range.revision == Revision::ZERO { present } else { range.revision };
        // Another replica may answer: it must have the revision.
        let whole =
            kv.range(RangeRequest { revision, serializable: false, ..range.clone() }).await?;
        for record in &whole.kvs {
            bytes += record.key.len() + record.value.len();
        }
        if bytes > LARGE_ANSWER_BYTES_MAX {
            return Err(KvError::AnswerTooLarge);
        }
        *answer = RangeResponse { header: answer.header, ..whole };
    }
    Ok(())
}

/// The ranges of the branches that ran, at any depth, each with its answer.
fn ranges_of<'a>(
    request: &'a TxnRequest,
    response: &'a mut TxnResponse,
) -> Vec<(&'a RangeRequest, &'a mut RangeResponse)> {
    let branch = if response.succeeded { &request.success } else { &request.failure };
    let mut ranges = Vec::new();
    for pair in branch.iter().zip(&mut response.responses) {
        match pair {
            (Operation::Range(range), OperationResponse::Range(answer)) => {
                ranges.push((range, answer));
            }
            (Operation::Txn(inner), OperationResponse::Txn(answer)) => {
                ranges.extend(ranges_of(inner, answer));
            }
            _ => {}
        }
    }
    ranges
}
