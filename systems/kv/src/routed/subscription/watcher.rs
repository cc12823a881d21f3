//! A watcher that a subscription feeds.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use async_trait::async_trait;
use onefold_kv_core::watch::{Admission, Need, RelayedWatch, Step};
use onefold_types::Revision;
use tokio::time::{Instant, timeout, timeout_at};

use super::Subscription;
use super::calls::AdmissionRequest;
use crate::limits::WATCH_WAIT_MAX;
use crate::{
    Buffered, Caller, Event, EventSink, Header, KvError, WatchBatch, WatchPoll, WatchRequest,
    Watcher,
};

/// Bytes of events after which a batch begins no further revision, as at a replica.
const BATCH_BYTES: usize = 64 << 10;

/// How long a poll whose wait is over may take to learn how far there was no event.
const POLL_END_TIMEOUT: Duration = Duration::from_secs(1);

/// [`RelayedWatch`], and the waiting for news and for holders.
pub(crate) struct SubscribedWatcher {
    subscription: Arc<Subscription>,
    watch: RelayedWatch,
    /// One who was [let in](Caller::let_in).
    caller: Caller,
}

/// What a look at the relay has brought.
enum News {
    /// Perhaps without events.
    Batch(WatchBatch),
    Need(Need),
}

impl SubscribedWatcher {
    /// Begins a watch for a client of a node whose clients know of the revision `seen`.
    pub(crate) async fn start(
        subscription: Arc<Subscription>,
        caller: Caller,
        request: WatchRequest,
        seen: Revision,
    ) -> Result<Self, KvError> {
        Self::admitted(subscription, caller, request, seen, BATCH_BYTES).await
    }

    /// Goes on with a watch that has begun elsewhere on this node, in the history that has this count of loads if
    /// that is known. That takes no call.
    pub(crate) fn resume(
        subscription: Arc<Subscription>,
        caller: &Caller,
        request: WatchRequest,
        loads: Option<u64>,
    ) -> Self {
        let mut watcher = Self::new(subscription, caller, request, None, BATCH_BYTES);
        if let Some(loads) = loads {
            watcher.subscription.relay.lock().check_resumed(&mut watcher.watch, loads);
        }
        watcher
    }

    /// Answers a long poll with a watch of its own.
    pub(crate) async fn answer_poll(
        subscription: Arc<Subscription>,
        caller: Caller,
        poll: WatchPoll,
        seen: Revision,
    ) -> Result<WatchBatch, KvError> {
        let until = Instant::now() + poll.wait.min(WATCH_WAIT_MAX);
        let mut watcher =
            Self::admitted(subscription, caller, poll.watch, seen, poll.bytes_max).await?;
        if let Ok(batch) = timeout_at(until, watcher.next()).await {
            return batch;
        }
        let caught_up = timeout(POLL_END_TIMEOUT, watcher.catch_up()).await;
        caught_up.unwrap_or_else(|_| Ok(watcher.batch(Vec::new(), None)))
    }

    async fn admitted(
        subscription: Arc<Subscription>,
        caller: Caller,
        request: WatchRequest,
        seen: Revision,
        bytes_max: usize,
    ) -> Result<Self, KvError> {
        request.check()?;
        let known = subscription.relay.lock().header().revision;
        let asked = AdmissionRequest {
            caller: caller.clone(),
            watch: request.clone(),
            seen: seen.max(known),
            auth_min: None,
        };
        let admission = Box::pin(subscription.clone().admit(asked)).await?;
        subscription.relay.lock().check_admission(&admission, known)?;
        Ok(Self::new(subscription, &caller, request, Some(admission), bytes_max))
    }

    fn new(
        subscription: Arc<Subscription>,
        caller: &Caller,
        request: WatchRequest,
        admission: Option<Admission>,
        bytes_max: usize,
    ) -> Self {
        let mut relay = subscription.relay.lock();
        let watch = relay.watch(request, caller, admission, bytes_max);
        let is_hurried = relay.is_hurried();
        drop(relay);
        if is_hurried {
            subscription.hurried.notify_one();
        }
        Self { subscription, watch, caller: caller.let_in() }
    }

