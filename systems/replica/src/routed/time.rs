//! A group's time on any node. One without a replica does not hear the voters' clocks, and asks a node that does.

use std::time::Duration;

use onefold_transport::{RemoteCode, methods};
use onefold_types::{ClusterTime, GroupId, NodeId, Timestamp};
use tokio::time::sleep;

use super::{ANSWER_TIMEOUT, Route, RoutedGroup, State};
use crate::clock::monotonic_micros;
use crate::shared::lock;

/// How often a node without a replica asks for the time.
const ASK_INTERVAL: Duration = Duration::from_secs(30);

methods! {
    /// Asks for a group's time.
    600 pub(super) TellTime "replica.time" GroupId => Option<ClusterTime>, Peer on Cluster;
}

impl RoutedGroup {
    /// The group's time now, as its leader or else another holder knows it. `None` if none does.
    pub async fn time(&self) -> Option<ClusterTime> {
        self.state.ask_time().await
    }

    /// The time without asking: by this node's replica, else by what a holder told lately, else by this node's clock.
    /// Not for a decision that destroys something.
    pub fn recent_time(&self) -> ClusterTime {
        let told = *lock(&self.state.told_time);
        let Some((time, at_micros)) = told.filter(|_| !self.is_local()) else {
            return self.replica().time_or_own_clock();
        };
        let passed_ms = monotonic_micros().saturating_sub(at_micros) / 1000;
        let later = |time: Timestamp| Timestamp(time.get().saturating_add(passed_ms));
        ClusterTime::new(later(time.steady), later(time.clocks), time.is_reversible)
    }
}

impl State {
    /// Keeps the time that was told current. Never ends.
    pub(super) async fn follow_time(&self) {
        let mut route = self.route.subscribe();
        loop {
            // The sender is in this state.
            let _ = route.wait_for(|route| *route != Route::Local).await;
            let Some(time) = self.ask_time().await else {
                sleep(ANSWER_TIMEOUT).await;
                continue;
            };
            *lock(&self.told_time) = Some((time, monotonic_micros()));
            sleep(ASK_INTERVAL).await;
        }
    }

    async fn ask_time(&self) -> Option<ClusterTime> {
        let leader = self.replica.cell.routed_leadership.borrow().leader;
        let own = (*self.route.borrow() == Route::Local).then_some(self.replica.cell.node);
        let mut others = self.search.borrow().holders();
        others.retain(|holder| Some(*holder) != leader);
        for node in leader.into_iter().chain(own).chain(others) {
            if let Some(time) = self.time_at(node).await {
                return Some(time);
            }
        }
        None
    }

    async fn time_at(&self, node: NodeId) -> Option<ClusterTime> {
        let replica = &self.replica;
        if node == replica.cell.node {
            return replica.time();
        }
        match replica.shared.peers.ask::<TellTime>(node, &replica.id(), ANSWER_TIMEOUT).await {
            // That node runs 0.3.0.
            Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => {
                Some(replica.time_or_own_clock())
            }
            answer => answer.ok().flatten(),
        }
    }
}
