//! Services whose primaries are outside the zone that they prefer most.

use onefold_admin::{ClusterReport, MisplacedLeader, NodeState, ZoneRules, ZoneSubject};
use onefold_node_core::registry::Registry;

/// The misplaced primaries among the services of a report, each with its reason.
pub(crate) fn misplaced(
    report: &ClusterReport,
    rules: &ZoneRules,
    registry: &Registry,
) -> Vec<MisplacedLeader> {
    let answers =
        |node| report.nodes.iter().any(|member| member.node == node && member.error.is_none());
    let mut found = Vec::new();
    for service in &report.services {
        let subject = ZoneSubject::Service(service.name.clone());
        let Some(zone) = rules.zones_of(&subject).first() else { continue };
        let there = || registry.members().filter(|record| record.location.zone == *zone);
        if there().any(|record| record.id == service.primary) {
            continue;
        }
        let can_move =
            there().any(|record| record.state == NodeState::Active && answers(record.id));
        let reason = if can_move {
            "it moves there when a backup there has its state"
        } else {
            "no active node there answers"
        };
        let mut misplaced = MisplacedLeader::default();
        misplaced.name = format!("the service {}", service.name);
        misplaced.leader = service.primary;
        misplaced.preferred.clone_from(zone);
        reason.clone_into(&mut misplaced.reason);
        found.push(misplaced);
    }
    found
}
