//! The implementation of [`Kv`](crate::Kv) over the node's replica of the group.

use std::sync::Arc;

use async_trait::async_trait;
use onefold_kv_core::store::question::{
    Leases, MayRenew, Page, ReadOnlyTxn, Status, Sweeping, TimeToLive,
};
use onefold_kv_core::store::{Question, Revoke};
use onefold_types::Revision;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::LocalKv;
use super::requests::CATCH_UP_MAX;
use super::watcher::LocalWatcher;
use crate::limits::{REQUEST_TIMEOUT, WATCH_WAIT_MAX};
use crate::remote::LARGE_ANSWER_BYTES_MAX;
use crate::remote::methods::LeftHere;
use crate::{
    Auth, Caller, CompactRequest, CompactResponse, DeleteRangeRequest, DeleteRangeResponse, Export,
    HashResponse, HashScope, ImportResponse, ImportStep, Kv, KvError, LeaseGrantRequest,
    LeaseGrantResponse, LeaseId, LeaseKeepAliveResponse, LeaseRevokeResponse,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, LeasesResponse, PutRequest, PutResponse,
    RangePart, RangePartRequest, RangeRequest, RangeResponse, StatusResponse, TxnRequest,
    TxnResponse, WatchBatch, WatchPoll, WatchRequest, Watcher,
};

/// Bytes of events after which a watcher's batch begins no further revision. Each watcher that nobody
/// reads from holds a batch, and there may be thousands.
const STREAM_BATCH_BYTES: usize = 64 << 10;

/// Bytes of keys and values up to which an answer is small: a larger one is read a second time. Kubernetes lists
/// in pages of 500 objects.
const SMALL_ANSWER_BYTES_MAX: usize = 16 << 20;

#[async_trait]
impl Kv for LocalKv {
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, KvError> {
        if !request.serializable
            && let Some(leader) = self.inner.group.faster_leader()
            && let Some(response) = Box::pin(self.range_at(leader, request.clone())).await
        {
            return Ok(response);
        }
        let small = Page { request: request.clone(), bytes_max: SMALL_ANSWER_BYTES_MAX };
        let page = self.read(small).await?;
        if !page.cut {
            return Ok(page.response);
        }
        // Few large answers are made at once, each alone with its share of the memory.
        let _permit = self.acquire_permit(&self.inner.large_ranges).await?;
        let page = self.read(Page { request, bytes_max: LARGE_ANSWER_BYTES_MAX }).await?;
        if page.cut { Err(KvError::AnswerTooLarge) } else { Ok(page.response) }
    }

    async fn range_part(&self, request: RangePartRequest) -> Result<RangePart, KvError> {
        self.read(request).await
    }

    async fn put(&self, request: PutRequest) -> Result<PutResponse, KvError> {
        self.write(request).await
    }

