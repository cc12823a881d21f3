//! What the leader knows of chunkservers: soft state, learned from heartbeats and lost with the
//! leadership. Time is the milliseconds since this leader began.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

use onefold_files_api::{Scrub, ServerUsage};
use onefold_files_chunkserver::{COMPACTION_LEFT_BYTES, Served, Slowness};
use onefold_files_layout::scramble;
use onefold_types::limits::{CHUNK_BYTES_MAX, CHUNK_REPLICAS};
use onefold_types::{ChunkId, Locations, NodeId};

use super::balance::{Disk, Disks};
use super::load::{Load, Loads};

/// Silence after which a chunkserver is taken for dead.
pub(super) const DEAD_AFTER_MS: u64 = 5_000;

/// Space on each disk that new chunks do not use.
pub(super) const RESERVED_BYTES: u64 = 512 << 20;

/// With no more than this free, a node gets not even fragments that replace copies. It builds two at once, of up to
/// half a chunk each, and compaction needs some room afterwards.
pub(super) const CODING_FREE_BYTES_MIN: u64 = COMPACTION_LEFT_BYTES + CHUNK_BYTES_MAX * 3 / 2;

/// Thousandths of a disk up to which nothing is given up early to save space.
pub(super) const FULLNESS_EASY: u64 = 900;

/// An open chunk is idle when no file has got bytes of it for this long.
const IDLE_AFTER_MS: u64 = 10_000;

/// One chunkserver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Server {
    heard_ms: u64,
    /// A call failed since the last heartbeat.
    suspect: bool,
    free_bytes: u64,
    used_bytes: u64,
    chunks: u64,
    /// Its disks that take new chunks.
    disks: u32,
    /// Its last heartbeat with a disk in service.
    had_disk_ms: u64,
    slowness: Slowness,
    /// Since when it is slow at writes.
    slow_since_ms: Option<u64>,
    scrub: Scrub,
    load: Load,
    /// Chunks there that are open or being allocated.
    open: u64,
    /// Those of them that are idle: they may need space, but make no work.
    idle: u64,
}

/// A chunk that counts against its nodes.
#[derive(Debug)]
struct OpenChunk {
    nodes: Vec<NodeId>,
    committed_end: u64,
    opened_ms: u64,
    /// When `committed_end` changed last.
    changed_ms: u64,
    is_idle: bool,
}

/// All chunkservers that were heard of.
#[derive(Debug, Default)]
pub(super) struct Servers {
    nodes: BTreeMap<NodeId, Server>,
    open: BTreeMap<ChunkId, OpenChunk>,
    /// Chunks that were placed; it seeds the order of equally good nodes.
    placed: u64,
}

/// Why no chunk can be placed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NoPlace {
    /// So many nodes answer; so many are needed.
    TooFew { alive: usize, needed: usize },
    /// Nodes answer, but their disks are full.
    NoSpace { full: Vec<NodeId> },
}

impl Servers {
    /// Takes up a heartbeat.
    pub(super) fn heard(&mut self, node: NodeId, now: u64, (free, used, chunks): (u64, u64, u64)) {
        let server = self.nodes.entry(node).or_default();
        server.heard_ms = now;
        server.suspect = false;
        (server.free_bytes, server.used_bytes, server.chunks) = (free, used, chunks);
        // A full disk takes no chunks either, but still has its own.
        if server.disks > 0 || free > 0 || chunks > 0 {
            server.had_disk_ms = now;
        }
    }

    /// Takes up what the node is slow at.
    pub(super) fn set_slowness(&mut self, node: NodeId, now: u64, slowness: Slowness) {
        let server = self.nodes.entry(node).or_default();
        server.slowness = slowness;
        server.slow_since_ms = slowness.writes.then(|| server.slow_since_ms.unwrap_or(now));
    }

    /// The nodes that answer, and are slow at something.
    pub(super) fn slow(&self, now: u64) -> BTreeMap<NodeId, Slowness> {
        let alive = self.nodes.iter().filter(|(_, server)| server.is_alive(now));
        let all = alive.map(|(node, server)| (*node, server.slowness));
        all.filter(|(_, slowness)| *slowness != Slowness::default()).collect()
    }

