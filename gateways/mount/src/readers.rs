//! A grace period for threads that may hold a page which the kernel has just dropped.
//!
//! `filemap_read` first takes its pages and then looks at the file's size, under no lock. If the size grows while a
//! thread is preempted between the two, it copies the zeros behind the former end. It does not sleep there, so a thread
//! that has slept, or has run for some time, is past that point.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use onefold_files::mount::Ino;
use onefold_mount_core::Caller;
use parking_lot::Mutex;

use crate::callers::{is_in_proc, own_thread, read_of_thread};

/// The threads that are remembered for one file.
const THREADS_MAX: usize = 64;

/// Far more processor time than the kernel needs between the two steps.
const RUN_NANOS_MIN: u64 = 1_000_000;

/// A thread that gets no processor must not stop the file's other users.
const GRACE_TIME_MAX: Duration = Duration::from_secs(1);
const LOOK_EVERY: Duration = Duration::from_micros(200);

/// By open file. The kernel's limit on those bounds it.
#[derive(Default)]
pub(crate) struct Readers(Mutex<BTreeMap<Ino, OpenFile>>);

#[derive(Default)]
struct OpenFile {
    handles: usize,
    /// The one that was seen last is first.
    threads: VecDeque<u32>,
}

/// How far a thread has come that runs, or waits for a processor.
struct Progress {
    sleeps: u64,
    run_nanos: u64,
}

impl Progress {
    /// Nothing if the thread sleeps, or has ended.
    fn of(thread: u32) -> Option<Self> {
        let status = read_of_thread(thread, "status")?;
        let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name));
        field("State:\tR")?;
        let sleeps = field("voluntary_ctxt_switches:\t")?.parse().ok()?;
        let run_nanos = read_of_thread(thread, "schedstat")?.split(' ').next()?.parse().ok()?;
        Some(Self { sleeps, run_nanos })
    }

    fn is_past(&self, before: &Self) -> bool {
        self.sleeps > before.sleeps || self.run_nanos >= before.run_nanos + RUN_NANOS_MIN
    }
}

impl Readers {
    pub(crate) fn note_open(&self, ino: Ino, caller: Caller, flags: i32) {
        self.0.lock().entry(ino).or_default().handles += 1;
        if let Some(thread) = caller.0
            && flags & libc::O_ACCMODE != libc::O_WRONLY
        {
            self.note(ino, thread);
        }
    }

    pub(crate) fn note_release(&self, ino: Ino) {
        let mut files = self.0.lock();
        match files.get_mut(&ino) {
            Some(file) if file.handles > 1 => file.handles -= 1,
            _ => drop(files.remove(&ino)),
        }
    }

    /// A thread asks for the pages of a file, or for its size.
    pub(crate) fn note(&self, ino: Ino, thread: u32) {
        if is_in_proc(thread)
            && let Some(file) = self.0.lock().get_mut(&ino)
        {
            file.threads.retain(|known| *known != thread);
            file.threads.push_front(thread);
            file.threads.truncate(THREADS_MAX);
        }
    }

    /// Nothing if no program has the file open.
    pub(crate) fn of(&self, ino: Ino) -> Option<Vec<u32>> {
        Some(self.0.lock().get(&ino)?.threads.iter().copied().collect())
    }

    /// Blocks until no known reader can hold a page that was dropped before this call, without having seen the size.
    pub(crate) fn wait_for_grace_period(&self, ino: Ino) {
        let until = Instant::now() + GRACE_TIME_MAX;
        let mut running = Vec::new();
        for thread in self.of(ino).unwrap_or_default() {
            if thread != own_thread()
                && let Some(progress) = Progress::of(thread)
            {
                running.push((thread, progress));
            }
        }
        while !running.is_empty() && Instant::now() < until {
            std::thread::sleep(LOOK_EVERY);
            running.retain(|(thread, before)| {
                Progress::of(*thread).is_some_and(|now| !now.is_past(before))
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_readers_are_kept_until_the_last_release() {
        let readers = Readers::default();
        readers.note_open(Ino(2), Caller(Some(7)), libc::O_RDONLY);
        readers.note_open(Ino(2), Caller(Some(8)), libc::O_WRONLY);
        readers.note_release(Ino(2));
        assert_eq!(readers.of(Ino(2)), Some(vec![7]));
        for thread in (1..200).rev() {
            readers.note(Ino(2), thread);
        }
        assert_eq!(readers.of(Ino(2)), Some(Vec::from_iter(1..=THREADS_MAX as u32)));
        readers.note_release(Ino(2));
        readers.note(Ino(2), 7);
        assert_eq!(readers.of(Ino(2)), None);
    }

    #[test]
    fn a_thread_that_has_slept_has_made_progress() {
        let before = Progress::of(own_thread()).unwrap();
        assert!(!before.is_past(&before));
        // A thread that is preempted for all of a sleep does not count it.
        let has_passed = (0..1000).any(|_| {
            std::thread::sleep(LOOK_EVERY);
            Progress::of(own_thread()).unwrap().is_past(&before)
        });
        assert!(has_passed);
    }
}
