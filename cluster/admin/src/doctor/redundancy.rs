//! Whether coded data has the protection that its buckets ask for.

use super::{Check, Finding, Severity};
use crate::ClusterReport;

/// Codes that do not fit the cluster, and coded data without a margin.
pub(super) fn judge(cluster: &ClusterReport) -> Vec<Finding> {
    let Some(redundancy) = &cluster.redundancy else { return Vec::new() };
    let warning = |problem: &str, remedy: &str| {
        Finding::new(Severity::Warning, Check::Replicas, problem.to_owned(), remedy)
    };
    let too_wide = redundancy
        .problems
        .iter()
        .map(|it| warning("new data of a bucket is not coded as it asks", it));
    let mut found = Vec::from_iter(too_wide);
    let is_short = redundancy.tolerance.is_some_and(|it| it.disks == 0);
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
