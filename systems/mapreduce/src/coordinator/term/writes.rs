//! Writing records: one transaction at a time, each with all that has come together meanwhile.
//!
//! Nothing waits for the record of a map task whose output is for reducers: its worker repeats the report
//! until the record is durable. So these records are written together with the jobs' progress.

use onefold_kv::Operation;
use onefold_types::retry::RetryPolicy;
use onefold_worker::boxed;
use tokio::time::Instant;

use super::{Done, Term};
use crate::api::{JobId, JobState, TaskName};
use crate::compat::Form;
use crate::coordinator::store::{FencedError, put_done, put_end, put_status};
use crate::job::{AttemptId, TaskRecord};

/// Operations in one transaction.
const BATCH_OPERATIONS: usize = 100;

/// Bytes in one transaction.
const BATCH_BYTES: usize = 768 << 10;

/// What is to be done when something is durable.
pub(super) enum Note {
    /// Nothing.
    None,
    /// Tell the job.
    Recorded { job: JobId, task: TaskName, attempt: AttemptId },
    /// Forget the job.
    Ended(JobId),
}

/// Operations that belong into one transaction, and what follows from them.
type Write = (Vec<Operation>, Note);

/// Records that are to be written, in order. There is at most one of each task and a few of each
/// job, so it is as bounded as these are.
#[derive(Default)]
pub(super) struct Writes {
    waiting: std::collections::VecDeque<Write>,
    /// Records that wait for the next report of progress.
    deferred: Vec<(JobId, Write)>,
    is_writing: bool,
}

impl Writes {
    /// Takes a task's result. One that `has_output` is committed only when it is on record.
    pub(super) fn record(&mut self, job: JobId, record: &TaskRecord, form: Form, has_output: bool) {
        let note = Note::Recorded { job, task: record.task, attempt: record.attempt };
        let write = (vec![put_done(job, record, form)], note);
        if has_output {
            // A successor that finds all output on record must find the counters of the maps too.
            self.queue_deferred();
            self.waiting.push_back(write);
        } else {
            self.deferred.push((job, write));
        }
    }

    fn queue_deferred(&mut self) {
        for (_, write) in std::mem::take(&mut self.deferred) {
            self.waiting.push_back(write);
        }
    }

    pub(super) fn status(&mut self, status: &JobState, form: Form) {
        self.waiting.push_back((vec![put_status(status, form)], Note::None));
    }

    pub(super) fn end(&mut self, status: &JobState, form: Form) {
        // Written after the end, they would never be deleted.
        self.deferred.retain(|(job, _)| *job != status.summary.job);
        let note = Note::Ended(status.summary.job);
        self.waiting.push_back((put_end(status, form), note));
    }

    /// Whether all that was handed over is written or being written.
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    fn next_batch(&mut self) -> (Vec<Operation>, Vec<Note>) {
        let (mut operations, mut notes) = (Vec::new(), Vec::new());
        let mut bytes = 0;
        while let Some((next, _)) = self.waiting.front() {
            let next_bytes: usize = next.iter().map(size_of_operation).sum();
            let is_full = operations.len() + next.len() > BATCH_OPERATIONS
                || bytes + next_bytes > BATCH_BYTES;
            let writes_twice =
                next.iter().any(|next| operations.iter().any(|o| is_same_key(o, next)));
            if !operations.is_empty() && (is_full || writes_twice) {
                break;
            }
            let (next, note) = self.waiting.pop_front().expect("it has a front");
            bytes += next_bytes;
            operations.extend(next);
            notes.push(note);
        }
        (operations, notes)
    }
}

fn size_of_operation(operation: &Operation) -> usize {
    match operation {
        Operation::Put(put) => put.key.len() + put.value.len(),
        _ => 0,
    }
}

/// A transaction writes no key twice.
fn is_same_key(a: &Operation, b: &Operation) -> bool {
    matches!((a, b), (Operation::Put(a), Operation::Put(b)) if a.key == b.key)
}

impl Term {
    /// Starts the next transaction, if none is under way.
    pub(super) fn write(&mut self) {
        if self.writes.is_writing {
            return;
        }
        let (operations, notes) = self.writes.next_batch();
        if operations.is_empty() {
            return;
        }
        self.writes.is_writing = true;
        let (store, epoch) = (self.context.store.clone(), self.epoch);
        self.background.spawn(boxed(async move {
            let mut backoff = RetryPolicy::BACKGROUND.backoff();
            loop {
                match store.fenced(epoch, operations.clone()).await {
                    Ok(_) => return Done::Written(notes),
                    Err(FencedError::Deposed) => return Done::Deposed,
                    Err(FencedError::Refused(error)) => {
                        tracing::error!(%error, "job records are refused; giving up coordinating");
                        return Done::Deposed;
                    }
                    Err(FencedError::Unavailable(error)) => {
                        tracing::debug!(%error, "job records cannot be written yet");
                        tokio::time::sleep(backoff.next_pause()).await;
                    }
                }
            }
        }));
    }

    pub(super) fn take_notes(&mut self, notes: Vec<Note>) {
        self.writes.is_writing = false;
        for note in notes {
            match note {
                Note::None => {}
                Note::Recorded { job, task, attempt } => {
                    if let Some(job) = self.scheduler.job_mut(job) {
                        job.recorded(task, attempt);
                    }
                }
                Note::Ended(job) => self.forget(job),
            }
        }
    }

    /// Writes how the jobs stand, now and then.
    pub(super) fn report_progress(&mut self) {
        if self.jobs.is_empty() || Instant::now() < self.status_due || !self.writes.is_idle() {
            return;
        }
        self.status_due = Instant::now() + self.context.timing.status;
        self.writes.queue_deferred();
        let jobs: Vec<JobId> = self.jobs.keys().copied().collect();
        for id in jobs {
            if let Some(status) = self.status(id)
                && let Some(job) = self.jobs.get_mut(&id)
            {
                self.writes.status(&status, job.form);
                job.status = status;
            }
        }
    }

    /// A job's status, if it has changed and is not the final one.
    fn status(&self, id: JobId) -> Option<JobState> {
        let active = self.jobs.get(&id)?;
        if active.outcome.is_some() {
            return None;
        }
        let status = self.present_status(id)?;
        (status != active.status).then_some(status)
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::{NodeId, Timestamp};

    use super::*;
    use crate::job::WorkerId;

    fn record(task: TaskName) -> TaskRecord {
        let attempt = AttemptId { epoch: 1, number: 1 };
        let worker = WorkerId { node: NodeId(1), incarnation: 1 };
        TaskRecord { task, attempt, worker, tally: Box::default() }
    }

    /// The operations of each transaction that is due.
    fn transactions(writes: &mut Writes) -> Vec<usize> {
        let next = || Some(writes.next_batch().0.len()).filter(|&operations| operations > 0);
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn map_records_are_written_together_and_never_after_the_end() {
        let (mut writes, job) = (Writes::default(), JobId(1));
        for index in 0..250 {
            writes.record(job, &record(TaskName::map(index)), Form::Tagged, false);
        }
        assert!(writes.is_idle());
        writes.record(job, &record(TaskName::reduce(0)), Form::Tagged, true);
        assert_eq!(transactions(&mut writes), [100, 100, 51]);

        writes.record(job, &record(TaskName::map(250)), Form::Tagged, false);
        let status = JobState::new(job, "wordcount", "/b/out", Timestamp(0));
        writes.end(&status, Form::Tagged);
        writes.queue_deferred();
        assert_eq!(transactions(&mut writes), [put_end(&status, Form::Tagged).len()]);
    }
}
