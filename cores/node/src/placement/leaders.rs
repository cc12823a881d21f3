//! Which voters may lead a group, and which of them serve it best (`docs/decisions/0118-zones.md`).

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_types::{GroupId, NodeId};

use super::{GroupView, World};
use crate::api::{MisplacedLeader, NodeState, ZoneRules, ZoneSubject};
use crate::catalog::{Catalog, DEFAULT_NAME};

/// A commit is slower than the quickest one if it takes a third more, and at least this.
const SLOWER_BY_MIN: Duration = Duration::from_millis(5);

impl World {
    /// Enters what operators have said. `buckets` has the group of each bucket with a preference.
    pub fn heed(
        &mut self,
        rules: &ZoneRules,
        catalog: &Catalog,
        buckets: &BTreeMap<String, GroupId>,
    ) {
        self.zones.tie_breakers = self.registry.tie_breakers(rules);
        for GroupView { group, .. } in &self.groups {
            let name = catalog.of_group(*group).map(|record| record.name.as_str());
            let name = name.or((*group == GroupId::KV).then_some(DEFAULT_NAME));
            let subject =
                name.map_or(ZoneSubject::Cluster, |name| ZoneSubject::Keyspace(name.to_owned()));
            self.zones.preferred.insert(*group, rules.zones_of(&subject).to_vec());
        }
        let mut claimed = BTreeSet::new();
        for (bucket, group) in buckets {
            let zones = rules.zones_of(&ZoneSubject::Bucket(bucket.clone()));
            if claimed.insert(*group) {
                self.zones.preferred.insert(*group, zones.to_vec());
            } else if let Some(zone) = zones.first()
                && self.preferred_zones(*group).first() != Some(zone)
            {
                self.zones.disputed.insert(*group, zone.clone());
            }
        }
    }

    fn preferred_zones(&self, group: GroupId) -> &[String] {
        self.zones.preferred.get(&group).map_or(&[], Vec::as_slice)
    }

    fn zone(&self, node: NodeId) -> &str {
        self.registry.all.get(&node).map_or("", |record| &record.location.zone)
    }

    /// What one of two zones has measured; zero if none has.
    fn distance(&self, from: NodeId, to: NodeId) -> Duration {
        let measured = |from, to| self.zones.distances.get(self.zone(from))?.get(self.zone(to));
        measured(from, to).or_else(|| measured(to, from)).copied().unwrap_or_default()
    }

    /// The round trip from a leader to the nearest majority of the voters that answer.
    fn commit_time(&self, view: &GroupView, leader: NodeId) -> Duration {
        let voters = &view.members.voters;
        let answering = voters.intersection(&self.up);
        let mut distances = Vec::from_iter(answering.map(|voter| self.distance(leader, *voter)));
        distances.sort_unstable();
        distances.get(voters.len() / 2).copied().unwrap_or_default()
    }

    /// Why a voter cannot lead a group now.
    fn obstacle(&self, view: &GroupView, node: NodeId) -> Option<&'static str> {
        let reasons = [
            (!self.up.contains(&node), "does not answer"),
            (self.zones.tie_breakers.contains(&node), "is a tie-breaker"),
            (self.registry.state(node) != Some(NodeState::Active), "is not active"),
            (!self.is_wanted(view.group, node), "gives its replica up"),
            (!self.is_ready(view, node), "has not caught up"),
            (self.stalled.contains_key(&node), "has a stalled disk"),
            (self.slow.contains(&node), "is slow"),
        ];
        reasons.into_iter().find_map(|(holds, reason)| holds.then_some(reason))
    }
}

/// The voters that may lead a group.
pub(super) struct Candidates {
    /// The voters that are given the leadership: in the first preferred zone that has one, or else where commits are quick.
    pub(super) best: Vec<NodeId>,
    /// Whether the leader is worse than they are. It may stay where it is only a little worse, so that a distance near
    /// the bound moves nothing back and forth.
    pub(super) is_leader_worse: bool,
}

impl Candidates {
    pub(super) fn of(world: &World, view: &GroupView) -> Self {
        Self::among(world, view, |_| true)
    }

    /// The best voters beside the leader.
    pub(super) fn successors(world: &World, view: &GroupView) -> Vec<NodeId> {
        Self::among(world, view, |node| node != view.leader).best
    }

    fn among(world: &World, view: &GroupView, counts: impl Fn(NodeId) -> bool) -> Self {
        let mut best = Vec::from_iter(view.members.voters.iter().copied());
        best.retain(|node| counts(*node) && world.obstacle(view, *node).is_none());
        let has_candidate = |zone: &&String| best.iter().any(|node| world.zone(*node) == *zone);
        if let Some(zone) = world.preferred_zones(view.group).iter().find(has_candidate) {
            best.retain(|node| world.zone(*node) == zone);
            return Self { best, is_leader_worse: world.zone(view.leader) != zone };
        }
        let Some(quickest) = best.iter().map(|node| world.commit_time(view, *node)).min() else {
            return Self { best, is_leader_worse: false };
        };
        let margin = (quickest / 3).max(SLOWER_BY_MIN);
        best.retain(|node| world.commit_time(view, *node) <= quickest + margin / 2);
        Self { best, is_leader_worse: world.commit_time(view, view.leader) > quickest + margin }
    }
}

/// Why a group is not led from the zone that it prefers most, if it is not.
pub(super) fn misplacement(
    world: &World,
    view: &GroupView,
    name: impl FnOnce() -> String,
) -> Option<MisplacedLeader> {
    let first = world.preferred_zones(view.group).first()?;
    let (preferred, reason) = if world.zone(view.leader) == first {
        let zone = world.zones.disputed.get(&view.group)?;
        (
            zone,
            "its buckets prefer different zones; `onefold fs groups` shows and moves them"
                .to_owned(),
        )
    } else {
        (first, why_elsewhere(world, view, first))
    };
    Some(MisplacedLeader {
        name: name(),
        leader: view.leader,
        preferred: preferred.clone(),
        reason,
    })
}

fn why_elsewhere(world: &World, view: &GroupView, zone: &str) -> String {
    let voters = view.members.voters.iter().filter(|node| world.zone(**node) == zone);
    let obstacles =
        voters.map(|node| Some(format!("node {node} {}", world.obstacle(view, *node)?)));
    match obstacles.collect::<Option<Vec<String>>>() {
        Some(obstacles) if obstacles.is_empty() => "no node there votes in it".to_owned(),
        Some(obstacles) => obstacles.join(", and "),
        None if world.held.contains(&view.group) => {
            "its leader was chosen on purpose within the last ten minutes".to_owned()
        }
        None => "it returns there once elections and moves have ended".to_owned(),
    }
}

#[cfg(test)]
mod tests;
