//! A real file system of two nodes in this process. The first holds the namespace, and the second has no replica.

use std::sync::Arc;
use std::time::Duration;

use onefold_cipher::Vault;
use onefold_files::{FilesConfig, FilesNode, Namespace, VersionedFiles};
use onefold_log::{Log, LogOptions};
use onefold_replica::{Formation, GroupSpec, Host, HostConfig, RoutedGroup};
use onefold_table::MemoryTable;
use onefold_transport::{Identity, IdentityCell, Limits, Peers, Router, Server};
use onefold_types::{ClusterId, GroupId, LEVEL, NodeId};
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

const CLUSTER: ClusterId = ClusterId(1);
const HOLDER: NodeId = NodeId(1);
const RELAY: NodeId = NodeId(2);

/// Far more than an election takes.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Both nodes, which end with it.
pub(crate) struct Nodes {
    relay: Node,
    _holder: Node,
}

struct Node {
    _port: JoinSet<()>,
    files: FilesNode,
    namespace: RoutedGroup,
    _host: Host,
    _folder: TempDir,
}

impl Nodes {
    /// Returns when the second node has found the leader.
    pub(crate) async fn start() -> Self {
        let holder_port = Server::bind("127.0.0.1:0").await.unwrap();
        let relay_port = Server::bind("127.0.0.1:0").await.unwrap();
        let addresses = [
            (HOLDER, holder_port.local_address().to_string()),
            (RELAY, relay_port.local_address().to_string()),
        ];
        let founders = Formation::Founders([HOLDER].into());
        let holder = Node::start(HOLDER, founders, holder_port, &addresses).await;
        let relay = Node::start(RELAY, Formation::Joining, relay_port, &addresses).await;

        let mut leadership = relay.namespace.leadership();
        let found = leadership.wait_for(|leadership| leadership.leader == Some(HOLDER));
        timeout(TIMEOUT, found).await.expect("the leader is found").unwrap();
        assert!(!relay.namespace.is_local(), "the second node has a replica");
        Self { relay, _holder: holder }
    }

    /// The file system as the gateway of the second node has it.
    pub(crate) fn for_gateway(&self) -> Arc<dyn VersionedFiles> {
        self.relay.files.files().for_gateway()
    }

    /// The file system as all else on that node has it.
    pub(crate) fn files(&self) -> Arc<dyn VersionedFiles> {
        Arc::new(self.relay.files.files())
    }
}

impl Node {
    async fn start(
        node: NodeId,
        formation: Formation,
        server: Server,
        addresses: &[(NodeId, String)],
    ) -> Self {
        let identity = Arc::new(IdentityCell::new(Identity::node(CLUSTER, node)));
        let peers = Peers::new(identity.clone(), Limits::default());
        for (other, address) in addresses {
            peers.set_address(*other, address.clone());
        }

        let folder = tempfile::tempdir().unwrap();
        let options = LogOptions { segment_bytes: 1 << 20, ..LogOptions::default() };
        let (log, recovered) = Log::open(&folder.path().join("log"), options).unwrap();
        let groups = vec![GroupSpec::new(GroupId::NAMESPACE, formation, Box::new(Namespace))];
        let table = Arc::new(MemoryTable::new());
        let host = Host::start(HostConfig::new(node), log, recovered, table, peers.clone(), groups);
        let host = host.unwrap();
        let namespace = RoutedGroup::new(host.group(GroupId::NAMESPACE).unwrap());

        let config = FilesConfig::new(node, CLUSTER, folder.path().join("chunks"));
        let (_, level) = watch::channel(Some(LEVEL));
        let files = FilesNode::start_in(Vault::default(), level, config, namespace.clone(), peers);
        let files = files.await.unwrap();
        files.set_members([HOLDER, RELAY].into());

        let mut router = Router::default();
        host.register(&mut router);
        RoutedGroup::register(&[&namespace], &mut router);
        files.register(&mut router);
        let mut port = JoinSet::new();
        port.spawn(server.serve(identity, router, CancellationToken::new()));
        Self { _port: port, files, namespace, _host: host, _folder: folder }
    }
}
