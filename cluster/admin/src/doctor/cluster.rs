//! What the nodes are together: votes, quotas, ports, versions, services.

use std::collections::{BTreeMap, BTreeSet};

use onefold_types::service::{Mode, ServiceInfo};
use onefold_types::{GroupId, NodeId};

use super::Severity::{Failure, Note, Warning};
use super::{Check, Finding, nodes};
use crate::words::bytes;
use crate::{ClusterReport, GroupReport, NodeState, ServiceState};

/// Entries that a replica may be behind. Nodes are not asked at one moment, so a busy group shows some.
const LAG_ENTRIES_MAX: u64 = 50_000;
/// How much of its quota a keyspace may take.
const QUOTA_PERCENT_MAX: u64 = 80;

pub(super) fn judge(cluster: &ClusterReport) -> Vec<Finding> {
    let groups = newest_reports(cluster);
    let mut found = Vec::new();
    states(cluster, &mut found);
    votes(cluster, &groups, &mut found);
    lag(cluster, &groups, &mut found);
    quotas(cluster, &mut found);
    ports(cluster, &mut found);
    versions(cluster, &mut found);
    services(cluster, &mut found);
    found
}

type Groups<'a> = BTreeMap<GroupId, &'a GroupReport>;

/// Of each group, what the replica says that knows most.
fn newest_reports(cluster: &ClusterReport) -> Groups<'_> {
    let mut newest = Groups::new();
    for report in cluster.statuses().flat_map(|node| &node.groups) {
        let known = newest.entry(report.group).or_insert(report);
        if report.commit > known.commit {
            *known = report;
        }
    }
    newest
}

impl ClusterReport {
    /// How many more nodes may fail, whichever they are, before a group that has names of files loses its quorum.
    pub fn namespace_tolerance(&self) -> Option<usize> {
        let up: BTreeSet<NodeId> = self.statuses().map(|node| node.node).collect();
        let spare_votes = |report: &GroupReport| {
            let voters = &report.members.voters;
            let majority = voters.len() / 2 + 1;
            voters.intersection(&up).count().saturating_sub(majority)
        };
        let reports = newest_reports(self).into_values();
        reports.filter(|report| report.group.is_namespace()).map(spare_votes).min()
    }
}

/// The first of some groups by name, and how many more: a node is in hundreds.
fn named(cluster: &ClusterReport, groups: &[GroupId]) -> Option<String> {
    let first = cluster.shown_name(*groups.first()?);
    Some(match groups.len() - 1 {
        0 => first,
        1 => format!("{first} and one more group"),
        more => format!("{first} and {more} more groups"),
    })
}

fn states(cluster: &ClusterReport, found: &mut Vec<Finding>) {
    for member in &cluster.registry {
        let node = member.node;
        let remedy = match member.state {
            NodeState::Active | NodeState::Removed => continue,
            NodeState::Invited => format!("start it, or run `onefold node remove {node}`"),
            NodeState::Draining => format!("`onefold node drain {node} --undo` ends that"),
            NodeState::Joining | NodeState::Removing => {
                "`onefold node list` shows how far it is".to_owned()
            }
        };
        let problem = format!("node {node} is {}", member.state.name());
        found.push(Finding::new(Note, Check::Nodes, problem, &remedy).at(node));
    }
}

/// Groups that the loss of one node or zone would stop; within a single zone, that of a rack.
fn votes(cluster: &ClusterReport, groups: &Groups<'_>, found: &mut Vec<Finding>) {
    let up: BTreeSet<NodeId> = cluster.statuses().map(|node| node.node).collect();
    let members = cluster.registry.iter().filter(|member| member.state.is_member());
    let has_zones = members.clone().map(|it| &it.location.zone).collect::<BTreeSet<_>>().len() > 1;
    let kind = if has_zones { "zone" } else { "rack" };
    let places: BTreeMap<NodeId, &str> = members
        .map(|it| (it.node, if has_zones { &*it.location.zone } else { &*it.location.rack }))
        .collect();
    let has_places = places.values().collect::<BTreeSet<_>>().len() > 1;
    let (mut few, mut bare, mut in_place) = (Vec::new(), Vec::new(), BTreeMap::<_, Vec<_>>::new());
    for (group, report) in groups {
        let voters = &report.members.voters;
        let majority = voters.len() / 2 + 1;
        if voters.len() == majority {
            few.push(*group);
            continue;
        }
        if voters.intersection(&up).count() == majority {
            bare.push(*group);
        }
        let of_voters = || voters.iter().filter_map(|voter| places.get(voter).copied());
        let outside = |place: &str| voters.len() - of_voters().filter(|it| *it == place).count();
        if let Some(place) = of_voters().find(|it| has_places && outside(it) < majority) {
            in_place.entry(place).or_default().push(*group);
        }
    }
    if let Some(groups) = named(cluster, &bare) {
        let problem = format!("the loss of one more node can stop {groups}");
        let remedy = "stop none until those that do not answer are back or replaced";
        found.push(Finding::new(Warning, Check::Replicas, problem, remedy));
    }
    if let Some(groups) = named(cluster, &few) {
        let problem = format!("with fewer than three voters, the loss of one stops {groups}");
        found.push(Finding::new(Note, Check::Replicas, problem, "add nodes until there are three"));
    }
    for (place, groups) in in_place {
        let Some(groups) = named(cluster, &groups) else { continue };
        let problem = format!("the loss of {kind} {place:?} stops {groups}");
        let remedy = &format!("spread the nodes that vote over three {kind}s");
        found.push(Finding::new(Note, Check::Replicas, problem, remedy));
    }
}

