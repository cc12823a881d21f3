//! How many replicas each group shall have.
//!
//! A request needs the groups `system` and `files` and the group of its bucket, so each of them has to survive what
//! the bucket's chunks survive: 2F + 1 voters for F lost nodes.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_types::{Distance, NodeId};

use super::members::VOTERS_MAX;
use super::{COMMON_GROUPS, World};
use crate::api::NodeState;
use crate::catalog::Catalog;
use crate::registry::Registry;

/// The setting `auto` survives two nodes, and three in a cluster of this size or more.
const LARGE_CLUSTER_NODES: usize = 9;

const REPLICAS_MIN: usize = 5;
const MORE_REPLICAS: [usize; 2] = [7, 9];

/// The numbers of replicas that operators have chosen.
#[derive(Clone, Debug, Default)]
pub struct ChosenReplicas {
    /// Of each group of the namespace.
    pub namespace: Option<u8>,
    /// The most parity fragments that the code of any bucket has.
    pub parity: usize,
    /// Of keyspaces, by name.
    pub keyspaces: BTreeMap<String, u8>,
}

impl ChosenReplicas {
    /// The replicas of each group of the namespace beside `files`.
    pub fn of_namespace(&self, registry: &Registry) -> usize {
        self.namespace.map_or_else(|| like_chunks(registry, self.parity), usize::from)
    }

    /// Enters into `world` how many voters each group shall have.
    pub(super) fn apply(&self, world: &mut World, catalog: &Catalog) {
        let namespace = self.of_namespace(&world.registry);
        world.replicas.extend(COMMON_GROUPS.map(|group| (group, namespace.max(VOTERS_MAX))));
        world.replicas.extend(catalog.namespace_groups().map(|record| (record.group, namespace)));
        for record in catalog.keyspaces() {
            if let Some(count) = self.keyspaces.get(&record.name) {
                world.replicas.insert(record.group, usize::from(*count));
            }
        }
    }
}

/// Silent nodes count, so that a failure never lowers the number.
fn like_chunks(registry: &Registry, parity: usize) -> usize {
    let staying = registry.having(NodeState::is_staying).filter(|record| !record.is_learner);
    let nodes: Vec<NodeId> = staying.map(|record| record.id).collect();
    let parity_of_auto = if nodes.len() < LARGE_CLUSTER_NODES { 2 } else { 3 };
    let wanted = (2 * parity.max(parity_of_auto) + 1).min(nodes.len());
    let locations = registry.locations();
    let survives_one = |count: usize, domain: Distance| {
        let voters = locations.choose(&[], &nodes, count);
        locations.losses_survived(&voters, count / 2 + 1, domain) > 0
    };
    let mut count = REPLICAS_MIN;
    for more in MORE_REPLICAS {
        // More voters in the largest zone or rack could give it the majority.
        let would_lose = |domain| survives_one(count, domain) && !survives_one(more, domain);
        if more <= wanted && !would_lose(Distance::Zone) && !would_lose(Distance::Rack) {
            count = more;
        }
    }
    count
}
