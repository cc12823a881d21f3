//! Asks the kernel which files are ready.

use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use rustix::io::{Errno, retry_on_intr};

use super::checked;

/// Most events that one call fetches.
const EVENTS_MAX: usize = 64;

/// Whether the file has one of these events, an error or a hangup.
pub(crate) fn is_ready(file: impl AsFd, events: i16) -> Result<bool, Errno> {
    let [is_ready] = retry_on_intr(|| poll([(file.as_fd(), events)], 0))?;
    Ok(is_ready)
}

/// Waits until one of the files is readable or a signal arrives, and says for each whether it is.
pub(crate) fn await_any<const N: usize>(files: [BorrowedFd<'_>; N]) -> Result<[bool; N], Errno> {
    match poll(files.map(|file| (file, libc::POLLIN)), -1) {
        Err(Errno::INTR) => Ok([false; N]),
        polled => polled,
    }
}

fn poll<const N: usize>(
    files: [(BorrowedFd<'_>, i16); N],
    timeout_ms: i32,
) -> Result<[bool; N], Errno> {
    let mut polled =
        files.map(|(file, events)| libc::pollfd { fd: file.as_raw_fd(), events, revents: 0 });
    // SAFETY: the array has `N` entries.
    checked(unsafe { libc::poll(polled.as_mut_ptr(), N as libc::nfds_t, timeout_ms) })?;
    Ok(polled.map(|entry| entry.revents != 0))
}

/// An instance of epoll.
pub(crate) struct Poller(OwnedFd);

impl Poller {
    pub(crate) fn new() -> Result<Self, Errno> {
        // SAFETY: it takes an integer.
        let file = checked(unsafe { libc::epoll_create1(libc::EPOLL_CLOEXEC) })?;
        // SAFETY: the descriptor is new, and nobody else owns it.
        Ok(Self(unsafe { OwnedFd::from_raw_fd(file) }))
    }

    /// Reports `token` whenever the file gets one of the events.
    pub(crate) fn watch(&self, file: impl AsFd, events: i32, token: u64) -> Result<(), Errno> {
        let events = (events | libc::EPOLLET).cast_unsigned();
        self.change(libc::EPOLL_CTL_ADD, file.as_fd(), libc::epoll_event { events, u64: token })
    }

    /// Closing a descriptor is not enough while a guest has the same file open.
    pub(crate) fn unwatch(&self, file: impl AsFd) -> Result<(), Errno> {
        self.change(libc::EPOLL_CTL_DEL, file.as_fd(), libc::epoll_event { events: 0, u64: 0 })
    }

    fn change(
        &self,
        operation: i32,
        file: BorrowedFd<'_>,
        mut event: libc::epoll_event,
    ) -> Result<(), Errno> {
        // SAFETY: the kernel only reads the event.
        let changed = unsafe {
            libc::epoll_ctl(self.0.as_raw_fd(), operation, file.as_raw_fd(), &raw mut event)
        };
        checked(changed).map(drop)
    }

    /// The tokens with their events since the last call, ordered by token. It does not wait.
    pub(crate) fn take_events(&self) -> Result<Vec<(u64, i32)>, Errno> {
        let mut taken = Vec::new();
        loop {
            let mut events = [libc::epoll_event { events: 0, u64: 0 }; EVENTS_MAX];
            // SAFETY: the array has as many entries as the kernel is told.
            let count = checked(unsafe {
                libc::epoll_wait(self.0.as_raw_fd(), events.as_mut_ptr(), EVENTS_MAX as i32, 0)
            })? as usize;
            taken.extend(events[..count].iter().map(|event| (event.u64, event.events as i32)));
            if count < EVENTS_MAX {
                taken.sort_unstable();
                return Ok(taken);
            }
        }
    }
}
