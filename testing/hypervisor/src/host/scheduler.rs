//! Which threads wait for what, and which one runs next.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::os::fd::OwnedFd;
use std::time::Duration;

use chacha20::ChaCha8Rng;
use rand::RngExt;
use rustix::io::Errno;

use super::kernel::{Poller, is_ready};

/// Threads are numbered in the order of their births, since the kernel's ids differ between runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ThreadId(pub(super) u64);

/// A process has the number of its first thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ProcessId(pub(super) u64);

/// An address in the memory of a process.
pub(super) type Futex = (ProcessId, u64);

/// What ends a wait, apart from its deadline.
pub(super) enum Event {
    /// Only the deadline ends it.
    Deadline,
    Futex(Futex),
    /// One of these files gets one of its events of `poll`.
    Files(Vec<(OwnedFd, i16)>),
    /// An instance of epoll that the scheduler [watches](Scheduler::watch_epoll) may have events.
    Epoll(EpollId),
    /// A child ends, or a signal arrives.
    Signal,
}

/// A guest's descriptor of an instance of epoll, as a token that no thread's number can be.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EpollId(u64);

impl EpollId {
    pub(super) fn new(process: ProcessId, descriptor: i32) -> Self {
        Self(process.0 << 32 | u64::from(descriptor.cast_unsigned()))
    }
}

/// Most waits of a node are for an instance of epoll, so that is watched from its first wait on.
struct Epoll {
    file: OwnedFd,
    /// Whether something has happened since it was last found without events.
    may_have_events: bool,
    waiters: Vec<ThreadId>,
}

pub(super) struct Wait {
    pub(super) event: Event,
    pub(super) deadline: Option<Duration>,
}

pub(super) struct Scheduler {
    ready: Vec<ThreadId>,
    waits: BTreeMap<ThreadId, Wait>,
    deadlines: BTreeSet<(Duration, ThreadId)>,
    futexes: BTreeMap<Futex, VecDeque<ThreadId>>,
    epolls: BTreeMap<EpollId, Epoll>,
    poller: Poller,
}

impl Scheduler {
    pub(super) fn new() -> Result<Self, Errno> {
        Ok(Self {
            ready: Vec::new(),
            waits: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            futexes: BTreeMap::new(),
            epolls: BTreeMap::new(),
            poller: Poller::new()?,
        })
    }

    /// Enters a thread that neither waits nor is ready.
    pub(super) fn make_ready(&mut self, thread: ThreadId) {
        self.ready.push(thread);
    }

    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Takes any of the threads that are ready.
    pub(super) fn pick(&mut self, random: &mut ChaCha8Rng) -> Option<ThreadId> {
        if self.ready.is_empty() {
            return None;
        }
        Some(self.ready.swap_remove(random.random_range(..self.ready.len())))
    }

    pub(super) fn park(&mut self, thread: ThreadId, wait: Wait) -> Result<(), Errno> {
        match &wait.event {
            Event::Futex(futex) => self.futexes.entry(*futex).or_default().push_back(thread),
            Event::Files(files) => {
                for (file, events) in files {
                    self.poller.watch(file, (*events).into(), thread.0)?;
                }
            }
            Event::Epoll(id) => {
                self.epolls.get_mut(id).expect("it is watched").waiters.push(thread)
            }
            Event::Deadline | Event::Signal => {}
        }
        self.deadlines.extend(wait.deadline.map(|deadline| (deadline, thread)));
        self.waits.insert(thread, wait);
        Ok(())
    }

    /// Ends the thread's wait, if it waits. Its call is then tried again.
    pub(super) fn wake(&mut self, thread: ThreadId) {
        let Some(wait) = self.waits.remove(&thread) else { return };
        if let Some(deadline) = wait.deadline {
            self.deadlines.remove(&(deadline, thread));
        }
        match wait.event {
            Event::Futex(futex) => {
                let waiters = self.futexes.get_mut(&futex).expect("the thread was entered");
                waiters.retain(|waiter| *waiter != thread);
                if waiters.is_empty() {
                    self.futexes.remove(&futex);
                }
            }
            Event::Files(files) => {
                for (file, _) in files {
                    self.poller.unwatch(file).expect("the file was entered");
                }
            }
            Event::Epoll(id) => {
                if let Some(epoll) = self.epolls.get_mut(&id) {
                    epoll.waiters.retain(|waiter| *waiter != thread);
                }
            }
            Event::Deadline | Event::Signal => {}
        }
        self.ready.push(thread);
    }

    /// Wakes the oldest waiters of a futex, and says how many there were.
    pub(super) fn wake_futex(&mut self, futex: Futex, count_max: usize) -> usize {
        let waiters = self.futexes.get(&futex).into_iter().flatten();
        let woken: Vec<_> = waiters.take(count_max).copied().collect();
        for &thread in &woken {
            self.wake(thread);
        }
        woken.len()
    }

    pub(super) fn awaits_signal(&self, thread: ThreadId) -> bool {
        self.waits.get(&thread).is_some_and(|wait| matches!(wait.event, Event::Signal))
    }

    pub(super) fn watch_epoll(&mut self, id: EpollId, file: OwnedFd) -> Result<(), Errno> {
        self.poller.watch(&file, libc::EPOLLIN, id.0)?;
        self.epolls.insert(id, Epoll { file, may_have_events: true, waiters: Vec::new() });
        Ok(())
    }

    /// Whether an instance of epoll has events, or `None` if it is not watched. The newest ones wake a waiter at once.
    pub(super) fn has_events(&mut self, id: EpollId) -> Result<Option<bool>, Errno> {
        let Some(epoll) = self.epolls.get_mut(&id) else { return Ok(None) };
        if epoll.may_have_events {
            epoll.may_have_events = is_ready(&epoll.file, libc::POLLIN)?;
        }
        Ok(Some(epoll.may_have_events))
    }

    /// Forgets the instances of epoll of a process that has ended, or whose descriptors may now name others.
    pub(super) fn unwatch_epolls(&mut self, process: ProcessId) {
        let own = EpollId::new(process, 0)..=EpollId::new(process, i32::MAX);
        for (_, epoll) in Vec::from_iter(self.epolls.extract_if(own, |_, _| true)) {
            self.poller.unwatch(epoll.file).expect("the file was entered");
            for waiter in epoll.waiters {
                self.wake(waiter);
            }
        }
    }

    /// Wakes the threads whose files are ready, or whose deadlines have come.
    pub(super) fn wake_due(&mut self, now: Duration) -> Result<(), Errno> {
        for (token, _) in self.poller.take_events()? {
            let Some(epoll) = self.epolls.get_mut(&EpollId(token)) else {
                self.wake(ThreadId(token));
                continue;
            };
            epoll.may_have_events = true;
            for waiter in std::mem::take(&mut epoll.waiters) {
                self.wake(waiter);
            }
        }
        while let Some(&(_, thread)) = self.deadlines.first().filter(|first| first.0 <= now) {
            self.wake(thread);
        }
        Ok(())
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Forgets a thread that has died.
    pub(super) fn remove(&mut self, thread: ThreadId) {
        self.wake(thread);
        self.ready.retain(|ready| *ready != thread);
    }
}
