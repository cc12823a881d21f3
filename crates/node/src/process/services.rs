//! What services need of the other parts of a node.

use std::sync::Arc;

use onefold_files::FilesNode;
use onefold_kv::LocalKv;
use onefold_node_core::catalog::Catalog;
use onefold_replica::Host;
use onefold_services::front::{self, Front};
use onefold_services::{Listening, ServicesNode, SystemLeader};
use onefold_types::{GroupId, address};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::config::NodeConfig;
use crate::joining::Joined;
use crate::node::Node;
use crate::process::listening::client_address;
use crate::process::service_logs::journals;

/// Starts what this node runs for services, if it has what runs their modules.
pub(crate) fn start(
    config: &NodeConfig,
    host: &Host,
    Joined { peers, folder, security, .. }: &Joined,
    system: &LocalKv,
    kv: &LocalKv,
    files: &FilesNode,
    catalog: watch::Receiver<Arc<Catalog>>,
) -> Option<ServicesNode> {
    let group = host.group(GroupId::SYSTEM)?;
    let (node, leadership) = (group.status().node, group.leadership());
    Some(ServicesNode::start(onefold_services::Parts {
        node,
        peers: peers.clone(),
        system: Arc::new(system.clone()),
        kv: Arc::new(kv.clone()),
        files: Arc::new(files.files()),
        authorizer: security.authorizer(system, kv, files),
        engine: config.engine.clone()?,
        lives: host.lives(),
        leader: Box::new(move || match leadership.borrow().leader {
            Some(leader) if leader == node => SystemLeader::This,
            Some(_) => SystemLeader::Other,
            None => SystemLeader::Unknown,
        }),
        journals: journals(node, peers.clone(), catalog, host.lives()),
        folder: folder.part("services"),
        vault: folder.vault().clone(),
    }))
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
