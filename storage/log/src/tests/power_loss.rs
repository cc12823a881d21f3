//! Every state that a power loss can leave of a log, across new and removed segments.

use std::error::Error;
use std::fs;
use std::path::Path;

use bytes::Bytes;
use onefold_cipher::{Key, Vault};
use onefold_crash::{Crash, History, Recording, scratch_folder};
use onefold_types::{GroupId, LogIndex, Term};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

use super::crash::plan;
use super::model::{apply, sketches};
use super::{Driver, OPTIONS};
use crate::format::SEGMENT_HEADER_BYTES;
use crate::manifest::Manifest;
use crate::segment::segment_path;
use crate::{Log, LogError, LogOptions, Recovered, Write};

/// Appends of all kinds, and what the log holds before the first and after each.
fn workload(appends: usize) -> (Vec<Vec<Write>>, Vec<Recovered>) {
    let mut runner = TestRunner::deterministic();
    let sketches: Vec<_> =
        (0..appends).map(|_| sketches().new_tree(&mut runner).unwrap().current()).collect();
    plan(&Recovered::new(), &sketches)
}

fn entry(group: u64, index: u64, payload_bytes: usize) -> Vec<Write> {
    let (group, index, payload) = (GroupId(group), LogIndex(index), vec![7; payload_bytes]);
    vec![Write::Entry { group, term: Term(1), index, kind: 0, payload: Bytes::from(payload) }]
}

fn append(log: &Log, writes: Vec<Write>) -> Result<(), LogError> {
    log.append(writes, Box::new(|_| {}))?;
    log.sync_barrier()
}

/// The log opens, holds one of the `allowed` states, and takes an append that is there at the next start.
fn check(crash: Crash<'_>, vault: &Vault, allowed: &[Recovered]) -> Result<(), Box<dyn Error>> {
    let options = LogOptions { must_exist: crash.acknowledged > 0, ..OPTIONS };
    let open = || Log::open_in(vault.clone(), &crash.root.join("log"), options);
    let (log, mut recovered) = open()?;
    if !allowed.contains(&recovered) {
        return Err("the log does not hold what was acknowledged".into());
    }
    append(&log, entry(9, 1, 10))?;
    log.close();
    apply(&mut recovered, &entry(9, 1, 10));
    if open()?.1 == recovered { Ok(()) } else { Err("it changed at the second start".into()) }
}

/// The states after `acknowledged` groups of `group` appends, and while the next group is written.
fn allowed(states: &[Recovered], acknowledged: usize, group: usize) -> &[Recovered] {
    let first = acknowledged * group;
    &states[first..states.len().min(first + group + 1)]
}

#[test]
fn a_new_log_keeps_what_it_acknowledged_with_and_without_encryption() {
    for vault in [Vault::default(), Vault::new(Key::random())] {
        let (root, (appends, states)) = (scratch_folder(), workload(40));
        let recording = Recording::start(root.path());
        let (log, _) = Log::open_in(vault.clone(), &root.path().join("log"), OPTIONS).unwrap();
        for writes in appends {
            append(&log, writes).unwrap();
            recording.acknowledge();
        }
        log.close();
        assert!(log.status().segments + log.status().removed_segments > 3);
        let judge =
            |crash: Crash<'_>| check(crash, &vault, allowed(&states, crash.acknowledged, 1));
        recording.finish().check(judge).unwrap();
    }
}

/// Records appends in groups, with `after_group` between them.
fn record(appends: &[Vec<Write>], group: usize, after_group: fn(&mut Driver)) -> (History, Driver) {
    let root = scratch_folder();
    fs::create_dir(root.path().join("log")).unwrap();
    let recording = Recording::start(root.path());
    let (mut driver, _) = Driver::open(&root.path().join("log")).unwrap();
    for appends in appends.chunks(group) {
        assert!(driver.commit(appends.to_vec()).iter().all(Result::is_ok));
        recording.acknowledge();
        driver.settle();
        after_group(&mut driver);
    }
    (recording.finish(), driver)
}

#[test]
fn group_commits_and_cleaning_keep_what_was_acknowledged() {
    let (appends, states) = workload(180);
    let (history, driver) = record(&appends, 3, |_| {});
    let status = driver.writer.counters.status(0, false);
    assert!(status.removed_segments > 5 && status.carried_entries > 0, "{status:?}");
    let vault = Vault::default();
    history.check(|crash| check(crash, &vault, allowed(&states, crash.acknowledged, 3))).unwrap();
}

