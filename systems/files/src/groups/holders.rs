//! Calls to the nodes that hold a group, from one without a replica.
//!
//! A call costs both sides more than a small request does. So requests that come while a call is under way share the
//! next one; a single request leaves at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use onefold_files_namespace::{Found, Lookup, ROOT};
use onefold_replica::{Consistency, Route};
use onefold_transport::{Batcher, CallError, Class, Method, Peers, RemoteCode, methods};
use onefold_types::retry::RetryPolicy;
use onefold_types::{GroupId, LogIndex, NodeId, SessionTag};
use onefold_worker::spawn;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout_at};

use crate::api::limits::KEY_BYTES_MAX;
use crate::api::{FilesError, Request};
use crate::content::class;

/// How long one holder is waited for before the next is asked. Nobody watches the holders of a further group for
/// this node, so only a call finds out that one hangs.
const HOLDER_TIMEOUT: Duration = Duration::from_secs(3);

/// A holder that is so late is asked for a sign of life, and is left if that takes the second time.
const LATE_AFTER: Duration = Duration::from_millis(250);
const ECHO_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a slow node waits for the leader before it reads its own replica after all.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// Time between two attempts to read from the preferred holder again.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Shared calls under way. A command should not wait for a whole round of the leader's disk before it leaves.
const LOOKUP_CALLS_MAX: usize = 1;
const PROPOSAL_CALLS_MAX: usize = 2;

/// So few lookups go to the leader. A follower would call it too, for the read index, and that costs more than they do.
const LEADER_LOOKUPS_MAX: usize = 8;

/// After so many calls without a pause the group is busy, and its leader has enough to do with confirming reads.
const LEADER_CALLS_MAX: usize = 2;

type Outcome<T> = Result<T, FilesError>;

/// What a lookup found, and how far the replica then was.
pub(super) type Answer = (Outcome<Found>, LogIndex);

methods! {
    /// Reads a state that has at least this entry applied.
    149 pub(super) LookUp "files.look_up" (GroupId, Arc<Lookup>, Consistency, LogIndex) => Answer, Peer on Cluster;
    /// Proposes commands side by side; also names the group's leader.
    150 pub(super) Propose "files.propose" (GroupId, Vec<Proposal>) => (Vec<Outcome<Bytes>>, Option<NodeId>), Peer on Cluster;
    /// Reads one linearizable state. The last lookups may go without an answer.
    153 pub(super) LookUpMany "files.look_up_many" (GroupId, Vec<Arc<Lookup>>) => (Vec<Outcome<Found>>, LogIndex), Peer on Cluster;
}

#[derive(Serialize, Deserialize)]
pub(super) struct Proposal {
    pub(super) command: Bytes,
    pub(super) tag: SessionTag,
    /// Whether its answer is.
    pub(super) is_small: bool,
}

/// What became of a proposal.
pub(super) struct Forwarded {
    /// Nothing if the route has changed.
    pub(super) outcome: Option<Outcome<Bytes>>,
    /// A node that it may have reached, and that has not answered.
    pub(super) doubt: Option<NodeId>,
}

pub(super) struct Holders {
    id: GroupId,
    peers: Peers,
    route: watch::Receiver<Route>,
    /// The holders that are asked first: for reads one that has answered, for commands the leader.
    reader: AtomicU64,
    leader: AtomicU64,
    /// Whether the preferred holder, which is not the `reader`, is being asked for a sign of life.
    is_probing: AtomicBool,
    lookups: Batcher<Arc<Lookup>, Outcome<Answer>>,
    proposals: Batcher<Proposal, Forwarded>,
}

fn overloaded() -> FilesError {
    let reason = "too many requests wait for the group of their bucket".to_owned();
    FilesError::Overloaded { reason }
}

impl Holders {
    pub(super) fn new(id: GroupId, peers: Peers, route: watch::Receiver<Route>) -> Self {
        let (lookups, proposals) =
            (Batcher::new(LOOKUP_CALLS_MAX), Batcher::new(PROPOSAL_CALLS_MAX));
        Self {
            id,
            peers,
            route,
            reader: 0.into(),
            leader: 0.into(),
            is_probing: false.into(),
            lookups,
            proposals,
        }
    }

