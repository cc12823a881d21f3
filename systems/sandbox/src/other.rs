//! Systems other than Linux have no sandbox.

use std::fs::File;
use std::io;
use std::os::unix::net::UnixStream;
use std::process::Command;

use crate::{Job, Plan};

/// Holds nothing here.
#[derive(Default)]
pub struct Cgroup(());

impl Cgroup {
    /// There are no limits to meet.
    pub fn limit_met(&self) -> Option<&'static str> {
        None
    }
}

/// Not known here.
pub fn machine_memory_bytes() -> u64 {
    u64::MAX
}

/// Not known here, so it is that of a small machine.
pub fn usable_memory_bytes() -> u64 {
    8 << 30
}

/// There are no cgroups here.
pub fn memory_bytes_within(_cgroups: &str) -> u64 {
    usable_memory_bytes()
}

/// Does nothing here.
pub fn serve_as_helper() {}

pub(crate) fn prepare(
    _: Plan,
    _: Option<&str>,
    _: &[(String, String)],
) -> Result<(Command, Cgroup), String> {
    Err("that needs Linux".to_owned())
}

pub(crate) fn send(_: &UnixStream, _: &Job<'_>, _: &[File; 3]) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
