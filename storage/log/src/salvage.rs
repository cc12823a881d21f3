//! Reading what is intact in a damaged log, and replacing the log with that.
//!
//! A batch's checksum covers its place, so reading can go on behind damage, and the numbers of batches tell whether any
//! are missing. Votes may be among those: no replica that has peers may go on from the result.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use onefold_cipher::Vault;
use onefold_types::{GroupId, LogIndex};

use crate::format::{
    BATCH_ALIGNMENT, BATCH_HEADER_BYTES, BatchHeader, BatchWriter, EntryRecord, Origin, Reader,
    Record, SEGMENT_HEADER_BYTES, SegmentHeader,
};
use crate::index::Place;
use crate::log::place;
use crate::manifest::Manifest;
use crate::recovery::{Replay, file_names};
use crate::segment::{BLOCK_BYTES, FileKind, file_kind, segment_path};
use crate::{GroupState, LogError, Recovered, RecoveredEntry};

/// Whose log is salvaged.
#[derive(Clone, Copy, Debug)]
pub struct SalvageOptions {
    /// The data directory, as in [`LogOptions::owner`](crate::LogOptions::owner).
    pub owner: u64,
    /// Whether there are other nodes, whose entries may have overwritten earlier ones in a batch that is lost.
    pub has_peers: bool,
}

/// What could be read of a log.
#[derive(Debug, Default)]
pub struct Salvaged {
    /// The records of each group. Its entries are in order, but some may be missing between them.
    pub groups: BTreeMap<GroupId, GroupState>,
    /// The groups with an entry behind the last batch that is lost; nothing if none is lost.
    continued: Option<BTreeSet<GroupId>>,
}

impl Salvaged {
    /// Whether the group certainly had no entry after the last one that was read.
    pub fn has_end_of(&self, group: GroupId) -> bool {
        self.continued.as_ref().is_none_or(|groups| groups.contains(&group))
    }
}

/// Reads all batches that are intact or have one flipped bit. Changes nothing.
///
/// # Errors
/// When a file cannot be read, or another version has written it.
pub fn salvage(
    vault: &Vault,
    folder: &Path,
    options: SalvageOptions,
) -> Result<Salvaged, LogError> {
    let manifest = unless_damaged(Manifest::read(folder, options.owner))?.flatten();
    let mut numbers = segment_numbers(folder)?;
    if let Some(manifest) = manifest {
        numbers = numbers.split_off(&manifest.oldest);
        numbers.extend(manifest.oldest..=manifest.newest);
    }
    let mut scan =
        Scan { has_peers: options.has_peers, has_skipped: numbers.is_empty(), ..Scan::default() };
    for segment in numbers {
        scan.segment(&segment_path(folder, segment), Origin { owner: options.owner, segment })?;
    }
    Ok(scan.finish(vault))
}

/// Replaces all that a closed log holds. The old segments are removed when it is next opened, so the caller keeps a
/// copy. After a crash the log is the new one, or has to be salvaged again.
///
/// # Errors
/// When the files cannot be written.
pub fn rewrite(
    vault: &Vault,
    folder: &Path,
    owner: u64,
    groups: &Recovered,
) -> Result<(), LogError> {
    let segment = segment_numbers(folder)?.last().map_or(1, |last| last + 1);
    let origin = Origin { owner, segment };
    let mut batches = BatchWriter::default();
    let mut written = 0;
    let mut push = |record: Option<Record<'_>>| {
        batches.push(
            origin,
            SEGMENT_HEADER_BYTES as u64,
            (written + 1, written),
            record,
            |_, _| {},
        );
        written += 1;
    };
    for (&group, state) in groups {
        if let Some(state) = state.hard_state {
            push(Some(Record::HardState { group, state }));
        }
        if let Some(mark) = &state.snapshot {
            push(Some(Record::of_mark(group, mark)));
        }
        for RecoveredEntry { term, index, kind, payload } in state.entries.iter().cloned() {
            let payload = &vault.seal(&place(group, index), payload);
            push(Some(Record::Entry { group, entry: EntryRecord { term, index, kind, payload } }));
        }
    }
    // A batch without records confirms the last one.
    push(None);
    let used_bytes = SEGMENT_HEADER_BYTES + batches.bytes().len();
    let file_bytes = (used_bytes as u64).next_multiple_of(BLOCK_BYTES);
    let mut bytes = SegmentHeader { owner, segment, first_batch: 1, file_bytes }.encode().to_vec();
    bytes.extend_from_slice(batches.bytes());
    bytes.resize(file_bytes as usize, 0);
    let path = segment_path(folder, segment);
    onefold_disk::replace(&path, &bytes).map_err(LogError::io(&path))?;
    Manifest { owner, oldest: segment, newest: segment }.write(folder).map(drop)
}

fn unless_damaged<T>(read: Result<T, LogError>) -> Result<Option<T>, LogError> {
    match read {
        Err(error) if error.is_damage() => Ok(None),
        read => read.map(Some),
    }
}

fn segment_numbers(folder: &Path) -> Result<BTreeSet<u64>, LogError> {
    let mut numbers = BTreeSet::new();
    for name in file_names(folder)? {
        if let FileKind::Segment(number) = file_kind(&name) {
            numbers.insert(number);
        }
    }
    Ok(numbers)
}

