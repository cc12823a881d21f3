//! Decides whether a principal may take an action on a resource. Every port asks [`decide`].
//!
//! ```text
//! principal     who asks: the subject of a certificate, or the stored owner of a service or job
//! action        what is asked for, and on what
//! grants        rights such as `write:bucket/logs-*`
//! permissions   all that one user holds: role, grants and policies, also those of its groups
//! iam           S3's policies and ACLs, each alone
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
//! Internal to Onefold: this crate has no stable API.

#![no_std]

extern crate alloc;

mod action;
mod authorizer;
mod decision;
pub mod grants;
mod iam;
mod links;
mod network;
mod permissions;
mod principal;
mod rules;
pub mod s3;
#[cfg(test)]
mod tests;

pub use action::{Action, Resource, ResourceKind, UnknownAction};
pub use authorizer::{
    Agent, AuditEvent, AuditLog, Authorizer, Origin, Outcome, Request, RequestContext,
};
pub use decision::{Basis, Decision};
pub use links::LinkedWrite;
pub use network::Network;
pub use permissions::{Permissions, Source};
pub use principal::{Denial, InvalidLoginId, LoginId, Principal, Revocations, Role, Subject};
pub use rules::{Actor, Context, decide};
