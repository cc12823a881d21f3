//! Access control lists, and whose things are ("Access control list (ACL) overview", "Controlling
//! ownership of objects", S3 user guide).
//!
//! ```text
//! account     whose buckets, objects and access keys are
//! grants      a list, and what it allows
//! requested   the list that a request asks for: canned, as headers or as a document
//! ownership   how a bucket treats lists, and what follows for it and its objects
//! ```
//!
//! A bucket keeps its owner, its object ownership and its list as settings; an object keeps what differs
//! from its bucket's owner having everything among its headers, where it goes with versions, snapshots
//! and renames.

mod account;
mod grants;
mod ownership;
mod requested;

pub use account::{Account, InvalidAccount};
pub(crate) use grants::{Grants, Permission};
pub(crate) use ownership::{GRANTS_HEADER, HEADERS, OWNER_HEADER, Ownership, owner_of};
pub use ownership::{InvalidObjectOwnership, ObjectOwnership};
pub(crate) use requested::{Directory, RequestedAcl, document};
