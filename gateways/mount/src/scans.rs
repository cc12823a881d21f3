//! Tells the core's [`Scans`] what FUSE does not: how much a reader asks for at once, and how much memory it has.

use std::sync::Arc;

use onefold_files::mount::Ino;
use onefold_mount_core::Scans;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::callers::{is_in_proc, read_length, read_of_thread};

/// Readers that are looked at at once. Further ones are left out.
const SAMPLES_MAX: usize = 8;

pub(crate) struct ScanSampler {
    scans: Mutex<Scans>,
    samples: Arc<Semaphore>,
}

impl ScanSampler {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self { scans: Mutex::default(), samples: Arc::new(Semaphore::new(SAMPLES_MAX)) })
    }

    /// A file is opened for reading. True if that descriptor should bypass the pages.
    pub(crate) fn begin(&self, ino: Ino) -> bool {
        self.scans.lock().begin(ino)
    }

    pub(crate) fn note_direct_read(&self, ino: Ino, offset: u64, bytes: u32) {
        let mut scans = self.scans.lock();
        scans.note_served(ino, offset, bytes.into());
        scans.note_call(ino, bytes);
    }

    /// Looks at the reader on another thread, since `/proc` waits for a process that is in execve(2).
    pub(crate) fn note_page_read(self: Arc<Self>, ino: Ino, offset: u64, bytes: u32, thread: u32) {
        let is_due = self.scans.lock().note_served(ino, offset, bytes.into());
        if !is_due || !is_in_proc(thread) {
            return;
        }
        let Ok(permit) = self.samples.clone().try_acquire_owned() else { return };
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let Some(call_bytes) = read_length(thread) else { return };
            let Some(cgroups) = read_of_thread(thread, "cgroup") else { return };
            let memory_bytes = onefold_sandbox::memory_bytes_within(&cgroups);
            let mut scans = self.scans.lock();
            scans.note_call(ino, call_bytes);
            scans.note_reader(ino, memory_bytes);
        });
    }
}
