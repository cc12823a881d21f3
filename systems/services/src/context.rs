//! The handles that all parts of this crate share on one node.

use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use onefold_authz::Authorizer;
use onefold_files::FileSystem;
use onefold_kv::Kv;
use onefold_transport::Peers;
use onefold_types::NodeId;
use tokio::runtime::Handle;

use crate::modules::ModuleStore;
use crate::store::Store;

/// What members of pairs work with.
pub(crate) struct Context {
    pub(crate) node: NodeId,
    pub(crate) peers: Peers,
    /// The view of each service, in the system keyspace.
    pub(crate) store: Store,
    /// The users' own keyspace.
    pub(crate) kv: Arc<dyn Kv>,
    pub(crate) files: Arc<dyn FileSystem>,
    /// None on a plain cluster.
    pub(crate) authorizer: Option<Arc<dyn Authorizer>>,
    pub(crate) modules: Arc<ModuleStore>,
    pub(crate) runtime: Handle,
    started: Instant,
}

impl Context {
    pub(crate) fn new(
        node: NodeId,
        peers: Peers,
        store: Store,
        kv: Arc<dyn Kv>,
        files: Arc<dyn FileSystem>,
        authorizer: Option<Arc<dyn Authorizer>>,
        modules: Arc<ModuleStore>,
    ) -> Self {
        let (runtime, started) = (Handle::current(), Instant::now());
        Self { node, peers, store, kv, files, authorizer, modules, runtime, started }
    }

    /// Milliseconds on a clock that never goes back: what the cores are stepped with.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// Milliseconds since the Unix epoch: what programs see.
pub(crate) fn wall_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
