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
use std::sync::atomic::{AtomicBool, Ordering};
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
    task: Arc<Task>,
}

/// One of the tasks that report as a worker. Most workers have only one.
#[derive(Debug)]
struct Task {
    record: Arc<Mutex<Record>>,
    /// Changes only under the record's lock.
    is_failing: AtomicBool,
}

impl Task {
    fn new(record: Arc<Mutex<Record>>) -> Arc<Self> {
        Arc::new(Self { record, is_failing: AtomicBool::new(false) })
    }

    fn set_failing(&self, record: &mut Record, is_failing: bool) {
        let was_failing = self.is_failing.swap(is_failing, Ordering::Relaxed);
        record.failing = record.failing + usize::from(is_failing) - usize::from(was_failing);
    }

    fn update(&self, change: &mut dyn FnMut(&mut Record)) {
        let mut record = self.record.lock();
        let before = record.state();
        change(&mut record);
        if record.state() != before {
            record.since = Instant::now();
        }
    }

    fn recover(&self) {
        self.update(&mut |record| self.set_failing(record, false));
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.recover();
    }
}

#[derive(Debug)]
struct Record {
    /// Live [`Busy`] guards.
    busy: usize,
    /// Tasks whose last attempt has failed.
    failing: usize,
    since: Instant,
    errors_total: u64,
    last_error: Option<WorkerError>,
}

impl Record {
    fn state(&self) -> WorkerState {
        match self {
            Self { failing: 1.., .. } => WorkerState::Failing,
            Self { busy: 0, .. } => WorkerState::Idle,
            _ => WorkerState::Busy,
        }
    }
}

impl Worker {
    /// An idle worker.
    pub fn new(name: &'static str) -> Self {
        let since = Instant::now();
        let record = Record { busy: 0, failing: 0, since, errors_total: 0, last_error: None };
        Self { name, task: Task::new(Arc::new(Mutex::new(record))) }
    }

    /// A handle for a further task of this worker. The worker fails for as long as one of its tasks does, so the
    /// success of one hides no other's failure. A task ends with its last handle.
    #[must_use]
    pub fn add_task(&self) -> Self {
        Self { name: self.name, task: Task::new(self.task.record.clone()) }
    }

    /// Marks the worker as busy until the guard is dropped. A failing worker stays failing while it retries.
    pub fn busy(&self) -> Busy {
        self.task.update(&mut |record| record.busy += 1);
        Busy(self.clone())
    }

    /// Records a failed attempt.
    pub fn fail(&self, error: &dyn Display) {
        tracing::debug!(worker = self.name, "an attempt has failed: {error}");
        let message = error.to_string().chars().take(MESSAGE_CHARS_MAX).collect();
        let mut error = Some(WorkerError::new(time_before(Duration::ZERO), message));
        self.task.update(&mut |record| {
            self.task.set_failing(record, true);
            record.errors_total += 1;
            record.last_error = error.take();
        });
    }

    /// Ends a run of failures: an attempt succeeded, or the work is no longer this node's.
    pub fn recover(&self) {
        self.task.recover();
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
        let record = self.task.record.lock();
        let elapsed = record.since.elapsed();
        let mut status =
            WorkerStatus::new(self.name.to_owned(), record.state(), time_before(elapsed));
        status.elapsed_s = elapsed.as_secs();
        status.errors_total = record.errors_total;
        status.last_error = record.last_error.clone();
        status
    }
}

/// Keeps a [`Worker`] busy. A guard, so that a cancelled future leaves the worker idle.
#[derive(Debug)]
#[must_use = "the worker is busy only while this lives"]
pub struct Busy(Worker);

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.task.update(&mut |record| record.busy -= 1);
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
    fn a_worker_fails_until_each_of_its_failing_tasks_has_succeeded_or_ended() {
        let worker = Worker::new("delivery");
        let first = worker.add_task();
        let second = worker.add_task();
        first.fail(&"refused");
        first.fail(&"refused");
        second.fail(&"refused");
        worker.recover();
        first.recover();
        assert_eq!(worker.status().state, Failing);
        drop(second);
        assert_eq!((worker.status().state, worker.status().errors_total), (Idle, 3));
    }

    #[test]
    fn retries_do_not_restart_a_run_of_failures_and_its_last_error_outlives_it() {
        let worker = Worker::new("repair");
        worker.fail(&"no room");
        let since = worker.task.record.lock().since;
        drop(worker.busy());
        worker.record(&Err::<(), _>("x".repeat(2 * MESSAGE_CHARS_MAX)));
        assert_eq!((worker.status().state, worker.task.record.lock().since), (Failing, since));
        worker.record(&Ok::<(), String>(()));
        let status = worker.status();
        assert_eq!((status.state, status.errors_total), (Idle, 2));
        assert_eq!(status.last_error.map(|it| it.message.len()), Some(MESSAGE_CHARS_MAX));
    }
}
