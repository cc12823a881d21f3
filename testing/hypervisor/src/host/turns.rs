//! Gives the guests' threads their turns, one at a time.
//!
//! Between two turns every thread stands in a trapped call. Two threads run at once only when one has just made the
//! other, which does nothing that others could see before its first call.

use std::os::fd::AsFd;
use std::process::ExitStatus;
use std::time::{Duration, Instant};
use std::{fs, io};

use rand::RngExt;
use rustix::io::Errno;

use super::calls::{self, Birth, Step};
use super::kernel::{Call, Guest, GuestClock, Ticker, await_any, is_ready};
use super::scheduler::{Event, ProcessId, ThreadId, Wait};
use super::world::{FIRST_PROCESS, MONOTONIC_START, Process, Thread, World};
use crate::order::Machine;
use crate::simulation::{Simulation, SimulationError};

/// The virtual time that a thread computes between two calls.
const COMPUTING_TIME: Duration = Duration::from_micros(5);

/// A thread loses its turn at one in so many calls that do not wait.
const PREEMPTION_ODDS: u32 = 8;

/// While threads are ready, files and deadlines are looked at before one in so many turns.
const LOOK_ODDS: u32 = 8;

/// A thread that sleeps in the kernel for this long will not wake up.
const SLEEPING_TIME_MAX: Duration = Duration::from_secs(10);

/// A thread that makes no call for this long spins, since its clock stands still between calls.
const SILENT_TIME_MAX: Duration = Duration::from_mins(3);

/// After these calls a process is likely to end.
const ENDING_CALLS: [libc::c_long; 3] = [libc::SYS_exit_group, libc::SYS_exit, libc::SYS_kill];

/// The kernel's own error number by which it restarts a call after a signal's handler, if that asks for it.
const ERESTARTSYS: i64 = 512;

pub(super) struct Turns<'a> {
    pub(super) world: World,
    pub(super) calls: u64,
    simulation: &'a Simulation,
    began: Instant,
    born: u64,
    /// The first call of a thread that has just been made.
    newborn_call: Option<Call>,
    /// Whether the last call was one of the [`ENDING_CALLS`].
    expects_end: bool,
    _ticker: Ticker,
}

impl<'a> Turns<'a> {
    /// Takes over the first guest, which stands before its `execve`.
    pub(super) fn begin(world: World, simulation: &'a Simulation) -> Result<Self, SimulationError> {
        let call = world.trap.receive()?;
        let mut turns = Self {
            world,
            calls: 0,
            simulation,
            began: Instant::now(),
            born: 0,
            newborn_call: None,
            expects_end: false,
            _ticker: Ticker::start()?,
        };
        let guest = Guest::open(call.tid).map_err(SimulationError::Unsupported)?;
        guest.file(0).map_err(|errno| SimulationError::Unsupported(errno.into()))?;
        let first = Process {
            guest,
            parent: None,
            machine: Machine::default(),
            machine_of_children: Machine::default(),
            clock: None,
            suspended_parent: None,
            stopped_threads: None,
            ended_children: Vec::new(),
        };
        turns.world.processes.insert(FIRST_PROCESS, first);
        turns.add_thread(call, FIRST_PROCESS, None);
        Ok(turns)
    }

    pub(super) fn until_first_process_ends(&mut self) -> Result<ExitStatus, SimulationError> {
        loop {
            let world = &mut self.world;
            if let Some(status) = world.status {
                return Ok(status);
            }
            // Looking at the files costs more than a turn, so it waits for some of the threads that are ready.
            if !world.scheduler.has_ready() || world.random.random_ratio(1, LOOK_ODDS) {
                world.network.advance(world.now, &mut world.trace)?;
                world.scheduler.wake_due(world.now)?;
            }
            match world.scheduler.pick(&mut world.random) {
                Some(thread) => self.take_turn(thread)?,
                None => self.pass_time()?,
            }
            self.check_limits()?;
        }
    }

    /// Sets the clock to the next event, since all threads wait.
    fn pass_time(&mut self) -> Result<(), SimulationError> {
        let world = &mut self.world;
        let events = [world.scheduler.next_deadline(), world.network.next_event()];
        let next = events.into_iter().flatten().min().ok_or(SimulationError::Deadlock)?;
        world.now = world.now.max(next);
        world.network.deliver_arrived(world.now, &mut world.trace)?;
        Ok(world.scheduler.wake_due(world.now)?)
    }

    fn check_limits(&self) -> Result<(), SimulationError> {
        let Simulation { virtual_time_max, real_time_max, .. } = *self.simulation;
        if self.world.now > virtual_time_max {
            return Err(SimulationError::TimeLimit { clock: "virtual", limit: virtual_time_max });
        }
        if self.began.elapsed() > real_time_max {
            return Err(SimulationError::TimeLimit { clock: "real", limit: real_time_max });
        }
        Ok(())
    }

