//! Links and zones that fail. Unlike other faults, these are judged while they last.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use onefold_hypervisor::{Machine, Order};
use rand::RngExt;
use serde_json::Value;
use tokio::time::sleep;

use crate::command::note;
use crate::judges::check_writes;
use crate::node::Node;
use crate::run::Run;
use crate::site::Site;

/// A connection is given up after five seconds of silence.
const NOTICING_TIME: Duration = Duration::from_secs(10);

/// How long replicas, chunks and leaders may take to get where they belong.
const SETTLING_TIME_MAX: Duration = Duration::from_mins(5);
const LOOK_INTERVAL: Duration = Duration::from_secs(3);

pub(super) fn has_three(site: &Site) -> bool {
    let zones = BTreeSet::from_iter(site.nodes.iter().map(Node::zone));
    site.plan.zone_distance.is_some() && zones.len() == 3
}

pub(super) async fn break_link(run: &mut Run) -> anyhow::Result<()> {
    let ends = run.any_nodes(2);
    let [one, other] = [0, 1].map(|end| &run.site.nodes[ends[end]]);
    let is_of_zones = has_three(&run.site) && one.zone() != other.zone() && run.random.random();
    let side = |end: &Node| {
        machines(&run.site, |node| {
            node.machine == end.machine || is_of_zones && node.zone() == end.zone()
        })
    };
    let mut links = links(&side(one), &side(other));
    if run.random.random() {
        links.truncate(links.len() / 2);
    }
    serve_without(run, &links, |_| true).await
}

pub(super) async fn lose(run: &mut Run) -> anyhow::Result<()> {
    let zone = run.random.random_range(0..3);
    cut_off(run, zone).await
}

pub(super) async fn prefer(run: &mut Run) -> anyhow::Result<()> {
    let zone = run.random.random_range(0..3);
    run.must_clumsily(&format!("zone prefer zone{zone}")).await?;
    let there = ids(run, zone);
    let are_there = |status: &Value| leaders(status).is_some_and(|all| all.is_subset(&there));
    until(run, "all leaders are in the preferred zone", are_there).await?;
    cut_off(run, zone).await?;
    until(run, "all leaders are back in the preferred zone", are_there).await?;
    run.must_clumsily("zone prefer --clear").await.map(drop)
}

/// A zone beside which each of the others has two nodes, as writes of files need.
pub(super) fn possible_tie_breaker(site: &Site) -> Option<u16> {
    let size = |zone| machines(site, |node| node.zone() == zone).len();
    let suits = |zone: &u16| (0..3).all(|other| other == *zone || size(other) >= 2);
    (0..3).find(suits).filter(|_| has_three(site))
}

pub(super) async fn tie_breaker(run: &mut Run) -> anyhow::Result<()> {
    let zone = possible_tie_breaker(&run.site).context("this takes five nodes in three zones")?;
    run.must_clumsily(&format!("zone tie-breaker zone{zone}")).await?;
    let there = ids(run, zone);
    for site in (0..3).filter(|site| *site != zone) {
        let only_votes =
            |status: &Value| leaders(status).is_some_and(|all| all.is_disjoint(&there));
        until(run, "the tie-breaker leads nothing", only_votes).await?;
        cut_off(run, site).await?;
    }
    run.must_clumsily("zone tie-breaker --clear").await.map(drop)
}

/// Waits until the cluster says that it would survive the loss of a zone.
pub(super) async fn until_survivable(run: &Run, zone: u16) -> anyhow::Result<()> {
    let inside = ids(run, zone);
    let is_spare = |group: &Value| {
        let voters = numbers(&group["voters"]);
        2 * voters.difference(&inside).count() > voters.len()
    };
    let survives = |status: &Value| groups(status).is_some_and(|all| all.iter().all(is_spare));
    until(run, "every group has a majority outside the zone", survives).await
}

async fn cut_off(run: &Run, zone: u16) -> anyhow::Result<()> {
    until_survivable(run, zone).await?;
    let inside = machines(&run.site, |node| node.zone() == zone);
    let outside = machines(&run.site, |node| node.zone() != zone);
    serve_without(run, &links(&inside, &outside), |node| node.zone() != zone).await
}

/// Cuts links, and mends them when each node that `serves` has taken writes without them.
async fn serve_without(
    run: &Run,
    links: &[(Machine, Machine)],
    serves: impl Fn(&Node) -> bool,
) -> anyhow::Result<()> {
    note(format_args!("these links are cut: {links:?}"));
    for &(from, to) in links {
        Order::Cut(from, to).give();
    }
    sleep(NOTICING_TIME).await;
    for (node, access) in run.site.nodes.iter().zip(run.site.accesses()?) {
        if serves(node) {
            let machine = node.machine.0;
            check_writes(&access)
                .await
                .with_context(|| format!("machine {machine}, during the cut"))?;
        }
    }
    note("the links are mended");
    for &(from, to) in links {
        Order::Mend(from, to).give();
    }
    Ok(())
}

async fn until(run: &Run, what: &str, holds: impl Fn(&Value) -> bool) -> anyhow::Result<()> {
    note(format_args!("waiting until {what}"));
    let give_up = Instant::now() + SETTLING_TIME_MAX;
    loop {
        let said = run.site.ask("status --output json").await?;
        let status: Value = said.json().unwrap_or_default();
        // The status fails for a day after a chunk was lost, even if no file needs it.
        if (said.has_succeeded() || run.has_lost_data) && holds(&status) {
            return Ok(());
        }
        let placement = &status["placement"];
        ensure!(
            Instant::now() < give_up,
            "it never holds that {what}: {placement} {}",
            said.errors
        );
        sleep(LOOK_INTERVAL).await;
    }
}

/// All groups, unless one of them has no leader or moves.
fn groups(status: &Value) -> Option<&Vec<Value>> {
    let placement = &status["placement"];
    let is_empty = |field: &str| placement[field].as_array().is_some_and(Vec::is_empty);
    placement["groups"].as_array().filter(|_| is_empty("leaderless") && is_empty("moves"))
}

fn leaders(status: &Value) -> Option<BTreeSet<u64>> {
    groups(status)?.iter().map(|group| group["leader"].as_u64()).collect()
}

fn numbers(list: &Value) -> BTreeSet<u64> {
    list.as_array().into_iter().flatten().filter_map(Value::as_u64).collect()
}

fn ids(run: &Run, zone: u16) -> BTreeSet<u64> {
    run.site.nodes.iter().filter(|node| node.zone() == zone).filter_map(|node| node.id).collect()
}

pub(super) fn machines(site: &Site, counts: impl Fn(&Node) -> bool) -> Vec<Machine> {
    site.nodes.iter().filter(|node| counts(node)).map(|node| node.machine).collect()
}

/// All links from one side to the other, and then those back.
pub(super) fn links(one: &[Machine], other: &[Machine]) -> Vec<(Machine, Machine)> {
    let mut links = Vec::new();
    for (senders, receivers) in [(one, other), (other, one)] {
        for from in senders {
            links.extend(receivers.iter().map(|to| (*from, *to)));
        }
    }
    links
}
