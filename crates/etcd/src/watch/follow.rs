//! The watches of one stream, and which of them have news.
//!
//! An event may be for all of ten thousand watches. So a watch rests without a future, and its watcher is asked
//! when it has rung; only reading history, or a store on another node, takes one.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use futures::FutureExt;
use futures::future::BoxFuture;
use futures::task::AtomicWaker;
use onefold_kv::{KvError, WatchBatch, Watcher};
use onefold_types::Revision;
use tokio::sync::watch;

/// What a watch has to say. Events go first, so that a bookmark is as late as it can be.
pub(crate) enum News {
    /// Events, or the end of history.
    Batch(WatchBatch),
    /// Progress was asked for: every event before this revision was given.
    Bookmark(Revision),
    /// The store cannot be read.
    Failed(KvError),
}

impl From<Result<WatchBatch, KvError>> for News {
    fn from(batch: Result<WatchBatch, KvError>) -> Self {
        batch.map_or_else(Self::Failed, Self::Batch)
    }
}

/// Watchers by the id of their watch.
#[derive(Default)]
pub(crate) struct Following {
    watches: BTreeMap<i64, Slot>,
    rung: Arc<Rung>,
    /// Who is asked next.
    due: VecDeque<i64>,
    /// Who has had news, and is asked again after all others.
    again: Vec<i64>,
    /// Changes whenever bookmarks are asked for.
    rounds: watch::Sender<()>,
}

struct Slot {
    bell: Arc<Bell>,
    /// The same bell.
    waker: Waker,
    /// One of the two has the watcher.
    resting: Option<Followed>,
    waiting: Option<BoxFuture<'static, (Followed, News)>>,
}

struct Followed {
    watcher: Box<dyn Watcher>,
    rounds: watch::Receiver<()>,
}

/// The watches whose bells have rung, and who wants to know.
#[derive(Default)]
struct Rung {
    ids: Mutex<Vec<i64>>,
    task: AtomicWaker,
}

struct Bell {
    id: i64,
    /// The watch is in one of the lists, and needs no second place there.
    is_listed: AtomicBool,
    rung: Arc<Rung>,
}

impl Following {
    /// Follows a watcher. With `is_asked`, its bookmark is wanted.
    pub(crate) fn add(&mut self, id: i64, watcher: Box<dyn Watcher>, is_asked: bool) {
        let mut rounds = self.rounds.subscribe();
        if is_asked {
            rounds.mark_changed();
        }
        let bell = Arc::new(Bell { id, is_listed: false.into(), rung: self.rung.clone() });
        bell.wake_by_ref();
        let (waker, resting) = (bell.clone().into(), Some(Followed { watcher, rounds }));
        self.watches.insert(id, Slot { bell, waker, resting, waiting: None });
    }

    /// Ends a watcher; it says nothing any more.
    pub(crate) fn remove(&mut self, id: i64) {
        self.watches.remove(&id);
    }

    /// Has every watch tell its bookmark, once it has no events to tell.
    pub(crate) fn ask_for_bookmarks(&self) {
        self.rounds.send_replace(());
        self.watches.values().for_each(|slot| slot.waker.wake_by_ref());
    }

    /// Waits for news of any watch; they take turns. Dropping the future loses nothing.
    pub(crate) async fn next(&mut self) -> (i64, News) {
        poll_fn(|context| {
            if let Poll::Ready(news) = self.poll_due() {
                return Poll::Ready(news);
            }
            self.rung.task.register(context.waker());
            self.due.extend(self.rung.ids().drain(..).chain(self.again.drain(..)));
            self.poll_due()
        })
        .await
    }

    fn poll_due(&mut self) -> Poll<(i64, News)> {
        while let Some(id) = self.due.pop_front() {
            let Some(slot) = self.watches.get_mut(&id) else { continue };
            slot.bell.is_listed.swap(false, Ordering::AcqRel);
            if let Poll::Ready(news) = slot.poll() {
                if !slot.bell.is_listed.swap(true, Ordering::AcqRel) {
                    self.again.push(id);
                }
                return Poll::Ready((id, news));
            }
        }
        Poll::Pending
    }
}

