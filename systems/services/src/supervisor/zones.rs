//! Brings the members of a service back to their zones after a failure.
//!
//! A backup leaves the zone of its primary. A primary returns to the zone that its service prefers: first the backup
//! goes there, and then the two swap.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_types::{Distance, NodeId};

use super::{Supervisor, Work};
use crate::host::Member;

/// Time before each step, so that a zone that comes and goes does not keep a service moving.
const STEP_PAUSE: Duration = Duration::from_secs(10);

impl Supervisor {
    pub(super) fn return_if_misplaced(
        self: &Arc<Self>,
        member: &Arc<Member>,
        absent: &BTreeSet<NodeId>,
    ) {
        let name = &member.deployment.name;
        let own = self.context.node;
        let preferences = self.preferences.lock().clone();
        let own_rank = preferences.rank(name, own);
        let backup = member.view().and_then(|view| view.backup);
        let is_misplaced = |backup: &NodeId| own_rank > 0 || self.could_be_farther(*backup);
        let Some(backup) = backup.filter(|node| member.leads() && is_misplaced(node)) else {
            self.misplaced_since.lock().remove(name);
            return;
        };
        if absent.contains(&backup) || !self.is_step_due(name) {
            return;
        }
        if preferences.rank(name, backup) < own_rank {
            member.hand_over();
            return;
        }
        let supervisor = Arc::clone(self);
        let primary = Arc::clone(member);
        let absent = absent.clone();
        self.begin(name, Work::ReplaceBackup, async move {
            let name = &primary.deployment.name;
            let Some(best) = supervisor.choose(name, absent, Some(own)).await else { return };
            let is_preferred = preferences.rank(name, best) < own_rank;
            let is_farther = supervisor.is_far(best) && !supervisor.is_far(backup);
            if (is_preferred || is_farther) && primary.leads() {
                primary.node_down(backup);
            }
        });
    }

    pub(super) fn is_far(&self, node: NodeId) -> bool {
        self.topology.lock().locations.distance(self.context.node, node) == Distance::Far
    }

    /// Whether the backup is in this node's zone, although another zone has a node that takes services.
    fn could_be_farther(&self, backup: NodeId) -> bool {
        let topology = self.topology.lock();
        let is_far = |node| topology.locations.distance(self.context.node, node) == Distance::Far;
        !is_far(backup) && topology.nodes.difference(&topology.leaving).any(|node| is_far(*node))
    }

    fn is_step_due(&self, service: &str) -> bool {
        let mut all = self.misplaced_since.lock();
        let since = all.entry(service.to_owned()).or_insert_with(Instant::now);
        let is_due = since.elapsed() >= STEP_PAUSE;
        if is_due {
            *since = Instant::now();
        }
        is_due
    }
}
