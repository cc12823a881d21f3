//! The keyspaces whose clients a node serves, found by their names.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use onefold_admin::{ClientPort, StatusScope};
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
    pub(crate) fn insert(&self, name: String, group: GroupId, keyspace: Arc<Keyspace>) {
        self.by_name.write().insert(name, (group, keyspace));
    }

    pub(crate) fn remove(&self, name: &str) {
        self.by_name.write().remove(name);
    }

    /// Serves nothing any more. Served keyspaces refer to the node's parts, which refer to this.
    pub fn clear(&self) {
        self.by_name.write().clear();
    }

    pub(crate) fn set_ports(&self, ports: Vec<ClientPort>) {
        *self.ports.write() = ports;
    }

    /// The keyspaces' own ports, open or not, as far as they are in the scope.
    pub fn ports(&self, scope: StatusScope) -> Vec<ClientPort> {
        let is_meant = |port: &&ClientPort| match scope {
            StatusScope::Problems => port.problem.is_some(),
            StatusScope::Keyspace(group) => port.group == group,
            _ => true,
        };
        match scope {
            StatusScope::Replicas => Vec::new(),
            _ => self.ports.read().iter().filter(is_meant).cloned().collect(),
        }
    }

    /// Records that what is served comes from a catalog that this process has read.
    pub(crate) fn complete(&self) {
        self.is_complete.store(true, Ordering::Release);
    }

    /// The groups of the keyspaces, as far as they are in the scope.
    pub fn groups(&self, scope: StatusScope) -> BTreeSet<GroupId> {
        let by_name = self.by_name.read();
        let groups = by_name.values().map(|(group, _)| *group);
        match scope {
            StatusScope::Replicas | StatusScope::Problems => BTreeSet::new(),
            StatusScope::Keyspace(meant) => groups.filter(|group| *group == meant).collect(),
            _ => groups.collect(),
        }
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
