//! Leaders outside their preferred zones, and what would not survive a zone.

use std::collections::BTreeSet;

use onefold_files::storage::{Redundancy, Storage};

use super::{Check, Finding, Severity};
use crate::{ClusterReport, NodeInfo, NodeState};

/// What costs time or safety, while the cluster serves all the same.
pub fn judge_zones(report: &ClusterReport) -> Vec<Finding> {
    let mut findings = Vec::new();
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
    let redundancy = report.redundancy.as_ref();
    findings.extend(redundancy.and_then(|files| judge_zone_loss(files, &report.registry)));
    findings.extend(judge_missing_zone(&report.registry));
    findings
}

/// Those of the active nodes.
fn zone_names(nodes: &[NodeInfo]) -> BTreeSet<&str> {
    let active = nodes.iter().filter(|node| node.state == NodeState::Active);
    active.map(|node| &node.location.zone[..]).collect()
}

/// File data that one zone would take along, in a cluster whose groups would survive that zone.
pub fn judge_zone_loss(redundancy: &Redundancy, nodes: &[NodeInfo]) -> Option<Finding> {
    if redundancy.tolerance?.zones > 0 || zone_names(nodes).len() < 3 {
        return None;
    }
    let problem = "some file data does not survive the loss of one more zone".to_owned();
    // Only a code that an operator has chosen stays so by itself.
    let has_chosen_code =
        redundancy.classes.iter().any(|class| matches!(class.storage, Storage::Code(_)));
    if has_chosen_code {
        let remedy = "bring missing nodes back, add nodes to the smallest zone, or run `onefold fs storage /BUCKET auto`";
        return Some(Finding::new(Severity::Warning, Check::Replicas, problem, remedy));
    }
    let remedy = "it is repaired when each zone has an active node that answers";
    Some(Finding::new(Severity::Note, Check::Replicas, problem, remedy))
}

/// A node without a zone counts as a zone of its own, so its true one may get most of a group's voters.
fn judge_missing_zone(nodes: &[NodeInfo]) -> Option<Finding> {
    let is_without =
        |node: &&NodeInfo| node.state == NodeState::Active && node.location.zone.is_empty();
    let node = nodes.iter().find(is_without).filter(|_| zone_names(nodes).len() > 2)?.node;
    let problem =
        format!("node {node} has no zone while others have one, and counts as a further zone");
    let remedy = "start it with its --zone";
    Some(Finding::new(Severity::Warning, Check::Replicas, problem, remedy).at(node))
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn nodes(zones: &[&str]) -> Vec<NodeInfo> {
        let node = |(zone, id): (&&str, u64)| {
            let node = json!({ "node": id, "address": "", "state": "active", "up": true, "groups": [], "location": { "zone": zone, "rack": "" } });
            serde_json::from_value(node).unwrap()
        };
        zones.iter().zip(1..).map(node).collect()
    }

    #[test]
    fn data_that_is_lost_with_one_of_three_zones_is_named() {
        let severity = |storage: &str, survived: u32, zones: &[&str]| {
            let redundancy = json!({
                "tolerance": { "disks": 2, "nodes": 2, "racks": 0, "zones": survived },
                "classes": [{ "storage": storage, "code": "4+2", "target": "4+2", "bytes": 1 }],
                "unavailable_chunks": 0,
                "problems": [],
            });
            let redundancy = serde_json::from_value(redundancy).unwrap();
            judge_zone_loss(&redundancy, &nodes(zones)).map(|finding| finding.severity)
        };
        assert_eq!(severity("4+2", 0, &["a", "b", "c"]), Some(Severity::Warning));
        assert_eq!(severity("auto", 0, &["a", "b", "c"]), Some(Severity::Note));
        assert_eq!(severity("4+2", 1, &["a", "b", "c"]), None);
        assert_eq!(severity("4+2", 0, &["a", "a", "b"]), None);
    }

    #[test]
    fn a_node_without_a_zone_is_named_only_among_zones() {
        assert!(judge_missing_zone(&nodes(&["a", "", "b"])).is_some());
        assert!(judge_missing_zone(&nodes(&["", "", ""])).is_none());
    }
}
