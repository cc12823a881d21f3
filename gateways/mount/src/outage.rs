//! Notices when a silent cluster keeps processes from ending that have no request at the mount.
//!
//! The kernel holds locks of files, directories and pages while it waits for an answer, and no signal ends another
//! process's wait for most of those. Only `/proc` shows such a process, and [what it may wait for](crate::queued).

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_worker::blocking;
use parking_lot::Mutex;

use crate::mountpoint::Device;
use crate::queued::{Subject, Uses, directory_made_by};
use crate::{Mount, callers};

/// A shorter silence is a pause, as for a change of leader, and no living process gets an error for it.
const PAUSE_MAX: Duration = Duration::from_secs(10);

const SCAN_EVERY: Duration = Duration::from_secs(1);

/// If giving up requests has not freed a dying thread in this time, it waits for something else.
const QUEUED_TIME_MAX: Duration = Duration::from_secs(60);

pub(crate) struct Outage {
    device: Device,
    /// The count of the cluster's answers, and when a waiting request first saw it.
    silence: Mutex<Option<(u64, Instant)>>,
    blocked: tokio::sync::Mutex<Blocked>,
}

#[derive(Default)]
struct Blocked {
    scanned_at: Option<Instant>,
    /// When each was first seen. The kernel's limit on threads bounds it.
    threads: BTreeMap<u32, (Instant, Uses)>,
}

impl Blocked {
    fn update(&mut self, found: Vec<(u32, Uses)>, now: Instant) {
        let former = std::mem::take(&mut self.threads);
        for (thread, uses) in found {
            let since = former.get(&thread).map_or(now, |(since, _)| *since);
            self.threads.insert(thread, (since, uses));
        }
        self.scanned_at = Some(now);
    }

    fn queued_for(&self, time: Duration) -> impl Iterator<Item = &Uses> {
        self.threads.values().filter_map(move |(since, uses)| {
            let waited = self.scanned_at? - *since;
            (time..QUEUED_TIME_MAX).contains(&waited).then_some(uses)
        })
    }
}

fn scan(mount: &Mount, device: Device) -> Vec<(u32, Uses)> {
    let threads = callers::blocked_dying_threads();
    if threads.is_empty() {
        return Vec::new();
    }
    let links = mount.known_links();
    threads.into_iter().map(|thread| (thread, Uses::of(thread, device, &links))).collect()
}

impl Outage {
    pub(crate) fn new(device: Device) -> Self {
        Self { device, silence: Mutex::default(), blocked: tokio::sync::Mutex::default() }
    }

    /// Whether the count of the cluster's answers has stood still for longer than a pause.
    pub(crate) fn has_begun(&self, answers: u64, now: Instant) -> bool {
        let mut silence = self.silence.lock();
        silence.take_if(|(seen, _)| *seen != answers);
        let (_, since) = silence.get_or_insert((answers, now));
        now - *since >= PAUSE_MAX
    }

    /// Whether a dying process that uses an inode has been blocked for some time.
    pub(crate) async fn holds_dying_process(
        &self,
        mount: &Arc<Mount>,
        subject: &Subject,
        time: Duration,
    ) -> bool {
        let mut blocked = self.blocked.lock().await;
        if blocked.scanned_at.is_none_or(|at| at.elapsed() >= SCAN_EVERY) {
            let device = self.device;
            let mount = mount.clone();
            let found = blocking(move || scan(&mount, device)).await;
            blocked.update(found, Instant::now());
        }
        blocked.queued_for(time).any(|uses| uses.includes(subject))
    }

    /// Whether the caller of a request surely waits in mkdir(2) of a path in the mount. One that has no number in
    /// `/proc` can be found there only while no other request waits.
    pub(crate) async fn is_making(&self, caller: u32, path: PathBuf, is_alone: bool) -> bool {
        let device = self.device;
        let makes = move |thread| directory_made_by(thread, device).as_ref() == Some(&path);
        if callers::is_in_proc(caller) {
            return blocking(move || makes(caller)).await;
        }
        is_alone && blocking(move || callers::all_threads().into_iter().any(makes)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_answer_ends_an_outage() {
        let outage = Outage::new((0, 0));
        let start = Instant::now();
        assert!(!outage.has_begun(7, start));
        assert!(outage.has_begun(7, start + PAUSE_MAX));
        assert!(!outage.has_begun(8, start + 2 * PAUSE_MAX));
    }

    #[test]
    fn a_thread_counts_as_queued_neither_at_once_nor_for_ever() {
        let mut blocked = Blocked::default();
        let start = Instant::now();
        for (time, count) in [(Duration::ZERO, 0), (SCAN_EVERY, 1), (QUEUED_TIME_MAX, 0)] {
            blocked.update(vec![(7, Uses::default())], start + time);
            assert_eq!(blocked.queued_for(SCAN_EVERY).count(), count);
        }
    }
}
