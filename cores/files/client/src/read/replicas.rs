//! Reading a piece from the replicas of its chunk: the nearest first, and a second one beside it when
//! that takes longer than usual. The first verified answer counts.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use onefold_files_api::limits::PIECE_BYTES_MAX;
use onefold_files_chunkserver::{ChunkError, ReadRequest, around_damage};
use onefold_files_host::Host;
use onefold_types::NodeId;

use super::ChunkReader;
use super::hedge::{HedgePolicy, until_overdue};
use super::latencies::Latencies;
use super::race::{Asked, race};
use super::shared::SharedCells;

/// A node that did not answer, or was slower than another, is asked last for this long.
const AVOIDED_FOR: Duration = Duration::from_secs(5);

/// Reads of more bytes take another time than small ones.
const SMALL_BYTES_MAX: u32 = 64 << 10;

#[derive(Default)]
pub(super) struct State {
    /// Until when nodes are asked last.
    avoided: BTreeMap<NodeId, Duration>,
    /// Until when the fragments of nodes that did not answer are decoded from others.
    pub(super) silent: BTreeMap<NodeId, Duration>,
    pub(super) cells: SharedCells,
    pub(super) latencies: Latencies,
    small: HedgePolicy,
    large: HedgePolicy,
    pub(super) counts: Counts,
}

impl State {
    pub(super) fn hedge(&mut self, request: ReadRequest) -> &mut HedgePolicy {
        if request.length > SMALL_BYTES_MAX { &mut self.large } else { &mut self.small }
    }
}

/// Reads since the process started.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// Pieces read.
    pub reads: u64,
    /// Pieces for which a second replica was asked beside the first.
    pub hedged: u64,
    /// Pieces that it gave first.
    pub hedges_won: u64,
    /// Pieces that were decoded from other fragments than their own.
    pub degraded: u64,
}

impl<H: Host> ChunkReader<H> {
    /// What was read since the process started.
    pub fn counts(&self) -> Counts {
        self.state.lock().counts
    }

    /// Verified bytes from one of the nodes. Where each of them is damaged in another block, from
    /// several.
    pub(super) async fn read_any(
        &self,
        nodes: &[NodeId],
        request: ReadRequest,
    ) -> Result<Bytes, ChunkError> {
        let nodes = self.in_order(nodes, request);
        around_damage(request, |request| self.read_first(&nodes, request)).await
    }

    /// Counts a read, and says how long its first node is waited for.
    pub(super) fn begin_read(&self, request: ReadRequest) -> Duration {
        let mut state = self.state.lock();
        state.counts.reads += 1;
        state.hedge(request).begin()
    }

    /// Ends when so many further requests are to be made beside a read that has no answer yet.
    pub(super) async fn until_hedged(&self, request: ReadRequest, delay: Duration, requests: u32) {
        self.host.sleep(delay).await;
        let is_within_budget = self.state.lock().hedge(request).may_hedge(requests);
        if !is_within_budget {
            self.host.sleep(until_overdue(delay)).await;
        }
        self.state.lock().counts.hedged += 1;
    }

    async fn read_first(
        &self,
        nodes: &[NodeId],
        request: ReadRequest,
    ) -> Result<Bytes, ChunkError> {
        let delay = self.begin_read(request);
        let until_hedged = || self.until_hedged(request, delay, 1);
        let ask = |node| (self.host.now(), self.host.read(node, request));
        let race = race(nodes, until_hedged, ask).await;
        let own = self.host.node();
        let mut problem = ChunkError::NotFound { chunk: request.at.chunk, node: own };
        let mut state = self.state.lock();
        let now = self.host.now();
        let avoid_until = now + AVOIDED_FOR;
        for (place, asked) in race.asked.into_iter().enumerate() {
            let Asked { node, began, problem: found } = asked;
            let Some(error) = found else {
                state.hedge(request).learn(now - began);
                if race.won.as_ref().is_some_and(|(winner, _)| *winner > place) {
                    state.counts.hedges_won += 1;
                    state.avoided.insert(node, avoid_until);
                }
                continue;
            };
            self.host.info(format_args!(
                "a replica did not give what it should have node={node} error={error}"
            ));
            if matches!(error, ChunkError::Unreachable { .. }) {
                state.avoided.insert(node, avoid_until);
            }
            problem = problem.or(error);
        }
        race.won.map(|(_, bytes)| bytes).ok_or(problem)
    }

    /// The nearest first: this node, its rack, its zone; equally near ones in turn, and those that
    /// failed or were slow lately last.
    fn in_order(&self, nodes: &[NodeId], request: ReadRequest) -> Vec<NodeId> {
        let (own, now) = (self.host.node(), self.host.now());
        let mut state = self.state.lock();
        state.avoided.retain(|_, until| *until > now);
        let mut nodes = nodes.to_vec();
        let turn = request.at.chunk.0.wrapping_add(request.offset / PIECE_BYTES_MAX as u64);
        let replicas = nodes.len().max(1) as u64;
        nodes.rotate_left((turn % replicas) as usize);
        let locations = self.host.locations();
        nodes.sort_by_key(|node| {
            let is_avoided = state.avoided.contains_key(node) || self.host.reads_slowly(*node);
            (is_avoided, locations.distance(own, *node))
        });
        nodes
    }
}
