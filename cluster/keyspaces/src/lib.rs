//! The keyspaces on a node: it holds the replicas that the catalog assigns to it, and serves the etcd clients
//! of all keyspaces.
//!
//! ```text
//! reconcile     creates and destroys replicas, and opens and closes ports, as the catalog says
//! routes        whether each keyspace is served from this node's replica, or through other nodes
//! frontend      makes what the etcd gateway serves of one keyspace, from these two:
//!  ├ view       what etcd clients are shown of the cluster
//!  └ control    what they may change in it; `votes` is etcd's strict reconfiguration check
//! ports         the keyspaces' own ports
//! served        what is served now, for the default port and the node's status
//! service_logs  the keyspace in which durable services keep their logs
//! namespace     the other groups of the catalog: those that hold buckets
//! ```
//!
//! Which node holds which keyspace is decided in `onefold-membership`, never here.
//!
//! Internal to Onefold: this crate has no stable API.

mod control;
mod frontend;
mod namespace;
mod ports;
mod reconcile;
mod reports;
mod routes;
mod served;
mod service_logs;
mod view;
mod votes;

pub use frontend::EtcdFrontend;
pub use namespace::follow_namespace_groups;
pub use reconcile::{ReconcileConfig, reconcile};
pub use reports::Reports;
pub use served::ServedKeyspaces;
pub use service_logs::ServiceLogs;
pub use view::NodeStatistics;
