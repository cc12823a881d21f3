//! Which node runs a service: one that has little to do, as far as can be from the other member.

use std::collections::{BTreeMap, BTreeSet};

use onefold_pair::Mode;
use onefold_types::{Locations, NodeId};

use crate::catalog::Services;

/// The nodes as far as this one knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// All that belong to the cluster.
    pub nodes: BTreeSet<NodeId>,
    /// Those that take nothing new.
    pub leaving: BTreeSet<NodeId>,
    /// Where they stand.
    pub locations: Locations,
}

impl Topology {
    /// Whether a node has left the cluster for good.
    pub(crate) fn is_removed(&self, node: NodeId) -> bool {
        self.leaving.contains(&node) && !self.nodes.contains(&node)
    }
}

/// Where operators want primaries: the nodes of each preferred zone, the best zone first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preferences {
    /// For services without a preference of their own.
    pub usual: Vec<BTreeSet<NodeId>>,
    /// By the service's name.
    pub of_services: BTreeMap<String, Vec<BTreeSet<NodeId>>>,
}

impl Preferences {
    /// How well a node suits a service; less is better.
    pub(crate) fn rank(&self, service: &str, node: NodeId) -> usize {
        let zones = self.of_services.get(service).unwrap_or(&self.usual);
        zones.iter().position(|nodes| nodes.contains(&node)).unwrap_or(zones.len())
    }
}

/// The best node for a member whose other one is on `other`, among those that are not `excluded`. The lower `rank`
/// counts before the load.
pub(crate) fn choose<R: Ord>(
    topology: &Topology,
    excluded: &BTreeSet<NodeId>,
    services: &Services,
    other: Option<NodeId>,
    rank: impl Fn(NodeId) -> R,
) -> Option<NodeId> {
    let mut load: BTreeMap<NodeId, usize> = BTreeMap::new();
    for known in services.values() {
        for node in known.view.members() {
            *load.entry(node).or_default() += 1;
        }
    }
    let is_free = |node: &NodeId| {
        !topology.leaving.contains(node) && !excluded.contains(node) && Some(*node) != other
    };
    let mut candidates: Vec<NodeId> = topology.nodes.iter().copied().filter(is_free).collect();
    candidates
        .sort_by_cached_key(|node| (rank(*node), load.get(node).copied().unwrap_or(0), *node));
    let beside: Vec<NodeId> = other.into_iter().collect();
    topology.locations.choose(&beside, &candidates, 1).pop()
}

/// The one of so many shards that has the fewest logs.
pub(crate) fn log_shard(shards: u16, services: &Services) -> u16 {
    let mut logs = vec![0_usize; shards.into()];
    for known in services.values().filter(|it| it.deployment.mode == Mode::Durable) {
        if let Some(count) = logs.get_mut(usize::from(known.log_shard)) {
            *count += 1;
        }
    }
    (0..shards).min_by_key(|shard| logs[usize::from(*shard)]).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use onefold_pair::{Epoch, View};

    use super::*;
    use crate::catalog::Known;
    use crate::testing::deployment;

    fn nodes(numbers: &[u64]) -> BTreeSet<NodeId> {
        numbers.iter().copied().map(NodeId).collect()
    }

    fn topology(places: &[&str], leaving: &[u64]) -> Topology {
        let all = (1..=places.len() as u64).map(NodeId).collect();
        Topology { nodes: all, leaving: nodes(leaving), locations: Locations::of(places) }
    }

    fn service(name: &str, primary: u64, backup: u64) -> (String, Known) {
        let view = View { epoch: Epoch(2), primary: NodeId(primary), backup: Some(NodeId(backup)) };
        (
            name.to_owned(),
            Known {
                deployment: deployment(name),
                view,
                fail_overs: 0,
                log_shard: 0,
                profile: Default::default(),
            },
        )
    }

    #[test]
    fn members_stand_apart_first_and_then_where_there_is_little_to_do() {
        let services = Services::from([service("a", 2, 3), service("b", 3, 4)]);
        let zones = topology(&["a", "a", "b", "b"], &[]);
        let none = nodes(&[]);
        assert_eq!(choose(&zones, &none, &services, None, |_| 0), Some(NodeId(1)));
        assert_eq!(choose(&zones, &none, &services, Some(NodeId(1)), |_| 0), Some(NodeId(4)));
        assert_eq!(
            choose(&zones, &nodes(&[4]), &services, Some(NodeId(1)), |_| 0),
            Some(NodeId(3))
        );
    }

    #[test]
    fn logs_fill_the_shards_evenly_also_when_their_number_changes() {
        let mut services = Services::new();
        let mut deploy = |shards| {
            let (name, mut known) = service(&services.len().to_string(), 1, 2);
            let shard = log_shard(shards, &services);
            (known.deployment.mode, known.log_shard) = (Mode::Durable, shard);
            services.insert(name, known);
            shard
        };
        assert_eq!([1, 1, 3, 3, 3, 3, 3, 2].map(&mut deploy), [0, 0, 1, 2, 1, 2, 0, 1]);
    }

    #[test]
    fn a_preferred_zone_gets_the_primary_however_busy_it_is_and_never_both_members() {
        let services = Services::from([service("a", 3, 4)]);
        let zones = topology(&["a", "b", "c", "c"], &[]);
        let usual = vec![nodes(&[3, 4]), nodes(&[2])];
        let preferences = Preferences { usual, ..Preferences::default() };
        let best = |other| {
            choose(&zones, &nodes(&[]), &services, other, |node| preferences.rank("b", node))
        };
        assert_eq!(best(None), Some(NodeId(3)));
        assert_eq!(best(Some(NodeId(3))), Some(NodeId(2)));
    }

    #[test]
    fn nodes_that_leave_get_nothing() {
        let two = topology(&["", ""], &[2]);
        assert_eq!(choose(&two, &nodes(&[]), &Services::new(), Some(NodeId(1)), |_| 0), None);
    }
}
