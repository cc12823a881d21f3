//! What may be changed about the registry: pure decisions, each from the registry as it is to the
//! records that shall replace what they name.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use onefold_types::{Location, NodeId};

use crate::api::{NodeState, ZoneRules};
use crate::catalog::REPLICAS;
use crate::records;
use crate::registry::{Formed, NodeRecord, Registry};

/// Most nodes that a cluster has at once, invited ones included. Every node follows all of them.
pub const NODES_MAX: usize = 500;

/// Nodes that have to be active beside one that is drained.
const ACTIVE_NODES_MIN: usize = 2;

/// Why the registry is not changed as asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeRefused {
    /// No such node.
    #[error("the cluster has no node {0}; `onefold node list` shows its nodes")]
    Unknown(NodeId),
    /// The node left for good.
    #[error(
        "node {0} was removed from the cluster, and its number is not given again; keep its data \
         directory, and let the machine join as a new node on another, empty one"
    )]
    Removed(NodeId),
    /// Nobody could connect to it.
    #[error("{0:?} is not an address; write it as HOST:PORT")]
    NoAddress(String),
    /// Another process answers at the address.
    #[error(
        "{address} belongs to node {node}; choose another address, or say --replace {node} if the \
         new node takes its place"
    )]
    AddressTaken {
        /// The address.
        address: String,
        /// Whose it is.
        node: NodeId,
    },
    /// An empty data directory wants a member's address while other members are missing.
    #[error(
        "this data directory is empty, and node {node} at this address had data. It is not replaced \
         while node {} is missing too. If a disk is not mounted, mount it and start again; if the \
         data is lost for good, run `onefold node remove {node}`",
        crate::words::list(missing)
    )]
    Suspicious {
        /// The member at the address.
        node: NodeId,
        /// The other members that are missing.
        missing: BTreeSet<NodeId>,
    },
    /// Another node takes that place already.
    #[error("node {by} already takes the place of node {node}")]
    ReplacedAlready {
        /// The node whose place is wanted.
        node: NodeId,
        /// Who has it.
        by: NodeId,
    },
    /// The formed cluster has no registry yet.
    #[error("the cluster was just formed and has not listed its nodes yet; try again in a moment")]
    NotReady,
    /// There are as many nodes as there may be.
    #[error("the cluster has {NODES_MAX} nodes, invited ones included, and takes no more")]
    Full,
    /// Nobody would be left.
    #[error(
        "node {0} is the only one that is to stay in the cluster; add another node first, or stop \
         the process if the cluster shall end"
    )]
    Last(NodeId),
    /// What is asked does not fit the node's state.
    #[error("node {node} is {}: {hint}", state.name())]
    WrongState {
        /// The node.
        node: NodeId,
        /// What it is.
        state: NodeState,
        /// What to do.
        hint: &'static str,
    },
}

/// What is to be written, and what it means for who asked.
pub type Change<T> = records::Change<NodeRecord, T>;

pub(super) type Decision<T> = Result<Change<T>, ChangeRefused>;

/// The first records of a cluster that was just formed.
pub fn bootstrap(formed: &Formed) -> Change<()> {
    let known = Registry::of_folder(formed);
    let founders = formed.founders();
    let next = founders.last().copied().unwrap_or_default().next();
    let put = known.all.values().filter(|record| founders.contains(&record.id)).cloned().collect();
    Change { next: Some(next.get()), ..Change::put((), put) }
}

pub(super) fn new_id(registry: &Registry) -> Result<NodeId, ChangeRefused> {
    let present = registry.having(|state| state != NodeState::Removed).count();
    if present >= NODES_MAX {
        return Err(ChangeRefused::Full);
    }
    Ok(NodeId(registry.next))
}

/// Writes records of a node whose number may be a new one.
pub(super) fn numbered(registry: &Registry, id: NodeId, put: Vec<NodeRecord>) -> Change<NodeId> {
    assert!(put.iter().any(|record| record.id == id), "a node that gets a number gets a record");
    let next = (id.get() >= registry.next).then(|| id.next().get());
    Change { next, ..Change::put(id, put) }
}

