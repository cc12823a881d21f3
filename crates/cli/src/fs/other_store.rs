//! What `fs import` and `fs export` share: the way to another S3 store, flags, signals and the report.

use std::task::Poll;
use std::time::Duration;

use anyhow::{bail, ensure};
use clap::{Args, ValueEnum};
use futures::{Stream, stream};
use onefold_admin::words::counted;
use onefold_copy::{Deletions, Depth, Options, Report, Schedule};
use onefold_s3_client::{Client, S3Flags, Settings, environment};
use tokio::signal::unix::{SignalKind, signal};

use crate::observer::Terminal;
use crate::output::{Format, bytes, plain, print_outcome};
use crate::size;

#[derive(Args)]
pub(super) struct CopyArgs {
    /// What is compared at the end.
    #[arg(long, value_name = "DEPTH", value_enum, default_value = "metadata")]
    verify: Verify,
    /// Objects that are copied at once.
    #[arg(long, value_name = "N", default_value = "32", value_parser = clap::value_parser!(u16).range(1..=512))]
    parallel: u16,
    /// Copy at most so much a second, like 50M; 0 for no limit.
    #[arg(long, value_name = "BYTES", value_parser = size::parse_rate, default_value = "0")]
    bytes_per_second: u64,
    /// Show what would be copied, updated and removed, and change nothing on either side.
    #[arg(short = 'n', long, conflicts_with = "follow")]
    pub(super) dry_run: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum Verify {
    /// What listings show, such as ETags.
    Listing,
    /// Also metadata and tags, and an import's locks: one request for each version.
    Metadata,
    /// Also every byte, read again on both sides.
    Content,
}

impl CopyArgs {
    pub(super) fn options(&self, deletions: Deletions) -> Options {
        let Self { parallel, bytes_per_second, dry_run, .. } = *self;
        Options { parallel: parallel.into(), bytes_per_second, deletions, is_dry_run: dry_run }
    }

    /// `follow` is the pause of a run that follows.
    pub(super) fn schedule(&self, follow: Option<Duration>) -> Schedule {
        let depth = match self.verify {
            Verify::Listing => Depth::Listing,
            Verify::Metadata => Depth::Metadata,
            Verify::Content => Depth::Content,
        };
        Schedule { depth, follow }
    }
}

#[derive(Args, Clone)]
pub(super) struct StoreArgs {
    /// The URL of the other store [default: AWS_ENDPOINT_URL, the profile's, or AWS].
    #[arg(long, value_name = "URL")]
    s3_endpoint: Option<String>,
    /// Its region [default: AWS_REGION, the profile's, or us-east-1].
    #[arg(long)]
    region: Option<String>,
    /// The profile in ~/.aws that has the access key [default: AWS_PROFILE].
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// The CA certificates to trust there [default: AWS_CA_BUNDLE, the profile's, or the system's].
    #[arg(long, value_name = "FILE")]
    ca_bundle: Option<String>,
}

impl StoreArgs {
    /// A client of `s3://BUCKET[/FOLDER]`.
    pub(super) fn client(&self, place: &str) -> anyhow::Result<Client> {
        let Self { s3_endpoint: endpoint, region, profile, ca_bundle } = self.clone();
        let flags = S3Flags { endpoint, region, profile, ca_bundle };
        let (place, role) = Settings::load(flags, &environment)?.target(place)?;
        Ok(Client::new(&place, role, &environment)?)
    }
}

/// An item for each Ctrl-C and SIGTERM.
pub(super) fn signals() -> std::io::Result<impl Stream<Item = ()> + Unpin> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(stream::poll_fn(move |context| match interrupt.poll_recv(context) {
        Poll::Pending => terminate.poll_recv(context),
        received => received,
    }))
}

/// The words in which the reports of the two commands differ.
pub(super) struct Wording {
    /// `import` or `export`.
    pub(super) verb: &'static str,
    /// What it copies, in the singular.
    pub(super) item: &'static str,
    /// What can fail, in the plural.
    pub(super) fallible: &'static str,
    /// The line on what the source lacks and the target has kept, if any is due.
    pub(super) describe_surplus: fn(&Report) -> Option<String>,
    /// Why the guard has kept so many items.
    pub(super) describe_stop: fn(u64) -> String,
}

impl Wording {
    /// Adds to the error of a run how far it got.
    pub(super) fn explain(
        &self,
        outcome: anyhow::Result<()>,
        source: &str,
        copied: u64,
    ) -> anyhow::Result<()> {
        let Self { verb, item, .. } = self;
        let items = counted(copied, item);
        match outcome {
            Err(error) if copied > 0 => {
                bail!(
                    "the {verb} of {source} stopped after {items}, and goes on when it is run again: {error}"
                )
            }
            Err(error) => bail!("cannot {verb} {source}: {error}"),
            Ok(()) => Ok(()),
        }
    }

    /// Prints the report of a run that has ended, and fails unless the target is like the source.
    pub(super) fn conclude(&self, report: &Report, format: Format) -> anyhow::Result<()> {
        let mut fields = serde_json::to_value(report)?;
        fields[format!("{}s", self.item)] = report.listed.into();
        print_outcome(format, &fields, &self.describe(report))?;
        ensure!(!report.is_removal_stopped, "{}", (self.describe_stop)(report.surplus));
        ensure!(
            report.differences == 0,
            "the source is still changing; stop its writers and run this again, or use --follow"
        );
        self.require_no_failure(report)
    }

    /// Ends the steps of a dry run, and fails if the run would.
    pub(super) fn conclude_dry_run(
        &self,
        outcome: anyhow::Result<()>,
        source: &str,
        report: &Report,
        terminal: &Terminal,
    ) -> anyhow::Result<()> {
        terminal.end_steps()?;
        self.explain(outcome, source, 0)?;
        eprintln!("{}\nthis was a dry run, which has changed nothing", self.describe(report));
        ensure!(!report.is_removal_stopped, "{}", (self.describe_stop)(report.surplus));
        ensure!(
            report.failed == 0,
            "{} of the {} would not be {}ed",
            report.failed,
            self.fallible,
            self.verb
        );
        Ok(())
    }

    fn require_no_failure(&self, report: &Report) -> anyhow::Result<()> {
        let Self { verb, fallible, .. } = self;
        ensure!(
            report.failed == 0,
            "{} of the {fallible} could not be {verb}ed; all else was",
            report.failed
        );
        Ok(())
    }

    /// The report as text.
    pub(super) fn describe(&self, report: &Report) -> String {
        let Report { listed, copied, updated, removed, failed, failures, .. } = report;
        let verb = self.verb;
        let warnings = report.warnings.as_slice().iter();
        let mut lines = Vec::from_iter(warnings.map(|warning| format!("warning: {warning}")));
        lines.extend(failures.iter().map(|failure| plain(format!("not {verb}ed: {failure}"))));
        if let unlisted @ 1.. = failed - failures.len() as u64 {
            lines.push(format!("not {verb}ed: {unlisted} more"));
        }
        lines.extend((self.describe_surplus)(report));
        let items = counted(*listed, self.item);
        let size = bytes(report.bytes);
        lines.push(format!(
            "the source has {items}, {size}: {copied} copied, {updated} updated, {removed} removed"
        ));
        lines.join("\n")
    }
}
