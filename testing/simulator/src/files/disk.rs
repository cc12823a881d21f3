//! A node's chunk files, on a disk with the kernel's cache before it.
//!
//! | fault | what becomes of a file |
//! | --- | --- |
//! | process killed | nothing: the cache stays |
//! | power lost | of what was not synced, any sectors are there; a removal that was not synced is undone |
//! | failing sync | any sectors are there, and the cache pretends that all are |
//! | full | writes beyond the end fail half-way |
//! | flipped bit | it reads back wrong |
//! | wiped | there are no files |

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use crc_fast::{CrcAlgorithm, Digest};
use onefold_files_chunkserver::{ChunkError, Crc32c, DiskId, Identity, Image, Medium};
use onefold_types::{ChunkId, ClusterId, NodeId};

use crate::random::Random;

pub(super) const CLUSTER: ClusterId = ClusterId(1);

/// What is written whole or not at all.
const SECTOR: usize = 512;

/// One file.
#[derive(Clone, Debug, Default)]
pub(super) struct File {
    /// What is on the medium.
    durable: Vec<u8>,
    /// What reads see.
    cached: Vec<u8>,
    /// Sectors that were written since the last sync.
    dirty: BTreeSet<usize>,
}

impl File {
    /// A durable file.
    pub(super) fn new(content: Vec<u8>) -> Self {
        Self { durable: content.clone(), cached: content, dirty: BTreeSet::new() }
    }

    /// Its length.
    pub(super) fn bytes(&self) -> u64 {
        self.cached.len() as u64
    }

    /// What a reader gets; `None` if the file is shorter.
    pub(super) fn read(&self, at: u64, length: usize) -> Option<&[u8]> {
        self.cached.get(at as usize..)?.get(..length)
    }

    /// What would be there after a loss of power at any time.
    pub(super) fn durable(&self, at: u64, length: usize) -> Option<&[u8]> {
        self.durable.get(at as usize..)?.get(..length)
    }

    /// The bytes of data that a start would find after a loss of power.
    pub(super) fn durable_length(&self, node: NodeId, chunk: ChunkId) -> u64 {
        let mut left = Self::new(self.durable.clone());
        let image = Image::open(&mut Opened(node, chunk, &mut left), self.durable.len() as u64);
        image.map_or(0, |image| image.summary().length)
    }

    fn write(&mut self, at: usize, bytes: &[u8]) {
        let end = at + bytes.len();
        if self.cached.len() < end {
            self.cached.resize(end, 0);
        }
        self.cached[at..end].copy_from_slice(bytes);
        self.dirty.extend(at / SECTOR..end.div_ceil(SECTOR));
    }

    /// Writes into the cache; on a full disk only up to the end of the file, and says that it failed.
    pub(super) fn write_all(&mut self, writes: &[(u64, Bytes)], is_full: bool) -> bool {
        for (at, bytes) in writes {
            let at = *at as usize;
            if is_full && at + bytes.len() > self.cached.len() {
                let fits = self.cached.len().saturating_sub(at).min(bytes.len());
                self.write(at, &bytes[..fits]);
                return false;
            }
            self.write(at, bytes);
        }
        true
    }

    fn persist_sector(&mut self, sector: usize) {
        let start = sector * SECTOR;
        let end = (start + SECTOR).min(self.cached.len());
        if start >= end {
            return;
        }
        if self.durable.len() < end {
            self.durable.resize(end, 0);
        }
        self.durable[start..end].copy_from_slice(&self.cached[start..end]);
    }

    /// Everything written so far is durable.
    pub(super) fn sync(&mut self) {
        for sector in std::mem::take(&mut self.dirty) {
            self.persist_sector(sector);
        }
    }

    /// Some of it is, and nobody knows what: the kernel forgets that the rest was to be written.
    pub(super) fn fail_sync(&mut self, random: &mut Random) {
        for sector in std::mem::take(&mut self.dirty) {
            if random.chance(500) {
                self.persist_sector(sector);
            }
        }
    }

    /// The cache lets go of what is not to be written any more.
    pub(super) fn evict(&mut self) {
        let dirty = std::mem::take(&mut self.dirty);
        let kept = std::mem::replace(&mut self.cached, self.durable.clone());
        for &sector in &dirty {
            let start = sector * SECTOR;
            let end = (start + SECTOR).min(kept.len());
            if start < end {
                self.write(start, &kept[start..end]);
            }
        }
        self.dirty = dirty;
    }

    /// Ends the file at a length.
    pub(super) fn cut(&mut self, length: u64) {
        self.cached.truncate(length as usize);
        self.durable.truncate(length as usize);
    }

    fn lose_power(&mut self, random: &mut Random) {
        self.fail_sync(random);
        self.cached.clone_from(&self.durable);
    }

    /// Changes one bit at or after an offset, if there is any; says in which byte.
    pub(super) fn flip(&mut self, from: usize, random: &mut Random) -> Option<usize> {
        if self.durable.len() <= from {
            return None;
        }
        self.evict();
        let place = random.within(from as u64..=self.durable.len() as u64 - 1) as usize;
        let bit = 1 << random.within(0..=7);
        self.durable[place] ^= bit;
        self.cached[place] ^= bit;
        Some(place)
    }
}

/// A file as a node's replica of a chunk.
pub(super) struct Opened<'a>(pub(super) NodeId, pub(super) ChunkId, pub(super) &'a mut File);

