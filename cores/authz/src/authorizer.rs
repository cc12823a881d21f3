//! How ports and systems ask a node for a decision, and what they tell its audit log.

use alloc::boxed::Box;
use alloc::string::String;
use core::fmt;

use async_trait::async_trait;
use serde_json::Value;

use crate::{Action, Context, Denial, Principal, RequestContext, Resource};

/// What acts for a principal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agent<'a> {
    /// The service of this name.
    Service(&'a str),
    /// The job with this identifier.
    Job(&'a str),
    /// The schedule of backups.
    BackupSchedule,
}

/// What a service, job or schedule wants to do on its owner's behalf. Such work stores its owner, never rights.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// Whose rights count.
    pub principal: &'a Principal,
    /// What acts for the principal; only the audit log looks at it.
    pub agent: Agent<'a>,
    /// What it wants to do.
    pub action: Action,
    /// To what.
    pub resource: Resource<'a>,
}

/// Decides requests with [`decide`](crate::decide), by the rights that their principals have at that moment.
#[async_trait]
pub trait Authorizer: AuditLog {
    /// Decides a client's request by this node's replica of the users, without waiting. The caller records a
    /// denial, since it knows the request's target.
    ///
    /// # Errors
    /// The denial.
    fn check(
        &self,
        request: &RequestContext,
        action: Action,
        resource: Resource<'_>,
        context: &Context<'_>,
    ) -> Result<(), Denial>;

    /// Decides what is done on an owner's behalf. A denial is final for such work, so it is confirmed by the
    /// leader's state, and recorded under the owner's name.
    async fn authorize(&self, request: Request<'_>) -> Result<(), Denial>;
}

/// Takes audit events.
pub trait AuditLog: fmt::Debug + Send + Sync {
    /// Records one, without waiting for the disk.
    fn record(&self, event: AuditEvent<'_>);
}

/// One line of the audit log. It must hold no secret.
#[derive(Clone, Debug)]
pub struct AuditEvent<'a> {
    /// Who asked.
    pub context: &'a RequestContext,
    /// The operation, such as `user.add` or `s3.PutBucketPolicy`.
    pub operation: &'a str,
    /// What it was about.
    pub target: Value,
    /// What came of it.
    pub outcome: Outcome<'a>,
    /// The name of what it created, such as an access key.
    pub created: Option<String>,
}

impl<'a> AuditEvent<'a> {
    /// An event that created nothing with a new name.
    pub fn new(
        context: &'a RequestContext,
        operation: &'a str,
        target: Value,
        outcome: Outcome<'a>,
    ) -> Self {
        Self { context, operation, target, outcome, created: None }
    }
}

/// What came of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome<'a> {
    /// It has begun; its caller may leave before its end.
    Asked,
    /// It succeeded.
    Done,
    /// It was allowed, and failed for this reason.
    Failed(&'a str),
    /// It was denied for this reason.
    Refused(&'a str),
}

impl<'a> Outcome<'a> {
    /// The outcome of a request that has ended, with an error or without.
    pub fn of(error: Option<&'a str>, is_refusal: bool) -> Self {
        match error {
            Some(reason) if is_refusal => Self::Refused(reason),
            Some(reason) => Self::Failed(reason),
            None => Self::Done,
        }
    }
}
