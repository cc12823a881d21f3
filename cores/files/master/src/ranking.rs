//! The best targets for a copy, found without looking at every node for every chunk.
//!
//! A chunk wants the best node in a zone that it has no replica in, else in such a rack, else any.
//! It has only a few replicas, so that node is among the first of the best few zones and racks.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use onefold_files_api::storage::Code;
use onefold_types::limits::CHUNK_REPLICAS;
use onefold_types::{Distance, Locations, NodeId};

/// One more than the zones, racks or nodes that a chunk's replicas can rule out. For a while a chunk
/// may have a replica too many.
const BEST: usize = CHUNK_REPLICAS + 2;
const BEST_FOR_FRAGMENTS: usize = (Code::DATA_MAX + Code::PARITY_MAX) as usize + 1;

/// Nodes that are listed of each zone and rack: the first may hold the replica that is to go.
const BEST_OF_GROUP: usize = 2;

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

    fn best(&self) -> impl Iterator<Item = &Rank> {
        let groups = self.heads.values().take(BEST);
        groups.flat_map(|group| self.members[group].iter().take(BEST_OF_GROUP))
    }
}

/// Candidates in the order of a cost that changes as copies begin.
#[derive(Debug, Default)]
pub(super) struct Ranking {
    nodes: BTreeMap<NodeId, (Rank, Domain)>,
    all: BTreeSet<Rank>,
    zones: Groups,
    racks: Groups,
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
    }

    fn list(&mut self) {
        let best = self.all.iter().take(BEST).chain(self.zones.best()).chain(self.racks.best());
        self.shortlist = best.collect::<BTreeSet<_>>().into_iter().map(|rank| rank.node).collect();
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
            places in vec((0..7, 0..3), 40),
            zones in 1..8,
            changes in vec((1..=40_u64, 0..5_u64), 60),
            replicas in vec(1..=40_u64, 1..=4),
        ) {
            let places = places.iter().map(|(zone, rack)| format!("{}/{rack}", zone % zones));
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
            prop_assert!(ranking.shortlist().len() <= BEST + 2 * BEST * BEST_OF_GROUP);
        }
    }
}
