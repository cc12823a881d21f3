//! What the parts of a node have found themselves. It needs no code on the side that shows it.

use serde::{Deserialize, Serialize};

use super::{Check, Finding, Severity};
use crate::MemberReport;

/// A [`Finding`] in a node's report. Its check is text, since a later release may have further ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedFinding {
    severity: Severity,
    check: String,
    problem: String,
    remedy: String,
}

impl From<Finding> for ReportedFinding {
    fn from(Finding { severity, check, problem, remedy, .. }: Finding) -> Self {
        Self { severity, check: check.name().to_owned(), problem, remedy }
    }
}

pub(super) fn judge(member: &MemberReport) -> impl Iterator<Item = Finding> {
    member.findings.iter().map(|reported| {
        let known = Check::ALL.iter().find(|check| check.name() == reported.check);
        let check = known.copied().unwrap_or(Check::Nodes);
        let problem = reported.problem.clone();
        Finding::new(reported.severity, check, problem, &reported.remedy).at(member.node)
    })
}

#[cfg(test)]
mod tests {
    use onefold_types::NodeId;

    use super::*;

    #[test]
    fn a_finding_arrives_with_its_node_even_if_its_check_is_unknown() {
        let found = Finding::new(Severity::Warning, Check::OpenFiles, "few".to_owned(), "add");
        let known = ReportedFinding::from(found.clone());
        let unknown = ReportedFinding { check: "later".to_owned(), ..known.clone() };
        let member =
            MemberReport { node: NodeId(4), findings: vec![known, unknown], ..Default::default() };

        let found = found.at(NodeId(4));
        let of_nodes = Finding { check: Check::Nodes, ..found.clone() };
        assert_eq!(Vec::from_iter(judge(&member)), [found, of_nodes]);
    }
}
