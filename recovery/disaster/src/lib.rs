//! Disaster recovery from the nodes that are left when a majority is gone for good.
//!
//! ```text
//! revive     groups go on from their best survivors, in place and under the same identity
//! rollbacks  finds groups and nodes that were started from older disks
//!
//! force      before the node opens: a new cluster identity, and every group's log names this node alone
//!  └ peers   whether the former cluster still has a majority
//! stranded   the chunks that only the nodes have that are given up
//! finish     before it serves: registry and catalog of the new cluster, and the report
//! fence      nodes of the former cluster that come back are refused as removed
//!
//! stopped    the data of stopped nodes, read without changing their directories
//!  └ tables  the groups in a table that may be damaged
//! catalog    the keyspaces that such nodes know
//! salvage    what is left of a damaged log, and what that lacks
//! inspect    which of them is best to go on from
//! missing    the keyspaces and files that some nodes lack
//! image      their data as an image, for `onefold backup create --data-dir`
//! ```
//!
//! `docs/decisions/0035-forcing-a-new-cluster.md` has the reasons. This crate must never let a replica of
//! the former cluster talk to one of the new cluster, nor leave data out without saying so.
//!
//! Internal to Onefold: this crate has no stable API.

mod catalog;
mod error;
mod fence;
mod finish;
mod force;
mod image;
mod inspect;
mod missing;
mod namespace;
mod peers;
mod replicas;
mod revive;
mod rollbacks;
mod salvage;
mod stopped;
mod stranded;
mod tables;

pub use self::error::RecoveryError;
pub use self::fence::Fence;
pub use self::finish::{Recovery, finish_forcing};
pub use self::force::{ForceOptions, Survivors, begin_forcing};
pub use self::image::StoppedImage;
pub use self::inspect::{Candidate, Inspection, Position};
pub use self::missing::Missing;
pub use self::revive::Reviver;
pub use self::rollbacks::{RollbackDetector, forked_nodes};
pub use self::salvage::{DamagedLog, SalvagedLog, is_uncompacted};
pub use self::stopped::StoppedNodes;
