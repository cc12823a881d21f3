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
const SURVIVES_TWO: usize = 5;
const SURVIVES_THREE: usize = 7;

/// The numbers of replicas that operators have chosen.
#[derive(Clone, Debug, Default)]
pub struct ChosenReplicas {
    /// Of each group of the namespace.
    pub namespace: Option<u8>,
    /// Of keyspaces, by name.
    pub keyspaces: BTreeMap<String, u8>,
}

impl ChosenReplicas {
    /// The replicas of each group of the namespace beside `files`.
    pub fn of_namespace(&self, registry: &Registry) -> usize {
        self.namespace.map_or_else(|| like_auto(registry), usize::from)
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
fn like_auto(registry: &Registry) -> usize {
    let staying = registry.having(NodeState::is_staying).filter(|record| !record.is_learner);
    let nodes: Vec<NodeId> = staying.map(|record| record.id).collect();
    if nodes.len() < LARGE_CLUSTER_NODES {
        return SURVIVES_TWO;
    }
    let locations = registry.locations();
    let survives_one = |count: usize, domain: Distance| {
        let voters = locations.choose(&[], &nodes, count);
        locations.losses_survived(&voters, count / 2 + 1, domain) > 0
    };
    // Two more voters in the largest zone or rack could give it the majority.
    let would_lose =
        |domain| survives_one(SURVIVES_TWO, domain) && !survives_one(SURVIVES_THREE, domain);
    if would_lose(Distance::Zone) || would_lose(Distance::Rack) {
        SURVIVES_TWO
    } else {
        SURVIVES_THREE
    }
}
