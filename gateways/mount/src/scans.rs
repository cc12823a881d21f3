//! Tells the core's [`Scans`] what FUSE does not: how much a reader asks for at once, and how much memory it has.

use std::path::Path;
use std::sync::Arc;

use onefold_files::mount::Ino;
use onefold_mount_core::Scans;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::callers::{is_in_proc, read_length, read_of_thread};

/// Readers that are looked at at once. Further ones are left out.
const SAMPLES_MAX: usize = 8;

/// For cgroups of version 2 and 1: the mark of their line in cgroups(7), their folder, and the file with the limit.
const CGROUPS: [(&str, &str, &str); 2] = [
    ("::/", "/sys/fs/cgroup", "memory.max"),
    (":memory:/", "/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
];

pub(crate) struct ScanSampler {
    scans: Mutex<Scans>,
    samples: Arc<Semaphore>,
}

/// The machine's, or the least that a cgroup above the thread allows.
fn memory_bytes_of(thread: u32) -> u64 {
    let machine = rustix::system::sysinfo();
    let mut least = (machine.totalram as usize).saturating_mul(machine.mem_unit as usize) as u64;
    let listed = read_of_thread(thread, "cgroup").unwrap_or_default();
    for (mark, top, file) in CGROUPS {
        let Some((_, own)) = listed.lines().find_map(|line| line.split_once(mark)) else {
            continue;
        };
        for group in Path::new(own).ancestors() {
            let limit = std::fs::read_to_string(Path::new(top).join(group).join(file));
            least = least.min(limit.unwrap_or_default().trim().parse().unwrap_or(u64::MAX));
        }
    }
    least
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
            let memory_bytes = memory_bytes_of(thread);
            let mut scans = self.scans.lock();
            scans.note_call(ino, call_bytes);
            scans.note_reader(ino, memory_bytes);
        });
    }
}
