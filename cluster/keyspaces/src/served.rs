//! The keyspaces whose clients a node serves, found by their names.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use onefold_admin::ClientPort;
use onefold_etcd::{Directory, Keyspace};
use onefold_types::GroupId;
use parking_lot::RwLock;

/// What is served now. Cheap to clone; clones share what they know.
#[derive(Clone, Default)]
pub struct ServedKeyspaces {
    by_name: Arc<RwLock<ByName>>,
    ports: Arc<RwLock<Vec<ClientPort>>>,
    is_complete: Arc<AtomicBool>,
}

type ByName = BTreeMap<String, (GroupId, Arc<Keyspace>)>;

impl ServedKeyspaces {
    /// Replaces what is served.
    pub(crate) fn set(&self, served: ByName) {
        *self.by_name.write() = served;
    }

    /// Serves nothing any more. Served keyspaces refer to the node's parts, which refer to this.
    pub fn clear(&self) {
        self.set(ByName::new());
    }

    pub(crate) fn set_ports(&self, ports: Vec<ClientPort>) {
        *self.ports.write() = ports;
    }

    /// The keyspaces' own ports, open or not.
    pub fn ports(&self) -> Vec<ClientPort> {
        self.ports.read().clone()
    }

    /// Records that what is served comes from a catalog that this process has read.
    pub(crate) fn complete(&self) {
        self.is_complete.store(true, Ordering::Release);
    }

    /// The groups of the keyspaces.
    pub fn groups(&self) -> BTreeSet<GroupId> {
        self.by_name.read().values().map(|(group, _)| *group).collect()
    }
}

impl Directory for ServedKeyspaces {
    fn find(&self, name: &str) -> Option<Arc<Keyspace>> {
        self.by_name.read().get(name).map(|(_, keyspace)| Arc::clone(keyspace))
    }

    fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Acquire)
    }
}
