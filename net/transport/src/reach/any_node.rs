//! Any node that answers.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use onefold_tls::Connector;
use onefold_types::retry::{Backoff, Doubt, FailedAttempts, RetryPolicy};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::call::{Exchange, RawRequest, RawResponse, ResponseFuture};
use crate::{
    CallError, Class, Identity, IdentityCell, Limits, Method, Peers, RemoteCode, RemoteError,
};

/// How long one of several nodes may take to greet.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// Calls that a node passes on to the leader before the next node is tried. Fewer are not worth a
/// further connection, maybe to a node that is down.
const PASSED_ON_MAX: usize = 16;

/// Some nodes of a cluster, any of which will do. The one that answered last is asked first. Cheap to
/// clone; clones share that preference.
#[derive(Clone)]
pub struct AnyNode(Arc<Nodes>);

struct Nodes {
    peers: Peers,
    addresses: Vec<String>,
    preferred: AtomicUsize,
    /// Calls that were passed on since the leader was last asked.
    passed_on: AtomicUsize,
}

/// How one kind of call is tried.
#[derive(Clone, Copy, Debug)]
pub struct Attempts {
    /// The connection that it takes.
    pub class: Class,
    /// How long one node may take.
    pub timeout: Duration,
    /// When it is given up.
    pub persistence: Persistence,
    /// Whether every node would answer this error, so that no other is asked. A denial always is.
    pub is_final: fn(&RemoteError) -> bool,
}

/// When a call is given up that no node answers.
#[derive(Clone, Copy, Debug)]
pub enum Persistence {
    /// After this time, even in the middle of an attempt.
    Within(Duration),
    /// At the end of the first round over all nodes by which both are reached.
    AtLeast {
        /// How often each node was asked.
        rounds: usize,
        /// The time since the call began.
        time: Duration,
    },
    /// After so many rounds, or at the first attempt that may have got through: the request must not be repeated.
    UntilDoubt {
        /// How often each node was asked.
        rounds: usize,
    },
}

/// What one of the nodes answered.
#[derive(Debug)]
pub struct Reply<R> {
    /// The response.
    pub response: R,
    /// The bytes beside it.
    pub body: Bytes,
    /// Where the node stands among [`AnyNode::addresses`].
    pub place: usize,
}

impl<R: DeserializeOwned> Reply<R> {
    fn decode(raw: RawResponse) -> Result<Self, CallError> {
        Ok(Self { response: raw.decode()?, body: raw.body, place: raw.place })
    }
}

impl AnyNode {
    /// The nodes at these peer addresses, for a process that is none of them: over connections of its own, which are
    /// encrypted if there is a connector. Must be used within a tokio runtime.
    pub fn from_outside(
        identity: Identity,
        connector: Option<Connector>,
        addresses: Vec<String>,
    ) -> Self {
        let cell = Arc::new(IdentityCell::new(identity).dialling(connector));
        let mut limits = Limits::default();
        if addresses.len() > 1 {
            // Another node answers sooner than one that stands still.
            limits.handshake_timeout = HANDSHAKE_TIMEOUT;
        }
        Self::new(Peers::new(cell, limits), addresses)
    }

    /// The nodes at these peer addresses, `host:port` each.
    pub fn new(peers: Peers, addresses: Vec<String>) -> Self {
        let (preferred, passed_on) = Default::default();
        Self(Arc::new(Nodes { peers, addresses, preferred, passed_on }))
    }

    /// The connections, for a call to one particular node.
    pub fn peers(&self) -> &Peers {
        &self.0.peers
    }

    /// The addresses as they were given.
    pub fn addresses(&self) -> &[String] {
        &self.0.addresses
    }

    /// The place of the address that is asked first.
    pub fn preferred(&self) -> usize {
        self.0.preferred.load(Relaxed)
    }

