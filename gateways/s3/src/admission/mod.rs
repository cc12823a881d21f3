//! Admission control: what requests may hold of a node, shared by account.
//!
//! ```text
//! Admission    the pools of one listener                                    mod
//!   Windows    how many requests an account may have at work                windows
//!   neighbours the delays of the clients of other nodes                     neighbours
//!   transfers  the turns of large transfers at storage                      transfers
//!   Share      one tenant's access to them                                  share
//!   peer_port  the places of calls on files that are not S3's               peer_port
//!   Ticket     what one request holds, from its signature to its answer     ticket
//!     memory   the bytes of its body                                        memory
//!     heavy    its work beside the runtime's threads                        heavy
//! ```
//!
//! A request takes nothing before its signature has been verified. No waits form a circle: a request gives up its
//! place among those at work before it waits for its client, or for a pool that stands earlier in [`PoolKind`]. It
//! waits for memory only together with the reserve. `docs/decisions/0076-fair-shares.md` has the reasons.

mod heavy;
mod memory;
mod metrics;
mod neighbours;
mod peer_port;
mod share;
mod ticket;
mod transfers;
mod windows;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use onefold_fair::{Bounds, FairPool, Load, Sample};
use onefold_types::DurationHistogram;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::acl::Account;
use crate::meters::AccountMeters;

pub(crate) use memory::guarded;
pub use metrics::{AdmissionMetrics, HeldBack, PoolMetrics};
use neighbours::Neighbours;
pub use neighbours::{LatestRequests, NEIGHBOUR_INTERVAL};
pub(crate) use share::{Pace, Share};
pub(crate) use ticket::{Connection, Ticket, Work};
pub(crate) use transfers::Movement;
use transfers::TransferWindow;
use windows::{Observed, Windows};

/// What a download that reads ahead or a copy is charged, whatever its length. An upload reserves as much when its
/// account is short of memory.
pub(crate) const TRANSFER_BYTES: u64 = 4 << 20;

/// Each upload of a piece or more has a chunk open, for which three disks keep room.
const LARGE_UPLOADS_MAX: usize = 384;

/// So that thousands of downloads do not queue in front of other requests at the chunkservers.
const BLOCK_READS_MAX: usize = 32;

/// The narrowest window is two requests a processor, within these bounds.
const WINDOW_MIN: usize = 4;
const NARROWEST_WINDOW_MAX: usize = 32;

/// Whose share a request counts for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tenant {
    /// All requests without a signature, whichever bucket they name.
    Anonymous,
    Account(Account),
    /// All calls on files that clients make at the peer port.
    PeerPort,
}

/// A part of a pool, given back when dropped.
pub(crate) type Permit = onefold_fair::Permit<Tenant>;

/// What a listener's pools are made from. Each field is that of the same name in [`Config`](crate::Config).
pub(crate) struct Limits {
    pub(crate) connections_max: usize,
    pub(crate) requests_max: usize,
    pub(crate) body_bytes_max: usize,
    pub(crate) processors: usize,
    pub(crate) strict_priorities: bool,
    pub(crate) admission_wait: Duration,
    pub(crate) continuation_wait: Duration,
    /// Those of `traffic`.
    pub(crate) meters: Arc<AccountMeters>,
}

/// What there is to share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PoolKind {
    /// Each counts for the tenant of its last request.
    Connections,
    LargeUploads,
    /// Bytes, charged as they come.
    Memory,
    /// Bytes, for all that a request will ever need. Whoever holds some waits for no more.
    Reserve,
    /// Turns of large transfers at storage. Only their window makes them scarce.
    Transfers,
    /// Places for requests at work.
    Requests,
    /// Turns for one step of a heavy request.
    Processors,
    /// Turns for reading one block of a slow download.
    BlockReads,
}

impl PoolKind {
    /// In the order of the variants.
    const ALL: [Self; 8] = [
        Self::Connections,
        Self::LargeUploads,
        Self::Memory,
        Self::Reserve,
        Self::Transfers,
        Self::Requests,
        Self::Processors,
        Self::BlockReads,
    ];

    fn bounds(self, limits: &Limits) -> Bounds {
        let reserve_bytes = limits.body_bytes_max / 4;
        // What slow clients can hold for long leaves more free than what comes back within milliseconds.
        let (capacity, held_per_free) = match self {
            Self::Connections => (limits.connections_max, 31),
            Self::LargeUploads => (LARGE_UPLOADS_MAX, 3),
            Self::Memory => (limits.body_bytes_max - reserve_bytes, 3),
            Self::Reserve => (reserve_bytes, 3),
            Self::Transfers => (limits.connections_max, usize::MAX),
            Self::Requests => (limits.requests_max, 7),
            Self::Processors => (limits.processors.max(1), usize::MAX),
            Self::BlockReads => (BLOCK_READS_MAX, 7),
        };
        // Half of what an account alone leaves. The reserve is taken in whole claims, and so needs more.
        let kept = match self {
            Self::Connections | Self::LargeUploads | Self::Memory => {
                capacity / (held_per_free + 1) / 2
            }
            Self::Reserve => capacity / 2,
            Self::Transfers | Self::Requests | Self::Processors | Self::BlockReads => 0,
        };
        Bounds { capacity, held_per_free, kept, waiters_max: limits.connections_max }
    }

