//! Background work: spawning tasks, work that blocks, the priorities of threads, and the name and state of a worker
//! for `onefold status --workers` and `onefold doctor`.
//!
//! A [`Worker`] runs a [`Routine`] in rounds, and so its status is true without the routine's help. Work that has no
//! rounds, such as the state machine of a core, reports to the handle by itself.
//!
//! Internal to Onefold: this crate has no stable API.

mod blocking;
mod priority;
mod runner;
mod task;
mod yielding;

use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use onefold_types::Timestamp;
pub use onefold_types::worker::{WorkerError, WorkerState, WorkerStatus};
use parking_lot::Mutex;

pub use self::blocking::{blocking, try_blocking};
pub use self::priority::{Priority, PriorityRuntime};
pub use self::runner::Routine;
pub use self::task::{boxed, spawn};
pub use self::yielding::{Demand, Yielding};

/// Characters of an error message that are kept.
const MESSAGE_CHARS_MAX: usize = 400;

/// The handle of one worker. Cheap to clone; clones share the state.
#[derive(Clone, Debug)]
pub struct Worker {
    name: &'static str,
    record: Arc<Mutex<Record>>,
}

#[derive(Debug)]
struct Record {
    /// Live [`Busy`] guards.
    busy: usize,
    is_failing: bool,
    since: Instant,
    errors_total: u64,
    last_error: Option<WorkerError>,
}

impl Record {
    fn state(&self) -> WorkerState {
        match self {
            Self { is_failing: true, .. } => WorkerState::Failing,
            Self { busy: 0, .. } => WorkerState::Idle,
            _ => WorkerState::Busy,
        }
    }
}

impl Worker {
    /// An idle worker.
    pub fn new(name: &'static str) -> Self {
        let since = Instant::now();
        let record =
            Record { busy: 0, is_failing: false, since, errors_total: 0, last_error: None };
        Self { name, record: Arc::new(Mutex::new(record)) }
    }

    /// Marks the worker as busy until the guard is dropped. A failing worker stays failing while it retries.
    pub fn busy(&self) -> Busy {
        self.update(&mut |record| record.busy += 1);
        Busy(self.clone())
    }

    /// Records a failed attempt.
    pub fn fail(&self, error: &dyn Display) {
        tracing::debug!(worker = self.name, "an attempt has failed: {error}");
        let message = error.to_string().chars().take(MESSAGE_CHARS_MAX).collect();
        let mut error = Some(WorkerError::new(time_before(Duration::ZERO), message));
        self.update(&mut |record| {
            record.is_failing = true;
            record.errors_total += 1;
            record.last_error = error.take();
        });
    }

    /// Ends a run of failures: an attempt succeeded, or the work is no longer this node's.
    pub fn recover(&self) {
        self.update(&mut |record| record.is_failing = false);
    }

    /// Records how an attempt ended.
    pub fn record<T, E: Display>(&self, outcome: &Result<T, E>) {
        match outcome {
            Ok(_) => self.recover(),
            Err(error) => self.fail(error),
        }
    }

    /// The worker as it is now.
    pub fn status(&self) -> WorkerStatus {
        let record = self.record.lock();
        let elapsed = record.since.elapsed();
        let mut status =
            WorkerStatus::new(self.name.to_owned(), record.state(), time_before(elapsed));
        status.elapsed_s = elapsed.as_secs();
        status.errors_total = record.errors_total;
        status.last_error = record.last_error.clone();
        status
    }

    fn update(&self, change: &mut dyn FnMut(&mut Record)) {
        let mut record = self.record.lock();
        let before = record.state();
        change(&mut record);
        if record.state() != before {
            record.since = Instant::now();
        }
    }
}

/// Keeps a [`Worker`] busy. A guard, so that a cancelled future leaves the worker idle.
#[derive(Debug)]
#[must_use = "the worker is busy only while this lives"]
pub struct Busy(Worker);

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.update(&mut |record| record.busy -= 1);
    }
}

fn time_before(elapsed: Duration) -> Timestamp {
    Timestamp(UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(elapsed).as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use super::WorkerState::{Busy, Failing, Idle};
    use super::*;

    #[test]
    fn a_worker_is_busy_until_its_last_guard_is_dropped() {
        let worker = Worker::new("scrub");
        let (first, second) = (worker.busy(), worker.busy());
        drop(first);
        assert_eq!(worker.status().state, Busy);
        drop(second);
        assert_eq!(worker.status().state, Idle);
    }

    #[test]
    fn retries_do_not_restart_a_run_of_failures_and_its_last_error_outlives_it() {
        let worker = Worker::new("repair");
        worker.fail(&"no room");
        let since = worker.record.lock().since;
        drop(worker.busy());
        worker.record(&Err::<(), _>("x".repeat(2 * MESSAGE_CHARS_MAX)));
        assert_eq!((worker.status().state, worker.record.lock().since), (Failing, since));
        worker.record(&Ok::<(), String>(()));
        let status = worker.status();
        assert_eq!((status.state, status.errors_total), (Idle, 2));
        assert_eq!(status.last_error.map(|it| it.message.len()), Some(MESSAGE_CHARS_MAX));
    }
}
