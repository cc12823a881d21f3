//! `onefold fs import`: a bucket from another S3 store.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use onefold_admin::{IMPORT_NOTE_INTERVAL, ImportProgress, NoteImport, words};
use onefold_client::Client;
use onefold_image::Cluster;
use onefold_import::{Deletions, Depth, Error, Finding, Importer, Options, Report};
use onefold_types::tagged::Tagged;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::other_store::{
    self, CopyArgs, Direction, INTERRUPTED, Signals, StoreArgs, require_settled,
};
use crate::duration;
use crate::output::{Format, bytes, plain, print_outcome};

const DIRECTION: Direction = Direction { verb: "import", item: "version" };

const PASS_INTERVAL: Duration = Duration::from_secs(10);

/// What is imported, and how.
#[derive(Args)]
pub struct ImportArgs {
    /// The bucket, or a folder in it. The access key is found as AWS's tools find it.
    #[arg(value_name = "s3://BUCKET[/FOLDER]")]
    source: String,
    /// The bucket here, which is created if it is absent. Keys stay as they are.
    #[arg(value_name = "/BUCKET", value_parser = bucket)]
    target: String,
    /// Keep bringing changes, deletions too, until Ctrl-C or SIGTERM; then verify and end. Nothing is removed
    /// while more than a quarter of the versions is gone from the source.
    #[arg(long)]
    follow: bool,
    /// The pause between two passes of --follow [default: 10s].
    #[arg(long, value_name = "TIME", value_parser = duration::parse, requires = "follow")]
    interval: Option<Duration>,
    /// Remove what was imported earlier and is gone from the source, unless the source is empty.
    #[arg(long)]
    delete: bool,
    /// Remove what is gone from the source even if that is most of the bucket, or all.
    #[arg(long)]
    force_delete: bool,
    #[command(flatten)]
    copy: CopyArgs,
    #[command(flatten)]
    store: StoreArgs,
}

fn bucket(text: &str) -> Result<String, String> {
    let name = text.trim_matches('/');
    if name.contains('/') {
        return Err("write /BUCKET without a folder: objects keep their keys".into());
    }
    onefold_files::validate_bucket_name(name).map_err(|error| error.to_string())?;
    Ok(name.to_owned())
}

/// Runs the verb.
pub async fn run(arguments: ImportArgs, client: &Client, format: Format) -> anyhow::Result<()> {
    let ImportArgs { source, target, follow, .. } = arguments;
    let store = arguments.store.client(&source)?;
    let deletions = if arguments.force_delete {
        Deletions::Always
    } else if follow {
        Deletions::UnlessMany
    } else if arguments.delete {
        Deletions::UnlessSourceIsEmpty
    } else {
        Deletions::Keep
    };
    let options = Options {
        parallel: arguments.copy.parallel.into(),
        bytes_per_second: arguments.copy.bytes_per_second,
        deletions,
    };
    let depth = arguments.copy.depth();
    let mut progress = ImportProgress::default();
    progress.bucket.clone_from(&target);
    progress.source.clone_from(&source);
    let importer = Importer::new(store, Cluster::new(client.any_node().clone()), target, options);
    let interval = follow.then(|| arguments.interval.unwrap_or(PASS_INTERVAL));
    let run = Run { importer, client, progress: Mutex::new(progress) };
    let outcome = tokio::select! {
        outcome = run.import(interval, depth) => outcome,
        never = run.keep_telling() => match never {},
    };
    let outcome = conclude(outcome, &run.importer.report(), &source, format);
    {
        let mut progress = run.progress.lock();
        progress.has_ended = true;
        progress.phase = if outcome.is_ok() { "finished" } else { "stopped" }.to_owned();
        progress.problem = outcome.as_ref().err().map(ToString::to_string);
    }
    run.tell().await;
    outcome
}

/// Prints the report, and fails unless all was imported.
fn conclude(
    outcome: anyhow::Result<()>,
    report: &Report,
    source: &str,
    format: Format,
) -> anyhow::Result<()> {
    DIRECTION.explain(outcome, source, report.copied)?;
    print_outcome(format, report, &describe(report))?;
    ensure!(!report.is_removal_stopped, "{}", describe_stop(report.surplus));
    require_settled(report.differences)?;
    ensure!(
        report.failed == 0,
        "{} of the objects, versions and settings could not be imported; all else was",
        report.failed
    );
    Ok(())
}

/// One run of the command.
struct Run<'a> {
    importer: Importer,
    client: &'a Client,
    /// What the cluster is told, but for the counts.
    progress: Mutex<ImportProgress>,
}

