//! A real keyspace in this process, for tests of the store and of what stands on it.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use onefold_log::{Log, LogOptions};
use onefold_replica::{Formation, GroupSpec, Host, HostConfig};
use onefold_table::MemoryTable;
use onefold_transport::{Identity, IdentityCell, Limits, Peers, Router, Server};
use onefold_types::{ClusterId, GroupId, NodeId};
use onefold_worker::boxed;
use tokio::task::JoinSet;

use crate::{Feed, Keyspaces, KvOptions, KvStore, LocalKv, RoutedKv, register};

/// A replica of [`GroupId::KV`] with its table in memory: a restart applies the whole log again.
pub struct Replica {
    /// What runs it.
    pub host: Host,
    /// The keyspace.
    pub kv: LocalKv,
}

impl Replica {
    /// Starts one of the founders, with its log in `folder`. Panics if that cannot be used.
    pub fn start(
        folder: &Path,
        node: NodeId,
        founders: BTreeSet<NodeId>,
        peers: Peers,
        options: KvOptions,
    ) -> Self {
        let small = LogOptions { segment_bytes: 1 << 20, ..LogOptions::default() };
        let (log, recovered) = Log::open(folder, small).expect("a good log");
        let feed = Feed::default();
        let store = Box::new(KvStore::new(feed.clone()));
        let groups = vec![GroupSpec::new(GroupId::KV, Formation::Founders(founders), store)];
        let table = Arc::new(MemoryTable::new());
        let host = Host::start(HostConfig::new(node), log, recovered, table, peers.clone(), groups);
        let host = host.expect("a good folder");
        let group = host.group(GroupId::KV).expect("it was just given");
        Self { host, kv: LocalKv::start(group, feed, peers, options) }
    }

    /// The only replica of its group, once it leads.
    pub async fn alone(folder: &Path) -> Self {
        let node = NodeId(1);
        let identity = Arc::new(IdentityCell::new(Identity::node(ClusterId(1), node)));
        let peers = Peers::new(identity, Limits::default());
        let replica = Self::start(folder, node, [node].into(), peers, KvOptions::default());
        let group = replica.host.group(GroupId::KV).expect("it was just given");
        group.leadership().wait_for(|leadership| leadership.is_self).await.expect("the host runs");
        replica
    }
}

/// Whether the clients of tests talk to a node without a replica: `ONEFOLD_TEST_THROUGH=relay`. Panics on a value
/// that means nothing, since the run would pass without having looked.
pub fn is_through_relay() -> bool {
    let through = std::env::var("ONEFOLD_TEST_THROUGH").unwrap_or_default();
    match through.as_str() {
        "" | "holder" => false,
        "relay" => true,
        other => panic!("ONEFOLD_TEST_THROUGH is `holder` or `relay`, not `{other}`"),
    }
}

/// A node without a replica that serves the keyspace of a [`Replica::alone`], over a loopback connection.
pub struct RelayNode {
    /// The keyspace, as the node serves it to its clients.
    pub kv: RoutedKv,
    /// The node's connections.
    pub peers: Peers,
    _keyspaces: Keyspaces,
    /// The holder's peer port.
    _server: JoinSet<()>,
}

impl RelayNode {
    /// Opens a peer port for the replica, and starts a node that asks there. Panics if no port is free.
    pub async fn start(replica: &Replica) -> Self {
        let identity = |node| Arc::new(IdentityCell::new(Identity::node(ClusterId(1), node)));
        let holder = NodeId(1);
        let held = Keyspaces::default();
        held.set_local(replica.kv.clone());
        let mut router = Router::default();
        register(&held, &Peers::new(identity(holder), Limits::default()), &mut router);
        let port = Server::bind("127.0.0.1:0").await.expect("a free port");

        let peers = Peers::new(identity(NodeId(2)), Limits::default());
        peers.set_address(holder, port.local_address().to_string());
        let mut server = JoinSet::new();
        server.spawn(boxed(port.serve(identity(holder), router, Default::default())));
        let keyspaces = Keyspaces::default();
        keyspaces.set_remote(GroupId::KV, vec![holder]);
        let kv = RoutedKv::batching(&keyspaces, GroupId::KV, peers.clone(), |_| true);
        Self { kv, peers, _keyspaces: keyspaces, _server: server }
    }
}
