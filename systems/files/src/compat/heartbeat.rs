//! The heartbeat of the releases up to 0.3.0. This node sends it to their leaders, and takes it from their nodes.

use bytes::Bytes;
use onefold_files_chunkserver::{
    Heartbeat, HeartbeatAnswer, ReplicaReport, ReportPage, Reporter, Served,
};
use onefold_transport::{CallError, Class, Peers, RemoteError, Router, methods};
use onefold_types::{ChunkId, NodeId};
use serde::{Deserialize, Serialize};

use crate::api::Scrub;

methods! {
    /// The answer is the leader's term. The body is the number of the node's disks that take new chunks, in 32 bits
    /// little-endian. Releases before 0.3.0 have one disk, send no body and ignore one.
    144 SendReleasedHeartbeat "files.heartbeat" ReleasedHeartbeat => u64, Peer on Cluster;
}

/// Each field is that of [`Heartbeat`]. Their order is the format.
#[derive(Serialize, Deserialize)]
struct ReleasedHeartbeat {
    node: NodeId,
    term: u64,
    free_bytes: u64,
    used_bytes: u64,
    chunks: u64,
    served: Served,
    scrub: Scrub,
    writing: Vec<ChunkId>,
    damaged: Vec<ReplicaReport>,
    page: Option<ReportPage>,
}

/// The request and its body.
fn to_released(heartbeat: Heartbeat) -> (ReleasedHeartbeat, Bytes) {
    let body = Bytes::copy_from_slice(&heartbeat.writable_disks.to_le_bytes());
    let request = ReleasedHeartbeat {
        node: heartbeat.node,
        term: heartbeat.term,
        free_bytes: heartbeat.free_bytes,
        used_bytes: heartbeat.used_bytes,
        chunks: heartbeat.chunks,
        served: heartbeat.served,
        scrub: heartbeat.scrub,
        writing: heartbeat.writing,
        damaged: heartbeat.damaged,
        page: heartbeat.page,
    };
    (request, body)
}

fn from_released(request: ReleasedHeartbeat, body: &[u8]) -> Heartbeat {
    Heartbeat {
        node: request.node,
        term: request.term,
        free_bytes: request.free_bytes,
        used_bytes: request.used_bytes,
        chunks: request.chunks,
        writable_disks: body.first_chunk().copied().map_or(1, u32::from_le_bytes),
        served: request.served,
        scrub: request.scrub,
        writing: request.writing,
        damaged: request.damaged,
        page: request.page,
        ..Heartbeat::default()
    }
}

pub(crate) async fn send(
    peers: &Peers,
    leader: NodeId,
    heartbeat: Heartbeat,
) -> Result<HeartbeatAnswer, CallError> {
    let (request, body) = to_released(heartbeat);
    let call =
        peers.call::<SendReleasedHeartbeat>(leader, Class::Call, &request, body, Reporter::TIMEOUT);
    let (term, _) = call.await?;
    Ok(HeartbeatAnswer { term, ..HeartbeatAnswer::default() })
}

pub(crate) fn register<F>(router: &mut Router, take: F)
where
    F: Fn(Heartbeat) -> Result<HeartbeatAnswer, RemoteError> + Send + Sync + 'static,
{
    router.node_call::<SendReleasedHeartbeat, _, _>(move |_, request, body| {
        let answer = take(from_released(request, &body));
        std::future::ready(answer.map(|answer| (answer.term, Bytes::new())))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_heartbeat_keeps_its_bytes() {
        let numbers: &[u8] = &[3, 4, 5, 6, 7];
        let served: &[u8] = &[1, 1, 9, 1];
        let scrub: &[u8] = &[0, 1, 0, 0, 0];
        let writing_and_damaged: &[u8] = &[1, 8, 0];
        let page: &[u8] = &[1, 0, 0, 1, 9, 2, 5, 1, 0];
        let head = [numbers, served, scrub, writing_and_damaged, page].concat();
        let read = |body: &[u8]| from_released(postcard::from_bytes(&head).unwrap(), body);
        assert_eq!(read(&[]).writable_disks, 1);

        let heartbeat = read(&[12, 0, 0, 0]);
        assert_eq!(heartbeat.node, NodeId(3));
        assert_eq!([heartbeat.term, heartbeat.free_bytes], [4, 5]);
        assert_eq!([heartbeat.used_bytes, heartbeat.chunks], [6, 7]);
        assert_eq!(heartbeat.writable_disks, 12);
        assert_eq!(heartbeat.writing, [ChunkId(8)]);

        let (request, body) = to_released(heartbeat);
        assert_eq!(postcard::to_allocvec(&request).unwrap(), head);
        assert_eq!(body[..], [12, 0, 0, 0]);
    }
}
