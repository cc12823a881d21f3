//! Segments whose checksums are right and whose contents are anything: what a bug, and no disk,
//! could have written. Reading them must end in an error or in a state, and in nothing else.

use std::fs;

use onefold_fuzz::Target;
use onefold_types::{GroupId, LogIndex, NodeId, Term};
use proptest::prelude::*;

use super::OPTIONS;
use crate::format::{
    BatchWriter, EntryRecord, Origin, Reader, Record, SEGMENT_HEADER_BYTES, SegmentHeader,
};
use crate::manifest::Manifest;
use crate::recovery::recover;
use crate::segment::segment_path;
use crate::types::HardState;

/// A record as plain numbers: kind, group, two numbers, a payload's length.
type Plain = (u8, u64, u64, u64, usize);

fn record(plain: Plain) -> Record<'static> {
    let (kind, group, first, second, bytes) = plain;
    let (group, index, term) = (GroupId(group), LogIndex(first), Term(second));
    let payload = &[0; 100][..bytes];
    let entry = EntryRecord { term, index, kind, payload };
    match kind % 6 {
        0 => {
            let vote = (first % 2 == 0).then_some(NodeId(first));
            Record::HardState { group, state: HardState { term, vote, commit: index } }
        }
        1 => Record::CarriedEntry { group, entry },
        2 => Record::Truncate { group, from: index },
        3 => Record::SnapshotMark { group, index, term, data: payload },
        4 if bytes % 4 == 0 => Record::RemoveGroup { group },
        _ => Record::Entry { group, entry },
    }
}

/// Writes a log of one segment that holds a batch for each record, and perhaps bytes behind them.
fn read(records: &[Record<'_>], noise: Option<&[u8]>) -> Result<(), crate::LogError> {
    let folder = tempfile::tempdir().unwrap();
    let owner = OPTIONS.owner;
    let manifest = Manifest { owner, oldest: 1, newest: 1 };
    let mut writer = BatchWriter::default();
    let origin = Origin { owner, segment: 1 };
    for (record, number) in records.iter().zip(1..) {
        writer.push(
            origin,
            SEGMENT_HEADER_BYTES as u64,
            (number, number - 1),
            [*record],
            |_, _| {},
        );
    }
    let mut bytes = writer.bytes().to_vec();
    bytes.extend(noise.unwrap_or_default());
    let file_bytes = (SEGMENT_HEADER_BYTES + bytes.len() + 512) as u64;
    let header = SegmentHeader { owner, segment: 1, first_batch: 1, file_bytes };
    let mut file = header.encode().to_vec();
    file.extend(bytes);
    file.resize(usize::try_from(file_bytes).unwrap(), 0);
    fs::write(segment_path(folder.path(), 1), file).unwrap();
    recover(folder.path(), manifest).map(|_| ())
}

#[test]
fn an_entry_before_the_newest_mark_is_refused_even_if_an_older_mark_follows_it() {
    let records = [(3, 0, 9, 0, 0), (5, 0, 1, 0, 100), (3, 0, 1, 0, 0)].map(record);
    assert!(read(&records, None).is_err(), "it is no log that anybody wrote");
}

#[test]
fn fuzz_records() {
    let logs: [&[Plain]; 2] = [
        &[(0, 1, 0, 1, 0), (5, 1, 1, 1, 9), (5, 1, 2, 1, 0), (2, 1, 2, 0, 0), (5, 1, 2, 1, 3)],
        &[(5, 2, 1, 1, 1), (3, 2, 4, 1, 5), (5, 2, 5, 1, 1), (1, 2, 5, 1, 1), (4, 2, 0, 0, 0)],
    ];
    let seeds = logs.map(|log| {
        let mut bytes = Vec::new();
        log.iter().for_each(|plain| record(*plain).encode(&mut bytes));
        bytes
    });
    Target::new("records", seeds).cases(1000).run(|bytes| {
        let mut reader = Reader::new(bytes);
        let records: Vec<_> = std::iter::from_fn(|| Record::decode(&mut reader)).collect();
        read(&records, None)
    });
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_bytes_behind_the_batches_are_refused_or_cut(
        noise in prop::collection::vec(any::<u8>(), 1..3000),
        zeros in 0..700_usize,
    ) {
        let records = [record((5, 1, 1, 1, 100))];
        let noise = [vec![0; zeros], noise].concat();
        let outcome = read(&records, Some(&noise));
        let looks_like_a_header = noise.iter().take(32).any(|&byte| byte != 0);
        prop_assert_eq!(outcome.is_err(), looks_like_a_header);
    }
}
