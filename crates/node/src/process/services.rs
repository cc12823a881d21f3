//! What services need of the other parts of a node.

use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{CreateKeyspace, FindKeyspace, History, KeyspaceLimits, NewKeyspace};
use onefold_files::FilesNode;
use onefold_kv::{Kv, LocalKv, RemoteKv};
use onefold_replica::Host;
use onefold_services::front::{self, Front};
use onefold_services::{Journals, Listening, ServicesNode};
use onefold_transport::{CallError, Peers, RemoteCode};
use onefold_types::{GroupId, NodeId, address};
use tokio_util::sync::CancellationToken;

use crate::config::NodeConfig;
use crate::joining::Joined;
use crate::node::Node;
use crate::process::listening::client_address;

/// The keyspace that holds the durable logs of services.
const LOGS: &str = "onefold-services";

/// How long its making may take.
const CREATE_TIMEOUT: Duration = Duration::from_secs(30);

/// Revisions of it that are kept: what a log gave up is of no use.
const LOGS_REVISIONS: u64 = 1;

/// Starts what this node runs for services, if it has what runs their modules.
pub(crate) fn start(
    config: &NodeConfig,
    host: &Host,
    Joined { peers, folder, .. }: &Joined,
    system: &LocalKv,
    kv: &LocalKv,
    files: &FilesNode,
) -> Option<ServicesNode> {
    let group = host.group(GroupId::SYSTEM)?;
    let node = group.status().node;
    Some(ServicesNode::start(onefold_services::Parts {
        node,
        peers: peers.clone(),
        system: Arc::new(system.clone()),
        kv: Arc::new(kv.clone()),
        files: Arc::new(files.files()),
        engine: config.engine.clone()?,
        lives: host.lives(),
        leads: Box::new(move || group.is_leader()),
        journals: journals(peers.clone(), node),
        folder: folder.part("services"),
        vault: folder.vault().clone(),
    }))
}

/// Finds the keyspace for durable logs, and makes it when the first service needs it.
fn journals(peers: Peers, node: NodeId) -> Journals {
    Box::new(move || {
        let peers = peers.clone();
        Box::pin(async move {
            let missing = |error: CallError| {
                format!("the keyspace for the logs of durable services cannot be had: {error}")
            };
            let address = peers.address(node).ok_or("this node does not know its own address")?;
            let name = LOGS.to_owned();
            let find = || peers.ask::<FindKeyspace>(node, &name, CREATE_TIMEOUT);
            let group = match find().await {
                Err(CallError::Remote(error)) if error.code == RemoteCode::NotFound => {
                    let history = Some(History::Revisions(LOGS_REVISIONS));
                    let limits = KeyspaceLimits { quota_bytes: Some(0), history };
                    let new = NewKeyspace { name: name.clone(), port: None, limits };
                    let call = peers.ask::<CreateKeyspace>(node, &new, CREATE_TIMEOUT);
                    match call.await {
                        Err(CallError::Remote(error))
                            if error.code != RemoteCode::AlreadyExists =>
                        {
                            return Err(missing(CallError::Remote(error)));
                        }
                        _ => find().await.map_err(missing)?,
                    }
                }
                found => found.map_err(missing)?,
            };
            Ok(Arc::new(RemoteKv::new(peers, group, vec![address])) as Arc<dyn Kv>)
        })
    })
}

/// Serves the clients of all services for as long as clients are served.
pub(super) async fn serve(node: &Node, services: &ServicesNode, until: CancellationToken) {
    let (config, connections_max) = (&node.config, node.open_files.services);
    let listening = Listening {
        host: address::host(&config.etcd_listen).to_owned(),
        advertised: address::host(&client_address(&config.advertise, &config.etcd_listen))
            .to_owned(),
        offset: config.keyspace_port_offset,
        acceptor: node.security.ports.https.clone(),
    };
    let limits = front::Limits { connections_max, ..front::Limits::default() };
    services.serve(listening, Front::new(limits), until).await;
}
