//! The replicas in a node's log and table, opened without starting their groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_files::NamespaceGroup;
use onefold_kv::{Feed, KvStore};
use onefold_log::Recovered;
use onefold_membership::groups::{group_spec, stored_catalog_groups};
use onefold_node_core::placement::COMMON_GROUPS;
use onefold_node_core::registry::Formed;
use onefold_replica::{Formation, GroupSpec, HostError, StateMachine, StoredReplica};
use onefold_table::Table;
use onefold_types::{GroupId, NodeId};

/// The replicas of a node that hold data, as a start would find them.
pub(crate) fn open_replicas(
    node: NodeId,
    formed: &Formed,
    mut recovered: Recovered,
    table: &Arc<dyn Table>,
) -> Result<BTreeMap<GroupId, StoredReplica>, HostError> {
    let founders = formed.founders();
    let mut replicas = BTreeMap::new();
    for group in COMMON_GROUPS.into_iter().chain(stored_catalog_groups(table, &recovered)?) {
        let machine: Box<dyn StateMachine> = match group {
            _ if group.is_namespace() => Box::new(NamespaceGroup(group)),
            _ => Box::new(KvStore::new(Feed::default())),
        };
        let spec = match group.is_in_catalog() {
            true => GroupSpec::new(group, Formation::Joining, machine),
            false => group_spec(group, node, &founders, &founders, machine),
        };
        let replica = StoredReplica::open(node, table, spec, recovered.remove(&group))?;
        if replica.has_state() {
            replicas.insert(group, replica);
        }
    }
    Ok(replicas)
}

/// The first of the cluster's own groups that is not among these.
pub(crate) fn lacking_common_group<T>(groups: &BTreeMap<GroupId, T>) -> Option<String> {
    let lacking = COMMON_GROUPS.into_iter().find(|group| !groups.contains_key(group));
    lacking.map(onefold_admin::group_name)
}
