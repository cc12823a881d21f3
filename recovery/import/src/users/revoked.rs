//! Access that has ended in MinIO or here. An import ends the first, and does not bring back the second.

use std::collections::BTreeSet;

use onefold_admin::{Holder, HolderMatch, MatchHolder, MatchS3Key, RemoveS3Key, S3KeyMatch};
use onefold_transport::CallError;

use super::target::Target;
use super::{ApplyError, Plan};

/// The users and groups of a plan that stay as they are here.
#[derive(Default)]
pub(super) struct LeftOut {
    pub(super) users: BTreeSet<String>,
    pub(super) groups: BTreeSet<String>,
}

/// What `--readmit` names.
#[derive(Default)]
struct Readmitted {
    /// A user has an access key of its own name.
    keys: BTreeSet<String>,
    groups: BTreeSet<String>,
}

impl Readmitted {
    fn of(names: &[String], plan: &Plan) -> Result<Self, ApplyError> {
        let mut readmitted = Self::default();
        for name in names {
            let key = name.strip_prefix("user:").unwrap_or(name);
            let group = name.strip_prefix("group:").unwrap_or(name);
            let is_key = plan.keys.contains_key(key);
            let is_group = plan.groups.contains_key(group);
            if !is_key && !is_group {
                return Err(ApplyError::Refused(format!(
                    "--readmit {name:?} names nothing that can be imported"
                )));
            }
            if is_key == is_group {
                return Err(ApplyError::Refused(format!(
                    "{name:?} is a user and a group; write --readmit user:NAME or --readmit group:NAME"
                )));
            }
            if is_key {
                readmitted.keys.insert(key.to_owned());
            } else {
                readmitted.groups.insert(group.to_owned());
            }
        }
        Ok(readmitted)
    }
}

/// Nothing from a node of release 0.4.0, which cannot tell.
pub(super) async fn match_key(
    target: &Target<'_>,
    access_key: &str,
    secret_key: &str,
) -> Result<Option<S3KeyMatch>, CallError> {
    target.ask_if_supported::<MatchS3Key>(&(access_key.to_owned(), secret_key.to_owned())).await
}

/// Removes the keys that no longer work in MinIO and have the same secret here, with their successors. Says which.
pub(super) async fn remove_ended_keys(
    target: &Target<'_>,
    plan: &mut Plan,
) -> Result<Vec<String>, ApplyError> {
    let mut ended = Vec::new();
    for (access_key, secret_key) in &plan.ended_keys {
        let found = match_key(target, access_key, secret_key).await?;
        if found == Some(S3KeyMatch::Current) {
            ended.push(access_key.clone());
        } else if target.access_keys.contains_key(access_key) {
            plan.failures.push(format!(
                "the access key {access_key:?} has ended in MinIO, and one of its name works here; if it is the \
                 same, run `onefold s3 key remove`"
            ));
            continue;
        }
        if matches!(found, Some(S3KeyMatch::Current | S3KeyMatch::Revoked)) {
            let is_successor = |key: &&String| target.predecessor_of(key) == Some(access_key);
            ended.extend(target.access_keys.keys().filter(is_successor).cloned());
        }
    }
    for access_key in &ended {
        target.ask::<RemoveS3Key>(access_key).await?;
    }
    warn_of_further_keys(target, plan, &ended);
    Ok(ended)
}

/// Names the keys of imported users that MinIO lacks. Such a user may be gone there, and has a key of its own name.
fn warn_of_further_keys(target: &Target<'_>, plan: &mut Plan, ended: &[String]) {
    for info in target.holders.values() {
        let Holder::User(name) = &info.holder else { continue };
        let is_imported = plan.users.contains_key(name)
            || plan.ended_keys.contains_key(name)
            || info.access_keys.contains(name);
        let is_further = |key: &&String| {
            !plan.keys.contains_key(target.predecessor_of(key).unwrap_or(key))
                && !plan.ended_keys.contains_key(*key)
                && !ended.contains(key)
        };
        for access_key in info.access_keys.iter().filter(|key| is_imported && is_further(key)) {
            plan.warnings.push(format!(
                "the access key {access_key:?} works here, and MinIO lacks it; if it or its user was deleted there, \
                 remove it"
            ));
        }
    }
}

/// Takes the keys out of the plan that were revoked here, and says which users and groups must not get its rights.
pub(super) async fn leave_out(
    target: &Target<'_>,
    plan: &mut Plan,
    readmitted: &[String],
) -> Result<LeftOut, ApplyError> {
    let readmitted = Readmitted::of(readmitted, plan)?;
    let left_out = revoked_holders(target, plan, &readmitted).await?;
    for (access_key, key) in std::mem::take(&mut plan.keys) {
        // A key that such a user has here still gets its new secret, since the old one has ended in MinIO.
        if let Some(user) = &key.user
            && left_out.users.contains(user)
            && !target.is_key_of(user, &access_key)
        {
            continue;
        }
        let found = match_key(target, &access_key, &key.secret_key).await?;
        let is_revoked = found == Some(S3KeyMatch::Revoked);
        if is_revoked && target.access_keys.contains_key(&access_key) {
            plan.warnings.push(format!(
                "the secret of the access key {access_key:?} was revoked here, and the key keeps its new one"
            ));
        } else if is_revoked && !readmitted.keys.contains(&access_key) {
            plan.warnings.push(format!(
                "the access key {access_key:?} was revoked here, and is left out; --readmit brings it back"
            ));
        } else if found == Some(S3KeyMatch::Current) && target.is_rotated(&access_key) {
            plan.warnings.push(format!(
                "the access key {access_key:?} was rotated here, and ends with its overlap"
            ));
        } else {
            plan.keys.insert(access_key, key);
        }
    }
    Ok(left_out)
}

async fn revoked_holders(
    target: &Target<'_>,
    plan: &mut Plan,
    readmitted: &Readmitted,
) -> Result<LeftOut, CallError> {
    let match_holder = async |holder| target.ask_if_supported::<MatchHolder>(&holder).await;
    let warning = |kind: &str, name: &str| {
        format!(
            "the {kind} {name:?} was removed or has lost rights here, and is left out; --readmit imports it again"
        )
    };
    let mut left_out = LeftOut::default();
    for name in plan.users.keys() {
        match match_holder(Holder::User(name.clone())).await? {
            Some(HolderMatch::Federated) => plan.failures.push(format!(
                "the user {name:?}: one of that name signs in at an identity provider here, and stays"
            )),
            Some(HolderMatch::Revoked) if !readmitted.keys.contains(name) => {
                plan.warnings.push(warning("user", name));
            }
            _ => continue,
        }
        left_out.users.insert(name.clone());
    }
    for (name, group) in plan.groups.iter().filter(|(name, _)| !readmitted.groups.contains(*name)) {
        if match_holder(Holder::Group(name.clone())).await? != Some(HolderMatch::Revoked) {
            continue;
        }
        plan.warnings.push(warning("group", name));
        left_out.groups.insert(name.clone());
        // The group may deny its members something that their own policies allow.
        for member in &group.members {
            let is_in = target.user(member).is_some_and(|info| info.memberships.contains(name));
            if !is_in && left_out.users.insert(member.clone()) {
                plan.warnings
                    .push(format!("the user {member:?} is left out with the group {name:?}"));
            }
        }
    }
    Ok(left_out)
}
