//! Who is let into the cluster, and what becomes of the member that had its address.
//!
//! An empty data directory at a member's address is one witness that the member's data is lost, and it is wrong
//! whenever a disk was not mounted. So the member is replaced only while all others are well, none of its chunks is
//! given up, and it is let in again when its directory is back. Only an operator's word makes the loss final.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use onefold_types::NodeId;

use super::change::{Change, Decision, new_id, numbered};
use super::{ChangeRefused, NodeRecord, Registry};
use crate::api::NodeState;

/// A process that asks to be let in, and is known to answer at its address.
#[derive(Clone, Copy, Debug)]
pub struct Arrival<'a> {
    /// Its data directory.
    pub incarnation: u64,
    /// Where it is reached.
    pub address: &'a str,
    /// Whether `onefold node repair` has emptied the directory.
    pub is_repaired: bool,
}

/// Lets a node in: one that is known by its directory, one that was invited to its address, or a new one.
/// `answering` are the members that answer; they matter only if a member has the address.
pub fn admit(
    registry: &Registry,
    arrival: &Arrival<'_>,
    answering: &BTreeSet<NodeId>,
) -> Decision<NodeId> {
    let Arrival { incarnation, address, is_repaired } = *arrival;
    if let Some(known) =
        registry.all.values().find(|record| record.incarnation == Some(incarnation))
    {
        return readmit(registry, known, address);
    }
    let invitation = registry
        .having(|state| state == NodeState::Invited)
        .find(|record| record.address == address);
    let former = staying_at(registry, address);
    let is_ordered = is_repaired || invitation.is_some();
    if let Some(former) = former.filter(|_| !is_ordered) {
        check_others(registry, former, answering)?;
    }
    let planned = invitation.and_then(|record| registry.all.get(&record.replaces?));
    let planned = planned.filter(|record| record.state.is_member());
    let id = match invitation {
        Some(record) => record.id,
        None => new_id(registry)?,
    };
    let mut put = vec![NodeRecord {
        replaces: planned.or(former).map(|record| record.id),
        is_learner: invitation.is_some_and(|record| record.is_learner),
        ..NodeRecord::new(id, address, Some(incarnation), NodeState::Joining)
    }];
    for old in former.into_iter().chain(planned.filter(|old| Some(*old) != former)) {
        // A node that still runs hands its chunks over first.
        let force = old.force || is_ordered && old.address == address;
        put.push(NodeRecord { state: NodeState::Removing, force, ..old.clone() });
    }
    Ok(numbered(registry, id, put))
}

fn staying_at<'a>(registry: &'a Registry, address: &str) -> Option<&'a NodeRecord> {
    registry.having(NodeState::is_staying).find(|record| record.address == address)
}

/// Several empty directories at once are more likely a boot without mounts than several lost disks.
fn check_others(
    registry: &Registry,
    former: &NodeRecord,
    answering: &BTreeSet<NodeId>,
) -> Result<(), ChangeRefused> {
    let is_silent = |other: &NodeRecord| other.state.is_staying() && !answering.contains(&other.id);
    let missing: BTreeSet<NodeId> = registry
        .members()
        .filter(|other| other.id != former.id)
        .filter(|other| other.address != former.address || other.state.is_staying())
        .filter(|other| is_silent(other) || registry.may_return(other.id))
        .map(|other| other.id)
        .collect();
    if missing.is_empty() {
        return Ok(());
    }
    Err(ChangeRefused::Suspicious { node: former.id, missing })
}

fn readmit(registry: &Registry, known: &NodeRecord, address: &str) -> Decision<NodeId> {
    let is_returning = registry.may_return(known.id);
    if known.state == NodeState::Removed && !is_returning {
        return Err(ChangeRefused::Removed(known.id));
    }
    // Members may exchange their addresses, as under DHCP: the other one reports its new address in turn. A node
    // that is being removed would pass for one whose directory was replaced.
    if known.address != address
        && let Some(other) = registry.members().find(|record| record.address == address)
        && !(known.state.is_staying() && other.state.is_staying())
    {
        return Err(ChangeRefused::AddressTaken { address: address.to_owned(), node: other.id });
    }
    let moved = NodeRecord { address: address.to_owned(), ..known.clone() };
    if is_returning {
        return Ok(Change::put(known.id, reinstated(registry, moved)));
    }
    if moved == *known {
        return Ok(Change::none(known.id));
    }
    Ok(Change::put(known.id, vec![moved]))
}

