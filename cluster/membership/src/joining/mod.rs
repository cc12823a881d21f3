//! Joining: how a process becomes a node of a cluster, and is known as that node and no other.
//!
//! A fresh data directory founds a cluster or asks to join one ([`formation`]), and a member admits it
//! ([`admission`]). Nodes that have moved [`announce`] their addresses; a process on a copied directory
//! stops ([`duplicate`]). All of them identify a process by a [`probe`].

pub mod admission;
pub mod announce;
pub mod duplicate;
pub mod formation;
pub mod probe;

use std::sync::Arc;

use onefold_data_dir::DataDir;
use onefold_node_core::registry::Formed;
use onefold_tls::{Acceptor, Connector};
use onefold_transport::{
    Identity, IdentityCell, Limits, Peers, Router, Routes, ServeError, Server,
};
use onefold_types::NodeId;
use tokio_util::sync::CancellationToken;

use self::formation::{FormationError, form};
use self::probe::ProbeResponder;

/// How long a node keeps a connection to another that it does not use. Each costs a ping a second, and `status`
/// opens one to every node.
const UNUSED_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(15);

/// How a node reaches other nodes, and is reached by them.
pub struct PeerConfig {
    /// Where it listens.
    pub listen: String,
    /// Where the others reach it.
    pub advertise: String,
    /// The addresses in `--join`.
    pub join: Vec<String>,
    /// Where to dial other nodes instead of their advertised addresses.
    pub routes: Routes,
    /// TLS for outgoing connections.
    pub connector: Option<Connector>,
    /// TLS for incoming connections.
    pub acceptor: Option<Acceptor>,
    /// Most incoming connections at once.
    pub connections_max: usize,
    /// Most bytes of incoming requests in memory, and as many of their responses.
    pub message_bytes_max: usize,
}

/// A member of a cluster before its groups are started.
pub struct Joined {
    /// Its number.
    pub id: NodeId,
    /// Its cluster.
    pub formed: Formed,
    /// Its connections to the other members.
    pub peers: Peers,
    /// Who it is in handshakes, and whom it refuses there.
    pub identity: Arc<IdentityCell>,
    /// What it answers to probes.
    pub responder: ProbeResponder,
}

/// Makes the directory a member of a cluster unless it is one, and this process its node. Calls `on_waiting`
/// before it waits for other nodes.
///
/// # Errors
/// See [`FormationError`].
pub async fn join(
    config: &PeerConfig,
    data_dir: &mut DataDir,
    on_waiting: &(dyn Fn(ProbeResponder) + Sync),
) -> Result<Joined, FormationError> {
    let (identity, peers) = config.transport(data_dir);
    let responder = ProbeResponder::new(data_dir, &config.advertise, &config.join);
    let formed = match data_dir.formed().cloned() {
        Some(formed) => formed,
        None => {
            on_waiting(responder.clone());
            let forming = form(data_dir, &responder, &peers, &identity);
            config.answering_probes(&responder, &identity, forming).await??
        }
    };
    warn_if_alone(config, &formed);
    identity.set(identity_of(data_dir));
    for member in &formed.members {
        peers.set_address(member.id, member.address.clone());
    }
    let id = data_dir.node().expect("a formed directory is a member");
    // The node may have moved, and calls itself before the registry knows that.
    peers.set_address(id, config.advertise.clone());
    Ok(Joined { id, formed, peers, identity, responder })
}

impl PeerConfig {
    /// Opens the peer port.
    ///
    /// # Errors
    /// When its address cannot be bound.
    pub async fn bind(&self) -> Result<Server, ServeError> {
        let limits = Limits {
            connections_max: self.connections_max,
            handler_bytes_max: self.message_bytes_max,
            response_bytes_max: self.message_bytes_max,
            ..Limits::default()
        };
        Server::bind_with(&self.listen, limits).await
    }

    /// Who this process is to others, and its connections to them.
    pub fn transport(&self, data_dir: &DataDir) -> (Arc<IdentityCell>, Peers) {
        let identity = IdentityCell::new(identity_of(data_dir))
            .dialling(self.connector.clone())
            .accepting(self.acceptor.clone());
        let identity = Arc::new(identity);
        let limits = Limits { unused_timeout: UNUSED_TIMEOUT, ..Limits::default() };
        let peers = Peers::with_routes(Arc::clone(&identity), limits, self.routes.clone());
        (identity, peers)
    }

    /// Does `work`; meanwhile the peer port answers only probes.
    ///
    /// # Errors
    /// As [`bind`](Self::bind).
    pub async fn answering_probes<T>(
        &self,
        responder: &ProbeResponder,
        identity: &Arc<IdentityCell>,
        work: impl Future<Output = T>,
    ) -> Result<T, ServeError> {
        let server = self.bind().await?;
        let mut router = Router::default();
        responder.register(&mut router);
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
}

fn identity_of(data_dir: &DataDir) -> Identity {
    Identity { cluster: data_dir.formed().map(|formed| formed.cluster), node: data_dir.node() }
}

/// An operator who gives `--join` to a cluster of one may expect it to join the others.
fn warn_if_alone(config: &PeerConfig, formed: &Formed) {
    let expects_others = config.join.iter().any(|address| *address != config.advertise);
    if let ([alone], true) = (&formed.members[..], expects_others) {
        tracing::warn!(
            "this data directory is node {} of cluster {}, which has no other; --join changes nothing \
             about that: to join another cluster, start on another, empty directory",
            alone.id,
            formed.cluster
        );
    }
}
