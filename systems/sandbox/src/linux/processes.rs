//! The helper and process 1.

use std::convert::Infallible;
use std::fs;
use std::io::{self, PipeWriter, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus, exit};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;

use rustix::process::{
    Pid, Resource, Rlimit, Signal, WaitOptions, getegid, geteuid, getrlimit,
    set_parent_process_death_signal, setrlimit, setsid, wait,
};
use rustix::thread::UnshareFlags;

use super::{During, privileges, requests, sys, tree};
use crate::Plan;

/// The helper, process 1 and its clock.
pub(super) const OWN_THREADS: u64 = 3;
/// As with `timeout`.
const EXIT_OUT_OF_TIME: i32 = 124;

/// Runs the shell, and ends as it did; or serves a session.
pub(super) fn run(plan: &Plan, shell: Option<Command>) -> Result<Infallible, String> {
    plan.cgroups.iter().try_for_each(|it| fs::write(it, "0")).during("entering a cgroup")?;
    // When the machine runs out of memory, the node is to be the one that stays.
    fs::write("/proc/self/oom_score_adj", "1000").during("writing to /proc")?;
    lower(Resource::Core, 0).during("setting limits")?;
    let is_root = enter_namespaces(plan.network).during("making namespaces")?;
    let (mut heard, told) = io::pipe().during("making a pipe")?;
    if sys::fork().during("starting process 1")?.is_none() {
        drop(heard);
        return run_as_init(plan, is_root, shell, told);
    }
    drop(told);
    let own =
        wait(WaitOptions::empty()).during("waiting")?.map_or(0, |(_, status)| status.as_raw());
    // Process 1 cannot die by a signal of its own, so it tells how the shell ended.
    let mut words = Vec::new();
    heard.read_to_end(&mut words).during("waiting")?;
    let status = ExitStatus::from_raw(words.last_chunk().map_or(own, |it| i32::from_ne_bytes(*it)));
    if let Some(signal) = status.signal() {
        sys::die_by(signal);
    }
    exit(status.code().unwrap_or(1))
}

/// Says whether this is the machine's root, who needs no namespace of users.
fn enter_namespaces(network: bool) -> io::Result<bool> {
    let mut flags =
        UnshareFlags::NEWNS | UnshareFlags::NEWPID | UnshareFlags::NEWIPC | UnshareFlags::NEWUTS;
    flags.set(UnshareFlags::NEWNET, !network);
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    let is_root = user == 0 && sys::unshare(flags).is_ok();
    if !is_root {
        sys::unshare(flags | UnshareFlags::NEWUSER)?;
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", format!("{user} {user} 1"))?;
        fs::write("/proc/self/gid_map", format!("{group} {group} 1"))?;
    }
    if !network {
        sys::raise_loopback()?;
    }
    Ok(is_root)
}

fn run_as_init(
    plan: &Plan,
    is_root: bool,
    shell: Option<Command>,
    mut helper: PipeWriter,
) -> Result<Infallible, String> {
    tree::enter(plan)?;
    privileges::give_up(is_root && plan.strict)?;
    // Not earlier: a change of user clears it. The write fails if the helper died meanwhile.
    set_parent_process_death_signal(Some(Signal::KILL)).during("following the helper")?;
    helper.write_all(&[0]).during("following the helper")?;
    setsid().during("leaving the terminal")?;
    let (limits, (clock, events)) = (plan.limits, sync_channel(2));
    std::thread::Builder::new()
        .spawn(move || watch_time(&events, limits.seconds))
        .during("starting the clock")?;
    if plan.cgroups.is_empty() {
        lower(Resource::Nproc, limits.processes.saturating_add(OWN_THREADS))
            .during("setting limits")?;
    }
    let run = |mut shell: Command| {
        if plan.cgroups.is_empty() {
            sys::limit_data(&mut shell, limits.memory_bytes);
        }
        clock.send(()).during("starting the clock")?;
        let status = run_to_end(shell)?;
        clock.send(()).during("stopping the clock").map(|()| status)
    };
    match shell {
        Some(shell) => helper.write_all(&run(shell)?.to_ne_bytes()).during("telling the helper")?,
        None => requests::serve(plan, run)?,
    }
    exit(0)
}

/// The events are the start and the end of each command.
fn watch_time(events: &Receiver<()>, seconds: u64) {
    while events.recv().is_ok() {
        if events.recv_timeout(Duration::from_secs(seconds)) == Err(RecvTimeoutError::Timeout) {
            eprintln!("sandbox: the time limit of {seconds} s is over");
            exit(EXIT_OUT_OF_TIME);
        }
    }
}

/// Answers the shell's wait status, once all that it has left running is dead too.
fn run_to_end(mut command: Command) -> Result<i32, String> {
    let shell = Pid::from_child(&command.spawn().during("starting /bin/sh")?);
    // It holds the shell's ends of the pipes.
    drop(command);
    loop {
        if let Some((_, status)) =
            wait(WaitOptions::empty()).during("waiting")?.filter(|(ended, _)| *ended == shell)
        {
            sys::kill_namespace();
            while wait(WaitOptions::empty()).is_ok() {}
            return Ok(status.as_raw());
        }
    }
}

pub(super) fn lower(resource: Resource, most: u64) -> io::Result<()> {
    let most = Some(getrlimit(resource).maximum.map_or(most, |before| before.min(most)));
    Ok(setrlimit(resource, Rlimit { current: most, maximum: most })?)
}
