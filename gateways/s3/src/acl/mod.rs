//! Access control lists, and whose things are ("Access control list (ACL) overview", "Controlling
//! ownership of objects", S3 user guide).
//!
//! ```text
//! requested   the list that a request asks for: canned, as headers or as a document
//! ownership   how a bucket treats lists, and what follows for it and its objects
//! ```
//!
//! A bucket keeps its owner, its object ownership and its list as settings; an object keeps what differs
//! from its bucket's owner having everything among its headers, where it goes with versions, snapshots
//! and renames.

mod ownership;
mod public_access;
mod requested;

pub(crate) use onefold_authz::s3::acl::Grants;
pub use onefold_authz::s3::{Account, InvalidAccount};
pub(crate) use ownership::{Ownership, owner_of};
pub(crate) use public_access::PublicAccess;
pub(crate) use requested::{Directory, RequestedAcl, document};

/// An account as documents show it.
pub(crate) trait ToOwner {
    fn to_owner(&self) -> s3s::dto::Owner;
}

impl ToOwner for Account {
    fn to_owner(&self) -> s3s::dto::Owner {
        s3s::dto::Owner {
            display_name: Some(self.name().to_owned()),
            id: Some(self.canonical_id()),
        }
    }
}
