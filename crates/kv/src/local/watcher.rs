//! A watcher on a node that hosts the group.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Wake};

use async_trait::async_trait;
use futures::task::AtomicWaker;
use onefold_kv_core::store::question::{History, Question};
use onefold_kv_core::watch::{News, Watching};
use onefold_replica::{Consistency, Group, Leadership, ReadError};
use onefold_types::Revision;
use tokio::sync::{Semaphore, watch};

use super::auth::WatchPermit;
use super::errors::from_read;
use super::{Feed, LocalKv, blocking};
use crate::limits::REQUEST_TIMEOUT;
use crate::{Event, Header, KvError, WatchBatch, WatchRequest, Watcher};

/// [`Watching`], and the waiting for news and for history.
pub(super) struct LocalWatcher {
    group: Group,
    leadership: watch::Receiver<Leadership>,
    watching: Watching<Feed>,
    bell: Arc<Bell>,
    /// Bounds the looks into history at once, over all watchers.
    history_looks: Arc<Semaphore>,
    permit: WatchPermit,
}

/// How the hub wakes a watcher.
#[derive(Default)]
struct Bell(AtomicWaker);

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.wake();
    }
}

impl LocalWatcher {
    pub(super) async fn start(
        kv: &LocalKv,
        request: WatchRequest,
        bytes_max: usize,
    ) -> Result<Self, KvError> {
        kv.catch_up().await;
        request.check()?;
        let group = kv.inner.group.clone();
        if group.status().is_state_lost {
            return Err(from_read(ReadError::StateLost { group: group.id() }));
        }
        let mut permit = kv.watch_permit(request.span());
        permit.check()?;
        let feed = Feed { shared: kv.inner.shared.clone() };
        let bell = Arc::new(Bell::default());
        let watching = Watching::new(feed, request, bytes_max, bell.clone().into());
        let (leadership, history_looks) = (group.leadership(), kv.inner.history_looks.clone());
        Ok(Self { group, leadership, watching, bell, history_looks, permit })
    }

    /// What there is to say now, with or without events.
    pub(super) fn batch(&self, events: Vec<Event>) -> WatchBatch {
        let next_revision = self.next_revision();
        let compacted = self.watching.compacted();
        WatchBatch { header: self.header(), events, next_revision, compacted }
    }

    /// Events, at least one, or the question that history has to answer.
    fn poll_news(&self, context: &mut Context<'_>) -> Poll<Result<Vec<Event>, History>> {
        self.bell.0.register(context.waker());
        loop {
            match self.watching.look() {
                News::None => return Poll::Pending,
                News::Events(events) if events.is_empty() => {}
                News::Events(events) => return Poll::Ready(Ok(events)),
                News::History(query) => return Poll::Ready(Err(query)),
            }
        }
    }

    fn tell(&mut self, events: Vec<Event>) -> Result<WatchBatch, KvError> {
        self.permit.check()?;
        Ok(self.batch(events))
    }

    async fn look_back(&mut self, query: History) -> Result<Vec<Event>, KvError> {
        let _permit = self.history_looks.acquire().await.expect("the semaphore is never closed");
        let view = self.group.read(Consistency::Local, REQUEST_TIMEOUT).await;
        let view = view.map_err(from_read)?;
        let found = blocking(move || query.ask(&view)).await;
        self.watching.looked_back(found)
    }
}

#[async_trait]
impl Watcher for LocalWatcher {
    async fn next(&mut self) -> Result<WatchBatch, KvError> {
        loop {
            let events = match poll_fn(|context| self.poll_news(context)).await {
                Ok(events) => events,
                Err(query) => self.look_back(query).await?,
            };
            if !events.is_empty() || self.watching.compacted().is_some() {
                return self.tell(events);
            }
        }
    }

    fn poll_at_hand(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<WatchBatch, KvError>>> {
        self.poll_news(context).map(|news| news.ok().map(|events| self.tell(events)))
    }

    fn next_revision(&self) -> Revision {
        self.watching.next_revision()
    }

    fn header(&self) -> Header {
        let revision = self.watching.current();
        Header { revision, raft_term: self.leadership.borrow().term }
    }
}
