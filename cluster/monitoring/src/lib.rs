//! What operators and probes see of a node.
//!
//! ```text
//! http, not_ready   the HTTP port; the answers of the other ports before the node serves
//! lifecycle         whether the node starts, joins, serves or stops
//! bundle            its part of a support bundle
//! metrics           its Prometheus metrics; `history` keeps the console's charts
//! overview, buckets the console's health, and the busiest buckets; `recent` shares such answers among callers
//! doctor, machine   the facts that `onefold doctor` judges
//! details           background workers, a forced cluster, work without an owner
//! slow, delays      whether this node or one of its disks is slow; what holds the cluster up
//! disks             passes the calls of `onefold disk` to the files of the node that they name
//! space             whether data directories are full; fills the reserve of this one
//! status            `onefold status`, and what placement learns of this node
//! ```
//!
//! Beyond that, this crate only reads the other parts. It must answer without a majority.
//!
//! Internal to Onefold: this crate has no stable API.

pub mod buckets;
pub mod bundle;
pub mod delays;
pub mod details;
pub mod disks;
pub mod doctor;
pub mod history;
pub mod http;
pub mod lifecycle;
pub mod machine;
pub mod metrics;
pub mod not_ready;
pub mod overview;
mod recent;
pub mod slow;
pub mod space;
pub mod status;
