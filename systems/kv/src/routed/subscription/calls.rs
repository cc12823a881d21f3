//! The calls between a subscription and the holders of its keyspace.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use onefold_kv_core::watch::{Admission, AuthStamp, Backlog, Found, Holder, Pull, Pulled};
use onefold_transport::{Router, methods};
use onefold_types::retry::RetryPolicy;
use onefold_types::{GroupId, Revision};
use onefold_worker::boxed;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::Subscription;
use crate::limits::REQUEST_TIMEOUT;
use crate::local::unfinished;
use crate::remote::error_of_call;
use crate::routed::route::Routes;
use crate::{Caller, Header, KvError, LocalKv, WatchRequest};

/// How long one holder may take to admit a watch: one that is silent leaves time for another.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a watch that has begun goes on asking while no holder gives it what it needs.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// When the answer to a pull is this late, its holder is asked for a sign of life, and has the second time for that.
const PULL_LATENESS: Duration = Duration::from_millis(100);
const ECHO_TIMEOUT: Duration = Duration::from_millis(400);

/// Asks whether a caller may have a watch.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct AdmissionRequest {
    pub(super) caller: Caller,
    pub(super) watch: WatchRequest,
    /// The newest revision that the asker or its clients know of. A watch from now on begins after it.
    pub(super) seen: Revision,
    /// For a watch that has begun: no older users and roles count than these.
    pub(super) auth_min: Option<AuthStamp>,
}

methods! {
    /// Judges the caller of a watch, and tells where the store stands.
    110 AdmitWatch "kv.watch_admit" (GroupId, AdmissionRequest) => Result<Admission, KvError>, Peer on Cluster;
    /// Waits for the next events of a subscription, or reads a part of the history for one watch.
    111 PullEvents "kv.watch_pull" (GroupId, Pull) => Result<Pulled, KvError>, Peer on Cluster;
}

/// Lets other nodes subscribe to the keyspaces that are served from this one.
pub(crate) fn register_subscriptions(routes: &Routes, router: &mut Router) {
    router.answer_node(AdmitWatch, routes, async |routes, _, (group, request)| {
        Ok(admit_here(routes.local(group), request).await)
    });
    router.answer_node(PullEvents, routes, async |routes, _, (group, pull)| {
        Ok(pull_here(routes.local(group), pull).await)
    });
}

async fn admit_here(
    replica: Option<LocalKv>,
    request: AdmissionRequest,
) -> Result<Admission, KvError> {
    let kv = replica.ok_or_else(not_held)?.for_caller(request.caller, None);
    kv.admit_watch(request.watch.span(), request.seen, request.auth_min).await
}

async fn pull_here(replica: Option<LocalKv>, pull: Pull) -> Result<Pulled, KvError> {
    let kv = replica.ok_or_else(not_held)?;
    kv.supply(pull).await
}

fn not_held() -> KvError {
    KvError::Unavailable { reason: "the node that was asked does not hold the keyspace".to_owned() }
}

fn unanswered() -> KvError {
    KvError::Unavailable { reason: "no node that holds the keyspace has answered".to_owned() }
}

/// One call to one holder.
impl Subscription {
    pub(super) async fn pull(
        &self,
        holder: Holder,
        pull: Pull,
        time: Duration,
    ) -> Result<Pulled, KvError> {
        let pulled = match holder {
            Holder::Own => {
                let pulling = Box::pin(pull_here(self.own_replica(), pull));
                timeout(time, pulling).await.map_err(|_| unanswered())??
            }
            Holder::Node(node) => {
                let request = (self.group, pull);
                self.peers
                    .ask::<PullEvents>(node, &request, time)
                    .await
                    .map_err(error_of_call)??
            }
        };
        if let Found::Events(excerpt) = &pulled.found {
            self.calls.note_answer(Header { revision: excerpt.revision, raft_term: pulled.term });
        }
        Ok(pulled)
    }

    /// Ends when a holder that has not answered after a pull's `wait` gives no sign of life either. The pull that
    /// follows has no wait, and is not given up so, or a busy machine would never be heard.
    pub(super) async fn until_hung(&self, holder: Holder, wait: Duration) -> KvError {
        let Holder::Node(node) = holder else { return pending().await };
        if wait.is_zero() {
            return pending().await;
        }
        sleep(wait + self.peers.distance(node)).await;
        loop {
            sleep(PULL_LATENESS).await;
            if !self.peers.answers(node, ECHO_TIMEOUT).await {
                return unanswered();
            }
        }
    }

