//! The leader ends leases whose time is over, and notes the time that the others have left.
//!
//! Only the leader counts time. A new one announces its term through the log before it counts, which
//! makes the expiries of an older one void, and goes on from the time that was last noted of each
//! lease: a lease may live longer because of an election, never shorter.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use onefold_kv_core::leader::{Inherited, LeaderCommand, TICK};
use onefold_kv_core::store::Answer;
use onefold_replica::Group;
use onefold_types::Term;
use onefold_types::retry::RetryPolicy;
use onefold_worker::Worker;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Shared, propose};
use crate::LeaseId;

/// Leases ended in one tick at most, so that a mass expiry leaves room for others' writes.
const EXPIRIES_PER_TICK_MAX: usize = 200;

/// Leases whose time is noted in one tick at most, in one command.
const NOTES_PER_TICK_MAX: usize = 1000;

/// Runs until it is aborted. `note_interval` is the time after which what a lease has left is noted.
pub(super) async fn run(
    group: Group,
    shared: Arc<Shared>,
    note_interval: Duration,
    worker: Worker,
) {
    let mut leadership = group.leadership();
    loop {
        let now = *leadership.borrow_and_update();
        if now.is_self {
            shared.book().open(now.term, note_interval, shared.now());
            tokio::select! {
                () = lead(&group, &shared, now.term, &worker) => {}
                changed = leadership.changed() => if changed.is_err() { return },
            }
        } else if leadership.changed().await.is_err() {
            return;
        }
        shared.book().close();
        worker.recover();
    }
}

/// Keeps the book of a term. Dropped when leadership changes.
async fn lead(group: &Group, shared: &Shared, term: Term, worker: &Worker) {
    let mut backoff = RetryPolicy::ELECTION.backoff();
    while let Err(error) = propose(group, LeaderCommand::lead(term)).await {
        worker.fail(&error);
        tracing::debug!(group = %group.id(), %term, %error, "announcing the lessor failed");
        sleep(backoff.next_pause()).await;
    }
    match Inherited::read(&group.view()) {
        Ok(leases) => shared.book().complete(leases, shared.now()),
        Err(error) => {
            // Damage of the table stops the node; until then nothing expires.
            tracing::error!(group = %group.id(), %error, "reading the leases failed");
            worker.fail(&error);
            return std::future::pending().await;
        }
    }
    worker.recover();
    let mut clock = Clock { last: Instant::now() };
    loop {
        clock.tick(group, shared).await;
        if shared.position().is_closed {
            continue;
        }
        let due = shared.book().due(shared.now(), EXPIRIES_PER_TICK_MAX);
        if due.is_empty() {
            // A lease whose expiry failed may have been revoked since.
            worker.recover();
        }
        let _busy = (!due.is_empty()).then(|| worker.busy());
        for id in due {
            clock.tick_during(group, shared, expire(group, shared, id, term, worker)).await;
        }
        clock.tick_during(group, shared, checkpoint(group, shared, term)).await;
    }
}

/// The ticks of the book.
struct Clock {
    last: Instant,
}

impl Clock {
    /// Waits for the next tick. Dropping it early loses nothing.
    async fn tick(&mut self, group: &Group, shared: &Shared) {
        sleep_until(self.last + TICK).await;
        self.last = Instant::now();
        let lost = shared.book().tick(shared.now());
        if !lost.is_zero() {
            tracing::warn!(group = %group.id(), ?lost, "leases get the time that was lost");
        }
    }

    /// Ticks also while the work waits for the log, so that a long wait is not taken for a stall.
    async fn tick_during(
        &mut self,
        group: &Group,
        shared: &Shared,
        work: impl Future<Output = ()>,
    ) {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                () = &mut work => break,
                () = self.tick(group, shared) => {}
            }
        }
    }
}

async fn expire(group: &Group, shared: &Shared, id: LeaseId, term: Term, worker: &Worker) {
    let outcome = propose(group, LeaderCommand::expire(id, term)).await;
    worker.record(&outcome);
    match outcome {
        // It is due again at the next tick.
        Ok(Answer::LeaseGoesOn) => {}
        // The store has told the book; but one that it did not know stays only in the book.
        Ok(_) => shared.book().ended(id),
        Err(error) => {
            tracing::debug!(group = %group.id(), lease = %id, %error, "expiring a lease failed");
            sleep(RetryPolicy::ELECTION.longest()).await;
        }
    }
}

/// Notes the time of some leases in the log.
async fn checkpoint(group: &Group, shared: &Shared, term: Term) {
    // Who clears a note waits, so that the log has both in this order.
    let _alone = shared.notes.write().await;
    let left = shared.book().take_notes(shared.now(), NOTES_PER_TICK_MAX);
    if left.is_empty() {
        return;
    }
    if let Err(error) = propose(group, LeaderCommand::checkpoint(term, left)).await {
        // What was noted before still holds, only for longer.
        tracing::debug!(group = %group.id(), %error, "noting the time of leases failed");
    }
}
