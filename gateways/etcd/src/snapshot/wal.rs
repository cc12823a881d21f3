//! Reading the log of an etcd member: what was written after its `db` file.
//!
//! ```text
//! SEQUENCE-INDEX.wal    one frame after the other, then zeros up to the file's size
//! frame                 8 bytes, little-endian: the record's bytes, and how many more of padding
//! record                a type, the data, and the CRC-32C of all data of the log up to here
//! ```
//!
//! Only the places of entries are kept in memory. An entry takes the place of an earlier one with the same
//! index and of all behind that, as a leader's entries do.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use crc_fast::{CrcAlgorithm, checksum_combine, crc32_iscsi as crc32c};
use prost::Message;
use thiserror::Error;

/// What etcd writes at once. A write that was torn leaves at least one whole sector of zeros.
const SECTOR_BYTES: u64 = 512;

const LENGTH_BYTES: u64 = 8;
/// The bits of a frame's length that are the record's.
const RECORD_LENGTH: u64 = (1 << 56) - 1;

/// Types of records.
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CRC: i64 = 4;

/// The type of entries that hold requests.
const NORMAL: i32 = 0;

/// Why a log cannot be read.
#[derive(Debug, Error)]
pub enum WalError {
    /// A file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// What failed.
        source: io::Error,
    },
    /// Bytes are not those that were written.
    #[error("{} is damaged at byte {at}; use a snapshot or another member's folder", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// Where the record begins.
        at: u64,
    },
    /// Entries between the `db` file and the log are missing.
    #[error(
        "the log in {} does not go on where the member's db file ends, after entry {after}: use both as \
         the member left them, or another member's folder", path.display()
    )]
    Gap {
        /// The folder of the log.
        path: PathBuf,
        /// The last entry that is in the `db` file.
        after: u64,
    },
}

/// A record of the log.
#[derive(Clone, PartialEq, Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(uint32, tag = "2")]
    crc: u32,
    #[prost(bytes = "bytes", tag = "3")]
    data: Bytes,
}

/// An entry of the Raft log.
#[derive(Clone, PartialEq, Message)]
struct Entry {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
}

/// What a member knew of the Raft group.
#[derive(Clone, PartialEq, Message)]
struct HardState {
    #[prost(uint64, tag = "3")]
    commit: u64,
}

/// The entries of a log from one index on.
#[derive(Debug)]
pub(super) struct Wal {
    files: Vec<(PathBuf, File)>,
    entries: Vec<Place>,
    /// The last entry that the member knew to be committed.
    committed: u64,
    after: u64,
}

/// Where the record of an entry is.
#[derive(Clone, Copy, Debug)]
struct Place {
    file: usize,
    at: u64,
    bytes: usize,
}

impl Wal {
    /// Reads the log in a folder, for the entries after one.
    pub(super) fn open(folder: &Path, after: u64) -> Result<Self, WalError> {
        let gap = || WalError::Gap { path: folder.to_owned(), after };
        let names = names(folder)?;
        // The last file that can have the next entry.
        let first = names.iter().rposition(|(_, index, _)| *index <= after + 1).ok_or_else(gap)?;
        let names = &names[first..];
        if names.windows(2).any(|pair| pair[0].0 + 1 != pair[1].0) {
            return Err(gap());
        }
        let mut wal = Self { files: Vec::new(), entries: Vec::new(), committed: 0, after };
        let mut crc = 0;
        for (place, (_, _, path)) in names.iter().enumerate() {
            let file = File::open(path).map_err(|source| failed(path, source))?;
            wal.files.push((path.clone(), file));
            let is_last = place + 1 == names.len();
            if !wal.read_file(place, is_last, &mut crc)? {
                return Err(gap());
            }
        }
        Ok(wal)
    }

