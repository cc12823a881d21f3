//! Nodes that cannot use named keys.

use super::{Check, Finding, Severity};
use crate::MemberReport;

pub(super) fn judge(member: &MemberReport) -> Vec<Finding> {
    let Some(keyring) = &member.keyring else { return Vec::new() };
    let node = member.node;
    let mut findings = Vec::new();
    if let Some(reason) = &keyring.vault_problem {
        let severity = if keyring.vault_keys > 0 { Severity::Failure } else { Severity::Warning };
        let problem = format!("node {node} cannot use keys in Vault: {reason}");
        let remedy = "check Vault, the node's --vault-address, and the token's policy";
        findings.push(Finding::new(severity, Check::Kms, problem, remedy).at(node));
    }
    if let Some(reason) = &keyring.damage {
        let problem = format!("node {node} cannot read a named key: {reason}");
        let remedy = "upgrade the node if others are newer; else restore a backup into a new cluster, and keep this one";
        findings.push(Finding::new(Severity::Failure, Check::Kms, problem, remedy).at(node));
    }
    findings
}
