//! Replicas compare the hashes of their states, and one that is wrong gives its own up.

use alloc::vec::Vec;

use onefold_raft::{Input, SnapshotMark};
use onefold_types::{GroupId, NodeId};

use super::group::ConsensusGroup;
use super::{Consensus, Notice, Outputs};
use crate::divergence::Finding;
use crate::frames::FrameKind;
use crate::state::Checkpoint;
use crate::{ReplicaError, checkpoints};

impl<O: Outputs> Consensus<O> {
    /// The replica of a group made checkpoints while it applied.
    pub(super) fn note_checkpoints(
        &mut self,
        out: &mut O,
        group: GroupId,
        last: Checkpoint,
        made: Vec<Checkpoint>,
    ) -> Result<(), ReplicaError> {
        let driven = self.at(out, group);
        if driven.raft.is_state_lost() {
            // Of the state that was given up.
            return Ok(());
        }
        driven.last_checkpoint = last;
        for checkpoint in made {
            self.note_checkpoint(out, group, checkpoint)?;
        }
        self.note_checkpoint_if_quiet(out, group)
    }

    /// Replicas that fall silent compare where they ended.
    pub(super) fn note_checkpoint_if_quiet(
        &mut self,
        out: &mut O,
        group: GroupId,
    ) -> Result<(), ReplicaError> {
        let driven = &self.groups[&group];
        let last = driven.last_checkpoint;
        if driven.raft.is_quiet() && last.index == driven.raft.last_index() {
            self.note_checkpoint(out, group, last)?;
        }
        Ok(())
    }

    fn note_checkpoint(
        &mut self,
        out: &mut O,
        group: GroupId,
        made: Checkpoint,
    ) -> Result<(), ReplicaError> {
        let own = self.config.node;
        let driven = self.groups.get_mut(&group).expect("it made a checkpoint");
        if !driven.hash_comparator.is_new(made) {
            return Ok(());
        }
        for to in driven.raft.membership().members() {
            if to != own {
                self.checkpoints.entry(to).or_default().push((group, made));
            }
        }
        let ConsensusGroup { hash_comparator, raft, .. } = driven;
        let findings = hash_comparator.own(made, raft.membership());
        self.act_on(out, group, findings)
    }

    /// Another node made checkpoints.
    pub(super) fn step_checkpoints(
        &mut self,
        out: &mut O,
        from: NodeId,
        made: Vec<(GroupId, Checkpoint)>,
    ) -> Result<(), ReplicaError> {
        for (group, checkpoint) in made {
            // A group that is not here is none of this node's business.
            let Some(driven) = self.groups.get_mut(&group) else { continue };
            // The state of another history is not wrong, and must not be given up.
            if !self.comparisons.admits(driven, from) {
                continue;
            }
            let ConsensusGroup { hash_comparator, raft, .. } = driven;
            let findings = hash_comparator.heard(from, checkpoint, raft.membership());
            self.act_on(out, group, findings)?;
        }
        Ok(())
    }

    fn act_on(
        &mut self,
        out: &mut O,
        group: GroupId,
        findings: Vec<Finding>,
    ) -> Result<(), ReplicaError> {
        let driven = self.groups.get_mut(&group).expect("it was compared");
        let counters = &driven.published.counters;
        for finding in findings {
            out.log(Notice::Found(group, &finding));
            match finding {
                Finding::Diverged { .. } => {
                    counters.divergences_total.increment();
                    return self.give_state_up(out, group);
                }
                Finding::Disagreement { .. } => counters.divergences_undecided_total.increment(),
                Finding::OtherDiverged { .. } => counters.divergences_seen_total.increment(),
            }
        }
        Ok(())
    }

    /// From now on nothing is served from the state, until a snapshot of another replica is
    /// installed. The group must be here.
    ///
    /// # Errors
    /// What stops the host.
    pub fn give_state_up(&mut self, out: &mut O, group: GroupId) -> Result<(), ReplicaError> {
        let driven = self.at(out, group);
        driven.published.set_state_lost();
        driven.give_up_all_waiters(out, "this replica's state was found to be wrong");
        if driven.is_installing {
            // A snapshot is about to replace it.
            return Ok(());
        }
        driven.step(out, Input::Wake)?;
        driven.step(out, Input::StateLost)?;
        out.discard(&driven.handle);
        Ok(())
    }

    /// The snapshot that was about to replace the state is not there.
    pub(super) fn snapshot_missing(
        &mut self,
        out: &mut O,
        group: GroupId,
        mark: SnapshotMark,
    ) -> Result<(), ReplicaError> {
        let driven = self.at(out, group);
        driven.is_installing = false;
        driven.step(out, Input::SnapshotMissing(mark))?;
        if driven.published.is_state_lost() && !driven.raft.is_state_lost() {
            self.give_state_up(out, group)?;
        }
        Ok(())
    }

    /// Tells the other nodes about the checkpoints of this one, of all groups at once.
    pub(super) fn send_checkpoints(&mut self, out: &mut O) {
        for (to, made) in core::mem::take(&mut self.checkpoints) {
            for frame in checkpoints::frames(&made) {
                out.send(to, FrameKind::Checkpoints, frame);
            }
        }
    }
}