    /// The data of each entry that holds a request, in order.
    pub(super) fn requests(&self) -> impl Iterator<Item = Result<Bytes, WalError>> + '_ {
        self.entries.iter().filter_map(|place| self.request(*place).transpose())
    }

    /// The index of the last entry.
    pub(super) fn last(&self) -> u64 {
        self.after + self.entries.len() as u64
    }

    /// How many of the entries the member did not know to be committed. A leader answers its clients
    /// before it notes that.
    pub(super) fn unconfirmed(&self) -> u64 {
        self.last().saturating_sub(self.committed.max(self.after))
    }

    fn request(&self, place: Place) -> Result<Option<Bytes>, WalError> {
        let (path, file) = &self.files[place.file];
        let mut bytes = vec![0; place.bytes];
        file.read_exact_at(&mut bytes, place.at).map_err(|source| failed(path, source))?;
        let damaged = |_| WalError::Damaged { path: path.clone(), at: place.at };
        let record = Record::decode(Bytes::from(bytes)).map_err(damaged)?;
        let entry = Entry::decode(record.data).map_err(damaged)?;
        Ok((entry.kind == NORMAL && !entry.data.is_empty()).then_some(entry.data))
    }

    /// Notes what a file has. False if an entry before its first one is missing.
    fn read_file(&mut self, number: usize, is_last: bool, crc: &mut u32) -> Result<bool, WalError> {
        let (path, file) = &self.files[number];
        let io = |source| failed(path, source);
        let size = file.metadata().map_err(io)?.len();
        let mut reader = BufReader::new(file);
        let mut at = 0;
        while at + LENGTH_BYTES <= size {
            let mut length = [0; LENGTH_BYTES as usize];
            reader.read_exact(&mut length).map_err(io)?;
            let frame = u64::from_le_bytes(length);
            if frame == 0 {
                // What was laid out in advance.
                break;
            }
            let begin = at + LENGTH_BYTES;
            let (bytes, padding) = (frame & RECORD_LENGTH, frame >> 56 & 7);
            let damaged = || WalError::Damaged { path: path.clone(), at };
            if bytes + padding > size - begin {
                // The last write may have been cut off.
                return if is_last { Ok(true) } else { Err(damaged()) };
            }
            let mut data = vec![0; usize::try_from(bytes + padding).map_err(|_| damaged())?];
            reader.read_exact(&mut data).map_err(io)?;
            let is_torn = is_last && has_zero_sector(&data, begin);
            data.truncate(usize::try_from(bytes).map_err(|_| damaged())?);
            let length = data.len();
            let record = Record::decode(Bytes::from(data)).ok();
            let record = record.filter(|record| follows(crc, record));
            let Some(record) = record else {
                return if is_torn { Ok(true) } else { Err(damaged()) };
            };
            match record.kind {
                ENTRY => {
                    let entry = Entry::decode(record.data).map_err(|_| damaged())?;
                    if entry.index > self.after {
                        let place = usize::try_from(entry.index - self.after - 1);
                        let Some(place) = place.ok().filter(|at| *at <= self.entries.len()) else {
                            return Ok(false);
                        };
                        self.entries.truncate(place);
                        self.entries.push(Place { file: number, at: begin, bytes: length });
                    }
                }
                STATE => {
                    let state = HardState::decode(record.data).map_err(|_| damaged())?;
                    self.committed = state.commit;
                }
                // The member's identity, and where its snapshots are.
                _ => {}
            }
            at = begin + bytes + padding;
        }
        Ok(true)
    }
}

/// Whether a record is the next one of a log whose data has had this CRC.
fn follows(crc: &mut u32, record: &Record) -> bool {
    if record.kind == CRC {
        // Each file begins with that of the files before; the first one that is read tells it.
        let is_next = *crc == 0 || *crc == record.crc;
        *crc = record.crc;
        return is_next;
    }
    let (data, bytes) = (u64::from(crc32c(&record.data)), record.data.len() as u64);
    let whole = checksum_combine(CrcAlgorithm::Crc32Iscsi, u64::from(*crc), data, bytes);
    *crc = whole as u32;
    *crc == record.crc
}

/// Whether a sector of a frame that begins at this place of the file was never written.
fn has_zero_sector(data: &[u8], at: u64) -> bool {
    let first = usize::try_from(SECTOR_BYTES - at % SECTOR_BYTES).unwrap_or(0).min(data.len());
    let (head, rest) = data.split_at(first);
    let mut sectors = std::iter::once(head).chain(rest.chunks(SECTOR_BYTES as usize));
    sectors.any(|sector| !sector.is_empty() && sector.iter().all(|byte| *byte == 0))
}

/// The files of a log in their order: sequence, index of the first entry, path.
fn names(folder: &Path) -> Result<Vec<(u64, u64, PathBuf)>, WalError> {
    let io = |source| failed(folder, source);
    let mut names = Vec::new();
    for file in fs::read_dir(folder).map_err(io)? {
        let path = file.map_err(io)?.path();
        if let Some((sequence, index)) = numbers(&path) {
            names.push((sequence, index, path));
        }
    }
    names.sort();
    Ok(names)
}

/// The numbers in a file's name, if it is one of a log.
fn numbers(path: &Path) -> Option<(u64, u64)> {
    let name = path.file_name()?.to_str()?.strip_suffix(".wal")?;
    let (sequence, index) = name.split_once('-')?;
    let number = |text| u64::from_str_radix(text, 16).ok();
    Some((number(sequence)?, number(index)?))
}

/// Whether a folder holds a log.
pub(super) fn is_log(folder: &Path) -> bool {
    names(folder).is_ok_and(|names| !names.is_empty())
}

