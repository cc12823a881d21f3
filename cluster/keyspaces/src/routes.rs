//! Whether each keyspace is served from this node's replica, or through other nodes.
//!
//! A new replica is served from once it has caught up. One that moves away is no longer served from as soon as
//! the records say so, which is before it leaves its group.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use onefold_admin::{GroupReport, Role};
use onefold_kv::LocalKv;
use onefold_replica::{Group, has_caught_up};
use onefold_types::{GroupId, NodeId};

use crate::frontend::EtcdFrontend;

/// How long another node may take to say how the groups are that this one lacks.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// In one of so many rounds, one more keyspace is asked about that no client has used.
const IDLE_ROUNDS: usize = 5;

/// The keyspaces that are served through other nodes.
#[derive(Default)]
pub(crate) struct Routes {
    /// Those nodes, with their addresses.
    remote: BTreeMap<GroupId, Vec<(NodeId, Option<String>)>>,
    rounds: usize,
}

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
            self.remote.remove(&group);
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
        member.peers.sort_by_preference(&mut nodes);
        let route: Vec<_> = nodes.iter().map(|node| (*node, member.peers.address(*node))).collect();
        if self.remote.get(&group) != Some(&route) {
            stores.set_remote(group, nodes);
            self.remote.insert(group, route);
        }
    }

    /// Forgets a keyspace that is gone.
    pub(crate) fn forget(&mut self, frontend: &EtcdFrontend, group: GroupId) {
        if self.remote.remove(&group).is_some() {
            frontend.stores.forget(group);
        }
    }

    /// Whether a keyspace is served through other nodes that have not said yet how it is.
    pub(crate) fn lacks_report(&self, frontend: &EtcdFrontend, group: GroupId) -> bool {
        self.remote.contains_key(&group) && !frontend.reports.has(group)
    }

    /// Asks how those of the groups are that this node lacks and that clients have used since the last time: the
    /// leader of each, and all its holders if that is in doubt.
    pub(crate) async fn ask_holders(&mut self, frontend: &EtcdFrontend) {
        let due = self.due(frontend);
        let leaders = due.iter().filter_map(|group| frontend.reports.leader(*group)).collect();
        let mut latest = BTreeMap::new();
        ask(frontend, &leaders, &mut latest).await;
        let is_led =
            |group| latest.get(group).is_some_and(|it: &GroupReport| it.role == Role::Leader);
        let in_doubt = due.iter().filter(|group| !is_led(*group));
        let holders: BTreeSet<NodeId> =
            in_doubt.flat_map(|group| self.remote[group].iter().map(|(node, _)| *node)).collect();
        ask(frontend, &(&holders - &leaders), &mut latest).await;
        latest.retain(|group, report| due.contains(group) || report.role == Role::Leader);
        frontend.reports.update(&due, latest, |group| self.remote.contains_key(&group));
    }

    /// The groups to ask about in this round. An idle node asks about the default keyspace, and now and then
    /// about one more, however many there are.
    fn due(&mut self, frontend: &EtcdFrontend) -> BTreeSet<GroupId> {
        self.rounds += 1;
        let mut due = frontend.reports.take_used();
        let is_unled = |group: &&GroupId| frontend.reports.leader(**group).is_none();
        due.extend(self.remote.keys().filter(is_unled));
        if self.rounds.is_multiple_of(IDLE_ROUNDS) {
            let turn = self.rounds / IDLE_ROUNDS % self.remote.len().max(1);
            due.extend(self.remote.keys().nth(turn));
        }
        due.insert(GroupId::KV);
        due.retain(|group| self.remote.contains_key(group));
        due
    }
}

/// Enters what these nodes say of their groups, where that is later than what others have said.
async fn ask(
    frontend: &EtcdFrontend,
    nodes: &BTreeSet<NodeId>,
    latest: &mut BTreeMap<GroupId, GroupReport>,
) {
    let statuses = frontend.placement.statuses(nodes.clone(), REPORT_TIMEOUT).await;
    let rank = |report: &GroupReport| (report.term, report.role == Role::Leader);
    for report in statuses.into_values().flat_map(|status| status.groups) {
        if latest.get(&report.group).is_none_or(|known| rank(known) < rank(&report)) {
            latest.insert(report.group, report);
        }
    }
}
