//! Reads a range of records, and then watches it from the revision of that read.

use std::fmt::Display;

use onefold_kv::{Event, Kv, WatchRequest};
use onefold_types::Revision;
use onefold_types::retry::{Backoff, RetryPolicy};
use onefold_worker::Worker;
use tokio::time::sleep;

/// What keeps a copy of some records. Unless it applies single changes, take a [`WatchedCopy`](crate::WatchedCopy).
pub trait Follower: Send {
    /// Why the records cannot be read.
    type Error: Display;

    /// The keys to watch.
    fn watched(&self) -> WatchRequest;

    /// Reads all records into the copy. Answers the revision up to which the copy has every change.
    fn load(&mut self) -> impl Future<Output = Result<Revision, Self::Error>> + Send;

    /// Takes in the next changes.
    ///
    /// # Errors
    /// When they cannot be read. All records are then loaded again after a pause.
    fn apply(&mut self, events: &[Event]) -> Result<Applied, Self::Error>;

    /// Describes a record that the copy does without since it is damaged. The worker fails while there is one.
    fn damage(&self) -> Option<String> {
        None
    }

    /// Learns that the copy may miss changes until the next load.
    fn interrupted(&mut self) {}
}

/// What a follower has made of some changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The copy has them.
    Done,
    /// All records are to be loaded again.
    NeedsLoad,
}

/// Keeps a follower's copy current. Never ends.
pub async fn follow(system: &dyn Kv, mut follower: impl Follower, worker: &Worker) {
    let mut backoff = RetryPolicy::REQUEST.backoff();
    loop {
        if let Err(reason) = load_and_watch(system, &mut follower, worker, &mut backoff).await {
            follower.interrupted();
            worker.fail(&reason);
            sleep(backoff.next_pause()).await;
        }
    }
}

/// Returns when the records have to be loaded again.
async fn load_and_watch(
    system: &dyn Kv,
    follower: &mut impl Follower,
    worker: &Worker,
    backoff: &mut Backoff,
) -> Result<(), String> {
    let busy = worker.busy();
    let loaded = follower.load().await.map_err(|error| error.to_string())?;
    let request = WatchRequest { from_revision: loaded.next(), ..follower.watched() };
    let mut watcher = system.watch(request).await.map_err(|error| error.to_string())?;
    drop(busy);
    loop {
        worker.record(&follower.damage().map_or(Ok(()), Err));
        let batch = watcher.next().await.map_err(|error| error.to_string())?;
        if batch.compacted.is_some() {
            return Ok(());
        }
        let applied = follower.apply(&batch.events).map_err(|error| error.to_string())?;
        backoff.reset();
        if applied == Applied::NeedsLoad {
            return Ok(());
        }
    }
}
