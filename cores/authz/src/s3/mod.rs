//! The rules for buckets and objects, at whichever port they are asked for.
//!
//! ```text
//! rules        how the policies of key, user and bucket and the ACLs combine
//! policy       what one policy says of a request;  document, conditions, facts: its parts
//! granted      a grant on buckets, as a policy
//! acl          access control lists
//! actions      the actions that policies name
//! account      who owns buckets, objects and access keys
//! ```

mod account;
pub mod acl;
mod actions;
mod conditions;
mod document;
mod facts;
mod granted;
mod policy;
mod rules;

pub use account::{Account, InvalidAccount};
pub use actions::{Action, Level};
pub use facts::Attributes;
pub use policy::{Policy, PolicyError, Resource, check_key_policy};
pub use rules::{Bucket, Context, Object, Requester};
pub(crate) use rules::{Signer, decide};
