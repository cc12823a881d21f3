//! Backups, and restores from them.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rand::RngExt;
use serde_json::Value;

use super::buckets::any_bucket;
use super::damage;
use super::faults::Fault;
use super::nodes::restart_stopped;
use super::rollbacks::Snapshot;
use crate::advice::{commands_in, give_up_lost_files};
use crate::command::{Said, note, tool};
use crate::judges::patiently;
use crate::ledger::Name;
use crate::load::BUCKETS;
use crate::run::{Run, must_at};

/// All backups of a run go there, so that later ones build on earlier ones.
const TARGET: &str = "backups";

/// Long enough for a schedule that has to wait for the lock of a node that was killed.
const SCHEDULE_TIME_MAX: Duration = Duration::from_mins(2);

/// Nothing is pruned for five minutes if a rollback has set the cluster's time back by more than one.
const PRUNING_TIME_MAX: Duration = Duration::from_mins(7);
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Makes a backup, perhaps after one that met a fault. It has all that was acknowledged before the returned moment.
async fn create(run: &mut Run) -> anyhow::Result<Instant> {
    // The cluster may have replaced the one that made the last backup.
    let line = format!("backup create {TARGET} --take-over");
    if run.random.random() {
        let fault = Fault::begin(run).await?;
        run.ask(&line).await?;
        fault.end(&mut run.site).await?;
        restart_stopped(run)?;
    }
    let began = Instant::now();
    run.must_clumsily(&line).await?;
    if run.random.random() {
        run.must_clumsily(&format!("backup prune {TARGET} --keep-last 1")).await?;
    }
    run.must(&format!("backup verify {TARGET}")).await?;
    Ok(began)
}

pub(super) async fn back_up(run: &mut Run) -> anyhow::Result<()> {
    let began = create(run).await?;
    let bucket = any_bucket(run);
    let missing = restore_bucket(run, bucket, began, "").await?;
    ensure!(missing.is_empty(), "the restore of a sound backup fails: {missing}");
    Ok(())
}

/// One damaged thing costs that thing, and it is named.
pub(super) async fn damaged(run: &mut Run) -> anyhow::Result<()> {
    // Only what this backup refers to is to be there.
    tool(&format!("rm -rf {TARGET}")).await?;
    // Parity mends a wrong bit among small files.
    let bucket = any_bucket(run);
    let key = run.new_name("large");
    run.load.write_large_file(&run.site.accesses()?[0], bucket, key).await;
    let began = create(run).await?;
    damage::flip_bit_below(run, TARGET)?;
    for bucket in BUCKETS {
        restore_bucket(run, bucket, began, "").await?;
    }
    tool(&format!("rm -r {TARGET}")).await
}

/// A backup goes on beside files that cannot be read, and names them.
pub(super) async fn beside_lost_chunk(run: &mut Run) -> anyhow::Result<()> {
    damage::every_copy_of_chunks(run).await?;
    let began = Instant::now();
    let Said { output, errors, .. } =
        run.ask(&format!("backup create {TARGET} --take-over")).await?;
    let named = output + &errors;
    for bucket in BUCKETS {
        let restored = restore_bucket(run, bucket, began, &named).await;
        restored.with_context(|| format!("the backup has said {named:?}"))?;
    }
    // `doctor` warns of a backup that lacks files until the next one is whole.
    give_up_lost_files(run).await?;
    run.must(&format!("backup create {TARGET} --take-over")).await?;
    // `backup verify` fails for as long as that backup is there, and it is held if most files were given up.
    let pruned = run.must(&format!("backup prune {TARGET} --keep-last 1")).await?;
    for advised in commands_in(&pruned).filter(|line| line.starts_with("backup remove")) {
        run.must(&advised.replace("TARGET", TARGET)).await?;
    }
    run.must(&format!("backup verify {TARGET}")).await.map(drop)
}