    /// Calls one node after the other until one answers. The request must be harmless to repeat, unless it is
    /// tried [until there is doubt](Persistence::UntilDoubt).
    ///
    /// # Errors
    /// A final one at once. Else, when it is given up, that of the last attempt that may have got
    /// through, since later refusals say nothing about that one; without any such, the last error.
    /// [`CallError::Unreachable`] when there are no addresses.
    pub fn call<M: Method>(
        &self,
        request: &M::Request,
        body: Bytes,
        attempts: Attempts,
    ) -> ResponseFuture<'_, Reply<M::Response>> {
        let exchange = self.exchange(RawRequest::new::<M>(request, body), attempts);
        ResponseFuture { exchange, decode: Reply::decode }
    }

    fn exchange(&self, request: RawRequest, attempts: Attempts) -> Exchange<'_> {
        let Nodes { peers, addresses, .. } = &*self.0;
        Box::pin(async move {
            let mut tour = Tour::begin(&self.0, attempts)?;
            loop {
                let (place, class, timeout) = (tour.place, attempts.class, tour.timeout);
                match peers.exchange_at(&addresses[place], class, request.clone(), timeout).await {
                    Ok(response) => {
                        tour.answered();
                        return Ok(RawResponse { place, ..response });
                    }
                    Err(error) => tour.go_on(error).await?,
                }
            }
        })
    }

    /// Moves the preference towards the leader, for calls whose way is shorter there: the node at `place`
    /// leads, or passed a call on. After many of those the next node is preferred, until all were: maybe
    /// none of them leads.
    pub fn prefer_leader(&self, place: usize, is_leader: bool) {
        let Nodes { addresses, preferred, passed_on, .. } = &*self.0;
        if is_leader {
            passed_on.store(0, Relaxed);
            return;
        }
        let passed_on = passed_on.fetch_add(1, Relaxed) + 1;
        if passed_on.is_multiple_of(PASSED_ON_MAX) && passed_on < PASSED_ON_MAX * addresses.len() {
            preferred.store((place + 1) % addresses.len(), Relaxed);
        }
    }
}

/// One call on its way from node to node.
struct Tour<'a> {
    nodes: &'a Nodes,
    attempts: Attempts,
    began: Instant,
    /// Who is asked now, and how long it may take.
    place: usize,
    timeout: Duration,
    failures: usize,
    /// The pauses after every node has failed.
    backoff: Backoff,
    failed: FailedAttempts<CallError>,
}

impl<'a> Tour<'a> {
    fn begin(nodes: &'a Nodes, attempts: Attempts) -> Result<Self, CallError> {
        if nodes.addresses.is_empty() {
            let source = io::Error::new(io::ErrorKind::NotFound, "no address of a node is given");
            return Err(CallError::Unreachable { address: "the cluster".to_owned(), source });
        }
        let timeout = match attempts.persistence {
            Persistence::Within(time) => attempts.timeout.min(time),
            Persistence::AtLeast { .. } | Persistence::UntilDoubt { .. } => attempts.timeout,
        };
        Ok(Self {
            nodes,
            attempts,
            began: Instant::now(),
            place: nodes.preferred.load(Relaxed),
            timeout,
            failures: 0,
            backoff: RetryPolicy::REQUEST.backoff(),
            failed: FailedAttempts::default(),
        })
    }

    fn answered(&self) {
        if self.failures > 0 {
            self.nodes.preferred.store(self.place, Relaxed);
        }
    }

    /// Turns to the next node, after a pause if all have failed, or gives the call up.
    async fn go_on(&mut self, error: CallError) -> Result<(), CallError> {
        if error.remote_code() == Some(RemoteCode::Denied)
            || matches!(&error, CallError::Remote(remote) if (self.attempts.is_final)(remote))
        {
            return Err(error);
        }
        let count = self.nodes.addresses.len();
        let next = (self.place + 1) % count;
        // Another call may have found a better one meanwhile.
        let _ = self.nodes.preferred.compare_exchange(self.place, next, Relaxed, Relaxed);
        self.place = next;
        self.failures += 1;

        let ends_round = self.failures.is_multiple_of(count);
        let is_over = match self.attempts.persistence {
            Persistence::Within(time) => {
                let pause = if ends_round { self.backoff.peek() } else { Duration::ZERO };
                self.timeout = self.timeout.min(time.saturating_sub(self.began.elapsed() + pause));
                self.timeout.is_zero()
            }
            Persistence::AtLeast { rounds, time } => {
                ends_round && self.failures / count >= rounds && self.began.elapsed() >= time
            }
            Persistence::UntilDoubt { rounds } => {
                !matches!(doubt(&error), Doubt::Refused) || self.failures >= rounds * count
            }
        };
        if is_over {
            return Err(self.failed.give_up(doubt(&error), error));
        }
        self.failed.record(doubt(&error), error);
        if ends_round {
            sleep(self.backoff.next_pause()).await;
        }
        Ok(())
    }
}

