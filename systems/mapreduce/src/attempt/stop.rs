//! Cancellation of a running attempt.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use rustix::process::{Pid, Signal, kill_process_group};

use super::error::TaskError;

/// Shared between an attempt and who may stop it. Native code looks at it now and then; commands are
/// killed with all the processes that they started.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stop(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    activity: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    reason: Option<Reason>,
    /// The process groups of running commands. A group is here only while its first process has not
    /// been waited for, so its number cannot have been given to another one.
    groups: Vec<Pid>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    Unwanted,
    OutOfSpace,
    TimedOut { seconds: u64 },
}

impl Stop {
    /// Stops the attempt because nobody wants its result.
    pub(crate) fn stop(&self) {
        self.stop_for(Reason::Unwanted);
    }

    /// Stops the attempt because it has made no progress for so long.
    pub(crate) fn time_out(&self, seconds: u64) {
        self.stop_for(Reason::TimedOut { seconds });
    }

    /// Stops the attempt because it is about to fill the disk.
    pub(crate) fn out_of_space(&self) {
        self.stop_for(Reason::OutOfSpace);
    }

    /// An error once the attempt is to stop.
    pub(crate) fn check(&self) -> Result<(), TaskError> {
        match self.lock().reason {
            None => Ok(()),
            Some(Reason::OutOfSpace) => Err(TaskError::user(
                "it was killed, since its files and output were filling the disk",
            )),
            Some(Reason::Unwanted) => Err(TaskError::Stopped),
            Some(Reason::TimedOut { seconds }) => Err(TaskError::TimedOut { seconds }),
        }
    }

    /// Notes that something was read, written or reported.
    pub(crate) fn note_activity(&self) {
        self.0.activity.fetch_add(1, Ordering::Relaxed);
    }

    /// Notes activity, and fails once the attempt is to stop.
    pub(crate) fn proceed(&self) -> Result<(), TaskError> {
        self.note_activity();
        self.check()
    }

    /// A number that changes when there was activity.
    pub(crate) fn activity(&self) -> u64 {
        self.0.activity.load(Ordering::Relaxed)
    }

    /// Has a command killed when the attempt is stopped, at once if it has been already.
    pub(crate) fn watch_group(&self, group: Pid) {
        let mut state = self.lock();
        if state.reason.is_some() {
            kill(group);
        }
        state.groups.push(group);
    }

    /// Kills a command that is still being watched.
    pub(crate) fn kill_group(&self, group: Pid) {
        let state = self.lock();
        if state.groups.contains(&group) {
            kill(group);
        }
    }

    /// Stops watching a command, before its first process is waited for.
    pub(crate) fn forget_group(&self, group: Pid) {
        self.lock().groups.retain(|&other| other != group);
    }

    fn stop_for(&self, reason: Reason) {
        let mut state = self.lock();
        state.reason.get_or_insert(reason);
        for &group in &state.groups {
            kill(group);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }
}

fn kill(group: Pid) {
    // The only way to fail is that no process of the group is left.
    let _ = kill_process_group(group, Signal::KILL);
}
