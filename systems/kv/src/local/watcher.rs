//! A watcher on a node that hosts the group.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};

use async_trait::async_trait;
use onefold_kv_core::store::question::{History, Question};
use onefold_kv_core::watch::{WatchCursor, WatchUpdate};
use onefold_replica::{Consistency, Group, Leadership, ReadError};
use onefold_types::{Revision, Term};
use onefold_worker::{boxed, try_blocking};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use super::auth::WatchPermit;
use super::errors::from_read;
use super::{Feed, LocalKv, unfinished};
use crate::limits::REQUEST_TIMEOUT;
use crate::{Buffered, Event, EventSink, Header, KvError, WatchBatch, WatchRequest, Watcher};

/// [`WatchCursor`], and the waiting for news and for history.
pub(super) struct LocalWatcher {
    group: Group,
    leadership: watch::Receiver<Leadership>,
    /// As that was seen last: looking takes a lock that all watchers share.
    term: Term,
    watching: WatchCursor<Feed>,
    /// Bounds the looks into history at once, over all watchers.
    history_looks: Arc<Semaphore>,
    permit: WatchPermit,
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
        let watching = WatchCursor::new(feed, request, bytes_max);
        let (mut leadership, history_looks) = (group.leadership(), kv.inner.history_looks.clone());
        let term = leadership.borrow_and_update().term;
        Ok(Self { group, leadership, term, watching, history_looks, permit })
    }

    /// What there is to say now, with or without events.
    pub(super) fn batch(&self, events: Vec<Event>) -> WatchBatch {
        let next_revision = self.next_revision();
        let compacted = self.watching.compacted();
        let mut header = self.header();
        if let Some(last) = events.last() {
            // History has a revision a moment before the hub has.
            header.revision = header.revision.max(last.kv.mod_revision);
        }
        WatchBatch { header, events, next_revision, compacted }
    }

    /// Events, perhaps none, or the question that history has to answer.
    fn poll_events(&self, context: &Context<'_>) -> Poll<Result<Vec<Event>, History>> {
        match self.watching.look(context.waker()) {
            WatchUpdate::None => Poll::Pending,
            WatchUpdate::Replaced => Poll::Ready(Ok(Vec::new())),
            WatchUpdate::Fresh(fresh) => Poll::Ready(Ok(fresh.events().map(Event::from).collect())),
            WatchUpdate::History(query) => Poll::Ready(Err(query)),
        }
    }

    async fn read_history(&mut self, query: History) -> Result<Vec<Event>, KvError> {
        let (turns, group) = (self.history_looks.clone(), self.group.clone());
        // In a task, which ends with this future: a caller that stops polling must not keep a turn from others.
        let mut task = JoinSet::new();
        task.spawn(boxed(async move {
            let turn = turns.acquire_owned().await.expect("the semaphore is never closed");
            let view = group.read(Consistency::Local, REQUEST_TIMEOUT).await.map_err(from_read)?;
            try_blocking(unfinished, move || {
                let _turn = turn;
                query.ask(&view)
            })
            .await
        }));
        let found = task.join_next().await.expect("there is one").map_err(unfinished)?;
        self.watching.history_read(found)
    }

    fn deliver(&mut self, events: Vec<Event>) -> Result<WatchBatch, KvError> {
        self.permit.check()?;
        Ok(self.batch(events))
    }
}

#[async_trait]
impl Watcher for LocalWatcher {
    async fn next(&mut self) -> Result<WatchBatch, KvError> {
        loop {
            let events = match poll_fn(|context| self.poll_events(context)).await {
                Ok(events) => events,
                Err(query) => self.read_history(query).await?,
            };
            if !events.is_empty() || self.watching.compacted().is_some() {
                return self.deliver(events);
            }
        }
    }

    async fn catch_up(&mut self) -> Result<WatchBatch, KvError> {
        let events = match poll_fn(|context| Poll::Ready(self.poll_events(context))).await {
            Poll::Pending => Vec::new(),
            Poll::Ready(Ok(events)) => events,
            Poll::Ready(Err(query)) => self.read_history(query).await?,
        };
        self.deliver(events)
    }

    fn poll_buffered(
        &mut self,
        context: &mut Context<'_>,
        sink: &mut EventSink<'_>,
    ) -> Poll<Result<Buffered, KvError>> {
        let fresh = loop {
            match self.watching.look(context.waker()) {
                WatchUpdate::None => return Poll::Pending,
                WatchUpdate::Fresh(fresh) if fresh.events().next().is_none() => {}
                WatchUpdate::Fresh(fresh) => break fresh,
                WatchUpdate::History(_) | WatchUpdate::Replaced => {
                    return Poll::Ready(Ok(Buffered::Behind));
                }
            }
        };
        self.permit.check()?;
        if self.leadership.has_changed().is_ok_and(|has| has) {
            self.term = self.leadership.borrow_and_update().term;
        }
        sink(Header { revision: fresh.current, raft_term: self.term }, &mut fresh.events());
        Poll::Ready(Ok(Buffered::Delivered))
    }

    fn next_revision(&self) -> Revision {
        self.watching.next_revision()
    }

    fn header(&self) -> Header {
        let revision = self.watching.current();
        Header { revision, raft_term: self.leadership.borrow().term }
    }
}