/// Notes that a node may come to an address, and whose place it takes.
pub fn invite(
    registry: &Registry,
    address: &str,
    replaces: Option<NodeId>,
    is_learner: bool,
) -> Decision<NodeId> {
    if !has_host_and_port(address) {
        return Err(ChangeRefused::NoAddress(address.to_owned()));
    }
    if let Some(node) = replaces {
        match registry.state(node) {
            None => return Err(ChangeRefused::Unknown(node)),
            Some(NodeState::Removed) => return Err(ChangeRefused::Removed(node)),
            Some(NodeState::Invited) => {
                let hint = "only a node that came can be replaced; remove the invitation";
                let state = NodeState::Invited;
                return Err(ChangeRefused::WrongState { node, state, hint });
            }
            Some(_) => {}
        }
        if let Some(by) = registry.replacement(node) {
            return Err(ChangeRefused::ReplacedAlready { node, by: by.id });
        }
    }
    let here = |record: &&NodeRecord| record.address == address;
    if let Some(record) = registry.members().find(here)
        && replaces != Some(record.id)
    {
        let (address, node) = (address.to_owned(), record.id);
        return Err(ChangeRefused::AddressTaken { address, node });
    }
    let before = registry.having(|state| state == NodeState::Invited).find(here);
    let id = match before {
        Some(record) if record.replaces == replaces && record.is_learner == is_learner => {
            return Ok(Change::none(record.id));
        }
        Some(record) => record.id,
        None => new_id(registry)?,
    };
    let invited = NodeRecord::new(id, address, None, NodeState::Invited);
    Ok(numbered(registry, id, vec![NodeRecord { replaces, is_learner, ..invited }]))
}

fn has_host_and_port(address: &str) -> bool {
    onefold_types::address::split(address).is_some_and(|(_, port)| port != 0)
}

/// Lets a learner have a vote.
pub fn promote(registry: &Registry, node: NodeId) -> Decision<()> {
    let record = registry.all.get(&node).ok_or(ChangeRefused::Unknown(node))?;
    match record.state {
        NodeState::Removing | NodeState::Removed => Err(ChangeRefused::Removed(node)),
        _ if !record.is_learner => {
            let hint = "it becomes a voter by itself as soon as a group needs one";
            Err(ChangeRefused::WrongState { node, state: record.state, hint })
        }
        _ => replace(record, NodeRecord { is_learner: false, ..record.clone() }),
    }
}

/// Notes where a node is reached.
pub fn relocate(registry: &Registry, node: NodeId, address: &str) -> Decision<()> {
    let record = registry.all.get(&node).ok_or(ChangeRefused::Unknown(node))?;
    let mut others = registry.having(|state| state != NodeState::Removed);
    if let Some(other) = others.find(|other| other.address == address && other.id != node) {
        let (address, node) = (address.to_owned(), other.id);
        return Err(ChangeRefused::AddressTaken { address, node });
    }
    replace(record, NodeRecord { address: address.to_owned(), ..record.clone() })
}

/// Notes where a node stands.
pub fn place(registry: &Registry, node: NodeId, location: &Location) -> Decision<()> {
    let record = registry.all.get(&node).ok_or(ChangeRefused::Unknown(node))?;
    replace(record, NodeRecord { location: location.clone(), ..record.clone() })
}

/// Begins to remove a node; an invitation is taken back at once.
pub fn retire(registry: &Registry, node: NodeId, force: bool) -> Decision<()> {
    let record = registry.all.get(&node).ok_or(ChangeRefused::Unknown(node))?;
    let state = match record.state {
        NodeState::Removed if !registry.may_return(node) => return Ok(Change::none(())),
        NodeState::Removed => return replace(record, NodeRecord { force: true, ..record.clone() }),
        NodeState::Invited => NodeState::Removed,
        NodeState::Joining | NodeState::Active | NodeState::Draining | NodeState::Removing => {
            NodeState::Removing
        }
    };
    let mut others = registry.having(NodeState::is_staying).filter(|other| other.id != node);
    if state == NodeState::Removing && others.next().is_none() {
        return Err(ChangeRefused::Last(node));
    }
    let count = |state| others_in(registry, node, state);
    // A draining node takes no copies, so the active ones alone have to hold all replicas.
    let is_short = count(NodeState::Active) < REPLICAS && count(NodeState::Draining) > 0;
    if state == NodeState::Removing && is_short && !force && !record.force {
        let hint = "data would lose a copy, since another node is drained; make that one \
                    active again first (onefold node drain --undo)";
        return Err(ChangeRefused::WrongState { node, state: record.state, hint });
    }
    replace(record, NodeRecord { state, force: record.force || force, ..record.clone() })
}