    /// Answers a thread's calls until it waits, ends or loses its turn.
    fn take_turn(&mut self, id: ThreadId) -> Result<(), SimulationError> {
        let process = self.world.thread(id).process;
        loop {
            if let Some(stopped) = &mut self.world.process(process).stopped_threads {
                stopped.push(id);
                return Ok(());
            }
            let call = self.world.thread(id).call.expect("a thread that is ready stands in a call");
            let step = calls::attempt(&mut self.world, id, call);
            // The call may have killed its own process.
            if !self.world.threads.contains_key(&id) {
                return Ok(());
            }
            match step {
                Step::Wait(wait) if !self.world.thread(id).is_signalled => {
                    return self.park(id, wait);
                }
                Step::Wait(_) => self.run_until_call(id, Some(interruption_of(&call)))?,
                Step::Return(result) => self.run_until_call(id, Some(result))?,
                Step::Pass => self.run_until_call(id, None)?,
                Step::Clone(birth) => return self.pass_clone(id, birth),
                Step::Execute => return self.pass_execve(id),
                Step::ExitThread => return self.pass_exit(id),
            }
            if !self.world.threads.contains_key(&id) {
                return Ok(());
            }
            if self.world.random.random_ratio(1, PREEMPTION_ODDS) {
                self.world.scheduler.make_ready(id);
                return Ok(());
            }
        }
    }

    fn park(&mut self, id: ThreadId, wait: Wait) -> Result<(), SimulationError> {
        let now = self.world.now;
        self.world.thread(id).waits_since.get_or_insert(now);
        Ok(self.world.scheduler.park(id, wait)?)
    }

    /// Ends the thread's call with `result`, or lets the kernel carry it out, and waits for its next one.
    fn run_until_call(&mut self, id: ThreadId, result: Option<i64>) -> Result<(), SimulationError> {
        self.resume(id, result)?;
        self.await_call(id)?;
        calls::stamp_written_file(&mut self.world, id);
        Ok(())
    }

