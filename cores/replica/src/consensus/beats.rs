//! Beats: which nodes are watched, which get this node's beats, and what follows when one falls silent.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use onefold_raft::Input;
use onefold_types::NodeId;

use super::{Consensus, Outputs};
use crate::ReplicaError;
use crate::frames::{FrameKind, encode_beat};
use crate::liveness::{Beat, BeatKind, LivenessChange};

/// Beats that reply to one request. They outlast a watcher's pause, which must not make this node look silent.
const REPLIES_PER_REQUEST: u32 = 30;

impl<O: Outputs> Consensus<O> {
    /// One user of the host wants the nodes `now` watched in place of those that it named `before`.
    pub fn watch(&mut self, out: &mut O, before: &BTreeSet<NodeId>, now: &BTreeSet<NodeId>) {
        if self.requested.replace(self.config.node, before, now) {
            self.update_watched(out);
        }
    }

    /// Takes note of the round trip to each node in another zone.
    pub fn set_distances(&mut self, distances: &BTreeMap<NodeId, Duration>) {
        let ticks = |time: &Duration| time.div_duration_f64(self.config.tick) as u64;
        let distances = distances.iter().map(|(node, time)| (*node, ticks(time))).collect();
        self.liveness.set_distances(distances);
    }

    /// Watches the neighbours and the requested nodes, and no others.
    pub(super) fn update_watched(&mut self, out: &mut O) {
        let (neighbours, requested) = (self.neighbours.nodes(), self.requested.nodes());
        let watched = &neighbours | &requested;
        let dropped: Vec<_> = self.liveness.down().filter(|it| !watched.contains(it)).collect();
        self.liveness.watch_requested(&(&requested - &neighbours));
        self.liveness.watch(&watched);
        // Their return would go unnoticed, so they would stay down for ever.
        dropped.into_iter().for_each(|node| out.neighbour_changed(LivenessChange::Up(node)));
        self.count_neighbours_down();
    }

    /// Tells the nodes that are watched, and those that asked, that this process is alive.
    pub(super) fn beat(&mut self, out: &mut O, wall_micros: u64) {
        let beat = self.liveness.beat();
        let [neighbour, request, reply] = [BeatKind::Neighbour, BeatKind::Request, BeatKind::Reply]
            .map(|kind| encode_beat(Beat { kind, ..beat }, wall_micros));
        // A neighbour is asked too: it may leave their last common group before this node knows.
        let watched = self.liveness.watched().map(|node| match self.requested.contains(node) {
            true => (node, &request),
            false => (node, &neighbour),
        });
        let asking = self.replies_due.keys().filter(|node| !self.liveness.watches(**node));
        for (node, payload) in watched.chain(asking.map(|node| (*node, &reply))) {
            out.send(node, FrameKind::Beat, payload.clone());
            self.counters.beats_sent_total.increment();
        }
        self.replies_due.retain(|_, due| {
            *due -= 1;
            *due > 0
        });
    }

    pub(super) fn step_beat(
        &mut self,
        out: &mut O,
        from: NodeId,
        beat: Beat,
    ) -> Result<(), ReplicaError> {
        self.counters.beats_received_total.increment();
        match beat.kind {
            BeatKind::Request => drop(self.replies_due.insert(from, REPLIES_PER_REQUEST)),
            // The sender may lead a quiet group that has added this node, whose replica is new, retired or out
            // of date. That group wakes only when the sender knows that this node is up.
            BeatKind::Neighbour if !self.liveness.watches(from) => {
                self.replies_due.entry(from).or_insert(1);
            }
            BeatKind::Neighbour | BeatKind::Reply => {}
        }
        for change in self.liveness.receive(from, beat) {
            self.step_liveness(out, change)?;
        }
        Ok(())
    }

    /// A watched node fell silent, restarted or came back: its groups must know.
    ///
    /// # Errors
    /// What stops the host.
    pub fn step_liveness(
        &mut self,
        out: &mut O,
        change: LivenessChange,
    ) -> Result<(), ReplicaError> {
        let (node, input) = match change {
            LivenessChange::Down(node) => (node, Input::NodeDown(node)),
            LivenessChange::Up(node) => (node, Input::NodeUp(node)),
        };
        for (group, driven) in &mut self.groups {
            if driven.members.contains(&node) {
                driven.set_clock(out, self.now_micros);
                driven.step(out, input.clone())?;
                self.stepped.insert(*group);
                self.comparisons.schedule(*group);
            }
        }
        out.neighbour_changed(change);
        self.count_neighbours_down();
        Ok(())
    }

    fn count_neighbours_down(&self) {
        let down = self.liveness.down().filter(|node| self.neighbours.contains(*node));
        self.counters.nodes_down.set(down.count());
    }
}
