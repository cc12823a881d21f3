//! Silent nodes that are awaited: under announced maintenance, or lost in an outage of many at once.
//!
//! Such nodes mostly come back with all that they held. Copying it meanwhile would load the others when
//! they have more to do anyway, so a chunk waits for them as long as it has two good replicas.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_erasure::chunk_of;
use onefold_files_host::Host;
use onefold_types::{ChunkId, Distance, Locations, NodeId, Timestamp};

use super::Master;
use super::plan::Nodes;
use super::schedule::Chunks;
use super::servers::DEAD_AFTER_MS;

/// Silence from which a node counts towards an outage. Heartbeats are a second apart, so all nodes that
/// were cut off together count before the first of them is taken for dead.
const SILENT_AFTER_MS: u64 = DEAD_AFTER_MS - 2_000;

/// Nodes that fall silent within this time of each other do so together.
const TOGETHER_MS: u64 = 30_000;

/// Fewest nodes of an outage, unless two are all of their zone.
const OUTAGE_NODES_MIN: usize = 3;

/// How long the nodes of an outage are awaited.
pub(super) const OUTAGE_WAIT_MS: u64 = 3_600_000;

/// How long the rest are awaited when so many have returned that it is no outage any more.
pub(super) const STRAGGLER_WAIT_MS: u64 = 60_000;

/// Chunks of a silent node that are looked at to tell whether anything is left to repair.
const SAMPLE: usize = 16;

/// Most replicas that seals have left out and that are remembered; a further one is made anew at once.
const LEFT_OUT_MAX: usize = 100_000;

/// Until when the nodes of outages are awaited.
#[derive(Debug, Default)]
pub(super) struct Outages(BTreeMap<NodeId, u64>);

impl Outages {
    /// Judges the nodes that are `silent`, each since the given time. Those that fell silent together
    /// are an outage if they are a third of themselves and the `answering` ones, or more.
    pub(super) fn observe(
        &mut self,
        now: u64,
        silent: &BTreeMap<NodeId, u64>,
        answering: &BTreeSet<NodeId>,
        locations: &Locations,
    ) {
        let mut onsets: Vec<u64> = silent.values().copied().collect();
        onsets.sort_unstable();
        for (&node, &since) in silent {
            let together = onsets.partition_point(|other| *other <= since + TOGETHER_MS)
                - onsets.partition_point(|other| *other + TOGETHER_MS < since);
            let is_far = |other: &NodeId| locations.distance(node, *other) == Distance::Far;
            let is_outage = 2 * together >= answering.len()
                && (together >= OUTAGE_NODES_MIN || together == 2 && answering.iter().all(is_far));
            if is_outage {
                self.0.insert(node, (now + STRAGGLER_WAIT_MS).min(since + OUTAGE_WAIT_MS));
            }
        }
        self.0.retain(|node, until| now < *until && silent.contains_key(node));
    }

    /// The nodes that are awaited.
    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.0.keys().copied()
    }
}

/// Replicas that a seal has left out because their node was silent. No record lists them, yet they are
/// mostly whole, so their chunks wait for that node like those that were sealed before.
#[derive(Debug, Default)]
pub(super) struct LeftOut {
    by_chunk: BTreeMap<ChunkId, NodeId>,
    by_node: BTreeMap<NodeId, Vec<ChunkId>>,
    /// Dead nodes that are not awaited. Should one return, its chunks wait again until it has been asked.
    lost: BTreeSet<NodeId>,
}

impl LeftOut {
    pub(super) fn insert(&mut self, chunk: ChunkId, node: NodeId) {
        if self.by_chunk.len() < LEFT_OUT_MAX && !self.by_chunk.contains_key(&chunk) {
            self.by_chunk.insert(chunk, node);
            self.by_node.entry(node).or_default().push(chunk);
        }
    }

    /// Whether the chunk waits for such a replica.
    pub(super) fn is_awaited(&self, chunk: ChunkId) -> bool {
        self.by_chunk.get(&chunk).is_some_and(|node| !self.lost.contains(node))
    }

    /// The chunks that wait for the node.
    pub(super) fn of(&self, node: NodeId) -> Vec<ChunkId> {
        self.by_node.get(&node).cloned().unwrap_or_default()
    }

    /// No chunk waits for the node any more.
    pub(super) fn forget(&mut self, node: NodeId) {
        for chunk in self.by_node.remove(&node).unwrap_or_default() {
            self.by_chunk.remove(&chunk);
        }
    }
}

impl<H: Host> Master<H> {
    /// Tells until when nodes are under maintenance: as long as a chunk has two good replicas, those on
    /// such a node are not made anew.
    pub fn set_maintenance(&self, until: BTreeMap<NodeId, Timestamp>) {
        *self.maintenance.lock() = until;
    }

    /// The nodes whose maintenance lasts.
    pub(super) fn in_maintenance(&self) -> BTreeSet<NodeId> {
        // A node's own clock has set the end, and the controller judges it by its own too.
        let time = self.host.own_time();
        let all = self.maintenance.lock();
        all.iter().filter(|(_, until)| time < **until).map(|(node, _)| *node).collect()
    }