/// The records by which a node is a member again. Who stood in for it at its address goes in turn, and for good:
/// the next boot without the mount then finds a directory that refuses to start.
fn reinstated(registry: &Registry, node: NodeRecord) -> Vec<NodeRecord> {
    let stand_in = staying_at(registry, &node.address).map(|record| record.id);
    let mut put = Vec::new();
    for other in registry.all.values() {
        let mut changed = other.clone();
        changed.replaces.take_if(|replaced| *replaced == node.id);
        if stand_in == Some(other.id) {
            changed.state = NodeState::Removing;
        }
        if changed != *other {
            put.push(changed);
        }
    }
    put.push(NodeRecord { state: NodeState::Joining, replaces: None, ..node });
    put
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::change::tests::registry;
    use crate::registry::change::{finish_removal, invite, retire};

    fn arrive(
        registry: &Registry,
        incarnation: u64,
        address: &str,
        answering: &[u64],
    ) -> Decision<NodeId> {
        let answering = answering.iter().copied().map(NodeId).collect();
        admit(registry, &Arrival { incarnation, address, is_repaired: false }, &answering)
    }

    #[test]
    fn a_member_that_was_replaced_by_an_empty_directory_comes_back() {
        for is_buried in [false, true] {
            let mut registry = registry();
            assert_eq!(registry.apply(arrive(&registry, 55, "h:2", &[1, 3]).unwrap()), NodeId(4));
            let replaced = &registry.all[&NodeId(2)];
            assert!(registry.is_displaced(replaced));
            assert!(!replaced.force, "none of its chunks is given up");
            if is_buried {
                registry.apply(finish_removal(&registry, NodeId(2)).unwrap());
            }
            assert!(registry.refused().is_empty());

            assert_eq!(registry.apply(arrive(&registry, 102, "h:2", &[]).unwrap()), NodeId(2));
            assert_eq!(registry.state(NodeId(2)), Some(NodeState::Joining));
            let stand_in = &registry.all[&NodeId(4)];
            assert!(registry.is_displaced(stand_in) && !stand_in.force);
            registry.apply(finish_removal(&registry, NodeId(4)).unwrap());
            assert_eq!(registry.refused(), [NodeId(4)].into());
        }
    }

    #[test]
    fn two_members_exchange_their_addresses() {
        let mut registry = registry();
        registry.apply(arrive(&registry, 101, "h:2", &[]).unwrap());
        let empty = arrive(&registry, 55, "h:2", &[3]);
        assert!(matches!(empty, Err(ChangeRefused::Suspicious { .. })), "it could be either node");
        registry.apply(arrive(&registry, 102, "h:1", &[]).unwrap());
        let active = registry.having(|state| state == NodeState::Active);
        assert_eq!(Vec::from_iter(active.map(|record| &record.address)), ["h:2", "h:1", "h:3"]);
    }

    #[test]
    fn an_empty_directory_waits_while_another_member_is_missing() {
        let mut registry = registry();
        let suspicious = |node, missing| {
            Err(ChangeRefused::Suspicious { node: NodeId(node), missing: [NodeId(missing)].into() })
        };
        assert_eq!(arrive(&registry, 55, "h:2", &[1]), suspicious(2, 3));
        assert!(arrive(&registry, 55, "h:9", &[1]).is_ok(), "a new address replaces nobody");

        registry.apply(arrive(&registry, 55, "h:2", &[1, 3]).unwrap());
        assert_eq!(arrive(&registry, 56, "h:3", &[1, 4]), suspicious(3, 2));
        registry.apply(finish_removal(&registry, NodeId(2)).unwrap());
        assert!(arrive(&registry, 56, "h:3", &[1, 4]).is_ok());
    }

    #[test]
    fn an_operators_word_needs_no_witness_and_is_final() {
        let nobody = BTreeSet::new();
        let arrival = Arrival { incarnation: 55, address: "h:2", is_repaired: false };
        let (mut repaired, mut invited, mut removed) = (registry(), registry(), registry());
        repaired
            .apply(admit(&repaired, &Arrival { is_repaired: true, ..arrival }, &nobody).unwrap());
        invited.apply(invite(&invited, "h:2", Some(NodeId(2)), false).unwrap());
        invited.apply(admit(&invited, &arrival, &nobody).unwrap());
        removed.apply(retire(&removed, NodeId(2), false).unwrap());
        removed.apply(admit(&removed, &arrival, &nobody).unwrap());
        for mut registry in [repaired, invited, removed] {
            registry.apply(finish_removal(&registry, NodeId(2)).unwrap());
            assert_eq!(
                arrive(&registry, 102, "h:2", &[1, 3]),
                Err(ChangeRefused::Removed(NodeId(2)))
            );
        }
    }
}
