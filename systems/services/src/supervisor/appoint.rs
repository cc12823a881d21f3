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

use super::{Supervisor, SystemLeader};
use crate::catalog::Known;
use crate::placement::choose;

/// How long the members of a durable service are waited for: its log has all that they have.
const DURABLE_ABANDONED: Duration = Duration::from_millis(1_500);

/// How long the view may take to change. Later the decision may be stale, and is made again.
const APPOINT_TIMEOUT: Duration = Duration::from_secs(2);

impl Supervisor {
    /// Whether a member of a service is absent, and this node is one of those that act on it. Members that
    /// are present agree among themselves.
    pub(super) fn may_appoint(&self, known: &Known, absent: &BTreeSet<NodeId>) -> bool {
        let decides = match (self.leader)() {
            SystemLeader::This => true,
            SystemLeader::Other => {
                known.view.names(self.context.node) && self.member(&known.deployment.name).is_none()
            }
            // Whom a node without a majority misses says nothing.
            SystemLeader::Unknown => false,
        };
        decides && known.view.members().any(|node| absent.contains(&node))
    }

    /// Names a new primary, which begins from a snapshot, once no member has had the state for long enough.
    pub(super) async fn appoint(self: Arc<Self>, known: Known, absent: BTreeSet<NodeId>) {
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
        let Some(node) = choose(&topology, &absent, &self.catalog.get(), None) else { return };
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
