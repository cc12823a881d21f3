//! The languages in which S3 states rights: IAM policies and ACLs.
//!
//! ```text
//! policy       what one policy says of a request;  document, conditions, facts, tags: its parts
//! granted      a grant on buckets, as a policy
//! acl          access control lists
//! account      who owns buckets, objects and access keys
//! ```

mod account;
pub mod acl;
mod conditions;
mod document;
mod facts;
mod granted;
mod policy;
mod tags;

pub(crate) use account::FIRST_ACCOUNT;
pub use account::{Account, InvalidAccount};
pub use facts::Attributes;
pub(crate) use facts::Facts;
pub(crate) use policy::Verdict;
pub use policy::{Policy, PolicyError, Resource, check_key_policy};
pub use tags::Tags;

pub use crate::s3_action::{Action, Level};
