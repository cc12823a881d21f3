//! What the cores ask for: messages, writes, entries to apply, snapshots to send.

use alloc::vec::Vec;

use onefold_raft::{Input, Output};
use onefold_types::{GroupId, NodeId};

use super::{Consensus, Outputs};
use crate::ReplicaError;
use crate::frames::{FrameKind, Urgency};
use crate::spool::Stretch;

/// With more commands under way, followers get them in batches anyway, and whoever is faster should count.
const THRIFTY_COMMANDS_MAX: usize = 2;

impl<O: Outputs> Consensus<O> {
    /// Puts out what the cores ask for, for all groups at once. The driver then appends to its log.
    ///
    /// True if frames are left that only tell of commits. They leave with the next message to their nodes, or
    /// with [`send_commits`](Self::send_commits), which is due soon.
    ///
    /// # Errors
    /// What stops the host.
    pub fn end_round(&mut self, out: &mut O) -> Result<bool, ReplicaError> {
        while let Some(group) = self.stepped.pop_first() {
            let driven = self.groups.get_mut(&group).expect("it was stepped");
            driven.publish_lease();
            let output = out.take_output(&driven.handle, &mut driven.raft);
            if !output.is_empty() {
                self.dispatch(out, group, output);
            }
            self.note_members(out, group)?;
            self.note_activity(out, group)?;
        }
        // Messages that depend on the writes are still inside the cores; these may go first.
        self.send_frames(out, Urgency::Now);
        self.send_checkpoints(out);
        self.counters.rounds_total.increment();
        self.counters.groups_quiet.set(self.groups.len() - self.active.len());
        self.counters.retained_bytes.set(self.retained_bytes);
        Ok(self.has_frames(Urgency::Commit))
    }

    /// Sends the news of commits that rounds have left.
    pub fn send_commits(&mut self, out: &mut O) {
        self.send_frames(out, Urgency::Commit);
    }

    /// Whether frames are left for followers that no majority needs.
    pub fn has_deferred(&self) -> bool {
        self.has_frames(Urgency::Deferred)
    }

    /// Sends those. A request waits for this if another follower has stopped answering.
    pub fn send_deferred(&mut self, out: &mut O) {
        self.send_frames(out, Urgency::Deferred);
    }

    fn has_frames(&self, urgency: Urgency) -> bool {
        self.frames.values().any(|frame| frame.urgency() == Some(urgency))
    }

    fn send_frames(&mut self, out: &mut O, urgency: Urgency) {
        for (&to, frame) in
            self.frames.iter_mut().filter(|(_, frame)| frame.urgency() == Some(urgency))
        {
            self.counters.frames_sent_total.increment();
            out.send(to, FrameKind::Messages, frame.take());
        }
    }

    fn dispatch(&mut self, out: &mut O, group: GroupId, output: Output) {
        let counters = &self.counters;
        counters.messages_sent_total.add(output.messages.len());
        let driven = self.groups.get_mut(&group).expect("its output was taken");
        let is_thrifty = driven.waiters.len() <= THRIFTY_COMMANDS_MAX;
        for (to, message) in &output.messages {
            if !self.comparisons.admits(driven, *to) {
                self.comparisons.ask(out, driven, *to);
                continue;
            }
            let frame = self.frames.entry(*to).or_default();
            let is_spare = is_thrifty && driven.thrift.can_spare(*to, &message.body);
            let full = if is_spare && out.may_defer(&driven.handle) {
                frame.defer(group, message)
            } else {
                frame.push(group, message)
            };
            if let Some(full) = full {
                counters.frames_sent_total.increment();
                out.send(*to, FrameKind::Messages, full);
            }
        }
        if let Some(persist) = output.persist {
            driven.logged(out, &persist);
            out.persist(&driven.handle, persist);
        }
        if let Some(change) = output.role_change {
            let has_led = driven.is_leading;
            driven.role_changed(out, &change, self.ticks, self.config.heartbeat_ticks);
            match (has_led, driven.is_leading) {
                (false, true) => counters.groups_led.add(1),
                (true, false) => counters.groups_led.subtract(1),
                _ => {}
            }
        }
        driven.publish();
        driven.answer_reads(out, output.read_states);
        if !output.committed.is_empty() {
            for entry in &output.committed {
                driven.history.record(entry);
            }
            let waiters = driven.take_waiters(out, &output.committed);
            out.apply(&driven.handle, output.committed, waiters);
        }
        driven.give_up_waiters_if_removed(out);
        if let Some(mark) = output.install_snapshot {
            driven.is_installing = true;
            out.install(&driven.handle, mark);
        }
        for to in output.send_snapshot {
            driven.rebuild(out, to);
        }
    }

    /// Sends a follower what was read from the spool for it.
    pub(super) fn send_spooled(
        &mut self,
        out: &mut O,
        group: GroupId,
        to: NodeId,
        stretch: Option<Stretch>,
    ) -> Result<(), ReplicaError> {
        let Some(append) = self.at(out, group).spool_read(out, to, stretch)? else { return Ok(()) };
        self.counters.messages_sent_total.increment();
        if let Some(full) = self.frames.entry(to).or_default().push(group, &append) {
            self.counters.frames_sent_total.increment();
            out.send(to, FrameKind::Messages, full);
        }
        Ok(())
    }

    /// If the members of a group became others: beats with those, and the group learns which of
    /// them are down.
    fn note_members(&mut self, out: &mut O, group: GroupId) -> Result<(), ReplicaError> {
        let own = self.config.node;
        let driven = self.groups.get_mut(&group).expect("it was stepped");
        let Some(before) = driven.take_new_members() else { return Ok(()) };
        if self.neighbours.replace(own, &before, &driven.members) {
            self.update_watched(out);
        }
        self.comparisons.schedule(group);
        let new: Vec<_> = self.groups[&group].members.difference(&before).copied().collect();
        for node in new {
            // What the core was told of a member that left and came back is long out of date.
            let is_down = self.liveness.is_down(node);
            let input = if is_down { Input::NodeDown(node) } else { Input::NodeUp(node) };
            self.at(out, group).step(out, input)?;
        }
        Ok(())
    }

    /// Whether the group needs ticks may have changed.
    fn note_activity(&mut self, out: &mut O, group: GroupId) -> Result<(), ReplicaError> {
        let driven = self.groups.get_mut(&group).expect("it was stepped");
        // While it has a leader it needs ticks, or it would never miss that one, and ignore every candidate.
        if driven.published.is_retired() && driven.raft.leader().is_none() {
            self.active.remove(&group);
        } else if driven.raft.is_quiet() {
            if self.active.remove(&group) {
                driven.fell_quiet(out);
                self.note_checkpoint_if_quiet(out, group)?;
            }
        } else if self.active.insert(group) {
            driven.woke(self.ticks, self.config.heartbeat_ticks);
        }
        Ok(())
    }
}
