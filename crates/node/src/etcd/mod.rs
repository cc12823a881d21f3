//! What the etcd gateway needs of a node: what it tells clients of the cluster (`view`), what they may
//! have done to it (`control`), and where each keyspace is found ([`served`], [`ports`]).

mod control;
pub(crate) mod ports;
pub(crate) mod served;
mod view;
mod votes;

use std::sync::Arc;

use onefold_etcd::{Keyspace, Options as EtcdOptions};
use onefold_kv::{Kv, LocalKv, RemoteKv};
use onefold_replica::Group;
use onefold_types::GroupId;
use tokio_util::sync::CancellationToken;

use crate::node::Node;

pub(crate) use view::Reports;

/// What a keyspace is served from.
pub(crate) enum Source {
    /// This node's replica.
    Here(Group, LocalKv),
    /// The nodes at these addresses, with what they say of their groups.
    There(GroupId, Vec<String>, Reports),
}

/// A keyspace as etcd clients are served it, until it is closed or `until` is cancelled.
pub(crate) fn keyspace(
    node: &Arc<Node>,
    name: &str,
    source: Source,
    until: CancellationToken,
) -> Arc<Keyspace> {
    let (id, kv, replica, reports): (_, Arc<dyn Kv>, _, _) = match source {
        Source::Here(group, kv) => {
            (group.id(), Arc::new(kv.clone()), Some((group, kv)), Reports::default())
        }
        Source::There(id, addresses, reports) => {
            (id, Arc::new(RemoteKv::new(node.peers.clone(), id, addresses)), None, reports)
        }
    };
    let group = replica.as_ref().map(|(group, _)| group.clone());
    let control = Arc::new(control::Control { node: Arc::clone(node), group });
    let view = Arc::new(view::KeyspaceView { node: Arc::clone(node), id, replica, reports });
    let scratch_dir = node.config.data_dir.clone();
    let bounds = (
        EtcdOptions {
            scratch_dir,
            authorization: node.security.for_etcd(name),
            ..node.config.etcd.clone()
        },
        node.etcd_capacity.clone(),
    );
    Arc::new(Keyspace::new(name.to_owned(), kv, view, control, bounds, until))
}
