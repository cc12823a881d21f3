//! Joining: how a process becomes a node of a cluster, and is known as that node and no other.
//!
//! A fresh data folder founds a cluster or asks to join one ([`formation`]), and a member lets it in
//! ([`admission`]). Nodes that have moved find each other by [`greeting`]; a process on a copied folder
//! gives way ([`duplicate`]).

pub(crate) mod admission;
pub(crate) mod duplicate;
pub mod formation;
pub(crate) mod greeting;

use std::sync::Arc;

use onefold_node_core::registry::Formed;
use onefold_transport::{Identity, IdentityCell, Limits, Peers, Router};
use onefold_types::NodeId;
use tokio_util::sync::CancellationToken;

use crate::config::{NodeConfig, NodeError};
use crate::folder::Folder;
use crate::joining::formation::{Introduction, form};
use crate::process::life::{Life, Phase};
use crate::process::listening::listen_for_peers;
use crate::process::open_files::OpenFiles;
use onefold_security::Security;

/// A member of a cluster before its parts are opened.
pub(crate) struct Joined {
    pub(crate) id: NodeId,
    pub(crate) folder: Folder,
    pub(crate) formed: Formed,
    pub(crate) peers: Peers,
    pub(crate) identity: Arc<IdentityCell>,
    pub(crate) introduction: Introduction,
    pub(crate) security: Security,
}

/// Makes the folder a member of a cluster unless it is one, and this process its node.
pub(crate) async fn join(
    config: &NodeConfig,
    mut folder: Folder,
    security: Security,
    open_files: OpenFiles,
    life: &Life,
) -> Result<Joined, NodeError> {
    let (identity, peers) = transport(config, &folder, &security);
    let introduction = Introduction::new(&folder, &config.advertise, &config.join);
    let formed = match folder.formed().cloned() {
        Some(formed) => formed,
        None => {
            life.set(Phase::Joining(introduction.clone()));
            let forming = form(&mut folder, &introduction, &peers, &identity);
            answering_probes(config, open_files, &introduction, &identity, forming).await??
        }
    };
    warn_if_alone(config, &formed);
    identity.set(identity_of(&folder));
    for member in &formed.members {
        peers.set_address(member.id, member.address.clone());
    }
    let id = folder.node().expect("a formed folder is a member");
    Ok(Joined { id, folder, formed, peers, identity, introduction, security })
}

/// Who this process is to others, and its connections to them.
pub(crate) fn transport(
    config: &NodeConfig,
    folder: &Folder,
    security: &Security,
) -> (Arc<IdentityCell>, Peers) {
    let identity = IdentityCell::new(identity_of(folder))
        .dialling(security.ports.connector.clone())
        .accepting(security.ports.peer.clone());
    let identity = Arc::new(identity);
    let peers = Peers::with_routes(Arc::clone(&identity), Limits::default(), config.routes.clone());
    (identity, peers)
}

fn identity_of(folder: &Folder) -> Identity {
    Identity { cluster: folder.formed().map(|formed| formed.cluster), node: folder.node() }
}

/// A person who names other nodes may expect more of that than it does.
fn warn_if_alone(config: &NodeConfig, formed: &Formed) {
    let expects_others = config.join.iter().any(|address| *address != config.advertise);
    if let ([alone], true) = (&formed.members[..], expects_others) {
        tracing::warn!(
            "this data folder is node {} of cluster {}, which has no other; --join changes nothing \
             about that: to join another cluster, start on an empty folder",
            alone.id,
            formed.cluster
        );
    }
}

/// Does `work`; meanwhile the peer port only says who this node is.
pub(crate) async fn answering_probes<T>(
    config: &NodeConfig,
    open_files: OpenFiles,
    introduction: &Introduction,
    identity: &Arc<IdentityCell>,
    work: impl Future<Output = T>,
) -> Result<T, NodeError> {
    let server = listen_for_peers(config, open_files).await?;
    let mut router = Router::default();
    introduction.register(&mut router);
    let stop = CancellationToken::new();
    let serving = tokio::spawn(server.serve(Arc::clone(identity), router, stop.clone()));
    let _stop_when_dropped = stop.clone().drop_guard();
    let outcome = work.await;
    stop.cancel();
    if serving.await.is_err() {
        tracing::debug!("the peer port ended early while it only answered probes");
    }
    Ok(outcome)
}
