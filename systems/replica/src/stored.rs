//! A replica outside a running host: what its log and table hold, for a group that has lost its majority.
//!
//! Every entry of the log counts here, committed or not. A follower learns of a commit after the client
//! does, so the entries behind its commit index may well have been acknowledged. Those that were not have
//! an unknown outcome for their clients, and applying them is as correct as dropping them.

use std::collections::VecDeque;
use std::sync::Arc;

use onefold_log::Write;
use onefold_raft::{Config, Entry, HardState, Membership, Payload, Persist, PersistSequence, Raft};
use onefold_table::{SpaceView, Table};
use onefold_types::{LogIndex, NodeId, Term, Timestamp};

use crate::shared::cell::time_of_last_command;
use crate::start::open_state;
use crate::state::GroupState;
use crate::{GroupSpec, History, HostError, LogSummary, persist};

/// Bytes that one round of a replay writes to the table.
const REPLAY_ROUND_BYTES: usize = 1 << 20;

/// One node's replica of a group, as a start would find it.
pub struct StoredReplica {
    node: NodeId,
    raft: Raft,
    state: GroupState,
    is_retired: bool,
    /// The entries that the state does not have yet.
    unapplied: VecDeque<Entry>,
}

impl StoredReplica {
    /// The replica of `node` in this table, with what the node's log holds of the group.
    ///
    /// # Errors
    /// When log and table contradict each other or fail.
    pub fn open(
        node: NodeId,
        table: &Arc<dyn Table>,
        spec: GroupSpec,
        logged: Option<onefold_log::GroupState>,
    ) -> Result<Self, HostError> {
        let group = spec.id;
        let state = open_state(table, spec)?;
        let restored = state.restored(logged.map(|it| persist::stored(group, it)).transpose()?)?;
        let mut unapplied = VecDeque::from(restored.entries.clone());
        let raft = Raft::new(Config::new(node, group, 0), restored)
            .map_err(|source| HostError::Restore { group, source })?;
        // The core drops entries that an installed snapshot has replaced.
        unapplied.retain(|entry| entry.index > state.applied() && entry.index <= raft.last_index());
        let is_retired = state.generations().is_retired()?;
        Ok(Self { node, raft, state, is_retired, unapplied })
    }

    /// Term and index of its last entry. Of two replicas, the greater one is more up to date (Raft paper,
    /// section 5.4.1).
    pub fn last(&self) -> (Term, LogIndex) {
        let index = self.raft.last_index();
        (self.raft.term_at(index).unwrap_or_default(), index)
    }

    /// What tells whether another replica has forked from this one.
    pub fn summary(&self) -> LogSummary {
        LogSummary::new(self.state.history(), &self.raft, None)
    }

    /// The history of the entries that are applied.
    pub fn history(&self) -> History {
        self.state.history()
    }

    /// The state as the table has it, without the entries that are only in the log.
    pub fn view(&self) -> SpaceView {
        self.state.view()
    }

    /// The group's members by the latest configuration in this log.
    pub fn membership(&self) -> &Membership {
        self.raft.membership()
    }

    /// Whether it has the group's data: it has received something, is not retired, and waits for no snapshot.
    pub fn has_state(&self) -> bool {
        self.raft.last_index() > LogIndex::ZERO && !self.is_retired && !self.raft.is_state_lost()
    }

    /// When its last command was proposed; zero without any.
    pub fn time(&self) -> Timestamp {
        let logged = time_of_last_command(self.unapplied.iter());
        logged.unwrap_or_default().max(self.state.time())
    }

    /// What to append to the node's log, atomically, to make this node the group's only member. Nothing if
    /// it is that already.
    ///
    /// This breaks Raft's guarantees unless no other replica ever talks to this one again.
    ///
    /// # Panics
    /// When it [has no state](Self::has_state).
    pub fn force_sole_member(mut self) -> Vec<Write> {
        assert!(self.has_state(), "a group cannot go on from a replica without its data");
        let (alone, mut writes) = (Membership::of_voters([self.node]), Vec::new());
        if *self.membership() == alone {
            return writes;
        }
        let group = self.state.id();
        // A snapshot may have been installed that the log does not know of yet.
        if let Some(pending) = self.raft.take_output().persist {
            persist::writes(group, pending, &mut writes);
        }
        // A term of its own, as if the node had won an election and committed this entry.
        let (term, index) = (self.raft.term().next(), self.raft.last_index().next());
        let forced = Persist {
            sequence: PersistSequence::default(),
            hard_state: Some(HardState { term, vote: Some(self.node), commit: index }),
            truncate_from: None,
            snapshot: None,
            entries: vec![Entry { term, index, payload: Payload::Membership(Box::new(alone)) }],
        };
        persist::writes(group, forced, &mut writes);
        writes
    }

