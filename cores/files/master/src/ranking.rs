//! The best targets for a copy, found without looking at every node for every chunk.
//!
//! A chunk wants the best node of the zones that have the fewest of its replicas, and there of such racks.
//! It has only a few replicas, so that node is among the first of the best few racks of the best few zones.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use onefold_files_api::storage::Code;
use onefold_types::limits::CHUNK_REPLICAS;
use onefold_types::{Distance, Locations, NodeId};

/// The nodes that a chunk rules out as targets. For a while it may have a replica too many.
const HOLDERS_MAX: usize = CHUNK_REPLICAS + 1;
const BEST_FOR_FRAGMENTS: usize = (Code::DATA_MAX + Code::PARITY_MAX) as usize + 1;

/// A node's zone and rack, each named by one node that stands there.
#[derive(Clone, Copy, Debug)]
struct Domain {
    zone: NodeId,
    rack: NodeId,
}

/// The failure domains of the nodes, worked out once for each node and set of locations.
#[derive(Debug, Default)]
pub(super) struct Domains {
    locations: Arc<Locations>,
    racks: Vec<NodeId>,
    nodes: BTreeMap<NodeId, Domain>,
}

impl Domains {
    fn of(&mut self, node: NodeId) -> Domain {
        *self.nodes.entry(node).or_insert_with(|| {
            let within = |distance| {
                let is_near = |other: &NodeId| self.locations.distance(node, *other) <= distance;
                self.racks.iter().copied().find(is_near).unwrap_or(node)
            };
            let domain = Domain { zone: within(Distance::Zone), rack: within(Distance::Rack) };
            if domain.rack == node {
                self.racks.push(node);
            }
            domain
        })
    }

    /// Ranks the candidates by their cost, and equal ones in the order in which they are given.
    pub(super) fn rank(
        &mut self,
        locations: &Arc<Locations>,
        candidates: &[NodeId],
        cost: impl Fn(NodeId) -> u64,
    ) -> Ranking {
        if self.locations != *locations {
            *self = Self { locations: locations.clone(), ..Self::default() };
        }
        let mut ranking = Ranking::default();
        for (position, &node) in candidates.iter().enumerate() {
            ranking.insert(Rank { cost: cost(node), position, node }, self.of(node));
        }
        ranking.list();
        ranking
    }
}

/// Less is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    cost: u64,
    position: usize,
    node: NodeId,
}

/// The nodes by zone, or by rack.
#[derive(Debug, Default)]
struct Groups {
    members: BTreeMap<NodeId, BTreeSet<Rank>>,
    /// The best node of each group, and that group.
    heads: BTreeMap<Rank, NodeId>,
}

impl Groups {
    fn replace(&mut self, group: NodeId, old: Option<Rank>, new: Rank) {
        let members = self.members.entry(group).or_default();
        if let Some(head) = members.first() {
            self.heads.remove(head);
        }
        if let Some(old) = old {
            members.remove(&old);
        }
        members.insert(new);
        self.heads.extend(members.first().map(|head| (*head, group)));
    }

    /// The groups among which a chunk with so many holders in them finds its best target.
    fn best(&self, holders: usize) -> impl Iterator<Item = &NodeId> {
        self.heads.values().take(holders + 1)
    }

    /// How many of the holders the chosen group can have. It has a replica that stays only if each other group has
    /// a holder; the replica that is to go may be anywhere.
    fn holders_of_chosen(&self, holders: usize) -> usize {
        (holders + 1).saturating_sub(self.heads.len()).max(1)
    }
}

/// Candidates in the order of a cost that changes as copies begin.
#[derive(Debug, Default)]
pub(super) struct Ranking {
    nodes: BTreeMap<NodeId, (Rank, Domain)>,
    all: BTreeSet<Rank>,
    zones: Groups,
    racks: Groups,
    racks_by_zone: BTreeMap<NodeId, Groups>,
    shortlist: Vec<NodeId>,
}

