//! The master's decisions under the names of release 0.1.0, for the deprecated
//! `onefold_files::core::master`. Nothing else uses this module.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use onefold_files_chunkserver::ReplicaReport;
use onefold_files_layout::ChunkRecord;
use onefold_types::{ChunkId, ChunkVersion, Locations, NodeId};

use super::{plan, seal, servers};

/// Silence after which a chunkserver is taken for dead.
pub const DEAD_AFTER_MS: u64 = servers::DEAD_AFTER_MS;

/// An open chunk is sealed when its writer has not been heard of for this long.
pub const ABANDONED_AFTER_MS: u64 = seal::ABANDONED_AFTER_MS;

/// What a report asks the leader to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// All is well.
    None,
    /// The replica is to be made anew.
    Restore,
    /// The chunk is to be sealed.
    Close,
    /// The replica is to be told where the chunk ends.
    Seal {
        /// Bytes of its data.
        length: u64,
    },
    /// The replica is to be added to the record, once it ends where the chunk does.
    Adopt {
        /// Bytes of its data.
        length: u64,
    },
    /// The replica is to be removed.
    Delete,
}

/// One copy to be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repair {
    /// The chunk.
    pub chunk: ChunkId,
    /// Its version.
    pub version: ChunkVersion,
    /// Bytes of its data.
    pub length: u64,
    /// Who has it.
    pub sources: Vec<NodeId>,
    /// Who gets it.
    pub target: NodeId,
    /// The replica that the copy replaces.
    pub instead_of: Option<NodeId>,
}

/// The nodes that replicas can be on, none of which leaves.
#[derive(Clone, Debug, Default)]
pub struct Nodes(plan::Nodes);

impl Nodes {
    /// These nodes have answered lately, all in one place, and these replicas do not hold all that
    /// they should.
    pub fn new(alive: BTreeSet<NodeId>, damaged: BTreeSet<(ChunkId, NodeId)>) -> Self {
        Self(plan::Nodes { alive, damaged: Arc::new(damaged), ..plan::Nodes::default() })
    }

    /// The replicas that a chunk should have, as far as there are nodes.
    pub fn wanted(&self) -> usize {
        self.0.wanted()
    }
}

/// Compares a replica on `node` with the record of its chunk.
pub fn examine(
    node: NodeId,
    report: &ReplicaReport,
    record: Option<&ChunkRecord>,
    nodes: &Nodes,
) -> Action {
    let Some(record) = record else { return Action::Delete };
    match plan::examine(node, report, record, &nodes.0) {
        plan::Action::None | plan::Action::StandIn => Action::None,
        plan::Action::Restore => Action::Restore,
        plan::Action::Close => Action::Close,
        plan::Action::Seal { length } => Action::Seal { length },
        plan::Action::Adopt { length } => Action::Adopt { length },
        plan::Action::Delete => Action::Delete,
    }
}

/// Good replicas of a chunk.
pub fn good(chunk: ChunkId, record: &ChunkRecord, nodes: &Nodes) -> usize {
    plan::good(chunk, record, &nodes.0)
}

/// Whether a chunk has fewer of them than there are nodes for.
pub fn is_wanting(chunk: ChunkId, record: &ChunkRecord, nodes: &Nodes) -> bool {
    plan::is_under_replicated(chunk, record, &nodes.0)
}

/// Whether the old replica of two can be let go now that there is the new one.
pub fn may_replace(
    chunk: ChunkId,
    record: &ChunkRecord,
    nodes: &Nodes,
    old_and_new: (NodeId, NodeId),
) -> bool {
    plan::may_replace(chunk, record, &nodes.0, old_and_new)
}

/// The copy that a chunk needs, if one can be made; of a damaged replica in its place, unless it is to
/// be `elsewhere`.
pub fn repair(
    chunk: ChunkId,
    record: &ChunkRecord,
    nodes: &Nodes,
    candidates: &[NodeId],
    elsewhere: bool,
) -> Option<Repair> {
    let repair = plan::repair(chunk, record, &nodes.0, candidates, elsewhere)?;
    let plan::Repair { chunk, version, length, sources, target, instead_of } = repair;
    Some(Repair { chunk, version, length, sources, target, instead_of })
}

/// A replica that the chunk does not need any more.
pub fn surplus(chunk: ChunkId, record: &ChunkRecord, nodes: &Nodes) -> Option<NodeId> {
    plan::surplus(chunk, record, &nodes.0)
}

/// How a chunk can be sealed: the length, and the replicas that have it.
pub fn seal(
    record: &ChunkRecord,
    fenced: &[(NodeId, ReplicaReport)],
    silent: usize,
) -> Option<(u64, Vec<NodeId>)> {
    plan::seal(record, fenced, silent)
}

/// Whether a seal may leave out the replicas that did not take part.
pub fn may_finish(
    record: &ChunkRecord,
    survivors: usize,
    silent: usize,
    tried_for_ms: u64,
) -> bool {
    plan::may_finish(record, survivors, silent, tried_for_ms)
}

/// What the leader knows of chunkservers.
#[derive(Debug, Default)]
pub struct Servers(servers::Servers);

impl Servers {
    /// Takes up a heartbeat of a node with so many bytes free.
    pub fn heard(&mut self, node: NodeId, now_ms: u64, free_bytes: u64) {
        self.0.heard(node, now_ms, (free_bytes, 0, 0));
    }

    /// A call to the node failed.
    pub fn suspect(&mut self, node: NodeId) {
        self.0.suspect(node);
    }

    /// Nodes that answered lately.
    pub fn alive(&self, now_ms: u64) -> BTreeSet<NodeId> {
        self.0.alive(now_ms)
    }

    /// The nodes for a new chunk, the primary first, if there are so many.
    pub fn place(&self, now_ms: u64, writer: NodeId, needed: usize) -> Option<Vec<NodeId>> {
        self.0.place(now_ms, writer, needed, &BTreeSet::new(), &Locations::default()).ok()
    }

    /// Nodes where a replica could go, best first.
    pub fn candidates(&self, now_ms: u64, without: &BTreeSet<NodeId>) -> Vec<NodeId> {
        self.0.candidates(now_ms, without)
    }

    /// An open chunk was placed on the nodes.
    pub fn opened(&mut self, chunk: ChunkId, nodes: &[NodeId]) {
        self.0.opened(0, chunk, nodes, 0);
    }

    /// The chunk is not open any more.
    pub fn closed(&mut self, chunk: ChunkId) {
        self.0.closed(chunk);
    }
}
