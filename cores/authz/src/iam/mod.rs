//! The languages in which S3 states rights: IAM policies and ACLs.
//!
//! ```text
//! policy       what one policy says of a request;  document, conditions, facts, tags: its parts
//! granted      a grant on buckets, as a policy
//! minio        a policy of MinIO, rewritten to mean the same here
//! removal      a bucket's policy without a user who was removed
//! acl          access control lists
//! account      who owns buckets, objects and access keys
//! ```

mod account;
pub mod acl;
mod conditions;
mod document;
mod facts;
mod granted;
pub mod minio;
mod policy;
mod removal;
mod tags;

pub(crate) use account::FIRST_ACCOUNT;
pub use account::{Account, InvalidAccount};
pub(crate) use facts::Facts;
pub use facts::{Attributes, Purpose, RequestedLock};
pub(crate) use policy::Verdict;
pub use policy::{Policy, PolicyError, Resource, check_key_policy};
pub use removal::{PolicyWithoutUser, without_user};
pub use tags::Tags;

pub use crate::s3_action::{Action, Level};
