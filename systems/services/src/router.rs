//! Routes clients' messages from any node to the current primary of a service.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use onefold_pair::{ChannelId, Inbound, Reply};
use onefold_transport::{CallError, Class, RemoteCode, RemoteError};
use onefold_types::{DurationHistogram, NodeId};
use tokio::time::{Instant, timeout};

use crate::host::{LATENESS, Refusal, Replies};
use crate::methods::{CloseChannel, Exchange, ExchangeRequest, NOTHING};
use crate::supervisor::Supervisor;
use crate::upstream::{Upstream, UpstreamError};

/// Pause before the service is looked for again.
const PAUSE: Duration = Duration::from_millis(5);

/// A node that fails only after this time has held the exchange, and has not refused it.
const HELD_TIME: Duration = Duration::from_secs(1);

/// How often the wait of one exchange begins anew.
const RENEWALS_MAX: u32 = 3;

/// How long a message waits behind the computations of a program.
const COMPUTING_TIMEOUT: Duration = Duration::from_secs(300);

/// How long the front of a client that went away tries to tell.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Routes to one service.
pub(crate) struct Router {
    pub(crate) supervisor: Arc<Supervisor>,
    pub(crate) service: String,
    /// From sending clients' data until the primary has handled it and may release its output.
    pub(crate) durations: Arc<DurationHistogram>,
}

impl Router {
    fn primary(&self) -> Result<NodeId, UpstreamError> {
        let services = self.supervisor.catalog.get();
        let known = services.get(&self.service);
        known
            .map(|known| known.view.primary)
            .ok_or_else(|| UpstreamError::Unavailable { reason: "it was removed".to_owned() })
    }

    async fn ask(
        &self,
        node: NodeId,
        inbound: &Inbound,
        wait: Duration,
    ) -> Result<Replies, Refusal> {
        if node == self.supervisor.context.node {
            let member = self.supervisor.member(&self.service).ok_or(Refusal::NotHere)?;
            return member.ask(inbound.clone(), wait).await;
        }
        // In a box, so that requests at the primary's node do not carry the room for it.
        Box::pin(self.ask_peer(node, inbound, wait)).await
    }

    async fn ask_peer(
        &self,
        node: NodeId,
        inbound: &Inbound,
        wait: Duration,
    ) -> Result<Replies, Refusal> {
        self.supervisor.watched.add(node, wait);
        let request = ExchangeRequest {
            service: self.service.clone(),
            channel: inbound.channel,
            kind: inbound.kind,
            sequence: inbound.sequence,
            received: inbound.received,
            key: inbound.key.clone(),
            wait_ms: u64::try_from(wait.as_millis()).unwrap_or(u64::MAX),
        };
        let peers = &self.supervisor.context.peers;
        let calling = peers.call::<Exchange>(
            node,
            Class::Call,
            &request,
            inbound.bytes.clone(),
            wait + LATENESS,
        );
        // Who is asked says by itself when the time is over. Who stands still says nothing.
        match timeout(wait + LATENESS, calling).await {
            Ok(Ok((replies, _))) => Ok(replies),
            Ok(Err(CallError::Remote(error))) => Err(refusal_of(&error)),
            Ok(Err(_)) | Err(_) => Err(Refusal::NotHere),
        }
    }

    /// Asks the primary, and its successors, until one answers or `wait` is over. The wait begins anew when a primary
    /// is lost that has held the exchange: a long poll that was about to end must outlast the failover too.
    async fn ask_primary(
        &self,
        inbound: Inbound,
        began: Instant,
        wait: Duration,
    ) -> Result<Vec<(u64, Reply)>, UpstreamError> {
        let mut deadline = began + wait;
        let computed_at = began + COMPUTING_TIMEOUT;
        let mut renewals = 0;
        let mut news = self.supervisor.catalog.subscribe();
        loop {
            let node = self.primary()?;
            let moved = async {
                // Who stands still does not say that another one serves now.
                while self.primary().is_ok_and(|now| now == node) {
                    if news.changed().await.is_err() {
                        std::future::pending::<()>().await;
                    }
                }
            };
            let asked_at = Instant::now();
            let left = deadline.saturating_duration_since(asked_at);
            let late = deadline + LATENESS;
            let has_moved = tokio::select! {
                biased;
                asked = self.ask(node, &inbound, left) => match asked {
                    Ok(replies) => return Ok(replies),
                    Err(Refusal::Final(error)) => {
                        if error != UpstreamError::computing() || Instant::now() >= computed_at {
                            return Err(error);
                        }
                        deadline = Instant::now() + wait;
                        continue;
                    }
                    Err(Refusal::NotHere) => false,
                },
                () = moved => true,
            };
            let was_held = (asked_at + HELD_TIME..late).contains(&Instant::now());
            if was_held && renewals < RENEWALS_MAX {
                renewals += 1;
                deadline = Instant::now() + wait;
            }
            if has_moved {
                continue;
            }
            if Instant::now() >= deadline {
                let reason = "nobody runs it at the moment".to_owned();
                return Err(UpstreamError::Unavailable { reason });
            }
            let _ = timeout(PAUSE, news.changed()).await;
        }
    }
}

#[async_trait]
impl Upstream for Router {
    async fn exchange(
        &self,
        inbound: Inbound,
        wait: Duration,
    ) -> Result<Vec<(u64, Reply)>, UpstreamError> {
        // A poll for replies carries no data, and lasts as long as the service has nothing to say.
        let has_data = !inbound.bytes.is_empty();
        let began = Instant::now();
        let replies = self.ask_primary(inbound, began, wait).await;
        if has_data {
            self.durations.add(began.elapsed());
        }
        replies
    }

    async fn takes_fingerprints(&self) -> bool {
        self.supervisor.context.has(onefold_types::Feature::RequestFingerprints).await == Some(true)
    }

    fn node_addresses(&self) -> Vec<String> {
        self.supervisor.context.peers.addresses().into_values().collect()
    }

    async fn close(&self, channel: ChannelId) {
        let deadline = Instant::now() + CLOSE_TIMEOUT;
        while let Ok(node) = self.primary() {
            if node == self.supervisor.context.node {
                if let Some(member) = self.supervisor.member(&self.service).filter(|it| it.leads())
                {
                    member.close(channel);
                    return;
                }
            } else {
                let request = (self.service.clone(), channel);
                let peers = &self.supervisor.context.peers;
                let calling =
                    peers.call::<CloseChannel>(node, Class::Call, &request, NOTHING, CLOSE_TIMEOUT);
                if calling.await.is_ok() {
                    return;
                }
            }
            if Instant::now() >= deadline {
                return;
            }
            tokio::time::sleep(PAUSE * 20).await;
        }
    }
}

/// A refusal on its way to a front.
pub(crate) fn to_remote(refusal: Refusal) -> RemoteError {
    match refusal {
        Refusal::NotHere => RemoteError::new(RemoteCode::Unavailable, "the service is not here"),
        Refusal::Final(error) => {
            RemoteError::new(RemoteCode::Conflict, error.to_string()).with_detail(&error)
        }
    }
}

fn refusal_of(error: &RemoteError) -> Refusal {
    error.detail::<UpstreamError>().map_or(Refusal::NotHere, Refusal::Final)
}
