//! Which addresses and ports are the cluster's own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use futures::future::join_all;
use onefold_transport::Peers;
use onefold_types::NodeId;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::timeout;

use crate::methods::GetPortOffset;

/// How long what is known of a node is used.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// How long DNS or a node may take to answer. Without an answer, what was known stays.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Default)]
struct NodeAddresses {
    addresses: BTreeSet<IpAddr>,
    /// What the node adds to the port of a service.
    port_offset: Option<u16>,
    addresses_read_at: Option<Instant>,
    offset_read_at: Option<Instant>,
}

/// The addresses of the nodes, resolved when a call needs them.
pub(super) struct ClusterAddresses {
    peers: Peers,
    nodes: Mutex<BTreeMap<NodeId, NodeAddresses>>,
}

impl ClusterAddresses {
    pub(super) fn new(peers: Peers) -> Self {
        Self { peers, nodes: Mutex::default() }
    }

    /// Whether an address is one that a node advertises, or any of this machine.
    pub(super) async fn contains(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        if is_local(address) {
            return true;
        }
        self.current().await.values().any(|node| node.addresses.contains(&address))
    }

    /// Whether some node serves the service with this port at an address.
    pub(super) async fn serves(&self, address: SocketAddr, service_port: u16) -> bool {
        let Some(offset) = address.port().checked_sub(service_port) else { return false };
        let host = address.ip().to_canonical();
        let is_this_machine = is_local(host);
        let is_host = |known: &IpAddr| *known == host || (is_this_machine && is_local(*known));
        let mut nodes = self.current().await;
        let mut asking = Vec::new();
        for (id, node) in nodes.iter_mut() {
            if node.addresses.iter().any(is_host) {
                asking.push(self.port_offset(*id, node));
            }
        }
        join_all(asking).await.contains(&Some(offset))
    }

    async fn port_offset(&self, id: NodeId, node: &mut NodeAddresses) -> Option<u16> {
        if is_due(node.offset_read_at) {
            let answer = self.peers.ask::<GetPortOffset>(id, &(), REFRESH_TIMEOUT).await;
            node.port_offset = answer.ok().or(node.port_offset);
            node.offset_read_at = Some(Instant::now());
        }
        node.port_offset
    }

    async fn current(&self) -> MutexGuard<'_, BTreeMap<NodeId, NodeAddresses>> {
        let advertised = self.peers.addresses();
        let mut nodes = self.nodes.lock().await;
        nodes.retain(|id, _| advertised.contains_key(id));
        for id in advertised.keys() {
            nodes.entry(*id).or_default();
        }
        let mut resolving = Vec::new();
        for (id, node) in nodes.iter_mut() {
            if is_due(node.addresses_read_at) {
                resolving.push(resolve(&advertised[id], node));
            }
        }
        join_all(resolving).await;
        nodes
    }
}

fn is_due(read_at: Option<Instant>) -> bool {
    read_at.is_none_or(|at| at.elapsed() >= REFRESH_INTERVAL)
}

async fn resolve(advertised: &str, node: &mut NodeAddresses) {
    if let Ok(Ok(found)) = timeout(REFRESH_TIMEOUT, tokio::net::lookup_host(advertised)).await {
        node.addresses = found.map(|address| address.ip().to_canonical()).collect();
    }
    node.addresses_read_at = Some(Instant::now());
}

/// Whether this machine has an address. Connecting a UDP socket sends nothing: it only has the kernel choose a
/// source address, which for one of its own is that same address.
fn is_local(address: IpAddr) -> bool {
    if address.is_loopback() {
        return true;
    }
    let any: IpAddr =
        if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let source = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect((address, 1))?;
        socket.local_addr()
    });
    source.is_ok_and(|source| source.ip() == address)
}