    async fn admit_at(
        &self,
        holder: Holder,
        request: AdmissionRequest,
    ) -> Result<Admission, KvError> {
        match holder {
            Holder::Own => {
                let admitting = Box::pin(admit_here(self.own_replica(), request));
                timeout(ADMISSION_TIMEOUT, admitting).await.map_err(|_| unanswered())?
            }
            Holder::Node(node) => {
                let request = (self.group, request);
                let answer = self.peers.ask::<AdmitWatch>(node, &request, ADMISSION_TIMEOUT).await;
                answer.map_err(error_of_call)?
            }
        }
    }

    fn own_replica(&self) -> Option<LocalKv> {
        self.route.borrow().local().cloned()
    }
}

/// What one watch asks, of whichever holder answers.
impl Subscription {
    /// Refuses a caller who may not have a watch.
    pub(super) async fn admit(
        self: Arc<Self>,
        request: AdmissionRequest,
    ) -> Result<Admission, KvError> {
        let time = if request.auth_min.is_some() { RETRY_TIMEOUT } else { REQUEST_TIMEOUT };
        in_own_task(async move {
            timeout(time, self.ask_for_admission(request)).await.map_err(|_| unanswered())?
        })
        .await
    }

    /// Reads a backlog until it is whole, or until no holder has the rest.
    pub(super) async fn read(self: Arc<Self>, backlog: Backlog) -> Result<Backlog, KvError> {
        in_own_task(async move { self.ask_for_history(backlog).await }).await
    }

    async fn ask_for_admission(&self, request: AdmissionRequest) -> Result<Admission, KvError> {
        let mut backoff = RetryPolicy::REQUEST.backoff();
        loop {
            let turn = self.admissions.acquire().await.expect("the semaphore is never closed");
            let mut without_leader = Vec::new();
            for holder in self.holders() {
                match self.admit_at(holder, request.clone()).await {
                    Ok(admission) if self.is_outdated(&admission) => {}
                    Ok(admission) if admission.has_leader => return Ok(admission),
                    Ok(admission) => without_leader.push(admission),
                    Err(error @ KvError::Auth(_)) => return Err(error),
                    Err(error) => tracing::debug!(?holder, %error, "a watch was not admitted"),
                }
            }
            // A replica takes watches without a leader, too.
            let newest = without_leader.into_iter().max_by_key(|known| known.header.revision);
            if let Some(admission) = newest {
                return Ok(admission);
            }
            drop(turn);
            sleep(backoff.next_pause()).await;
        }
    }

    async fn ask_for_history(&self, mut backlog: Backlog) -> Result<Backlog, KvError> {
        let _turn = self.history_reads.acquire().await.expect("the semaphore is never closed");
        let mut until = Instant::now() + RETRY_TIMEOUT;
        let mut backoff = RetryPolicy::REQUEST.backoff();
        loop {
            if self.read_part(&mut backlog).await {
                until = Instant::now() + RETRY_TIMEOUT;
            } else if backlog.is_refused() {
                return Ok(backlog);
            } else if Instant::now() >= until {
                return Err(unanswered());
            } else {
                sleep(backoff.next_pause()).await;
            }
            if backlog.is_whole() {
                return Ok(backlog);
            }
        }
    }

    /// False if no holder has given the next part.
    async fn read_part(&self, backlog: &mut Backlog) -> bool {
        for holder in self.holders() {
            let answer = self.pull(holder, backlog.pull().clone(), REQUEST_TIMEOUT).await;
            if answer.is_ok_and(|pulled| backlog.add(pulled.found)) {
                return true;
            }
        }
        false
    }

    fn is_outdated(&self, admission: &Admission) -> bool {
        self.relay.lock().is_outdated(admission)
    }

    fn holders(&self) -> Vec<Holder> {
        self.relay.lock().holders().to_vec()
    }
}

/// Runs work in a task that ends with this future: a caller that stops polling must not keep a turn from others.
async fn in_own_task<T: Send + 'static>(
    work: impl Future<Output = Result<T, KvError>> + Send + 'static,
) -> Result<T, KvError> {
    let mut task = JoinSet::new();
    task.spawn(boxed(work));
    task.join_next().await.expect("there is one").map_err(unfinished)?
}