    fn batch(&self, events: Vec<Event>, compacted: Option<Revision>) -> WatchBatch {
        let relay = self.subscription.relay.lock();
        let next_revision = relay.next_revision(&self.watch);
        WatchBatch { header: relay.header(), events, next_revision, compacted }
    }

    fn poll_news(&mut self, wake: &Waker) -> Poll<Result<News, KvError>> {
        let step = self.subscription.relay.lock().step(&mut self.watch, wake)?;
        let mut compacted = None;
        let events = match step {
            Step::Nothing => return Poll::Pending,
            Step::Need(need) => return Poll::Ready(Ok(News::Need(need))),
            Step::Fresh(fresh) => fresh.events().map(Event::from).collect(),
            Step::Read(events) => events,
            Step::Compacted(oldest) => {
                compacted = Some(oldest);
                Vec::new()
            }
        };
        Poll::Ready(Ok(News::Batch(self.batch(events, compacted))))
    }

    /// Changes nothing until a holder has answered, so the future may be dropped.
    async fn ask_holder(&mut self, need: Need) -> Result<(), KvError> {
        let subscription = self.subscription.clone();
        match need {
            Need::Permission(stamp) => {
                let asked = AdmissionRequest {
                    caller: self.caller.clone(),
                    watch: self.watch.request().clone(),
                    seen: Revision::ZERO,
                    auth_min: Some(stamp),
                };
                subscription.admit(asked).await?;
                self.watch.permit(stamp);
            }
            Need::History(from) => {
                let empty = subscription.relay.lock().backlog(&self.watch, from);
                let backlog = subscription.read(empty).await?;
                self.watch.set_backlog(backlog);
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Watcher for SubscribedWatcher {
    async fn next(&mut self) -> Result<WatchBatch, KvError> {
        loop {
            let news = poll_fn(|context| self.poll_news(context.waker())).await?;
            match news {
                News::Batch(batch) if batch.events.is_empty() && batch.compacted.is_none() => {}
                News::Batch(batch) => return Ok(batch),
                News::Need(need) => Box::pin(self.ask_holder(need)).await?,
            }
        }
    }

    async fn catch_up(&mut self) -> Result<WatchBatch, KvError> {
        let mut has_asked = false;
        loop {
            let news = poll_fn(|context| Poll::Ready(self.poll_news(context.waker()))).await;
            match news {
                Poll::Ready(Err(error)) => return Err(error),
                Poll::Ready(Ok(News::Batch(batch))) => return Ok(batch),
                Poll::Ready(Ok(News::Need(need))) => Box::pin(self.ask_holder(need)).await?,
                Poll::Pending if has_asked => return Ok(self.batch(Vec::new(), None)),
                // Revisions without events for any watch here are told only once a second.
                Poll::Pending => self.subscription.refresh().await,
            }
            has_asked = true;
        }
    }

    fn poll_buffered(
        &mut self,
        context: &mut Context<'_>,
        sink: &mut EventSink<'_>,
    ) -> Poll<Result<Buffered, KvError>> {
        while !self.watch.has_backlog() {
            let mut relay = self.subscription.relay.lock();
            let raft_term = relay.header().raft_term;
            let step = relay.step(&mut self.watch, context.waker())?;
            drop(relay);
            match step {
                Step::Nothing => return Poll::Pending,
                Step::Fresh(fresh) if fresh.events().next().is_none() => {}
                Step::Fresh(fresh) => {
                    sink(Header { revision: fresh.current, raft_term }, &mut fresh.events());
                    return Poll::Ready(Ok(Buffered::Delivered));
                }
                Step::Compacted(_) | Step::Need(_) => break,
                Step::Read(_) => unreachable!("it has no backlog"),
            }
        }
        Poll::Ready(Ok(Buffered::Behind))
    }

    fn next_revision(&self) -> Revision {
        self.subscription.relay.lock().next_revision(&self.watch)
    }

    fn header(&self) -> Header {
        self.subscription.relay.lock().header()
    }
}

impl Drop for SubscribedWatcher {
    fn drop(&mut self) {
        self.subscription.relay.lock().unwatch(&self.watch);
    }
}
