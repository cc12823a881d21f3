//! The watches of one stream, and which of them have news.
//!
//! An event may be for all of ten thousand watches. So a watch rests without a future, and its watcher is asked
//! when it has rung; only reading history, or a store on another node, takes one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::FutureExt;
use futures::future::BoxFuture;
use onefold_kv::{AtHand, EventRef, Header, KvError, WatchBatch, Watcher};
use onefold_types::Revision;
use tokio::sync::{Semaphore, watch};

use crate::bells::{Bell, Bells};

/// Watches of a stream that read history at once, or hold what they have read.
const CATCHING_UP_MAX: usize = 2;

/// What a watch has to say. Events go first, so that a bookmark is as late as it can be.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum News {
    /// Its events were told.
    Told,
    /// What it wants is compacted: history begins with this revision.
    Compacted(Revision),
    /// Progress was asked for: every event before this revision was given.
    Bookmark(Revision),
    /// The store cannot be read.
    Failed(KvError),
}

/// Hears of where the store stands and of the events of one watch, perhaps none.
pub(crate) type Tell<'a, W> =
    dyn FnMut(i64, &mut W, Header, &mut dyn Iterator<Item = EventRef<'_>>) + 'a;

/// Watchers by the id of their watch, each with what the stream knows of that: `W`.
pub(crate) struct Following<W> {
    watches: BTreeMap<i64, Slot<W>>,
    bells: Bells<i64>,
    catching_up: Arc<Semaphore>,
    /// Changes whenever bookmarks are asked for.
    rounds: watch::Sender<()>,
}

struct Slot<W> {
    watch: W,
    bell: Bell<i64>,
    /// One of the two has the watcher.
    resting: Option<Followed>,
    waiting: Option<BoxFuture<'static, (Followed, Heard)>>,
}

/// What a wait has brought; nothing if a bookmark is wanted.
type Heard = Option<Result<WatchBatch, KvError>>;

struct Followed {
    watcher: Box<dyn Watcher>,
    rounds: watch::Receiver<()>,
}

impl<W> Following<W> {
    pub(crate) fn new() -> Self {
        Self {
            watches: BTreeMap::new(),
            bells: Bells::new(),
            catching_up: Arc::new(Semaphore::new(CATCHING_UP_MAX)),
            rounds: watch::Sender::default(),
        }
    }

    /// Follows a watcher. With `is_asked`, its bookmark is wanted.
    pub(crate) fn add(&mut self, id: i64, watch: W, watcher: Box<dyn Watcher>, is_asked: bool) {
        let mut rounds = self.rounds.subscribe();
        if is_asked {
            rounds.mark_changed();
        }
        let (bell, resting) = (self.bells.bell(id), Some(Followed { watcher, rounds }));
        self.bells.ring(&bell);
        self.watches.insert(id, Slot { watch, bell, resting, waiting: None });
    }

    /// Ends a watcher; it says nothing any more. False if there is none.
    pub(crate) fn remove(&mut self, id: i64) -> bool {
        self.watches.remove(&id).is_some()
    }

    pub(crate) fn get_mut(&mut self, id: i64) -> Option<&mut W> {
        self.watches.get_mut(&id).map(|slot| &mut slot.watch)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (i64, &W)> {
        self.watches.iter().map(|(id, slot)| (*id, &slot.watch))
    }

    /// Has every watch tell its bookmark, once it has no events to tell.
    pub(crate) fn ask_for_bookmarks(&mut self) {
        self.rounds.send_replace(());
        self.watches.values().for_each(|slot| self.bells.ring(&slot.bell));
    }

    /// News of any watch; they take turns.
    pub(crate) fn poll(
        &mut self,
        context: &Context<'_>,
        tell: &mut Tell<'_, W>,
    ) -> Poll<(i64, News)> {
        if let Poll::Ready(news) = self.poll_due(tell) {
            return Poll::Ready(news);
        }
        self.bells.begin_pass(context);
        self.poll_due(tell)
    }

    fn poll_due(&mut self, tell: &mut Tell<'_, W>) -> Poll<(i64, News)> {
        while let Some(id) = self.bells.next() {
            let Some(slot) = self.watches.get_mut(&id) else { continue };
            let (news, rings) = match slot.poll_at_hand(id, &self.catching_up, tell) {
                Poll::Pending => continue,
                Poll::Ready(Some(news)) => (news, !slot.is_asked()),
                Poll::Ready(None) => match slot.poll_waiting(id, tell) {
                    Poll::Pending => continue,
                    Poll::Ready(news) => (news, false),
                },
            };
            if !rings {
                self.bells.ring(&slot.bell);
            }
            return Poll::Ready((id, news));
        }
        Poll::Pending
    }
}

impl<W> Slot<W> {
    /// Whether a watch that rests has a bookmark to tell.
    fn is_asked(&self) -> bool {
        self.resting.as_ref().is_some_and(|it| it.rounds.has_changed().is_ok_and(|has| has))
    }

    /// Nothing if it has to wait.
    fn poll_at_hand(
        &mut self,
        id: i64,
        turns: &Arc<Semaphore>,
        tell: &mut Tell<'_, W>,
    ) -> Poll<Option<News>> {
        let is_asked = self.is_asked();
        let Some(Followed { watcher, rounds }) = &mut self.resting else {
            return Poll::Ready(None);
        };
        let context = &mut self.bell.answer();
        let watch = &mut self.watch;
        match watcher.poll_at_hand(context, &mut |header, events| tell(id, watch, header, events)) {
            Poll::Ready(Ok(AtHand::Told)) => Poll::Ready(Some(News::Told)),
            Poll::Ready(Ok(found)) => {
                let turns = (found == AtHand::Behind).then(|| turns.clone());
                self.waiting = self.resting.take().map(|followed| followed.next(turns).boxed());
                Poll::Ready(None)
            }
            Poll::Ready(Err(error)) => Poll::Ready(Some(News::Failed(error))),
            Poll::Pending if is_asked => {
                rounds.mark_unchanged();
                Poll::Ready(Some(News::Bookmark(watcher.next_revision())))
            }
            Poll::Pending => Poll::Pending,
        }
    }

    fn poll_waiting(&mut self, id: i64, tell: &mut Tell<'_, W>) -> Poll<News> {
        let waiting = self.waiting.as_mut().expect("who does not rest waits");
        let (followed, batch) = ready!(waiting.poll_unpin(&mut self.bell.answer()));
        let news = match batch {
            None => News::Bookmark(followed.watcher.next_revision()),
            Some(Err(error)) => News::Failed(error),
            Some(Ok(batch)) => {
                tell(id, &mut self.watch, batch.header, &mut batch.events.iter().map(Into::into));
                batch.compacted.map_or(News::Told, News::Compacted)
            }
        };
        (self.resting, self.waiting) = (Some(followed), None);
        Poll::Ready(news)
    }
}

impl Followed {
    /// Waits for events or for a question, and gives the watcher back. With `turns`, it is behind.
    async fn next(mut self, turns: Option<Arc<Semaphore>>) -> (Self, Heard) {
        let batch = async {
            let Some(turns) = turns else { return self.watcher.next().await };
            let _turn = turns.acquire().await;
            self.watcher.catch_up().await
        };
        let batch = tokio::select! {
            biased;
            batch = batch => Some(batch),
            // The other end outlives this.
            _ = self.rounds.changed() => None,
        };
        (self, batch)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use tokio::sync::mpsc;
    use tonic::async_trait;

    use super::*;

    /// Tells the revisions that it is sent, at hand or not.
    struct Fed {
        revisions: mpsc::UnboundedReceiver<u64>,
        is_at_hand: bool,
    }

    fn header(revision: Option<u64>) -> Header {
        Header {
            revision: Revision(revision.expect("the test keeps the sender")),
            ..Header::default()
        }
    }

    #[async_trait]
    impl Watcher for Fed {
        async fn next(&mut self) -> Result<WatchBatch, KvError> {
            let header = header(self.revisions.recv().await);
            Ok(WatchBatch {
                header,
                events: Vec::new(),
                next_revision: Revision::ZERO,
                compacted: None,
            })
        }

        fn poll_at_hand(
            &mut self,
            context: &mut Context<'_>,
            tell: &mut onefold_kv::Tell<'_>,
        ) -> Poll<Result<AtHand, KvError>> {
            if self.is_at_hand {
                tell(header(ready!(self.revisions.poll_recv(context))), &mut std::iter::empty());
                context.waker().wake_by_ref();
            }
            Poll::Ready(Ok(if self.is_at_hand { AtHand::Told } else { AtHand::Never }))
        }

        fn next_revision(&self) -> Revision {
            Revision::ZERO
        }

        fn header(&self) -> Header {
            Header::default()
        }
    }

    fn add(following: &mut Following<()>, id: i64, is_at_hand: bool) -> mpsc::UnboundedSender<u64> {
        let (sender, revisions) = mpsc::unbounded_channel();
        following.add(id, (), Box::new(Fed { revisions, is_at_hand }), false);
        sender
    }

    /// Ids with revisions; 0 for a bookmark.
    fn all_news(following: &mut Following<()>) -> Vec<(i64, u64)> {
        let news = std::iter::from_fn(|| {
            let (context, mut revision) = (Context::from_waker(Waker::noop()), 0);
            let news =
                following.poll(&context, &mut |_, (), header, _| revision = header.revision.get());
            let Poll::Ready((id, news)) = news else { return None };
            assert_eq!(
                news,
                if revision == 0 { News::Bookmark(Revision::ZERO) } else { News::Told }
            );
            Some((id, revision))
        });
        news.collect()
    }

    #[test]
    fn watches_take_turns_and_tell_a_bookmark_once_after_their_events() {
        let mut following = Following::new();
        let senders = [add(&mut following, 1, true), add(&mut following, 2, false)];
        assert_eq!(all_news(&mut following), []);
        for revision in [7, 8] {
            senders.iter().for_each(|sender| sender.send(revision).unwrap());
        }
        following.ask_for_bookmarks();
        assert_eq!(all_news(&mut following), [(1, 7), (2, 7), (1, 8), (2, 8), (1, 0), (2, 0)]);
        following.ask_for_bookmarks();
        let mut bookmarks = all_news(&mut following);
        bookmarks.sort_unstable();
        assert_eq!(bookmarks, [(1, 0), (2, 0)]);
    }

    #[test]
    fn a_new_watch_with_an_old_id_hears_nothing_of_the_old_one() {
        let mut following = Following::new();
        let old = add(&mut following, 1, true);
        old.send(7).unwrap();
        following.remove(1);
        assert!(old.is_closed());
        let new = add(&mut following, 1, true);
        new.send(9).unwrap();
        assert_eq!(all_news(&mut following), [(1, 9)]);
    }
}
