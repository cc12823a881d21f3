//! Whether each keyspace is served from this node's replica, or through other nodes.
//!
//! A new replica is served from once it has caught up. One that moves away is no longer served from as soon as
//! the records say so, which is before it leaves its group.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use onefold_admin::{GroupReport, Role};
use onefold_kv::LocalKv;
use onefold_node_core::placement::CAUGHT_UP_ENTRIES;
use onefold_replica::{Group, GroupStatus};
use onefold_types::{GroupId, LogIndex, NodeId};

use crate::frontend::EtcdFrontend;

/// How long another node may take to say how the groups are that this one lacks.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The keyspaces that are served through other nodes: those nodes, with their addresses.
#[derive(Default)]
pub(crate) struct Routes(BTreeMap<GroupId, Vec<(NodeId, Option<String>)>>);

impl Routes {
    /// Routes a keyspace that `holders` shall hold, or every node if there are none.
    pub(crate) fn update(
        &mut self,
        frontend: &EtcdFrontend,
        group: GroupId,
        holders: Option<&BTreeSet<NodeId>>,
        replica: Option<&LocalKv>,
    ) {
        let (member, stores) = (&frontend.placement.member, &frontend.stores);
        let is_wanted = holders.is_none_or(|holders| holders.contains(&member.id));
        let is_local = stores.local(group).is_some();
        let can_serve = |it: Group| !it.is_retired() && (is_local || has_caught_up(&it.status()));
        if let Some(kv) =
            replica.filter(|_| is_wanted && member.host.group(group).is_some_and(can_serve))
        {
            self.0.remove(&group);
            if !is_local {
                stores.set_local(kv.clone());
            }
            return;
        }
        let mut nodes = holders.map_or_else(|| member.others(), |it| it.iter().copied().collect());
        nodes.retain(|node| *node != member.id);
        // Each node asks another holder first.
        let first = (member.id.get() % nodes.len().max(1) as u64) as usize;
        nodes.rotate_left(first);
        let route: Vec<_> = nodes.iter().map(|node| (*node, member.peers.address(*node))).collect();
        if self.0.get(&group) != Some(&route) {
            stores.set_remote(group, nodes);
            self.0.insert(group, route);
        }
    }

    /// Forgets a keyspace that is gone.
    pub(crate) fn forget(&mut self, frontend: &EtcdFrontend, group: GroupId) {
        if self.0.remove(&group).is_some() {
            frontend.stores.forget(group);
        }
    }

    /// Whether a keyspace is served through other nodes that have not said yet how it is.
    pub(crate) fn lacks_report(&self, frontend: &EtcdFrontend, group: GroupId) -> bool {
        self.0.contains_key(&group) && !frontend.reports.read().contains_key(&group)
    }

    /// Asks how the groups are that this node lacks: the leader of each, and all its holders if that is in doubt.
    pub(crate) async fn ask_holders(&self, frontend: &EtcdFrontend) {
        let known = frontend.reports.read().clone();
        let leaders = self.0.keys().filter_map(|group| known.get(group)?.leader).collect();
        let mut latest = BTreeMap::new();
        self.ask(frontend, &leaders, &mut latest).await;
        let is_led =
            |group| latest.get(group).is_some_and(|it: &GroupReport| it.role == Role::Leader);
        let in_doubt = self.0.iter().filter(|(group, _)| !is_led(*group));
        let holders: BTreeSet<NodeId> =
            in_doubt.flat_map(|(_, route)| route.iter().map(|(node, _)| *node)).collect();
        self.ask(frontend, &(&holders - &leaders), &mut latest).await;
        *frontend.reports.write() = latest;
    }

    async fn ask(
        &self,
        frontend: &EtcdFrontend,
        nodes: &BTreeSet<NodeId>,
        latest: &mut BTreeMap<GroupId, GroupReport>,
    ) {
        let statuses = frontend.placement.statuses(nodes.clone(), REPORT_TIMEOUT).await;
        let rank = |report: &GroupReport| (report.term, report.role == Role::Leader);
        for report in statuses.into_values().flat_map(|status| status.groups) {
            let is_later =
                latest.get(&report.group).is_none_or(|known| rank(known) < rank(&report));
            if is_later && self.0.contains_key(&report.group) {
                latest.insert(report.group, report);
            }
        }
    }
}

fn has_caught_up(status: &GroupStatus) -> bool {
    (status.voters.contains(&status.node) || status.learners.contains(&status.node))
        && status.leader.is_some()
        && !status.is_state_lost
        && status.applied > LogIndex::ZERO
        && status.commit.get().saturating_sub(status.applied.get()) <= CAUGHT_UP_ENTRIES
}
