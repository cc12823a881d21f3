//! The other nodes' part in a scheduled backup: each reads, compresses and uploads batches of file data.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use onefold_image::server::own_cluster;
use onefold_membership::Membership;
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::NodeId;
use parking_lot::Mutex;

use super::StoredSchedule;
use crate::batch::{BATCH_BYTES, Batch, Packers, ReadBatch};
use crate::piece::{Digest, Piece};

/// How long a node may take for a step.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);

/// A node reads a batch at full speed. Below this rate that would exceed the limit for long, and one node is enough.
const SHARED_BYTES_PER_SECOND_MIN: u64 = 4 * BATCH_BYTES;

methods! {
    /// Has a node read a batch for the target of a schedule.
    444 Read "backup.read_batch" (StoredSchedule, Batch) => Vec<Digest>, Peer on Cluster;
    /// Has it store pieces of the batch that it read last for the caller.
    445 Store "backup.store_batch" Vec<Digest> => Vec<Piece>, Peer on Cluster;
}

/// This node as a packer. It holds one batch at most.
pub(super) struct LocalPacker {
    member: Arc<Membership>,
    batch: Mutex<Option<(NodeId, ReadBatch)>>,
}

impl LocalPacker {
    pub(super) fn new(member: Arc<Membership>) -> Self {
        Self { member, batch: Mutex::default() }
    }

    pub(super) fn register(self: &Arc<Self>, router: &mut Router) {
        router.answer_node(Read, self, async |packer, from, (record, batch)| {
            let (repository, cluster) =
                (record.open().await.map_err(failed)?, own_cluster(&packer.member));
            let read = ReadBatch::read(repository, &batch, |blob| cluster.blob(blob))
                .await
                .map_err(failed)?;
            let digests = read.digests();
            *packer.batch.lock() = Some((from, read));
            Ok(digests)
        });
        router.answer_node(Store, self, async |packer, from, digests| {
            let read = packer.batch.lock().take_if(|(reader, _)| *reader == from);
            let (_, read) = read.ok_or_else(|| failed("it has no batch of this backup"))?;
            read.store(&digests).await.map_err(failed)
        });
    }

    /// Frees what a run has left that ended between two steps.
    pub(super) fn clear(&self) {
        *self.batch.lock() = None;
    }
}

fn failed(reason: impl ToString) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, reason.to_string())
}

/// All members, for the one that runs the schedule.
pub(super) struct Members<'a> {
    member: &'a Membership,
    record: StoredSchedule,
    nodes: Vec<NodeId>,
}

impl<'a> Members<'a> {
    pub(super) fn new(member: &'a Membership, record: StoredSchedule) -> Self {
        let is_slow = (1..SHARED_BYTES_PER_SECOND_MIN).contains(&record.plan.bytes_per_second);
        let mut nodes = if is_slow { Vec::new() } else { member.others() };
        // Last, since it reads the pages and has the index.
        nodes.extend((!nodes.is_empty()).then_some(member.id));
        Self { member, record, nodes }
    }
}

impl Packers for Members<'_> {
    fn count(&self) -> usize {
        self.nodes.len()
    }

    fn read<'a>(
        &'a self,
        packer: usize,
        batch: &'a Batch,
    ) -> BoxFuture<'a, Result<Vec<Digest>, String>> {
        Box::pin(async move {
            let (node, request) = (self.nodes[packer], (self.record.clone(), batch.clone()));
            let asked = self.member.peers.ask::<Read>(node, &request, STEP_TIMEOUT).await;
            asked.map_err(|error| format!("node {node}: {error}"))
        })
    }

    fn store<'a>(
        &'a self,
        packer: usize,
        digests: &'a [Digest],
    ) -> BoxFuture<'a, Result<Vec<Piece>, String>> {
        Box::pin(async move {
            let node = self.nodes[packer];
            let asked = self.member.peers.ask::<Store>(node, &digests.to_vec(), STEP_TIMEOUT).await;
            asked.map_err(|error| format!("node {node}: {error}"))
        })
    }
}
