//! Ends a wait in the kernel that has no timeout of its own.

use std::mem::zeroed;
use std::ptr::null_mut;
use std::time::Duration;

use rustix::io::Errno;

use super::checked;

/// Sends SIGALRM to the thread that has started it, at an interval. The signal is blocked outside of
/// [`Alarm::interrupting`], so no other call of that thread fails with `INTR`.
pub(crate) struct Alarm {
    timer: libc::timer_t,
}

impl Alarm {
    pub(crate) fn start(interval: Duration) -> Result<Self, Errno> {
        extern "C" fn do_nothing(_: libc::c_int) {}
        change_mask(libc::SIG_BLOCK);
        // SAFETY: zero is valid for each field. Without `SA_RESTART`, the signal ends a wait.
        let mut action: libc::sigaction = unsafe { zeroed() };
        action.sa_sigaction = do_nothing as extern "C" fn(libc::c_int) as libc::sighandler_t;
        // SAFETY: the handler touches nothing.
        checked(unsafe { libc::sigaction(libc::SIGALRM, &raw const action, null_mut()) })?;

        // SAFETY: zero is valid for each field.
        let mut event: libc::sigevent = unsafe { zeroed() };
        event.sigev_notify = libc::SIGEV_THREAD_ID;
        event.sigev_signo = libc::SIGALRM;
        event.sigev_notify_thread_id = rustix::thread::gettid().as_raw_pid();
        let mut timer = null_mut();
        // SAFETY: it reads the event, and writes the timer's handle.
        checked(unsafe {
            libc::timer_create(libc::CLOCK_MONOTONIC, &raw mut event, &raw mut timer)
        })?;
        let alarm = Self { timer };

        let tv_sec = interval.as_secs() as libc::time_t;
        let interval = libc::timespec { tv_sec, tv_nsec: interval.subsec_nanos().into() };
        let schedule = libc::itimerspec { it_interval: interval, it_value: interval };
        // SAFETY: the timer exists, and the schedule is only read.
        checked(unsafe { libc::timer_settime(timer, 0, &raw const schedule, null_mut()) })?;
        Ok(alarm)
    }

    /// Makes a system call that fails with `INTR` when it has waited for an interval at most.
    pub(crate) fn interrupting<T>(&self, call: impl FnOnce() -> T) -> T {
        change_mask(libc::SIG_UNBLOCK);
        let result = call();
        change_mask(libc::SIG_BLOCK);
        result
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        // SAFETY: the timer exists, and is not used again.
        unsafe { libc::timer_delete(self.timer) };
    }
}

fn change_mask(how: libc::c_int) {
    // SAFETY: a zeroed set is empty. These calls fail only for an unknown signal or `how`.
    unsafe {
        let mut signals: libc::sigset_t = zeroed();
        libc::sigaddset(&raw mut signals, libc::SIGALRM);
        libc::pthread_sigmask(how, &raw const signals, null_mut());
    }
}
