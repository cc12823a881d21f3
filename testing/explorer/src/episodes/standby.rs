//! A second site that follows, and takes the place of the first.

use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, ensure};
use rand::RngExt;
use serde_json::Value;

use super::faults::{Fault, blackout, disturb, storm};
use super::nodes::restart_stopped;
use super::rollbacks::Snapshot;
use crate::command::note;
use crate::judges::check_writes;
use crate::run::{Run, must_at};
use crate::site::Site;

const CATCH_UP_TIME_MAX: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Nodes learn the cluster's time from its leader, which takes a while between distant zones.
const BOUND_TOLERANCE: Duration = Duration::from_secs(1);

/// A value for `--lag-max`.
fn any_bound(run: &mut Run) -> Duration {
    Duration::from_secs(run.random.random_range(4..30))
}

/// Forms a standby, every third time with a bound on its lag.
async fn follow(run: &mut Run) -> anyhow::Result<(Site, Instant)> {
    let bound = run.random.random_ratio(1, 3).then(|| any_bound(run));
    follow_within(run, bound).await
}

/// Forms a standby, which follows through faults at both sites. It has all that was acknowledged before the
/// returned moment.
async fn follow_within(run: &mut Run, bound: Option<Duration>) -> anyhow::Result<(Site, Instant)> {
    let mut standby = run.form_site().await?;
    let login = flag("--from-login", &run.site);
    let mut line = format!("standby follow --from {} {login}", run.site.addresses());
    if let Some(bound) = bound {
        line = format!("{line} --interval 1s --lag-max {}s", bound.as_secs());
    }
    must_at(&standby, &line).await?;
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

    let moment = catch_up(&standby).await?;
    Ok((standby, moment))
}

/// Waits until a standby has all that was acknowledged before the returned moment, which is now.
async fn catch_up(standby: &Site) -> anyhow::Result<Instant> {
    let moment = Instant::now();
    let moment_ms = UNIX_EPOCH.elapsed()?.as_millis() as u64;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let status: Value =
            standby.ask("standby status --output json").await?.json().unwrap_or_default();
        if status["following"]["holds"].as_u64() > Some(moment_ms) {
            return Ok(moment);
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
    switch_to(run, standby).await
}

pub(super) async fn break_switch(run: &mut Run) -> anyhow::Result<()> {
    let (mut standby, _) = follow(run).await?;
    let time_max_ms = 40 << run.random.random_range(0..7);
    let time = Duration::from_millis(run.random.random_range(20..time_max_ms));
    note(format_args!("a switch is left alone after {time:?}"));
    standby.ask_within(&switch_command(&standby), time).await?;
    if run.random.random() {
        blackout(run).await?;
    } else {
        std::mem::swap(&mut run.site, &mut standby);
        blackout(run).await?;
        std::mem::swap(&mut run.site, &mut standby);
    }
    run.pass_time(30).await;
    let status: Value = must_at(&standby, "standby status --output json").await?.parse()?;
    if status["following"].is_null() {
        return go_on_at(run, standby).await;
    }
    switch_to(run, standby).await
}

fn switch_command(standby: &Site) -> String {
    format!("standby switch {}", flag("--login-back", standby))
}

async fn switch_to(run: &mut Run, standby: Site) -> anyhow::Result<()> {
    must_at(&standby, &switch_command(&standby)).await?;
    go_on_at(run, standby).await
}

/// Has the clients use the site that a switch has made the primary, and gives up the other.
async fn go_on_at(run: &mut Run, standby: Site) -> anyhow::Result<()> {
    // The first site's reads are stale once the second has taken a write.
    let former = std::mem::replace(&mut run.site, standby);
    run.direct_clients()?;
    run.pass_time(20).await;

    note("the first site is given up");
    let cluster = id_of(&former).await?;
    retire_all(former).await?;
    run.must(&format!("standby forget {cluster}")).await.map(drop)
}

async fn id_of(site: &Site) -> anyhow::Result<String> {
    let status: Value = must_at(site, "standby status --output json").await?.parse()?;
    Ok(status["cluster"].as_str().context("the status names no cluster")?.to_owned())
}

/// No write that begins beyond the bound may be acknowledged, whatever befalls the primary meanwhile.
pub(super) async fn outrun(run: &mut Run) -> anyhow::Result<()> {
    let bound = any_bound(run);
    let (mut standby, _) = follow_within(run, Some(bound)).await?;
    // The primary hears of a round, and so of the bound, after its end.
    let caught_up = catch_up(&standby).await?;
    let cluster = id_of(&standby).await?;
    note(format_args!("the standby loses power, and may be {bound:?} behind"));
    for node in &mut standby.nodes {
        node.lose_power().await?;
    }
    let closing = Instant::now() + bound + BOUND_TOLERANCE;
    run.pass_time(2 * bound.as_secs()).await;
    match run.random.random_range(0..3) {
        0 => storm(run).await?,
        1 => blackout(run).await?,
        _ => disturb(run).await?,
    }
    tokio::time::sleep_until((closing + 5 * POLL_INTERVAL).into()).await;
    let late = run.load.ledger.borrow().written_since(closing);
    ensure!(late.is_empty(), "writes beyond --lag-max were acknowledged: {late:?}");

    restart_stopped(run)?;
    if run.random.random() {
        for position in 0..standby.nodes.len() {
            standby.start(position)?;
        }
        if run.random.random() {
            return fail_over(run, standby, caught_up).await;
        }
        catch_up(&standby).await?;
        check_writes(&run.site.accesses()?[0]).await.context("the standby has caught up")?;
    }
    retire_all(standby).await?;
    run.must(&format!("standby forget {cluster}")).await?;
    disturb(run).await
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
