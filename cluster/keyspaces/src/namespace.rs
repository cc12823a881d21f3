//! Applies the catalog to this node's replicas of the namespace's further groups, and tells the file system where
//! each group is.

use std::collections::BTreeSet;
use std::time::Duration;

use onefold_admin::KeyspaceState;
use onefold_files::{GroupPlace, NamespaceGroup, NamespaceGroups};
use onefold_membership::Membership;
use onefold_membership::groups::group_spec;
use onefold_node_core::catalog::KeyspaceRecord;
use onefold_replica::{Group, GroupError, has_caught_up};
use onefold_types::GroupId;
use onefold_worker::Worker;

/// Pause between two looks at a replica that catches up, or that could not be created.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(100);

/// Keeps the node in line with the catalog. Groups with an index above `wanted` get no buckets. Never ends.
///
/// `stored` names the replicas with which the node has started, retired ones included.
pub async fn follow_namespace_groups(
    member: &Membership,
    groups: &NamespaceGroups,
    stored: &BTreeSet<GroupId>,
    wanted: Option<u8>,
    worker: &Worker,
) {
    let mut changes = member.catalog.subscribe();
    let mut hosted = stored.clone();
    let mut served = BTreeSet::new();
    loop {
        let catalog = changes.borrow_and_update().clone();
        let (mut places, mut outcome, mut is_waiting) = (Vec::new(), Ok(()), false);
        for record in catalog.namespace_groups().filter(|it| it.state != KeyspaceState::Deleting) {
            let (group, is_held) = (record.group, record.members.contains(&member.id));
            // A group that moves back takes up its retired replica again.
            if is_held && member.host.group(group).is_none() {
                outcome = outcome.and(create(member, record).await);
            }
            let replica = member.host.group(group);
            hosted.extend(replica.as_ref().map(Group::id));
            let is_ready = |it: &Group| {
                served.contains(&group) || !it.is_retired() && has_caught_up(&it.status())
            };
            let is_served_here = is_held && replica.as_ref().is_some_and(is_ready);
            is_waiting |= is_held && !is_served_here;
            let is_wanted = wanted.is_none_or(|wanted| group.namespace_index() <= Some(wanted));
            let is_wanted = (record.state == KeyspaceState::Active).then_some(is_wanted);
            let holders = Vec::from_iter(record.members.iter().copied());
            places.push(GroupPlace { group, holders, replica, is_served_here, is_wanted });
        }
        served = places.iter().filter(|it| it.is_served_here).map(|it| it.group).collect();
        let is_gone = |group: &GroupId| {
            catalog.is_gone(*group)
                || catalog.of_group(*group).is_some_and(|it| it.state == KeyspaceState::Deleting)
        };
        groups.place(places, catalog.next);
        for group in Vec::from_iter(hosted.extract_if(.., is_gone)) {
            outcome = outcome.and(member.host.destroy_group(group).await.map(drop));
        }
        worker.record(&outcome);
        tokio::select! {
            _ = changes.changed() => {}
            () = tokio::time::sleep(CATCH_UP_INTERVAL), if is_waiting => {}
        }
    }
}

async fn create(member: &Membership, record: &KeyspaceRecord) -> Result<(), GroupError> {
    let (group, machine) = (record.group, Box::new(NamespaceGroup(record.group)));
    let spec = group_spec(group, member.id, &record.founders, &record.members, machine);
    member.host.create_group(spec).await?;
    tracing::info!("holds the group {group}");
    Ok(())
}
