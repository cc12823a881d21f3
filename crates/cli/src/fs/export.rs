//! `onefold fs export`: a copy of a bucket in another S3 store.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::Args;
use futures::future::BoxFuture;
use onefold_admin::ReportParts;
use onefold_client::Client;
use onefold_export::{Deletions, Depth, Error, Exporter, Finding, LossWitness, Options, Report};
use onefold_files::FilePath;
use onefold_files::journal::{ChangeCursor, ChangesRequest, WAIT_MAX};
use tokio::time::sleep;

use super::Files;
use super::other_store::{
    CopyArgs, Direction, INTERRUPTED, Signals, StoreArgs, require_settled, with_progress,
};
use super::paths::as_folder;
use crate::duration;
use crate::output::{Format, bytes, counted, plain, print_outcome};
use crate::reach::while_logged_in;

const DIRECTION: Direction = Direction { verb: "export", item: "file" };

const BATCH_INTERVAL: Duration = Duration::from_secs(1);
/// After either side has failed as a whole.
const OUTAGE_PAUSE: Duration = Duration::from_secs(5);
/// How often single keys that have failed are tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// What is exported, and how.
#[derive(Args)]
pub struct ExportArgs {
    /// The bucket here, or a folder in it.
    #[arg(value_name = "/BUCKET[/FOLDER]", value_parser = folder)]
    source: FilePath,
    /// Where its content goes. The bucket is created if it is absent. The access key is found as AWS's tools find it.
    #[arg(value_name = "s3://BUCKET[/FOLDER]")]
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

fn folder(text: &str) -> anyhow::Result<FilePath> {
    ensure!(text.starts_with('/'), "write the bucket here first, as /BUCKET, and then s3://BUCKET");
    as_folder(&text.parse()?)
}

impl ExportArgs {
    fn options(&self) -> Options {
        let deletions = if self.force_delete {
            Deletions::Always
        } else if self.delete {
            Deletions::UnlessMany
        } else {
            Deletions::Keep
        };
        Options {
            parallel: self.copy.parallel.into(),
            bytes_per_second: self.copy.bytes_per_second,
            deletions,
            decrypts: self.decrypt,
        }
    }
}

/// Runs the verb.
pub async fn run(
    arguments: ExportArgs,
    client: &Client,
    files: &Files,
    format: Format,
) -> anyhow::Result<()> {
    let source = &arguments.source;
    let store = arguments.store.client(&arguments.target)?;
    let witness = Box::new(StatusWitness(client.clone()));
    let exporter =
        Exporter::new(files.clone(), source.clone(), store, arguments.options(), witness);
    let outcome = while_logged_in(client, export(&exporter, files, &arguments)).await;
    exporter.abort_uploads().await;
    let report = exporter.report();
    DIRECTION.explain(outcome, &source.to_string(), report.copied)?;
    print_outcome(format, &report, &describe(&report))?;
    require_settled(report.differences)?;
    ensure!(
        report.failed == 0,
        "{} of the keys could not be exported; all others were",
        report.failed
    );
    ensure!(!report.is_removal_stopped, "{}", describe_stop(report.surplus));
    Ok(())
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

async fn export(exporter: &Exporter, files: &Files, arguments: &ExportArgs) -> anyhow::Result<()> {
    let mut signals = Signals::new()?;
    signals.unless_received(exporter.prepare()).await.context(INTERRUPTED)??;
    if arguments.follow {
        let mut follower = Follower {
            exporter,
            files,
            arguments,
            cursor: None,
            has_copied: false,
            retried: Instant::now(),
        };
        signals.unless_received(follower.run()).await.transpose()?;
        ensure!(follower.has_copied, INTERRUPTED);
        eprintln!("copying the last changes and verifying; Ctrl-C again leaves that out");
    }
    let copying = show(exporter, "copying", exporter.pass(Depth::Listing));
    signals.unless_received(copying).await.context(INTERRUPTED)??;
    let verifying = show(exporter, "verifying", exporter.finish(arguments.copy.depth()));
    Ok(signals.unless_received(verifying).await.context(INTERRUPTED)??)
}

/// Compares once, and then follows the journal.
struct Follower<'a> {
    exporter: &'a Exporter,
    files: &'a Files,
    arguments: &'a ExportArgs,
    /// All changes before it are in the target or among the report's failures. Nothing while a comparison is due.
    cursor: Option<ChangeCursor>,
    /// Whether the first comparison has ended.
    has_copied: bool,
    retried: Instant,
}

impl Follower<'_> {
    /// Ends only with an error that will not pass.
    async fn run(&mut self) -> Result<(), Error> {
        loop {
            let outcome =
                if self.cursor.is_some() { self.follow().await } else { self.compare().await };
            match outcome {
                Err(error) if error.may_pass() => {
                    eprintln!("{}", plain(format!("the export waits and tries again: {error}")));
                    self.exporter.abort_uploads().await;
                    sleep(OUTAGE_PAUSE).await;
                }
                outcome => outcome?,
            }
        }
    }

