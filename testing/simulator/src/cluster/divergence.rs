//! Replicas whose state changes by itself, and the comparison of hashes that finds them.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use onefold_kv_core::store::KvStore;
use onefold_raft::Role;
use onefold_replica_core::{Apply, StateMachine, state::StateHash};
use onefold_table_core::{SpaceView, TableError};
use onefold_types::{LogIndex, NodeId};

use super::{coverage::FaultKind, world::World};
use crate::{
    sampling::Sampling,
    violation::{Checked, Violation, ensure},
};

/// A key that no store uses: what a changed bit writes beside what it should.
const STRAY_KEY: &[u8] = b"\xffstray";

/// A store in a memory that flips a bit now and then.
pub(super) struct Flipping {
    store: KvStore,
    /// The next command writes something else than it should.
    flips: Arc<AtomicBool>,
}

impl Flipping {
    pub(super) fn new(store: KvStore, flips: Arc<AtomicBool>) -> Self {
        Self { store, flips }
    }
}

impl StateMachine for Flipping {
    fn apply(&mut self, context: &mut Apply<'_, '_>, command: &Bytes) -> Result<Bytes, TableError> {
        let answer = self.store.apply(context, command)?;
        if self.flips.swap(false, Ordering::Relaxed) {
            context.table.put(STRAY_KEY, context.index.0.to_le_bytes().to_vec());
        }
        Ok(answer)
    }

    fn committed(&mut self, applied: LogIndex) {
        self.store.committed(applied);
    }

    fn restored(&mut self, view: &SpaceView) -> Result<(), TableError> {
        self.store.restored(view)
    }
}

/// The hash of a group's state at each index, as replicas have it whose state was not changed.
#[derive(Debug, Default)]
pub(super) struct Hashes {
    by_index: Vec<Option<StateHash>>,
    /// Replicas with equal hashes have equal states, so one of them is checked for all.
    whole_checks: Sampling,
}

impl Hashes {
    fn at(&mut self, index: LogIndex) -> &mut Option<StateHash> {
        let place = index.0 as usize;
        if self.by_index.len() <= place {
            self.by_index.resize(place + 1, None);
        }
        &mut self.by_index[place]
    }
}

impl World {
    /// A bit of a follower's state will flip, if the others can tell.
    pub(super) fn change_state(&mut self, id: NodeId, group: usize) {
        let is_possible = self.plan.divergence && self.plan.quiesce_after_ticks.is_some();
        let Some(leader) = self.leader(group).filter(|_| is_possible) else { return };
        let Some(core) = self.node(leader).raft(group) else { return };
        let members = core.membership();
        let can_tell = !members.is_joint()
            && members.voters.len() % 2 == 1
            && members.voters.len() > 2
            && members.contains(id);
        let is_another = self
            .nodes
            .iter()
            .any(|node| node.is_changed[group] || node.flips[group].load(Ordering::Relaxed));
        let follows = self.node(id).raft(group).is_some_and(|core| core.role() == Role::Follower);
        if can_tell && follows && !is_another {
            self.explain(|| format!("a bit of g{group} on n{id} will flip"));
            self.node(id).flips[group].store(true, Ordering::Relaxed);
        }
    }

    /// Equal hashes at equal indexes, but for replicas whose state was changed.
    pub(super) fn check_hash(&mut self, id: NodeId, group: usize, will_flip: bool) -> Checked {
        let node = &mut self.nodes[id.0 as usize - 1];
        if will_flip && !node.flips[group].load(Ordering::Relaxed) {
            node.is_changed[group] = true;
            self.faults.hit(FaultKind::StateChanged);
        }
        let state = &node.process.as_ref().expect("it has applied").groups[group].state;
        let (index, hash) = (state.applied(), state.hash());
        self.trace.add(&hash.0);
        let known = self.hashes[group].at(index);
        match *known {
            Some(known) if known == hash => node.is_changed[group] = false,
            Some(known) => {
                let is_changed = node.is_changed[group];
                return ensure(is_changed, "equal states at equal indexes", || {
                    format!("g{group} n{id} at {index}: {hash}, not {known}")
                });
            }
            None if !node.is_changed[group] => {
                *known = Some(hash);
                if self.hashes[group].whole_checks.is_due(index.0) {
                    return self.check_whole_state(id, group);
                }
            }
            None => {}
        }
        Ok(())
    }

    /// The invariants that the cores state of a replica's sessions and store.
    fn check_whole_state(&mut self, id: NodeId, group: usize) -> Checked {
        let unreadable = |error: &dyn std::fmt::Display| Violation {
            invariant: "states can be read",
            detail: format!("g{group} n{id}: {error}"),
        };
        let state = &self.hosted(id, group).expect("it has applied").state;
        state.check_invariants().map_err(|error| unreadable(&error))?;
        onefold_kv_core::store::check_invariants(&state.view()).map_err(|error| unreadable(&error))
    }

    /// At the end: all replicas have the same hash, unless no majority could tell which is right.
    pub(super) fn check_hashes_equal(&mut self, group: usize, members: &[NodeId]) -> Checked {
        let mut hashes: Vec<(StateHash, NodeId)> = Vec::new();
        for &id in members {
            let hosted = self.hosted(id, group).expect("the cluster is whole");
            hashes.push((hosted.state.hash(), id));
        }
        let Some(leader) = self.leader(group) else { return Ok(()) };
        self.check_whole_state(leader, group)?;
        let voters = self.node(leader).raft(group).expect("it leads").membership().voters.clone();
        let count = |hash: StateHash| {
            hashes.iter().filter(|(other, id)| *other == hash && voters.contains(id)).count()
        };
        let first = hashes[0].0;
        let is_equal = hashes.iter().all(|(hash, _)| *hash == first);
        let has_majority = hashes.iter().any(|(hash, _)| 2 * count(*hash) > voters.len());
        ensure(is_equal || !has_majority, "replicas that diverged are rebuilt", || {
            format!("g{group}: {hashes:?}")
        })
    }
}