    fn resume(&mut self, id: ThreadId, result: Option<i64>) -> Result<(), SimulationError> {
        let world = &mut self.world;
        let thread = world.thread(id);
        let call = thread.call.take().expect("the thread stands in a call");
        thread.waits_since = None;
        thread.is_signalled = false;
        let process = thread.process;
        self.calls += 1;
        self.expects_end = ENDING_CALLS.contains(&call.number);
        world.now += COMPUTING_TIME;
        world.trace.note_call(world.now, id.0, call.number);

        let Process { guest, machine, clock, suspended_parent, .. } = &world.processes[&process];
        // A child of `vfork` shares the memory of its parent, which may be on another machine.
        let own_clock = clock.filter(|_| suspended_parent.is_none());
        let set_clock = |clock: GuestClock| {
            clock.set(guest, MONOTONIC_START + world.now, world.wall_clock(*machine))
        };
        let resumed = own_clock.map_or(Ok(()), set_clock).and_then(|()| match result {
            Some(result) => world.trap.answer(&call, result),
            None => world.trap.pass(&call),
        });
        match resumed {
            // The kernel has killed the process, which the wait for its next call finds out.
            Ok(()) | Err(Errno::NOENT | Errno::SRCH) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Waits until the thread stands in a call, or its process has ended.
    fn await_call(&mut self, id: ThreadId) -> Result<(), SimulationError> {
        let Thread { tid, process, .. } = *self.world.thread(id);
        let mut sleeps_since = None;
        let mut silent_since = None;
        while self.world.thread(id).call.is_none() {
            let guest = &self.world.processes[&process].guest;
            let may_receive =
                !self.expects_end || await_any([self.world.trap.as_fd(), guest.as_fd()])?[0];
            if may_receive && self.receive_call()? {
                continue;
            }
            if is_ready(&self.world.processes[&process].guest, libc::POLLIN)? {
                return self.end_process(process);
            }
            self.check_limits()?;
            if !is_sleeping(tid) {
                sleeps_since = None;
            } else if sleeps_since.get_or_insert_with(Instant::now).elapsed() > SLEEPING_TIME_MAX {
                return Err(untrapped_call_of(tid));
            }
            if silent_since.get_or_insert_with(Instant::now).elapsed() > SILENT_TIME_MAX {
                return Err(SimulationError::Spinning { program: first_word(tid, "comm") });
            }
        }
        Ok(())
    }

    /// Waits for a call until the next tick, and says whether one has come.
    fn receive_call(&mut self) -> Result<bool, SimulationError> {
        let call = match self.world.trap.receive() {
            Ok(call) => call,
            // A signal has taken the call back, or has ended this wait.
            Err(Errno::NOENT | Errno::INTR) => return Ok(false),
            Err(errno) => return Err(errno.into()),
        };
        match self.world.by_tid.get(&call.tid) {
            Some(&id) => self.world.thread(id).call = Some(call),
            None => self.newborn_call = Some(call),
        }
        Ok(true)
    }

    fn end_process(&mut self, id: ProcessId) -> Result<(), SimulationError> {
        self.release_parent(id)?;
        Ok(self.world.remove_process(id)?)
    }

    /// Waits for the thread that `vfork` has held until now.
    fn release_parent(&mut self, child: ProcessId) -> Result<(), SimulationError> {
        let parent = self.world.process(child).suspended_parent.take();
        let Some(parent) = parent.filter(|parent| self.world.threads.contains_key(parent)) else {
            return Ok(());
        };
        self.await_call(parent)?;
        self.make_ready_if_alive(parent);
        Ok(())
    }

    fn make_ready_if_alive(&mut self, id: ThreadId) {
        if self.world.threads.contains_key(&id) {
            self.world.scheduler.make_ready(id);
        }
    }

    fn pass_clone(&mut self, id: ThreadId, birth: Birth) -> Result<(), SimulationError> {
        let parent = self.world.thread(id).process;
        self.resume(id, None)?;
        let first_call = self.await_newborn()?;
        let mut process = parent;
        if !birth.is_thread {
            let Process { machine_of_children, clock, .. } = *self.world.process(parent);
            let child = Process {
                guest: Guest::open(first_call.tid)?,
                parent: Some(parent),
                machine: machine_of_children,
                machine_of_children,
                clock,
                suspended_parent: birth.suspends_parent.then_some(id),
                stopped_threads: None,
                ended_children: Vec::new(),
            };
            process = ProcessId(self.born + 1);
            self.world.processes.insert(process, child);
        }
        self.add_thread(first_call, process, birth.exit_futex);
        if !birth.suspends_parent {
            self.await_call(id)?;
            self.make_ready_if_alive(id);
        }
        Ok(())
    }

    fn await_newborn(&mut self) -> Result<Call, SimulationError> {
        loop {
            if let Some(call) = self.newborn_call.take() {
                return Ok(call);
            }
            self.receive_call()?;
            self.check_limits()?;
        }
    }

    fn add_thread(&mut self, call: Call, process: ProcessId, exit_futex: Option<u64>) {
        self.born += 1;
        let id = ThreadId(self.born);
        let thread = Thread {
            tid: call.tid,
            process,
            call: Some(call),
            waits_since: None,
            is_signalled: false,
            exit_futex,
        };
        self.world.threads.insert(id, thread);
        self.world.by_tid.insert(call.tid, id);
        self.world.scheduler.make_ready(id);
        let now = self.world.now;
        self.world
            .trace
            .note(now, format_args!("thread {} is born in process {}", id.0, process.0));
    }

    /// The first call after a successful `execve` is the loader's, before the program has read a clock.
    fn pass_execve(&mut self, id: ThreadId) -> Result<(), SimulationError> {
        let process = self.world.thread(id).process;
        self.run_until_call(id, None)?;
        let Some(Process { guest, clock, .. }) = self.world.processes.get_mut(&process) else {
            return Ok(());
        };
        let installed = GuestClock::install(guest).map_err(SimulationError::Unsupported)?;
        if installed.is_none() {
            self.world.scheduler.make_ready(id);
            return Ok(());
        }
        *clock = installed;
        let line = fs::read(format!("/proc/{}/cmdline", guest.pid))?;
        let line = String::from_utf8_lossy(&line).replace('\0', " ");
        let now = self.world.now;
        self.world.trace.note(now, format_args!("process {} runs {line}", process.0));
        for other in self.world.threads_of(process).into_iter().filter(|other| *other != id) {
            self.world.remove_thread(other);
        }
        self.release_parent(process)?;
        // Loading takes time, or a script that polls would start thousands of programs in a second.
        let loaded = Wait { event: Event::Deadline, deadline: Some(now + calls::LOADING_TIME) };
        Ok(self.world.scheduler.park(id, loaded)?)
    }

    /// The stack of a thread may be used again once the kernel has cleared its futex, so that is waited for.
    fn pass_exit(&mut self, id: ThreadId) -> Result<(), SimulationError> {
        let Thread { process, exit_futex, .. } = *self.world.thread(id);
        if self.world.threads_of(process) == [id] {
            return self.run_until_call(id, None);
        }
        self.resume(id, None)?;
        self.world.remove_thread(id);
        if let Some(address) = exit_futex {
            while self.world.process(process).guest.read_u32(address).is_ok_and(|tid| tid != 0) {
                std::thread::yield_now();
            }
            self.world.scheduler.wake_futex((process, address), usize::MAX);
        }
        Ok(())
    }
}

/// The result of a call whose wait a signal has ended.
fn interruption_of(call: &Call) -> i64 {
    match call.number {
        libc::SYS_epoll_wait | libc::SYS_epoll_pwait | libc::SYS_poll | libc::SYS_ppoll => {
            -i64::from(libc::EINTR)
        }
        _ => -ERESTARTSYS,
    }
}

fn about_thread(tid: i32, what: &str) -> io::Result<String> {
    fs::read_to_string(format!("/proc/{tid}/{what}"))
}

fn is_sleeping(tid: i32) -> bool {
    about_thread(tid, "status").is_ok_and(|status| status.contains("State:\tS"))
}

fn first_word(tid: i32, what: &str) -> String {
    let text = about_thread(tid, what).unwrap_or_default();
    text.split_whitespace().next().unwrap_or("?").to_owned()
}

fn untrapped_call_of(tid: i32) -> SimulationError {
    SimulationError::Untrapped {
        program: first_word(tid, "comm"),
        number: first_word(tid, "syscall"),
    }
}