    async fn delete_range(
        &self,
        request: DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, KvError> {
        self.write(request).await
    }

    async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, KvError> {
        if !request.is_read_only() {
            return self.write(request).await;
        }
        let small = ReadOnlyTxn { request: request.clone(), bytes_max: SMALL_ANSWER_BYTES_MAX };
        match self.read(small).await {
            Err(KvError::AnswerTooLarge) => {
                let (response, _permit) = Box::pin(self.large_txn(request)).await?;
                Ok(response)
            }
            answer => answer,
        }
    }

    async fn compact(&self, request: CompactRequest) -> Result<CompactResponse, KvError> {
        let response = self.write(request).await?;
        if request.physical {
            self.removed(request.revision).await?;
        } else {
            // So that a watch of the same client does not find what is gone.
            let done = || Ok(self.inner.shared.compacted() >= request.revision);
            self.reaches(CATCH_UP_MAX, done).await?;
        }
        Ok(response)
    }

    async fn status(&self) -> Result<StatusResponse, KvError> {
        self.catch_up().await;
        self.status_here()
    }

    async fn hash(&self, scope: HashScope) -> Result<HashResponse, KvError> {
        self.read(scope).await
    }

    async fn lease_grant(&self, request: LeaseGrantRequest) -> Result<LeaseGrantResponse, KvError> {
        self.write(request).await
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<LeaseRevokeResponse, KvError> {
        if let Some(response) = self.write(Revoke(id)).await? {
            return Ok(response);
        }
        // The session would answer every further step as it did the first.
        let kv = self.for_caller(self.caller.clone(), None);
        loop {
            match kv.write(Revoke(id)).await {
                Ok(Some(response)) => return Ok(response),
                Ok(None) => {}
                // Whoever leads goes on with what has begun, too.
                Err(KvError::LeaseNotFound { .. }) => {
                    return Ok(LeaseRevokeResponse { header: kv.read(Status).await?.header });
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<LeaseKeepAliveResponse, KvError> {
        if self.caller != Caller::Trusted && self.inner.shared.auth.is_enabled() {
            self.read(MayRenew(id)).await?;
        }
        self.renew(id).await
    }

    async fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, KvError> {
        let id = request.id;
        let left = self.at_leader::<LeftHere, _, _>(id, || self.left_here(id)).await?.flatten();
        self.read(TimeToLive { request, left }).await
    }

    async fn leases(&self) -> Result<LeasesResponse, KvError> {
        self.read(Leases).await
    }

    async fn watch_poll(&self, request: WatchPoll) -> Result<WatchBatch, KvError> {
        let mut watcher = LocalWatcher::start(self, request.watch, request.bytes_max).await?;
        let wait = request.wait.min(WATCH_WAIT_MAX);
        match timeout(wait, watcher.next()).await {
            Ok(batch) => batch,
            Err(_) => Ok(watcher.batch(Vec::new())),
        }
    }

    async fn watch(&self, request: WatchRequest) -> Result<Box<dyn Watcher>, KvError> {
        Ok(Box::new(LocalWatcher::start(self, request, STREAM_BATCH_BYTES).await?))
    }

    async fn import(&self, step: ImportStep) -> Result<ImportResponse, KvError> {
        self.write(step).await
    }

    async fn export(&self) -> Result<Export, KvError> {
        Export::new(self.view_for_root().await?, self.term())
    }

    fn auth(&self) -> &dyn Auth {
        self
    }

    fn on_behalf_of(&self, caller: Caller) -> Arc<dyn Kv> {
        Arc::new(self.for_caller(caller, None))
    }
}

impl LocalKv {
    /// Answers a transaction that cannot write. Its answer counts among the large ones while the permit lives.
    pub(crate) async fn large_txn(
        &self,
        request: TxnRequest,
    ) -> Result<(TxnResponse, OwnedSemaphorePermit), KvError> {
        let permit = self.acquire_permit(&self.inner.large_ranges).await?;
        let response =
            self.read(ReadOnlyTxn { request, bytes_max: LARGE_ANSWER_BYTES_MAX }).await?;
        Ok((response, permit))
    }

    /// Runs a transaction whose answer has to fit into one frame.
    pub(crate) async fn txn_in_one_piece(
        &self,
        request: TxnRequest,
    ) -> Result<TxnResponse, KvError> {
        if request.is_read_only() { self.read(request).await } else { self.write(request).await }
    }

    /// Waits until the history before a revision is removed, however long that takes.
    async fn removed(&self, compacted: Revision) -> Result<(), KvError> {
        let sweeping = || Sweeping(compacted).ask(&self.inner.group.view());
        let mut before = None;
        while !self.reaches(REQUEST_TIMEOUT, || Ok(sweeping()?.is_none())).await? {
            let at = Some(sweeping()?);
            if at == before {
                let reason = "the history is unreadable but not removed yet".to_owned();
                return Err(KvError::TimedOut { reason });
            }
            before = at;
        }
        Ok(())
    }
}
