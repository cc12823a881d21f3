//! The keyspaces whose clients a node serves, found by their names.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use onefold_etcd::{Directory, Keyspace};
use onefold_types::GroupId;
use parking_lot::RwLock;

/// What is served now. Cheap to clone; clones share what they know.
#[derive(Clone, Default)]
pub(crate) struct ServedKeyspaces {
    by_name: Arc<RwLock<ByName>>,
    is_complete: Arc<AtomicBool>,
}

type ByName = BTreeMap<String, (GroupId, Arc<Keyspace>)>;

impl ServedKeyspaces {
    /// Replaces what is served.
    pub(crate) fn set(&self, served: ByName) {
        *self.by_name.write() = served;
    }

    /// What is served comes from a catalog that this process has read.
    pub(crate) fn complete(&self) {
        self.is_complete.store(true, Ordering::Release);
    }

    /// The groups of the keyspaces.
    pub(crate) fn groups(&self) -> BTreeSet<GroupId> {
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
