//! Decides whether a principal may take an action on a resource. Every port asks [`decide`].
//!
//! ```text
//! principal     who asks: the subject of a certificate, or the stored owner of a service or job
//! action        what is asked for, and on what; s3_action: the actions that policies name
//! grants        rights such as `write:bucket/logs-*`
//! permissions   all that one user holds: role, grants and policies, also those of its groups
//! iam           S3's policies and ACLs, each alone
//! revocation    what was taken away, and so must not come back
//! rules         what no rule allows is denied
//! s3            the rules for buckets and objects: how policies and ACLs combine
//! decision      the answer, with its reason
//! authorizer    the trait through which ports and systems ask a node, and the audit event
//! ```
//!
//! This crate never reads state: the caller brings the user's permissions and the bucket's rules. etcd's users and
//! roles are enforced by the replicated store, and can only narrow what is allowed here; see
//! [`Permissions::is_bound_by_etcd_roles`].
//!
//! Without the feature `node` only the names are here: of who asks, of actions and of grants.
//!
//! Internal to Onefold: this crate has no stable API.

#![no_std]
// Clients need only a part of what nodes share with them.
#![cfg_attr(not(feature = "node"), allow(dead_code))]

extern crate alloc;

mod action;
#[cfg(feature = "node")]
mod authorizer;
#[cfg(feature = "node")]
mod decision;
pub mod grants;
#[cfg(feature = "node")]
mod iam;
#[cfg(feature = "node")]
mod links;
#[cfg(feature = "node")]
pub mod narrowing;
mod network;
#[cfg(feature = "node")]
mod permissions;
mod principal;
mod request_context;
#[cfg(feature = "node")]
pub mod revocation;
#[cfg(feature = "node")]
mod rules;
#[cfg(feature = "node")]
pub mod s3;
pub mod s3_action;
#[cfg(test)]
mod tests;

pub use action::{Action, Resource, ResourceKind, UnknownAction};
#[cfg(feature = "node")]
pub use authorizer::{Agent, AuditEvent, AuditLog, Authorizer, Outcome, Request};
#[cfg(feature = "node")]
pub use decision::{Basis, Decision};
#[cfg(feature = "node")]
pub use links::LinkedWrite;
pub use network::Network;
#[cfg(feature = "node")]
pub use permissions::{Permissions, Source};
pub use principal::{Denial, InvalidLoginId, LoginId, Principal, Revocations, Role, Subject};
pub use request_context::{Origin, RequestContext};
#[cfg(feature = "node")]
pub use rules::{Actor, Context, decide, forbids};
