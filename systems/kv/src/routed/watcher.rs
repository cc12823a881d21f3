//! A watcher that outlives the replica which it began with.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use onefold_types::Revision;
use onefold_types::retry::RetryPolicy;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::subscription::{SubscribedWatcher, Subscription};
use super::{Route, RoutedKv};
use crate::{
    Buffered, EventSink, Header, KvError, LocalKv, WatchBatch, WatchPoll, WatchRequest, Watcher,
};

const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

impl RoutedKv {
    pub(super) async fn answer_poll(&self, poll: WatchPoll) -> Result<WatchBatch, KvError> {
        let Some(subscription) = self.subscription() else {
            return self.target().watch_poll(poll).await;
        };
        let seen = self.inner.relay.seen();
        SubscribedWatcher::answer_poll(subscription, self.caller.clone(), poll, seen).await
    }

    fn subscription(&self) -> Option<Arc<Subscription>> {
        self.inner.keyspaces.subscription(self.inner.group, &self.inner.peers)
    }
}

/// Follows a span on the route of the moment.
pub(super) struct RoutedWatcher {
    /// For a caller who was let in.
    kv: RoutedKv,
    request: WatchRequest,
    /// Has seen the route on which `current` began, and no later one.
    route: watch::Receiver<Route>,
    current: Box<dyn Watcher>,
    /// A subscription follows the route by itself, also to a replica that arrives at this node.
    is_subscribed: bool,
    /// The count of loads that names the history which `current` follows, if it reads this node's replica.
    loads: Option<u64>,
}

/// To be asked before a watch begins on the route, so that no load goes unnoticed.
fn loads_on(route: &watch::Receiver<Route>) -> Option<u64> {
    route.borrow().local().map(LocalKv::loads_here)
}

impl RoutedWatcher {
    pub(super) async fn start(kv: &RoutedKv, request: WatchRequest) -> Result<Self, KvError> {
        let route = kv.route();
        let loads = loads_on(&route);
        let subscription = kv.subscription();
        let is_subscribed = subscription.is_some();
        let current: Box<dyn Watcher> = if let Some(subscription) = subscription {
            let caller = kv.caller.clone();
            let seen = kv.inner.relay.seen();
            Box::new(SubscribedWatcher::start(subscription, caller, request.clone(), seen).await?)
        } else {
            kv.target().watch(request.clone()).await?
        };
        Ok(Self {
            kv: kv.for_caller(kv.caller.let_in()),
            request,
            route,
            current,
            is_subscribed,
            loads,
        })
    }

    fn is_stale(&self) -> bool {
        !self.is_subscribed && self.route.has_changed().unwrap_or(false)
    }

    /// Goes on at the next revision with the keyspace's subscription. False if it has none. This waits for nothing, so
    /// that all watches of a replica that leaves are gone from it before their bookmarks grow old.
    fn subscribe(&mut self) -> bool {
        let Some(subscription) = self.kv.subscription() else { return false };
        let from_revision = self.current.next_revision();
        let request = WatchRequest { from_revision, ..self.request.clone() };
        let resumed = SubscribedWatcher::resume(subscription, &self.kv.caller, request, self.loads);
        self.current = Box::new(resumed);
        self.is_subscribed = true;
        true
    }

    /// Goes on at the next revision on the new route, if there is one. Changes nothing until that has
    /// succeeded, so the future may be dropped.
    async fn follow_route(&mut self) -> Result<(), KvError> {
        let until = Instant::now() + RETRY_TIMEOUT;
        let mut backoff = RetryPolicy::REQUEST.backoff();
        while self.is_stale() {
            let (route, from_revision) = (self.kv.route(), self.current.next_revision());
            if self.subscribe() {
                break;
            }
            let request = WatchRequest { from_revision, ..self.request.clone() };
            let loads = loads_on(&route);
            match self.kv.target().watch(request).await {
                Ok(watcher) if self.loads.is_some() && loads_on(&route) > self.loads => {
                    let compacted = watcher.header().revision;
                    return Err(KvError::Compacted { requested: from_revision, compacted });
                }
                Ok(watcher) => {
                    self.route = route;
                    self.current = watcher;
                    self.loads = loads;
                }
                Err(error) if error.is_worth_another_try() && Instant::now() < until => {
                    sleep(backoff.next_pause()).await;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Watcher for RoutedWatcher {
    async fn next(&mut self) -> Result<WatchBatch, KvError> {
        loop {
            self.follow_route().await?;
            if self.is_subscribed {
                return self.current.next().await;
            }
            // The route of a keyspace that is gone changes no more.
            let (mut route, is_routed) = (self.route.clone(), self.route.has_changed().is_ok());
            tokio::select! {
                biased;
                batch = self.current.next() => if batch.is_ok() || !self.is_stale() { return batch },
                Ok(()) = route.changed(), if is_routed => {}
            }
        }
    }

    async fn catch_up(&mut self) -> Result<WatchBatch, KvError> {
        loop {
            self.follow_route().await?;
            let batch = self.current.catch_up().await;
            if batch.is_ok() || !self.is_stale() {
                return batch;
            }
        }
    }

    fn poll_buffered(
        &mut self,
        context: &mut Context<'_>,
        sink: &mut EventSink<'_>,
    ) -> Poll<Result<Buffered, KvError>> {
        // The route is looked at after the waker is with the hub, which wakes all after a change of route.
        match self.current.poll_buffered(context, sink) {
            Poll::Pending if self.is_stale() => {
                if self.subscribe() {
                    return self.current.poll_buffered(context, sink);
                }
                Poll::Ready(Ok(Buffered::Behind))
            }
            Poll::Ready(Ok(Buffered::Delivered)) if self.is_stale() => {
                context.waker().wake_by_ref();
                Poll::Ready(Ok(Buffered::Delivered))
            }
            found => found,
        }
    }

    fn next_revision(&self) -> Revision {
        self.current.next_revision()
    }

    fn header(&self) -> Header {
        self.current.header()
    }
}
