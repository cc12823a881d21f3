//! Connects the etcd gateway to the keyspaces of a node.

use std::sync::Arc;

use onefold_etcd::{Capacity, Keyspace, Options, ServeError};
use onefold_kv::{Keyspaces, RoutedKv};
use onefold_membership::placement::Placement;
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_tls::Listener;
use onefold_types::GroupId;
use tokio_util::sync::CancellationToken;

use crate::control::Control;
use crate::reports::Reports;
use crate::served::ServedKeyspaces;
use crate::view::{KeyspaceView, NodeStatistics};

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
    /// Where each keyspace is served from.
    pub stores: Keyspaces,
    /// What other nodes say of the keyspaces that are served through them.
    pub reports: Reports,
}

impl EtcdFrontend {
    /// Serves the default keyspace until `until` is cancelled. Its port leads to the other keyspaces too.
    ///
    /// # Errors
    /// When the port fails.
    pub async fn serve_default(
        &self,
        listener: Listener,
        until: CancellationToken,
    ) -> Result<(), ServeError> {
        let own = self.keyspace(DEFAULT_NAME, GroupId::KV, until.clone());
        onefold_etcd::serve_keyspace(listener, own, Arc::new(self.served.clone()), until).await
    }

    /// A keyspace as etcd clients are served it, until it is closed or `until` is cancelled.
    pub(crate) fn keyspace(
        &self,
        name: &str,
        id: GroupId,
        until: CancellationToken,
    ) -> Arc<Keyspace> {
        let member = &self.placement.member;
        let (peers, level) = (member.peers.clone(), member.level.clone());
        let kv = Arc::new(RoutedKv::batching(&self.stores, id, peers, move |feature| {
            level.has(feature)
        }));
        let (placement, statistics) = (self.placement.clone(), self.statistics.clone());
        let control = Arc::new(Control { placement: placement.clone(), group: id });
        let (stores, reports) = (self.stores.clone(), self.reports.clone());
        let view = Arc::new(KeyspaceView { placement, statistics, id, stores, reports });
        let bounds = ((self.options)(name), self.capacity.clone());
        Arc::new(Keyspace::new(name.to_owned(), kv, view, control, bounds, until))
    }
}
