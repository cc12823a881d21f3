//! Groups that come, replicas that retire, groups that are revived, and groups that go.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use onefold_raft::{Input, NotRevived, Raft, Revive, Role, StepError};
use onefold_types::{GroupId, LogIndex, Term};

use super::group::ConsensusGroup;
use super::{Consensus, Outputs};
use crate::state::Checkpoint;
use crate::{History, Published, ReplicaError};

/// A group as log and table hold it.
pub struct GroupSetup<Handle> {
    /// The group.
    pub id: GroupId,
    /// By what the driver knows it.
    pub handle: Handle,
    /// Where its numbers are shown.
    pub published: Arc<Published>,
    /// Its Raft core.
    pub raft: Raft,
    /// The entries that are in the log already, and their bytes.
    pub logged: Vec<(LogIndex, usize)>,
    /// The hash of the state where it ends.
    pub last_checkpoint: Checkpoint,
    /// The history of the state.
    pub history: History,
}

impl<O: Outputs> Consensus<O> {
    /// Takes part in a group from now on.
    ///
    /// # Errors
    /// What stops the host.
    pub fn add_group(
        &mut self,
        out: &mut O,
        setup: GroupSetup<O::Handle>,
    ) -> Result<(), ReplicaError> {
        let (node, group) = (self.config.node, setup.id);
        let driven = ConsensusGroup::new(setup, &self.config);
        self.retained_bytes += driven.retained_bytes();
        self.groups.insert(group, driven);
        self.active.insert(group);
        let driven = self.at(out, group);
        driven.publish();
        driven.publish_membership(out);
        if driven.published.is_retired() {
            // A log that still begins at its first entry would be applied again.
            return driven.step(out, Input::StateLost);
        }
        let members = driven.raft.membership();
        if members.members() == BTreeSet::from([node]) && members.is_voter(node) {
            // A group with one voter needs no timeout to elect it.
            self.campaign(out, group)?;
        }
        Ok(())
    }

    /// Stands for election in a group that is here, without waiting for a timeout.
    ///
    /// # Errors
    /// What stops the host.
    pub fn campaign(&mut self, out: &mut O, group: GroupId) -> Result<(), ReplicaError> {
        self.at(out, group).step(out, Input::Campaign)
    }

    /// Gives up the state and the applied entries of a replica that has left its group. False if it is not here,
    /// leads, installs a snapshot, was added again, or may hold the last copy of another history.
    ///
    /// `left_by` is the term and the commit index of a leader that did not list this node. A member whose log goes
    /// beyond that has got the order late: it may hold entries that were committed by its acknowledgement.
    ///
    /// Term, vote and the end of the log stay, and requests for votes are still answered by them. So the node may
    /// join again under the same number, as a member that has lost its state: a snapshot ends the retirement.
    /// Until then the replica watches no other node, and gets ticks only while it has a leader. It stands for
    /// election when a candidate with a shorter log asks it.
    ///
    /// # Errors
    /// What stops the host.
    pub fn retire(
        &mut self,
        out: &mut O,
        group: GroupId,
        left_by: (Term, LogIndex),
    ) -> Result<bool, ReplicaError> {
        let Some(driven) = self.groups.get(&group) else { return Ok(false) };
        if driven.published.is_retired() {
            return Ok(true);
        }
        let is_back = driven.raft.membership().contains(driven.node) && driven.log_end() > left_by;
        if is_back || driven.raft.role() == Role::Leader || driven.is_installing {
            return Ok(false);
        }
        let members = driven.raft.membership();
        if members.contains(driven.node)
            && driven.forked_peers().iter().any(|node| members.contains(*node))
        {
            return Ok(false);
        }
        let applied = driven.raft.applied_index();
        let config = self.config.clone();
        self.retaining(out, group, |driven, out| {
            driven.compact_to(out, applied, 0, &config.limits)
        })?;
        let driven = self.at(out, group);
        driven.published.set_retired();
        driven.give_up_all_waiters(out, "this node has left the group");
        driven.step(out, Input::StateLost)?;
        driven.publish_membership(out);
        out.discard(&driven.handle);
        Ok(true)
    }

    /// Has a group go on from this replica without its majority. See [`Input::Revive`] for when that is safe.
    ///
    /// # Errors
    /// When the order is out of date, or the replica lacks data or is not here.
    pub fn revive(&mut self, out: &mut O, group: GroupId, order: Revive) -> Result<(), NotRevived> {
        if !self.groups.contains_key(&group) {
            return Err(NotRevived::Changed);
        }
        match self.at(out, group).try_step(out, Input::Revive(Box::new(order))) {
            Ok(_) => Ok(()),
            Err(StepError::NotRevived(reason)) => Err(reason),
            Err(other) => unreachable!("a revival is refused in one way, not as {other}"),
        }
    }

    /// Takes no part in a group any more, if it is here. Whatever comes of it later is dropped.
    pub fn abandon(&mut self, out: &mut O, group: GroupId) {
        let Some(mut driven) = self.groups.remove(&group) else { return };
        self.active.remove(&group);
        self.stepped.remove(&group);
        self.retained_bytes -= driven.retained_bytes();
        if driven.is_leading {
            self.counters.groups_led.subtract(1);
        }
        driven.end(out);
        if self.neighbours.replace(self.config.node, &driven.members, &BTreeSet::new()) {
            self.update_watched(out);
        }
    }
}