impl Run<'_> {
    async fn import(&self, interval: Option<Duration>, depth: Depth) -> anyhow::Result<()> {
        let importer = &self.importer;
        let mut signals = Signals::new()?;
        let first_copy = async {
            match interval {
                Some(interval) => self.pass_despite_outages("copying", interval).await,
                None => self.show("copying", importer.pass(Depth::Listing)).await,
            }
        };
        signals.unless_received(first_copy).await.context(INTERRUPTED)??;
        if let Some(interval) = interval {
            eprintln!(
                "{}\nfollowing; to switch, stop the source's writers and press Ctrl-C",
                describe(&importer.report())
            );
            signals.unless_received(self.follow(interval)).await.transpose()?;
            eprintln!("bringing the last changes and verifying; Ctrl-C again leaves that out");
            let copying = self.show("copying", importer.pass(Depth::Listing));
            signals.unless_received(copying).await.context(INTERRUPTED)??;
        }
        let verifying = self.show("verifying", importer.finish(depth));
        Ok(signals.unless_received(verifying).await.context(INTERRUPTED)??)
    }

    /// A source that has never answered is not waited for: its address is more likely wrong.
    async fn pass_despite_outages(&self, phase: &str, interval: Duration) -> Result<(), Error> {
        loop {
            let passed = tokio::select! {
                passed = self.show(phase, self.importer.pass(Depth::Listing)) => passed,
                never = self.notice_recovery() => match never {},
            };
            match passed {
                Err(Error::Source(error))
                    if self.importer.has_reached_source()
                        && (error.may_pass() || !matches!(error.refusal().0, 400..429)) =>
                {
                    let problem = plain(format!("the source failed, and is tried again: {error}"));
                    eprintln!("{problem}");
                    self.progress.lock().problem = Some(problem);
                    tokio::time::sleep(interval.min(PASS_INTERVAL)).await;
                }
                passed => {
                    self.progress.lock().problem = None;
                    return passed;
                }
            }
        }
    }

    /// A pass may take days, so an outage is over as soon as the source lists something.
    async fn notice_recovery(&self) -> Infallible {
        loop {
            tokio::time::sleep(IMPORT_NOTE_INTERVAL).await;
            if self.importer.report().versions > 0 {
                self.progress.lock().problem = None;
            }
        }
    }

    /// Ends only with an error.
    async fn follow(&self, interval: Duration) -> Result<(), Error> {
        let mut last = None;
        let mut was_stopped = false;
        self.progress.lock().phase = "following".to_owned();
        loop {
            tokio::time::sleep(interval).await;
            self.pass_despite_outages("following", interval).await?;
            let Report { differences, failed, versions, surplus, is_removal_stopped, .. } =
                self.importer.report();
            if is_removal_stopped && !was_stopped {
                eprintln!("{}", describe_stop(surplus));
            }
            was_stopped = is_removal_stopped;
            if last.replace((differences, failed)) != Some((0, failed)) || differences > 0 {
                let changes = words::counted(differences, "change");
                let versions = words::counted(versions, "version");
                eprintln!("{changes} among {versions}; {failed} not imported");
            }
        }
    }

    async fn show<T>(&self, phase: &str, work: impl Future<Output = T>) -> T {
        phase.clone_into(&mut self.progress.lock().phase);
        let state = || {
            let report = self.importer.report();
            let label =
                format!("{phase}, {} read; versions listed so far", bytes(report.read_bytes));
            (label, report.done, report.versions)
        };
        other_store::with_progress(phase, state, work).await
    }

    async fn keep_telling(&self) -> Infallible {
        loop {
            tokio::time::sleep(IMPORT_NOTE_INTERVAL).await;
            self.tell().await;
        }
    }

    /// Tells the cluster how it stands. The import does not depend on that.
    async fn tell(&self) {
        if !self.importer.has_reached_source() {
            return;
        }
        let report = self.importer.report();
        let mut progress = self.progress.lock().clone();
        progress.versions = report.versions;
        progress.versions_done = report.done;
        progress.copied = report.copied;
        progress.read_bytes = report.read_bytes;
        progress.failed = report.failed;
        let cluster = Cluster::new(self.client.any_node().clone());
        let note = Tagged::new(&progress);
        if let Ok(Err(error)) =
            timeout(IMPORT_NOTE_INTERVAL, cluster.ask::<NoteImport>(&note)).await
        {
            tracing::debug!("the cluster is not told how the import stands: {error}");
        }
    }
}

/// The line of `onefold status`.
pub fn summary(import: &ImportProgress) -> String {
    let ImportProgress { bucket, source, phase, versions, versions_done, copied, .. } = import;
    let versions = words::counted(*versions, "version");
    let age = words::duration(import.age_ms / 1000);
    let state = if import.has_ended {
        format!("{phase} {age} ago")
    } else if import.is_silent() {
        format!("last heard {age} ago, {phase}")
    } else {
        phase.clone()
    };
    let mut line = format!(
        "import of {source} into /{bucket}: {state}; {versions_done} of {versions} compared, {copied} copied, {} read",
        bytes(import.read_bytes)
    );
    if import.failed > 0 {
        line += &format!(", {} not imported", import.failed);
    }
    line.extend(import.problem.iter().map(|problem| format!("; {problem}")));
    plain(line)
}

fn describe_stop(missing: u64) -> String {
    format!(
        "the source lacks {missing} of the versions here, so many that it may have lost them, and nothing is removed; \
         check the source, and give --force-delete if they were deleted on purpose"
    )
}

fn describe_failure(failure: &Finding) -> String {
    let version = failure.version.as_ref().map(|id| format!(" (version {id})")).unwrap_or_default();
    let key = failure.key.as_ref().map(|key| format!("{key:?}{version}: ")).unwrap_or_default();
    plain(format!("not imported: {key}{}", failure.reason))
}

fn describe(report: &Report) -> String {
    let Report { versions, copied, updated, removed, surplus, .. } = report;
    let failures = report.failures.iter().map(describe_failure).collect();
    let mut lines = DIRECTION.findings(&report.warnings, failures, report.failed);
    let versions = words::counted(*versions, "version");
    let gone = words::counted(*surplus, "version");
    if report.is_removal_stopped {
        lines.push(format!("kept {gone} that the source no longer has"));
    } else if *surplus > 0 {
        lines.push(format!(
            "kept {gone} that the source no longer has; --delete removes such versions"
        ));
    }
    lines.push(format!(
        "the source has {versions}, {}: {copied} copied, {updated} updated, {removed} removed",
        bytes(report.bytes)
    ));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_version_is_reported_in_the_singular() {
        let mut report = Report::default();
        report.versions = 1;
        report.surplus = 1;
        let text = describe(&report);
        assert!(text.contains("kept 1 version that") && text.contains("has 1 version,"), "{text}");
    }
}