    /// Whether the node is slow at writes.
    pub(super) fn is_slow(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|server| server.slowness.writes)
    }

    /// Whether a node of an open chunk has become slow since the chunk was placed. A chunk that was placed there
    /// knowingly had no other place.
    pub(super) fn has_slowed_down(&self, chunk: ChunkId) -> bool {
        let Some(open) = self.open.get(&chunk) else { return false };
        let mut onsets = open.nodes.iter().filter_map(|node| self.nodes.get(node)?.slow_since_ms);
        // A new leader may hear of the node before it first sees the chunk.
        onsets.any(|since_ms| open.opened_ms < since_ms + DEAD_AFTER_MS)
    }

    /// The nodes that answer, and have no disk in service.
    pub(super) fn diskless(&self, now: u64) -> BTreeSet<NodeId> {
        let alive = self.nodes.iter().filter(|(_, server)| server.is_alive(now));
        let diskless = alive.filter(|(_, server)| !server.has_disk());
        diskless.map(|(node, _)| *node).collect()
    }

    /// When the node last told of a disk in service; zero if never.
    pub(super) fn had_disk_ms(&self, node: NodeId) -> u64 {
        self.nodes.get(&node).map_or(0, |server| server.had_disk_ms)
    }

    /// Takes up what the node served to others since it was heard last. Comes before
    /// [`heard`](Self::heard).
    pub(super) fn served(&mut self, node: NodeId, now: u64, served: Served) {
        let server = self.nodes.entry(node).or_default();
        server.load.heard(served, now.saturating_sub(server.heard_ms));
    }

    /// What the nodes that answered lately serve to others.
    pub(super) fn loads(&self, now: u64, without: &BTreeSet<NodeId>) -> Loads {
        self.usable(now, without).map(|(node, server)| (*node, server.load.clone())).collect()
    }

    /// A replica moves: what is read of it will be read there.
    pub(super) fn load_moves(&mut self, chunk: ChunkId, from: NodeId, to: NodeId) {
        let rate = self.nodes.get_mut(&from).map(|server| server.load.replica_removed(chunk));
        if let (Some(rate), Some(server)) = (rate, self.nodes.get_mut(&to)) {
            server.load.replica_added(chunk, rate);
        }
    }

    /// Takes up how far the node's replicas are verified.
    pub(super) fn verified(&mut self, node: NodeId, scrub: Scrub) {
        self.nodes.entry(node).or_default().scrub = scrub;
    }

    /// Takes up how many disks of the node take new chunks.
    pub(super) fn set_disks(&mut self, node: NodeId, count: u32) {
        self.nodes.entry(node).or_default().disks = count;
    }

    /// The node has taken a copy of so many bytes. Its next heartbeat tells so itself.
    pub(super) fn copied(&mut self, node: NodeId, bytes: u64) {
        self.change_disk(node, |disk| disk.fill(bytes));
    }

    /// So many bytes were removed from the node.
    pub(super) fn removed(&mut self, node: NodeId, bytes: u64) {
        self.change_disk(node, |disk| disk.free(bytes));
    }

    fn change_disk(&mut self, node: NodeId, change: impl FnOnce(&mut Disk)) {
        if let Some(server) = self.nodes.get_mut(&node) {
            let mut disk = server.disk();
            change(&mut disk);
            (server.used_bytes, server.free_bytes) = (disk.used_bytes, disk.free_bytes);
        }
    }

    /// The disks of the nodes that answered lately.
    pub(super) fn disks(&self, now: u64, without: &BTreeSet<NodeId>) -> Disks {
        self.usable(now, without).map(|(node, server)| (*node, server.disk())).collect()
    }

    fn usable<'a>(
        &'a self,
        now: u64,
        without: &'a BTreeSet<NodeId>,
    ) -> impl Iterator<Item = (&'a NodeId, &'a Server)> {
        self.nodes
            .iter()
            .filter(move |(node, server)| server.is_alive(now) && !without.contains(node))
    }

    /// A call to the node failed: nothing is placed there before its next heartbeat.
    pub(super) fn suspect(&mut self, node: NodeId) {
        if let Some(server) = self.nodes.get_mut(&node) {
            server.suspect = true;
        }
    }

    /// Whether the node answered lately.
    pub(super) fn is_alive(&self, node: NodeId, now: u64) -> bool {
        self.nodes.get(&node).is_some_and(|server| server.is_alive(now))
    }

    /// Whether the node answered lately, and no call to it has failed since.
    pub(super) fn is_usable(&self, node: NodeId, now: u64) -> bool {
        self.nodes.get(&node).is_some_and(|server| server.is_usable(now))
    }

    /// How many disks each node has that take new chunks.
    pub(super) fn disk_counts(&self) -> BTreeMap<NodeId, u32> {
        self.nodes.iter().map(|(node, server)| (*node, server.disks.max(1))).collect()
    }

    /// The [`candidates`](Self::candidates), and first the writer's own node unless it is overfull or slow: what
    /// stays there need not travel.
    pub(super) fn candidates_for(
        &self,
        now: u64,
        writer: NodeId,
        without: &BTreeSet<NodeId>,
    ) -> Vec<NodeId> {
        let mut candidates = self.candidates(now, without);
        let all = Disk::sum(self.usable(now, without).map(|(_, server)| server.disk()));
        candidates.sort_by_key(|node| {
            *node != writer || self.is_slow(*node) || self.nodes[node].disk().is_overfull(all)
        });
        candidates
    }

    /// The [`candidates`](Self::candidates) for a move that can do without slow nodes.
    pub(super) fn fast_candidates(&self, now: u64, without: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let mut candidates = self.candidates(now, without);
        candidates.retain(|node| !self.is_slow(*node));
        candidates
    }

    /// When the node was heard of last; zero if never.
    pub(super) fn heard_ms(&self, node: NodeId) -> u64 {
        self.nodes.get(&node).map_or(0, |server| server.heard_ms)
    }

    /// Nodes that answered lately.
    pub(super) fn alive(&self, now: u64) -> BTreeSet<NodeId> {
        self.nodes
            .iter()
            .filter(|(_, server)| server.is_alive(now))
            .map(|(node, _)| *node)
            .collect()
    }

    /// These nodes and all that were heard of.
    pub(super) fn members(&self, expected: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        self.nodes.keys().chain(expected).copied().collect()
    }

    /// The nodes for a new chunk, at least `needed`, the primary first: the writer's own node unless it
    /// is overfull, because its bytes then need not travel to reach the primary; then the first
    /// [`candidates`](Self::candidates) of those that are kept apart best.
    pub(super) fn place(
        &self,
        now: u64,
        writer: NodeId,
        needed: usize,
        without: &BTreeSet<NodeId>,
        locations: &Locations,
    ) -> Result<Vec<NodeId>, NoPlace> {
        let mut chosen =
            locations.choose(&[], &self.candidates_for(now, writer, without), CHUNK_REPLICAS);
        // Overfull or not, it may be needed for want of other nodes, or for its zone.
        chosen.sort_by_key(|node| *node != writer);
        if chosen.len() >= needed {
            return Ok(chosen);
        }
        // A node without a disk is missing, not full.
        let usable = |node: &NodeId, server: &Server| {
            server.is_usable(now) && server.has_disk() && !without.contains(node)
        };
        let alive: Vec<_> =
            self.nodes.iter().filter(|(node, server)| usable(node, server)).collect();
        if alive.len() < needed {
            return Err(NoPlace::TooFew { alive: alive.len(), needed });
        }
        let full = alive.iter().filter(|(_, server)| !server.has_space());
        Err(NoPlace::NoSpace { full: full.map(|(node, _)| **node).collect() })
    }

    /// Nodes where a chunk could go, best first: those with the fewest chunks being written, and of these
    /// the emptiest. Nodes within a chunk of each other come in another order each time, so that no nodes
    /// keep getting chunks together: then those of a dead one are repaired from all over the cluster.
    /// Slow nodes come last.
    pub(super) fn candidates(&self, now: u64, without: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let usable = |node: &NodeId, server: &Server| {
            server.is_usable(now) && server.has_space() && !without.contains(node)
        };
        let mut usable: Vec<_> =
            self.nodes.iter().filter(|(node, server)| usable(node, server)).collect();
        let disks = usable.iter().map(|(_, server)| server.disk());
        let Some(largest) = disks.max_by_key(|disk| disk.all_bytes()) else { return Vec::new() };
        let seed = scramble(self.placed);
        usable.sort_by_cached_key(|(node, server)| {
            let chunks = server.disk().chunks_if_as_large_as(largest);
            (server.slowness.writes, server.open - server.idle, chunks, scramble(seed ^ node.0))
        });
        usable.into_iter().map(|(node, _)| *node).collect()
    }

    /// The [`candidates`](Self::candidates), and behind them the full nodes that still have some room, the most first.
    /// They may take fragments that replace copies, or a full cluster would keep its copies for good.
    pub(super) fn candidates_to_shrink(&self, now: u64, without: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let mut full = Vec::new();
        for (node, server) in self.usable(now, without) {
            let has_room = server.free_bytes > CODING_FREE_BYTES_MIN;
            if has_room && !server.suspect && !server.has_space() {
                full.push(*node);
            }
        }
        full.sort_by_key(|node| Reverse(self.nodes[node].free_bytes));
        let mut candidates = self.candidates(now, without);
        candidates.extend(full);
        candidates
    }

    /// Whether the disk of a node that answers is nearly full. One without a disk says nothing about room.
    pub(super) fn are_short_of_space(&self, now: u64) -> bool {
        let alive = self.nodes.values().filter(|server| server.is_alive(now));
        let mut with_disks = alive.filter(|server| server.has_disk());
        with_disks.any(|server| server.fullness() > FULLNESS_EASY || !server.has_space())
    }

    /// Whether the node answers, and takes no new chunks.
    pub(super) fn is_full(&self, node: NodeId, now: u64) -> bool {
        self.nodes.get(&node).is_some_and(|server| server.is_alive(now) && !server.has_space())
    }

    /// Counts a chunk against its nodes from the moment they are chosen: writers that begin together
    /// would else all get the same ones.
    pub(super) fn reserve(&mut self, nodes: &[NodeId]) {
        self.placed += 1;
        self.change_each(nodes, |server| server.open += 1);
    }

    /// Takes back what was [reserved](Self::reserve).
    pub(super) fn release(&mut self, nodes: &[NodeId]) {
        self.change_each(nodes, |server| server.open -= 1);
    }

    fn change_each(&mut self, nodes: &[NodeId], change: fn(&mut Server)) {
        nodes.iter().for_each(|node| change(self.nodes.entry(*node).or_default()));
    }

    /// A chunk is open on the nodes, and files refer to so many of its bytes.
    pub(super) fn opened(
        &mut self,
        now: u64,
        chunk: ChunkId,
        nodes: &[NodeId],
        committed_end: u64,
    ) {
        let unchanged = self.open.get(&chunk).filter(|open| open.committed_end == committed_end);
        let changed_ms = unchanged.map_or(now, |open| open.changed_ms);
        let opened_ms = self.open.get(&chunk).map_or(now, |open| open.opened_ms);
        let is_idle = now.saturating_sub(changed_ms) >= IDLE_AFTER_MS;
        self.closed(chunk);
        self.change_each(nodes, |server| server.open += 1);
        if is_idle {
            self.change_each(nodes, |server| server.idle += 1);
        }
        let open =
            OpenChunk { nodes: nodes.to_vec(), committed_end, opened_ms, changed_ms, is_idle };
        self.open.insert(chunk, open);
    }

    /// The chunk is not open any more.
    pub(super) fn closed(&mut self, chunk: ChunkId) {
        let Some(open) = self.open.remove(&chunk) else { return };
        self.release(&open.nodes);
        if open.is_idle {
            self.change_each(&open.nodes, |server| server.idle -= 1);
        }
    }

    /// Whether the chunk is open, and no file has got bytes of it lately.
    pub(super) fn is_idle(&self, chunk: ChunkId) -> bool {
        self.open.get(&chunk).is_some_and(|open| open.is_idle)
    }

    /// For how long a chunk has been open, and for how long no file has got bytes of it.
    pub(super) fn open_and_idle_ms(&self, chunk: ChunkId, now: u64) -> (u64, u64) {
        self.open.get(&chunk).map_or((0, 0), |it| {
            (now.saturating_sub(it.opened_ms), now.saturating_sub(it.changed_ms))
        })
    }

    /// For status: these nodes and all that were heard of.
    pub(super) fn usage(&self, expected: &BTreeSet<NodeId>, now: u64) -> Vec<ServerUsage> {
        let unheard = Server::default();
        let usage = |node: NodeId| {
            let server = self.nodes.get(&node).unwrap_or(&unheard);
            ServerUsage {
                node,
                alive: server.is_alive(now),
                free_bytes: server.free_bytes,
                used_bytes: server.used_bytes,
                is_full: server.is_alive(now) && !server.has_space(),
                chunks: server.chunks,
                scrub: server.scrub,
            }
        };
        self.members(expected).into_iter().map(usage).collect()
    }
}

