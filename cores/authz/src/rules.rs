//! The rules. Whatever no arm below allows is denied.

use alloc::format;
use alloc::string::String;
use core::fmt;

use crate::grants::{Access, Grant, Kind};
use crate::{Action, Basis, Decision, Permissions, Resource, Role, s3};

/// The keyspace that [`Resource::Key`] is in.
const DEFAULT_KEYSPACE: &str = "default";

/// A principal, as authentication has found it.
#[derive(Clone, Copy, Debug)]
pub enum Actor<'a> {
    /// A client without a certificate, or with one that names no role.
    Anonymous,
    /// The holder of a certificate that was revoked, or whose user was removed.
    Revoked,
    /// A user: by a certificate, by a session of the console, or as the owner of a service or job.
    User(&'a Permissions),
    /// A client of the S3 API, with an access key or without.
    S3Client(&'a s3::Requester),
}

/// What a decision depends on besides principal, action and resource.
#[derive(Clone, Copy, Debug, Default)]
pub struct Context<'a> {
    /// What the denial calls the request, such as `node.drain`; without it, the action's name.
    pub operation: Option<&'a str>,
    /// Whether the request came through the etcd API, where etcd's users may stand in for the cluster's.
    pub is_etcd_api: bool,
    /// The bucket's rules. Without them, nothing on a bucket is allowed to anybody but administrators.
    pub s3: Option<s3::Context<'a>>,
}

fn deny<'a>(reason: String) -> Decision<'a> {
    Decision::Deny { reason, source: None }
}

/// Decides one request.
pub fn decide<'a>(
    actor: Actor<'a>,
    action: Action,
    resource: Resource<'_>,
    context: &Context<'_>,
) -> Decision<'a> {
    let operation = Operation(context.operation, action);
    match (actor, action) {
        (_, Action::Connect) => {
            Decision::Allow(Basis::Rule("the rule that everybody may ask this"))
        }
        (Actor::User(user), _) if user.role == Role::Node => {
            Decision::Allow(Basis::Role(Role::Node))
        }
        (_, Action::Peer) => deny(format!("only nodes of the cluster may call {operation}")),
        (Actor::User(user), _) if user.is_admin() => Decision::Allow(Basis::Role(user.role)),
        (Actor::User(user), _) => decide_for_user(user, action, resource, context),
        (Actor::S3Client(client), _) => decide_on_files(client.into(), action, resource, context),
        (Actor::Anonymous, _)
            if context.is_etcd_api && matches!(resource, Resource::Keyspace(_)) =>
        {
            Decision::Allow(Basis::Rule(
                "the rule that etcd's users alone judge a client without a role",
            ))
        }
        (Actor::Anonymous | Actor::Revoked, _) => {
            deny(format!("{operation} needs a certificate with a role; run `onefold login`"))
        }
    }
}

