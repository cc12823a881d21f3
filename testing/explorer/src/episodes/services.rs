//! A service in mode `pair` whose two zones part, before one of them is lost.

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use hyper::Request;
use onefold_hypervisor::Order;
use onefold_torture::http::{Connection, Endpoint};
use rand::RngExt;
use serde_json::Value;
use tokio::time::sleep;

use super::zones::{links, machines, possible_tie_breaker, until_survivable};
use crate::command::note;
use crate::run::Run;

/// Answers each request with how many there were.
const COUNTER: &str = include_str!("../../../../crates/cli/tests/cluster/modules/counter.wat");

/// Each node adds the number of its machine.
const PORT: u16 = 12_000;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const WAITING_TIME_MAX: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(200);

/// By then the members talk through a relay.
const ASKING_AFTER: Duration = Duration::from_secs(6);

/// Breaks the link between the zones of primary and backup, and then cuts one of the two off. Neither member may
/// give the other up for the link alone, and no count that was answered may come again.
pub(super) async fn part_pair(run: &mut Run) -> anyhow::Result<()> {
    // Beside a tie-breaker there is no third zone for a new backup.
    let tie_breaker = possible_tie_breaker(&run.site);
    if let Some(zone) = tie_breaker {
        run.must(&format!("zone tie-breaker zone{zone}")).await?;
    }
    let name = run.new_name("counter");
    std::fs::write("counter.wat", COUNTER)?;
    run.must(&format!("service deploy counter.wat --name {name} --port {PORT}")).await?;
    let first_members = until_members_are_apart(run, &name).await?;
    let mut members = first_members;
    members.rotate_left(run.random.random_range(0..2));
    let parted_for = Duration::from_millis(run.random.random_range(500..12_000));
    let [lost, left] = members.map(|position| &run.site.nodes[position]);
    let accesses = run.site.accesses()?;
    let port_at =
        |position: usize| accesses[position].web_port(PORT + run.site.nodes[position].machine.0);
    let [lost_port, left_port] = members.map(port_at);
    until_survivable(run, lost.zone()).await?;
    let mut counted = next_count(&lost_port).await?;

    let inside = machines(&run.site, |node| node.zone() == lost.zone());
    let partners = machines(&run.site, |node| node.zone() == left.zone());
    note(format_args!("zones {} and {} part for {parted_for:?}", lost.zone(), left.zone()));
    for (from, to) in links(&inside, &partners) {
        Order::Cut(from, to).give();
    }
    let parted_at = Instant::now();
    while parted_at.elapsed() < parted_for {
        counted = count(&lost_port).await.unwrap_or(counted);
        sleep(PAUSE).await;
    }

    // Shorter breaks end without a question, in whose time a member that is alone could find a backup.
    if parted_for > ASKING_AFTER {
        let present = until_members_are_apart(run, &name).await?;
        ensure!(present == first_members, "{name} has failed over for a broken link");
    }

    note(format_args!("zone {} is cut off at the count {counted}", lost.zone()));
    let all_links = links(&inside, &machines(&run.site, |node| node.zone() != lost.zone()));
    for &(from, to) in &all_links {
        Order::Cut(from, to).give();
    }
    let next = next_count(&left_port).await?;
    ensure!(next > counted, "{name} has answered {counted}, and then {next}");
    for (from, to) in all_links {
        Order::Mend(from, to).give();
    }
    run.must(&format!("service remove {name}")).await?;
    if tie_breaker.is_some() {
        run.must("zone tie-breaker --clear").await?;
    }
    Ok(())
}

/// The positions of primary and backup, once they are in two zones.
async fn until_members_are_apart(run: &Run, name: &str) -> anyhow::Result<[usize; 2]> {
    let nodes = &run.site.nodes;
    let give_up = Instant::now() + WAITING_TIME_MAX;
    loop {
        let said = run.must(&format!("service status {name} --output json")).await?;
        let status: Value = serde_json::from_str(&said)?;
        let position = |role: &str| nodes.iter().position(|node| node.id == status[role].as_u64());
        if let Some((primary, backup)) = position("primary").zip(position("backup"))
            && nodes[primary].zone() != nodes[backup].zone()
        {
            return Ok([primary, backup]);
        }
        ensure!(Instant::now() < give_up, "the members are never in two zones: {said}");
        sleep(Duration::from_secs(1)).await;
    }
}

/// Asks at a node until the service answers.
async fn next_count(port: &Endpoint) -> anyhow::Result<u64> {
    let give_up = Instant::now() + WAITING_TIME_MAX;
    loop {
        match count(port).await {
            Ok(count) => return Ok(count),
            Err(error) if Instant::now() > give_up => bail!("the service never answers: {error:#}"),
            Err(_) => sleep(PAUSE).await,
        }
    }
}

async fn count(port: &Endpoint) -> anyhow::Result<u64> {
    let request = Request::post("/");
    let answer = Connection::default().send(port, request, Bytes::new(), ANSWER_TIMEOUT).await?;
    let body = String::from_utf8_lossy(answer.body());
    body.trim().parse().with_context(|| format!("the service answers {body}"))
}