/// Refuses to remove or drain a node if that would leave the data to the tie-breaker, or to one node beside it.
pub fn check_beside_tie_breaker(
    registry: &Registry,
    rules: &ZoneRules,
    node: NodeId,
    next: NodeState,
) -> Result<(), ChangeRefused> {
    let tie_breakers = registry.tie_breakers(rules);
    let Some(state) = registry.state(node).filter(|state| state.is_staying()) else {
        return Ok(());
    };
    let holds_data = |id: NodeId| id != node && !tie_breakers.contains(&id);
    let others =
        registry.having(|state| state == NodeState::Active).filter(|other| holds_data(other.id));
    let needed = if next == NodeState::Draining { ACTIVE_NODES_MIN } else { 1 };
    if tie_breakers.is_empty() || tie_breakers.contains(&node) || others.count() >= needed {
        return Ok(());
    }
    let hint = "too few other nodes could take its data, since the tie-breaker holds none; add a node, or run \
                `onefold zone tie-breaker --clear`";
    Err(ChangeRefused::WrongState { node, state, hint })
}

/// Removes nodes at once and for good, with all that only they hold.
pub fn give_up(registry: &Registry, lost: &BTreeSet<NodeId>) -> Change<()> {
    let records = lost.iter().filter_map(|node| registry.all.get(node));
    let remove = |record: &NodeRecord| NodeRecord {
        state: NodeState::Removed,
        force: true,
        ..record.clone()
    };
    Change::put((), records.map(remove).collect())
}

/// How many nodes but this one are in a state.
fn others_in(registry: &Registry, node: NodeId, state: NodeState) -> usize {
    registry.having(|other| other == state).filter(|other| other.id != node).count()
}

/// Begins to drain a node, or makes it an active one again.
pub fn drain(registry: &Registry, node: NodeId, undo: bool) -> Decision<()> {
    let record = registry.all.get(&node).ok_or(ChangeRefused::Unknown(node))?;
    let wrong = |hint| ChangeRefused::WrongState { node, state: record.state, hint };
    let state = match (record.state, undo) {
        (NodeState::Active | NodeState::Draining, true) => NodeState::Active,
        (NodeState::Active | NodeState::Draining, false) => NodeState::Draining,
        (NodeState::Invited, _) => return Err(wrong("it has not come yet")),
        (NodeState::Joining, _) => return Err(wrong("wait until it has joined")),
        (NodeState::Removing, _) => return Err(wrong("that drains it as well")),
        (NodeState::Removed, _) => return Err(ChangeRefused::Removed(node)),
    };
    let others = others_in(registry, node, NodeState::Active);
    if state == NodeState::Draining && others < ACTIVE_NODES_MIN {
        let hint = "two other nodes have to be active, or files would have one copy only; add a \
                    node, or make a drained one active again";
        return Err(wrong(hint));
    }
    replace(record, NodeRecord { state, ..record.clone() })
}

/// A node that was joining has all that nodes have.
pub fn settle(registry: &Registry, node: NodeId) -> Decision<()> {
    advance(registry, node, NodeState::Joining, NodeState::Active)
}

/// A node that was being removed has left every group.
pub fn finish_removal(registry: &Registry, node: NodeId) -> Decision<()> {
    advance(registry, node, NodeState::Removing, NodeState::Removed)
}

fn advance(registry: &Registry, node: NodeId, from: NodeState, to: NodeState) -> Decision<()> {
    match registry.all.get(&node) {
        Some(record) if record.state == from => {
            replace(record, NodeRecord { state: to, ..record.clone() })
        }
        // Somebody else changed it meanwhile, and knew why.
        _ => Ok(Change::none(())),
    }
}

fn replace(before: &NodeRecord, after: NodeRecord) -> Decision<()> {
    let put = if *before == after { Vec::new() } else { vec![after] };
    Ok(Change::put((), put))
}

#[cfg(test)]
pub(super) mod tests {

    use onefold_types::ClusterId;

    use super::*;
    use crate::registry::Member;
    use crate::registry::admission::{self, Arrival};

    fn admit(registry: &Registry, incarnation: u64, address: &str) -> Decision<NodeId> {
        let answering = registry.all.keys().copied().collect();
        admission::admit(
            registry,
            &Arrival { incarnation, address, is_repaired: false },
            &answering,
        )
    }

