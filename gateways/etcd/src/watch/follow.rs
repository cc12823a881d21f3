//! The watches of one stream, and which of them have an update.
//!
//! An event may be for all of ten thousand watches. So a watch rests without a future, and its watcher is asked
//! when it was woken; only asking the store, or a watcher that polls, takes one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use onefold_kv::{Buffered, Event, EventRef, Header, KvError, WatchBatch, Watcher};
use onefold_types::Revision;
use onefold_types::retry::RetryPolicy;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::sleep;

use crate::wakers::{ItemWaker, WakerSet};

/// Watches of a stream that read history at once, or hold what they have read.
const CATCHING_UP_MAX: usize = 2;

/// The pauses before a replica that lacks the target revision is asked again.
const LAG_RETRIES: RetryPolicy =
    RetryPolicy::doubling(Duration::from_millis(1), Duration::from_millis(100));

/// What a watch has to say.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Update {
    /// Its events were told.
    Delivered,
    /// What it wants is compacted: history begins with this revision.
    Compacted(Revision),
    /// It was awaited, and has told every event up to the target revision.
    Reached,
    /// The store cannot be read.
    Failed(KvError),
}

/// Hears of where the store stands and of the events of one watch, perhaps none.
pub(super) type EventSink<'a, W> =
    dyn FnMut(i64, &mut W, Header, &mut dyn Iterator<Item = EventRef<'_>>) + 'a;

/// Watchers by the id of their watch, each with what the stream knows of that: `W`.
pub(super) struct Watchers<W> {
    watches: BTreeMap<i64, Slot<W>>,
    wakers: WakerSet<i64>,
    catching_up: Arc<Semaphore>,
    target: Target,
    /// How many watches have yet to reach the target.
    awaited: usize,
}

/// The revision up to which awaited watches are to tell their events.
#[derive(Clone, Copy, Default)]
struct Target {
    revision: Revision,
    /// No watch tells anything beyond it.
    is_barrier: bool,
}

struct Slot<W> {
    watch: W,
    waker: ItemWaker<i64>,
    /// One of the two has the watcher.
    resting: Option<Box<dyn Watcher>>,
    waiting: Option<BoxFuture<'static, (Box<dyn Watcher>, WaitResult)>>,
    /// Dropping it ends a wait for new events, which may last for ever.
    interrupt: Option<oneshot::Sender<()>>,
    /// Taken from the watcher and not told yet, such as the part of a batch beyond a barrier.
    undelivered: Option<Box<WatchBatch>>,
    is_awaited: bool,
}

/// What a wait has brought; nothing if it was interrupted.
type WaitResult = Option<Result<WatchBatch, KvError>>;

/// What a watcher has to wait for.
enum Wait {
    /// Its turn to read history.
    History(Arc<Semaphore>),
    /// Its replica to have a revision.
    Revision(Revision),
    /// New events, or an interruption.
    Events(oneshot::Receiver<()>),
}

/// The outcome of one turn of a watch.
struct Step {
    update: Update,
    /// The watcher wakes the task when there is more; otherwise the watch needs another turn.
    will_wake: bool,
}

impl<W> Watchers<W> {
    pub(super) fn new() -> Self {
        Self {
            watches: BTreeMap::new(),
            wakers: WakerSet::new(),
            catching_up: Arc::new(Semaphore::new(CATCHING_UP_MAX)),
            target: Target::default(),
            awaited: 0,
        }
    }

    /// Follows a watcher, which may have to reach the present target like the others.
    pub(super) fn add(&mut self, id: i64, watch: W, watcher: Box<dyn Watcher>, is_awaited: bool) {
        debug_assert!(!self.target.is_barrier, "a new watch may begin beyond the barrier");
        let (waker, resting) = (self.wakers.waker(id), Some(watcher));
        self.wakers.schedule(&waker);
        self.awaited += usize::from(is_awaited);
        let slot = Slot {
            watch,
            waker,
            resting,
            waiting: None,
            interrupt: None,
            undelivered: None,
            is_awaited,
        };
        self.watches.insert(id, slot);
    }

    /// Ends a watcher; it says nothing any more. False if there is none.
    pub(super) fn remove(&mut self, id: i64) -> bool {
        let Some(slot) = self.watches.remove(&id) else { return false };
        self.awaited -= usize::from(slot.is_awaited);
        true
    }

    pub(super) fn get_mut(&mut self, id: i64) -> Option<&mut W> {
        self.watches.get_mut(&id).map(|slot| &mut slot.watch)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &W> {
        self.watches.values().map(|slot| &slot.watch)
    }

    /// Whether every awaited watch has reached the target, or is gone.
    pub(super) fn has_reached(&self) -> bool {
        self.awaited == 0
    }

    /// Has the chosen watches say when they have [reached](News::Reached) a revision.
    pub(super) fn await_revision(
        &mut self,
        revision: Revision,
        mut choose: impl FnMut(&mut W) -> bool,
    ) {
        debug_assert!(self.has_reached(), "there is one target at a time");
        self.target = Target { revision, is_barrier: false };
        for slot in self.watches.values_mut() {
            if choose(&mut slot.watch) {
                (slot.is_awaited, slot.interrupt) = (true, None);
                self.awaited += 1;
                self.wakers.schedule(&slot.waker);
            }
        }
    }

    /// Awaits all watches at a revision, and holds later events back until [`release`](Self::release).
    pub(super) fn hold_at(&mut self, revision: Revision) {
        self.await_revision(revision, |_| true);
        self.target.is_barrier = true;
    }

    /// Lifts the barrier, whether or not all watches have reached it.
    pub(super) fn release(&mut self) {
        (self.target.is_barrier, self.awaited) = (false, 0);
        for slot in self.watches.values_mut() {
            slot.is_awaited = false;
            self.wakers.schedule(&slot.waker);
        }
    }

    /// News of any watch, which is the only one that `tell` hears of; they take turns.
    pub(super) fn poll(
        &mut self,
        context: &Context<'_>,
        sink: &mut EventSink<'_, W>,
    ) -> Poll<(i64, Update)> {
        if let Poll::Ready(update) = self.poll_due(sink) {
            return Poll::Ready(update);
        }
        self.wakers.begin_pass(context);
        self.poll_due(sink)
    }

    fn poll_due(&mut self, sink: &mut EventSink<'_, W>) -> Poll<(i64, Update)> {
        while let Some(id) = self.wakers.next() {
            let Some(slot) = self.watches.get_mut(&id) else { continue };
            let Poll::Ready(turn) = slot.poll(id, self.target, &self.catching_up, sink) else {
                continue;
            };
            if !turn.will_wake {
                self.wakers.schedule(&slot.waker);
            }
            self.awaited -= usize::from(matches!(turn.update, Update::Reached));
            return Poll::Ready((id, turn.update));
        }
        Poll::Pending
    }
}

impl<W> Slot<W> {
    fn poll(
        &mut self,
        id: i64,
        target: Target,
        turns: &Arc<Semaphore>,
        sink: &mut EventSink<'_, W>,
    ) -> Poll<Step> {
        let again = |update| Poll::Ready(Step { update, will_wake: false });
        let context = &mut self.waker.poll_context();
        loop {
            if let Some(waiting) = &mut self.waiting {
                let (watcher, heard) = ready!(waiting.poll_unpin(context));
                (self.resting, self.waiting, self.interrupt) = (Some(watcher), None, None);
                match heard.transpose() {
                    Ok(batch) => self.undelivered = batch.map(Box::new),
                    Err(error) => return again(Update::Failed(error)),
                }
            }
            if let Some(batch) = take_deliverable(&mut self.undelivered, target) {
                sink(id, &mut self.watch, batch.header, &mut batch.events.iter().map(Into::into));
                return again(batch.compacted.map_or(Update::Delivered, Update::Compacted));
            }
            let watcher = self.resting.as_mut().expect("a watcher that does not wait rests");
            if self.is_awaited {
                // What is still untold lies beyond the barrier.
                if self.undelivered.is_some() || watcher.next_revision() > target.revision {
                    self.is_awaited = false;
                    return again(Update::Reached);
                }
            } else if target.is_barrier {
                return Poll::Pending;
            }
            let (watch, undelivered) = (&mut self.watch, &mut self.undelivered);
            let found = watcher.poll_buffered(context, &mut |header, events| {
                if target.is_barrier {
                    let events = events.map(Event::from).collect();
                    *undelivered =
                        Some(Box::new(WatchBatch { header, events, ..Default::default() }));
                } else {
                    sink(id, watch, header, events);
                }
            });
            let wait = match found {
                Poll::Ready(Ok(Buffered::Delivered)) if target.is_barrier => continue,
                Poll::Ready(Ok(Buffered::Delivered)) => {
                    return Poll::Ready(Step {
                        update: Update::Delivered,
                        will_wake: !self.is_awaited,
                    });
                }
                Poll::Ready(Err(error)) => return again(Update::Failed(error)),
                Poll::Ready(Ok(Buffered::Behind)) => Wait::History(turns.clone()),
                _ if self.is_awaited => Wait::Revision(target.revision),
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Ok(_)) => {
                    let (interrupt, interrupted) = oneshot::channel();
                    self.interrupt = Some(interrupt);
                    Wait::Events(interrupted)
                }
            };
            self.waiting = self.resting.take().map(|watcher| wait.run(watcher).boxed());
        }
    }
}

/// Takes what may be told of a batch, if that is anything, and leaves the events beyond a barrier.
fn take_deliverable(
    undelivered: &mut Option<Box<WatchBatch>>,
    target: Target,
) -> Option<WatchBatch> {
    let mut batch = *undelivered.take()?;
    if target.is_barrier {
        let before = batch.events.partition_point(|event| event.kv.mod_revision <= target.revision);
        if before < batch.events.len() {
            let (events, compacted) = (batch.events.split_off(before), batch.compacted.take());
            *undelivered = Some(Box::new(WatchBatch { events, compacted, ..batch }));
        }
        batch.header.revision = batch.header.revision.min(target.revision);
    }
    has_update(&batch).then_some(batch)
}

fn has_update(batch: &WatchBatch) -> bool {
    !batch.events.is_empty() || batch.compacted.is_some()
}

impl Wait {
    /// Waits, and gives the watcher back.
    async fn run(self, mut watcher: Box<dyn Watcher>) -> (Box<dyn Watcher>, WaitResult) {
        let heard = match self {
            Self::History(turns) => {
                let _turn = turns.acquire().await;
                Some(watcher.catch_up().await)
            }
            Self::Revision(revision) => Some(advance(&mut *watcher, revision).await),
            Self::Events(interrupted) => tokio::select! {
                biased;
                batch = watcher.next() => Some(batch),
                _ = interrupted => None,
            },
        };
        (watcher, heard)
    }
}

/// Reads on until there are events or `revision` is passed. It polls, because a revision without events for a
/// watcher does not wake it.
async fn advance(watcher: &mut dyn Watcher, revision: Revision) -> Result<WatchBatch, KvError> {
    let mut backoff = LAG_RETRIES.backoff();
    loop {
        let from = watcher.next_revision();
        let batch = watcher.catch_up().await?;
        let next = watcher.next_revision();
        if has_update(&batch) || next > revision {
            return Ok(batch);
        }
        if next == from {
            sleep(backoff.next_pause()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use onefold_kv::{EventKind, KeyValue};
    use tokio::sync::mpsc;
    use tonic::async_trait;

    use super::*;

    /// Stands for [`News::Reached`] among revisions.
    const REACHED: u64 = 0;

    /// Gives the batches that it is sent, buffered or not: an event for each of their revisions.
    struct Fed {
        batches: mpsc::UnboundedReceiver<Vec<u64>>,
        is_at_hand: bool,
        next: Revision,
    }

    impl Fed {
        fn take(&mut self, revisions: Option<Vec<u64>>) -> WatchBatch {
            let revisions = revisions.expect("the test keeps the sender");
            let revision = Revision(*revisions.last().expect("a batch has events"));
            self.next = revision.next();
            let event = |revision| {
                let kv = KeyValue { mod_revision: Revision(revision), ..KeyValue::default() };
                Event { kind: EventKind::Put, kv, prev_kv: None }
            };
            let events = revisions.into_iter().map(event).collect();
            let header = Header { revision, ..Header::default() };
            WatchBatch { header, events, ..WatchBatch::default() }
        }
    }

    #[async_trait]
    impl Watcher for Fed {
        async fn next(&mut self) -> Result<WatchBatch, KvError> {
            let revisions = self.batches.recv().await;
            Ok(self.take(revisions))
        }

        fn poll_buffered(
            &mut self,
            context: &mut Context<'_>,
            sink: &mut onefold_kv::EventSink<'_>,
        ) -> Poll<Result<Buffered, KvError>> {
            if self.is_at_hand {
                let revisions = ready!(self.batches.poll_recv(context));
                let batch = self.take(revisions);
                sink(batch.header, &mut batch.events.iter().map(Into::into));
                context.waker().wake_by_ref();
            }
            Poll::Ready(Ok(if self.is_at_hand {
                Buffered::Delivered
            } else {
                Buffered::Unsupported
            }))
        }

        fn next_revision(&self) -> Revision {
            self.next
        }

        fn header(&self) -> Header {
            Header::default()
        }
    }

    type Feeder = mpsc::UnboundedSender<Vec<u64>>;

    fn add(watchers: &mut Watchers<()>, id: i64, is_at_hand: bool) -> Feeder {
        let (sender, batches) = mpsc::unbounded_channel();
        watchers.add(id, (), Box::new(Fed { batches, is_at_hand, next: Revision(1) }), false);
        sender
    }

    /// Ids with the revisions of their events, until no watch has more.
    fn all_news(watchers: &mut Watchers<()>) -> Vec<(i64, u64)> {
        let (context, mut all) = (Context::from_waker(Waker::noop()), Vec::new());
        loop {
            let update = watchers.poll(&context, &mut |id, (), header, events| {
                all.extend(events.map(|event| (id, event.kv.mod_revision.get())));
                assert_eq!(all.last(), Some(&(id, header.revision.get())));
            });
            match update {
                Poll::Pending => return all,
                Poll::Ready((id, Update::Reached)) => all.push((id, REACHED)),
                Poll::Ready((_, update)) => assert_eq!(update, Update::Delivered),
            }
        }
    }

    #[test]
    fn watches_take_turns_and_reach_a_revision_once_after_its_events() {
        let mut watchers = Watchers::new();
        let feeders = [add(&mut watchers, 1, true), add(&mut watchers, 2, false)];
        assert_eq!(all_news(&mut watchers), []);
        for revision in [7, 8] {
            feeders.iter().for_each(|feeder| feeder.send(vec![revision]).unwrap());
        }
        watchers.await_revision(Revision(8), |()| true);
        let wanted = [(1, 7), (2, 7), (1, 8), (2, 8), (1, REACHED), (2, REACHED)];
        assert_eq!(all_news(&mut watchers), wanted);
        assert!(watchers.has_reached());
    }

    #[test]
    fn a_barrier_holds_later_events_back_and_loses_none() {
        for is_at_hand in [true, false] {
            let mut watchers = Watchers::new();
            let feeders = [1, 2].map(|id| add(&mut watchers, id, is_at_hand));
            watchers.hold_at(Revision(8));
            feeders[0].send(vec![7, 8, 8, 9]).unwrap();
            feeders[0].send(vec![10]).unwrap();
            assert_eq!(all_news(&mut watchers), [(1, 7), (1, 8), (1, 8), (1, REACHED)]);
            assert!(!watchers.has_reached());
            feeders[1].send(vec![9]).unwrap();
            assert_eq!(all_news(&mut watchers), [(2, REACHED)]);
            assert!(watchers.has_reached());
            watchers.release();
            assert_eq!(all_news(&mut watchers), [(1, 9), (2, 9), (1, 10)]);
        }
    }

    #[test]
    fn a_watch_that_is_gone_is_not_awaited() {
        let mut watchers = Watchers::new();
        let _feeder = add(&mut watchers, 1, true);
        watchers.await_revision(Revision(8), |()| true);
        assert!(!watchers.has_reached());
        watchers.remove(1);
        assert!(watchers.has_reached());
    }

    #[test]
    fn a_new_watch_with_an_old_id_hears_nothing_of_the_old_one() {
        let mut watchers = Watchers::new();
        let old = add(&mut watchers, 1, true);
        old.send(vec![7]).unwrap();
        watchers.remove(1);
        assert!(old.is_closed());
        let new = add(&mut watchers, 1, true);
        new.send(vec![9]).unwrap();
        assert_eq!(all_news(&mut watchers), [(1, 9)]);
    }
}
