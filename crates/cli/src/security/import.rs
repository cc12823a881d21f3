//! `onefold user import`: the users, groups and access keys of MinIO.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use onefold_admin::{Holder, HolderInfo, NewS3Key, RightsChange, S3KeyMatch, User};
use onefold_client::{CallError, Client, ClientError, RemoteCode};
use onefold_import::users::{EXPORT_BYTES_MAX, Export, Plan, PlannedGroup, PlannedKey};
use onefold_tls::Role;
use serde::Serialize;

use crate::older_nodes::if_supported;
use crate::output::{Format, plain, print_outcome};

/// Adding a user makes a token for a login, which nobody is shown.
const TOKEN_LIFETIME: Duration = Duration::from_secs(1);

/// What is imported.
#[derive(Args)]
pub struct ImportArgs {
    /// The zip file that `mc admin cluster iam export ALIAS` writes.
    file: PathBuf,
    /// The name of MinIO's root user, whose service accounts become access keys without a user.
    #[arg(long, value_name = "NAME")]
    root_user: Option<String>,
    /// A user or an access key that is imported although it was removed here, or has got another secret.
    #[arg(long, value_name = "NAME")]
    readmit: Vec<String>,
}

#[derive(Default, Serialize)]
struct Report {
    users: Vec<String>,
    groups: Vec<String>,
    access_keys: Vec<String>,
    /// Those that an earlier import has brought, and that no longer work in MinIO.
    removed_access_keys: Vec<String>,
    warnings: Vec<String>,
    failures: Vec<String>,
}

/// Why one user, group or key is not imported; or why nothing more can be.
enum Stop {
    Refused(String),
    Cluster(ClientError),
}

impl From<ClientError> for Stop {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Call(CallError::Remote(error)) if error.code == RemoteCode::Invalid => {
                Self::Refused(error.message)
            }
            error => Self::Cluster(error),
        }
    }
}

/// The cluster, with what it had before.
struct Target<'a> {
    client: &'a Client,
    holders: BTreeMap<Holder, HolderInfo>,
    /// Each with its policy.
    access_keys: BTreeMap<String, Option<String>>,
}

/// Runs the verb. Keys come last, so that none works before all that is denied to it is.
pub async fn run(arguments: ImportArgs, client: &Client, format: Format) -> anyhow::Result<()> {
    let file = &arguments.file;
    let export = read(file).with_context(|| format!("cannot import {}", file.display()))?;
    let now_s = jiff::Timestamp::now().as_second();
    let mut plan = Plan::of(&export, arguments.root_user.as_deref(), now_s);
    let holders = client.rights().await?.into_iter().map(|info| (info.holder.clone(), info));
    let access_keys = client.s3_keys().await?.into_iter().map(|key| (key.access_key, key.policy));
    let target = Target { client, holders: holders.collect(), access_keys: access_keys.collect() };
    let removed_access_keys = target.remove_ended_keys(&mut plan).await?;
    target.leave_out_revoked(&mut plan, &arguments.readmit).await?;
    let Plan { users, groups, keys, failures, warnings, .. } = plan;
    let mut report = Report { removed_access_keys, warnings, failures, ..Report::default() };

    let mut ready = BTreeSet::new();
    for (name, policy) in users {
        if report.took("the user", &name, target.add_user(&name, policy, &groups).await)? {
            ready.insert(name.clone());
            report.users.push(name);
        }
    }
    for (name, mut group) in groups {
        group.members.retain(|member| report.users.contains(member));
        if report.took("the group", &name, target.add_group(&name, &group).await)? {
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
                let warning =
                    format!("the access key {access_key:?} exists here, and stays as it is");
                report.warnings.push(warning);
                continue;
            }
            _ => target.add_key(&access_key, key).await,
        };
        if report.took("the access key", &access_key, outcome)? {
            report.access_keys.push(access_key);
        }
    }
    print_outcome(format, &report, &report.describe())?;
    let failed = report.failures.len();
    ensure!(
        failed == 0,
        "{failed} of the users, groups and access keys could not be imported; all else was"
    );
    Ok(())
}