fn lag(cluster: &ClusterReport, groups: &Groups<'_>, found: &mut Vec<Finding>) {
    for node in cluster.statuses() {
        let behind = node.groups.iter().filter_map(|report| {
            let newest = groups.get(&report.group)?;
            let entries = newest.commit.get().saturating_sub(report.applied.get());
            let counts = newest.members.voters.contains(&node.node) && !report.is_state_lost;
            (counts && entries > LAG_ENTRIES_MAX).then_some((entries, report.group))
        });
        if let Some((entries, group)) = behind.max() {
            let (node, name) = (node.node, cluster.title_of(group));
            let problem = format!("node {node} is {entries} entries behind in {name}");
            let remedy = "if that does not fall, its disk or network is too slow for the load";
            found.push(Finding::new(Warning, Check::Replicas, problem, remedy).at(node));
        }
    }
}

fn quotas(cluster: &ClusterReport, found: &mut Vec<Finding>) {
    // Two nodes may both think that they lead.
    let led = cluster.healths().flat_map(|(_, health)| &health.keyspaces);
    let led: BTreeMap<_, _> = led.map(|usage| (usage.group, usage)).collect();
    for usage in led.values().filter(|usage| usage.quota_bytes > 0) {
        let name = cluster.shown_name(usage.group);
        let taken = usage.live_bytes.saturating_add(usage.history_bytes);
        let (severity, how) = match taken.saturating_mul(100) / usage.quota_bytes {
            _ if usage.is_full => (Failure, "refuses to grow".to_owned()),
            percent if percent > QUOTA_PERCENT_MAX => (Warning, format!("is {percent} % full")),
            _ => continue,
        };
        let (taken, quota) = (bytes(taken), bytes(usage.quota_bytes));
        let problem = format!("keyspace {name} {how}: it takes {taken} of {quota}");
        let remedy = "raise its quota, compact its history, or delete keys";
        found.push(Finding::new(severity, Check::Space, problem, remedy));
    }
}

fn ports(cluster: &ClusterReport, found: &mut Vec<Finding>) {
    let of_keyspaces = cluster.statuses().flat_map(|node| {
        node.client_ports.iter().map(|port| {
            (node.node, format!("keyspace {}", cluster.shown_name(port.group)), &port.problem)
        })
    });
    let up: BTreeSet<NodeId> = cluster.statuses().map(|node| node.node).collect();
    let of_services = cluster.services.iter().flat_map(|service| {
        let endpoints = service.endpoints.iter().filter(|endpoint| up.contains(&endpoint.node));
        endpoints.map(|it| (it.node, format!("service {}", service.name), &it.problem))
    });
    for (node, what, reason) in of_keyspaces.chain(of_services) {
        let Some(reason) = reason else { continue };
        let problem = format!("node {node} does not listen for {what}: {reason}");
        let remedy = "free the port; nodes that share a host need their own --keyspace-port-offset";
        found.push(Finding::new(Warning, Check::Ports, problem, remedy).at(node));
    }
    for (node, health) in cluster.healths() {
        let cut_off: Vec<_> = health.unheard.intersection(&up).copied().collect();
        if !cut_off.is_empty() {
            let problem = format!(
                "node {node} hears nothing of {}, which node {} reaches",
                nodes(cut_off),
                cluster.answered_by
            );
            let remedy = "open the peer ports between all nodes, in both directions";
            found.push(Finding::new(Warning, Check::Ports, problem, remedy).at(node));
        }
    }
    for port in cluster.visitor.iter().flat_map(|visitor| &visitor.closed_ports) {
        let problem = format!(
            "the {} port of node {}, {}, is not reached from this machine: {}",
            port.purpose, port.node, port.address, port.reason
        );
        let remedy = "open it in the firewall if clients here shall use it";
        found.push(Finding::new(Note, Check::Ports, problem, remedy).at(port.node));
    }
}

