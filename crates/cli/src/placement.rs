//! What `onefold status` shows of the controller: moves, silent nodes, loads and events.

use std::cmp::Reverse;
use std::time::Duration;

use anyhow::ensure;
use onefold_admin::doctor::{Check, Finding};
use onefold_admin::words::duration;
use onefold_admin::{AbsentNode, BucketLoad, ClusterEvent, PlacementStatus, shown_name};

use crate::output::{Format, bytes, plain, print_rows, time, time_in_utc};

/// Moves that `onefold status` names; further ones are only counted.
const MOVES_SHOWN_MAX: usize = 5;

/// Silent nodes that it names.
const ABSENT_SHOWN_MAX: usize = 10;

/// Rows of each table of loads, without `--all`.
const LOADS_SHOWN_MAX: usize = 30;

/// The bounds of `--replace-dead-after`. A restart or an election takes nearly the first.
const REPLACE_DEAD_AFTER_MIN: Duration = Duration::from_secs(5);
const REPLACE_DEAD_AFTER_MAX: Duration = Duration::from_hours(365 * 24);

/// Parses a number of replicas.
pub fn replica_count(text: &str) -> Result<u8, String> {
    let count = text.parse().ok().filter(|count| onefold_admin::REPLICA_COUNTS.contains(count));
    count.ok_or_else(|| "a group has 3, 5, 7 or 9 replicas".to_owned())
}

/// Reads `--replace-dead-after`.
pub fn replace_dead_after(text: &str) -> anyhow::Result<Duration> {
    let time = crate::duration::parse(text)?;
    let is_within = (REPLACE_DEAD_AFTER_MIN..=REPLACE_DEAD_AFTER_MAX).contains(&time);
    ensure!(time.is_zero() || is_within, "give 5s to 8760h, or 0 for never");
    Ok(time)
}

/// What moves and what is waited for, a line for each.
pub fn notices(status: &PlacementStatus, shows_all: bool) -> Vec<String> {
    let shown = if shows_all { usize::MAX } else { ABSENT_SHOWN_MAX };
    let mut lines: Vec<String> =
        status.absent.iter().take(shown).map(|it| absence(it, status.is_automatic)).collect();
    if let more @ 1.. = status.absent.len().saturating_sub(shown) {
        lines.push(format!(
            "{more} more nodes are unreachable or under maintenance; see `onefold status --placement`"
        ));
    }
    let shown = if shows_all { usize::MAX } else { MOVES_SHOWN_MAX };
    lines.extend(status.moves.iter().take(shown).map(|it| {
        let (name, elapsed) = (&it.name, duration(it.elapsed_s));
        plain(format!(
            "{name} gets a replica on node {} because {}; after {elapsed} it waits for {}",
            it.to, it.reason, it.waits_for
        ))
    }));
    if let more @ 1.. = status.moves.len().saturating_sub(shown) {
        lines.push(format!("{more} more replicas move; see `onefold status --placement`"));
    }
    lines
}

/// Takes back the advice to remove a node that is silent as announced.
pub fn heed_maintenance(findings: &mut [Finding], status: &PlacementStatus) {
    for finding in findings.iter_mut().filter(|it| it.check == Check::Nodes) {
        let absent = status.absent.iter().find(|it| Some(it.node) == finding.node);
        if let Some(until) = absent.and_then(|it| it.maintenance_until) {
            finding.remedy =
                format!("start it before its maintenance ends at {}", time(until.get()));
        }
    }
}

fn absence(absent: &AbsentNode, is_automatic: bool) -> String {
    let (node, silent) = (absent.node, duration(absent.silent_s.unwrap_or_default()));
    if let Some(until) = absent.maintenance_until {
        return format!(
            "node {node} is under maintenance until {}, and keeps its replicas",
            time(until.get())
        );
    }
    let outlook = match absent.replaced_in_s {
        Some(0) => {
            "it counts as dead, and its replicas move to other nodes if there are any".to_owned()
        }
        Some(left) if absent.is_in_outage => {
            format!(
                "many nodes became unreachable with it, so it keeps its replicas for another {}",
                duration(left)
            )
        }
        Some(left) => format!(
            "it counts as dead in {}, and its replicas then move to other nodes if there are any",
            duration(left)
        ),
        None if is_automatic => "it keeps its replicas, as --replace-dead-after is 0".to_owned(),
        None => "it keeps its replicas until `onefold upgrade finish` or `onefold node remove`"
            .to_owned(),
    };
    format!("node {node} has been unreachable for {silent}; {outlook}")
}

/// The nodes and the groups, the busiest first.
pub fn print_loads(status: &PlacementStatus, shows_all: bool) -> anyhow::Result<()> {
    let (mut nodes, mut groups) = (status.nodes.clone(), status.groups.clone());
    nodes.sort_by_key(|it| Reverse(it.writes_per_second));
    groups.sort_by_key(|it| Reverse(it.writes_per_second));
    if !shows_all {
        nodes.truncate(LOADS_SHOWN_MAX);
        groups.truncate(LOADS_SHOWN_MAX);
    }
    let print_rest = |count: usize, what: &str| {
        if count > 0 {
            println!("and {count} more {what}; --all lists them");
        }
    };
    println!();
    print_rows(
        Format::Table,
        &["node", "replicas", "leads", "keys and history", "writes/s"],
        &nodes,
        |it| {
            let (replicas, leads) = (it.replicas.to_string(), it.leads.to_string());
            vec![
                it.node.to_string(),
                replicas,
                leads,
                bytes(it.bytes),
                it.writes_per_second.to_string(),
            ]
        },
    )?;
    print_rest(status.nodes.len() - nodes.len(), "nodes");
    println!();
    print_rows(
        Format::Table,
        &["group", "leader", "voters", "learners", "keys and history", "writes/s"],
        &groups,
        |it| {
            let voters: Vec<_> = it.voters.iter().map(ToString::to_string).collect();
            vec![
                shown_name(&it.name).to_owned(),
                it.leader.to_string(),
                voters.join(" "),
                it.learners.to_string(),
                bytes(it.bytes),
                it.writes_per_second.to_string(),
            ]
        },
    )?;
    print_rest(status.groups.len() - groups.len(), "groups");
    let shown = if shows_all { usize::MAX } else { LOADS_SHOWN_MAX };
    for group in status.leaderless.iter().take(shown) {
        let nodes: Vec<_> = group.nodes.iter().map(ToString::to_string).collect();
        let name = plain(shown_name(&group.name).to_owned());
        println!("{name} has no leader; it is on nodes {}", nodes.join(" "));
    }
    print_rest(status.leaderless.len().saturating_sub(shown), "groups without a leader");
    Ok(())
}

/// The busiest buckets, if any has traffic.
pub fn print_buckets(buckets: &[BucketLoad]) -> anyhow::Result<()> {
    if buckets.is_empty() {
        return Ok(());
    }
    println!();
    print_rows(Format::Table, &["bucket", "requests/s", "received/s", "sent/s"], buckets, |it| {
        vec![
            it.name.clone(),
            format!("{:.1}", it.requests_per_second),
            bytes(it.received_bytes_per_second as u64),
            bytes(it.sent_bytes_per_second as u64),
        ]
    })
}

/// The events, the latest last.
pub fn print_events(events: &[ClusterEvent]) -> anyhow::Result<()> {
    println!();
    print_rows(Format::Table, &["time (UTC)", "event", "what"], events, |it| {
        vec![time_in_utc(it.time.get()), plain(it.kind.clone()), plain(it.text.clone())]
    })
}
