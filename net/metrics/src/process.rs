//! What the system reports on this process, under the names that Prometheus' own clients use.

use std::fs;
use std::time::{Duration, UNIX_EPOCH};

use crate::Scope;

/// The unit of time in `/proc/self/stat`, which Linux keeps fixed for programs that read it.
const TICKS_PER_SECOND: f64 = 100.0;

/// Adds the `process_` metrics. Without Linux's `/proc` there are none.
pub fn collect(scope: &mut Scope) {
    let Some(stat) = stat() else { return };
    let mut scope = scope.prefixed("process");
    let cpu_seconds = stat.cpu_ticks as f64 / TICKS_PER_SECOND;
    scope.counter("cpu_seconds_total", "User and system CPU time, in seconds.", cpu_seconds);
    if let Some(bytes) = resident_bytes() {
        scope.gauge("resident_memory_bytes", "Resident memory, in bytes.", bytes);
    }
    if let Some(bytes) = memory("VmSize:") {
        scope.gauge("virtual_memory_bytes", "Reserved address space, in bytes.", bytes);
    }
    if let Some(booted) = boot_time() {
        let started = booted + stat.start_ticks as f64 / TICKS_PER_SECOND;
        scope.gauge("start_time_seconds", "When the process started, as Unix time.", started);
    }
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        scope.gauge("open_fds", "Open file descriptors.", open.count());
    }
    if let Some(limit) = rustix::process::getrlimit(rustix::process::Resource::Nofile).current {
        scope.gauge("max_fds", "The limit on open file descriptors.", limit);
    }
}

/// User and system CPU time of this process, where the system tells.
pub fn processor_time() -> Option<Duration> {
    Some(Duration::from_secs_f64(stat()?.cpu_ticks as f64 / TICKS_PER_SECOND))
}

/// The resident memory of this process, where the system tells.
pub fn resident_bytes() -> Option<u64> {
    memory("VmRSS:")
}

/// The numbers of `/proc/self/stat`, as in proc(5).
struct Stat {
    cpu_ticks: u64,
    start_ticks: u64,
}

fn stat() -> Option<Stat> {
    let text = fs::read_to_string("/proc/self/stat").ok()?;
    // The name of the program, in parentheses, may hold anything; the third field follows it.
    let fields: Vec<&str> = text.rsplit_once(')')?.1.split_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
    Some(Stat { cpu_ticks: field(14)? + field(15)?, start_ticks: field(22)? })
}

/// A line of `/proc/self/status`, in bytes.
fn memory(name: &str) -> Option<u64> {
    let text = fs::read_to_string("/proc/self/status").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kibibytes << 10)
}

/// When the system started, in seconds since 1970.
fn boot_time() -> Option<f64> {
    let uptime = fs::read_to_string("/proc/uptime").ok()?;
    let uptime: f64 = uptime.split_whitespace().next()?.parse().ok()?;
    Some(UNIX_EPOCH.elapsed().ok()?.as_secs_f64() - uptime)
}
