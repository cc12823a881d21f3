//! What works today and ends by itself: CAs, the logins of users, the sign-ins of owners, and tokens for Vault.

use std::collections::BTreeMap;

use super::Severity::{Failure, Note, Warning};
use super::{Check, Finding, nodes};
use crate::words::duration;
use crate::{ClusterReport, Expiries, MemberReport, OwnerExpiry};

/// Every client has to get a new CA, which takes longer than replacing one certificate.
const AUTHORITY_NOTICE_S: u64 = 60 * 24 * 3600;

pub(super) fn judge(cluster: &ClusterReport) -> Vec<Finding> {
    let mut found = authorities(cluster);
    found.extend(cluster.nodes.iter().filter_map(vault_token));
    if let Some(expiries) = &cluster.expiries {
        found.extend(expiries.logins.iter().map(|(user, left_s)| login(user, *left_s)));
        found.extend(expiries.owners.iter().map(owner));
        found.extend(expiries.former_schedule_owner.as_deref().map(former_schedule_owner));
    }
    found
}

fn ends(left_s: u64) -> String {
    if left_s == 0 { "has ended".to_owned() } else { format!("ends in {}", duration(left_s)) }
}

/// Nodes share their CA, so there is one finding for each date.
fn authorities(cluster: &ClusterReport) -> Vec<Finding> {
    let now_s = cluster.nodes.iter().map(|member| member.answered_ms / 1000).max().unwrap_or(0);
    let mut by_time_left = BTreeMap::<_, Vec<_>>::new();
    for member in &cluster.nodes {
        if let Some(expiry_s) = member.authority_expiry_s
            && expiry_s < now_s + AUTHORITY_NOTICE_S
        {
            by_time_left.entry(expiry_s.saturating_sub(now_s)).or_default().push(member.node);
        }
    }
    let mut found = Vec::new();
    for (left_s, affected) in by_time_left {
        let severity = if left_s == 0 { Failure } else { Warning };
        let problem = format!("the certificate of a CA of {} {}", nodes(affected), ends(left_s));
        let remedy = "have nodes and clients trust a new CA beside it, then replace what it has signed (docs/security.md)";
        found.push(Finding::new(severity, Check::Certificates, problem, remedy));
    }
    found
}

fn login(user: &str, left_s: u64) -> Finding {
    let problem = format!("the newest login of the user {user} {}", ends(left_s));
    let remedy = format!(
        "if it is in use, get a token from `onefold user create {user}`, and run `onefold login` there"
    );
    Finding::new(Warning, Check::Certificates, problem, &remedy)
}

fn owner(OwnerExpiry { service, user, left_s }: &OwnerExpiry) -> Finding {
    let (check, work, command) = match service {
        Some(name) => {
            (Check::Services, format!("service {name}"), format!("service take-over {name}"))
        }
        None => {
            (Check::Backups, "the schedule of backups".to_owned(), "backup schedule set".to_owned())
        }
    };
    let problem = format!("{work} has the rights of {user}, whose sign-in {}", ends(*left_s));
    let remedy = format!(
        "have {user} sign in again, or run `onefold {command}` as a user of no identity provider"
    );
    Finding::new(Warning, check, problem, &remedy)
}

fn former_schedule_owner(user: &str) -> Finding {
    let problem = format!(
        "the next scheduled backup will fail, since {user} has set the schedule and is no administrator any more"
    );
    Finding::new(Warning, Check::Backups, problem, "run `onefold backup schedule set` again")
}

fn vault_token(member: &MemberReport) -> Option<Finding> {
    let (left_s, lifetime_s) = member.keyring.as_ref()?.vault_token_s?;
    if left_s >= Expiries::NOTICE_S {
        return None;
    }
    // An agent replaces short-lived tokens, and would have done so by the last quarter.
    let is_routine = lifetime_s < Expiries::NOTICE_S && left_s > lifetime_s / 4;
    let severity = if is_routine { Note } else { Warning };
    let problem = format!(
        "the token of node {} for Vault {}, and cannot be renewed",
        member.node,
        ends(left_s)
    );
    let remedy = "write a new one into its --vault-token-file; a periodic token lasts";
    Some(Finding::new(severity, Check::Kms, problem, remedy).at(member.node))
}

#[cfg(test)]
mod tests {
    use super::super::Severity;
    use super::*;

    const DAY_S: u64 = 24 * 3600;

    fn severities(change: impl Fn(&mut MemberReport)) -> Vec<Severity> {
        let mut member = MemberReport { answered_ms: 100 * DAY_S * 1000, ..Default::default() };
        change(&mut member);
        let cluster = ClusterReport { nodes: vec![member; 2], ..Default::default() };
        judge(&cluster).iter().map(|finding| finding.severity).collect()
    }

    #[test]
    fn a_shared_authority_is_named_once_and_in_time() {
        let on_day = |day| severities(|member| member.authority_expiry_s = Some(day * DAY_S));
        assert_eq!(on_day(161), []);
        assert_eq!(on_day(159), [Warning]);
        assert_eq!(on_day(99), [Failure]);
    }

    #[test]
    fn a_token_that_an_agent_may_still_replace_is_only_noted() {
        let token = |left_s, lifetime_s| {
            severities(|member| {
                member.keyring.get_or_insert_default().vault_token_s = Some((left_s, lifetime_s))
            })
        };
        assert_eq!(token(20 * DAY_S, 32 * DAY_S), []);
        assert_eq!(token(13 * DAY_S, 32 * DAY_S), [Warning; 2]);
        assert_eq!(token(1800, 3600), [Note; 2]);
        assert_eq!(token(600, 3600), [Warning; 2]);
    }
}
