//! What the election hands to each term.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use onefold_authz::Authorizer;
use onefold_files::FileSystem;
use onefold_transport::Peers;
use onefold_types::NodeId;

use super::store::Store;
use crate::attempt::Timeline;
use crate::timing::Timing;

/// What a coordinator works with.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) node: NodeId,
    pub(crate) store: Store,
    pub(crate) files: Arc<dyn FileSystem>,
    pub(crate) peers: Peers,
    /// Attempts that this node's worker can make at once.
    pub(crate) slots: u32,
    /// While it is set, this node does not stand for election.
    pub(crate) is_cordoned: Arc<AtomicBool>,
    pub(crate) timing: Timing,
    /// None on a plain cluster.
    pub(crate) authorizer: Option<Arc<dyn Authorizer>>,
    pub(crate) timeline: Timeline,
}
