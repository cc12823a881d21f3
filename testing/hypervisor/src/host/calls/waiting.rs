//! Calls that wait for a time, for another thread, or for one of several files.

use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::Errno;

use super::caller::{Answer, Caller, Step, wait};
use crate::host::kernel::is_ready;
use crate::host::scheduler::{EpollId, Event};
use crate::host::world::MONOTONIC_START;

/// A thread that yields waits so long, so that the thread that it waits for gets a turn.
const YIELD_TIME: Duration = Duration::from_micros(20);

pub(super) fn futex(caller: &mut Caller<'_>) -> Answer {
    let [address, _, value, timeout, ..] = caller.call.arguments;
    let operation = caller.call.int(1);
    let futex = (caller.process, address);
    let deadline = match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => {
            let woken = caller.world.scheduler.wake_futex(futex, value as u32 as usize);
            return Ok(Step::Return(woken as i64));
        }
        libc::FUTEX_WAIT => caller.read_time(timeout)?.map(|timeout| caller.began + timeout),
        libc::FUTEX_WAIT_BITSET => {
            let is_wall_time = operation & libc::FUTEX_CLOCK_REALTIME != 0;
            caller.read_time(timeout)?.map(|time| deadline_at(caller, time, is_wall_time))
        }
        _ => return Err(Errno::NOSYS),
    };
    if caller.has_passed(deadline) {
        return Err(Errno::TIMEDOUT);
    }
    if caller.has_waited {
        return Ok(Step::Return(0));
    }
    if caller.guest().read_u32(address)? != value as u32 {
        return Err(Errno::AGAIN);
    }
    wait(Event::Futex(futex), deadline)
}

/// The virtual time at which one of the caller's clocks shows `time`.
fn deadline_at(caller: &Caller<'_>, time: Duration, is_wall_time: bool) -> Duration {
    let world = &caller.world;
    let start =
        if is_wall_time { world.wall_clock(caller.machine) - world.now } else { MONOTONIC_START };
    time.saturating_sub(start)
}

pub(super) fn nanosleep(caller: &mut Caller<'_>) -> Answer {
    let duration = caller.read_time(caller.call.arguments[0])?.ok_or(Errno::FAULT)?;
    sleep_until(caller, caller.began + duration)
}

pub(super) fn clock_nanosleep(caller: &mut Caller<'_>) -> Answer {
    let time = caller.read_time(caller.call.arguments[2])?.ok_or(Errno::FAULT)?;
    if caller.call.int(1) & libc::TIMER_ABSTIME == 0 {
        return sleep_until(caller, caller.began + time);
    }
    let is_wall_time = caller.call.int(0) == libc::CLOCK_REALTIME;
    sleep_until(caller, deadline_at(caller, time, is_wall_time))
}

pub(super) fn sched_yield(caller: &mut Caller<'_>) -> Answer {
    sleep_until(caller, caller.began + YIELD_TIME)
}

fn sleep_until(caller: &Caller<'_>, deadline: Duration) -> Answer {
    if caller.has_passed(Some(deadline)) {
        return Ok(Step::Return(0));
    }
    wait(Event::Deadline, Some(deadline))
}

pub(super) fn epoll_wait(caller: &mut Caller<'_>) -> Answer {
    let timeout = timeout_of_ms(caller.call.int(3));
    if timeout == Some(Duration::ZERO) {
        return Ok(Step::Pass);
    }
    let id = EpollId::new(caller.process, caller.call.int(0));
    let Some(has_events) = caller.world.scheduler.has_events(id)? else {
        let file = caller.file()?;
        caller.world.scheduler.watch_epoll(id, file)?;
        return epoll_wait(caller);
    };
    if has_events {
        return Ok(Step::Pass);
    }
    wait_at_most(caller, Event::Epoll(id), timeout)
}

/// The new instance may get the descriptor of one that was closed.
pub(super) fn epoll_create(caller: &mut Caller<'_>) -> Answer {
    caller.world.scheduler.unwatch_epolls(caller.process);
    Ok(Step::Pass)
}

pub(super) fn poll(caller: &mut Caller<'_>) -> Answer {
    poll_with(caller, timeout_of_ms(caller.call.int(2)))
}

pub(super) fn ppoll(caller: &mut Caller<'_>) -> Answer {
    poll_with(caller, caller.read_time(caller.call.arguments[2])?)
}

fn poll_with(caller: &Caller<'_>, timeout: Option<Duration>) -> Answer {
    if timeout == Some(Duration::ZERO) {
        return Ok(Step::Pass);
    }
    let [entries, count, ..] = caller.call.arguments;
    let mut files = Vec::new();
    for entry in (0..count).map(|index| entries + 8 * index) {
        // A `pollfd` has the descriptor in 32 bits, then the wanted and the found events in 16 each.
        let [word] = caller.guest().read_words(entry)?;
        caller.guest().write(entry + 6, &[0; 2])?;
        if word as i32 >= 0 {
            let Ok(file) = caller.guest().file(word as i32) else { return Ok(Step::Pass) };
            files.push((file, (word >> 32) as i16));
        }
    }
    await_files(caller, files, timeout)
}

fn timeout_of_ms(milliseconds: i32) -> Option<Duration> {
    u64::try_from(milliseconds).ok().map(Duration::from_millis)
}

/// Passes the call once one of the files is ready.
fn await_files(
    caller: &Caller<'_>,
    files: Vec<(OwnedFd, i16)>,
    timeout: Option<Duration>,
) -> Answer {
    for (file, events) in &files {
        if is_ready(file, *events)? {
            return Ok(Step::Pass);
        }
    }
    wait_at_most(caller, Event::Files(files), timeout)
}

/// Returns 0 after the timeout.
fn wait_at_most(caller: &Caller<'_>, event: Event, timeout: Option<Duration>) -> Answer {
    let deadline = timeout.map(|timeout| caller.began + timeout);
    if caller.has_passed(deadline) {
        return Ok(Step::Return(0));
    }
    wait(event, deadline)
}