impl Server {
    fn has_disk(&self) -> bool {
        self.had_disk_ms >= self.heard_ms
    }

    fn is_alive(&self, now: u64) -> bool {
        self.heard_ms > 0 && now.saturating_sub(self.heard_ms) < DEAD_AFTER_MS
    }

    fn is_usable(&self, now: u64) -> bool {
        self.is_alive(now) && !self.suspect
    }

    fn disk(&self) -> Disk {
        Disk { used_bytes: self.used_bytes, free_bytes: self.free_bytes }
    }

    /// Room for its open chunks and one more.
    fn has_space(&self) -> bool {
        let spoken_for = (self.open + 1) * CHUNK_BYTES_MAX;
        // An open chunk may have most of its bytes on disk already: asking for a quarter of what is
        // spoken for keeps small disks usable; a disk that fills up nonetheless fails the append,
        // and the writer goes elsewhere.
        self.free_bytes > RESERVED_BYTES + spoken_for / 4
    }

    /// Thousandths of the disk that chunks use.
    fn fullness(&self) -> u64 {
        let all = self.free_bytes.saturating_add(self.used_bytes).max(1);
        self.used_bytes.saturating_mul(1000) / all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    fn servers(free: &[u64]) -> Servers {
        let mut servers = Servers::default();
        for (place, free) in free.iter().enumerate() {
            servers.heard(NodeId(place as u64 + 1), 1, (*free, GIB, 0));
        }
        servers
    }

    fn nodes(numbers: &[u64]) -> Vec<NodeId> {
        numbers.iter().copied().map(NodeId).collect()
    }

    fn sorted(mut nodes: Vec<NodeId>) -> Vec<NodeId> {
        nodes.sort_unstable();
        nodes
    }

    /// Where a chunk of the writer goes in a cluster of one place.
    fn place(
        servers: &Servers,
        now: u64,
        writer: u64,
        without: &[u64],
    ) -> Result<Vec<NodeId>, NoPlace> {
        let without = nodes(without).into_iter().collect();
        servers.place(now, NodeId(writer), 2, &without, &Locations::default())
    }

    #[test]
    fn the_writer_comes_first_and_then_the_emptiest() {
        let servers = servers(&[2 * GIB, 8 * GIB, 12 * GIB, 16 * GIB]);
        assert_eq!(place(&servers, 2, 2, &[]), Ok(nodes(&[2, 4, 3])));
        assert_eq!(place(&servers, 2, 1, &[]), Ok(nodes(&[4, 3, 2])), "its own disk is overfull");
        assert_eq!(place(&servers, 2, 1, &[2]), Ok(nodes(&[1, 4, 3])), "and needed");
        assert_eq!(place(&servers, 2, 9, &[]), Ok(nodes(&[4, 3, 2])));
    }

    #[test]
    fn a_node_without_a_disk_does_not_make_the_cluster_short_of_space() {
        let mut servers = servers(&[8 * GIB, 8 * GIB]);
        servers.heard(NodeId(2), 2, (0, 0, 0));
        assert_eq!(servers.diskless(2), BTreeSet::from([NodeId(2)]));
        assert!(!servers.are_short_of_space(2));
        servers.heard(NodeId(2), 3, (0, GIB, 16));
        assert!(servers.are_short_of_space(3));
    }

    #[test]
    fn replicas_are_kept_in_zones_and_racks_of_their_own() {
        let servers = servers(&[2 * GIB, 4 * GIB, 8 * GIB, 16 * GIB, 32 * GIB]);
        let place = |writer, places| {
            servers.place(2, NodeId(writer), 2, &BTreeSet::new(), &Locations::of(places))
        };
        assert_eq!(place(5, &["a", "a", "b", "c", "c"]), Ok(nodes(&[5, 3, 2])));
        assert_eq!(place(5, &["a/1", "a/2", "a/2", "b", "b"]), Ok(nodes(&[5, 3, 1])));
        assert_eq!(place(5, &["a", "b", "b", "b", "b"]), Ok(nodes(&[5, 1, 4])), "two zones");
    }

    #[test]
    fn dead_suspect_and_full_servers_get_no_chunks() {
        let mut servers = servers(&[GIB, GIB, 100 << 20]);
        assert_eq!(place(&servers, 2, 3, &[]).map(sorted), Ok(nodes(&[1, 2])));
        servers.suspect(NodeId(2));
        let too_few = NoPlace::TooFew { alive: 1, needed: 2 };
        servers.heard(NodeId(3), 1 + DEAD_AFTER_MS, (8 * GIB, 0, 0));
        assert_eq!(place(&servers, 1 + DEAD_AFTER_MS, 3, &[]), Err(too_few));
        servers.heard(NodeId(3), 1, (0, 0, 0));
        servers.heard(NodeId(2), 1, (0, 0, 0));
        let full = NoPlace::NoSpace { full: nodes(&[2, 3]) };
        assert_eq!(place(&servers, 2, 3, &[]), Err(full));
        for without_disk in nodes(&[2, 3]) {
            servers.set_disks(without_disk, 0);
            servers.heard(without_disk, 2 + DEAD_AFTER_MS, (0, 0, 0));
        }
        let too_few = NoPlace::TooFew { alive: 0, needed: 2 };
        assert_eq!(place(&servers, 2 + DEAD_AFTER_MS, 3, &[]), Err(too_few));
    }

    #[test]
    fn a_slow_server_gets_a_chunk_only_if_that_would_survive_less_without_it() {
        let mut servers = servers(&[GIB; 4]);
        servers.opened(1, ChunkId(1), &nodes(&[1, 2, 3]), 0);
        servers.set_slowness(NodeId(1), 2, Slowness { writes: true, ..Slowness::default() });
        assert!(servers.has_slowed_down(ChunkId(1)));
        assert_eq!(place(&servers, 2, 1, &[]).map(sorted), Ok(nodes(&[2, 3, 4])));
        assert_eq!(place(&servers, 2, 1, &[4]).map(sorted), Ok(nodes(&[1, 2, 3])));
        let zones = Locations::of(&["a", "b", "c", "c"]);
        let apart = servers.place(2, NodeId(4), 2, &BTreeSet::new(), &zones);
        assert_eq!(apart.map(sorted), Ok(nodes(&[1, 2, 4])));
        servers.opened(2 + DEAD_AFTER_MS, ChunkId(2), &nodes(&[1, 2, 4]), 0);
        assert!(!servers.has_slowed_down(ChunkId(2)));
    }

    #[test]
    fn a_server_without_disks_is_told_from_a_full_one() {
        let mut servers = servers(&[GIB, GIB]);
        servers.heard(NodeId(1), 9, (0, 0, 0));
        servers.heard(NodeId(2), 9, (0, GIB, 16));
        assert_eq!(servers.diskless(9), [NodeId(1)].into());
        assert_eq!(servers.had_disk_ms(NodeId(1)), 1);
    }

    #[test]
    fn a_full_server_takes_smaller_files_while_a_chunk_fits() {
        let servers = servers(&[GIB / 4, GIB, CODING_FREE_BYTES_MIN, RESERVED_BYTES]);
        assert_eq!(servers.candidates(1, &BTreeSet::new()), nodes(&[2]));
        assert_eq!(servers.candidates_to_shrink(1, &BTreeSet::new()), nodes(&[2, 4, 1]));
    }

    #[test]
    fn leaving_servers_get_no_chunks() {
        let servers = servers(&[GIB, GIB, GIB]);
        assert_eq!(place(&servers, 2, 1, &[1]).map(sorted), Ok(nodes(&[2, 3])));
        let too_few = NoPlace::TooFew { alive: 1, needed: 2 };
        assert_eq!(place(&servers, 2, 1, &[1, 2]), Err(too_few));
    }

    #[test]
    fn a_member_that_was_never_heard_of_counts_as_dead() {
        let expected = [NodeId(1), NodeId(3)].into();
        let usage = servers(&[GIB, GIB]).usage(&expected, 2);
        let alive: Vec<_> = usage.into_iter().map(|server| (server.node.0, server.alive)).collect();
        assert_eq!(alive, vec![(1, true), (2, true), (3, false)]);
    }

    #[test]
    fn chunks_count_against_their_nodes_while_they_are_allocated_or_written() {
        let mut servers = servers(&[12 * GIB, 11 * GIB, 10 * GIB, 9 * GIB, 8 * GIB]);
        let (first, others) = (Ok(nodes(&[1, 2, 3])), Ok(nodes(&[3, 4, 5])));
        servers.reserve(&nodes(&[1, 2]));
        assert_eq!(place(&servers, 2, 9, &[]), others);
        servers.release(&nodes(&[1, 2]));
        assert_eq!(place(&servers, 2, 9, &[]), first);
        let idle = IDLE_AFTER_MS;
        for (now, end, expected) in [(0, 7, &others), (idle, 7, &first), (idle, 8, &others)] {
            servers.opened(now, ChunkId(1), &nodes(&[1, 2]), end);
            assert_eq!(place(&servers, 2, 9, &[]), *expected);
        }
        servers.closed(ChunkId(1));
        assert_eq!(place(&servers, 2, 9, &[]), first);
    }
}
