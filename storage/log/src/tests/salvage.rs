//! What can still be read of a damaged log.

use std::fs;

use onefold_cipher::Vault;
use onefold_types::{GroupId, LogIndex, Term};
use tempfile::TempDir;

use super::{Driver, OPTIONS};
use crate::manifest::Manifest;
use crate::segment::segment_path;
use crate::{SalvageOptions, Salvaged, Write, rewrite, salvage};

/// A log with one batch of 64 bytes for each group, term and index.
fn log_of(entries: &[(u64, u64, u64)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let (mut driver, _) = Driver::open(folder.path()).unwrap();
    let append = |&(group, term, index): &(u64, u64, u64)| {
        vec![Write::Entry {
            group: GroupId(group),
            term: Term(term),
            index: LogIndex(index),
            kind: 1,
            payload: "x".into(),
        }]
    };
    driver.serve(entries.iter().map(append).collect());
    folder
}

fn read(folder: &TempDir, has_peers: bool) -> Salvaged {
    let options = SalvageOptions { owner: OPTIONS.owner, has_peers };
    salvage(&Vault::default(), folder.path(), options).unwrap()
}

fn destroy_batch(folder: &TempDir, number: usize) {
    let path = segment_path(folder.path(), 1);
    let mut bytes = fs::read(&path).unwrap();
    bytes[64 * number..][..64].fill(0);
    fs::write(path, bytes).unwrap();
}

fn indexes(found: &Salvaged) -> Vec<u64> {
    found.groups[&GroupId(1)].entries.iter().map(|entry| entry.index.get()).collect()
}

#[test]
fn a_flipped_bit_costs_nothing_wherever_it_is() {
    let folder = log_of(&[(1, 1, 1), (2, 1, 1)]);
    let (_, whole) = Driver::open(folder.path()).unwrap();
    for path in [segment_path(folder.path(), 1), Manifest::path(folder.path())] {
        let intact = fs::read(&path).unwrap();
        for byte in 0..intact.len().min(300) {
            let mut bytes = intact.clone();
            bytes[byte] ^= 1 << (byte % 8);
            fs::write(&path, bytes).unwrap();
            let found = read(&folder, false);
            assert!(found.groups == whole && found.has_end_of(GroupId(3)), "byte {byte}");
        }
        fs::write(&path, intact).unwrap();
    }
    rewrite(&Vault::default(), folder.path(), OPTIONS.owner, &whole).unwrap();
    assert_eq!(Driver::open(folder.path()).unwrap().1, whole);
}

#[test]
fn a_lost_batch_leaves_the_end_of_those_groups_unknown_that_have_no_entry_behind_it() {
    let folder = log_of(&[(1, 1, 1), (2, 1, 1), (1, 1, 2), (1, 1, 3)]);
    destroy_batch(&folder, 3);
    let found = read(&folder, false);
    assert_eq!(indexes(&found), [1, 3]);
    assert!(found.has_end_of(GroupId(1)) && !found.has_end_of(GroupId(2)));
}

#[test]
fn an_entry_that_a_lost_batch_overwrote_does_not_come_back() {
    let folder = log_of(&[(1, 1, 1), (1, 2, 1), (1, 2, 2)]);
    destroy_batch(&folder, 2);
    assert_eq!(indexes(&read(&folder, true)), [2]);
}
