//! Finding another primary for a service whose state no member can bring back.
//!
//! The leader of the system group does so, and any member that has lost its replica. If several do, one
//! change of the view wins.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_pair::limits::ABANDONED_MS;
use onefold_pair::{Mode, View};
use onefold_types::NodeId;

use super::roster::Roster;
use super::{Supervisor, SystemLeader, Work};
use crate::catalog::Known;

/// How long the members of a durable service are waited for: its log has all that they have.
const DURABLE_ABANDONED: Duration = Duration::from_millis(1_500);

/// How long the view may take to change. Later the decision may be stale, and is made again.
const APPOINT_TIMEOUT: Duration = Duration::from_secs(2);

impl Supervisor {
    /// Looks after the services that have an absent member, if this node is one of those that act on it. Members
    /// that are present agree among themselves.
    pub(super) fn check_abandoned(self: &Arc<Self>, roster: &Roster, absent: &BTreeSet<NodeId>) {
        let has_no_replica = |known: &&Known| self.member(&known.deployment.name).is_none();
        let mut services: Vec<&Known> = match (self.leader)() {
            _ if absent.is_disjoint(&roster.members) => Vec::new(),
            SystemLeader::This => roster.services.values().collect(),
            SystemLeader::Other => roster.own.iter().filter(has_no_replica).collect(),
            // Whom a node without a majority misses says nothing.
            SystemLeader::Unknown => Vec::new(),
        };
        services.retain(|known| known.view.members().any(|node| absent.contains(&node)));
        let names: BTreeSet<_> = services.iter().map(|known| &known.deployment.name).collect();
        self.abandoned.lock().retain(|name, _| names.contains(name));
        for known in services {
            let appointing = Arc::clone(self).appoint(known.clone(), absent.clone());
            self.begin(&known.deployment.name, Work::Appoint, appointing);
        }
    }

    /// Names a new primary, which begins from a snapshot, once no member has had the state for long enough.
    async fn appoint(self: Arc<Self>, known: Known, absent: BTreeSet<NodeId>) {
        let (service, view) = (&known.deployment.name, known.view);
        for node in view.members().filter(|node| !absent.contains(node)) {
            if self.may_be_held(node, service).await {
                self.abandoned.lock().remove(service);
                return;
            }
        }
        let topology = self.topology.lock().clone();
        let mut awaited = view.members().filter(|node| absent.contains(node));
        let may_return = awaited.any(|node| !topology.is_removed(node));
        if self.abandoned_for(service, view) < waiting_time(&known) && may_return {
            return;
        }
        let Some(node) = self.choose(service, absent.clone(), None).await else { return };
        // Choosing takes time, in which a member may have returned with the state.
        let has_returned = |node| absent.contains(&node) && !self.absent().contains(&node);
        if view.members().any(has_returned) {
            return;
        }
        tracing::warn!(service, %node, "nobody runs the service any more: this node shall");
        let next = match view.epoch.0 {
            0 => View { primary: node, ..view },
            _ => view.succeeded_by(node, None),
        };
        let replacing = self.context.store.replace(service, view, next);
        // The next look shows what became of it.
        let _ = tokio::time::timeout(APPOINT_TIMEOUT, replacing).await;
    }

    /// Notes that no member of a view has the state, and says for how long that has been so.
    fn abandoned_for(&self, service: &str, view: View) -> Duration {
        let mut abandoned = self.abandoned.lock();
        let same = abandoned.get(service).filter(|(noted, _)| *noted == view);
        let since = same.map_or_else(Instant::now, |(_, since)| *since);
        abandoned.insert(service.to_owned(), (view, since));
        since.elapsed()
    }
}

/// How long an absent member is waited for.
fn waiting_time(known: &Known) -> Duration {
    match known.deployment.mode {
        // A service that has not begun has nothing to lose.
        _ if known.view.epoch.0 == 0 => Duration::ZERO,
        Mode::Durable => DURABLE_ABANDONED,
        Mode::Pair => Duration::from_millis(ABANDONED_MS),
    }
}
