//! What the parts of a node have found themselves. It needs no code on the side that shows it.

use super::{Check, Finding, Severity};
use crate::{MemberReport, ReportedFinding};

impl From<Finding> for ReportedFinding {
    fn from(Finding { severity, check, problem, remedy, .. }: Finding) -> Self {
        Self {
            severity: severity.name().to_owned(),
            check: check.name().to_owned(),
            problem,
            remedy,
        }
    }
}

pub(super) fn judge(member: &MemberReport) -> impl Iterator<Item = Finding> {
    member.findings.iter().map(|reported| {
        let mut severities = [Severity::Note, Severity::Warning, Severity::Failure].into_iter();
        let severity = severities.find(|severity| severity.name() == reported.severity);
        let check = Check::ALL.iter().copied().find(|check| check.name() == reported.check);
        Finding {
            severity: severity.unwrap_or(Severity::Warning),
            check: check.unwrap_or(Check::Nodes),
            node: Some(member.node),
            problem: reported.problem.clone(),
            remedy: reported.remedy.clone(),
        }
    })
}

#[cfg(test)]
mod tests {
    use onefold_types::NodeId;

    use super::*;

    #[test]
    fn a_finding_arrives_with_its_node_even_if_its_check_is_unknown() {
        let found = Finding::new(Severity::Failure, Check::OpenFiles, "few".to_owned(), "add");
        let known = ReportedFinding::from(found.clone());
        let unknown = ReportedFinding { check: "later".to_owned(), ..known.clone() };
        let member =
            MemberReport { node: NodeId(4), findings: vec![known, unknown], ..Default::default() };

        let found = found.at(NodeId(4));
        let of_nodes = Finding { check: Check::Nodes, ..found.clone() };
        assert_eq!(Vec::from_iter(judge(&member)), [found, of_nodes]);
    }
}