#[derive(Default)]
struct Scan {
    has_peers: bool,
    replay: Replay,
    found: Salvaged,
    commits_before_gap: BTreeMap<GroupId, LogIndex>,
    next_batch: Option<u64>,
    /// Whether something that may have held batches was unreadable since the last valid header.
    has_skipped: bool,
}

impl Scan {
    fn segment(&mut self, path: &Path, origin: Origin) -> Result<(), LogError> {
        if !path.exists() {
            self.has_skipped = true;
            return Ok(());
        }
        let mut bytes = fs::read(path).map_err(LogError::io(path))?;
        let header = unless_damaged(SegmentHeader::decode(path, &bytes))?
            .filter(|header| header.owner == origin.owner && header.segment == origin.segment);
        if let Some(header) = header {
            self.arrive_at(header.first_batch);
        }
        let mut end = SEGMENT_HEADER_BYTES;
        while let Some((offset, batch)) = next_header(&bytes, origin, end) {
            self.has_skipped |= offset > end;
            self.arrive_at(batch.number);
            self.next_batch = Some(batch.number + 1);
            let body_offset = offset + BATCH_HEADER_BYTES;
            let body = bytes.get_mut(body_offset..offset + batch.batch_bytes()).unwrap_or_default();
            let place = Place { segment: origin.segment, offset: body_offset as u64, bytes: 0 };
            if self.batch(batch, body, place).is_none() {
                self.note_gap();
            }
            end = offset + batch.padded_bytes();
        }
        // One flipped bit among the zeros at the end is not what is left of a batch.
        let rest = bytes.get(end..).unwrap_or_default();
        self.has_skipped |= rest.iter().filter(|byte| **byte != 0).nth(1).is_some();
        self.has_skipped |= match header {
            Some(header) => header.file_bytes > bytes.len() as u64,
            None => end == SEGMENT_HEADER_BYTES,
        };
        Ok(())
    }

    fn arrive_at(&mut self, batch: u64) {
        if self.next_batch.map_or(self.has_skipped, |next| next != batch) {
            self.note_gap();
        }
        self.next_batch = Some(batch);
        self.has_skipped = false;
    }

    fn note_gap(&mut self) {
        for (group, index) in &self.replay.index.groups {
            let commit = index.hard_state.map_or(LogIndex::ZERO, |(state, _)| state.commit);
            if self.found.has_end_of(*group) {
                self.commits_before_gap.insert(*group, commit);
            }
        }
        self.found.continued = Some(BTreeSet::new());
    }

    /// Replays a batch, unless it is unreadable.
    fn batch(&mut self, header: BatchHeader, body: &mut [u8], mut place: Place) -> Option<()> {
        if !header.fits(body) && !header.correct(body) {
            return None;
        }
        let mut reader = Reader::new(body);
        while reader.remaining() > 0 {
            let record = Record::decode(&mut reader)?;
            if let Record::Entry { group, entry } = record
                && self.found.continued.as_mut().is_some_and(|groups| groups.insert(group))
                && self.has_peers
            {
                self.drop_overwritten(group, entry);
            }
            place.bytes = record.bytes() as u64;
            self.replay.record(record, place);
            place.offset += place.bytes;
        }
        Some(())
    }

    /// Drops the uncommitted entries before a gap if the one behind it is another leader's.
    fn drop_overwritten(&mut self, group: GroupId, next: EntryRecord<'_>) {
        let commit = self.commits_before_gap.get(&group).copied().unwrap_or_default();
        let entries = self.replay.entries.entry(group).or_default();
        if entries.values().next_back().is_some_and(|last| last.term != next.term) {
            entries.split_off(&commit.next());
        }
    }

    fn finish(mut self, vault: &Vault) -> Salvaged {
        if self.has_skipped {
            self.note_gap();
        }
        for (group, index) in std::mem::take(&mut self.replay.index.groups) {
            let mut state = GroupState {
                hard_state: index.hard_state.map(|(state, _)| state),
                snapshot: index.mark.map(|(mark, _)| mark),
                entries: Vec::new(),
            };
            for (index, entry) in self.replay.entries.remove(&group).unwrap_or_default() {
                match vault.open(&place(group, index), entry.payload) {
                    Some(payload) => state.entries.push(RecoveredEntry { payload, ..entry }),
                    None => self.note_gap(),
                }
            }
            self.found.groups.insert(group, state);
        }
        self.found
    }
}

/// The first header of a batch from `start` on, and its offset.
fn next_header(segment: &[u8], origin: Origin, start: usize) -> Option<(usize, BatchHeader)> {
    (start..segment.len()).step_by(BATCH_ALIGNMENT).find_map(|offset| {
        let rest = &segment[offset..];
        if rest.starts_with(&[0; BATCH_HEADER_BYTES]) {
            return None;
        }
        let mut header = BatchHeader::decode(rest, origin, offset as u64);
        if header.is_none() && offset == start {
            header = BatchHeader::corrected(rest, origin, offset as u64);
        }
        Some((offset, header?))
    })
}
