//! Broken links, leaders outside their preferred zones, and sites that are too small for a tie-breaker.

use super::{Check, Finding, Severity};
use crate::{ClusterReport, NodeInfo};

/// What costs time, while the cluster serves all the same.
pub fn judge_zones(report: &ClusterReport) -> Vec<Finding> {
    let mut findings = Vec::new();
    for member in &report.nodes {
        let Some(zone) = member.zone.as_ref().filter(|zone| !zone.relays.is_empty()) else {
            continue;
        };
        let node = member.node;
        let relayed =
            zone.relays.iter().map(|(to, relay)| format!("node {to} through node {relay}"));
        let relayed = Vec::from_iter(relayed).join(", ");
        let problem = format!("node {node} has a broken link, and reaches {relayed}");
        let remedy = "check the network and the firewalls between them";
        findings.push(Finding::new(Severity::Warning, Check::Ports, problem, remedy).at(node));
    }
    for misplaced in report.misplaced_leaders() {
        let problem = format!(
            "{} is led by node {}, and not from zone {:?}: {}",
            misplaced.name, misplaced.leader, misplaced.preferred, misplaced.reason
        );
        let remedy = "`onefold zone prefer` changes the preference";
        findings.push(Finding::new(Severity::Note, Check::Leaders, problem, remedy));
    }
    let tie_breaker = report.zones().into_iter().find(|zone| zone.is_tie_breaker);
    findings.extend(tie_breaker.and_then(|zone| judge_tie_breaker(&zone.zone, &report.registry)));
    findings
}

/// A site whose loss would leave too few nodes beside the tie-breaker. A write is acknowledged by two at least.
pub fn judge_tie_breaker(zone: &str, nodes: &[NodeInfo]) -> Option<Finding> {
    let members = nodes.iter().filter(|node| node.state.is_member());
    let sites = members.map(|node| &node.location.zone).filter(|site| *site != zone);
    let lost = sites.clone().find(|lost| sites.clone().filter(|site| site != lost).count() < 2)?;
    let problem = format!("without zone {lost:?}, no file of more than 4 KiB could be written");
    let remedy = "give each site beside the tie-breaker two nodes";
    Some(Finding::new(Severity::Warning, Check::Replicas, problem, remedy))
}