    fn request(&self) -> ChangesRequest {
        let source = &self.arguments.source;
        let mut request = ChangesRequest::new(source.bucket(), source.key(), self.cursor.clone());
        request.wait = WAIT_MAX;
        request
    }

    async fn compare(&mut self) -> Result<(), Error> {
        // Before the listings, so that the journal has whatever they miss.
        let start = self.files.changes(self.request()).await?.next;
        // Changes of tags and headers that a gap has swallowed show in no listing.
        let is_quick = self.arguments.copy.depth() == Depth::Listing && !self.has_copied;
        let depth = if is_quick { Depth::Listing } else { Depth::Metadata };
        show(self.exporter, "copying", self.exporter.pass(depth)).await?;
        self.cursor = Some(start);
        self.has_copied = true;
        self.retried = Instant::now();
        let report = self.exporter.report();
        eprintln!("{}", describe(&report));
        if report.is_removal_stopped {
            eprintln!("{}", describe_stop(report.surplus));
        }
        eprintln!("following; Ctrl-C copies the last changes, verifies and ends");
        Ok(())
    }

    async fn follow(&mut self) -> Result<(), Error> {
        let page = self.files.changes(self.request()).await?;
        if let Some(gap) = page.gap {
            eprintln!("the journal has a gap, so both sides are compared again: {gap}");
            self.cursor = None;
            return Ok(());
        }
        let before = self.exporter.report();
        self.exporter.apply(&page.changes).await?;
        self.cursor = Some(page.next);
        if self.retried.elapsed() >= RETRY_INTERVAL {
            self.exporter.retry().await?;
            self.retried = Instant::now();
            if before.has_forgotten_keys {
                self.cursor = None;
            }
        }
        print_news(&before, &self.exporter.report(), page.rows_behind);
        if page.rows_behind == 0 {
            sleep(self.arguments.interval.unwrap_or(BATCH_INTERVAL)).await;
        }
        Ok(())
    }
}

fn print_news(before: &Report, now: &Report, rows_behind: u64) {
    for warning in &now.warnings.as_slice()[before.warnings.as_slice().len()..] {
        eprintln!("warning: {warning}");
    }
    for failure in now.failures.iter().filter(|failure| !before.failures.contains(failure)) {
        eprintln!("{}", describe_failure(failure));
    }
    let changes = now.differences - before.differences;
    if changes > 0 || now.failed != before.failed {
        eprintln!(
            "changes: {changes} exported, {rows_behind} waiting; keys not exported: {}",
            now.failed
        );
    }
}

async fn show<T>(exporter: &Exporter, what: &str, work: impl Future<Output = T>) -> T {
    let state = || {
        let report = exporter.report();
        (
            format!("{what}, {} read; files listed so far", bytes(report.read_bytes)),
            report.files,
            report.files,
        )
    };
    with_progress(what, state, work).await
}

fn describe_stop(surplus: u64) -> String {
    format!(
        "{surplus} of the target's objects have no file here, and they are not removed: they are so many that they may be \
         other data, or the cluster was rolled back and they may be a last copy; check both names and `onefold doctor`, \
         and give --force-delete if they are to go"
    )
}

fn describe_failure(failure: &Finding) -> String {
    plain(format!("not exported: {:?}: {}", failure.key, failure.reason))
}

fn describe(report: &Report) -> String {
    let Report { files, copied, updated, removed, surplus, .. } = report;
    let failures = report.failures.iter().map(describe_failure).collect();
    let mut lines = DIRECTION.findings(&report.warnings, failures, report.failed);
    if *surplus > 0 && !report.is_removal_stopped {
        lines.push(format!(
            "{surplus} of the target's objects have no file here; --delete removes them"
        ));
    }
    let files = counted(*files, "file");
    let size = bytes(report.bytes);
    lines.push(format!(
        "the source has {files}, {size}: {copied} copied, {updated} updated, {removed} removed"
    ));
    lines.join("\n")
}
