//! Making threads and processes, waiting for children, and signals.

use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal};

use super::caller::{Answer, Birth, Caller, Step, errno_of, wait};
use crate::host::scheduler::{Event, ProcessId};

/// The virtual time that a program takes to load.
pub(in crate::host) const LOADING_TIME: Duration = Duration::from_millis(10);

pub(super) fn clone(caller: &mut Caller<'_>) -> Answer {
    let [flags, _, _, child_tid, ..] = caller.call.arguments;
    birth(flags as i32, child_tid)
}

pub(super) fn clone3(caller: &mut Caller<'_>) -> Answer {
    let [flags, _, child_tid] = caller.guest().read_words(caller.call.arguments[0])?;
    birth(flags as i32, child_tid)
}

pub(super) fn fork(_: &mut Caller<'_>) -> Answer {
    birth(0, 0)
}

pub(super) fn vfork(_: &mut Caller<'_>) -> Answer {
    birth(libc::CLONE_VFORK, 0)
}

fn birth(flags: i32, child_tid: u64) -> Answer {
    Ok(Step::Clone(Birth {
        is_thread: flags & libc::CLONE_THREAD != 0,
        suspends_parent: flags & libc::CLONE_VFORK != 0,
        exit_futex: (flags & libc::CLONE_CHILD_CLEARTID != 0).then_some(child_tid),
    }))
}

pub(super) fn wait4(caller: &mut Caller<'_>) -> Answer {
    let pid = Some(caller.call.int(0)).filter(|pid| *pid > 0);
    await_child(caller, pid, caller.call.int(2))
}

pub(super) fn waitid(caller: &mut Caller<'_>) -> Answer {
    let names_pid = caller.call.int(0) == libc::P_PID as i32;
    await_child(caller, names_pid.then_some(caller.call.int(1)), caller.call.int(3))
}

/// Passes the call once the child has ended; without a `pid`, once any child has.
fn await_child(caller: &mut Caller<'_>, pid: Option<i32>, options: i32) -> Answer {
    let is_meant = |child: i32| pid.is_none_or(|pid| pid == child);
    let is_zombie = |child: &i32| {
        Pid::from_raw(*child).is_some_and(|pid| rustix::process::test_kill_process(pid).is_ok())
    };
    let ended = &mut caller.world.process(caller.process).ended_children;
    ended.retain(is_zombie);
    let has_ended = ended.iter().copied().any(is_meant);
    let mut children =
        caller.world.processes.values().filter(|process| process.parent == Some(caller.process));
    let is_running = children.any(|child| is_meant(child.guest.pid.as_raw_pid()));
    if options & libc::WNOHANG != 0 || has_ended || !is_running {
        return Ok(Step::Pass);
    }
    wait(Event::Signal, None)
}

pub(super) fn await_signal(caller: &mut Caller<'_>) -> Answer {
    if caller.guest().signals().map_err(errno_of)?.pending != 0 {
        return Ok(Step::Pass);
    }
    wait(Event::Signal, None)
}

/// A guest's signals reach only guests.
pub(super) fn kill(caller: &mut Caller<'_>) -> Answer {
    if caller.call.int(1) == 0 {
        return Ok(Step::Pass);
    }
    let signal = Signal::from_named_raw(caller.call.int(1)).ok_or(Errno::INVAL)?;
    let target = caller.call.int(0);
    let group_of = |pid| rustix::process::getpgid(Some(pid)).map_or(0, Pid::as_raw_pid);
    let own_group = group_of(caller.guest().pid);
    let is_meant = |pid: Pid| match target {
        0 => group_of(pid) == own_group,
        ..0 => group_of(pid) == -target,
        1.. => pid.as_raw_pid() == target,
    };
    let world = &mut *caller.world;
    let meant = world.processes.iter().filter(|(_, process)| is_meant(process.guest.pid));
    let meant: Vec<ProcessId> = meant.map(|(id, _)| *id).collect();
    if meant.is_empty() && !world.ended_pids.contains(&target) {
        return Err(Errno::SRCH);
    }
    for process in meant {
        world.signal(process, signal).map_err(errno_of)?;
    }
    Ok(Step::Return(0))
}