fn doubt(error: &CallError) -> Doubt {
    match error.remote_code() {
        Some(RemoteCode::DeadlineExceeded) => Doubt::Unfinished,
        None if !error.is_unsent() => Doubt::Unanswered,
        _ => Doubt::Refused,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWICE: Attempts = Attempts {
        class: Class::Call,
        timeout: Duration::from_secs(60),
        persistence: Persistence::AtLeast { rounds: 2, time: Duration::ZERO },
        is_final: |error| error.code == RemoteCode::Invalid,
    };

    /// Nodes that are never dialled.
    fn nodes(count: usize) -> AnyNode {
        let peers = Peers::new(Arc::new(IdentityCell::new(Identity::CLIENT)), Limits::default());
        AnyNode::new(peers, vec![String::new(); count])
    }

    /// Whom a call asks that fails with `first` and is refused from then on, and how it ends.
    async fn fail(
        nodes: &AnyNode,
        attempts: Attempts,
        first: CallError,
    ) -> (Vec<usize>, CallError) {
        let mut tour = Tour::begin(&nodes.0, attempts).expect("there are nodes");
        let (mut asked, mut error) = (Vec::new(), first);
        loop {
            asked.push(tour.place);
            if let Err(error) = tour.go_on(error).await {
                return (asked, error);
            }
            error = remote(RemoteCode::Unavailable);
        }
    }

    fn remote(code: RemoteCode) -> CallError {
        RemoteError::new(code, "").into()
    }

    #[tokio::test]
    async fn each_node_is_asked_in_each_round_unless_an_error_is_final() {
        let (asked, error) = fail(&nodes(3), TWICE, remote(RemoteCode::Overloaded)).await;
        assert_eq!(asked, [0, 1, 2, 0, 1, 2]);
        assert_eq!(error.remote_code(), Some(RemoteCode::Unavailable));
        assert_eq!(fail(&nodes(3), TWICE, remote(RemoteCode::Invalid)).await.0, [0]);
        assert!(Tour::begin(&nodes(0).0, TWICE).is_err_and(|error| error.is_unsent()));
    }

    #[tokio::test]
    async fn refusals_do_not_hide_an_attempt_that_may_have_got_through() {
        let (address, timeout) = (String::new(), Duration::ZERO);
        let lost = CallError::TimedOut { address, method: "", timeout, unsent: false };
        assert!(matches!(fail(&nodes(2), TWICE, lost).await.1, CallError::TimedOut { .. }));
    }

    #[tokio::test]
    async fn a_request_that_must_not_be_repeated_goes_on_only_after_refusals() {
        let once = Attempts { persistence: Persistence::UntilDoubt { rounds: 1 }, ..TWICE };
        assert_eq!(fail(&nodes(3), once, remote(RemoteCode::Overloaded)).await.0, [0, 1, 2]);
        assert_eq!(fail(&nodes(3), once, remote(RemoteCode::DeadlineExceeded)).await.0, [0]);
    }

    #[tokio::test]
    async fn a_node_that_used_up_the_time_is_not_asked_first_again() {
        let nodes = nodes(3);
        let hasty = Attempts { persistence: Persistence::Within(Duration::ZERO), ..TWICE };
        for place in [0, 1, 2, 0] {
            assert_eq!(fail(&nodes, hasty, remote(RemoteCode::DeadlineExceeded)).await.0, [place]);
        }
    }

    #[tokio::test]
    async fn calls_go_to_the_leader_once_it_is_found() {
        let nodes = nodes(3);
        let pass_on = |calls: usize| {
            (0..calls).for_each(|_| nodes.prefer_leader(nodes.preferred(), false));
            nodes.preferred()
        };
        assert_eq!(pass_on(PASSED_ON_MAX - 1), 0, "few calls are not worth a search");
        assert_eq!(pass_on(1), 1);
        nodes.prefer_leader(1, true);
        // Leadership moved to a node whose address is not known.
        assert_eq!(pass_on(PASSED_ON_MAX), 2);
        assert_eq!(pass_on(PASSED_ON_MAX), 0);
        assert_eq!(pass_on(10 * PASSED_ON_MAX), 0, "it does not search for ever");
    }
}