fn versions(cluster: &ClusterReport, found: &mut Vec<Finding>) {
    let mut builds = BTreeMap::<_, Vec<NodeId>>::new();
    for node in cluster.statuses() {
        let level = cluster.health_of(node.node).map(|health| health.level);
        // Release 0.2.0 reports itself as 0.1.0, which has level 1.
        let is_0_2_0 = node.version == "0.1.0" && level == Some(2);
        let version = if is_0_2_0 { "0.2.0" } else { node.version.as_str() };
        builds.entry((version, level)).or_default().push(node.node);
    }
    if builds.len() > 1 {
        let each = builds.iter().map(|((version, level), all)| {
            let level = level.map(|it| format!(" (level {it})")).unwrap_or_default();
            format!("{version}{level} on {}", nodes(all.iter().copied()))
        });
        let problem = format!("the builds differ: {}", each.collect::<Vec<_>>().join(" and "));
        let remedy = "upgrade the older nodes, one after another";
        found.push(Finding::new(Warning, Check::Versions, problem, remedy));
    }
    let untold = builds.iter().filter(|((_, level), _)| level.is_none()).flat_map(|(_, all)| all);
    let untold: BTreeSet<_> = untold.copied().collect();
    if !untold.is_empty() {
        let problem = format!(
            "clock, disk, open files and certificates of {} are not checked",
            nodes(untold)
        );
        let remedy = "an older build does not tell of them: upgrade it";
        found.push(Finding::new(Note, Check::Versions, problem, remedy));
    }
    let known = |node: NodeId| cluster.health_of(node).map(|health| health.level);
    let lowest = cluster.nodes.iter().map(|node| known(node.node)).min().flatten();
    if let Some((used, known)) = cluster.level.zip(lowest).filter(|(used, known)| used < known) {
        let problem = format!("every node knows level {known}, and the cluster uses level {used}");
        let remedy = "once no node shall go back, run `onefold upgrade finish`";
        found.push(Finding::new(Note, Check::Versions, problem, remedy));
    }
}

fn services(cluster: &ClusterReport, found: &mut Vec<Finding>) {
    for service in &cluster.services {
        let name = &service.name;
        let details = cluster.service_details.get(name);
        if let Some(node) = details.and_then(|details| details.nodes_without_certificate.first()) {
            let problem =
                format!("the certificate of node {node} lacks a host name of service {name}");
            let remedy = "add the name to --tls-name, or to the certificate in --https-cert-file";
            found.push(Finding::new(Warning, Check::Services, problem, remedy));
        }
        if details.is_some_and(|details| details.failure().is_some()) {
            let problem = format!("the program of service {name} has failed");
            let remedy = format!(
                "see `onefold service show {name}`, then run `onefold service restart {name}`"
            );
            found.push(Finding::new(Failure, Check::Services, problem, &remedy));
            continue;
        }
        found.extend(backup_in_same_zone(cluster, service));
        let (severity, how) = match service.state {
            ServiceState::Protected => continue,
            ServiceState::Starting => (Note, "is starting"),
            ServiceState::Alone => (Warning, "runs without a backup"),
            ServiceState::Unavailable => (Failure, "does not answer"),
        };
        let problem = format!("service {name} {how}");
        let cause = service.problem.clone().filter(|_| severity == Failure);
        let cause = cause.unwrap_or_else(|| "it needs two nodes that run".to_owned());
        let remedy = format!("{cause}; see `onefold service show {name}`");
        found.push(Finding::new(severity, Check::Services, problem, &remedy));
    }
}

/// A durable service has its log in other zones.
fn backup_in_same_zone(cluster: &ClusterReport, service: &ServiceInfo) -> Option<Finding> {
    let zone_of = |node| {
        let info = cluster.registry.iter().find(|info| info.node == node)?;
        Some(&info.location.zone)
    };
    let zone = zone_of(service.primary)?;
    let mut active = cluster.registry.iter().filter(|info| info.state == NodeState::Active);
    let has_other_zones = active.any(|info| info.location.zone != *zone);
    if service.mode != Mode::Pair || !has_other_zones || zone_of(service.backup?)? != zone {
        return None;
    }
    let name = &service.name;
    let problem = format!("service {name} has its primary and its backup in the zone {zone}");
    let remedy = "the backup moves when an active node of another zone answers";
    Some(Finding::new(Warning, Check::Services, problem, remedy))
}