    /// Applies the whole log, and shows the state. Since that includes entries which are not known to be
    /// committed, the table must be a copy that no node starts on.
    ///
    /// # Errors
    /// When the table fails, or an entry is of a newer program.
    ///
    /// # Panics
    /// When it [has no state](Self::has_state).
    pub fn replay(&mut self) -> Result<SpaceView, HostError> {
        assert!(self.has_state(), "there is no state that the log could be applied to");
        while !self.unapplied.is_empty() {
            self.state.apply(&mut self.unapplied, REPLAY_ROUND_BYTES)?;
        }
        Ok(self.state.view())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use onefold_log::{Log, LogOptions};
    use onefold_raft::SnapshotMark;
    use onefold_table::{MemoryTable, TableError, View};
    use onefold_types::GroupId;

    use super::*;
    use crate::state::seal_command;
    use crate::{Apply, Formation, StateMachine};

    const NODE: NodeId = NodeId(4);

    /// Keeps the last command.
    struct Register;

    impl StateMachine for Register {
        fn apply(&mut self, context: &mut Apply<'_, '_>, it: &Bytes) -> Result<Bytes, TableError> {
            context.table.put("last", it.clone());
            Ok(Bytes::new())
        }

        fn restored(&mut self, _: &SpaceView) -> Result<(), TableError> {
            Ok(())
        }
    }

    /// Appends to the log in a folder, and opens the replica over an empty table.
    fn replica_after(folder: &tempfile::TempDir, writes: Vec<Write>) -> StoredReplica {
        let open = || Log::open(folder.path(), LogOptions::default()).unwrap();
        let (log, _) = open();
        log.append(writes, Box::new(|outcome| outcome.unwrap())).unwrap();
        log.close();
        let table: Arc<dyn Table> = Arc::new(MemoryTable::new());
        let spec = GroupSpec::new(GroupId::KV, Formation::Joining, Box::new(Register));
        StoredReplica::open(NODE, &table, spec, open().1.remove(&GroupId::KV)).unwrap()
    }

    fn logged(snapshot: Option<SnapshotMark>, payloads: Vec<Payload>) -> Vec<Write> {
        let entry = |(index, payload)| Entry { term: Term(2), index: LogIndex(index), payload };
        let persist = Persist {
            sequence: PersistSequence::default(),
            hard_state: Some(HardState { term: Term(7), vote: None, commit: LogIndex(1) }),
            truncate_from: None,
            snapshot,
            entries: (1..).zip(payloads).map(entry).collect(),
        };
        let mut writes = Vec::new();
        persist::writes(GroupId::KV, persist, &mut writes);
        writes
    }

    #[test]
    fn a_learner_in_a_joint_configuration_becomes_the_only_voter_and_keeps_its_whole_log() {
        let joint = Membership {
            outgoing: [1, 2, 3].map(NodeId).into(),
            learners: [NODE].into(),
            ..Membership::of_voters([1, 2].map(NodeId))
        };
        let uncommitted = seal_command(Timestamp(90), None, b"acknowledged").unwrap();
        let payloads = vec![Payload::Membership(Box::new(joint)), Payload::Command(uncommitted)];
        let folder = tempfile::tempdir().unwrap();
        let before = replica_after(&folder, logged(None, payloads));
        assert_eq!((before.last(), before.time()), ((Term(2), LogIndex(2)), Timestamp(90)));

        let forced = replica_after(&folder, before.force_sole_member());
        assert_eq!(*forced.membership(), Membership::of_voters([NODE]));
        assert_eq!(forced.last(), (Term(8), LogIndex(3)));

        let again = forced.force_sole_member();
        assert_eq!(again, [], "repeating it after a crash changes nothing");
        let view = replica_after(&folder, again).replay().unwrap();
        assert_eq!(view.get(b"last").unwrap().unwrap(), "acknowledged");
    }

    #[test]
    fn a_replica_that_is_empty_or_waits_for_a_snapshot_has_no_state() {
        let folder = tempfile::tempdir().unwrap();
        assert!(!replica_after(&folder, Vec::new()).has_state());
        let membership = Membership::of_voters([NodeId(1), NODE]);
        let mark = SnapshotMark { index: LogIndex(50), term: Term(2), membership };
        assert!(!replica_after(&folder, logged(Some(mark), Vec::new())).has_state());
    }
}
