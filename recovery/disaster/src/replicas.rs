//! The replicas in a node's log and table, opened without starting their groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_files::NamespaceGroup;
use onefold_kv::{Feed, KvStore};
use onefold_log::Recovered;
use onefold_membership::groups::{catalog_formation, group_spec, stored_catalog_groups};
use onefold_node_core::placement::COMMON_GROUPS;
use onefold_node_core::registry::Formed;
use onefold_replica::{GroupSpec, HostError, StateMachine, StoredReplica};
use onefold_table::Table;
use onefold_types::{GroupId, NodeId};

/// The replicas of a node that hold data, as a start would find them.
pub(crate) fn open_replicas(
    node: NodeId,
    formed: &Formed,
    mut recovered: Recovered,
    table: &Arc<dyn Table>,
) -> Result<BTreeMap<GroupId, StoredReplica>, HostError> {
    let mut replicas = BTreeMap::new();
    for group in COMMON_GROUPS.into_iter().chain(stored_catalog_groups(table, &recovered)?) {
        let spec = spec_of(group, node, formed);
        let replica = StoredReplica::open(node, table, spec, recovered.remove(&group))?;
        if replica.has_state() {
            replicas.insert(group, replica);
        }
    }
    Ok(replicas)
}

pub(crate) fn spec_of(group: GroupId, node: NodeId, formed: &Formed) -> GroupSpec {
    let machine: Box<dyn StateMachine> = if group.is_namespace() {
        Box::new(NamespaceGroup(group))
    } else {
        Box::new(KvStore::new(Feed::default()))
    };
    if group.is_in_catalog() {
        return GroupSpec::new(group, catalog_formation(node, formed), machine);
    }
    let founders = formed.founders();
    group_spec(group, node, &founders, &founders, machine)
}

/// The first of the cluster's own groups that is not among these.
pub(crate) fn lacking_common_group<T>(groups: &BTreeMap<GroupId, T>) -> Option<String> {
    let lacking = COMMON_GROUPS.into_iter().find(|group| !groups.contains_key(group));
    lacking.map(onefold_admin::group_name)
}
