//! Keeping a copy of a bucket in another S3 store.
//!
//! ```text
//! exporter    which keys to look at: those of both listings, or those that the journal names
//!   listings    both listings side by side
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
mod exporter;
mod guard;
mod listings;
mod object;
mod overwrites;
mod reconcile;
mod report;
mod target;
mod upload;

pub use exporter::{Deletions, Exporter, Options};
pub use guard::LossWitness;
pub use onefold_s3_client::Depth;
pub use report::{Error, Finding, Report};
