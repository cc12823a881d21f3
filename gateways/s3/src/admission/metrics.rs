//! The pools as the metrics show them. No account is named.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onefold_fair::Usage;
use onefold_types::{DurationCounts, NodeId};
use tokio::sync::SetOnce;

use super::windows::Clients;
use super::{Admission, LatestRequests, PoolKind};

/// The admission of an S3 port. All numbers are 0 until the port serves.
#[derive(Debug, Default)]
pub struct AdmissionMetrics(SetOnce<Arc<Admission>>);

/// One of the pools that accounts share.
#[derive(Clone, Debug, Default)]
pub struct PoolMetrics {
    /// One of a fixed list. It ends in `_bytes` if that is the pool's unit.
    pub name: &'static str,
    /// What is held and waited for now.
    pub usage: Usage,
    /// How long those waited who could not be served at once.
    pub waits: DurationCounts,
    /// Requests that got `SlowDown` for lack of it.
    pub refused_total: u64,
}

/// An account that has reached a window, and whose requests have narrowed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldBack {
    /// Most requests that it may have at work.
    pub window: usize,
    /// Those of quieter accounts.
    pub is_for_accounts: bool,
    /// Writes at an etcd port.
    pub is_for_etcd: bool,
    /// Whether some of these requests are at other nodes.
    pub is_for_other_nodes: bool,
}

impl AdmissionMetrics {
    /// Shows this one from now on, unless it shows another.
    pub(crate) fn show(&self, admission: &Arc<Admission>) {
        let _ = self.0.set(Arc::clone(admission));
    }

    /// Every pool, always in the same order.
    pub fn pools(&self) -> Vec<PoolMetrics> {
        let mut pools = Vec::new();
        for kind in PoolKind::ALL {
            let mut metrics = PoolMetrics { name: kind.label(), ..PoolMetrics::default() };
            if let Some(admission) = self.0.get() {
                let pool = admission.pool(kind);
                metrics.usage = pool.shares.usage();
                metrics.waits = pool.waits.counts();
                metrics.refused_total = pool.refused_total.load(Ordering::Relaxed);
            }
            pools.push(metrics);
        }
        pools
    }

    /// Most requests that one account may have at work now, for the sake of quieter ones or of the etcd port.
    /// `None` while no account is held back.
    pub fn window(&self) -> Option<usize> {
        self.0.get()?.apply_window()
    }

    /// The width that the etcd ports alone call for, here and at the neighbours.
    pub fn window_for_coordination(&self) -> Option<usize> {
        let admission = self.0.get()?;
        let now = admission.started.elapsed();
        admission.throttle.lock().windows.width(now, |clients| clients.are_of_etcd)
    }

    /// Why an account is held back now, if one is.
    pub fn held_back(&self) -> Option<HeldBack> {
        let admission = self.0.get()?;
        let at_work = admission.most_at_work();
        let now = admission.started.elapsed();
        let throttle = admission.throttle.lock();
        let reached = |counts: fn(Clients) -> bool| {
            throttle.windows.width(now, counts).filter(|width| *width <= at_work)
        };
        Some(HeldBack {
            window: reached(|_| true)?,
            is_for_accounts: reached(|clients| !clients.are_of_etcd).is_some(),
            is_for_etcd: reached(|clients| clients.are_of_etcd).is_some(),
            is_for_other_nodes: reached(|clients| clients.are_remote).is_some(),
        })
    }

    /// The [names](PoolMetrics::name) of the pools for lack of which a request was refused within this time.
    pub fn refusing_pools(&self, within: Duration) -> Vec<&'static str> {
        let Some(admission) = self.0.get() else { return Vec::new() };
        let mut names = Vec::new();
        for kind in PoolKind::ALL {
            let refused_at = *admission.pool(kind).refused_at.lock();
            if refused_at.is_some_and(|at| at.elapsed() < within) {
                names.push(kind.label());
            }
        }
        names
    }

    /// Takes in how long a write at the node's etcd port took. Busy accounts are held back while these are slow.
    pub fn observe_coordination(&self, duration: Duration) {
        if let Some(admission) = self.0.get() {
            admission.observe_coordination(duration);
        }
    }

    /// Runs a client's call on files at the peer port. Such calls share the node like one more account.
    pub async fn run_peer_call(&self, call: impl Future<Output = ()>) {
        match self.0.get() {
            Some(admission) => admission.run_peer_call(call).await,
            None => call.await,
        }
    }

    /// Returns once an account has so many requests at work that it could be held back. Only one task may wait here.
    pub async fn until_busy(&self) {
        self.0.wait().await.until_busy().await;
    }

    /// What this node answers a neighbour that has such an account.
    pub fn latest_requests(&self) -> LatestRequests {
        self.0.get().map(|admission| admission.latest_requests()).unwrap_or_default()
    }

    /// Takes in one round of the neighbours' answers. Busy accounts are held back while the requests there are slow.
    pub fn observe_neighbours(&self, answers: &[(NodeId, LatestRequests)]) {
        if let Some(admission) = self.0.get() {
            admission.observe_neighbours(answers);
        }
    }
}