impl Slot {
    fn poll(&mut self) -> Poll<News> {
        let context = &mut Context::from_waker(&self.waker);
        if let Some(Followed { watcher, rounds }) = &mut self.resting {
            match watcher.poll_at_hand(context) {
                Poll::Ready(Some(batch)) => return Poll::Ready(batch.into()),
                Poll::Pending if rounds.has_changed().is_ok_and(|has| has) => {
                    rounds.mark_unchanged();
                    return Poll::Ready(News::Bookmark(watcher.next_revision()));
                }
                Poll::Pending => return Poll::Pending,
                Poll::Ready(None) => self.waiting = self.resting.take().map(|it| it.news().boxed()),
            }
        }
        let waiting = self.waiting.as_mut().expect("who does not rest waits");
        waiting.poll_unpin(context).map(|(followed, news)| {
            (self.resting, self.waiting) = (Some(followed), None);
            news
        })
    }
}

impl Followed {
    /// Waits for events or for a question, and gives the watcher back.
    async fn news(mut self) -> (Self, News) {
        let news = tokio::select! {
            biased;
            batch = self.watcher.next() => batch.into(),
            // The other end outlives this.
            _ = self.rounds.changed() => News::Bookmark(self.watcher.next_revision()),
        };
        (self, news)
    }
}

impl Rung {
    fn ids(&self) -> MutexGuard<'_, Vec<i64>> {
        // Nothing under the lock panics half-way through a change.
        self.ids.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_listed.swap(true, Ordering::AcqRel) {
            self.rung.ids().push(self.id);
            self.rung.task.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use onefold_kv::Header;
    use tokio::sync::mpsc;
    use tonic::async_trait;

    use super::*;

    /// Tells the revisions that it is sent, at hand or not.
    struct Fed {
        revisions: mpsc::UnboundedReceiver<u64>,
        is_at_hand: bool,
    }

    fn batch(revision: Option<u64>) -> Result<WatchBatch, KvError> {
        let next_revision = Revision(revision.expect("the test keeps the sender"));
        Ok(WatchBatch {
            header: Header::default(),
            events: Vec::new(),
            next_revision,
            compacted: None,
        })
    }

    #[async_trait]
    impl Watcher for Fed {
        async fn next(&mut self) -> Result<WatchBatch, KvError> {
            batch(self.revisions.recv().await)
        }

        fn poll_at_hand(
            &mut self,
            context: &mut Context<'_>,
        ) -> Poll<Option<Result<WatchBatch, KvError>>> {
            match self.is_at_hand {
                true => self.revisions.poll_recv(context).map(batch).map(Some),
                false => Poll::Ready(None),
            }
        }

        fn next_revision(&self) -> Revision {
            Revision::ZERO
        }

        fn header(&self) -> Header {
            Header::default()
        }
    }

    fn add(following: &mut Following, id: i64, is_at_hand: bool) -> mpsc::UnboundedSender<u64> {
        let (sender, revisions) = mpsc::unbounded_channel();
        following.add(id, Box::new(Fed { revisions, is_at_hand }), false);
        sender
    }

    /// Ids with revisions; 0 for a bookmark.
    fn all_news(following: &mut Following) -> Vec<(i64, u64)> {
        let revision = |news| match news {
            News::Batch(batch) => batch.next_revision.get(),
            News::Bookmark(_) => 0,
            News::Failed(error) => panic!("{error}"),
        };
        let news = std::iter::from_fn(|| following.next().now_or_never());
        news.map(|(id, news)| (id, revision(news))).collect()
    }

    #[test]
    fn watches_take_turns_and_tell_a_bookmark_once_after_their_events() {
        let mut following = Following::default();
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
        let mut following = Following::default();
        let old = add(&mut following, 1, true);
        old.send(7).unwrap();
        following.remove(1);
        assert!(old.is_closed());
        let new = add(&mut following, 1, true);
        new.send(9).unwrap();
        assert_eq!(all_news(&mut following), [(1, 9)]);
    }
}
