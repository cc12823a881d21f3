//! Where the threads of processes run, and how often they are woken.

use std::fs;

use anyhow::{Context, Result};
use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_setaffinity};

const SERVING: usize = 0;
const OTHERS: usize = 1;

/// Gives the first process a core of its own, and the others and this one the next.
pub(crate) fn divide(processes: &[u32]) -> Result<()> {
    for (at, process) in processes.iter().copied().chain([std::process::id()]).enumerate() {
        let mut set = CpuSet::new();
        set.set(if at == 0 { SERVING } else { OTHERS });
        for thread in fs::read_dir(format!("/proc/{process}/task"))? {
            let name = thread?.file_name();
            let id = name.to_str().and_then(|it| it.parse().ok()).and_then(Pid::from_raw);
            // A thread may end meanwhile.
            let _ = sched_setaffinity(Some(id.context("threads have numbers")?), &set);
        }
    }
    Ok(())
}

/// How often the living threads of these processes have slept, and so had to be woken.
pub(crate) fn wake_ups(processes: &[u32]) -> Result<u64> {
    let mut total = 0;
    for process in processes {
        for thread in fs::read_dir(format!("/proc/{process}/task"))? {
            // A thread may end meanwhile.
            let Ok(status) = fs::read_to_string(thread?.path().join("status")) else { continue };
            let count =
                status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
            total += count.context("no count of context switches")?.trim().parse::<u64>()?;
        }
    }
    Ok(total)
}
