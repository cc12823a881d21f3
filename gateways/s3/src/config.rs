//! Bounds on what clients can make a node hold and wait for.

use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

use onefold_worker::Yielding;

use crate::admission::Limits;
use crate::destinations::Destinations;
use crate::proxies::TrustedProxies;
use crate::traffic::Traffic;

/// Limits of one S3 listener. Every queue and wait of this crate has its bound here. Accounts share the
/// connections, requests, memory and processors.
#[derive(Clone, Debug)]
pub struct Config {
    /// The domain below which each bucket is a host of its own, if there is one. Buckets can always be
    /// named by the path.
    pub domain: Option<String>,
    /// Whose word on a client's address and scheme counts.
    pub trusted_proxies: TrustedProxies,
    /// Most open connections; further ones wait in the kernel's backlog.
    pub connections_max: usize,
    /// Most requests at work at once; what does not get in within `admission_wait` is answered
    /// `SlowDown`. A request does not count while it waits for its client, nor a download once it has begun.
    pub requests_max: usize,
    /// Most bytes of bodies in memory at once. They are charged as they arrive, and a quarter is the reserve
    /// with which uploads go on when the rest is in use.
    pub body_bytes_max: usize,
    /// Most heavy requests, such as listings, that compute at once.
    pub processors: usize,
    /// Whether accounts are held back for all writes at etcd ports, and not only for those that are delayed.
    pub strict_priorities: bool,
    /// Longest wait of a new request for a place or for memory.
    pub admission_wait: Duration,
    /// Longest wait of a request that has had a place for another one, and of an upload that has stored a piece
    /// for memory.
    pub continuation_wait: Duration,
    /// Longest time from a connection's start, or from its last answer, to a request's last header
    /// line. It ends idle connections too.
    pub header_timeout: Duration,
    /// Longest time without a byte of a body that a client is to send.
    pub body_idle_timeout: Duration,
    /// How long a client may keep us waiting for its body in total, on top of one second for each
    /// `body_bytes_per_second_min` received. Time in which storage is the slow one does not count.
    pub body_grace: Duration,
    /// See `body_grace`. Never 0.
    pub body_bytes_per_second_min: u64,
    /// Longest time in which a client takes no byte of an answer.
    pub response_stall_timeout: Duration,
    /// Most bytes of an XML body.
    pub xml_bytes_max: usize,
    /// Time for open requests to end at shutdown.
    pub shutdown_grace: Duration,
    /// Where requests are counted.
    pub traffic: Arc<Traffic>,
    /// Where connections are served while more urgent work needs the listener's runtime.
    pub yielding: Option<Yielding>,
    /// The webhooks that buckets may name; none without it.
    pub destinations: Option<Arc<dyn Destinations>>,
}

impl Config {
    /// The limits that admission control keeps.
    pub(crate) fn admission_limits(&self) -> Limits {
        Limits {
            connections_max: self.connections_max,
            requests_max: self.requests_max,
            body_bytes_max: self.body_bytes_max,
            processors: self.processors,
            strict_priorities: self.strict_priorities,
            admission_wait: self.admission_wait,
            continuation_wait: self.continuation_wait,
            meters: Arc::clone(&self.traffic.accounts),
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            domain: None,
            trusted_proxies: TrustedProxies::default(),
            connections_max: 4096,
            requests_max: 512,
            body_bytes_max: 512 << 20,
            processors: std::thread::available_parallelism().map_or(1, NonZero::get),
            strict_priorities: false,
            admission_wait: Duration::from_secs(2),
            continuation_wait: Duration::from_secs(30),
            header_timeout: Duration::from_secs(30),
            body_idle_timeout: Duration::from_secs(30),
            body_grace: Duration::from_secs(60),
            body_bytes_per_second_min: 1024,
            response_stall_timeout: Duration::from_secs(60),
            xml_bytes_max: 4 << 20,
            shutdown_grace: Duration::from_secs(10),
            traffic: Arc::default(),
            yielding: None,
            destinations: None,
        }
    }
}
