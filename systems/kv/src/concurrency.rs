//! Locks and elections, by the recipe that all clients of etcd share: each contender has a key with a lease below the
//! name, and the one that was created first holds it.

use std::time::Duration;

use bytes::Bytes;
use onefold_types::Revision;
use tokio::time::{Instant, sleep};

use crate::{
    Compare, EventKind, KeyValue, Kv, KvError, LeaseGrantRequest, LeaseId, Operation,
    OperationResponse, PutRequest, RangeRequest, SortOrder, SortTarget, TxnRequest, WatchRequest,
};

/// Gives a lease its full time again, and says how long that is.
///
/// # Errors
/// When the lease has ended, or the keyspace does not answer.
pub async fn refresh(kv: &dyn Kv, id: LeaseId) -> Result<Duration, KvError> {
    let ttl_seconds = kv.lease_keep_alive(id).await?.ttl_seconds;
    match u64::try_from(ttl_seconds) {
        Ok(seconds @ 1..) => Ok(Duration::from_secs(seconds)),
        _ => Err(KvError::LeaseNotFound { id }),
    }
}

/// Keeps a lease alive for as long as the future is polled. Answers why the lease was lost.
pub async fn keep_alive(kv: &dyn Kv, id: LeaseId) -> KvError {
    let mut ttl = match refresh(kv, id).await {
        Ok(ttl) => ttl,
        Err(error) => return error,
    };
    let mut refreshed = Instant::now();
    loop {
        sleep(ttl / 3).await;
        let asked = Instant::now();
        match refresh(kv, id).await {
            Ok(granted) => {
                ttl = granted;
                refreshed = asked;
            }
            Err(error @ KvError::LeaseNotFound { .. }) => return error,
            Err(error) if refreshed.elapsed() > ttl => return error,
            Err(error) => tracing::debug!("keeping lease {id} alive: {error}"),
        }
    }
}

/// A place in the queue for a lock or an election. It lasts while its lease is [kept alive](keep_alive).
#[derive(Debug)]
pub struct Contender {
    prefix: String,
    key: Bytes,
    created: Revision,
    lease: LeaseId,
}

impl Contender {
    /// Queues up below a name, with a new lease.
    ///
    /// # Errors
    /// When the keyspace refuses, or does not answer.
    pub async fn enter(
        kv: &dyn Kv,
        name: &str,
        value: &str,
        ttl_seconds: i64,
    ) -> Result<Self, KvError> {
        let lease = kv.lease_grant(LeaseGrantRequest { id: LeaseId::NONE, ttl_seconds }).await?.id;
        let prefix = format!("{name}/");
        let key = Bytes::from(format!("{prefix}{lease}"));
        let put = PutRequest { lease, ..PutRequest::new(key.clone(), value.to_owned()) };
        let claim = TxnRequest {
            compare: vec![Compare::absent(key.clone())],
            success: vec![Operation::Put(put)],
            failure: vec![Operation::Range(RangeRequest::key(key.clone()))],
        };
        let answer = kv.txn(claim).await?;
        // The key exists already when an earlier try got through although its answer was lost.
        let created = match answer.responses.first() {
            Some(OperationResponse::Range(found)) => {
                found.kvs.first().ok_or(KvError::LeaseNotFound { id: lease })?.create_revision
            }
            _ => answer.header.revision,
        };
        Ok(Self { prefix, key, created, lease })
    }

    /// The key that stands for it.
    pub fn key(&self) -> &Bytes {
        &self.key
    }

    /// The lease of that key.
    pub fn lease(&self) -> LeaseId {
        self.lease
    }

    /// Waits until nobody is ahead in the queue.
    ///
    /// # Errors
    /// When the keyspace refuses, or does not answer.
    pub async fn wait_for_turn(&self, kv: &dyn Kv) -> Result<(), KvError> {
        loop {
            let request = RangeRequest {
                limit: 1,
                sort_order: SortOrder::Descend,
                sort_target: SortTarget::Create,
                max_create_revision: Some(Revision(self.created.get() - 1)),
                ..RangeRequest::prefix(self.prefix.clone())
            };
            let answer = kv.range(request).await?;
            let Some(ahead) = answer.kvs.into_iter().next() else { return Ok(()) };
            let from_revision = answer.header.revision.next();
            let request = WatchRequest { key: ahead.key, from_revision, ..WatchRequest::default() };
            wait_for_event(kv, request, |kind| kind == EventKind::Delete).await?;
        }
    }

    /// Gives the place up.
    ///
    /// # Errors
    /// When the keyspace does not answer. The place then ends with its lease.
    pub async fn leave(self, kv: &dyn Kv) -> Result<(), KvError> {
        match kv.lease_revoke(self.lease).await {
            Ok(_) | Err(KvError::LeaseNotFound { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// Waits until an election has another leader than the one with the key `last`, and answers its key and value.
///
/// # Errors
/// When the keyspace refuses, or does not answer.
pub async fn next_leader(
    kv: &dyn Kv,
    name: &str,
    last: Option<&Bytes>,
) -> Result<KeyValue, KvError> {
    let prefix = format!("{name}/");
    loop {
        let request = RangeRequest {
            limit: 1,
            sort_order: SortOrder::Ascend,
            sort_target: SortTarget::Create,
            ..RangeRequest::prefix(prefix.clone())
        };
        let answer = kv.range(request).await?;
        if let Some(leader) = answer.kvs.into_iter().next()
            && last != Some(&leader.key)
        {
            return Ok(leader);
        }
        let from_revision = answer.header.revision.next();
        let request = WatchRequest { from_revision, ..WatchRequest::prefix(prefix.clone()) };
        wait_for_event(kv, request, |_| true).await?;
    }
}

/// Also returns after a compaction, which may have taken such an event. The caller then reads again.
async fn wait_for_event(
    kv: &dyn Kv,
    request: WatchRequest,
    is_awaited: fn(EventKind) -> bool,
) -> Result<(), KvError> {
    let mut watcher = kv.watch(request).await?;
    loop {
        let batch = watcher.next().await?;
        if batch.events.iter().any(|event| is_awaited(event.kind)) || batch.compacted.is_some() {
            return Ok(());
        }
    }
}