    /// Nothing if the route has changed.
    pub(super) async fn look_up(
        self: &Arc<Self>,
        lookup: &Arc<Lookup>,
        consistency: Consistency,
        seen: LogIndex,
        until: Instant,
    ) -> Outcome<Option<Answer>> {
        if consistency == Consistency::Linearizable && is_point_read(lookup) {
            let start = || drop(spawn(self.clone().send_lookups()));
            let reply =
                self.lookups.push(lookup.clone(), 0, until, start).ok_or_else(overloaded)?;
            match timeout_at(until, reply).await {
                Ok(Ok(answer)) => return answer.map(Some),
                // The shared call had no answer for it.
                Ok(Err(_)) => {}
                Err(_) => return Err(FilesError::Unavailable { reason: self.late() }),
            }
        }
        self.return_to_preferred();
        let (request, wait) = ((self.id, lookup.clone(), consistency, seen), wait_of(lookup));
        let call = Call { request: &request, class: Class::Call, first: &self.reader, wait, until };
        Box::pin(self.ask::<LookUp>(call, &mut None)).await
    }

    /// Has reads come back to the first of the nearest holders, once that answers again. Each node's route begins with
    /// another holder, so reads then stay in their zone and are spread over its replicas.
    fn return_to_preferred(self: &Arc<Self>) {
        let Route::Remote(holders) = self.route.borrow().clone() else { return };
        let preferred = holders.iter().min_by_key(|holder| self.peers.distance(**holder));
        let Some(&preferred) = preferred.filter(|_| self.id != ROOT) else { return };
        let reader = self.reader.load(Ordering::Relaxed);
        let has_left = reader != 0 && reader != preferred.get();
        if !has_left || self.is_probing.swap(true, Ordering::Relaxed) {
            return;
        }
        let holders = self.clone();
        spawn(async move {
            if holders.peers.answers(preferred, PROBE_INTERVAL).await {
                holders.reader.store(preferred.get(), Ordering::Relaxed);
            }
            sleep(PROBE_INTERVAL).await;
            holders.is_probing.store(false, Ordering::Relaxed);
        });
    }

    /// Asks the leader once, for a node that can fall back on its own replica. Nothing if it gives no state.
    pub(super) async fn look_up_at(
        &self,
        leader: NodeId,
        lookup: &Arc<Lookup>,
        consistency: Consistency,
        seen: LogIndex,
    ) -> Option<Answer> {
        let request = (self.id, lookup.clone(), consistency, seen);
        let answer = self.peers.ask::<LookUp>(leader, &request, LEADER_TIMEOUT).await.ok()?;
        (answer.1 > LogIndex::ZERO).then_some(answer)
    }

    /// A lookup joins only a call that leaves after it has begun, so it stays linearizable.
    async fn send_lookups(self: Arc<Self>) {
        // Whatever else is ready to run may have requests for the same call.
        yield_now().await;
        for (earlier_calls, batch) in std::iter::from_fn(|| self.lookups.take()).enumerate() {
            self.return_to_preferred();
            let first = self.first_for_lookups(batch.requests.len(), earlier_calls);
            let (request, wait, until) = ((self.id, batch.requests), Duration::ZERO, batch.until);
            let call = Call { request: &request, class: Class::Call, first, wait, until };
            match self.ask::<LookUpMany>(call, &mut None).await {
                Ok(Some((found, applied))) => {
                    batch.replies.send(found.into_iter().map(|found| Ok((found, applied))));
                }
                Ok(None) => {}
                Err(error) => batch.replies.send(std::iter::repeat(error).map(Err)),
            }
        }
    }

    fn first_for_lookups(&self, count: usize, earlier_calls: usize) -> &AtomicU64 {
        let knows_leader = self.leader.load(Ordering::Relaxed) != 0;
        let is_light = count <= LEADER_LOOKUPS_MAX && earlier_calls < LEADER_CALLS_MAX;
        if knows_leader && is_light { &self.leader } else { &self.reader }
    }

    pub(super) async fn propose(self: &Arc<Self>, proposal: Proposal, until: Instant) -> Forwarded {
        let failed = |error| Forwarded { outcome: Some(Err(error)), doubt: None };
        let bytes = proposal.command.len();
        let forwarded = if proposal.is_small && class(bytes) == Class::Call {
            let start = || drop(spawn(self.clone().send_proposals()));
            match self.proposals.push(proposal, bytes, until, start) {
                Some(reply) => timeout_at(until, reply).await.ok().and_then(Result::ok),
                None => return failed(overloaded()),
            }
        } else {
            Box::pin(self.propose_all(vec![proposal], class(bytes), until)).await.pop()
        };
        forwarded.unwrap_or_else(|| failed(FilesError::Unknown { reason: self.late() }))
    }

    async fn send_proposals(self: Arc<Self>) {
        yield_now().await;
        while let Some(batch) = self.proposals.take() {
            batch.replies.send(self.propose_all(batch.requests, Class::Call, batch.until).await);
        }
    }

