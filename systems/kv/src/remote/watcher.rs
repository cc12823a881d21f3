//! A watcher over polls: it survives the node that it asks.

use std::time::Duration;

use async_trait::async_trait;
use onefold_types::Revision;
use onefold_types::retry::RetryPolicy;
use tokio::time::{Instant, sleep};

use super::client::RemoteKv;
use crate::limits::{WATCH_BATCH_BYTES, WATCH_WAIT_MAX};
use crate::{Header, KvError, WatchBatch, WatchPoll, WatchRequest, Watcher};

/// How long a watcher goes on without an answer of any node.
const RETRY_TIMEOUT: Duration = Duration::from_secs(600);

/// Shortest and longest time that a poll gets to read history when the watcher catches up.
const HISTORY_WAIT_MIN: Duration = Duration::from_millis(10);
const HISTORY_WAIT_MAX: Duration = Duration::from_secs(1);

/// Follows a span by polling from where the last answer ended.
pub(super) struct PollWatcher {
    kv: RemoteKv,
    poll: WatchPoll,
    header: Header,
    /// What the first poll brought.
    first: Option<WatchBatch>,
}

impl PollWatcher {
    /// Asks once, so that "from now on" has a revision before the caller goes on.
    pub(super) async fn start(kv: RemoteKv, watch: WatchRequest) -> Result<Self, KvError> {
        let is_from_now = watch.from_revision == Revision::ZERO;
        let poll = WatchPoll { watch, wait: Duration::ZERO, bytes_max: WATCH_BATCH_BYTES };
        let batch = kv.poll(poll.clone()).await?;
        let kv = kv.let_in();
        let header = batch.header;
        let mut watcher = Self { kv, poll, header, first: None };
        if !has_news(&batch) {
            watcher.poll.watch.from_revision = batch.next_revision;
        } else {
            if let Some(event) = batch.events.first().filter(|_| is_from_now) {
                watcher.poll.watch.from_revision = event.kv.mod_revision;
            }
            watcher.first = Some(batch);
        }
        Ok(watcher)
    }

    fn take(&mut self, batch: WatchBatch) -> WatchBatch {
        self.poll.watch.from_revision = batch.next_revision;
        self.header = batch.header;
        batch
    }

    /// The answer to the next poll, of whichever node gives one.
    async fn ask(&mut self, wait: Duration) -> Result<WatchBatch, KvError> {
        if let Some(first) = self.first.take() {
            return Ok(self.take(first));
        }
        let until = Instant::now() + RETRY_TIMEOUT;
        let mut backoff = RetryPolicy::REQUEST.backoff();
        loop {
            match self.kv.poll(WatchPoll { wait, ..self.poll.clone() }).await {
                Ok(batch) => return Ok(self.take(batch)),
                // The next poll begins where the last answer ended: nothing is missed.
                Err(error) if error.is_worth_another_try() && Instant::now() < until => {
                    tracing::debug!(%error, "a watch goes on with another node");
                    sleep(backoff.next_pause()).await;
                }
                Err(error) => return Err(error),
            }
        }
    }
}

fn has_news(batch: &WatchBatch) -> bool {
    !batch.events.is_empty() || batch.compacted.is_some()
}

#[async_trait]
impl Watcher for PollWatcher {
    async fn next(&mut self) -> Result<WatchBatch, KvError> {
        loop {
            let batch = self.ask(WATCH_WAIT_MAX).await?;
            if has_news(&batch) {
                return Ok(batch);
            }
        }
    }

    async fn catch_up(&mut self) -> Result<WatchBatch, KvError> {
        let (from, mut wait) = (self.next_revision(), Duration::ZERO);
        loop {
            let batch = self.ask(wait).await?;
            let next = batch.next_revision;
            if has_news(&batch) || next > from || next > batch.header.revision {
                return Ok(batch);
            }
            // The replica has later revisions, and the poll ended before it had read them.
            wait = (2 * wait).clamp(HISTORY_WAIT_MIN, HISTORY_WAIT_MAX);
        }
    }

    fn next_revision(&self) -> Revision {
        self.poll.watch.from_revision
    }

    fn header(&self) -> Header {
        self.header
    }
}