fn read(file: &Path) -> anyhow::Result<Export> {
    let mut bytes = Vec::new();
    std::fs::File::open(file)?.take(EXPORT_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= EXPORT_BYTES_MAX, "it has more than {EXPORT_BYTES_MAX} bytes");
    Ok(Export::read(&bytes)?)
}

impl Target<'_> {
    /// Nothing from a node of release 0.4.0, which cannot tell.
    async fn match_key(
        &self,
        access_key: &str,
        secret_key: &str,
    ) -> Result<Option<S3KeyMatch>, ClientError> {
        if_supported(self.client.match_s3_key(access_key, secret_key).await)
    }

    /// Removes the keys that no longer work in MinIO and have the same secret here. Says which.
    async fn remove_ended_keys(&self, plan: &mut Plan) -> Result<Vec<String>, ClientError> {
        let mut removed = Vec::new();
        for (access_key, secret_key) in &plan.ended_keys {
            if !self.access_keys.contains_key(access_key) {
                continue;
            }
            match self.match_key(access_key, secret_key).await? {
                Some(S3KeyMatch::Current) => {
                    self.client.remove_s3_key(access_key).await?;
                    removed.push(access_key.clone());
                }
                _ => plan.failures.push(format!(
                    "the access key {access_key:?} has ended in MinIO, and one of its name works here; if it is the \
                     same, run `onefold s3 key remove`"
                )),
            }
        }
        let imported =
            plan.users.keys().filter_map(|name| self.holders.get(&Holder::User(name.clone())));
        for access_key in imported.flat_map(|user| &user.access_keys) {
            if !plan.keys.contains_key(access_key) && !plan.ended_keys.contains_key(access_key) {
                plan.warnings.push(format!(
                    "the access key {access_key:?} works here, and MinIO lacks it; if it was deleted there, remove it"
                ));
            }
        }
        Ok(removed)
    }

    /// Takes the keys out of the plan that were revoked here, and the users who were removed with theirs.
    async fn leave_out_revoked(
        &self,
        plan: &mut Plan,
        readmitted: &[String],
    ) -> anyhow::Result<()> {
        for name in readmitted {
            ensure!(
                plan.keys.contains_key(name),
                "--readmit {name:?} names nothing that can be imported"
            );
        }
        let mut revoked = Vec::new();
        for (access_key, key) in &plan.keys {
            let is_readmitted =
                [access_key].into_iter().chain(&key.user).any(|name| readmitted.contains(name));
            if !is_readmitted
                && self.match_key(access_key, &key.secret_key).await? == Some(S3KeyMatch::Revoked)
            {
                revoked.push(access_key.clone());
            }
        }
        for name in revoked {
            plan.keys.remove(&name);
            // A user of MinIO has a key of its own name.
            if !self.holders.contains_key(&Holder::User(name.clone()))
                && plan.users.remove(&name).is_some()
            {
                plan.keys.retain(|_, key| key.user.as_ref() != Some(&name));
            }
            plan.warnings.push(format!(
                "{name:?} was revoked here, and is left out; --readmit brings it back"
            ));
        }
        Ok(())
    }

    /// A namesake with rights of its own may be somebody else. One without may be left of an interrupted run.
    fn check_namesake(&self, holder: &Holder, policy: Option<&str>) -> Result<(), Stop> {
        let Some(HolderInfo { role, rights, .. }) = self.holders.get(holder) else { return Ok(()) };
        let has_other_policy = rights.policy.as_deref().is_some_and(|own| Some(own) != policy);
        if has_other_policy
            || !rights.grants.is_empty()
            || role.is_some_and(|role| role != Role::Member)
        {
            let why = "one of that name has other rights here, and stays; remove it, and import again with --readmit";
            return Err(Stop::Refused(why.to_owned()));
        }
        Ok(())
    }

    async fn add_user(
        &self,
        name: &str,
        policy: Option<String>,
        groups: &BTreeMap<String, PlannedGroup>,
    ) -> Result<(), Stop> {
        let holder = Holder::User(name.to_owned());
        self.check_namesake(&holder, policy.as_deref())?;
        let is_planned = |group: &String| {
            groups.get(group).is_some_and(|group| group.members.iter().any(|member| member == name))
        };
        let mut joined = self.holders.get(&holder).into_iter().flat_map(|info| &info.memberships);
        if let Some(other) = joined.find(|group| !is_planned(group)) {
            return Err(Stop::Refused(format!(
                "one of that name is in the further group {other:?} here; take it out, and import again"
            )));
        }
        if !self.holders.contains_key(&holder) {
            let user = User { name: name.to_owned(), role: Role::Member };
            self.client.add_user(user, TOKEN_LIFETIME).await?;
        }
        if policy.is_some() {
            self.client.change_rights(holder, RightsChange::Policy(policy)).await?;
        }
        Ok(())
    }

    async fn add_group(&self, name: &str, group: &PlannedGroup) -> Result<(), Stop> {
        let holder = Holder::Group(name.to_owned());
        self.check_namesake(&holder, group.policy.as_deref())?;
        let mut present = self.holders.get(&holder).into_iter().flat_map(|info| &info.memberships);
        if let Some(other) = present.find(|member| !group.members.contains(member)) {
            return Err(Stop::Refused(format!(
                "one of that name has the further member {other:?} here; take that one out, and import again"
            )));
        }
        self.client
            .change_rights(holder.clone(), RightsChange::Join(group.members.clone()))
            .await?;
        Ok(self.client.change_rights(holder, RightsChange::Policy(group.policy.clone())).await?)
    }

    async fn add_key(&self, access_key: &str, key: PlannedKey) -> Result<(), Stop> {
        // Nobody can tell here which of the two is the narrower one.
        if self.access_keys.get(access_key).is_some_and(|own| own.is_some() && *own != key.policy) {
            let why =
                "it has another policy here, and stays; remove it, and import again with --readmit";
            return Err(Stop::Refused(why.to_owned()));
        }
        let new = NewS3Key {
            access_key: Some(access_key.to_owned()),
            secret_key: Some(key.secret_key),
            loopback_only: false,
            policy: key.policy,
        };
        let Some(user) = key.user else {
            self.client.create_s3_key(new).await?;
            return Ok(());
        };
        let of_user = self.holders.get(&Holder::User(user.clone()));
        let is_users =
            of_user.is_some_and(|info| info.access_keys.iter().any(|own| own == access_key));
        if self.access_keys.contains_key(access_key) && !is_users {
            let why = "it is somebody else's here, and stays; remove it, and import again";
            return Err(Stop::Refused(why.to_owned()));
        }
        self.client.create_user_key(&user, new).await?;
        Ok(())
    }
}

impl Report {
    /// Whether the cluster took it. A refusal is noted.
    fn took(&mut self, kind: &str, name: &str, outcome: Result<(), Stop>) -> anyhow::Result<bool> {
        match outcome {
            Ok(()) => Ok(true),
            Err(Stop::Refused(why)) => {
                self.failures.push(format!("{kind} {name:?}: {why}"));
                Ok(false)
            }
            Err(Stop::Cluster(error)) => Err(error).with_context(|| {
                format!("the import stopped at {kind} {name:?}, and goes on when it is run again")
            }),
        }
    }

    fn describe(&self) -> String {
        let warnings = self.warnings.iter().map(|warning| format!("warning: {warning}"));
        let failures = self.failures.iter().map(|failure| format!("not imported: {failure}"));
        let removals =
            self.removed_access_keys.iter().map(|key| format!("removed: the access key {key:?}"));
        let mut lines: Vec<String> = warnings.chain(removals).chain(failures).map(plain).collect();
        lines.push(format!(
            "users: {}, groups: {}, access keys: {}",
            self.users.len(),
            self.groups.len(),
            self.access_keys.len()
        ));
        lines.join("\n")
    }
}
