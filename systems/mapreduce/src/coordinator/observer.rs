//! What every node knows of jobs: who coordinates them, and whether there are any.
//!
//! One watch tells of both. Its events come when a job is submitted, cancelled or ended and when a
//! coordinator comes or goes, and never for a task.

use std::sync::Arc;
use std::time::Duration;

use onefold_kv::{Kv, KvError, RangeRequest, WatchPoll, WatchRequest};
use onefold_types::{NodeId, Revision};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::records::{ACTIVE, COORDINATOR, CoordinatorRecord, OBSERVED, decode};
use crate::timing::Timing;

/// How long a read may wait for a quorum before this node counts as cut off.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);

/// Between two reads while there are no jobs. A watch at a replica that is cut off stays silent, and
/// only a read finds that out.
const IDLE_READ_INTERVAL: Duration = Duration::from_secs(20);

/// The elected coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leadership {
    /// Where it is.
    pub(crate) node: NodeId,
    /// Which one it is: later ones have greater numbers.
    pub(crate) epoch: u64,
}

/// What a node last read from a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Observed {
    /// Nothing. A node without a quorum forgets the coordinator, so its worker falls silent and loses its
    /// tasks. It might still reach the coordinator, but it cannot open their files.
    Unknown,
    /// Nobody is elected.
    Vacant,
    /// Somebody is.
    Elected { leadership: Leadership, has_jobs: bool },
}

impl Observed {
    pub(crate) fn leadership(self) -> Option<Leadership> {
        match self {
            Self::Elected { leadership, .. } => Some(leadership),
            Self::Unknown | Self::Vacant => None,
        }
    }

    /// Whether a coordinator has jobs that have not ended.
    pub(crate) fn has_jobs(self) -> bool {
        matches!(self, Self::Elected { has_jobs: true, .. })
    }
}

pub(super) struct Observer {
    pub(super) kv: Arc<dyn Kv>,
    pub(super) timing: Timing,
    pub(super) observed: watch::Sender<Observed>,
}

impl Observer {
    /// Keeps `observed` up to date, for ever.
    pub(super) async fn run(self) {
        loop {
            let outcome = match self.read().await {
                Ok(revision) => self.wait_for_change(revision).await,
                Err(error) => {
                    self.publish(Observed::Unknown);
                    Err(error)
                }
            };
            if let Err(error) = outcome {
                tracing::debug!(%error, "the coordinator of jobs cannot be observed");
                sleep(2 * self.timing.election_pause).await;
            }
        }
    }

    /// Publishes what a quorum says, and returns the revision of that.
    async fn read(&self) -> Result<Revision, KvError> {
        let mut request = RangeRequest::key(OBSERVED.0);
        request.range_end = OBSERVED.1.into();
        let mut read = self.kv.range(request);
        let response = match timeout(QUORUM_TIMEOUT, &mut read).await {
            Ok(response) => response?,
            Err(_) => {
                self.publish(Observed::Unknown);
                // A late answer counts, or a node on a slow link would never work.
                let late = timeout(self.timing.worker_timeout, read).await;
                late.map_err(|_| KvError::TimedOut { reason: "no quorum answers".to_owned() })??
            }
        };
        let has_jobs = response.kvs.iter().any(|kv| kv.key.starts_with(ACTIVE.as_bytes()));
        let observed = match response.kvs.iter().find(|kv| kv.key == COORDINATOR) {
            None => Observed::Vacant,
            Some(found) => match decode(&found.key, &found.value) {
                Ok(CoordinatorRecord { node }) => {
                    let leadership = Leadership { node, epoch: found.create_revision.get() };
                    Observed::Elected { leadership, has_jobs }
                }
                Err(error) => {
                    tracing::error!(%error, "the coordinator's record cannot be read");
                    Observed::Unknown
                }
            },
        };
        self.publish(observed);
        Ok(response.header.revision)
    }

    /// Returns when something has changed after `revision`, or the next read is due.
    async fn wait_for_change(&self, revision: Revision) -> Result<(), KvError> {
        let observed = *self.observed.borrow();
        let is_idle = matches!(observed, Observed::Elected { has_jobs: false, .. });
        let wait = if is_idle { IDLE_READ_INTERVAL } else { self.timing.quorum_check };
        let watch = WatchRequest {
            key: OBSERVED.0.into(),
            range_end: OBSERVED.1.into(),
            from_revision: Revision(revision.get() + 1),
            ..WatchRequest::default()
        };
        let poll = self.kv.watch_poll(WatchPoll { watch, wait, bytes_max: 4 << 10 });
        // A replica on another node may never answer.
        timeout(wait + self.timing.election_pause, poll).await.map_or(Ok(()), |it| it.map(drop))
    }

    fn publish(&self, observed: Observed) {
        self.observed.send_if_modified(|current| std::mem::replace(current, observed) != observed);
    }
}
