//! Whether coded data has the protection that its buckets ask for.

use super::{Check, Finding, Severity};
use crate::ClusterReport;

/// Codes that do not fit the cluster, and coded data without a margin.
pub(super) fn judge(cluster: &ClusterReport) -> Vec<Finding> {
    let Some(redundancy) = &cluster.redundancy else { return Vec::new() };
    let warning = |problem: &str, remedy: &str| {
        Finding::new(Severity::Warning, Check::Replicas, problem.to_owned(), remedy)
    };
    let too_wide = redundancy.problems.iter().map(|reason| {
        let remedy = format!(
            "{reason}. `onefold fs storage /BUCKET` shows a bucket's setting, and \
             `onefold fs storage /BUCKET auto` changes it"
        );
        warning("new data of a bucket is not coded as it asks", &remedy)
    });
    let mut found = Vec::from_iter(too_wide);
    // A chunk without any copy has its own finding. Stopping a node cannot harm it, and it may last for a day.
    let are_only_lost_ones_short = cluster.files.as_ref().is_some_and(|files| {
        files.chunks_unavailable > 0 && files.chunks_unavailable == files.chunks_under_replicated
    });
    let has_no_margin = redundancy.tolerance.is_some_and(|tolerance| tolerance.disks == 0);
    let is_short = has_no_margin && !are_only_lost_ones_short;
    let answering = cluster.nodes.iter().filter(|member| member.workers.is_some()).count();
    if is_short && answering > 1 && redundancy.classes.iter().any(|it| it.code.is_some()) {
        found.push(warning(
            "some file data does not survive the loss of one more disk",
            "bring back or replace what is missing, and stop no other node until then",
        ));
    }
    let mut disks = cluster.nodes.iter().filter_map(|member| member.disks.as_ref());
    if is_short && answering == 1 && disks.any(|of_node| of_node.len() >= 3) {
        let problem = "some file data does not survive the loss of one of this node's disks";
        let remedy = "a single node keeps one copy unless a bucket has a code: `onefold fs storage /BUCKET 2+1`";
        found.push(Finding::new(Severity::Note, Check::Replicas, problem.to_owned(), remedy));
    }
    found
}

#[cfg(test)]
mod tests {
    use onefold_files::Usage;
    use serde_json::json;

    use super::*;
    use crate::MemberReport;

    fn findings_with(chunks_under_replicated: u64, chunks_unavailable: u64) -> usize {
        let redundancy = json!({
            "tolerance": { "disks": 0, "nodes": 0, "racks": 0, "zones": 0 },
            "classes": [{ "storage": "auto", "code": "2+1", "target": "2+1", "bytes": 1 }],
            "unavailable_chunks": chunks_unavailable,
            "problems": [],
        });
        let member = MemberReport { workers: Some(Vec::new()), ..MemberReport::default() };
        let cluster = ClusterReport {
            nodes: vec![member; 3],
            files: Some(Usage { chunks_under_replicated, chunks_unavailable, ..Usage::default() }),
            redundancy: serde_json::from_value(redundancy).unwrap(),
            ..ClusterReport::default()
        };
        judge(&cluster).len()
    }

    #[test]
    fn a_chunk_that_is_lost_already_is_no_reason_to_keep_every_node_running() {
        assert_eq!(findings_with(1, 1), 0);
        assert_eq!(findings_with(2, 1), 1);
        assert_eq!(findings_with(1, 0), 1);
    }
}
