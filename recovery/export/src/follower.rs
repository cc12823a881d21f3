//! Following the bucket's journal, between one comparison and the next.

use std::time::{Duration, Instant};

use onefold_copy::{Depth, Direction, Phase, Report};
use onefold_files::journal::{ChangeCursor, ChangesRequest, WAIT_MAX};
use tokio::time::sleep;

use crate::{Error, Exporter};

/// The pause after either side has failed as a whole.
const OUTAGE_PAUSE: Duration = Duration::from_secs(5);
/// How often single keys that have failed are tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// How far an export has followed.
#[derive(Clone)]
pub(crate) struct Position {
    /// All changes before it are in the target or among the report's failures.
    cursor: ChangeCursor,
    retried: Instant,
}

impl Exporter {
    /// Compares both sides, or applies one page of the journal if it has a position there. Waits out an outage.
    pub(crate) async fn advance(&self, depth: Depth, interval: Duration) -> Result<(), Error> {
        let position = self.position.lock().clone();
        let outcome = match position {
            Some(position) => self.apply_page(position, interval).await,
            None => self.compare(depth).await.map(Some),
        };
        match outcome {
            Ok(next) => *self.position.lock() = next,
            Err(error) if error.may_pass() => {
                self.run.observer.notice(&format!("the export waits and tries again: {error}"));
                self.abort_uploads().await;
                sleep(OUTAGE_PAUSE).await;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn changes_after(&self, cursor: Option<ChangeCursor>) -> ChangesRequest {
        let mut request = ChangesRequest::new(self.source.bucket(), self.source.key(), cursor);
        request.wait = WAIT_MAX;
        request
    }

    async fn compare(&self, depth: Depth) -> Result<Position, Error> {
        // Before the listings, so that the journal has whatever they miss.
        let cursor = self.files.changes(self.changes_after(None)).await?.next;
        self.pass(Phase::Copying, depth).await?;
        let report = self.run.report().clone();
        self.run.observer.compared(&report);
        Ok(Position { cursor, retried: Instant::now() })
    }

    /// Answers no position if both sides have to be compared again.
    async fn apply_page(
        &self,
        position: Position,
        interval: Duration,
    ) -> Result<Option<Position>, Error> {
        let Position { cursor, mut retried } = position;
        let page = self.files.changes(self.changes_after(Some(cursor))).await?;
        if let Some(gap) = page.gap {
            self.run
                .observer
                .notice(&format!("the journal has a gap, so both sides are compared again: {gap}"));
            return Ok(None);
        }
        let before = self.run.report().clone();
        self.apply(&page.changes).await?;
        let is_retry_due = retried.elapsed() >= RETRY_INTERVAL;
        if is_retry_due {
            self.retry().await?;
            retried = Instant::now();
        }
        self.tell_news(&before, page.rows_behind);
        if page.rows_behind == 0 {
            sleep(interval).await;
        }
        let needs_comparison = is_retry_due && before.has_forgotten_keys;
        Ok((!needs_comparison).then_some(Position { cursor: page.next, retried }))
    }

    fn tell_news(&self, before: &Report, rows_behind: u64) {
        let now = self.run.report().clone();
        let observer = &self.run.observer;
        for warning in &now.warnings.as_slice()[before.warnings.as_slice().len()..] {
            observer.notice(&format!("warning: {warning}"));
        }
        for failure in now.failures.iter().filter(|failure| !before.failures.contains(failure)) {
            observer.notice(&format!("not exported: {failure}"));
        }
        let changes = now.differences - before.differences;
        if changes > 0 || now.failed != before.failed {
            let failed = now.failed;
            observer.notice(&format!(
                "changes: {changes} exported, {rows_behind} waiting; keys not exported: {failed}"
            ));
        }
    }
}
