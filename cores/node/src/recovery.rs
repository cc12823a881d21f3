//! Going on from one node when a majority is lost: which node, and what registry and catalog become.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use onefold_types::{GroupId, LogIndex, NodeId, Term};

use crate::api::{KeyspaceState, NodeState};
use crate::catalog::{Catalog, KeyspaceRecord};
use crate::records::Change;
use crate::registry::{Member, NodeRecord, Registry};

/// Makes the survivor an active voter, and removes all other nodes and invitations.
///
/// `known` are the nodes that the survivor has heard of in any way. Its registry may lack the latest of
/// them, whose numbers must not be given again either.
pub fn keep_only(
    registry: &Registry,
    survivor: &Member,
    known: &BTreeSet<NodeId>,
) -> Change<NodeRecord> {
    let Member { id, address, incarnation } = survivor;
    let mut own = NodeRecord::new(*id, address, Some(*incarnation), NodeState::Active);
    own.location = registry.all.get(id).map(|it| it.location.clone()).unwrap_or_default();
    let others = registry.all.values().filter(|record| record.id != *id);
    let removed = others.map(|it| NodeRecord { state: NodeState::Removed, ..it.clone() });
    let mut put: Vec<_> = removed.chain([own]).collect();
    put.retain(|record| registry.all.get(&record.id) != Some(record));
    let next = known.last().map_or(*id, |highest| *highest.max(id)).next().get();
    Change { next: (next > registry.next).then_some(next), ..Change::put((), put) }
}

/// Places the keyspaces whose data the survivor holds on it alone, and deletes the others: an empty
/// keyspace under the name of a lost one would pass for it.
pub fn keep_held(
    catalog: &Catalog,
    survivor: NodeId,
    held: &BTreeSet<GroupId>,
) -> Change<KeyspaceRecord> {
    let changed = catalog.all.values().filter_map(|record| {
        let state =
            if held.contains(&record.group) { record.state } else { KeyspaceState::Deleting };
        let kept = KeyspaceRecord { state, members: [survivor].into(), ..record.clone() };
        (kept != *record).then_some(kept)
    });
    Change::put((), changed.collect())
}

/// Term and index of the last entry of each group whose data a node has.
pub type Positions = BTreeMap<GroupId, (Term, LogIndex)>;

/// The most up-to-date position of each group among some nodes (Raft paper, section 5.4.1).
pub fn newest<'a>(nodes: impl IntoIterator<Item = &'a Positions>) -> Positions {
    let mut newest = Positions::new();
    for (group, position) in nodes.into_iter().flatten() {
        let known = newest.entry(*group).or_default();
        *known = (*known).max(*position);
    }
    newest
}

/// How many entries a node is behind, in all groups together. A group that it lacks counts whole, and a
/// longer log of an older term as one entry at least.
pub fn entries_behind(own: &Positions, newest: &Positions) -> u64 {
    let behind = newest.iter().map(|(group, newest)| {
        let own = own.get(group).copied().unwrap_or_default();
        newest.1.get().saturating_sub(own.1.get()).max(u64::from(own < *newest))
    });
    behind.sum()
}

#[cfg(test)]
mod tests {
    use onefold_raft::Membership;

    use alloc::borrow::ToOwned;

    use super::*;
    use crate::api::NewKeyspace;
    use crate::catalog;
    use crate::registry::admission::{self, Arrival};

    fn nodes<const N: usize>(numbers: [u64; N]) -> BTreeSet<NodeId> {
        numbers.map(NodeId).into()
    }

    #[test]
    fn learners_make_no_quorum_and_a_joint_configuration_needs_both_majorities() {
        let three =
            Membership { learners: nodes([4, 5]), ..Membership::of_voters(nodes([1, 2, 3])) };
        assert!(three.is_quorum(&nodes([1, 3])));
        assert!(!three.is_quorum(&nodes([1, 4, 5])));
        let joint = Membership { outgoing: nodes([1, 6, 7]), ..three };
        assert!(!joint.is_quorum(&nodes([1, 3])));
        assert!(joint.is_quorum(&nodes([1, 3, 7])));
    }

    #[test]
    fn only_the_survivor_stays_and_no_number_that_it_heard_of_is_given_again() {
        let record = |id, state| (NodeId(id), NodeRecord::new(NodeId(id), "h:1", Some(id), state));
        let states = [(1, NodeState::Active), (2, NodeState::Removing), (3, NodeState::Invited)];
        let all = states.map(|(id, state)| record(id, state)).into_iter().collect();
        let mut registry = Registry { next: 4, all, ..Registry::default() };
        registry.all.get_mut(&NodeId(2)).unwrap().is_learner = true;
        let survivor = Member { id: NodeId(2), address: "moved:1".to_owned(), incarnation: 2 };

        registry.apply(keep_only(&registry, &survivor, &nodes([1, 6])));
        assert_eq!(registry.removed(), nodes([1, 3]));
        let own = NodeRecord::new(NodeId(2), "moved:1", Some(2), NodeState::Active);
        assert_eq!(registry.all[&NodeId(2)], own);
        assert!(keep_only(&registry, &survivor, &nodes([1, 6])).is_empty());
        let admit = |incarnation| {
            let arrival = Arrival { incarnation, address: "h:1", is_repaired: false };
            admission::admit(&registry, &arrival, &nodes([2]))
        };
        assert!(admit(1).is_err());
        assert_eq!(admit(99).unwrap().answer, NodeId(7));
    }

    #[test]
    fn a_keyspace_without_a_replica_on_the_survivor_is_deleted() {
        let mut catalog = Catalog::default();
        let [held, _] = ["held", "lost"].map(|name| {
            let new = NewKeyspace { name: name.to_owned(), port: None, limits: Default::default() };
            let created = catalog::change::create(&catalog, &new, &nodes([1, 2, 3]), 0);
            let group = catalog.apply(created.unwrap());
            catalog.apply(catalog::change::activate(&catalog, name, group).unwrap());
            group
        });
        catalog.apply(keep_held(&catalog, NodeId(2), &[held].into()));
        assert_eq!(catalog.all["held"].state, KeyspaceState::Active);
        assert_eq!(catalog.all["held"].members, nodes([2]));
        assert_eq!(catalog.all["lost"].state, KeyspaceState::Deleting);
        assert!(keep_held(&catalog, NodeId(2), &[held].into()).is_empty());
    }

    #[test]
    fn a_later_term_beats_a_longer_log_and_a_missing_group_counts_whole() {
        let at = |group, term, index| (GroupId(group), (Term(term), LogIndex(index)));
        let deposed = Positions::from([at(1, 2, 90), at(16, 1, 30)]);
        let elected = Positions::from([at(1, 3, 80)]);
        let newest = newest([&deposed, &elected]);
        assert_eq!(newest, [at(1, 3, 80), at(16, 1, 30)].into());
        assert_eq!(entries_behind(&deposed, &newest), 1);
        assert_eq!(entries_behind(&elected, &newest), 30);
        assert_eq!(entries_behind(&newest, &newest), 0);
    }
}
