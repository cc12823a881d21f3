//! Broken links, and leaders outside their preferred zones.

use super::{Check, Finding, Severity};
use crate::ClusterReport;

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
            misplaced.group, misplaced.leader, misplaced.preferred, misplaced.reason
        );
        let remedy = "`onefold zone prefer` changes the preference";
        findings.push(Finding::new(Severity::Note, Check::Leaders, problem, remedy));
    }
    findings
}
