//! The handles that all parts of this crate share on one node.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use onefold_authz::Authorizer;
use onefold_files::LocalFiles;
use onefold_kv::Kv;
use onefold_pair::process::Setup;
use onefold_transport::Peers;
use onefold_types::service_options::ServiceOptions;
use onefold_types::{Feature, NodeId, Timestamp};
use tokio::runtime::Handle;

use crate::modules::ModuleStore;
use crate::outgoing::Outgoing;
use crate::store::Store;

/// What members of pairs work with.
pub(crate) struct Context {
    pub(crate) node: NodeId,
    pub(crate) peers: Peers,
    /// The view of each service, in the system keyspace.
    pub(crate) store: Store,
    /// The users' own keyspace.
    pub(crate) kv: Arc<dyn Kv>,
    pub(crate) files: Arc<LocalFiles>,
    /// The same with the right to remove modules and snapshots, which the orders of programs must not have.
    pub(crate) own_files: LocalFiles,
    /// None on a plain cluster.
    pub(crate) authorizer: Option<Arc<dyn Authorizer>>,
    pub(crate) modules: Arc<ModuleStore>,
    pub(crate) outgoing: Arc<Outgoing>,
    pub(crate) runtime: Handle,
    pub(crate) started: Instant,
    /// See [`ServicesNode::fence`](crate::ServicesNode::fence).
    pub(crate) is_fenced: AtomicBool,
    pub(crate) time: Box<dyn Fn() -> Timestamp + Send + Sync>,
}

impl Context {
    /// Whether the cluster has a feature; nothing while this node cannot find that out.
    pub(crate) async fn has(&self, feature: Feature) -> Option<bool> {
        self.files.groups().confirm(feature).await.ok()
    }

    /// What a process with these options gets beside its launch, if the cluster's level allows it.
    pub(crate) async fn setup(&self, options: &ServiceOptions) -> Result<Option<Setup>, String> {
        let has_feature = self.has(Feature::WebServices).await;
        let has_feature = has_feature.ok_or("the cluster's format level is not known yet")?;
        Ok(has_feature.then_some(Setup { files: options.files }))
    }

    /// Whether the cluster has [`Feature::WebServices`], as far as this node has heard.
    pub(crate) fn has_web_services(&self) -> bool {
        self.files.groups().has(Feature::WebServices)
    }

    /// Milliseconds on a clock that never goes back: what the cores are stepped with.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Milliseconds since the Unix epoch, by the cluster's time: what programs see.
    pub(crate) fn wall_ms(&self) -> u64 {
        (self.time)().get()
    }
}
