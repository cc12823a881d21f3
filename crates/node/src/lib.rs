//! One node: every role of Onefold in one process. This crate only puts the parts together, starts them and
//! stops them; what a part does is in its own crate.
//!
//! | file | job |
//! | --- | --- |
//! | `run` | the life of the process: join, open, serve, stop |
//! | `open` | opening storage, groups and systems, the lowest first |
//! | `parts` | building each further part, the list of them, and the router of the peer port |
//! | `service_calls` | the part of that router which operators' calls on services take |
//! | `client_calls` | when clients' calls on files run |
//! | `start` | starting the ports and the background workers |
//! | `tasks`, `stop` | running those, and graceful shutdown |
//! | `security`, `repair`, `settings`, `client_ports` | what these need of the configuration |
//! | `listening`, `open_files`, `memory` | binding ports; dividing the limit of open files, and the memory |
//!
//! Internal to Onefold: this crate has no stable API.

mod client_calls;
mod client_ports;
mod config;
mod listening;
mod memory;
mod open;
mod open_files;
mod parts;
mod repair;
mod run;
mod runtimes;
mod security;
mod service_calls;
mod settings;
mod start;
mod stop;
mod tasks;

/// Directives for the process's log filter: a library below the S3 gateway logs every request that a
/// client gets wrong as an error of its own, and the one below the table each of its larger merges.
pub const QUIET_DIRECTIVES: [&str; 2] =
    [onefold_s3::TRACING_DIRECTIVE, onefold_table::TRACING_DIRECTIVE];

pub use config::{NodeConfig, NodeError, NodeEvent};
pub use memory::{MEMORY_BYTES_MIN, MemoryBudget};
pub use onefold_etcd::Options as EtcdOptions;
pub use onefold_keyring::{VaultClient, VaultConfig};
pub use onefold_membership::addresses::{client_address, is_loopback};
pub use onefold_monitoring::bundle::RecentLog;
pub use onefold_repair::{Repair, RepairOptions};
pub use onefold_s3::{AccessLog, DeclaredBucket, TrustedProxies};
pub use onefold_security::{DeclaredKey, Encryption, MasterKeys, SecurityConfig, SecurityError};
pub use repair::{connector_of_encrypted_data_dir, repair};
pub use run::run;
pub use stop::STOP_TIME_MAX;