    /// The value of the label `pool`.
    fn label(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::LargeUploads => "large_uploads",
            Self::Memory => "memory_bytes",
            Self::Reserve => "reserve_bytes",
            Self::Transfers => "transfers",
            Self::Requests => "requests",
            Self::Processors => "processors",
            Self::BlockReads => "block_reads",
        }
    }

    /// What a refused client is told that it has too much of.
    fn subject(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::LargeUploads => "large uploads",
            Self::Transfers => "large transfers",
            Self::Memory | Self::Reserve => "memory for bodies",
            Self::Requests | Self::Processors | Self::BlockReads => "requests at work",
        }
    }
}

/// One resource, and what is counted of it.
#[derive(Debug)]
struct Pool {
    shares: FairPool<Tenant>,
    waits: DurationHistogram,
    refused_total: AtomicU64,
    refused_at: Mutex<Option<Instant>>,
}

/// What the requests of one listener share.
#[derive(Debug)]
pub(crate) struct Admission {
    /// One for each of [`PoolKind::ALL`].
    pools: [Pool; PoolKind::ALL.len()],
    throttle: Mutex<Throttle>,
    transfer_window: Mutex<TransferWindow>,
    /// No window on requests is narrower.
    narrowest: usize,
    /// Told when a tenant has that many requests at work.
    became_busy: Notify,
    /// What the window counts its times from.
    started: Instant,
    /// [`Limits::admission_wait`].
    first_wait: Duration,
    /// [`Limits::continuation_wait`].
    later_wait: Duration,
    /// New downloads of a tenant read ahead only within so much memory.
    new_read_ahead_bytes_max: usize,
    meters: Arc<AccountMeters>,
}

/// The windows, and the width that the pools have been told.
#[derive(Debug)]
struct Throttle {
    windows: Windows,
    neighbours: Neighbours,
    width: Option<usize>,
}

impl Admission {
    pub(crate) fn new(limits: &Limits) -> Self {
        let pools = PoolKind::ALL.map(|kind| Pool {
            shares: FairPool::new(kind.bounds(limits)),
            waits: DurationHistogram::default(),
            refused_total: AtomicU64::new(0),
            refused_at: Mutex::new(None),
        });
        let narrowest = (2 * limits.processors).clamp(WINDOW_MIN, NARROWEST_WINDOW_MAX);
        let strict_width = limits.strict_priorities.then_some(narrowest / 4);
        let windows = Windows::new(narrowest, limits.requests_max, strict_width);
        let neighbours = Neighbours::default();
        Self {
            pools,
            throttle: Mutex::new(Throttle { windows, neighbours, width: None }),
            transfer_window: Mutex::new(TransferWindow::new()),
            narrowest: strict_width.unwrap_or(narrowest),
            became_busy: Notify::new(),
            started: Instant::now(),
            first_wait: limits.admission_wait,
            later_wait: limits.continuation_wait,
            new_read_ahead_bytes_max: limits.body_bytes_max / 4,
            meters: Arc::clone(&limits.meters),
        }
    }

    fn pool(&self, kind: PoolKind) -> &Pool {
        &self.pools[kind as usize]
    }

    /// The requests at work of the tenant that has most.
    fn most_at_work(&self) -> usize {
        self.pool(PoolKind::Requests).shares.usage().held_by_busiest
    }

    /// Tells the window how long a small request of an account was at work.
    fn observe(&self, tenant: Tenant, work: Work, duration: Duration, load: Load) {
        let now = self.started.elapsed();
        let kind = (tenant.clone(), work);
        let mut throttle = self.throttle.lock();
        throttle.neighbours.latest.record(now, kind, Sample { duration, own: load.own });
        throttle.windows.observe(now, None, Observed::Account(tenant, work), duration, load);
        drop(throttle);
        self.apply_window();
    }

    /// Tells its window how long a write at the node's etcd port took.
    fn observe_coordination(&self, duration: Duration) {
        // However many such writes there are, they go first.
        let load = Load { own: 0, busiest_other: self.most_at_work() };
        let now = self.started.elapsed();
        let mut throttle = self.throttle.lock();
        throttle.neighbours.latest_coordination.record(now, (), Sample { duration, own: load.own });
        throttle.windows.observe(now, None, Observed::EtcdWrite, duration, load);
        drop(throttle);
        self.apply_window();
    }

    /// Gives the pools the narrowest window's width, and answers it. No timer calls this: a width that is out of
    /// date matters only to those who ask for a place.
    fn apply_window(&self) -> Option<usize> {
        let now = self.started.elapsed();
        let mut throttle = self.throttle.lock();
        let width = throttle.windows.width(now, |_| true);
        if throttle.width != width {
            throttle.width = width;
            self.pool(PoolKind::Requests).shares.set_ceiling(width);
            // The narrowest window leaves half of the processors to others.
            self.pool(PoolKind::Processors).shares.set_ceiling(width.map(|width| width / 4));
        }
        width
    }
}

#[cfg(test)]
mod tests;