fn failed(path: &Path, source: io::Error) -> WalError {
    WalError::Io { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {

    use tempfile::TempDir;

    use super::*;

    /// A log as etcd writes it: each file laid out to a size, and begun with the CRC of those before.
    struct Written {
        folder: TempDir,
        files: u64,
        crc: u32,
        bytes: Vec<u8>,
    }

    const FILE_BYTES: usize = 8192;

    impl Written {
        fn new() -> Self {
            Self { folder: tempfile::tempdir().unwrap(), files: 0, crc: 0, bytes: Vec::new() }
        }

        fn record(&mut self, kind: i64, data: impl Message) {
            let data = Bytes::from(data.encode_to_vec());
            let mut record = Record { kind, crc: self.crc, data };
            if kind != CRC {
                follows(&mut self.crc, &record);
                record.crc = self.crc;
            }
            let mut record = record.encode_to_vec();
            let padding = (8 - record.len() % 8) % 8;
            let flag = if padding > 0 { 0x80 } else { 0 };
            let frame = record.len() as u64 | (flag | padding as u64) << 56;
            record.resize(record.len() + padding, 0);
            self.bytes.extend(frame.to_le_bytes());
            self.bytes.extend(record);
        }

        fn entry(&mut self, index: u64, data: &str) {
            let data = Bytes::copy_from_slice(data.as_bytes());
            self.record(ENTRY, Entry { kind: NORMAL, term: 1, index, data });
        }

        /// Writes what there is to a file of this size, whose first entry has this index.
        fn end(&mut self, index: u64, bytes: usize) -> PathBuf {
            let mut file = std::mem::take(&mut self.bytes);
            file.resize(bytes, 0);
            let path = self.folder.path().join(format!("{:016x}-{index:016x}.wal", self.files));
            self.files += 1;
            fs::write(&path, file).unwrap();
            path
        }

        fn read(&self, after: u64) -> Result<(Vec<String>, u64), WalError> {
            let wal = Wal::open(self.folder.path(), after)?;
            let text = |data: Result<Bytes, WalError>| {
                data.map(|data| String::from_utf8_lossy(&data).into_owned())
            };
            Ok((wal.requests().map(text).collect::<Result<_, _>>()?, wal.unconfirmed()))
        }
    }

    fn two_files() -> Written {
        let mut log = Written::new();
        log.record(CRC, HardState::default());
        log.entry(1, "a");
        log.entry(2, "b");
        log.entry(3, "lost");
        log.record(STATE, HardState { commit: 2 });
        log.end(0, FILE_BYTES);
        log.record(CRC, HardState::default());
        // Another leader had something else there.
        log.entry(3, "c");
        log.entry(4, "");
        log.entry(5, &"d".repeat(1500));
        log
    }

    #[test]
    fn what_comes_after_an_entry_is_read_as_its_last_leader_had_it() {
        let mut log = two_files();
        log.record(STATE, HardState { commit: 3 });
        log.end(3, FILE_BYTES);
        let (all, unconfirmed) = log.read(0).unwrap();
        assert_eq!((all.len(), unconfirmed), (4, 2));
        assert_eq!(all[..3], ["a", "b", "c"]);
        assert_eq!(log.read(3).unwrap().0.len(), 1);
        assert_eq!(log.read(5).unwrap(), (vec![], 0));
    }

    #[test]
    fn a_write_that_was_torn_ends_the_log() {
        let mut log = two_files();
        let whole = log.bytes.len();
        // Sectors of the last record were not written yet.
        log.bytes[whole - 1024..].fill(0);
        log.end(3, FILE_BYTES);
        assert_eq!(log.read(0).unwrap().0, ["a", "b", "c"]);
        let mut cut = two_files();
        cut.end(3, whole - 700);
        assert_eq!(cut.read(0).unwrap().0, ["a", "b", "c"]);
    }

    #[test]
    fn damage_is_found() {
        let mut log = two_files();
        let path = log.end(3, FILE_BYTES);
        let whole = fs::read(&path).unwrap();
        for at in [30, 40] {
            let mut flipped = whole.clone();
            flipped[at] ^= 4;
            fs::write(&path, flipped).unwrap();
            assert!(matches!(log.read(0), Err(WalError::Damaged { .. })), "byte {at}");
        }
    }

    #[test]
    fn a_log_that_does_not_reach_back_to_the_file_is_refused() {
        let mut log = two_files();
        log.end(3, FILE_BYTES);
        fs::remove_file(log.folder.path().join(format!("{:016x}-{:016x}.wal", 0, 0))).unwrap();
        assert!(matches!(log.read(0), Err(WalError::Gap { after: 0, .. })));
    }

    #[test]
    fn fuzz_wal() {
        let mut log = two_files();
        let last = log.end(4, 2048);
        onefold_fuzz::Target::new("wal", [fs::read(&last).unwrap()]).cases(500).run(|bytes| {
            fs::write(&last, bytes).unwrap();
            log.read(0)
        });
    }
}