/// Opening changes a sealed segment only to restore a confirmation.
fn sealed_segments(folder: &Path) -> Vec<Vec<u8>> {
    let manifest = Manifest::read(folder, OPTIONS.owner).unwrap();
    let numbers = manifest.map_or(0..0, |manifest| manifest.oldest..manifest.newest);
    numbers.map(|number| fs::read(segment_path(folder, number)).unwrap()).collect()
}

/// In how many crash states a sealed segment lacks its last batch. All of them must open.
fn states_with_a_gap(after_group: fn(&mut Driver)) -> usize {
    let (appends, states) = workload(30);
    let mut gaps = 0;
    let checked = record(&appends, 1, after_group).0.check(|crash| {
        let folder = crash.root.join("log");
        let before = sealed_segments(&folder);
        drop(Driver::open(&folder)?);
        gaps += usize::from(sealed_segments(&folder) != before);
        check(crash, &Vault::default(), allowed(&states, crash.acknowledged, 1))
    });
    checked.unwrap();
    gaps
}

#[test]
fn a_segment_is_durable_to_its_last_confirmation_before_the_next_one_exists() {
    assert_eq!(states_with_a_gap(|_| {}), 0);
}

#[test]
fn a_writer_that_skips_that_sync_is_found_and_its_logs_open_all_the_same() {
    assert!(states_with_a_gap(|driver| driver.writer.skip_confirmation_sync()) > 0);
}

#[test]
fn an_acknowledged_append_that_is_gone_from_the_end_of_a_sealed_segment_is_refused() {
    for is_confirmed in [false, true] {
        let folder = scratch_folder();
        let (mut driver, _) = Driver::open(folder.path()).unwrap();
        let first = segment_path(folder.path(), 1);
        driver.commit(vec![entry(1, 1, 1000)]);
        let without_second = fs::read(&first).unwrap();
        driver.commit(vec![entry(1, 2, 1000)]);
        if is_confirmed {
            driver.settle();
        }
        driver.commit(vec![entry(1, 3, 3000)]);
        assert_eq!(driver.writer.manifest.newest, 2);
        drop(driver);
        fs::write(&first, &without_second).unwrap();
        let error = Driver::open(folder.path()).err().unwrap();
        assert!(error.to_string().contains("it ends before batch 2"), "{error}");
        assert_eq!(fs::read(&first).unwrap(), without_second);
    }
}

#[test]
fn a_gap_behind_a_confirmation_is_refused_although_the_next_segment_is_empty() {
    let folder = scratch_folder();
    let (mut driver, _) = Driver::open(folder.path()).unwrap();
    let [first, second] = [1, 2].map(|number| segment_path(folder.path(), number));
    driver.serve(vec![entry(1, 1, 1000)]);
    let without_second = fs::read(&first).unwrap();
    driver.commit(vec![entry(1, 2, 1000)]);
    driver.commit(vec![entry(1, 3, 3000)]);
    drop(driver);
    let mut empty = fs::read(&second).unwrap();
    empty[SEGMENT_HEADER_BYTES..].fill(0);
    fs::write(&second, empty).unwrap();
    fs::write(&first, without_second).unwrap();
    let error = Driver::open(folder.path()).err().unwrap();
    assert!(error.to_string().contains("it ends before batch 3"), "{error}");
}

#[test]
fn a_log_that_stopped_at_any_sync_and_went_on_survives_a_power_loss() {
    let appends: Vec<_> = (1..=5).map(|index| entry(1, index, 1500)).collect();
    let mut states = vec![Recovered::new()];
    for writes in &appends {
        let mut state = states.last().unwrap().clone();
        apply(&mut state, writes);
        states.push(state);
    }
    for failing in 0.. {
        let root = scratch_folder();
        let recording = Recording::start(root.path()).failing_sync(failing);
        let mut acknowledged = 0;
        let mut run = || -> Result<(), LogError> {
            let (log, _) = Log::open(&root.path().join("log"), OPTIONS)?;
            for writes in &appends[acknowledged..] {
                append(&log, writes.clone())?;
                recording.acknowledge();
                acknowledged += 1;
            }
            Ok(())
        };
        if run().is_err() {
            run().unwrap();
        }
        let (is_last, vault) = (recording.syncs() <= failing, Vault::default());
        let judge =
            |crash: Crash<'_>| check(crash, &vault, allowed(&states, crash.acknowledged, 1));
        recording.finish().check(judge).unwrap();
        if is_last {
            break;
        }
    }
}