    async fn propose_all(
        &self,
        proposals: Vec<Proposal>,
        class: Class,
        until: Instant,
    ) -> Vec<Forwarded> {
        let (count, request, mut doubt) = (proposals.len(), (self.id, proposals), None);
        let call =
            Call { request: &request, class, first: &self.leader, wait: Duration::ZERO, until };
        let outcomes = match self.ask::<Propose>(call, &mut doubt).await {
            Ok(Some((outcomes, leader))) => {
                self.leader.store(leader.unwrap_or_default().get(), Ordering::Relaxed);
                outcomes.into_iter().map(Some).collect()
            }
            Ok(None) => vec![None; count],
            Err(error) => vec![Some(Err(error)); count],
        };
        outcomes.into_iter().map(|outcome| Forwarded { outcome, doubt }).collect()
    }

    fn late(&self) -> String {
        format!("no node of the group {} has answered in time", self.id)
    }

    /// Ends if a holder whose answer is late gives no sign of life either. The root's holders are watched otherwise.
    async fn until_silent(&self, holder: NodeId, wait: Duration) {
        sleep(wait + LATE_AFTER).await;
        if self.id == ROOT || Box::pin(self.peers.answers(holder, ECHO_TIMEOUT)).await {
            std::future::pending().await
        }
    }

    /// Asks the holders in turn until one answers; nothing as soon as the route is another. Sets `doubt` to a node
    /// that a call may have reached, and that has not answered.
    async fn ask<M: Method>(
        &self,
        Call { request, class, first, wait, until }: Call<'_, M::Request>,
        doubt: &mut Option<NodeId>,
    ) -> Result<Option<M::Response>, FilesError> {
        let mut route = self.route.clone();
        let Route::Remote(holders) = route.borrow_and_update().clone() else { return Ok(None) };
        let asking = async {
            let mut reason = "no node that holds it is known yet".to_owned();
            // The root's route already begins with a holder that answers.
            let first_node = first.load(Ordering::Relaxed);
            let start = holders.iter().position(|it| self.id != ROOT && it.get() == first_node);
            let mut holders = holders.to_vec();
            holders.rotate_left(start.unwrap_or(0));
            holders.sort_by_cached_key(|holder| self.peers.is_slow(*holder));
            let mut backoff = RetryPolicy::ELECTION.backoff();
            while Instant::now() < until {
                for &holder in &holders {
                    let left = until.saturating_duration_since(Instant::now());
                    let timeout =
                        if self.id == ROOT { left } else { left.min(wait + HOLDER_TIMEOUT) };
                    let before = doubt.replace(holder);
                    let call = self.peers.call::<M>(holder, class, request, Bytes::new(), timeout);
                    let outcome = tokio::select! {
                        biased;
                        outcome = call => outcome,
                        () = self.until_silent(holder, wait) => {
                            reason = format!("node {holder} gives no sign of life");
                            continue;
                        }
                    };
                    match outcome {
                        Ok((answer, _)) => {
                            // A probe may have chosen another one meanwhile.
                            if holder.get() != first_node {
                                first.store(holder.get(), Ordering::Relaxed);
                            }
                            *doubt = before;
                            return Ok(Some(answer));
                        }
                        Err(error) => {
                            if error.is_unsent()
                                || error.remote_code() == Some(RemoteCode::Unavailable)
                                || is_overload(&error)
                            {
                                *doubt = before;
                            }
                            if is_overload(&error) {
                                return Err(FilesError::Overloaded { reason: error.to_string() });
                            }
                            reason = error.to_string();
                        }
                    }
                }
                sleep(backoff.next_pause()).await;
            }
            Err(FilesError::Unavailable { reason: format!("the group {}: {reason}", self.id) })
        };
        tokio::select! {
            biased;
            answer = asking => answer,
            _ = route.changed() => Ok(None),
        }
    }
}

/// A call to whichever holder answers.
struct Call<'a, R> {
    request: &'a R,
    class: Class,
    /// The holder to begin with; it becomes the one that answers.
    first: &'a AtomicU64,
    /// How long a holder may wait on purpose.
    wait: Duration,
    until: Instant,
}

/// Whether a lookup reads a few rows, and so holds up no others.
fn is_point_read(lookup: &Lookup) -> bool {
    let (bucket, key) = match lookup {
        Lookup::Settings(bucket, _) | Lookup::Encrypts(bucket) => (bucket, ""),
        Lookup::SettingsAndFile(bucket, _, key)
        | Lookup::File(bucket, key)
        | Lookup::Version(bucket, key, _)
        | Lookup::Request(Request::Open { bucket, key } | Request::Stat { bucket, key }) => {
            (bucket, key.as_str())
        }
        _ => return false,
    };
    // Names are not validated yet, and an oversized one would fail the whole call.
    bucket.len() + key.len() <= 2 * KEY_BYTES_MAX
}

