//! Intervals and timeouts. Tests use shorter ones.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use onefold_types::Timestamp;

use crate::api::limits::{HEARTBEAT_INTERVAL, WORKER_TIMEOUT};

/// Intervals and timeouts of coordinators and workers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    /// Between two reports of a worker, at least, unless an attempt has ended.
    pub(crate) heartbeat: Duration,
    /// How long the coordinator holds a heartbeat back while it has nothing to say.
    pub(crate) long_poll: Duration,
    /// Silence after which a worker counts as dead.
    pub(crate) worker_timeout: Duration,
    /// Between two checks that this node reaches a quorum, while there are jobs.
    pub(crate) quorum_check: Duration,
    /// Between the turns of candidates, and before a step of the election is tried again.
    pub(crate) election_pause: Duration,
    /// Time to live of the coordinator's lease.
    pub(crate) lease_seconds: i64,
    /// How long a new coordinator listens before it gives work out.
    pub(crate) hold: Duration,
    /// Between two records of a job's progress.
    pub(crate) status: Duration,
    /// How long a reducer tries to get at a map output.
    pub(crate) fetch_timeout: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat: HEARTBEAT_INTERVAL,
            worker_timeout: WORKER_TIMEOUT,
            long_poll: Duration::from_secs(1),
            quorum_check: Duration::from_secs(2),
            election_pause: Duration::from_millis(250),
            lease_seconds: 3,
            hold: Duration::from_secs(1),
            status: Duration::from_secs(1),
            fetch_timeout: Duration::from_secs(4),
        }
    }
}

/// The time of the machine, for people.
pub(crate) fn wall_clock() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}