/// The rules for every role but `admin`.
fn decide_for_user<'a>(
    user: &'a Permissions,
    action: Action,
    resource: Resource<'_>,
    context: &Context<'_>,
) -> Decision<'a> {
    use Action::{Delete, Discover, Monitor, Operate, Own, Read, Write};
    use Resource::{AllBuckets, Bucket, Cluster, File, Files, Job, Key, Keyspace, Service, User};
    use Role::{Operator, Reader};

    let Permissions { name, role, .. } = user;
    let by_grant = |access: Access, kind: Kind, on: &str| match user.grant_for(access, kind, on) {
        Some(source) => Decision::Allow(Basis::Held(source)),
        None => {
            let grant = Grant::new(access, kind, on);
            deny(format!("{name} lacks the grant {grant}; ask an administrator"))
        }
    };
    match (*role, action, resource) {
        (_, Discover, Cluster)
        | (Operator | Reader, Monitor, Cluster | Keyspace(_) | Service(_) | Job { .. })
        | (Operator, Operate, Cluster | Service(_) | Job { .. })
        | (Reader, Read, Job { .. }) => Decision::Allow(Basis::Role(*role)),

        (_, Monitor | Read, Keyspace(on)) => by_grant(Access::Read, Kind::Keyspace, on),
        (_, Write, Keyspace(on)) => by_grant(Access::Write, Kind::Keyspace, on),
        (_, Own | Delete, Keyspace(on)) => by_grant(Access::Own, Kind::Keyspace, on),
        (_, Read, Key(_)) => by_grant(Access::Read, Kind::Keyspace, DEFAULT_KEYSPACE),
        (_, Write | Delete, Key(_)) => by_grant(Access::Write, Kind::Keyspace, DEFAULT_KEYSPACE),

        (_, Monitor | Read, Service(on)) => by_grant(Access::Read, Kind::Service, on),
        (_, Write | Operate, Service(on)) => by_grant(Access::Write, Kind::Service, on),
        (_, Own | Delete, Service(on)) => by_grant(Access::Own, Kind::Service, on),

        (_, Monitor | Read | Write | Operate, Job { is_own: true, .. }) => {
            Decision::Allow(Basis::Rule("the rule that users manage their own jobs"))
        }
        (_, Monitor | Read | Operate, Job { id, .. }) => {
            deny(format!("{name} has no {id}; see `onefold mr list`"))
        }

        (_, Read | Write | Delete, User { is_own: true }) if user.number.is_some() => {
            Decision::Allow(Basis::Rule(
                "the rule that users see their own rights and manage their own keys",
            ))
        }

        (_, Read, AllBuckets) => by_grant(Access::Read, Kind::Bucket, "*"),
        (_, _, Bucket(_) | File { .. } | Files { .. }) => {
            match decide_on_files(user.into(), action, resource, context) {
                Decision::Deny { reason, source } => {
                    Decision::Deny { reason: format!("{name} may not do {reason}"), source }
                }
                allowed => allowed,
            }
        }

        (_, Read | Write | Delete, Cluster) => deny(format!("{name} is not an administrator")),
        _ => {
            let (role, operation) = (role.name(), Operation(context.operation, action));
            deny(format!("the role {role} does not allow {operation}; ask an administrator"))
        }
    }
}

/// Translates a request into the terms of policies, so that `onefold fs`, jobs and services obey S3's rules.
fn decide_on_files<'a>(
    signer: s3::Signer<'a>,
    action: Action,
    resource: Resource<'_>,
    context: &Context<'_>,
) -> Decision<'a> {
    let (target, is_prefix) = match resource {
        Resource::Bucket(bucket) => (s3::Resource { bucket, key: None }, false),
        Resource::File { bucket, key } => (s3::Resource { bucket, key: Some(key) }, false),
        Resource::Files { bucket, prefix } => (s3::Resource { bucket, key: Some(prefix) }, true),
        _ => return deny(format!("{action}: an access key reaches only buckets")),
    };
    let s3_action = match (action, target.key) {
        (Action::Monitor, None) if signer.sees(target.bucket) => {
            return Decision::Allow(Basis::Rule("a right on the bucket, or on something in it"));
        }
        (Action::S3(action), _) => action,
        (Action::Read, None) => s3::Action::LIST_BUCKET,
        (Action::Delete, None) => s3::Action::DELETE_BUCKET,
        (Action::Read, Some(_)) => s3::Action::GET_OBJECT,
        (Action::Write, Some(_)) => s3::Action::PUT_OBJECT,
        (Action::Delete, Some(_)) => s3::Action::DELETE_OBJECT,
        _ => return deny(format!("{action} on {}: no rule allows it", target.arn())),
    };
    match &context.s3 {
        Some(rules) => s3::decide(signer, s3_action, target, is_prefix, rules),
        None => deny(format!("{action} on {}: the bucket's rules are not known", target.arn())),
    }
}

/// Whether a policy denies an action on a file, or on any below a prefix. That is more than not allowing it.
pub fn forbids(
    actor: Actor<'_>,
    action: s3::Action,
    resource: Resource<'_>,
    context: &Context<'_>,
) -> bool {
    let signer = match actor {
        Actor::User(user) if user.role != Role::Node && !user.is_admin() => user.into(),
        Actor::S3Client(client) => client.into(),
        _ => return false,
    };
    let (bucket, key, is_prefix) = match resource {
        Resource::File { bucket, key } => (bucket, key, false),
        Resource::Files { bucket, prefix } => (bucket, prefix, true),
        _ => return false,
    };
    let target = s3::Resource { bucket, key: Some(key) };
    context
        .s3
        .as_ref()
        .is_some_and(|rules| s3::has_denial(signer, action, target, is_prefix, rules))
}

/// How a denial names the request.
struct Operation<'a>(Option<&'a str>, Action);

impl fmt::Display for Operation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(name) => f.write_str(name),
            None => self.1.fmt(f),
        }
    }
}
