//! Notices when a silent cluster keeps processes from ending that have no request at the mount.
//!
//! The kernel holds locks of files, directories and pages while it waits for an answer, and no signal ends another
//! process's wait for most of those. Only `/proc` shows such a process, and not for which lock it waits.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use onefold_worker::blocking;
use parking_lot::Mutex;

use crate::callers;

/// A shorter silence is a pause, as for a change of leader, and no living process gets an error for it.
const PAUSE_MAX: Duration = Duration::from_secs(10);

const SCAN_EVERY: Duration = Duration::from_secs(1);

/// How long a dying thread has been seen blocked if it counts as queued. Before that it may wait for a disk. After
/// that, giving up the mount's requests has not freed it, so it waits for something else.
const QUEUED_TIME: Range<Duration> = Duration::from_secs(2)..Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct Outage {
    /// The count of the cluster's answers, and when a waiting request first saw it.
    silence: Mutex<Option<(u64, Instant)>>,
    blocked: tokio::sync::Mutex<Blocked>,
}

#[derive(Default)]
struct Blocked {
    scanned_at: Option<Instant>,
    /// When each was first seen. The kernel's limit on threads bounds it.
    threads: BTreeMap<u32, Instant>,
}

impl Blocked {
    fn update(&mut self, found: Vec<u32>, now: Instant) {
        let former = std::mem::take(&mut self.threads);
        for thread in found {
            self.threads.insert(thread, former.get(&thread).copied().unwrap_or(now));
        }
        self.scanned_at = Some(now);
    }

    fn has_queued(&self) -> bool {
        let Some(now) = self.scanned_at else { return false };
        self.threads.values().any(|since| QUEUED_TIME.contains(&(now - *since)))
    }
}

impl Outage {
    /// Whether the count of the cluster's answers has stood still for longer than a pause.
    pub(crate) fn has_begun(&self, answers: u64, now: Instant) -> bool {
        let mut silence = self.silence.lock();
        silence.take_if(|(seen, _)| *seen != answers);
        let (_, since) = silence.get_or_insert((answers, now));
        now - *since >= PAUSE_MAX
    }

    /// Whether a dying process seems to be queued behind a request of the mount.
    pub(crate) async fn holds_dying_process(&self) -> bool {
        let mut blocked = self.blocked.lock().await;
        if blocked.scanned_at.is_none_or(|at| at.elapsed() >= SCAN_EVERY) {
            let found = blocking(callers::blocked_dying_threads).await;
            blocked.update(found, Instant::now());
        }
        blocked.has_queued()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_answer_ends_an_outage() {
        let outage = Outage::default();
        let start = Instant::now();
        assert!(!outage.has_begun(7, start));
        assert!(outage.has_begun(7, start + PAUSE_MAX));
        assert!(!outage.has_begun(8, start + 2 * PAUSE_MAX));
    }

    #[test]
    fn a_thread_counts_as_queued_neither_at_once_nor_for_ever() {
        let mut blocked = Blocked::default();
        let start = Instant::now();
        for (time, is_queued) in
            [(Duration::ZERO, false), (QUEUED_TIME.start, true), (QUEUED_TIME.end, false)]
        {
            blocked.update(vec![7], start + time);
            assert_eq!(blocked.has_queued(), is_queued);
        }
    }
}
