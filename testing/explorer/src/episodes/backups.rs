//! Backups, and restores from them.

use std::time::Instant;

use anyhow::Context;
use rand::RngExt;

use super::faults::Fault;
use super::nodes::restart_stopped;
use crate::access::Api;
use crate::ledger::Name;
use crate::load::BUCKETS;
use crate::run::{Run, must_at, note};

/// All backups of a run go there, so that later ones build on earlier ones.
const TARGET: &str = "backups";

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

/// Restores one bucket beside itself, and reads the copy.
pub(super) async fn back_up(run: &mut Run) -> anyhow::Result<()> {
    const COPY: &str = "restored";
    let began = create(run).await?;
    run.must(&format!("backup restore {TARGET} --path /{} --to {COPY}", BUCKETS[0])).await?;
    let node = &run.site.accesses()?[0];
    let names = run.load.ledger.borrow().names();
    for name in names {
        let Name::File { bucket, key } = &name else { continue };
        if *bucket == BUCKETS[0] {
            let copy = Name::File { bucket: COPY, key: key.clone() };
            let Ok(found) = node.read(Api::Native, &copy).await else { continue };
            let checked = run.load.ledger.borrow().check(&name, began, found.as_deref());
            checked.context("in the restored bucket")?;
        }
    }
    run.must(&format!("fs rm --recursive /{COPY}")).await?;
    Ok(())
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
        let time = std::time::Duration::from_millis(run.random.random_range(20..400));
        note(format_args!("onefold {line} (killed after {time:?})"));
        if run.site.ask_within(&line, time).await?.has_succeeded() {
            return run.direct_clients();
        }
    }
    must_at(&run.site, &line).await?;
    run.direct_clients()
}
