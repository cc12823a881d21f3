//! One attempt at a task, as its input, its program and its shuffle see it: limits, files, counters, log and
//! cancellation.

mod cluster_files;
mod error;
mod files;
mod log;
mod memory;
mod names;
pub(crate) mod space;
mod spool;
mod stop;
#[cfg(test)]
pub(crate) mod testing;
mod timeline;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Instant;

use onefold_sandbox::Sandbox;
use parking_lot::{Mutex, MutexGuard};

pub(crate) use self::cluster_files::{ClusterFiles, Rights};
pub(crate) use self::error::{TaskError, quoted};
pub(crate) use self::files::{InputFile, OutputFile, Pieces, TaskFiles};
use self::log::Log;
pub use self::memory::limit_task_memory;
pub(crate) use self::memory::{Grant, MemoryPool};
pub(crate) use self::names::{
    NO_ROWS_NAME, SKIPPED_PREFIX, final_name, name_without_rows, skipped_name, stamped_name,
    temporary_name,
};
pub(crate) use self::spool::{download, upload};
pub(crate) use self::stop::Stop;
pub(crate) use self::timeline::Timeline;
use crate::api::limits::{
    COUNT_BYTES_DEFAULT, COUNTER_NAME_BYTES_MAX, FETCH_BYTES_DEFAULT, MERGE_WAYS_MAX,
    RECORD_BYTES_MAX, SORT_BYTES_RANGE, USER_COUNTERS_MAX,
};
use crate::api::{Counters, JobDefinition, JobId, TaskName, Warnings};
use crate::compat::Form;
use crate::job::{AttemptId, AttemptName, Report, Tally};

/// Memory that one task may use for its data, and how many runs it reads at once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TaskLimits {
    /// Map output that is sorted in memory, if the node's pool has room.
    pub(crate) sort_bytes: usize,
    /// Distinct keys that the built-in jobs count in memory.
    pub(crate) count_bytes: usize,
    /// Fetched map output that a reduce task keeps in memory.
    pub(crate) fetch_bytes: usize,
    /// Runs merged at once.
    pub(crate) merge_ways: usize,
    /// One line, key or value.
    pub(crate) record_bytes: usize,
}

impl Default for TaskLimits {
    fn default() -> Self {
        Self {
            sort_bytes: MemoryPool::of_node()
                .fair_bytes()
                .clamp(SORT_BYTES_RANGE.0, SORT_BYTES_RANGE.1),
            count_bytes: COUNT_BYTES_DEFAULT,
            fetch_bytes: FETCH_BYTES_DEFAULT,
            merge_ways: MERGE_WAYS_MAX,
            record_bytes: RECORD_BYTES_MAX,
        }
    }
}

/// One attempt at one task.
pub(crate) struct Attempt {
    /// The job.
    pub(crate) job: JobId,
    /// Its description.
    pub(crate) spec: Arc<JobDefinition>,
    /// The task.
    pub(crate) task: TaskName,
    /// The attempt.
    pub(crate) attempt: AttemptId,
    /// Map tasks of the job.
    pub(crate) maps: u32,
    /// Reduce tasks of the job.
    pub(crate) reduces: u32,
    /// An empty folder of the attempt's own.
    pub(crate) scratch: PathBuf,
    /// Its bounds.
    pub(crate) limits: TaskLimits,
    /// What contains its commands.
    pub(crate) sandbox: Option<Arc<Sandbox>>,
    /// Whether it runs in its user's own process, whose environment its commands then inherit.
    pub(crate) is_local: bool,
    /// The form in which it stores a checkpoint.
    pub(crate) form: Form,
    /// How to stop it, and its signs of life.
    pub(crate) stop: Stop,
    /// Share of the input that was read, in thousandths.
    pub(crate) progress: AtomicU64,
    /// What its commands write to standard error.
    pub(crate) log: Mutex<Log>,
    /// Its counters.
    pub(crate) counters: Mutex<Counters>,
    /// What its user should know.
    pub(crate) warnings: Mutex<Warnings>,
}

