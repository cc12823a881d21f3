//! Backups: images of a cluster, kept in a folder or a bucket.
//!
//! ```text
//!   backups/NAME ──▶ index ──▶ pieces: pages and file data,      create   verify
//!   (the head)                 compressed, sealed, in packs/     restore  prune
//! ```
//!
//! Packs never change, and backups share them. The head is written last, so a backup exists whole or
//! not at all. `docs/formats/backup.md` has the bytes; what an image holds is `onefold-image`'s matter.
//! The [`scheduler`] runs on every node, and makes the backups of the cluster's own schedule.
//!
//! What this crate must never do: hand out a byte that does not match its digest, remove a pack that a
//! backup may refer to, or show a secret in an error.
//!
//! Internal to Onefold: this crate has no stable API.

mod batch;
mod coverage;
mod create;
mod error;
mod head;
mod holds;
mod index;
mod layers;
mod listing;
mod lock;
mod meter;
pub mod metrics;
mod name;
mod outline;
mod pack;
mod parity;
mod piece;
mod prune;
mod read;
mod repository;
mod restore;
mod retention;
mod schedule;
pub mod scheduler;
mod spares;
mod store;
mod take_over;
mod verify;
mod writer;

pub use create::CreateOptions;
pub use error::Error;
pub use head::{Backup, Choice, Found};
pub use holds::Held;
pub use meter::Meter;
pub use name::BackupName;
pub use prune::{Expired, Pruned};
pub use repository::Repository;
pub use restore::Stored;
pub use schedule::next_run;
pub use verify::{Depth, Verdict};

#[cfg(test)]
mod tests;