/// How long a holder may keep a lookup on purpose.
pub(super) fn wait_of(lookup: &Lookup) -> Duration {
    match lookup {
        Lookup::Change(.., timeout) => *timeout,
        Lookup::Changes(request) => request.wait,
        _ => Duration::ZERO,
    }
}

fn is_overload(error: &CallError) -> bool {
    matches!(error, CallError::Overloaded { .. })
        || error.remote_code() == Some(RemoteCode::Overloaded)
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use onefold_transport::{Identity, IdentityCell, Limits, Router, Server};
    use onefold_types::ClusterId;
    use tokio_util::sync::CancellationToken;

    use super::*;

    const LONG: Duration = Duration::from_secs(90);

    fn identity(node: NodeId) -> Arc<IdentityCell> {
        Arc::new(IdentityCell::new(Identity::node(ClusterId(1), node)))
    }

    /// Names the `leader`, and answers lookups with its own number in place of an index.
    fn replica(node: NodeId, leader: &Arc<AtomicU64>) -> Router {
        let mut router = Router::default();
        router.answer(Propose, leader, async |leader, _| {
            Ok((Vec::new(), Some(NodeId(leader.load(Ordering::Relaxed)))))
        });
        router.answer(LookUpMany, &node, async |node, (_, lookups)| {
            let found = lookups.iter().map(|_| Ok(Found::Settings(Vec::new())));
            Ok((found.collect(), LogIndex(node.get())))
        });
        router
    }

    /// The node that answers each of so many concurrent lookups.
    async fn answering(holders: &Arc<Holders>, count: usize) -> Vec<u64> {
        let lookup = Arc::new(Lookup::Encrypts("bucket".to_owned()));
        let until = Instant::now() + LONG;
        let ask = |_| holders.look_up(&lookup, Consistency::Linearizable, LogIndex::ZERO, until);
        let answers = join_all((0..count).map(ask)).await;
        answers.into_iter().map(|answer| answer.unwrap().unwrap().1.get()).collect()
    }

    #[tokio::test]
    async fn lookups_return_to_the_first_holder_of_the_route() {
        let nodes = [1, 2].map(NodeId);
        let peers = Peers::new(identity(NodeId(4)), Limits::default());
        let stop = CancellationToken::new();
        for node in nodes {
            let server = Server::bind("127.0.0.1:0").await.unwrap();
            peers.set_address(node, server.local_address().to_string());
            tokio::spawn(server.serve(
                identity(node),
                replica(node, &Arc::default()),
                stop.clone(),
            ));
        }
        let (_router, route) = watch::channel(Route::Remote(nodes.into()));
        let holders = Arc::new(Holders::new(GroupId(100), peers, route));
        holders.reader.store(2, Ordering::Relaxed);
        let returning = async {
            while answering(&holders, 1).await != [1] {
                sleep(LATE_AFTER).await;
            }
        };
        tokio::time::timeout(LONG, returning).await.expect("node 1 is asked again");
    }

    #[tokio::test]
    async fn few_lookups_go_to_the_leader_and_outlive_it() {
        let nodes = [1, 2, 3].map(NodeId);
        let leader = Arc::new(AtomicU64::new(3));
        let peers = Peers::new(identity(NodeId(4)), Limits::default());
        let mut servers = Vec::new();
        for node in nodes {
            let server = Server::bind("127.0.0.1:0").await.unwrap();
            peers.set_address(node, server.local_address().to_string());
            let stop = CancellationToken::new();
            let serving = server.serve(identity(node), replica(node, &leader), stop.clone());
            servers.push((stop, tokio::spawn(serving)));
        }
        let (_router, route) = watch::channel(Route::Remote(nodes.into()));
        let holders = Arc::new(Holders::new(GroupId(100), peers, route));
        let propose = || holders.propose_all(Vec::new(), Class::Call, Instant::now() + LONG);
        assert_eq!(answering(&holders, 1).await, [1], "no command has named the leader");

        propose().await;
        assert_eq!(answering(&holders, 8).await, [3; 8]);
        assert_eq!(answering(&holders, 9).await, [1; 9]);
        assert_eq!(answering(&holders, 1).await, [3]);

        let (stop, serving) = servers.pop().unwrap();
        stop.cancel();
        serving.await.unwrap();
        assert_eq!(answering(&holders, 1).await, [1]);
        assert_eq!(holders.leader.load(Ordering::Relaxed), 1, "the dead node is not tried again");

        leader.store(2, Ordering::Relaxed);
        propose().await;
        assert_eq!(answering(&holders, 1).await, [2]);
    }
}
