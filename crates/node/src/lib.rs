//! One node: every role of Onefold in one process.
//!
//! ```text
//! etcd gateway   s3 gateway   http          sockets that clients know
//! kv   files   mapreduce   services   admin  the systems
//! host ── log, table                        consensus and storage
//! transport                                 the peer port
//! ```
//!
//! `node` has the parts, and each folder is one job that is done with them:
//!
//! | folder | job |
//! | --- | --- |
//! | `process` | putting the parts together, and taking them apart in the right order |
//! | `joining` | becoming a node of a cluster |
//! | `security` | wiring `onefold-security` to the other parts |
//! | `registry` | who is in the cluster |
//! | `placement` | who is where: the members and the leader of each group |
//! | `following` | learning both, and doing this node's part of it |
//! | `upgrade` | using new forms only once every node knows them |
//! | `image` | giving all data at one moment, and taking that of another cluster |
//! | `backups` | making backups by the cluster's schedule |
//! | [`recovery`] | going on when a majority of the nodes is lost; reading the folders of stopped nodes |
//! | `standby` | following another cluster, and being followed |
//! | [`folder`] | whose the data folder is, and mending it |
//! | `admin`, `etcd` | what operators and etcd clients see of all that |
//!
//! The decisions of registry and placement are pure, in `onefold-node-core`. This room must never decide
//! who votes: the groups do.

mod admin;
mod backups;
mod config;
mod etcd;
pub mod folder;
mod following;
mod image;
mod joining;
mod node;
mod placement;
mod process;
pub mod recovery;
mod registry;
mod security;
mod standby;
mod upgrade;

/// Directives for the process's log filter: a library below the S3 gateway logs every request that a
/// client gets wrong as an error of its own, and the one below the table each of its larger merges.
pub const QUIET_DIRECTIVES: [&str; 2] =
    [onefold_s3::TRACING_DIRECTIVE, onefold_table::TRACING_DIRECTIVE];

pub use onefold_etcd::Options as EtcdOptions;

pub use admin::doctor::dossier::RecentLog;
pub use admin::doctor::machine::disk_of;
pub use config::{NodeConfig, NodeError, NodeEvent};
pub use folder::key::{LockError, MasterKeys};
pub use folder::mending::{Repair, RepairOptions, repair, repair_as};
pub use joining::formation;
pub use onefold_security::{Encryption, SecurityConfig, SecurityError};
pub use process::listening::client_address;
pub use process::run;
pub use process::stop::STOP_TIME_MAX;
pub use security::connector_of_encrypted_folder;
