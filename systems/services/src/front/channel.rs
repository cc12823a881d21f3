//! A front's end of a channel: it numbers the messages, and counts what each side owes the other.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use onefold_pair::limits::INPUT_WINDOW_BYTES;
use onefold_pair::{ChannelId, ChannelKind, Frame, Inbound, Reply};
use onefold_types::retry::RetryPolicy;
use tokio::time::{Instant, sleep, timeout};

use super::Limits;
use super::route::Route;
use crate::upstream::{RequestId, UpstreamError};

/// What an exchange brings.
pub(super) type Answer = Result<Vec<(u64, Reply)>, UpstreamError>;

pub(super) struct Channel {
    pub(super) route: Arc<Route>,
    pub(super) kind: ChannelKind,
    id: ChannelId,
    /// Messages that the service was given.
    pub(super) sent: u64,
    /// Replies that came.
    pub(super) received: u64,
    /// Bytes of replies that the service keeps, since it has not heard that they are here.
    pub(super) kept_bytes: usize,
    /// Bytes that a process was sent, and has given no credit for.
    unread_bytes: usize,
}

impl Channel {
    pub(super) fn new(route: Arc<Route>, kind: ChannelKind) -> Self {
        let front = &route.front.shared;
        let number = front.channels.fetch_add(1, Ordering::Relaxed) + 1;
        let id = ChannelId { front: front.id, number };
        Self { route, kind, id, sent: 0, received: 0, kept_bytes: 0, unread_bytes: 0 }
    }

    /// A mere question for replies behind those that are here.
    pub(super) fn question(&self) -> Inbound {
        let Self { id: channel, kind, received, .. } = *self;
        Inbound { channel, kind, sequence: 0, received, key: None, bytes: Bytes::new() }
    }

    /// The next message. Each one, even without bytes, lets the service forget the replies that are here.
    pub(super) fn message(&mut self, bytes: Bytes) -> Inbound {
        self.sent += 1;
        self.kept_bytes = 0;
        Inbound { sequence: self.sent, bytes, ..self.question() }
    }

    /// The next message to a process.
    pub(super) fn frame(&mut self, frame: &Frame) -> Inbound {
        match frame {
            Frame::Data(bytes) => self.unread_bytes += Frame::cost(bytes),
            Frame::Head(_) => self.unread_bytes = 0,
            _ => {}
        }
        self.message(frame.encode())
    }

    /// The id of the request that the last reply belongs to.
    pub(super) fn request_id(&self) -> RequestId {
        RequestId { channel: self.id, reply: self.received }
    }

    /// Whether a process may be sent more data.
    pub(super) fn has_credit(&self) -> bool {
        self.unread_bytes < INPUT_WINDOW_BYTES
    }

    /// Counts a reply. False if it came before.
    pub(super) fn accept(&mut self, number: u64, reply: &Reply) -> Result<bool, UpstreamError> {
        if number <= self.received {
            return Ok(false);
        }
        if number > self.received + 1 {
            return Err(UpstreamError::Broken);
        }
        self.received = number;
        self.kept_bytes += match self.kind.process() {
            Some(_) => Frame::cost(reply.payload()),
            None => reply.payload().len(),
        };
        if let Reply::Credit(bytes) = reply {
            self.unread_bytes = self.unread_bytes.saturating_sub(*bytes);
        }
        Ok(true)
    }

    /// Closes a channel without an open request while its connection goes on. One service must not hold up the
    /// requests to another, so this is a task, which counts as a connection.
    pub(super) fn close_idle(self) {
        let place = self.route.connections.hold(1);
        onefold_worker::spawn(async move {
            self.close().await;
            drop(place);
        });
    }

    /// Tells the service that the client is gone, if it ever heard of it.
    pub(super) async fn close(mut self) {
        if self.sent == 0 {
            return;
        }
        let route = Arc::clone(&self.route);
        let is_told = if self.kind.process().is_some() {
            // A process may serve nobody else until it knows, so this has to outlast a failover.
            let last = self.frame(&Frame::Close);
            let telling = persist(&route, last, Limits::CLOSE_TIME, Limits::PROCESS_CLOSE_TIME);
            matches!(route.closed.run_until_cancelled(telling).await, Some(Ok(_)))
        } else {
            timeout(Limits::CLOSE_TIME, route.upstream.close(self.id)).await.is_ok()
        };
        if !is_told {
            tracing::debug!(channel = ?self.id, "a service was not told in time that a client is gone");
        }
    }
}

/// Repeats an exchange for as long as `patience` while the service is overloaded or has no primary. A message
/// keeps its number, so it is handled once.
pub(super) async fn persist(
    route: &Route,
    inbound: Inbound,
    wait: Duration,
    patience: Duration,
) -> Answer {
    let until = Instant::now() + patience;
    let mut backoff = RetryPolicy::ELECTION.backoff();
    loop {
        match route.upstream.exchange(inbound.clone(), wait).await {
            Err(error) if error.may_pass() && Instant::now() < until => {}
            answer => return answer,
        }
        sleep(backoff.next_pause()).await;
    }
}
