//! `onefold fs export`: a copy of a bucket in another S3 store.

use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use futures::future::BoxFuture;
use onefold_admin::ReportParts;
use onefold_client::Client;
use onefold_copy::{Deletions, Direction, Report, Run};
use onefold_export::{Exporter, LossWitness, describe_stop};
use onefold_files::FilePath;
use onefold_transfer::paths::as_folder;

use super::Files;
use super::other_store::{CopyArgs, StoreArgs, Wording, signals};
use crate::duration;
use crate::observer::Terminal;
use crate::output::Format;
use crate::reach::while_logged_in;

const WORDING: Wording =
    Wording { verb: "export", item: "file", fallible: "keys", describe_surplus, describe_stop };

const BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// What is exported, and how.
#[derive(Args)]
pub struct ExportArgs {
    /// The bucket here, or a folder in it.
    #[arg(value_name = "/BUCKET[/FOLDER]", value_parser = folder)]
    source: FilePath,
    /// Where its content goes. The bucket is created if it is absent. The access key is found as AWS's tools find it.
    #[arg(value_name = "s3://BUCKET[/FOLDER]", value_parser = crate::usage::s3_location)]
    target: String,
    /// Keep copying changes until Ctrl-C or SIGTERM; then verify and end.
    #[arg(long)]
    follow: bool,
    /// The pause in which --follow gathers changes once it has caught up [default: 1s].
    #[arg(long, value_name = "TIME", value_parser = duration::parse, requires = "follow")]
    interval: Option<Duration>,
    /// Remove the target's objects that have no file here, unless a comparison finds more than a quarter of them so.
    #[arg(long)]
    delete: bool,
    /// Remove them even if they are most of the target, or all.
    #[arg(long)]
    force_delete: bool,
    /// Do not ask the target to encrypt the files that are under SSE-S3 here.
    #[arg(long)]
    decrypt: bool,
    #[command(flatten)]
    copy: CopyArgs,
    #[command(flatten)]
    store: StoreArgs,
}

impl ExportArgs {
    /// What it destroys, for the question on a terminal.
    pub fn consequence(&self) -> Option<String> {
        let Self { source, target, .. } = self;
        let removes = (self.delete || self.force_delete) && !self.copy.dry_run;
        removes.then(|| format!("removes from {target} what {source} lacks; --dry-run lists that"))
    }
}

fn folder(text: &str) -> anyhow::Result<FilePath> {
    ensure!(text.starts_with('/'), "write the bucket here first, as /BUCKET, and then s3://BUCKET");
    Ok(as_folder(&text.parse()?)?)
}

/// Runs the verb.
pub async fn run(
    arguments: ExportArgs,
    client: &Client,
    files: &Files,
    format: Format,
) -> anyhow::Result<()> {
    let ExportArgs { source, follow, interval, copy, .. } = arguments;
    let store = arguments.store.client(&arguments.target)?;
    let deletions = if arguments.force_delete {
        Deletions::Always
    } else if arguments.delete {
        Deletions::UnlessMany
    } else {
        Deletions::Keep
    };
    let terminal = Arc::new(Terminal::following(format, describe_comparison));
    let run = Run::new(copy.options(deletions), terminal.clone());
    let witness = Box::new(StatusWitness(client.clone()));
    let exporter =
        Exporter::new(files.clone(), source.clone(), store, run, arguments.decrypt, witness);
    let schedule = copy.schedule(follow.then(|| interval.unwrap_or(BATCH_INTERVAL)));
    let exporting = async { Ok(onefold_copy::copy(&exporter, schedule, signals()?).await?) };
    let outcome = while_logged_in(client, exporting).await;
    exporter.abort_uploads().await;
    let report = exporter.run().report().clone();
    if copy.dry_run {
        return WORDING.conclude_dry_run(outcome, &source.to_string(), &report, &terminal);
    }
    WORDING.explain(outcome, &source.to_string(), report.copied)?;
    WORDING.conclude(&report, format)
}

/// Finds rollbacks in the cluster's status.
struct StatusWitness(Client);

impl LossWitness for StatusWitness {
    fn reports_rollback(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let mut parts = ReportParts::default();
            parts.status = true;
            match self.0.report(parts).await {
                Ok(report) => {
                    !report.rollbacks.is_empty()
                        || report.nodes.iter().any(|member| member.has_seen_rollback)
                }
                Err(error) => {
                    eprintln!(
                        "warning: the export cannot tell whether the cluster was rolled back: {error}"
                    );
                    false
                }
            }
        })
    }
}

fn describe_surplus(report: &Report) -> Option<String> {
    let surplus = report.surplus;
    let line =
        format!("{surplus} of the target's objects have no file here; --delete removes them");
    (surplus > 0 && !report.is_removal_stopped).then_some(line)
}

fn describe_comparison(report: &Report) -> String {
    let mut lines = vec![WORDING.describe(report)];
    lines.extend(report.is_removal_stopped.then(|| describe_stop(report.surplus)));
    lines.push("following; Ctrl-C copies the last changes, verifies and ends".to_owned());
    lines.join("\n")
}
