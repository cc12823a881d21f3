//! Batches at level 3, which has them only for puts through a node without a replica.

use onefold_kv_core::store::{Answer, Change, Puts, WriteBatch, WriteRequest};
use onefold_transport::methods;

use super::Outcomes;
use crate::remote::methods::Once;
use crate::routed::calls::RelayKv;
use crate::{Header, KvError, PutRequest, PutResponse};

methods! {
    /// Writes keys for the clients of a node without a replica.
    88 pub(crate) PutMany "kv.put_many" Once<Puts> => <Puts as Change>::Response, Peer on Cluster;
}

/// The put, if such a batch can carry this write.
pub(super) fn plain_put(write: &WriteRequest) -> Option<&PutRequest> {
    let WriteRequest::Put(put) = write else { return None };
    (!put.prev_kv).then_some(put)
}

/// The same writes as such a batch, if it can carry all of them.
pub(super) fn as_puts(batch: &WriteBatch) -> Option<Puts> {
    let mut puts = Vec::with_capacity(batch.0.len());
    for (caller, write) in &batch.0 {
        puts.push((caller.clone(), plain_put(write)?.clone()));
    }
    Some(Puts(puts))
}

pub(super) async fn send(kv: &RelayKv, puts: Puts) -> Result<Outcomes, KvError> {
    let (header, revisions) = kv.once::<PutMany, _>(puts).await?;
    let answer = |revision| {
        Answer::Put(PutResponse { header: Header { revision, ..header }, prev_kv: None })
    };
    Ok(revisions.into_iter().map(|outcome| outcome.map(answer)).collect())
}
