//! Locks and elections, by the recipe that all clients of etcd share: each contender has a key with a lease below the
//! name, and the one that was created first holds it.

use std::time::Duration;

use bytes::Bytes;
use onefold_types::Revision;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::{
    Compare, EventKind, KeyValue, Kv, KvError, LeaseGrantRequest, LeaseId, Operation,
    OperationResponse, PutRequest, RangeRequest, SortOrder, SortTarget, TxnRequest, WatchRequest,
};

/// The longest pause between two renewals of a lease.
const RENEWAL_INTERVAL_MAX: Duration = Duration::from_secs(1);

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
    let asked = Instant::now();
    match refresh(kv, id).await {
        Ok(ttl) => keep_until_lost(kv, id, ttl, asked).await,
        Err(error) => error,
    }
}

/// Keeps a lease alive that was granted or renewed no sooner than `since`. Returns when it was revoked, or shortly before
/// it can have run out, also if no answer comes.
pub async fn keep_until_lost(
    kv: &dyn Kv,
    id: LeaseId,
    ttl: Duration,
    mut since: Instant,
) -> KvError {
    let safe_time = ttl - ttl / 10;
    let mut failure = None;
    loop {
        match timeout_at(since + safe_time, renew(kv, id, ttl, &mut failure)).await {
            Ok(Some(asked)) => since = asked,
            Ok(None) => return KvError::LeaseNotFound { id },
            Err(_) => {
                let reason = "no renewal of the lease was answered in time".to_owned();
                return failure.unwrap_or(KvError::Unavailable { reason });
            }
        }
    }
}

/// Answers when the renewal that has succeeded was asked for; `None` if the lease has ended.
async fn renew(
    kv: &dyn Kv,
    id: LeaseId,
    ttl: Duration,
    failure: &mut Option<KvError>,
) -> Option<Instant> {
    *failure = None;
    loop {
        sleep(RENEWAL_INTERVAL_MAX.min(ttl / 4)).await;
        let asked = Instant::now();
        match timeout(ttl / 4, refresh(kv, id)).await {
            Ok(Ok(_)) => return Some(asked),
            Ok(Err(KvError::LeaseNotFound { .. })) => return None,
            Ok(Err(error)) => *failure = Some(error),
            Err(_) => {}
        }
    }
}

/// A place in the queue for a lock or an election. It lasts while it is [kept](Self::keep_until_lost).
#[derive(Debug)]
pub struct Contender {
    prefix: String,
    key: Bytes,
    created: Revision,
    lease: LeaseId,
    ttl: Duration,
    /// When a renewal of the lease was asked for.
    renewed: Instant,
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
        // The time that entering took must not be missing later.
        let renewed = Instant::now();
        let ttl = refresh(kv, lease).await?;
        Ok(Self { prefix, key, created, lease, ttl, renewed })
    }

    /// The key that stands for it.
    pub fn key(&self) -> &Bytes {
        &self.key
    }

    /// Keeps the place for as long as the future is polled. Returns before another contender can have taken its turn.
    pub async fn keep_until_lost(&self, kv: &dyn Kv) -> KvError {
        keep_until_lost(kv, self.lease, self.ttl, self.renewed).await
    }

    /// Waits until nobody is ahead in the queue.
    ///
    /// # Errors
    /// When its own key is gone, or the keyspace refuses or does not answer.
    pub async fn wait_for_turn(&self, kv: &dyn Kv) -> Result<(), KvError> {
        loop {
            let request = RangeRequest {
                limit: 1,
                sort_order: SortOrder::Descend,
                sort_target: SortTarget::Create,
                max_create_revision: Some(Revision(self.created.get() - 1)),
                ..RangeRequest::prefix(self.prefix.clone())
            };
            let look = TxnRequest {
                compare: vec![Compare::absent(self.key.clone())],
                success: Vec::new(),
                failure: vec![Operation::Range(request)],
            };
            let mut answer = kv.txn(look).await?;
            let Some(OperationResponse::Range(found)) = answer.responses.pop() else {
                return Err(KvError::LeaseNotFound { id: self.lease });
            };
            let Some(ahead) = found.kvs.into_iter().next() else { return Ok(()) };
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
