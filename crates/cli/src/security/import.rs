//! `onefold user import`: the users, groups and access keys of MinIO.

use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use onefold_client::Client;
use onefold_import::users::{EXPORT_BYTES_MAX, Export, Plan, Report, apply};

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

/// Runs the verb.
pub async fn run(arguments: ImportArgs, client: &Client, format: Format) -> anyhow::Result<()> {
    let file = &arguments.file;
    let export = read(file).with_context(|| format!("cannot import {}", file.display()))?;
    let now_s = jiff::Timestamp::now().as_second();
    let plan = Plan::of(&export, arguments.root_user.as_deref(), now_s);
    let report = apply(client.any_node(), plan, &arguments.readmit).await?;
    print_outcome(format, &report, &describe(&report))?;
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

fn describe(report: &Report) -> String {
    let warnings = report.warnings.iter().map(|warning| format!("warning: {warning}"));
    let failures = report.failures.iter().map(|failure| format!("not imported: {failure}"));
    let removals =
        report.removed_access_keys.iter().map(|key| format!("removed: the access key {key:?}"));
    let mut lines: Vec<String> = warnings.chain(removals).chain(failures).map(plain).collect();
    lines.push(format!(
        "users: {}, groups: {}, access keys: {}",
        report.users.len(),
        report.groups.len(),
        report.access_keys.len()
    ));
    lines.join("\n")
}
