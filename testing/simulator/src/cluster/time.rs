//! What the groups take for the time, and a world that is switched off for hours.

use onefold_replica_core::{replicated_time::ReplicatedTime, state::SessionBounds};
use onefold_types::{ClusterTime, NodeId, Timestamp};

use super::{
    clock::{Micros, SECOND},
    coverage::{Branch, FaultKind},
    event::Event,
    sabotage::Sabotage,
    world::{World, group_id},
};

/// Longer than a session lasts that nobody uses.
const OFF_HOURS_MAX: u64 = 100;

/// Machines that get their power back together start together.
const START_MAX: Micros = 2 * SECOND;

const HOUR_MS: u64 = 3_600_000;

impl World {
    /// The time that a node stamps on a command of a group; `None` while it does not know it.
    pub(super) fn stamp(&mut self, id: NodeId, group: usize) -> Option<ClusterTime> {
        let now = self.now;
        let node = self.node_mut(id);
        let (wall, monotonic) = (node.clock.wall(now), node.clock.monotonic(now));
        let process = node.process.as_mut()?;
        let hosted = &mut process.groups[group];
        let voters = &process.consensus.as_ref()?.raft(group_id(group))?.membership().voters;
        let reading = process.clocks.reading(id, voters, wall, monotonic);
        let stamped = hosted.time.stamp(&reading, monotonic);
        let last = hosted.state.time().max(Timestamp(1));
        if stamped.is_none() {
            self.coverage.hit(Branch::TimeUnknown);
        }
        // As a bug on purpose: a new group has a time, and it is 1970.
        if self.sabotage == Some(Sabotage::JumpsEndSessions) {
            return stamped.or(Some(last.into()));
        }
        stamped
    }

    /// A node has applied commands up to some time.
    pub(super) fn time_applied(&mut self, id: NodeId, group: usize) {
        let monotonic = self.node(id).clock.monotonic(self.now);
        let Some(hosted) = self.hosted(id, group) else { return };
        hosted.time.applied(hosted.state.time(), monotonic);
    }

    /// The time of a group whose state was just read from the table.
    pub(super) fn time_read(&self, id: NodeId, time: Timestamp) -> ReplicatedTime {
        let mut time = ReplicatedTime::new(time, self.node(id).clock.monotonic(self.now));
        // A run is shorter than any probation, so only the time of level 3 jumps in it.
        if self.sabotage != Some(Sabotage::JumpsEndSessions) {
            time.allow_reversal();
        }
        time
    }

    pub(super) fn session_bounds(&self) -> SessionBounds {
        match self.sabotage {
            Some(Sabotage::JumpsEndSessions) => {
                SessionBounds { gap_ms_max: u64::MAX, ..SessionBounds::REPLICATED }
            }
            _ => SessionBounds::REPLICATED,
        }
    }

    /// The power is gone for hours, everywhere: replicated time jumps when it is back. Clients wait, so
    /// for them and for the world hardly any time passes.
    pub(super) fn switch_off(&mut self, ids: &[NodeId]) {
        for &id in ids {
            if self.end_process(id) {
                let (life, down) = (self.node(id).life, self.random.within(1..=START_MAX));
                self.schedule(down, Event::Start { node: id, life });
            }
        }
        let hours = self.random.within(1..=OFF_HOURS_MAX);
        self.faults.hit(FaultKind::SwitchedOff);
        self.explain(|| format!("everything is switched off for {hours} hours"));
        self.off_ms += hours * HOUR_MS;
        for node in &mut self.nodes {
            node.clock.was_off(hours * HOUR_MS);
        }
    }
}
