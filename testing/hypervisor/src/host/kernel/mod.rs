//! The interfaces of Linux that the hypervisor stands on. All unsafe code of the crate is in this folder.

#![expect(unsafe_code, reason = "no crate of the program wraps these calls")]

mod clock;
mod guest;
mod poll;
mod seccomp;
mod ticker;

use rustix::io::Errno;

pub(super) use self::clock::GuestClock;
pub(super) use self::guest::Guest;
pub(super) use self::poll::{Poller, await_any, is_ready};
pub(super) use self::seccomp::{Call, Trap, UNTRAPPED_SOCKETS, start_trapped};
pub(super) use self::ticker::Ticker;

/// Turns the C library's way of failing into Rust's.
fn checked<T: PartialOrd + Default>(result: T) -> Result<T, Errno> {
    if result < T::default() {
        return Err(Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO));
    }
    Ok(result)
}