impl Ranking {
    /// A few candidates, best first, among which is the best one for any chunk.
    pub(super) fn shortlist(&self) -> &[NodeId] {
        &self.shortlist
    }

    /// The same for the fragments of a chunk, which rule out more: a few nodes of each of the best racks.
    pub(super) fn longlist(&self) -> Vec<NodeId> {
        let of = |groups: &Groups| {
            let heads = groups.heads.values().take(BEST_FOR_FRAGMENTS);
            let each = (BEST_FOR_FRAGMENTS / groups.heads.len().max(1)).max(1) + 1;
            Vec::from_iter(heads.flat_map(|group| groups.members[group].iter().take(each)).copied())
        };
        let best = self
            .all
            .iter()
            .take(BEST_FOR_FRAGMENTS)
            .copied()
            .chain(of(&self.zones))
            .chain(of(&self.racks));
        best.collect::<BTreeSet<_>>().into_iter().map(|rank| rank.node).collect()
    }

    /// Changes the cost of a node, if it is a candidate.
    pub(super) fn set_cost(&mut self, node: NodeId, cost: u64) {
        if let Some(&(rank, domain)) = self.nodes.get(&node) {
            self.insert(Rank { cost, ..rank }, domain);
            self.list();
        }
    }

    fn insert(&mut self, rank: Rank, domain: Domain) {
        let old = self.nodes.insert(rank.node, (rank, domain)).map(|(old, _)| old);
        if let Some(old) = old {
            self.all.remove(&old);
        }
        self.all.insert(rank);
        self.zones.replace(domain.zone, old, rank);
        self.racks.replace(domain.rack, old, rank);
        self.racks_by_zone.entry(domain.zone).or_default().replace(domain.rack, old, rank);
    }

    fn list(&mut self) {
        // The best of all serve a chunk for which the best place is busy or full.
        let mut best: BTreeSet<&Rank> = self.all.iter().take(HOLDERS_MAX + 1).collect();
        let in_zone = self.zones.holders_of_chosen(HOLDERS_MAX);
        for zone in self.zones.best(HOLDERS_MAX) {
            let racks = &self.racks_by_zone[zone];
            let in_rack = racks.holders_of_chosen(in_zone);
            for rack in racks.best(in_zone) {
                best.extend(racks.members[rack].iter().take(in_rack + 1));
            }
        }
        self.shortlist = best.into_iter().map(|rank| rank.node).collect();
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_shortlist_has_the_node_that_a_look_at_all_would_find(
            places in vec((0..7, 0..8), 40),
            (zones, racks) in (1..8, 1..9),
            changes in vec((1..=40_u64, 0..5_u64), 60),
            replicas in vec(1..=40_u64, 1..=4),
        ) {
            let places = places.iter().map(|(zone, rack)| format!("{}/{}", zone % zones, rack % racks));
            let places: Vec<_> = places.collect();
            let places: Vec<_> = places.iter().map(String::as_str).collect();
            let locations = Arc::new(Locations::of(&places));
            let mut all: Vec<_> = (1..=40).map(NodeId).collect();
            let mut ranking = Domains::default().rank(&locations, &all, |_| 2);
            let mut costs = [2; 41];
            for (node, cost) in changes {
                costs[node as usize] = cost;
                ranking.set_cost(NodeId(node), cost);
            }
            all.sort_by_key(|node| costs[node.0 as usize]);
            let replicas: Vec<_> = replicas.into_iter().map(NodeId).collect();
            // The first replica is the one that goes.
            let find = |among: &[NodeId]| {
                let free: Vec<_> = among.iter().copied().filter(|it| *it != replicas[0]).collect();
                locations.farthest(&replicas[1..], &free)
            };
            prop_assert_eq!(find(ranking.shortlist()), find(&all));
            prop_assert!(ranking.shortlist().len() <= 5 * (HOLDERS_MAX + 1));
        }
    }
}
