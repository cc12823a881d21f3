//! Importing a bucket from another S3 store: a direction of the engine in [`onefold_copy`].
//!
//! ```text
//! histories   both listings side by side, key by key
//!   reconcile   the steps that give one key the source's versions; many keys at once
//!     transfer    the bytes of a version, checked against its ETag
//!     markers     the ids of delete markers
//!   commit      steps of many keys in one command, and their small files in one write
//! follower    further passes, and what `onefold status` is told
//! origin      which files here came from this source
//! settings    versioning, object lock, policy, lifecycle and the like
//! defaults    what the source does without being told, and this cluster does not
//! users       MinIO's users, groups and access keys; these belong to no bucket
//! ```
//!
//! A *pass* does this once for the whole bucket. It keeps no state but the bucket itself, so resuming, following and
//! verifying are all further passes. The [`server`] on each node answers the [`methods`].
//!
//! What this crate must never do: write to the source, show a version whose bytes are not all there, or leave
//! something out without reporting it.
//!
//! Internal to Onefold: this crate has no stable API.

mod commit;
mod defaults;
mod error;
mod follower;
mod histories;
mod importer;
mod markers;
pub mod methods;
mod origin;
mod reconcile;
mod removals;
pub mod server;
mod settings;
mod source;
mod stops;
mod transfer;
pub mod users;

pub use error::Error;
pub use follower::describe_stop;
pub use importer::Importer;
