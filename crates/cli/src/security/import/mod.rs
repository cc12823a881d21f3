//! `onefold user import`: the users, groups and access keys of MinIO.

mod revoked;
mod target;

use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use onefold_admin::S3KeyMatch;
use onefold_client::Client;
use onefold_import::users::{EXPORT_BYTES_MAX, Export, Plan};
use serde::Serialize;

use self::target::{Stop, Target};
use crate::output::{Format, plain, print_outcome};

/// What is imported.
#[derive(Args)]
pub struct ImportArgs {
    /// The zip file that `mc admin cluster iam export ALIAS` writes.
    file: PathBuf,
    /// The name of MinIO's root user, whose service accounts become access keys without a user.
    #[arg(long, value_name = "NAME")]
    root_user: Option<String>,
    /// A user, group or access key that is imported although it was removed here, or has lost rights or its secret.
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

/// Runs the verb. Keys come last, so that none works before all that is denied to it is.
pub async fn run(arguments: ImportArgs, client: &Client, format: Format) -> anyhow::Result<()> {
    let file = &arguments.file;
    let export = read(file).with_context(|| format!("cannot import {}", file.display()))?;
    let now_s = jiff::Timestamp::now().as_second();
    let mut plan = Plan::of(&export, arguments.root_user.as_deref(), now_s);
    let target = Target::read(client).await?;
    let removed_access_keys = revoked::remove_ended_keys(&target, &mut plan).await?;
    let left_out = revoked::leave_out(&target, &mut plan, &arguments.readmit).await?;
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
