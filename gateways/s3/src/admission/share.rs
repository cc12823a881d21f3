//! One tenant's access to the pools.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use onefold_fair::{FairPool, Load};
use s3s::{S3Error, S3Result, s3_error};
use tokio::time::timeout;

use super::{Admission, Permit, PoolKind, TRANSFER_BYTES, Tenant};

/// The pools as one tenant sees them.
#[derive(Clone)]
pub(crate) struct Share {
    pub(super) admission: Arc<Admission>,
    pub(super) tenant: Tenant,
}

/// What is known of a download's client.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    Unknown,
    Fast,
}

/// Memory that was waited for.
pub(super) enum Granted {
    /// As much as was missing.
    Exact(Permit),
    /// All that the request will need.
    Reserved(Permit),
}

impl Granted {
    pub(super) fn into_permit(self) -> Permit {
        match self {
            Self::Exact(permit) | Self::Reserved(permit) => permit,
        }
    }
}

impl Share {
    /// Memory for reading ahead in a download of so many bytes, if there is some now.
    pub(crate) fn read_ahead(&self, length: u64, pace: Pace) -> Option<Permit> {
        let bytes = length.min(TRANSFER_BYTES) as usize;
        if pace == Pace::Unknown {
            let own_bytes = self.load(PoolKind::Memory).own;
            if own_bytes + bytes > self.admission.new_read_ahead_bytes_max {
                return None;
            }
        }
        self.try_take(PoolKind::Memory, bytes)
    }

    /// A turn to read one block. It has no deadline, since a download that has begun cannot be told to slow down.
    ///
    /// # Errors
    /// `SlowDown` if more wait than there are connections.
    pub(crate) async fn block_read(&self) -> S3Result<Permit> {
        self.take_one(PoolKind::BlockReads, Duration::MAX).await
    }

    pub(super) fn load(&self, kind: PoolKind) -> Load {
        self.shares(kind).load(&self.tenant)
    }

    pub(super) fn try_take(&self, kind: PoolKind, amount: usize) -> Option<Permit> {
        self.shares(kind).try_take(&self.tenant, amount)
    }

    /// # Errors
    /// `SlowDown` after `wait`.
    pub(super) async fn take_one(&self, kind: PoolKind, wait: Duration) -> S3Result<Permit> {
        let permit = self.wait_for_one(kind, wait).await;
        permit.ok_or_else(|| self.refuse(kind))
    }

    pub(super) async fn wait_for_one(&self, kind: PoolKind, wait: Duration) -> Option<Permit> {
        if let Some(permit) = self.try_take(kind, 1) {
            return Some(permit);
        }
        let began = Instant::now();
        let taken = timeout(wait, self.shares(kind).take(&self.tenant, 1)).await;
        self.admission.pool(kind).waits.add(began.elapsed());
        taken.ok().and_then(Result::ok)
    }

    /// A place among the requests at work, and the load beside it.
    pub(super) async fn wait_for_place(&self, wait: Duration) -> Option<(Permit, Load)> {
        self.admission.apply_window();
        let permit = self.wait_for_one(PoolKind::Requests, wait).await?;
        let load = self.load(PoolKind::Requests);
        if load.own >= self.admission.narrowest {
            self.admission.became_busy.notify_one();
        }
        Some((permit, load))
    }

    /// Waits for the bytes that are missing, or for the request's whole claim from the reserve.
    ///
    /// Requests that each hold a part of what they need could wait for each other forever. The reserve always
    /// comes back, since nobody who holds some of it calls this.
    ///
    /// # Errors
    /// `SlowDown` after `wait`.
    pub(super) async fn take_memory(
        &self,
        missing_bytes: usize,
        claim_bytes: usize,
        wait: Duration,
    ) -> S3Result<Granted> {
        let began = Instant::now();
        let exact = self.shares(PoolKind::Memory).take(&self.tenant, missing_bytes);
        let reserved = self.shares(PoolKind::Reserve).take(&self.tenant, claim_bytes);
        let granted = tokio::select! {
            biased;
            Ok(permit) = exact => Some(Granted::Exact(permit)),
            Ok(permit) = reserved => Some(Granted::Reserved(permit)),
            () = tokio::time::sleep(wait) => None,
        };
        self.admission.pool(PoolKind::Memory).waits.add(began.elapsed());
        granted.ok_or_else(|| self.refuse(PoolKind::Memory))
    }

    /// Counts a refusal, and answers what the client is told.
    pub(super) fn refuse(&self, kind: PoolKind) -> S3Error {
        let pool = self.admission.pool(kind);
        pool.refused_total.fetch_add(1, Ordering::Relaxed);
        *pool.refused_at.lock() = Some(Instant::now());
        let subject = kind.subject();
        s3_error!(
            SlowDown,
            "your share of this node's {subject} is in use; reduce your request rate"
        )
    }

    fn shares(&self, kind: PoolKind) -> &FairPool<Tenant> {
        &self.admission.pool(kind).shares
    }
}
