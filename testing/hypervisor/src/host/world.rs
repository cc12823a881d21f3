//! The state of a run: its clock, its machines, and the guests' processes and threads.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use chacha20::ChaCha8Rng;
use rustix::process::{Signal, WaitOptions};

use super::disk::Disk;
use super::kernel::{Call, Guest, GuestClock, Trap, await_any};
use super::network::Network;
use super::scheduler::{ProcessId, Scheduler, ThreadId};
use super::trace::Trace;
use crate::order::Machine;

/// The wall clock begins at 2030-01-01.
const WALL_CLOCK_START: Duration = Duration::from_secs(1_893_456_000);

/// The monotonic clock begins well after zero, since programs subtract from it.
pub(super) const MONOTONIC_START: Duration = Duration::from_hours(24);

/// The process that the hypervisor has started.
pub(super) const FIRST_PROCESS: ProcessId = ProcessId(1);

pub(super) struct World {
    /// The virtual time since the run began.
    pub(super) now: Duration,
    pub(super) random: ChaCha8Rng,
    pub(super) trap: Trap,
    pub(super) trace: Trace,
    pub(super) scheduler: Scheduler,
    pub(super) network: Network,
    pub(super) disks: BTreeMap<Machine, Disk>,
    /// By how many seconds each machine's wall clock is ahead.
    pub(super) clock_errors: BTreeMap<Machine, i64>,
    pub(super) processes: BTreeMap<ProcessId, Process>,
    pub(super) threads: BTreeMap<ThreadId, Thread>,
    /// The living threads by the kernel's ids.
    pub(super) by_tid: BTreeMap<i32, ThreadId>,
    /// The kernel's ids of the processes that have ended.
    pub(super) ended_pids: BTreeSet<i32>,
    /// The inode of the file to which guests write their orders.
    pub(super) orders_inode: u64,
    /// The file that the running thread has just written, which still has the real time.
    pub(super) written_file: Option<OwnedFd>,
    /// How the first process has ended.
    pub(super) status: Option<ExitStatus>,
}

pub(super) struct Process {
    pub(super) guest: Guest,
    pub(super) parent: Option<ProcessId>,
    pub(super) machine: Machine,
    pub(super) machine_of_children: Machine,
    pub(super) clock: Option<GuestClock>,
    /// After `vfork`: the thread that the kernel holds until this process runs another program or ends.
    pub(super) suspended_parent: Option<ThreadId>,
    /// While the process is stopped: its threads that would be ready.
    pub(super) stopped_threads: Option<Vec<ThreadId>>,
    /// The kernel's ids of its children that have ended, and that it may not have waited for.
    pub(super) ended_children: Vec<i32>,
}

pub(super) struct Thread {
    pub(super) tid: i32,
    pub(super) process: ProcessId,
    /// The call in which it stands; none while it runs.
    pub(super) call: Option<Call>,
    /// When that call began to wait.
    pub(super) waits_since: Option<Duration>,
    /// Whether a handler of a signal is to run on it.
    pub(super) is_signalled: bool,
    /// The futex that the kernel clears when the thread ends, for those that join it.
    pub(super) exit_futex: Option<u64>,
}

impl World {
    pub(super) fn thread(&mut self, id: ThreadId) -> &mut Thread {
        self.threads.get_mut(&id).expect("the thread lives")
    }

    pub(super) fn process(&mut self, id: ProcessId) -> &mut Process {
        self.processes.get_mut(&id).expect("the process lives")
    }

    /// What a machine's wall clock shows, as the time since 1970.
    pub(super) fn wall_clock(&self, machine: Machine) -> Duration {
        let error_seconds = self.clock_errors.get(&machine).copied().unwrap_or(0);
        let start_seconds = WALL_CLOCK_START.as_secs().saturating_add_signed(error_seconds);
        Duration::from_secs(start_seconds) + self.now
    }

    /// Sends a signal, with the effect that it has at once. A handler runs when its thread's turn comes.
    pub(super) fn signal(&mut self, id: ProcessId, signal: Signal) -> io::Result<()> {
        let process = self.process(id);
        if [Signal::STOP, Signal::TSTP].contains(&signal) {
            process.stopped_threads.get_or_insert_default();
            return Ok(());
        }
        if signal == Signal::CONT {
            for thread in process.stopped_threads.take().unwrap_or_default() {
                self.scheduler.make_ready(thread);
            }
            return Ok(());
        }
        let signals = process.guest.signals()?;
        let survived = signals.caught | signals.ignored | signals.blocked;
        let is_harmless = [Signal::CHILD, Signal::WINCH, Signal::URG].contains(&signal);
        rustix::process::pidfd_send_signal(&process.guest, signal)?;
        if is_harmless || survived & (1 << (signal.as_raw() - 1)) != 0 {
            return self.notice_signals(id);
        }
        while await_any([process.guest.as_fd()])? == [false] {}
        self.remove_process(id)
    }

    /// Wakes the threads of a process that wait for a child or a signal, and the one that runs its handlers.
    fn notice_signals(&mut self, id: ProcessId) -> io::Result<()> {
        for thread in self.threads_of(id) {
            if self.scheduler.awaits_signal(thread) {
                self.scheduler.wake(thread);
            }
        }
        let signals = self.process(id).guest.signals()?;
        let first_thread = ThreadId(id.0);
        if signals.pending & !signals.blocked != 0
            && let Some(thread) = self.threads.get_mut(&first_thread)
        {
            thread.is_signalled = true;
            self.scheduler.wake(first_thread);
        }
        Ok(())
    }

    pub(super) fn threads_of(&self, process: ProcessId) -> Vec<ThreadId> {
        let own = self.threads.iter().filter(|(_, thread)| thread.process == process);
        own.map(|(id, _)| *id).collect()
    }

    pub(super) fn remove_thread(&mut self, id: ThreadId) {
        let thread = self.threads.remove(&id).expect("the thread lives");
        self.by_tid.remove(&thread.tid);
        self.scheduler.remove(id);
    }

    /// Forgets a process that has ended, and tells its parent.
    pub(super) fn remove_process(&mut self, id: ProcessId) -> io::Result<()> {
        for thread in self.threads_of(id) {
            self.remove_thread(thread);
        }
        self.scheduler.unwatch_epolls(id);
        let Process { guest, parent, .. } = self.processes.remove(&id).expect("it has lived");
        self.trace.note(self.now, format_args!("process {} has ended", id.0));
        self.ended_pids.insert(guest.pid.as_raw_pid());
        if let Some(parent) = parent.filter(|parent| self.processes.contains_key(parent)) {
            self.process(parent).ended_children.push(guest.pid.as_raw_pid());
            return self.notice_signals(parent);
        }
        // Orphans become the hypervisor's children.
        let waited = rustix::process::waitpid(Some(guest.pid), WaitOptions::empty());
        if id == FIRST_PROCESS {
            self.status = waited?.map(|(_, status)| ExitStatus::from_raw(status.as_raw()));
        }
        Ok(())
    }
}
