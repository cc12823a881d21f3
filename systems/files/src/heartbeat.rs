//! The call that carries a chunkserver's heartbeat to the root's leader.

use onefold_files_chunkserver::{Heartbeat, HeartbeatAnswer, Reporter};
use onefold_transport::{Peers, RemoteCode, RemoteError, Router, methods};
use onefold_types::NodeId;
use onefold_types::tagged::Tagged;

use crate::api::FilesError;
use crate::compat;

methods! {
    /// Chunkserver to leader, about every second. Nodes up to 0.3.0 do not know the call.
    647 SendHeartbeat "files.tagged_heartbeat" Tagged<Heartbeat> => Tagged<HeartbeatAnswer>, Peer on Cluster;
}

/// Sends a heartbeat to a leader of any release. It is never stored, so its form depends on no level.
pub(crate) async fn send(
    peers: &Peers,
    leader: NodeId,
    heartbeat: Heartbeat,
) -> Result<HeartbeatAnswer, FilesError> {
    let request = Tagged::new(&heartbeat);
    match peers.ask::<SendHeartbeat>(leader, &request, Reporter::TIMEOUT).await {
        Ok(answer) => answer.decode().map_err(unheard),
        Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => {
            compat::heartbeat::send(peers, leader, heartbeat).await.map_err(unheard)
        }
        Err(error) => Err(unheard(error)),
    }
}

/// Has `take` answer the heartbeats of nodes of all releases.
pub(crate) fn register<F>(router: &mut Router, take: F)
where
    F: Fn(Heartbeat) -> Result<HeartbeatAnswer, RemoteError> + Clone + Send + Sync + 'static,
{
    router.answer_node(SendHeartbeat, &take, async |take, _, request| {
        let invalid = |reason: String| RemoteError::new(RemoteCode::Invalid, reason);
        let heartbeat = request.decode().map_err(|error| invalid(error.to_string()))?;
        Ok(Tagged::new(&take(heartbeat)?))
    });
    compat::heartbeat::register(router, take);
}

fn unheard(error: impl std::fmt::Display) -> FilesError {
    FilesError::Unavailable { reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use onefold_files_chunkserver::Slowness;
    use onefold_transport::{Identity, IdentityCell, Limits, Server};
    use onefold_types::{ChunkId, ClusterId};
    use parking_lot::Mutex;

    use super::*;

    const NODE: NodeId = NodeId(1);
    const LEADER: NodeId = NodeId(2);
    const SLOW: Slowness = Slowness { writes: true, reads: false, consensus: false };

    fn identity(node: NodeId) -> Arc<IdentityCell> {
        Arc::new(IdentityCell::new(Identity::node(ClusterId(7), node)))
    }

    async fn peers_of(leader: Router) -> Peers {
        let server = Server::bind("127.0.0.1:0").await.unwrap();
        let peers = Peers::new(identity(NODE), Limits::default());
        peers.set_address(LEADER, server.local_address().to_string());
        tokio::spawn(server.serve(identity(LEADER), leader, Default::default()));
        peers
    }

    #[tokio::test]
    async fn nodes_and_leaders_of_any_release_hear_each_other() {
        let sent = Heartbeat {
            node: NODE,
            term: 4,
            writable_disks: 12,
            slowness: SLOW,
            writing: vec![ChunkId(8)],
            ..Heartbeat::default()
        };
        let answer =
            HeartbeatAnswer { term: 5, slow_nodes: [(NODE, SLOW)].into(), compares_digests: true };
        let heard: Arc<Mutex<Vec<Heartbeat>>> = Arc::default();
        let take = {
            let heard = heard.clone();
            let answer = answer.clone();
            move |heartbeat: Heartbeat| -> Result<HeartbeatAnswer, RemoteError> {
                heard.lock().push(heartbeat);
                Ok(answer.clone())
            }
        };
        let mut newer = Router::default();
        register(&mut newer, take.clone());
        let to_newer = peers_of(newer).await;
        let mut older = Router::default();
        compat::heartbeat::register(&mut older, take);
        let to_older = peers_of(older).await;

        let only_term = HeartbeatAnswer { term: 5, ..HeartbeatAnswer::default() };
        assert_eq!(send(&to_newer, LEADER, sent.clone()).await.unwrap(), answer);
        assert_eq!(send(&to_older, LEADER, sent.clone()).await.unwrap(), only_term);
        let from_older = compat::heartbeat::send(&to_newer, LEADER, sent.clone()).await;
        assert_eq!(from_older.unwrap(), only_term);

        let released = Heartbeat { slowness: Slowness::default(), ..sent.clone() };
        assert_eq!(*heard.lock(), [sent, released.clone(), released]);
    }
}
