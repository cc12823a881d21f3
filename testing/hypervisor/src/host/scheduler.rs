//! Which threads wait for what, and which one runs next.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::os::fd::OwnedFd;
use std::time::Duration;

use chacha20::ChaCha8Rng;
use rand::RngExt;
use rustix::io::Errno;

use super::kernel::Poller;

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
    /// A child ends, or a signal arrives.
    Signal,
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
    poller: Poller,
}

impl Scheduler {
    pub(super) fn new() -> Result<Self, Errno> {
        Ok(Self {
            ready: Vec::new(),
            waits: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            futexes: BTreeMap::new(),
            poller: Poller::new()?,
        })
    }

    /// Enters a thread that neither waits nor is ready.
    pub(super) fn make_ready(&mut self, thread: ThreadId) {
        self.ready.push(thread);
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

    /// Wakes the threads whose files are ready, or whose deadlines have come.
    pub(super) fn wake_due(&mut self, now: Duration) -> Result<(), Errno> {
        for (token, _) in self.poller.take_events()? {
            self.wake(ThreadId(token));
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
