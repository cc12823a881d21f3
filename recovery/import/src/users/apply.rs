//! Carrying a plan out.

use onefold_admin::S3KeyMatch;
use onefold_transport::{AnyNode, CallError};
use serde::Serialize;

use super::target::{Stop, Target};
use super::{Plan, revoked};

/// Why an import of users stops. What it has added stays.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// The cluster has failed or refused before anything was added.
    #[error(transparent)]
    Cluster(#[from] CallError),
    /// It has done so at one user, group or access key.
    #[error("the import stopped at {0}, and goes on when it is run again")]
    StoppedAt(String, #[source] CallError),
    /// The options do not fit the plan, or an answer cannot be read. The text says what to do.
    #[error("{0}")]
    Refused(String),
}

/// What an import of users has done.
#[derive(Default, Serialize)]
pub struct Report {
    /// The users that it has added or brought up to date.
    pub users: Vec<String>,
    /// The same for groups.
    pub groups: Vec<String>,
    /// The same for access keys.
    pub access_keys: Vec<String>,
    /// The access keys that an earlier import has brought, and that no longer work in MinIO.
    pub removed_access_keys: Vec<String>,
    /// What is left out for a good reason.
    pub warnings: Vec<String>,
    /// What is left out although it works in MinIO.
    pub failures: Vec<String>,
}

/// Adds what a plan has to a cluster. `readmitted` names those that come back although they were revoked there. Keys
/// come last, so that none works before all that is denied to it is.
///
/// # Errors
/// When the cluster fails as a whole. What concerns one name goes to the report.
pub async fn apply(
    nodes: &AnyNode,
    mut plan: Plan,
    readmitted: &[String],
) -> Result<Report, ApplyError> {
    let target = Target::read(nodes).await?;
    let removed_access_keys = revoked::remove_ended_keys(&target, &mut plan).await?;
    let left_out = revoked::leave_out(&target, &mut plan, readmitted).await?;
    let Plan { users, groups, keys, failures, warnings, .. } = plan;
    let mut report = Report { removed_access_keys, warnings, failures, ..Report::default() };

    let mut ready = left_out.users.clone();
    for (name, policy) in users.into_iter().filter(|(name, _)| !left_out.users.contains(name)) {
        if report.took("the user", &name, target.add_user(&name, policy, &groups).await)? {
            ready.insert(name.clone());
            report.users.push(name);
        }
    }
    for (name, group) in groups.into_iter().filter(|(name, _)| !left_out.groups.contains(name)) {
        let mut joining = group.members.clone();
        joining.retain(|member| report.users.contains(member));
        if report.took("the group", &name, target.add_group(&name, &group, joining).await)? {
            report.groups.push(name);
        } else {
            ready.retain(|user| !group.members.contains(user));
        }
    }
    for (access_key, key) in keys {
        let outcome = match &key.user {
            Some(user) if !ready.contains(user) => Err(Stop::Refused(format!(
                "its user {user:?}, or a group of that user, is not imported"
            ))),
            None if target.access_keys.contains_key(&access_key) => {
                let found = revoked::match_key(&target, &access_key, &key.secret_key).await?;
                if found == Some(S3KeyMatch::Unknown) {
                    let advice = "it has another secret here, which goes on working; if it is the same key, remove it and import again";
                    Err(Stop::Refused(advice.to_owned()))
                } else {
                    let warning =
                        format!("the access key {access_key:?} exists here, and stays as it is");
                    report.warnings.push(warning);
                    continue;
                }
            }
            _ => target.add_key(&access_key, key).await,
        };
        if report.took("the access key", &access_key, outcome)? {
            report.access_keys.push(access_key);
        }
    }
    Ok(report)
}

impl Report {
    /// Whether the cluster took it. A refusal is noted.
    fn took(
        &mut self,
        kind: &str,
        name: &str,
        outcome: Result<(), Stop>,
    ) -> Result<bool, ApplyError> {
        match outcome {
            Ok(()) => Ok(true),
            Err(Stop::Refused(why)) => {
                self.failures.push(format!("{kind} {name:?}: {why}"));
                Ok(false)
            }
            Err(Stop::Cluster(error)) => {
                Err(ApplyError::StoppedAt(format!("{kind} {name:?}"), error))
            }
        }
    }
}
