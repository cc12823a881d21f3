//! Brings a primary back to the zone that its service prefers: first the backup goes there, and then the two swap.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_types::NodeId;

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
        let Some(backup) = backup.filter(|_| own_rank > 0 && member.leads()) else {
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
            let best = supervisor.choose(name, absent, Some(own)).await;
            if best.is_some_and(|node| preferences.rank(name, node) < own_rank) && primary.leads() {
                primary.node_down(backup);
            }
        });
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
