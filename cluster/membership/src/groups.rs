//! How a node starts its replica of a group.

use std::collections::BTreeSet;
use std::sync::Arc;

use onefold_log::Recovered;
use onefold_node_core::placement::election_rank;
use onefold_node_core::registry::Formed;
use onefold_replica::state::{StoredGroups, stored_groups};
use onefold_replica::{Formation, Group, GroupSpec, Host, HostError, StateMachine};
use onefold_table::Table;
use onefold_types::{GroupId, NodeId};

/// A group that the host was started with.
///
/// # Panics
/// When the host lacks it, or it was destroyed.
pub fn common_group(host: &Host, group: GroupId) -> Group {
    host.group(group).expect("the node hosts the groups that it was given")
}

/// A replica on `node`: one of the group's founders, or one that learns the members from the leader.
pub fn group_spec(
    group: GroupId,
    node: NodeId,
    founders: &BTreeSet<NodeId>,
    members: &BTreeSet<NodeId>,
    machine: Box<dyn StateMachine>,
) -> GroupSpec {
    let formation = match founders.contains(&node) {
        true => Formation::Founders(founders.clone()),
        false => Formation::Joining,
    };
    let election_rank = election_rank(group, members, node);
    GroupSpec { election_rank, ..GroupSpec::new(group, formation, machine) }
}

/// How a group of the catalog is formed if the table has lost it: its leader tells the members, if there can be one.
pub fn catalog_formation(node: NodeId, formed: &Formed) -> Formation {
    if formed.members.len() == 1 { Formation::Founders([node].into()) } else { Formation::Joining }
}

/// The groups of the catalog that a node's own data knows, whatever the cluster has decided meanwhile.
///
/// # Errors
/// When the table cannot be read.
pub fn stored_catalog_groups(
    table: &Arc<dyn Table>,
    recovered: &Recovered,
) -> Result<BTreeSet<GroupId>, HostError> {
    let StoredGroups { present, destroyed } = stored_groups(table)?;
    let logged = recovered.keys().copied().filter(|group| !destroyed.contains(group));
    Ok(present.into_iter().chain(logged).filter(|group| group.is_in_catalog()).collect())
}
