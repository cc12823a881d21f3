//! Small puts of a node without a replica.
//!
//! A call and a session cost the replicas more than a put does. So puts that come while calls are under way share
//! the next call, its session and one entry of the log; a single put leaves at once.

use std::sync::Arc;

use onefold_kv_core::store::{Change, Puts};
use onefold_transport::{BATCH_BYTES_MAX, Batcher, methods};
use onefold_worker::spawn;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout_at};

use super::RelayKv;
use crate::limits::{REQUEST_BYTES_LIMIT, REQUEST_TIMEOUT};
use crate::remote::methods::Once;
use crate::{Caller, Header, KvError, PutRequest, PutResponse};

/// Calls under way. A put should not wait for a whole round of the leader's disk before it leaves.
const CALLS_MAX: usize = 4;

/// A put with more bytes of key and value has a call of its own.
const PUT_BYTES_MAX: usize = 4 << 10;

const _: () = assert!(3 * BATCH_BYTES_MAX / 2 < REQUEST_BYTES_LIMIT);

methods! {
    /// Writes keys for the clients of a node without a replica.
    88 pub(crate) PutMany "kv.put_many" Once<Puts> => <Puts as Change>::Response, Peer on Cluster;
}

pub(super) struct PutBatcher {
    kv: RelayKv,
    queue: Batcher<(Caller, PutRequest), Result<Header, KvError>>,
}

fn size(put: &PutRequest) -> usize {
    put.key.len() + put.value.len()
}

impl PutBatcher {
    pub(super) fn new(kv: RelayKv) -> Self {
        Self { kv, queue: Batcher::new(CALLS_MAX) }
    }

    pub(super) fn takes(put: &PutRequest) -> bool {
        !put.prev_kv && size(put) <= PUT_BYTES_MAX
    }

    pub(super) async fn put(
        self: Arc<Self>,
        caller: Caller,
        put: PutRequest,
    ) -> Result<PutResponse, KvError> {
        put.check()?;
        // A little longer than a call, whose error says more.
        let (bytes, until) = (size(&put), Instant::now() + REQUEST_TIMEOUT * 9 / 8);
        let start = || drop(spawn(self.clone().send()));
        let Some(reply) = self.queue.push((caller, put), bytes, until, start) else {
            let reason = "too many puts wait for the nodes of their keyspace".to_owned();
            return Err(KvError::Overloaded { reason });
        };
        let Ok(Ok(header)) = timeout_at(until, reply).await else {
            let reason = "no node of the keyspace has answered in time".to_owned();
            return Err(KvError::TimedOut { reason });
        };
        Ok(PutResponse { header: header?, prev_kv: None })
    }

    async fn send(self: Arc<Self>) {
        // Whatever else is ready to run may have puts for the same call.
        yield_now().await;
        while let Some(batch) = self.queue.take() {
            match self.kv.once::<PutMany, _>(Puts(batch.requests)).await {
                Ok((header, revisions)) => {
                    let headers =
                        revisions.into_iter().map(|it| Ok(Header { revision: it?, ..header }));
                    batch.replies.send(headers);
                }
                Err(error) => batch.replies.send(std::iter::repeat(error).map(Err)),
            }
        }
    }
}
