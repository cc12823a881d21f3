//! Connects the etcd gateway to the keyspaces of a node.

use std::sync::Arc;

use onefold_etcd::{Capacity, Keyspace, Options, ServeError};
use onefold_kv::{Kv, LocalKv, RemoteKv};
use onefold_membership::placement::Placement;
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_replica::Group;
use onefold_tls::Listener;
use onefold_types::GroupId;
use tokio_util::sync::CancellationToken;

use crate::control::Control;
use crate::served::ServedKeyspaces;
use crate::view::{KeyspaceView, NodeStatistics, Reports};

/// What a keyspace is served from.
pub(crate) enum Source {
    /// This node's replica.
    Here(Group, LocalKv),
    /// The nodes at these addresses, with what they say of their groups.
    There(GroupId, Vec<String>, Reports),
}

/// What the etcd gateway needs of a node, for every keyspace.
pub struct EtcdFrontend {
    /// The members, and changes of them.
    pub placement: Arc<Placement>,
    /// What clients are shown of this node.
    pub statistics: Arc<NodeStatistics>,
    /// The gateway's options for the keyspace of this name.
    pub options: Box<dyn Fn(&str) -> Options + Send + Sync>,
    /// The bounds that all keyspaces share.
    pub capacity: Capacity,
    /// The keyspaces beside the default one.
    pub served: ServedKeyspaces,
}

impl EtcdFrontend {
    /// Serves the default keyspace, `kv`, until `until` is cancelled. Its port leads to the other keyspaces too.
    ///
    /// # Errors
    /// When the port fails.
    pub async fn serve_default(
        &self,
        listener: Listener,
        kv: LocalKv,
        until: CancellationToken,
    ) -> Result<(), ServeError> {
        let source = Source::Here(self.placement.member.group(GroupId::KV), kv);
        let own = self.keyspace(DEFAULT_NAME, source, until.clone());
        onefold_etcd::serve_keyspace(listener, own, Arc::new(self.served.clone()), until).await
    }

    /// A keyspace as etcd clients are served it, until it is closed or `until` is cancelled.
    pub(crate) fn keyspace(
        &self,
        name: &str,
        source: Source,
        until: CancellationToken,
    ) -> Arc<Keyspace> {
        let (id, kv, replica, reports): (_, Arc<dyn Kv>, _, _) = match source {
            Source::Here(group, kv) => {
                (group.id(), Arc::new(kv.clone()), Some((group, kv)), Reports::default())
            }
            Source::There(id, addresses, reports) => {
                let peers = self.placement.member.peers.clone();
                (id, Arc::new(RemoteKv::new(peers, id, addresses)), None, reports)
            }
        };
        let group = replica.as_ref().map(|(group, _)| group.clone());
        let (placement, statistics) = (self.placement.clone(), self.statistics.clone());
        let control = Arc::new(Control { placement: placement.clone(), group });
        let view = Arc::new(KeyspaceView { placement, statistics, id, replica, reports });
        let bounds = ((self.options)(name), self.capacity.clone());
        Arc::new(Keyspace::new(name.to_owned(), kv, view, control, bounds, until))
    }
}