    /// Finds out which silent nodes are awaited.
    pub(super) fn observe_absences(
        &self,
        term: u64,
        chunks: &dyn Chunks,
    ) -> Result<(), FilesError> {
        let (nodes, maintenance) = (self.nodes(term), self.in_maintenance());
        let (now, time) = (self.now(), self.host.wall_time());
        let known = self.state(term).servers.members(&nodes.members);
        let (mut silent, mut answering) = (BTreeMap::new(), BTreeSet::new());
        for &node in known.difference(&nodes.leaving) {
            let since = {
                let state = self.state(term);
                state.servers.heard_ms(node).max(state.since_ms)
            };
            if now.saturating_sub(since) < SILENT_AFTER_MS {
                answering.insert(node);
            } else if !maintenance.contains(&node) && holds_data(chunks, node, time)? {
                silent.insert(node, since);
            }
        }
        {
            let mut state = self.state(term);
            state.outages.observe(now, &silent, &answering, &nodes.locations);
            state.nodes = None;
        }
        let nodes = self.nodes(term);
        let mut state = self.state(term);
        let lost = known.difference(&nodes.alive).filter(|node| !nodes.is_awaited(**node));
        state.scheduler.left_out.lost = lost.copied().collect();
        let gone = nodes.leaving.difference(&nodes.alive);
        gone.for_each(|node| state.scheduler.left_out.forget(*node));
        Ok(())
    }
}

/// The nodes of each zone that is silent as a whole and of which a member is being removed. They are not awaited:
/// the operator has given the zone up, and the removal would wait for them.
pub(super) fn given_up(nodes: &Nodes) -> BTreeSet<NodeId> {
    let mut given_up = BTreeSet::new();
    for removed in nodes.members.intersection(&nodes.leaving) {
        let is_near = |node: &NodeId| nodes.locations.distance(*removed, *node) != Distance::Far;
        if !nodes.alive.is_empty() && !nodes.alive.iter().any(is_near) {
            given_up.extend(nodes.members.iter().copied().filter(is_near));
        }
    }
    given_up
}

/// Whether chunks still count on the node. One that has been made up for is no part of an outage,
/// although a new leader cannot tell for how long it has been silent.
fn holds_data(chunks: &dyn Chunks, node: NodeId, time: Timestamp) -> Result<bool, FilesError> {
    let sample = chunks.on(node, None, SAMPLE)?;
    for chunk in &sample {
        if chunks.layout(chunk_of(*chunk))?.is_some_and(|it| !it.record.is_gone(time)) {
            return Ok(true);
        }
    }
    Ok(sample.len() == SAMPLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of `all` nodes are awaited at `now`, of which the first ones are silent since these
    /// seconds.
    fn awaited(outages: &mut Outages, now: u64, since: &[u64], all: u64, at: &[&str]) -> usize {
        let silent = (1..).map(NodeId).zip(since.iter().map(|seconds| seconds * 1000)).collect();
        let answering = (since.len() as u64 + 1..=all).map(NodeId).collect();
        outages.observe(now, &silent, &answering, &Locations::of(at));
        outages.nodes().count()
    }

    #[test]
    fn an_outage_is_a_third_of_the_nodes_at_once() {
        let find = |since, all, at| awaited(&mut Outages::default(), 99_000, since, all, at);
        assert_eq!(find(&[1, 1, 2, 2], 12, &[]), 4);
        assert_eq!(find(&[1, 1, 2], 12, &[]), 0);
        assert_eq!(find(&[1, 40, 80], 6, &[]), 0, "one by one");
        assert_eq!(find(&[1, 1, 1, 80], 7, &[]), 3, "the last is on its own");
        assert_eq!(find(&[1, 1], 5, &[]), 0, "two nodes make no storm");
        assert_eq!(find(&[1, 1], 6, &["a", "a", "b", "b", "c", "c"]), 2);
        assert_eq!(find(&[1, 1], 6, &["a", "b", "a", "b", "c", "c"]), 0);
    }

    #[test]
    fn removing_a_node_of_a_silent_zone_gives_up_that_zone() {
        let set = |ids: &[u64]| BTreeSet::from_iter(ids.iter().copied().map(NodeId));
        let mut nodes = Nodes {
            members: set(&[1, 2, 3, 4, 5, 6]),
            alive: set(&[1, 2, 3]),
            leaving: set(&[5]),
            locations: Locations::of(&["a", "a", "b", "b", "c", "c"]).into(),
            ..Nodes::default()
        };
        assert_eq!(given_up(&nodes), set(&[5, 6]));
        nodes.leaving = set(&[4]);
        assert_eq!(given_up(&nodes), set(&[]), "its zone answers");
    }

    #[test]
    fn the_wait_ends_after_an_hour_or_soon_after_most_have_returned() {
        let mut outages = Outages::default();
        let mut find = |now, since| awaited(&mut outages, now, since, 12, &[]);
        assert_eq!(find(5_000, &[0; 6]), 6);
        assert_eq!(find(6_000, &[0]), 1);
        assert_eq!(find(5_000 + STRAGGLER_WAIT_MS, &[0]), 0);
        assert_eq!(find(OUTAGE_WAIT_MS - 1, &[0; 6]), 6);
        assert_eq!(find(OUTAGE_WAIT_MS, &[0; 6]), 0);
    }
}
