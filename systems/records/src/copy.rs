//! A node's copy of all records under a prefix, so that no request has to ask the system keyspace for them.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use onefold_kv::{Event, KeyValue, Kv, KvError, RangeRequest, WatchRequest};
use onefold_types::Revision;
use onefold_worker::Worker;
use tokio::sync::watch;

use crate::follow::{Applied, Follower, follow};
use crate::table::Consistency;

/// The decoded records of a [`WatchedCopy`]. The default stands for them until they are first read.
pub trait View: Default + Send + Sync + 'static {
    /// How the copy is kept current. With `Serializable` it works without a majority, and a node that has just
    /// started may see a record that was removed while it was down.
    const CONSISTENCY: Consistency;

    /// Decodes all records, which are in the order of their keys.
    fn decode(revision: Revision, records: &[KeyValue]) -> Self;

    /// Describes a record that cannot be read, with its remedy.
    fn damage(&self) -> Option<String> {
        None
    }
}

/// Is given the present view and its successor, just before that takes its place. No reader comes in between.
type Hook<V> = Box<dyn Fn(&V, &mut V) + Send + Sync>;

/// A view, and the revision that it was read at.
#[derive(Default)]
struct Snapshot<V> {
    revision: Revision,
    view: Arc<V>,
}

/// All records under a prefix. The copy never goes back to an older revision, whichever replica answers.
pub struct WatchedCopy<V> {
    prefix: Bytes,
    latest: watch::Sender<Snapshot<V>>,
    on_change: Hook<V>,
    is_followed: AtomicBool,
}

impl<V: View> WatchedCopy<V> {
    /// A copy that has not been read yet.
    pub fn new(prefix: impl Into<Bytes>) -> Self {
        Self::with_hook(prefix, |_, _| {})
    }

    /// A copy that calls `on_change` with the present view and its successor. It must not read the copy.
    pub fn with_hook(
        prefix: impl Into<Bytes>,
        on_change: impl Fn(&V, &mut V) + Send + Sync + 'static,
    ) -> Self {
        Self {
            prefix: prefix.into(),
            latest: watch::Sender::default(),
            on_change: Box::new(on_change),
            is_followed: AtomicBool::new(false),
        }
    }

    /// The latest view.
    pub fn get(&self) -> Arc<V> {
        self.latest.borrow().view.clone()
    }

    /// Looks at the latest view, which is not replaced meanwhile.
    pub fn with<T>(&self, look: impl FnOnce(&V) -> T) -> T {
        look(&self.latest.borrow().view)
    }

    /// Whether the records have been read since the node has started.
    pub fn is_read(&self) -> bool {
        self.latest.borrow().revision > Revision::ZERO
    }

    /// Whether changes reach the copy: it has been [followed](Self::follow) without an error since its last load.
    pub fn is_followed(&self) -> bool {
        self.is_followed.load(Ordering::Acquire)
    }

    /// Resolves when the view that is the latest at this call has been replaced.
    pub fn changed(&self) -> impl Future<Output = ()> + Send + use<V> {
        let mut news = self.latest.subscribe();
        async move {
            if news.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Waits until the view meets a condition.
    pub async fn until(&self, condition: impl Fn(&V) -> bool + Send + Sync) {
        let mut news = self.latest.subscribe();
        let met = news.wait_for(|latest| condition(&latest.view)).await;
        met.map(drop).expect("the sender lives as long as `self`");
    }

    /// Reads the records into the copy, unless that is newer. Answers the latest view.
    ///
    /// # Errors
    /// When the system keyspace does not answer.
    pub async fn load(&self, system: &dyn Kv, consistency: Consistency) -> Result<Arc<V>, KvError> {
        let (revision, records) = self.read(system, consistency).await?;
        self.offer(revision, &records);
        Ok(self.get())
    }

    /// Loads the records again after each change. Never ends.
    pub async fn follow(&self, system: &dyn Kv, worker: &Worker) {
        follow(system, Reloader { copy: self, system }, worker).await;
    }

    async fn read(
        &self,
        system: &dyn Kv,
        consistency: Consistency,
    ) -> Result<(Revision, Vec<KeyValue>), KvError> {
        let request = consistency.of(RangeRequest::prefix(self.prefix.clone()));
        let found = system.range(request).await?;
        Ok((found.header.revision, found.kvs))
    }

    fn offer(&self, revision: Revision, records: &[KeyValue]) {
        let mut view = V::decode(revision, records);
        self.latest.send_if_modified(|latest| {
            if revision <= latest.revision {
                return false;
            }
            (self.on_change)(&latest.view, &mut view);
            *latest = Snapshot { revision, view: Arc::new(view) };
            true
        });
    }
}

impl<V> fmt::Debug for WatchedCopy<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WatchedCopy").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}

/// Follows a copy by loading it again.
struct Reloader<'a, V> {
    copy: &'a WatchedCopy<V>,
    system: &'a dyn Kv,
}

impl<V: View> Follower for Reloader<'_, V> {
    type Error = KvError;

    fn watched(&self) -> WatchRequest {
        WatchRequest::prefix(self.copy.prefix.clone())
    }

    async fn load(&mut self) -> Result<Revision, KvError> {
        let Self { copy, system } = *self;
        let (mut revision, mut records) = copy.read(system, Consistency::Serializable).await?;
        // A cluster without such records asks no leader, and so its worker does not fail with the majority.
        if V::CONSISTENCY == Consistency::Linearizable && !records.is_empty() {
            (revision, records) = copy.read(system, Consistency::Linearizable).await?;
        }
        copy.offer(revision, &records);
        copy.is_followed.store(true, Ordering::Release);
        Ok(copy.latest.borrow().revision)
    }

    fn apply(&mut self, _: &[Event]) -> Result<Applied, KvError> {
        Ok(Applied::NeedsLoad)
    }

    fn damage(&self) -> Option<String> {
        self.copy.with(V::damage)
    }

    fn interrupted(&mut self) {
        self.copy.is_followed.store(false, Ordering::Release);
    }
}
