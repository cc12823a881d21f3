//! The stream of a body's frames.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use s3s::{S3ErrorCode, S3Result, StdError};
use tokio::time::{Instant, Sleep};

use super::checks::BodyChecks;
use super::framing::Framing;
use super::{Fault, FaultCell};
use crate::admission::Ticket;
use crate::config::Config;
use crate::meters::RatePause;
use crate::traffic::Traffic;

/// How much of a refused body is still read, so that the client gets to see the answer: a
/// connection closed with unread bytes is reset, and the answer lost with it.
pub(crate) const LINGER_BYTES_MAX: u64 = 4 << 20;
/// How long that is done.
pub(crate) const LINGER: Duration = Duration::from_secs(2);

/// A request's body: hyper's, with limits.
pub(crate) struct RequestBody {
    /// `None` once it failed.
    inner: Option<Incoming>,
    fault: FaultCell,
    framing: Option<Framing>,
    checks: Option<BodyChecks>,
    /// Frames made by the framing and not passed on yet.
    ready: VecDeque<Bytes>,
    ticket: Ticket,
    /// The wait for memory, if those frames could not be charged at once.
    charging: Option<BoxFuture<'static, S3Result<()>>>,
    rate_pause: RatePause,
    traffic: Arc<Traffic>,
    idle_timer: IdleTimer,
    /// The client sends nothing before it has seen that we read.
    expects_continue: bool,
}

impl RequestBody {
    pub(crate) fn new(
        inner: Incoming,
        config: &Config,
        fault: FaultCell,
        framing: Option<Framing>,
        checks: Option<BodyChecks>,
        expects_continue: bool,
        ticket: Ticket,
    ) -> Self {
        Self {
            inner: Some(inner),
            fault,
            framing,
            checks,
            ready: VecDeque::new(),
            ticket,
            charging: None,
            rate_pause: RatePause::default(),
            traffic: Arc::clone(&config.traffic),
            idle_timer: IdleTimer::new(config),
            expects_continue,
        }
    }

    fn fail(&mut self, fault: Fault) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        self.fault.record(&fault);
        self.inner = None;
        self.ready.clear();
        self.charging = None;
        Poll::Ready(Some(Err(Box::new(fault))))
    }

    fn accept(&mut self, bytes: Bytes) -> Result<(), Fault> {
        self.rate_pause.begin(self.ticket.count_received(bytes.len() as u64));
        self.traffic.received_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        if let Some(checks) = &mut self.checks {
            checks.update(&bytes);
        }
        let mut data_bytes = bytes.len();
        if let Some(framing) = &mut self.framing {
            framing.push(bytes, &mut self.ready)?;
            data_bytes = framing.take_data_bytes();
        } else if !bytes.is_empty() {
            self.ready.push_back(bytes);
        }
        if data_bytes > 0 {
            self.charging = self.ticket.charge(data_bytes);
        }
        if self.inner.as_ref().is_some_and(Body::is_end_stream) {
            self.finish()?;
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), Fault> {
        if let Some(framing) = &self.framing {
            framing.finish()?;
        }
        self.checks.as_mut().map_or(Ok(()), BodyChecks::finish)
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        loop {
            if let Some(charging) = &mut self.charging {
                let charged = ready!(charging.as_mut().poll(context));
                self.charging = None;
                if let Err(error) = charged {
                    return self.fail(error.into());
                }
            }
            if let Some(bytes) = self.ready.pop_front() {
                return Poll::Ready(Some(Ok(Frame::data(bytes))));
            }
            if !self.is_end_stream() && self.rate_pause.poll_over(context).is_pending() {
                self.ticket.pause();
                return Poll::Pending;
            }
            let Some(inner) = &mut self.inner else { return Poll::Ready(None) };
            let frame = match Pin::new(inner).poll_frame(context) {
                Poll::Ready(frame) => frame,
                Poll::Pending => {
                    // A slow client must not keep a place among the requests at work.
                    self.ticket.pause();
                    let received = self.ticket.received_bytes();
                    if self.idle_timer.poll_lost(received, context).is_pending() {
                        return Poll::Pending;
                    }
                    return self.fail(Fault::new(
                        S3ErrorCode::RequestTimeout,
                        "the body arrives too slowly; the connection was given up",
                    ));
                }
            };
            self.idle_timer.stop();
            let outcome = match frame {
                None => self.finish().map(|()| true),
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(bytes) => self.accept(bytes).map(|()| false),
                    Err(_trailers) => Ok(false),
                },
                Some(Err(error)) => {
                    self.inner = None;
                    return Poll::Ready(Some(Err(Box::new(error))));
                }
            };
            match outcome {
                Ok(true) => return Poll::Ready(None),
                Ok(false) => {}
                Err(fault) => return self.fail(fault),
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.ready.is_empty() && self.inner.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        match (&self.framing, &self.inner) {
            (None, Some(inner)) if self.ready.is_empty() => inner.size_hint(),
            _ => SizeHint::default(),
        }
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        let Some(inner) = self.inner.take() else { return };
        let is_silent = self.expects_continue && self.ticket.received_bytes() == 0;
        if inner.is_end_stream() || is_silent {
            return;
        }
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(tokio::time::timeout(LINGER, drain(inner)));
        }
    }
}

async fn drain(mut body: Incoming) {
    let mut left = LINGER_BYTES_MAX;
    while left > 0 {
        let frame = std::future::poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await;
        let Some(Ok(frame)) = frame else { return };
        left = left.saturating_sub(frame.data_ref().map_or(0, |data| data.len() as u64));
    }
}

/// How long a client may still let us wait.
struct IdleTimer {
    idle: Duration,
    grace: Duration,
    bytes_per_second_min: u64,
    /// Time spent waiting for the client in earlier waits.
    waited: Duration,
    waiting: Option<(Instant, Pin<Box<Sleep>>)>,
}

impl IdleTimer {
    fn new(config: &Config) -> Self {
        Self {
            idle: config.body_idle_timeout,
            grace: config.body_grace,
            bytes_per_second_min: config.body_bytes_per_second_min.max(1),
            waited: Duration::ZERO,
            waiting: None,
        }
    }

    /// Ready when the present wait has become too long.
    fn poll_lost(&mut self, received: u64, context: &mut Context<'_>) -> Poll<()> {
        let earned = Duration::from_secs(received / self.bytes_per_second_min);
        let total = (self.grace + earned).saturating_sub(self.waited);
        let limit = self.idle.min(total);
        let (_, timer) = self.waiting.get_or_insert_with(|| {
            let now = Instant::now();
            (now, Box::pin(tokio::time::sleep_until(now + limit)))
        });
        timer.as_mut().poll(context)
    }

    fn stop(&mut self) {
        if let Some((since, _)) = self.waiting.take() {
            self.waited += since.elapsed();
        }
    }
}
