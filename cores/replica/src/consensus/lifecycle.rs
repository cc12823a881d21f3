//! Groups that come, and groups that go.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use onefold_raft::{Input, Raft};
use onefold_types::{GroupId, LogIndex};

use super::group::ConsensusGroup;
use super::{Consensus, Outputs};
use crate::state::Checkpoint;
use crate::{Published, ReplicaError};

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
            self.liveness.watch(&self.neighbours.nodes());
        }
    }
}
