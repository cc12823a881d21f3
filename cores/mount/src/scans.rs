//! Which files are read past the kernel's pages (`docs/decisions/0082-cache-of-a-mount.md`).
//!
//! A file's reuse distance is all that the mount has served since its last scan began. If that is more than the reader's
//! memory, the pages were evicted before their second use, and would be again. Large reads are then faster without them.

use alloc::collections::BTreeMap;

use onefold_files_api::mount::Ino;

/// Reads of this average size are worth a request each.
const LARGE_BYTES_MIN: u64 = 96 << 10;

/// A file counts once it is read behind this offset. Its reader is looked at then, and after each further stretch.
const SCANNED_BYTES_MIN: u64 = 1 << 20;
const SAMPLE_EVERY_BYTES: u64 = 4 << 20;

/// Each takes about 80 bytes of memory.
const FILES_MAX: usize = 1 << 18;

/// What a mount has seen of the reads of large files.
#[derive(Default)]
pub struct Scans {
    served_bytes: u64,
    files: BTreeMap<Ino, Scan>,
}

/// A file since it was last opened.
#[derive(Default)]
struct Scan {
    /// What the mount had served before.
    began_at: u64,
    bytes_to_sample: u64,
    /// Those of its reads that were seen, and their bytes.
    calls: u64,
    call_bytes: u64,
    /// That of the last reader which was seen.
    memory_bytes: u64,
}

impl Scans {
    /// A file is opened for reading. True if that descriptor should bypass the pages.
    pub fn begin(&mut self, ino: Ino) -> bool {
        let Some(scan) = self.files.get_mut(&ino) else { return false };
        let has_large_reads = scan.call_bytes >= scan.calls.max(1) * LARGE_BYTES_MIN;
        let is_evicted = self.served_bytes - scan.began_at > scan.memory_bytes;
        *scan = Scan {
            began_at: self.served_bytes,
            memory_bytes: scan.memory_bytes,
            ..Scan::default()
        };
        has_large_reads && is_evicted
    }

    /// Counts bytes that the kernel has got. True if it is time to [look at their reader](Self::note_reader).
    pub fn note_served(&mut self, ino: Ino, offset: u64, bytes: u64) -> bool {
        let began_at = self.served_bytes;
        self.served_bytes += bytes;
        if offset < SCANNED_BYTES_MIN {
            return false;
        }
        if self.files.len() >= FILES_MAX && !self.files.contains_key(&ino) {
            // Inode numbers are hashes, so its neighbour is a random choice.
            let neighbour = self.files.range(ino..).chain(&self.files).next();
            let (&evicted, _) = neighbour.expect("the table is full");
            self.files.remove(&evicted);
        }
        let scan = self.files.entry(ino).or_insert(Scan {
            began_at,
            memory_bytes: u64::MAX,
            ..Scan::default()
        });
        let left = scan.bytes_to_sample.checked_sub(bytes);
        scan.bytes_to_sample = left.unwrap_or(SAMPLE_EVERY_BYTES);
        left.is_none()
    }

    /// A program has asked for so many bytes at once.
    pub fn note_call(&mut self, ino: Ino, bytes: u32) {
        if let Some(scan) = self.files.get_mut(&ino) {
            scan.calls += 1;
            scan.call_bytes += u64::from(bytes);
        }
    }

    /// The pages of a file's reader can take at most so much memory.
    pub fn note_reader(&mut self, ino: Ino, memory_bytes: u64) {
        if let Some(scan) = self.files.get_mut(&ino) {
            scan.memory_bytes = memory_bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Reads files of 10 MiB in 35 MiB of memory, and counts those that bypass the pages.
    fn pass(scans: &mut Scans, files: u64, call_bytes: u32) -> usize {
        let mut direct = 0;
        for ino in (0..files).map(Ino) {
            direct += usize::from(scans.begin(ino));
            for block in 0..10 {
                if scans.note_served(ino, block * MIB, MIB) {
                    scans.note_reader(ino, 35 * MIB);
                    scans.note_call(ino, call_bytes);
                }
            }
        }
        direct
    }

    #[test]
    fn only_large_reads_of_more_than_fits_into_memory_bypass_the_pages() {
        for (files, call_bytes, direct) in [(4, 1 << 20, 4), (3, 1 << 20, 0), (4, 4096, 0)] {
            let mut scans = Scans::default();
            assert_eq!(pass(&mut scans, files, call_bytes), 0);
            assert_eq!(pass(&mut scans, files, call_bytes), direct);
        }
    }

    #[test]
    fn files_get_their_pages_back_after_one_pass_of_another_kind() {
        for (files, call_bytes) in [(2, 1 << 20), (4, 4096)] {
            let mut scans = Scans::default();
            pass(&mut scans, 4, 1 << 20);
            assert_ne!(pass(&mut scans, files, call_bytes), 0);
            assert_eq!(pass(&mut scans, files, call_bytes), 0);
        }
    }
}
