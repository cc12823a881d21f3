//! The multi-version key-value store: etcd's data model on a replicated state machine.
//!
//! ```text
//! gateways, mapreduce, cli ──►  dyn Kv ──┬── LocalKv   over the node's replica of the group
//!                                        ├── RemoteKv  over calls to any node
//!                                        └── RoutedKv  whichever of the two serves at the moment
//! api          requests, responses, errors and the trait that hides where the store runs
//! concurrency  locks and elections on top of that trait
//! local        the driver on a node: reads, watches, leases, compaction, quota
//! remote       the client's side, and the methods that carry it
//! routed       where a node finds each keyspace, while replicas move
//! server       a node's side of those methods, for all its keyspaces
//! ```
//!
//! This is the driver of `onefold-kv-core`: what needs time (leases), chance (tokens), waiting
//! (watches) or a network is here.
//!
//! Without the feature `node` only what clients need is here: `api`, `concurrency` and `RemoteKv`.
//!
//! Internal to Onefold: this crate has no stable API.

// Clients need only a part of what nodes share with them.
#![cfg_attr(not(feature = "node"), allow(dead_code))]

pub mod api;
pub mod concurrency;
#[cfg(feature = "node")]
// Not under test, where the harness itself would be warned of the module's tests.
#[cfg_attr(not(test), deprecated(since = "0.3.0", note = "use `onefold-kv-core`"))]
#[allow(deprecated)]
pub mod core;
#[cfg(feature = "node")]
mod local;
mod remote;
#[cfg(feature = "node")]
mod routed;
#[cfg(feature = "node")]
mod server;
#[cfg(feature = "node")]
pub mod testing;

pub use api::*;
#[cfg(feature = "node")]
pub use local::{Feed, LocalKv, LoggedChange, ScratchStore, Standing};
#[cfg(feature = "node")]
pub use onefold_kv_core::{
    leader::{
        AutoCompaction, KvOptions, LEASE_CHECKPOINT_INTERVAL_DEFAULT, LeaderCommand,
        QUOTA_BYTES_DEFAULT, RETENTION_DEFAULT, REVISIONS_KEPT_MIN,
    },
    store::{Export, KvStore, StoreImage, StoredAccounts},
    watch::RelayStatus,
};
pub use remote::{RemoteKv, methods};
#[cfg(feature = "node")]
pub use routed::{Keyspaces, RelayCounts, RoutedKv};
#[cfg(feature = "node")]
pub use server::register;
