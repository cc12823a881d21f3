//! The requests of one HTTP connection, and the channel to the service that they name.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{HOST, HeaderValue};
use hyper::{Request, Response, StatusCode};
use onefold_pair::{ChannelKind, Inbound};
use tokio::sync::{Mutex, Notify, OwnedMutexGuard, watch};
use tokio::time::{Instant, sleep};

use super::answer::{self, Body};
use super::handler::{self, HeldChannel};
use super::idempotency::IDEMPOTENCY_KEY;
use super::refusal::Refusal;
use super::request::PendingRequest;
use crate::UpstreamError;
use crate::front::channel::Channel;
use crate::front::hosts::host_of_target;
use crate::front::{Limits, Peer, Protocol, Route, Routes};

/// The requests of one connection, and their answers.
pub(super) struct Session {
    routes: watch::Receiver<Routes>,
    peer: Peer,
    /// That of the last request. Held by whoever sends a message: they go one after the other.
    channel: Arc<Mutex<Option<Channel>>>,
    /// The service may keep an answer that is worth a message.
    has_kept: Notify,
    is_busy: AtomicBool,
}

impl Session {
    pub(super) fn new(routes: watch::Receiver<Routes>, peer: Peer) -> Self {
        let is_busy = AtomicBool::new(false);
        Self { routes, peer, channel: Arc::default(), has_kept: Notify::new(), is_busy }
    }

    /// Tells the service that the client is gone.
    pub(super) async fn end(self) {
        if let Some(channel) = self.channel.lock().await.take() {
            channel.close().await;
        }
    }

    /// Whether a request is being read or answered.
    pub(super) fn is_busy(&self) -> bool {
        // A streamed answer holds the channel until it ends.
        self.is_busy.load(Ordering::Relaxed) || self.channel.try_lock().is_err()
    }

    /// Answers a request. What is known of it at once is taken from it at once: the less the rest has to
    /// carry, the faster it goes.
    pub(super) fn answer(
        &self,
        request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<Body>, Infallible>> {
        self.is_busy.store(true, Ordering::Relaxed);
        let routed = self.route(request);
        async move {
            let answered = match routed {
                Ok((route, request)) => self.ask(route, request).await,
                Err(refusal) => Err(refusal),
            };
            self.is_busy.store(false, Ordering::Relaxed);
            Ok(answered.unwrap_or_else(Refusal::into_response))
        }
    }

    fn route(
        &self,
        mut request: Request<Incoming>,
    ) -> Result<(Arc<Route>, PendingRequest), Refusal> {
        settle_host(&mut request)?;
        let host = request.headers().get(HOST).map(HeaderValue::as_bytes);
        let Some(route) = self.routes.borrow().find(host) else {
            let reason = "no service on this port has that host name; check the Host header";
            return Err(Refusal::new(StatusCode::NOT_FOUND, reason));
        };
        if route.protocol() == Protocol::Tcp {
            let reason = "this service needs a connection of its own; connect again";
            return Err(Refusal::new(StatusCode::MISDIRECTED_REQUEST, reason));
        }
        let has_key = request.headers().contains_key(IDEMPOTENCY_KEY);
        let host_name =
            self.routes.borrow().host_name(host.filter(|_| has_key)).unwrap_or_default();
        let request = PendingRequest::new(request, &route, &host_name, self.peer)?;
        Ok((route, request))
    }

    async fn ask(
        &self,
        route: Arc<Route>,
        request: PendingRequest,
    ) -> Result<Response<Body>, Refusal> {
        let mut channel = self.channel_to(route, request.kind).await;
        if request.kind == ChannelKind::Handler {
            self.has_kept.notify_one();
            // In a box, so that other requests do not carry the room for it.
            return Box::pin(handler::ask(channel, request)).await;
        }
        let answered = ask_as_event(&mut channel, request).await;
        if channel.kept_bytes > Limits::KEPT_BYTES_SMALL {
            self.has_kept.notify_one();
        }
        answered
    }

    async fn channel_to(&self, route: Arc<Route>, kind: ChannelKind) -> HeldChannel {
        let mut held = Arc::clone(&self.channel).lock_owned().await;
        let is_other = |last: &mut Channel| !Arc::ptr_eq(&last.route, &route) || last.kind != kind;
        if let Some(other) = held.take_if(is_other) {
            other.close_idle();
        }
        OwnedMutexGuard::map(held, |held| held.get_or_insert_with(|| Channel::new(route, kind)))
    }

    /// Lets the service forget answers that are here. The next request does so, too, but it may be long in
    /// coming. Ends when the service does not take that.
    pub(super) async fn release(&self) -> UpstreamError {
        loop {
            self.has_kept.notified().await;
            let kept_bytes = self.channel.lock().await.as_ref().map_or(0, |last| last.kept_bytes);
            if kept_bytes < Limits::KEPT_BYTES_LARGE {
                sleep(Limits::KEPT_TIME).await;
            }
            if let Some(channel) = &mut *self.channel.lock().await
                && channel.kept_bytes > Limits::KEPT_BYTES_SMALL
            {
                let message = channel.message(Bytes::new());
                let upstream = &channel.route.upstream;
                if let Err(error) = upstream.exchange(message, Limits::QUESTION_WAIT).await {
                    return error;
                }
            }
        }
    }
}

/// Leaves a request with at most one `Host`, which an absolute target overrules (RFC 9112, sections 3.2 and 3.2.2).
/// So a proxy, the front and the program agree on whom it is for.
fn settle_host(request: &mut Request<Incoming>) -> Result<(), Refusal> {
    if request.headers().get_all(HOST).iter().nth(1).is_some() {
        return Err(Refusal::new(StatusCode::BAD_REQUEST, "a request has one Host header"));
    }
    if let Some(host) =
        host_of_target(request.uri()).and_then(|host| HeaderValue::from_str(host).ok())
    {
        request.headers_mut().insert(HOST, host);
    }
    Ok(())
}

/// Asks a program that is written for events: one message, and one reply.
async fn ask_as_event(
    channel: &mut Channel,
    mut request: PendingRequest,
) -> Result<Response<Body>, Refusal> {
    let text = request.text(&channel.route).await?;
    let answer_time = channel.route.limits().answer_time;
    let until = Instant::now() + answer_time;
    let key = request.key(&text, &channel.route).await;
    let message = Inbound { key, ..channel.message(text) };
    let wait = answer_time.min(Limits::QUESTION_WAIT);
    let replies = channel.route.upstream.exchange(message, wait).await;
    let mut replies = replies.inspect_err(|error| channel.route.learn_from(error))?;
    loop {
        for (number, reply) in replies {
            if channel.accept(number, &reply)? {
                return answer::whole(reply, request.is_head, channel);
            }
        }
        // The program took it and answers later.
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(Refusal::unanswered(answer_time));
        }
        let wait = left.min(Limits::QUESTION_WAIT);
        replies = channel.route.upstream.exchange(channel.question(), wait).await?;
        if replies.is_empty() {
            sleep(Limits::QUESTION_PAUSE).await;
        }
    }
}
