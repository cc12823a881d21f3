//! `onefold user can`: decides a request that nobody makes, by the code that decides real ones.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use onefold_admin::{Explain, Explanation, NetworkGrant};
use onefold_authz::s3::Requester;
use onefold_authz::{
    Action, Actor, Decision, Denial, Permissions, Principal, Resource, UnknownAction,
};
use onefold_kv::{Kv, RangeRequest, RemoteKv};
use onefold_mapreduce::JobId;
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_transport::{RemoteError, Router};

use crate::authorizer::{BucketRules, ask_etcd_roles, etcd_user};
use crate::directory::root;
use crate::rpc::reads_of_a_module;
use crate::users::{absent, current};
use crate::{AccessControl, invalid, network, to_remote};

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    let control = control.clone();
    router.call::<Explain, _, _>(move |caller, (user, action, resource), _| {
        let control = control.clone();
        async move {
            Ok((
                explain(&control, caller.address.ip(), &user, &action, &resource).await?,
                Bytes::new(),
            ))
        }
    });
}

/// Conditions of policies see `address`, from which the question was asked.
async fn explain(
    control: &AccessControl,
    address: IpAddr,
    name: &str,
    action: &str,
    resource: &str,
) -> Result<Explanation, RemoteError> {
    let directory = current(control).await?;
    let user = match directory.users.get(name) {
        Some(entry) => {
            if let Some(reason) = directory.why_without_rights(&entry.record.subject()) {
                return Ok(Explanation::new(false, reason));
            }
            directory.permissions(entry)
        }
        None if name == root().name => directory.permissions_of(&root()),
        None => return Err(absent("user", name)),
    };
    let Some(user) = user else {
        let reason =
            format!("a policy of {name} or of one of its groups cannot be read; set it again");
        return Ok(Explanation::new(false, reason));
    };
    if matches!(action, "call" | "serve") {
        let needed = format!("{action}:{resource}").parse::<NetworkGrant>();
        let needed = needed.or_else(|error| invalid(error.to_string()))?;
        return Ok(match network::require(&directory, &user, &needed) {
            Ok(source) => Explanation::new(true, format!("by {source}")),
            Err(Denial::Denied(reason) | Denial::Unavailable(reason)) => {
                Explanation::new(false, reason)
            }
        });
    }
    let action: Action =
        action.parse().or_else(|error: UnknownAction| invalid(error.to_string()))?;
    let (mut resource, within) = parse(action, resource)?;
    if let Resource::Job { id, is_own } = &mut resource {
        let job: JobId = id
            .parse()
            .or_else(|_| invalid(format!("{id:?} is not a job; see `onefold mr list`")))?;
        let owner =
            Principal { name: user.name.clone(), role: user.role, number: user.number, address };
        *is_own = control.owns_job(job, &owner).await?;
    }
    // Deleting keys takes the right to write; deleting the keyspace takes more.
    let is_on_keys = matches!(resource, Resource::Keyspace(_)) && within.is_some();
    let action = if is_on_keys && action == Action::Delete { Action::Write } else { action };

    let rules = BucketRules::of_bucket(&control.files, &user, resource.bucket(), address).await;
    let mut rules = rules.map_err(to_remote)?;
    if let Resource::Bucket(_) = resource {
        rules = rules.with_prefix(within.unwrap_or_default());
    }
    let mut explanation = describe(rules.decide(Actor::User(&user), action, resource));
    if explanation.is_allowed && resource.bucket().is_some() {
        let with_key = Requester::of_user(user.clone());
        let at_s3 = describe(rules.decide(Actor::S3Client(&with_key), action, resource));
        if !at_s3.is_allowed {
            explanation.notes.push(format!("denied at the S3 API: {}", at_s3.reason));
        }
    }
    if let (true, Action::Read | Action::Write, Resource::Keyspace(keyspace)) =
        (explanation.is_allowed, action, resource)
    {
        add_etcd_roles(control, &user, action, keyspace, within, &mut explanation).await?;
    }
    match (explanation.is_allowed, action, resource) {
        (true, Action::Own, Resource::Keyspace(_)) => explanation.notes.push(
            "if etcd's users are enabled there, managing them also takes etcd's role root"
                .to_owned(),
        ),
        (true, Action::Write | Action::Own, Resource::Service(_)) => {
            for read in reads_of_a_module(control).await {
                let also = describe(rules.decide(Actor::User(&user), Action::Read, read));
                if !also.is_allowed {
                    explanation
                        .notes
                        .push(format!("deploy and upgrade are denied: {}", also.reason));
                }
            }
        }
        _ => {}
    }
    let federation = directory.users.get(name).and_then(|entry| entry.record.federation.as_ref());
    if let Some(federation) = federation.filter(|_| explanation.is_allowed) {
        let provider = &federation.provider;
        explanation
            .notes
            .push(format!("{name} loses all rights when the sign-in at {provider} expires"));
    }
    if control.security.ports.peer.is_none() {
        explanation
            .notes
            .push("this cluster is not encrypted, so rights bind only access keys".to_owned());
    }
    Ok(explanation)
}

