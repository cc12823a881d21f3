//! What operators and probes see of a node.
//!
//! ```text
//! http, not_ready   the HTTP port; the answers of the other ports before the node serves
//! lifecycle         whether the node starts, joins, serves or stops
//! bundle            its part of a support bundle
//! metrics           its Prometheus metrics; `history` keeps the console's charts
//! report            gathers the status from all below; `recent` shares one among the console's pages
//! compat            the status calls of releases up to 0.3.0: their answers, and asking such a node
//! buckets           the busiest buckets
//! contention        whether the S3 port holds back or refuses an account
//! doctor, machine   this node's machine, and whether the cluster takes writes
//! details           background workers, a forced cluster, work without an owner
//! slow              whether this node or one of its disks is slow
//! neighbours        whether a busy S3 account delays the clients of other nodes
//! disks             passes the calls of `onefold disk` to the files of the node that they name
//! space             whether data directories are full; fills the reserve of this one
//! status            this node's ports and replicas, also for placement
//! ```
//!
//! Beyond that, this crate only reads the other parts. It must answer without a majority.
//!
//! Internal to Onefold: this crate has no stable API.

pub mod buckets;
pub mod bundle;
pub mod compat;
mod contention;
pub mod details;
pub mod disks;
pub mod doctor;
pub mod history;
pub mod http;
pub mod imports;
pub mod lifecycle;
pub mod machine;
pub mod metrics;
pub mod neighbours;
pub mod not_ready;
mod primaries;
mod recent;
pub mod report;
pub mod slow;
pub mod space;
pub mod status;
mod time_limit;