impl Attempt {
    /// An attempt that has done nothing yet.
    pub(crate) fn new(
        name: AttemptName,
        spec: Arc<JobDefinition>,
        maps: u32,
        reduces: u32,
        scratch: PathBuf,
        limits: TaskLimits,
    ) -> Self {
        let AttemptName { job, task, attempt } = name;

        Self {
            job,
            spec,
            task,
            attempt,
            maps,
            reduces,
            scratch,
            limits,
            sandbox: None,
            is_local: false,
            form: Form::Tagged,
            stop: Stop::default(),
            progress: AtomicU64::new(0),
            log: Mutex::default(),
            counters: Mutex::default(),
            warnings: Mutex::default(),
        }
    }

    /// `job-000017-m-00003-5.1`.
    pub(crate) fn name(&self) -> String {
        format!("{}-{}-{}", self.job, self.task, self.attempt)
    }

    /// Adds to one of the counters that every job has.
    pub(crate) fn count(&self, name: &str, amount: u64) {
        if amount > 0 {
            self.lock_counters().add(Counters::TASK, name, amount);
        }
    }

    /// Adds the milliseconds since `began` to such a counter.
    pub(crate) fn count_time(&self, name: &str, began: Instant) {
        self.count(name, began.elapsed().as_millis() as u64);
    }

    /// Adds to a counter of the user's; says no when the name is too long or there are too many.
    pub(crate) fn count_for_user(&self, group: &str, name: &str, amount: u64) -> bool {
        let is_reserved = group == Counters::TASK || Counters::is_about_data(group);
        if group.len().max(name.len()) > COUNTER_NAME_BYTES_MAX || is_reserved {
            return false;
        }
        let mut counters = self.lock_counters();
        let known = counters.0.get(group).is_some_and(|names| names.contains_key(name));
        if !known && counters.len() >= USER_COUNTERS_MAX {
            return false;
        }
        counters.add(group, name, amount);
        true
    }

    /// Notes that `done` of `total` bytes of input are read.
    pub(crate) fn note_progress(&self, done: u64, total: u64) {
        self.stop.note_activity();
        let permille = (done.min(total) * 1000).checked_div(total).unwrap_or(1000);
        // Having read everything is not having finished.
        self.progress.store(permille.min(990), Ordering::Relaxed);
    }

    pub(crate) fn lock_log(&self) -> MutexGuard<'_, Log> {
        self.log.lock()
    }

    pub(crate) fn lock_counters(&self) -> MutexGuard<'_, Counters> {
        self.counters.lock()
    }

    pub(crate) fn lock_warnings(&self) -> MutexGuard<'_, Warnings> {
        self.warnings.lock()
    }

    /// Its counters and its warnings so far.
    pub(crate) fn tally(&self) -> Tally {
        let counters = self.lock_counters().clone();
        let warnings = self.lock_warnings().clone();
        Tally { counters, warnings }
    }
}

/// An attempt under way, as whoever started it sees it.
pub(crate) struct Running {
    attempt: Arc<Attempt>,
    activity: u64,
    active: Instant,
    /// Measures its folder while the disk is nearly full.
    measuring: Option<JoinHandle<()>>,
}

impl Running {
    pub(crate) fn new(attempt: Arc<Attempt>) -> Self {
        Self { attempt, activity: 0, active: Instant::now(), measuring: None }
    }

    /// Stops the attempt when it has shown no sign of life for too long, or fills the disk.
    pub(crate) fn watch(&mut self) {
        if self.measuring.as_ref().is_none_or(JoinHandle::is_finished)
            && let Some(room) = space::scarce(&self.attempt.scratch)
        {
            let attempt = self.attempt.clone();
            let measure = move || {
                if space::is_to_blame(&attempt.scratch, room) {
                    attempt.stop.out_of_space();
                }
            };
            self.measuring = std::thread::Builder::new().spawn(measure).ok();
        }
        let (activity, timeout) = (self.attempt.stop.activity(), self.attempt.spec.task_timeout);
        if activity != self.activity {
            (self.activity, self.active) = (activity, Instant::now());
        } else if self.active.elapsed() >= timeout {
            self.attempt.stop.time_out(timeout.as_secs());
        }
    }

    pub(crate) fn report(&self) -> Report {
        let permille = self.attempt.progress.load(Ordering::Relaxed);
        Report::Running { permille: u32::try_from(permille).unwrap_or(1000) }
    }

    pub(crate) fn stop(&self) {
        self.attempt.stop.stop();
    }
}
