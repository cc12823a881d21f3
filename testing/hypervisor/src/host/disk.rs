//! The disk of one machine: how long its syncs take, and what a power loss takes back.
//!
//! Guests write to real files, and no sync reaches the real disk. Each write that a sync has not covered leaves a
//! record by which it can be undone. Names are taken as durable at once; `onefold-crash` tests what they can lose.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::time::Duration;

use chacha20::ChaCha8Rng;
use rand::RngExt;
use rustix::fs::Stat;

const SYNC_TIME_DEFAULT: Duration = Duration::from_millis(1);

/// The kernel writes dirty pages back by itself after this time.
const WRITEBACK_AGE: Duration = Duration::from_secs(30);

pub(super) struct Disk {
    pub(super) sync_time: Duration,
    pub(super) fails_next_sync: bool,
    /// The files with writes that are not durable, by their inodes.
    dirty: BTreeMap<u64, DirtyFile>,
    next_writeback: Duration,
}

struct DirtyFile {
    /// A description of its own, which shares neither a lock nor `O_DIRECT` with the guest's.
    file: File,
    /// The oldest write comes first.
    writes: VecDeque<Undo>,
}

/// What a write has replaced.
struct Undo {
    time: Duration,
    offset: u64,
    bytes: Vec<u8>,
    file_bytes: u64,
}

impl Default for Disk {
    fn default() -> Self {
        Self {
            sync_time: SYNC_TIME_DEFAULT,
            fails_next_sync: false,
            dirty: BTreeMap::new(),
            next_writeback: Duration::ZERO,
        }
    }
}

impl Disk {
    /// Saves what a write is about to replace.
    pub(super) fn note_write(
        &mut self,
        now: Duration,
        file: &OwnedFd,
        about: &Stat,
        range: std::ops::Range<u64>,
    ) -> io::Result<()> {
        self.write_back(now);
        let dirty = match self.dirty.entry(about.st_ino) {
            std::collections::btree_map::Entry::Occupied(entry) => entry.into_mut(),
            std::collections::btree_map::Entry::Vacant(entry) => {
                let path = format!("/proc/self/fd/{}", file.as_raw_fd());
                let file = File::options().read(true).write(true).open(path)?;
                entry.insert(DirtyFile { file, writes: VecDeque::new() })
            }
        };
        let file_bytes = about.st_size as u64;
        let mut bytes = vec![0; range.end.min(file_bytes).saturating_sub(range.start) as usize];
        dirty.file.read_exact_at(&mut bytes, range.start)?;
        dirty.writes.push_back(Undo { time: now, offset: range.start, bytes, file_bytes });
        Ok(())
    }

    /// Makes the writes to a file durable that came before its sync began.
    pub(super) fn note_sync(&mut self, inode: u64, began: Duration) {
        let Some(dirty) = self.dirty.get_mut(&inode) else { return };
        dirty.writes.retain(|write| write.time > began);
        if dirty.writes.is_empty() {
            self.dirty.remove(&inode);
        }
    }

    fn write_back(&mut self, now: Duration) {
        if now < self.next_writeback {
            return;
        }
        self.next_writeback = now + WRITEBACK_AGE / 6;
        for dirty in self.dirty.values_mut() {
            dirty.writes.retain(|write| write.time + WRITEBACK_AGE > now);
        }
        self.dirty.retain(|_, dirty| !dirty.writes.is_empty());
    }

    /// Undoes some of the last writes to each file.
    pub(super) fn lose_power(&mut self, now: Duration, random: &mut ChaCha8Rng) -> io::Result<()> {
        self.write_back(now);
        let mut files: Vec<_> = std::mem::take(&mut self.dirty).into_values().collect();
        // Inodes differ between runs, so their order must not decide.
        files.sort_by_key(|dirty| dirty.writes[0].time);
        for DirtyFile { file, writes } in files {
            let kept = if random.random() { 0 } else { random.random_range(..=writes.len()) };
            for undo in writes.into_iter().skip(kept).rev() {
                file.write_all_at(&undo.bytes, undo.offset)?;
                file.set_len(undo.file_bytes)?;
            }
        }
        Ok(())
    }
}