/// Restores one bucket beside itself from a backup that `began` then, and reads the copy. It may lack the files
/// that `named` or the restore names. Returns what a restore has said that failed.
async fn restore_bucket(
    run: &mut Run,
    original: &str,
    began: Instant,
    named: &str,
) -> anyhow::Result<String> {
    let copy = run.new_name("restored");
    let said = run.ask(&format!("backup restore {TARGET} --path /{original} --to {copy}")).await?;
    let complaint = if said.has_succeeded() { String::new() } else { said.output + &said.errors };
    let node = &run.site.accesses()?[0];
    let names = run.load.ledger.borrow().names();
    for name in names {
        let Name::File { bucket, key } = &name else { continue };
        let is_named = named.contains(key) || complaint.contains(key);
        if *bucket == original && !is_named {
            let found = patiently(async || node.read_file(&copy, key).await).await;
            let found = found.with_context(|| format!("/{copy}/{key} after {complaint:?}"))?;
            let checked = run.load.ledger.borrow().check(&name, began, found.as_deref());
            checked.with_context(|| format!("in the restored bucket, after {complaint:?}"))?;
        }
    }
    // A bucket with versions stays.
    run.ask(&format!("fs rm --recursive /{copy}")).await?;
    Ok(complaint)
}

/// The last backup before a rollback outlives the retention.
pub(super) async fn retain(run: &mut Run) -> anyhow::Result<()> {
    let target = format!("{}/{}", std::env::temp_dir().display(), run.new_name("scheduled"));
    run.must(&format!("backup schedule set {target} --every 10s --keep-last 1")).await?;
    let positions = run.any_nodes(usize::MAX);
    let snapshot = Snapshot::take(run, positions).await?;
    await_backups(run, &target).await;
    snapshot.power_off(run).await?;
    let before = list(run, &target).await?;
    let last = before.last().context("the schedule has made no backup")?;
    run.allow_loss_since(snapshot.taken);
    snapshot.roll_back(run).await?;

    await_pruning(run, &target).await;
    let after = list(run, &target).await?;
    ensure!(after.contains(last), "{last} had what was rolled back, and only {after:?} are left");
    run.must("backup schedule remove").await.map(drop)
}

/// Waits for two new backups of a schedule, so that it has pruned after the first one.
async fn await_backups(run: &Run, target: &str) {
    let give_up = Instant::now() + SCHEDULE_TIME_MAX;
    let mut seen = BTreeSet::from_iter(list(run, target).await.unwrap_or_default());
    let expected = seen.len() + 2;
    while seen.len() < expected && Instant::now() < give_up {
        tokio::time::sleep(POLL_INTERVAL).await;
        // The target does not exist before its first backup.
        seen.extend(list(run, target).await.unwrap_or_default());
    }
}

/// Waits until the schedule has removed a backup that it has made from now on, or cannot.
async fn await_pruning(run: &Run, target: &str) {
    let give_up = Instant::now() + PRUNING_TIME_MAX;
    let former = list(run, target).await.unwrap_or_default();
    let mut made = BTreeSet::new();
    while Instant::now() < give_up {
        tokio::time::sleep(POLL_INTERVAL).await;
        let Ok(present) = list(run, target).await else { continue };
        if made.iter().any(|name| !present.contains(name)) {
            return;
        }
        made.extend(present.into_iter().filter(|name| !former.contains(name)));
    }
}

/// The names of the backups in a target, the oldest first.
async fn list(run: &Run, target: &str) -> anyhow::Result<Vec<String>> {
    let listed: Vec<Value> =
        run.ask(&format!("backup list {target} --output json")).await?.json()?;
    let mut names = Vec::from_iter(
        listed.iter().filter_map(|backup| backup["name"].as_str()).map(str::to_owned),
    );
    names.sort();
    Ok(names)
}

pub(super) async fn restore(run: &mut Run) -> anyhow::Result<()> {
    let began = create(run).await?;
    run.pass_time(20).await;
    note("the site is lost");
    run.allow_loss_since(began);
    while !run.site.nodes.is_empty() {
        run.site.retire(0).await?;
    }
    run.site = run.form_site().await?;
    let line = format!("backup restore {TARGET} --bump-revision 1000000000 --mark-compacted");
    if run.random.random() {
        let time = Duration::from_millis(run.random.random_range(20..400));
        note(format_args!("onefold {line} (killed after {time:?})"));
        if run.site.ask_within(&line, time).await?.has_succeeded() {
            return run.direct_clients();
        }
    }
    must_at(&run.site, &line).await?;
    run.direct_clients()
}
