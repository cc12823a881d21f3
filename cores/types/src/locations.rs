//! Where the nodes of a cluster stand, and so which of them fail together: kept apart by who places
//! replicas, sought out by who reads them.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::{Location, NodeId};

/// Where each node stands. Nodes of which nothing is known stand together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Locations(BTreeMap<NodeId, Place>);

/// A location as numbers, which are quick to compare: 0 is that of nodes without a name for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    zone: usize,
    /// Different for racks of the same name in two zones.
    rack: usize,
}

/// How well some nodes are kept apart; more is better.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Spread {
    /// How many there are, and then how many pairs of nodes share one: of five voters, 2, 2 and 1 outlast the loss of
    /// a zone, and 3, 1 and 1 do not.
    zones: (usize, Reverse<usize>),
    racks: (usize, Reverse<usize>),
}

/// How far it is from one node to another, nearest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Distance {
    /// They are the same.
    Same,
    /// In the same rack.
    Rack,
    /// In the same zone.
    Zone,
    /// In another zone.
    Far,
}

impl Locations {
    /// The nodes at these places.
    pub fn new(nodes: &BTreeMap<NodeId, Location>) -> Self {
        let mut zones = BTreeMap::from([("", 0)]);
        let mut racks = BTreeMap::from([(("", ""), 0)]);
        let mut places = BTreeMap::new();
        for (node, Location { zone, rack }) in nodes {
            let (next_zone, next_rack) = (zones.len(), racks.len());
            let place = Place {
                zone: *zones.entry(zone.as_str()).or_insert(next_zone),
                rack: *racks.entry((zone.as_str(), rack.as_str())).or_insert(next_rack),
            };
            places.insert(*node, place);
        }
        Self(places)
    }

    fn place(&self, node: NodeId) -> Place {
        self.0.get(&node).copied().unwrap_or_default()
    }

    /// The nodes 1 and so on at places written as `ZONE/RACK` or `ZONE`.
    pub fn of(places: &[&str]) -> Self {
        let location = |text: &&str| {
            let (zone, rack) = text.split_once('/').unwrap_or((text, ""));
            Location { zone: zone.to_owned(), rack: rack.to_owned() }
        };
        Self::new(&(1..).map(NodeId).zip(places.iter().map(location)).collect())
    }

    /// How well the nodes are kept apart.
    pub fn spread(&self, nodes: impl IntoIterator<Item = NodeId>) -> Spread {
        let places: Vec<Place> = nodes.into_iter().map(|node| self.place(node)).collect();
        // A chunk has a handful of replicas.
        let distinct = |part: fn(&Place) -> usize| {
            let earlier =
                |at: usize| places[..at].iter().filter(|o| part(o) == part(&places[at])).count();
            let sharing = (0..places.len()).map(earlier);
            (sharing.clone().filter(|others| *others == 0).count(), Reverse(sharing.sum()))
        };
        Spread { zones: distinct(|place| place.zone), racks: distinct(|place| place.rack) }
    }

    /// In how many zones the nodes stand.
    pub fn zone_count(&self, nodes: impl IntoIterator<Item = NodeId>) -> usize {
        BTreeSet::from_iter(nodes.into_iter().map(|node| self.place(node).zone)).len()
    }

    /// Whether a cluster of these nodes has zones enough to go on without any one. With two, it stops with the one that
    /// has its majority.
    pub fn survives_a_zone(&self, nodes: impl IntoIterator<Item = NodeId>) -> bool {
        self.zone_count(nodes) >= 3
    }

    /// The first of the candidates that is best kept apart from the nodes.
    pub fn farthest(&self, from: &[NodeId], candidates: &[NodeId]) -> Option<NodeId> {
        let spread = |node: &NodeId| self.spread(from.iter().chain([node]).copied());
        let others = candidates.iter().filter(|node| !from.contains(node));
        others.min_by_key(|node| Reverse(spread(node))).copied()
    }

