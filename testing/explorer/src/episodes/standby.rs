//! A second site that follows, and takes the place of the first.

use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::ensure;
use rand::RngExt;
use serde_json::Value;

use super::faults::{Fault, disturb};
use super::nodes::restart_stopped;
use super::rollbacks::Snapshot;
use crate::command::note;
use crate::run::{Run, must_at};
use crate::site::Site;

const CATCH_UP_TIME_MAX: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Forms a standby, which follows through faults at both sites. It has all that was acknowledged before the
/// returned moment.
async fn follow(run: &mut Run) -> anyhow::Result<(Site, Instant)> {
    let mut standby = run.form_site().await?;
    let login = flag("--from-login", &run.site);
    must_at(&standby, &format!("standby follow --from {} {login}", run.site.addresses())).await?;
    disturb(run).await?;
    restart_stopped(run)?;
    if run.random.random() {
        std::mem::swap(&mut run.site, &mut standby);
        let fault = Fault::begin(run).await?;
        run.pass_time(20).await;
        fault.end(&mut run.site).await?;
        restart_stopped(run)?;
        std::mem::swap(&mut run.site, &mut standby);
    }

    let moment = Instant::now();
    let moment_ms = UNIX_EPOCH.elapsed()?.as_millis() as u64;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let status: Value =
            standby.ask("standby status --output json").await?.json().unwrap_or_default();
        if status["following"]["holds"].as_u64() > Some(moment_ms) {
            return Ok((standby, moment));
        }
        ensure!(moment.elapsed() < CATCH_UP_TIME_MAX, "the standby does not catch up: {status}");
    }
}

/// A flag that names a site's login, if it has one.
fn flag(name: &str, site: &Site) -> String {
    site.login.as_ref().map(|login| format!("{name} {login}")).unwrap_or_default()
}

async fn retire_all(mut site: Site) -> anyhow::Result<()> {
    while !site.nodes.is_empty() {
        site.retire(0).await?;
    }
    Ok(())
}

/// No write may be lost, although clients go on using the first site until the command has ended.
pub(super) async fn switch(run: &mut Run) -> anyhow::Result<()> {
    let (standby, _) = follow(run).await?;
    let line = format!("standby switch {}", flag("--login-back", &standby));
    // The first site's reads are stale once the second has taken a write.
    must_at(&standby, &line).await?;
    let former = std::mem::replace(&mut run.site, standby);
    run.direct_clients()?;
    run.pass_time(20).await;

    note("the first site is given up");
    let status: Value = former.ask("status --output json").await?.json()?;
    retire_all(former).await?;
    run.must(&format!("standby forget {}", status["cluster"].as_str().unwrap_or_default())).await?;
    Ok(())
}

pub(super) async fn promote(run: &mut Run) -> anyhow::Result<()> {
    let (standby, caught_up) = follow(run).await?;
    run.pass_time(10).await;
    fail_over(run, standby, caught_up).await
}

/// The standby has the last copy of what a rollback has taken, and keeps it.
pub(super) async fn fall_back(run: &mut Run) -> anyhow::Result<()> {
    let positions = run.any_nodes(usize::MAX);
    let snapshot = Snapshot::take(run, positions).await?;
    let (standby, caught_up) = follow(run).await?;
    run.allow_loss_since(snapshot.taken);
    snapshot.roll_back(run).await?;
    tokio::time::sleep(5 * POLL_INTERVAL).await;
    run.pass_time(60).await;
    fail_over(run, standby, caught_up).await
}

async fn fail_over(run: &mut Run, standby: Site, caught_up: Instant) -> anyhow::Result<()> {
    note("the first site is lost");
    retire_all(std::mem::replace(&mut run.site, standby)).await?;
    // The last answers of the first site are judged by what it may have lost.
    tokio::time::sleep(POLL_INTERVAL).await;
    run.load.ledger.borrow_mut().fall_back_to(caught_up);
    run.pass_time(10).await;
    run.must("standby promote").await?;
    run.direct_clients()
}
