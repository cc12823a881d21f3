//! A key that one node holds under a lease, so that another one gets it when that node dies.

use std::time::Duration;

use bytes::Bytes;
use onefold_kv::concurrency::keep_until_lost;
use onefold_kv::{
    Compare, Kv, KvError, LeaseGrantRequest, LeaseId, Operation, PutRequest, TxnRequest,
};
use onefold_types::Revision;
use tokio::time::Instant;

/// A lock that this node has. If it is dropped without a [release](Self::release), it is free when its lease ends.
pub struct LeaseLock<'a> {
    system: &'a dyn Kv,
    lease: LeaseId,
    ttl: Duration,
    /// When the lease was asked for. It has begun no sooner.
    granted: Instant,
    revision: Revision,
}

impl<'a> LeaseLock<'a> {
    /// Creates `key` with a lease of `ttl`, in whole seconds. Answers `None` if the key exists, or if one of the
    /// further `conditions` does not hold.
    ///
    /// # Errors
    /// When the system keyspace does not answer. The key may then exist until its lease ends.
    pub async fn try_acquire(
        system: &'a dyn Kv,
        key: &'static str,
        value: impl Into<Bytes> + Send,
        ttl: Duration,
        mut conditions: Vec<Compare>,
    ) -> Result<Option<Self>, KvError> {
        let granted = Instant::now();
        let request = LeaseGrantRequest { id: LeaseId::NONE, ttl_seconds: ttl.as_secs() as i64 };
        let lease = system.lease_grant(request).await?.id;

        conditions.push(Compare::absent(key));
        let put = Operation::Put(PutRequest { lease, ..PutRequest::new(key, value) });
        let claim = TxnRequest { compare: conditions, success: vec![put], failure: Vec::new() };
        match system.txn(claim).await {
            Ok(answer) if answer.succeeded => {
                Ok(Some(Self { system, lease, ttl, granted, revision: answer.header.revision }))
            }
            outcome => {
                // After an error the key may have been created all the same.
                system.lease_revoke(lease).await?;
                outcome.map(|_| None)
            }
        }
    }

    /// The revision that has created the key. It rises from holder to holder, so it can fence their writes.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Keeps the lease alive. Returns when it was revoked, or shortly before it can have run out.
    pub async fn keep_until_lost(&self) {
        keep_until_lost(self.system, self.lease, self.ttl, self.granted).await;
    }

    /// Deletes the key.
    ///
    /// # Errors
    /// When the system keyspace does not answer, or the lease has ended already.
    pub async fn release(self) -> Result<(), KvError> {
        self.system.lease_revoke(self.lease).await.map(drop)
    }
}