    /// So many of the candidates beside these nodes, each the one that is then best kept apart; the
    /// first among equals.
    pub fn choose(&self, beside: &[NodeId], candidates: &[NodeId], count: usize) -> Vec<NodeId> {
        let mut all = beside.to_vec();
        while all.len() < beside.len() + count
            && let Some(next) = self.farthest(&all, candidates)
        {
            all.push(next);
        }
        all.split_off(beside.len())
    }

    /// How many failure domains may be lost, whichever they are, with `needed` of the `holders` left. Nodes that are
    /// no farther apart than `within` are one domain. A node that holds several things is listed once for each.
    pub fn losses_survived(&self, holders: &[NodeId], needed: usize, within: Distance) -> u32 {
        let mut sizes = alloc::vec![0; holders.len()];
        for node in holders {
            let first = holders.iter().position(|other| self.distance(*other, *node) <= within);
            sizes[first.expect("a node is near itself")] += 1;
        }
        sizes.sort_unstable();
        let spare = holders.len().saturating_sub(needed);
        let mut lost = 0;
        let is_survived = |size: &usize| {
            lost += size;
            lost <= spare
        };
        sizes.into_iter().rev().take_while(is_survived).count() as u32
    }

    /// How far it is from one node to the other.
    pub fn distance(&self, from: NodeId, to: NodeId) -> Distance {
        let (one, other) = (self.place(from), self.place(to));
        match () {
            () if from == to => Distance::Same,
            () if one.rack == other.rack => Distance::Rack,
            () if one.zone == other.zone => Distance::Zone,
            () => Distance::Far,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: &[u64]) -> Vec<NodeId> {
        numbers.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn other_zones_come_before_other_racks() {
        let locations = Locations::of(&["a/1", "a/1", "a/2", "b/1", "b/1"]);
        let farthest =
            |from: &[u64], to: &[u64]| locations.farthest(&nodes(from), &nodes(to)).map(|n| n.0);
        assert_eq!(farthest(&[1], &[2, 3, 4, 5]), Some(4));
        assert_eq!(farthest(&[1, 4], &[2, 5, 3]), Some(3), "a third rack");
        assert_eq!(farthest(&[1, 3, 4], &[5, 2]), Some(5), "all the same, so the first");
        assert_eq!(farthest(&[1], &[1]), None);
        assert_eq!(locations.choose(&nodes(&[1]), &nodes(&[2, 3, 4, 5]), 2), nodes(&[4, 3]));
        assert!(locations.spread(nodes(&[1, 4])) > locations.spread(nodes(&[1, 2, 3])));
    }

    #[test]
    fn nodes_without_names_stand_together() {
        let locations = Locations::of(&["", "", "a"]);
        assert_eq!(locations.distance(NodeId(1), NodeId(2)), Distance::Rack);
        assert_eq!(
            locations.distance(NodeId(1), NodeId(9)),
            Distance::Rack,
            "nothing is known of it"
        );
        assert_eq!(locations.distance(NodeId(1), NodeId(3)), Distance::Far);
    }

    #[test]
    fn racks_of_the_same_name_in_two_zones_are_two() {
        let locations = Locations::of(&["a/1", "b/1", "a/2", "a/1"]);
        let distance = |to| locations.distance(NodeId(1), NodeId(to));
        assert_eq!(distance(1), Distance::Same);
        assert_eq!(distance(4), Distance::Rack);
        assert_eq!(distance(3), Distance::Zone);
        assert_eq!(distance(2), Distance::Far);
    }

    #[test]
    fn no_place_gets_a_majority_that_another_could_take_from_it() {
        for places in [["a", "a", "a", "b", "b", "c"], ["/a", "/a", "/a", "/b", "/b", "/c"]] {
            let chosen = Locations::of(&places).choose(&[], &nodes(&[1, 2, 3, 4, 5, 6]), 5);
            assert_eq!(chosen, nodes(&[1, 4, 6, 2, 5]));
        }
    }
}
