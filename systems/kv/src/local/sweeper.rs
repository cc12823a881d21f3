//! The leader removes compacted history from the table, in bounded steps.

use std::sync::Arc;
use std::time::Duration;

use onefold_kv_core::leader::LeaderCommand;
use onefold_replica::Group;
use onefold_types::retry::RetryPolicy;
use onefold_worker::Worker;
use tokio::time::sleep;

use super::Shared;
use crate::limits::REQUEST_TIMEOUT;

/// Events that one step looks at: a few milliseconds of applying.
const EVENTS_PER_STEP: u32 = 512;

/// Rest between two steps, which belongs to the clients' writes.
const REST: Duration = Duration::from_millis(2);

/// Runs until it is aborted.
pub(super) async fn run(group: Group, shared: Arc<Shared>, worker: Worker) {
    let mut busy = None;
    let mut leadership = group.leadership();
    let mut backoff = RetryPolicy::BACKGROUND.backoff();
    loop {
        let is_due = shared.position().sweep_is_due;
        if is_due && leadership.borrow_and_update().is_self {
            let step = LeaderCommand::sweep(EVENTS_PER_STEP);
            busy.get_or_insert_with(|| worker.busy());
            let outcome = group.propose(step.encode(), None, REQUEST_TIMEOUT).await;
            worker.record(&outcome);
            let rest = match outcome {
                Ok(_) => {
                    backoff.reset();
                    REST
                }
                Err(error) => {
                    tracing::debug!(group = %group.id(), %error, "a step of compaction failed");
                    backoff.next_pause()
                }
            };
            sleep(rest).await;
        } else {
            busy = None;
            worker.recover();
            tokio::select! {
                () = shared.sweep_wake.notified() => {}
                changed = leadership.changed() => if changed.is_err() { return },
            }
        }
    }
}
