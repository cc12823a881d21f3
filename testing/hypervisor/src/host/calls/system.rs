//! What a guest asks about its machine: random numbers, the time of day, its processors, and what it has used.

use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use rand::Rng;
use rustix::fs::MemfdFlags;
use rustix::io::Errno;

use super::caller::{Answer, Caller, Step, errno_of};

/// Every machine has two processors, whatever the real one has.
const PROCESSORS_MASK: u64 = 0b11;

/// Most random bytes that one call gives.
const RANDOM_BYTES_MAX: u64 = 1 << 20;

/// The files of `/proc` that measure the real machine, and what guests find there: 64 MiB, and no processor time.
const MEASUREMENTS: [(&str, &str); 3] = [
    ("stat", "1 (guest) R 0 0 0 0 0 0 0 0 0 0 0 0 0 0 20 0 1 0 0 67108864 16384\n"),
    ("status", "VmSize:\t65536 kB\nVmRSS:\t65536 kB\n"),
    ("uptime", "0.00 0.00\n"),
];

/// Puts a file with fixed content in place of one of the [`MEASUREMENTS`] that the caller is about to read.
pub(super) fn replace_measurements(caller: &Caller<'_>, file: &OwnedFd) -> Result<(), Errno> {
    let path =
        std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).map_err(errno_of)?;
    let found =
        MEASUREMENTS.iter().find(|(name, _)| path.starts_with("/proc") && path.ends_with(name));
    if let Some((name, text)) = found {
        let fixed = rustix::fs::memfd_create(*name, MemfdFlags::CLOEXEC)?;
        rustix::io::pwrite(&fixed, text.as_bytes(), 0)?;
        caller.world.trap.install(&caller.call, fixed.as_fd(), Some(caller.call.int(0)), true)?;
    }
    Ok(())
}

pub(super) fn getrandom(caller: &mut Caller<'_>) -> Answer {
    let [address, length, ..] = caller.call.arguments;
    fill_randomly(caller, address, length)
}

pub(super) fn fill_randomly(caller: &mut Caller<'_>, address: u64, length: u64) -> Answer {
    let mut bytes = vec![0; length.min(RANDOM_BYTES_MAX) as usize];
    caller.world.random.fill_bytes(&mut bytes);
    caller.guest().write(address, &bytes)?;
    Ok(Step::Return(bytes.len() as i64))
}

pub(super) fn gettimeofday(caller: &mut Caller<'_>) -> Answer {
    let time = caller.world.wall_clock(caller.machine);
    let address = caller.call.arguments[0];
    if address != 0 {
        caller.guest().write_words(address, [time.as_secs(), time.subsec_micros().into()])?;
    }
    Ok(Step::Return(0))
}

pub(super) fn time(caller: &mut Caller<'_>) -> Answer {
    let seconds = caller.world.wall_clock(caller.machine).as_secs();
    let address = caller.call.arguments[0];
    if address != 0 {
        caller.guest().write_words(address, [seconds])?;
    }
    Ok(Step::Return(seconds as i64))
}

pub(super) fn sched_getaffinity(caller: &mut Caller<'_>) -> Answer {
    caller.guest().write_words(caller.call.arguments[2], [PROCESSORS_MASK])?;
    Ok(Step::Return(size_of::<u64>() as i64))
}
