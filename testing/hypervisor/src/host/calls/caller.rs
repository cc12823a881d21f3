//! What the handler of a call is given, and what it answers.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::Errno;

use crate::host::kernel::{Call, Guest};
use crate::host::scheduler::{Event, ProcessId, ThreadId, Wait};
use crate::host::world::World;
use crate::order::Machine;

/// How a thread goes on.
pub(in crate::host) enum Step {
    /// The call ends with this result.
    Return(i64),
    /// The kernel carries the call out, which does not wait.
    Pass,
    Wait(Wait),
    /// The kernel makes a thread or a process.
    Clone(Birth),
    /// The kernel runs another program in the process, if it can.
    Execute,
    ExitThread,
}

pub(in crate::host) struct Birth {
    pub(in crate::host) is_thread: bool,
    pub(in crate::host) suspends_parent: bool,
    pub(in crate::host) exit_futex: Option<u64>,
}

/// An error becomes the call's error number.
pub(super) type Answer = Result<Step, Errno>;

pub(super) struct Caller<'a> {
    pub(super) world: &'a mut World,
    pub(super) call: Call,
    pub(super) process: ProcessId,
    pub(super) machine: Machine,
    /// When the call was first tried.
    pub(super) began: Duration,
    /// Whether it has waited since.
    pub(super) has_waited: bool,
}

impl<'a> Caller<'a> {
    pub(super) fn new(world: &'a mut World, thread: ThreadId, call: Call) -> Self {
        let process = world.thread(thread).process;
        let waits_since = world.thread(thread).waits_since;
        Self {
            call,
            process,
            machine: world.process(process).machine,
            began: waits_since.unwrap_or(world.now),
            has_waited: waits_since.is_some(),
            world,
        }
    }

    pub(super) fn guest(&self) -> &Guest {
        &self.world.processes[&self.process].guest
    }

    /// The file that the first argument names.
    pub(super) fn file(&self) -> Result<OwnedFd, Errno> {
        self.guest().file(self.call.int(0))
    }

    /// Reads a `timespec`; a null pointer stands for none.
    pub(super) fn read_time(&self, address: u64) -> Result<Option<Duration>, Errno> {
        if address == 0 {
            return Ok(None);
        }
        let [seconds, nanoseconds] = self.guest().read_words(address)?;
        // Programs ask for centuries when they mean forever, and sums of those must not overflow.
        Ok(Some(Duration::new(seconds.min(u32::MAX.into()), nanoseconds as u32)))
    }

    /// Reads an array of `iovec`, as addresses with their lengths.
    pub(super) fn read_slices(&self, address: u64, count: u64) -> Result<Vec<[u64; 2]>, Errno> {
        (0..count).map(|index| self.guest().read_words(address + 16 * index)).collect()
    }

    pub(super) fn has_passed(&self, deadline: Option<Duration>) -> bool {
        deadline.is_some_and(|deadline| deadline <= self.world.now)
    }
}

pub(super) fn wait(event: Event, deadline: Option<Duration>) -> Answer {
    Ok(Step::Wait(Wait { event, deadline }))
}

pub(super) fn errno_of(error: io::Error) -> Errno {
    Errno::from_io_error(&error).unwrap_or(Errno::IO)
}