impl Medium for Opened<'_> {
    const CRC32C: Crc32c = |before, bytes| {
        let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, (!before).into());
        digest.update(bytes);
        digest.finalize() as u32
    };

    fn identity(&self) -> Identity {
        Identity { node: self.0, chunk: self.1, cluster: CLUSTER }
    }

    fn name(&self) -> String {
        "its file".to_owned()
    }

    fn read(&self, at: u64, length: usize) -> Result<Vec<u8>, ChunkError> {
        self.2.read(at, length).map(<[u8]>::to_vec).ok_or_else(|| self.corrupt("it is too short"))
    }

    fn flush(&mut self) {
        self.2.sync();
    }

    fn forget(&mut self, _: u64, _: u64) {
        self.2.evict();
    }
}

/// All chunk files of a node.
#[derive(Debug, Default)]
pub(super) struct Disk {
    /// Replicas in their place.
    pub(super) files: BTreeMap<ChunkId, File>,
    /// Copies beside them.
    pub(super) copies: BTreeMap<ChunkId, File>,
    /// Files whose removal the folder may not know yet.
    removed: BTreeMap<ChunkId, File>,
    /// The disks in service. They share the faults below, and are replaced one by one.
    pub(super) in_service: Vec<DiskId>,
    /// On which of them each file is, or was.
    pub(super) places: BTreeMap<ChunkId, DiskId>,
    /// Nothing grows until it has room again.
    pub(super) is_full: bool,
    /// The next sync fails.
    pub(super) is_failing: bool,
    /// It has little room, so that the few bytes of a run change how full it is.
    pub(super) is_small: bool,
    /// Operations take long until then.
    pub(super) stalled_until: u64,
}

impl Disk {
    /// What a look at the file system says is free.
    pub(super) fn free_bytes(&self) -> u64 {
        let room_bytes = if self.is_small { 4 << 30 } else { 1 << 40 };
        if self.is_full { 0 } else { room_bytes }
    }

    /// Puts a durable file in its place; the folder is synced with it.
    pub(super) fn place(&mut self, chunk: ChunkId, file: File) {
        self.removed.clear();
        self.files.insert(chunk, file);
    }

    /// Removes a file. The folder learns of it some time later.
    pub(super) fn remove(&mut self, chunk: ChunkId) {
        if let Some(file) = self.files.remove(&chunk) {
            self.removed.insert(chunk, file);
        }
    }

    /// The power goes; says how many files lost something, and how many came back.
    pub(super) fn lose_power(&mut self, random: &mut Random) -> (usize, usize) {
        let torn = self.files.values().filter(|file| !file.dirty.is_empty()).count();
        self.files.values_mut().for_each(|file| file.lose_power(random));
        let mut undone = 0;
        for (chunk, mut file) in std::mem::take(&mut self.removed) {
            if random.chance(500) {
                file.lose_power(random);
                self.files.entry(chunk).or_insert(file);
                undone += 1;
            }
        }
        (torn, undone)
    }

    /// A process ends: what it was doing is broken off, and what it knew of faults is over.
    pub(super) fn abandon(&mut self) {
        self.copies.clear();
        self.is_failing = false;
    }

    /// It works from now on.
    pub(super) fn heal(&mut self) {
        (self.is_full, self.is_failing, self.stalled_until) = (false, false, 0);
    }

    /// The files on one disk.
    pub(super) fn files_on(&self, disk: DiskId) -> Vec<ChunkId> {
        self.files.keys().copied().filter(|chunk| self.places[chunk] == disk).collect()
    }

    /// Puts an empty disk in the place of one, and answers it.
    pub(super) fn replace(&mut self, disk: DiskId) -> DiskId {
        self.files.retain(|chunk, _| self.places[chunk] != disk);
        self.removed.retain(|chunk, _| self.places[chunk] != disk);
        let new = DiskId(self.in_service.last().expect("it is one of them").0 + 1);
        self.in_service.retain(|it| *it != disk);
        self.in_service.push(new);
        new
    }

    /// There is nothing left.
    pub(super) fn wipe(&mut self) {
        (self.files, self.copies, self.removed) = Default::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_synced_outlives_a_loss_of_power_and_the_rest_is_there_in_any_part() {
        let mut random = Random::new(1);
        let (mut kept, mut lost) = (0, 0);
        for _ in 0..50 {
            let mut file = File::new(vec![0; 100]);
            assert!(file.write_all(&[(50, Bytes::from_static(&[1; 1000]))], false));
            file.sync();
            assert!(file.write_all(&[(2048, Bytes::from_static(&[2; 512]))], false));
            file.lose_power(&mut random);
            assert_eq!(file.read(50, 1000), Some(&[1; 1000][..]));
            if file.read(2048, 512) == Some(&[2; 512][..]) { kept += 1 } else { lost += 1 }
        }
        assert!(kept > 0 && lost > 0);
    }

    #[test]
    fn after_a_failed_sync_the_cache_pretends_until_it_is_evicted() {
        let mut random = Random::new(1);
        let has_lied = (0..50).any(|_| {
            let mut file = File::new(vec![0; 512]);
            file.write_all(&[(0, Bytes::from_static(&[1; 512]))], false);
            file.fail_sync(&mut random);
            assert_eq!(file.read(0, 512), Some(&[1; 512][..]));
            file.sync();
            file.evict();
            file.read(0, 512) != Some(&[1; 512][..])
        });
        assert!(has_lied);
    }

    #[test]
    fn a_full_disk_takes_what_fits_into_the_file() {
        let mut file = File::new(vec![0; 100]);
        assert!(file.write_all(&[(0, Bytes::from_static(&[1; 100]))], true));
        assert!(!file.write_all(&[(90, Bytes::from_static(&[2; 20]))], true));
        assert_eq!(file.read(90, 10), Some(&[2; 10][..]));
        assert_eq!(file.read(90, 11), None);
    }
}