    /// Three founders at h:1 to h:3 with incarnations 101 to 103.
    pub(in crate::registry) fn registry() -> Registry {
        let members = (1..=3).map(|id| Member {
            id: NodeId(id),
            address: format!("h:{id}"),
            incarnation: 100 + id,
        });
        let mut registry = Registry::default();
        registry.apply(bootstrap(&Formed::by(ClusterId(7), members.collect())));
        registry
    }

    fn states(registry: &Registry) -> Vec<(u64, NodeState)> {
        registry.all.values().map(|record| (record.id.get(), record.state)).collect()
    }

    #[test]
    fn a_node_stays_while_another_one_is_drained_and_data_would_lose_a_copy() {
        let mut registry = registry();
        registry.apply(drain(&registry, NodeId(1), false).unwrap());
        let refused = retire(&registry, NodeId(2), false).err();
        assert!(matches!(refused, Some(ChangeRefused::WrongState { .. })), "{refused:?}");
        assert!(retire(&registry, NodeId(2), true).is_ok(), "who says so knows");
        assert!(retire(&registry, NodeId(1), false).is_ok(), "two others are active");
        for (number, is_allowed) in [(4, false), (5, true)] {
            let node = registry.apply(admit(&registry, number, &format!("h:{number}")).unwrap());
            registry.apply(settle(&registry, node).unwrap());
            assert_eq!(retire(&registry, NodeId(2), false).is_ok(), is_allowed);
        }
    }

    #[test]
    fn a_newcomer_gets_a_new_number_and_the_same_one_when_it_asks_again() {
        let mut registry = registry();
        assert_eq!(registry.apply(admit(&registry, 55, "h:4").unwrap()), NodeId(4));
        let again = admit(&registry, 55, "h:4").unwrap();
        assert_eq!((again.answer, again.put.len()), (NodeId(4), 0));
        assert_eq!(registry.state(NodeId(4)), Some(NodeState::Joining));
        let moved = admit(&registry, 55, "h:44").unwrap();
        assert_eq!(moved.put[0].address, "h:44");
        registry.apply(retire(&registry, NodeId(1), false).unwrap());
        assert!(matches!(
            admit(&registry, 55, "h:1"),
            Err(ChangeRefused::AddressTaken { node: NodeId(1), .. })
        ));
    }

    #[test]
    fn an_invited_node_takes_the_number_and_the_place_it_was_invited_to() {
        let mut registry = registry();
        assert_eq!(
            registry.apply(invite(&registry, "h:9", Some(NodeId(3)), false).unwrap()),
            NodeId(4)
        );
        assert_eq!(registry.state(NodeId(3)), Some(NodeState::Active), "until somebody comes");
        assert!(invite(&registry, "h:9", Some(NodeId(3)), false).unwrap().put.is_empty());
        assert_eq!(registry.apply(admit(&registry, 55, "h:9").unwrap()), NodeId(4));
        assert_eq!(registry.state(NodeId(3)), Some(NodeState::Removing));
        assert!(!registry.all[&NodeId(3)].force, "it still runs and has chunks to hand over");
        let again = invite(&registry, "h:10", Some(NodeId(3)), false);
        let by = NodeId(4);
        assert_eq!(again, Err(ChangeRefused::ReplacedAlready { node: NodeId(3), by }));
    }

    #[test]
    fn nobody_is_invited_to_what_is_no_address() {
        for address in ["h", "h:", ":9", "h:0", "h:65536", ""] {
            let refused = Err(ChangeRefused::NoAddress(address.to_owned()));
            assert_eq!(invite(&registry(), address, None, false), refused);
        }
    }

    #[test]
    fn numbers_are_never_given_twice() {
        let mut registry = registry();
        for expected in 4..8 {
            let node = registry.apply(admit(&registry, 50 + expected, "h:4").unwrap());
            assert_eq!(node, NodeId(expected));
            for decide in [retire(&registry, node, true), finish_removal(&registry, node)] {
                registry.apply(decide.unwrap());
            }
            registry.apply(finish_removal(&registry, node).unwrap());
            assert_eq!(registry.state(node), Some(NodeState::Removed));
        }
    }

