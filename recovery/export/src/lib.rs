//! Keeping a copy of a bucket in another S3 store: a direction of the engine in [`onefold_copy`].
//!
//! ```text
//! exporter    which keys to look at: those of both listings, or those that the journal names
//!   listings    the listings of both sides
//!   follower    the journal, between comparisons
//!   reconcile   makes one key in the target what it is here now
//!     aliases     keys that the target takes for others
//!     object      what a file looks like as an object
//!     overwrites  which objects may be replaced, and when
//!     upload      its bytes, whole or in parts, checked
//! target      the other calls to the store
//! ```
//!
//! The journal only says where to look. Each key is then read anew on both sides, so a change may be seen twice or
//! late, and an export keeps no state but the target itself.
//!
//! What this crate must never do: change the source, remove an object unasked or while its file exists, or leave
//! something out without reporting it.
//!
//! Internal to Onefold: this crate has no stable API.

mod aliases;
mod error;
mod exporter;
mod follower;
mod guard;
mod listings;
mod object;
mod overwrites;
mod reconcile;
mod target;
mod upload;

pub use error::Error;
pub use exporter::Exporter;
pub use guard::{LossWitness, describe_stop};
