//! Interrupts the hypervisor's waits in the kernel at a steady pace.
//!
//! Receiving a call has no timeout, and does not notice that the caller has died. `poll` could wait for both, but the
//! kernel walks the list of all waiting guests for it, twice for each call.

use std::time::Duration;

use rustix::io::Errno;

use super::checked;

/// The real time between two interruptions.
const TICK: Duration = Duration::from_millis(20);

/// While it exists, the waits of the thread that has started it end with `INTR` after a [`TICK`] at most.
pub(crate) struct Ticker(libc::timer_t);

extern "C" fn do_nothing(_: i32) {}

impl Ticker {
    pub(crate) fn start() -> Result<Self, Errno> {
        // SAFETY: both structs consist of integers and pointers, which may be zero.
        let (mut action, mut event): (libc::sigaction, libc::sigevent) =
            unsafe { std::mem::zeroed() };
        action.sa_sigaction = do_nothing as extern "C" fn(i32) as usize;
        // SAFETY: the handler touches nothing.
        checked(unsafe { libc::sigaction(libc::SIGALRM, &action, std::ptr::null_mut()) })?;

        event.sigev_notify = libc::SIGEV_THREAD_ID;
        event.sigev_signo = libc::SIGALRM;
        event.sigev_notify_thread_id = rustix::thread::gettid().as_raw_pid();
        let mut timer = std::ptr::null_mut();
        // SAFETY: it reads the event and writes the timer.
        checked(unsafe { libc::timer_create(libc::CLOCK_MONOTONIC, &mut event, &mut timer) })?;
        let ticker = Self(timer);

        let tick = libc::timespec { tv_sec: 0, tv_nsec: TICK.subsec_nanos().into() };
        let times = libc::itimerspec { it_interval: tick, it_value: tick };
        // SAFETY: the timer exists, and the times are only read.
        checked(unsafe { libc::timer_settime(timer, 0, &times, std::ptr::null_mut()) })?;
        Ok(ticker)
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        // SAFETY: the timer exists, and nobody else has it.
        unsafe { libc::timer_delete(self.0) };
    }
}
