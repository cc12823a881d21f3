//! The channel of one HTTP connection.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::{Method, Request, Response, StatusCode};
use onefold_pair::{ChannelId, ChannelKind, Inbound, KEYS_EXHAUSTED, Reply};
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep};

use super::answer;
use super::refusal::Refusal;
use super::request::PendingRequest;
use crate::front::{Limits, Port, poll_message};
use crate::{Upstream, UpstreamError};

/// What the service was given, and what it gave.
#[derive(Default)]
struct Exchanged {
    /// Messages.
    sent: u64,
    /// Replies.
    received: u64,
    /// Bytes of replies that the service keeps, since it has not heard that they are here.
    kept_bytes: usize,
}

/// The requests of one connection, and their answers.
pub(super) struct Session<'a> {
    port: &'a Port,
    upstream: &'a dyn Upstream,
    channel: ChannelId,
    /// Held by whoever sends a message: they go one after the other.
    exchanged: Mutex<Exchanged>,
    /// The service keeps an answer that is worth a message.
    has_kept: Notify,
    is_busy: AtomicBool,
}

impl<'a> Session<'a> {
    pub(super) fn new(port: &'a Port, upstream: &'a dyn Upstream) -> Self {
        Self {
            port,
            upstream,
            channel: port.next_channel(),
            exchanged: Mutex::default(),
            has_kept: Notify::new(),
            is_busy: AtomicBool::new(false),
        }
    }

    /// The channel, if the service heard of it.
    pub(super) fn end(self) -> Option<ChannelId> {
        (self.exchanged.into_inner().sent > 0).then_some(self.channel)
    }

    pub(super) fn request_time(&self) -> Duration {
        self.port.limits().request_time
    }

    /// Whether a request is being read or answered.
    pub(super) fn is_busy(&self) -> bool {
        self.is_busy.load(Ordering::Relaxed)
    }

    /// Answers a request. What is known of it at once is taken from it at once: the less the rest has to
    /// carry, the faster it goes.
    pub(super) fn answer(
        &self,
        request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<Full<Bytes>>, Infallible>> {
        self.is_busy.store(true, Ordering::Relaxed);
        let is_head = request.method() == Method::HEAD;
        let asked = PendingRequest::new(request, self.port);
        async move {
            let answered = match self.ask(asked).await {
                Ok(Reply::Bytes(answer)) => answer::response(answer, is_head, &self.port.bytes),
                Ok(Reply::Failed(reason)) if reason == KEYS_EXHAUSTED => {
                    Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, reason))
                }
                Ok(Reply::Failed(reason)) => {
                    let reason = format!("the service failed at this request: {reason}");
                    Err(Refusal::of_program(StatusCode::INTERNAL_SERVER_ERROR, reason))
                }
                Ok(Reply::End) => {
                    let reason = "the service closed the connection instead of answering";
                    Err(Refusal::new(StatusCode::BAD_GATEWAY, reason))
                }
                Err(refusal) => Err(refusal),
            };
            self.is_busy.store(false, Ordering::Relaxed);
            Ok(answered.unwrap_or_else(Refusal::into_response))
        }
    }

    async fn ask(&self, asked: Result<PendingRequest, Refusal>) -> Result<Reply, Refusal> {
        let mut asked = asked?;
        let text = asked.text(self.port).await?;
        let mut exchanged = self.exchanged.lock().await;
        let received = exchanged.received;
        let answer_time = self.port.limits().answer_time;
        let until = Instant::now() + answer_time;
        let message = self.next_message(&mut exchanged, asked.key.take(), text);
        let wait = answer_time.min(Limits::QUESTION_WAIT);
        let mut replies = self.upstream.exchange(message, wait).await?;
        loop {
            if let Some((number, reply)) = replies.into_iter().find(|(it, _)| *it > received) {
                exchanged.received = number;
                if let Reply::Bytes(bytes) = &reply {
                    exchanged.kept_bytes = bytes.len();
                }
                if exchanged.kept_bytes > Limits::KEPT_BYTES_SMALL {
                    self.has_kept.notify_one();
                }
                return Ok(reply);
            }
            // The program took it and answers later.
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                let seconds = answer_time.as_secs();
                let reason = format!("the service has not answered within {seconds} s");
                return Err(Refusal::new(StatusCode::GATEWAY_TIMEOUT, reason));
            }
            let question = poll_message(self.channel, ChannelKind::Requests, received);
            replies = self.upstream.exchange(question, left.min(Limits::QUESTION_WAIT)).await?;
            if replies.is_empty() {
                sleep(Limits::QUESTION_PAUSE).await;
            }
        }
    }

    /// Lets the service forget answers that are here. The next request does so, too, but it may be long in
    /// coming. Ends when the service does not take that.
    pub(super) async fn release(&self) -> UpstreamError {
        loop {
            self.has_kept.notified().await;
            if self.exchanged.lock().await.kept_bytes < Limits::KEPT_BYTES_LARGE {
                sleep(Limits::KEPT_TIME).await;
            }
            let mut exchanged = self.exchanged.lock().await;
            if exchanged.kept_bytes > Limits::KEPT_BYTES_SMALL {
                let message = self.next_message(&mut exchanged, None, Bytes::new());
                if let Err(error) = self.upstream.exchange(message, Limits::QUESTION_WAIT).await {
                    return error;
                }
            }
        }
    }

    fn next_message(&self, exchanged: &mut Exchanged, key: Option<Bytes>, bytes: Bytes) -> Inbound {
        exchanged.sent += 1;
        exchanged.kept_bytes = 0;
        Inbound {
            channel: self.channel,
            kind: ChannelKind::Requests,
            sequence: exchanged.sent,
            received: exchanged.received,
            key,
            bytes,
        }
    }
}
