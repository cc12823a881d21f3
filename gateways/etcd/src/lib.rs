//! The etcd v3 gRPC API over the key-value store: any etcd client works against any node.
//!
//! ```text
//! etcdctl, Go/Python/Rust clients ──gRPC──► server ──► services ──► dyn Kv
//! curl, probes, Prometheus ───────HTTP───────┴─► http ────┘
//! proto       the published messages and services, compiled from proto/
//! keyspace    what serves one keyspace, at however many ports
//! router      which keyspace a call is for, by its token or metadata
//! interceptor what surrounds every call: metrics, authorization, the audit log
//! capacity    the limits that the keyspaces of a node share
//! protocol    what gRPC demands of a request; its messages, bounded and unpacked
//! routes      the table of gRPC methods and their handlers
//! server      the listener: what is served, shutdown
//! port        connections, HTTP/1.1 and HTTP/2, and the fast path of calls on keys
//! http        what plain HTTP clients get on the same port: JSON gateway, health, version, metrics
//! metrics     what is counted
//! services    KV, Lease, Cluster, Maintenance, Auth, Health: one call in, one answer out
//! snapshot    etcd's snapshot files, written and read
//! watch       the Watch service: many watches on one stream
//! concurrency the Lock and Election services
//! convert     between the API's messages and the store's values
//! errors      the store's errors as etcd's codes and texts; the only place that knows them
//! wakers      polls many items in one task: calls of a connection, watches of a stream
//! admission   how much may be in work at once
//! ```
//!
//! This crate translates. It keeps no data, takes no decision about it and knows no consensus; what
//! a request means is the store's business, who the members are and what happens to them is the
//! node's ([`ClusterView`], [`ClusterControl`]).
//!
//! Internal to Onefold: this crate has no stable API.

mod admission;
mod authorization;
mod capacity;
mod client;
mod cluster;
mod codec;
mod concurrency;
mod control;
mod convert;
mod errors;
mod gateway;
mod http;
mod interceptor;
mod keyspace;
mod metrics;
mod options;
mod port;
pub mod proto;
mod protocol;
mod router;
mod routes;
mod server;
mod services;
pub mod snapshot;
mod version;
mod wakers;
mod watch;
mod write_sampler;

pub use authorization::Authorization;
pub use capacity::Capacity;
pub use cluster::{Alarm, AlarmKind, ClusterView, Member, PeerView, StatusView};
pub use control::{ClusterControl, ControlError};
pub use keyspace::{Directory, EmptyDirectory, Keyspace};
pub use options::Options;
pub use router::KEYSPACE_METADATA;
pub use server::{ServeError, serve, serve_keyspace, serve_with};