    #[test]
    fn an_invitation_to_a_members_address_has_to_say_that_it_replaces_it() {
        let registry = registry();
        let (address, node) = ("h:2".to_owned(), NodeId(2));
        let taken = ChangeRefused::AddressTaken { address, node };
        assert_eq!(invite(&registry, "h:2", None, false), Err(taken));
        assert!(invite(&registry, "h:2", Some(NodeId(2)), false).is_ok());
        let unknown = invite(&registry, "h:9", Some(NodeId(8)), false);
        assert_eq!(unknown, Err(ChangeRefused::Unknown(NodeId(8))));
    }

    #[test]
    fn the_last_node_stays_and_an_invitation_goes_at_once() {
        let mut registry = registry();
        for node in [1, 2] {
            registry.apply(retire(&registry, NodeId(node), false).unwrap());
        }
        assert_eq!(retire(&registry, NodeId(3), true), Err(ChangeRefused::Last(NodeId(3))));
        registry.apply(invite(&registry, "h:9", None, false).unwrap());
        registry.apply(retire(&registry, NodeId(4), false).unwrap());
        use NodeState::{Active, Removed, Removing};
        assert_eq!(states(&registry), [(1, Removing), (2, Removing), (3, Active), (4, Removed)]);
    }

    #[test]
    fn draining_can_be_taken_back_and_needs_two_other_active_nodes() {
        let mut registry = registry();
        registry.apply(drain(&registry, NodeId(1), false).unwrap());
        assert!(matches!(
            drain(&registry, NodeId(3), false),
            Err(ChangeRefused::WrongState { node: NodeId(3), .. })
        ));
        registry.apply(drain(&registry, NodeId(1), true).unwrap());
        assert!(drain(&registry, NodeId(3), false).is_ok());
    }

    #[test]
    fn no_data_is_left_to_a_tie_breaker() {
        let mut registry = registry();
        let far = Location { zone: "far".into(), ..Location::default() };
        registry.apply(place(&registry, NodeId(3), &far).unwrap());
        let rules = ZoneRules { tie_breaker: Some(far.zone), ..ZoneRules::default() };
        let may = |registry: &Registry, node, next| {
            check_beside_tie_breaker(registry, &rules, NodeId(node), next).is_ok()
        };
        assert!(!may(&registry, 1, NodeState::Draining));
        assert!(may(&registry, 3, NodeState::Draining));
        assert!(may(&registry, 2, NodeState::Removing));
        registry.apply(retire(&registry, NodeId(2), false).unwrap());
        assert!(!may(&registry, 1, NodeState::Removing));

        assert_eq!(registry.tie_breakers(&rules), [NodeId(3)].into());
        registry.apply(give_up(&registry, &[NodeId(1)].into()));
        assert!(registry.tie_breakers(&rules).is_empty(), "the only node takes files");
    }

    #[test]
    fn a_learner_stays_one_until_it_is_promoted() {
        let mut registry = registry();
        let node = registry.apply(invite(&registry, "h:9", None, true).unwrap());
        assert_eq!(registry.apply(admit(&registry, 55, "h:9").unwrap()), node);
        assert!(registry.all[&node].is_learner, "it came as what it was invited as");
        registry.apply(promote(&registry, node).unwrap());
        assert!(!registry.all[&node].is_learner);
        assert!(matches!(promote(&registry, node), Err(ChangeRefused::WrongState { .. })));
        assert_eq!(promote(&registry, NodeId(77)), Err(ChangeRefused::Unknown(NodeId(77))));
    }

    #[test]
    fn a_node_moves_to_an_address_that_no_other_has() {
        let mut registry = registry();
        registry.apply(relocate(&registry, NodeId(2), "h:22").unwrap());
        assert_eq!(registry.all[&NodeId(2)].address, "h:22");
        assert!(relocate(&registry, NodeId(2), "h:22").unwrap().put.is_empty());
        let (address, node) = ("h:1".to_owned(), NodeId(1));
        let taken = ChangeRefused::AddressTaken { address, node };
        assert_eq!(relocate(&registry, NodeId(2), "h:1"), Err(taken));
    }

    #[test]
    fn a_node_keeps_its_place_until_it_says_another() {
        let mut registry = registry();
        let location = Location { zone: "a".to_owned(), rack: "1".to_owned() };
        registry.apply(place(&registry, NodeId(2), &location).unwrap());
        registry.apply(relocate(&registry, NodeId(2), "h:22").unwrap());
        assert_eq!(registry.all[&NodeId(2)].location, location);
        assert!(place(&registry, NodeId(2), &location).unwrap().put.is_empty());
    }
}