fn describe(decision: Decision<'_>) -> Explanation {
    match decision {
        Decision::Allow(basis) => Explanation::new(true, format!("by {basis}")),
        Decision::Deny { reason, source: Some(source) } => {
            Explanation::new(false, format!("{reason} ({source})"))
        }
        Decision::Deny { reason, source: None } => Explanation::new(false, reason),
    }
}

/// Asks the store what etcd's roles say of a key, of the keys with a prefix, or of all.
async fn add_etcd_roles(
    control: &AccessControl,
    user: &Permissions,
    action: Action,
    keyspace: &str,
    key: Option<&str>,
    explanation: &mut Explanation,
) -> Result<(), RemoteError> {
    let kv: Arc<dyn Kv> = match control.cluster.keyspace_group(keyspace) {
        _ if keyspace == DEFAULT_NAME => {
            Arc::new(control.security.authorizer.kv().map_err(to_remote)?.clone())
        }
        Some(group) => {
            let mut addresses = vec![control.advertise.clone()];
            addresses.extend(control.peers.addresses().into_values());
            Arc::new(RemoteKv::new(control.peers.clone(), group, addresses))
        }
        None => {
            explanation.notes.push(format!("there is no keyspace {keyspace} now"));
            return Ok(());
        }
    };
    let key = key.unwrap_or("*");
    let keys = match key.strip_suffix('*') {
        Some(prefix) => RangeRequest::prefix(prefix.to_owned()),
        None => RangeRequest::key(key.to_owned()),
    };
    match ask_etcd_roles(&*kv, &user.name, etcd_user(&user.name), action, keys).await {
        Ok(false) => {}
        Ok(true) => {
            explanation.reason += &format!(", and by the roles of the etcd user {}", user.name)
        }
        Err(Denial::Denied(reason)) if user.is_bound_by_etcd_roles(keyspace) => {
            let passed = format!(
                "the keyspace is open {}, but has etcd's users enabled",
                explanation.reason
            );
            *explanation = Explanation::new(false, reason);
            explanation.notes.push(passed);
        }
        Err(Denial::Denied(reason)) => {
            explanation.notes.push(format!("denied at the etcd API, {reason}"))
        }
        Err(unavailable) => return Err(to_remote(unavailable)),
    }
    Ok(())
}

/// The resource, and what follows the name of a keyspace or bucket.
fn parse(action: Action, text: &str) -> Result<(Resource<'_>, Option<&str>), RemoteError> {
    let (kind, rest) = text.split_once('/').unwrap_or((text, ""));
    let (name, within) = rest.split_once('/').map_or((rest, None), |(name, key)| (name, Some(key)));
    let resource = match (kind, name.is_empty(), within) {
        ("cluster", true, None) => Resource::Cluster,
        ("keyspace", false, _) if within != Some("") => Resource::Keyspace(name),
        ("service", false, None) => Resource::Service(name),
        ("job", false, None) => Resource::Job { id: name, is_own: false },
        ("bucket" | "", false, _) => parse_files(action, name, within)?,
        _ => {
            return invalid(format!(
                "{text:?} is not a resource; write cluster, keyspace/NAME[/KEY], bucket/NAME[/KEY], service/NAME or job/ID"
            ));
        }
    };
    if matches!(action, Action::S3(_)) && resource.bucket().is_none() {
        return invalid(format!("{action} is an action on buckets; write bucket/NAME[/KEY]"));
    }
    Ok((resource, within))
}

fn parse_files<'a>(
    action: Action,
    bucket: &'a str,
    key: Option<&'a str>,
) -> Result<Resource<'a>, RemoteError> {
    let is_on_objects = match action {
        Action::S3(action) => action.is_on_objects(),
        Action::Write => true,
        Action::Read | Action::Delete => key.is_some(),
        Action::Monitor => false,
        _ => {
            return invalid(format!(
                "{action} is not an action on a bucket; give read, write, delete, or one of S3 such as s3:CreateBucket"
            ));
        }
    };
    let key = key.unwrap_or_default();
    Ok(match key.strip_suffix('*') {
        _ if !is_on_objects => Resource::Bucket(bucket),
        Some(prefix) => Resource::Files { bucket, prefix },
        None if key.is_empty() || key.ends_with('/') => Resource::Files { bucket, prefix: key },
        None => Resource::File { bucket, key },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resource_is_read_as_its_action_needs_it() {
        let read = |action: &str, text| parse(action.parse().unwrap(), text).ok().map(|it| it.0);
        let files = |prefix| Some(Resource::Files { bucket: "b", prefix });
        assert_eq!(read("delete", "/b/a/k"), Some(Resource::File { bucket: "b", key: "a/k" }));
        assert_eq!(read("delete", "bucket/b"), Some(Resource::Bucket("b")));
        assert_eq!(read("s3:ListBucket", "bucket/b/a/"), Some(Resource::Bucket("b")));
        assert_eq!(read("delete", "bucket/b/a/"), files("a/"));
        assert_eq!(read("read", "bucket/b/a*"), files("a"));
        assert_eq!(read("write", "bucket/b"), files(""));
        for (action, text) in
            [("own", "bucket/b"), ("read", "b"), ("read", "service/"), ("s3:GetObject", "cluster")]
        {
            assert_eq!(read(action, text), None, "{action} {text}");
        }
    }
}
