//! Which services concern this node, so that its periodic work does not grow with the others.

use std::collections::BTreeSet;
use std::sync::Arc;

use onefold_types::NodeId;

use crate::catalog::{Known, Services};

/// What is derived from one state of the catalog.
#[derive(Default)]
pub(super) struct Roster {
    pub(super) services: Arc<Services>,
    /// The services whose views name this node.
    pub(super) own: Vec<Known>,
    /// The nodes that any view names.
    pub(super) members: BTreeSet<NodeId>,
}

impl Roster {
    pub(super) fn new(node: NodeId, services: Arc<Services>) -> Self {
        let own = services.values().filter(|known| known.view.names(node)).cloned().collect();
        let members = services.values().flat_map(|known| known.view.members()).collect();
        Self { services, own, members }
    }
}
