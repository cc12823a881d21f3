//! What `fs import` and `fs export` share: the way to another S3 store, flags, signals, progress and the report.

use std::time::Duration;

use anyhow::{bail, ensure};
use clap::{Args, ValueEnum};
use onefold_admin::words::counted;
use onefold_s3_client::{Client, Depth, S3Flags, Settings, Warnings, environment};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::output::{Progress, Unit, parse_bytes};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
pub(super) const INTERRUPTED: &str = "interrupted";

#[derive(Args)]
pub(super) struct CopyArgs {
    /// What is compared at the end.
    #[arg(long, value_name = "DEPTH", value_enum, default_value = "metadata")]
    verify: Verify,
    /// Objects that are copied at once.
    #[arg(long, value_name = "N", default_value = "32", value_parser = clap::value_parser!(u16).range(1..=512))]
    pub(super) parallel: u16,
    /// Copy at most so much a second, like 50M; 0 for no limit.
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes, default_value = "0")]
    pub(super) bytes_per_second: u64,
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
    pub(super) fn depth(&self) -> Depth {
        match self.verify {
            Verify::Listing => Depth::Listing,
            Verify::Metadata => Depth::Metadata,
            Verify::Content => Depth::Content,
        }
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

/// Ctrl-C and SIGTERM.
pub(super) struct Signals(Signal, Signal);

impl Signals {
    pub(super) fn new() -> std::io::Result<Self> {
        Ok(Self(signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?))
    }

    /// Does work until one comes.
    pub(super) async fn unless_received<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            outcome = work => Some(outcome),
            _ = self.0.recv() => None,
            _ = self.1.recv() => None,
        }
    }
}

/// Shows what `state` answers while the work lasts: a label, the items that are done, and all that are known.
pub(super) async fn with_progress<T>(
    what: &str,
    state: impl Fn() -> (String, u64, u64),
    work: impl Future<Output = T>,
) -> T {
    let mut progress = Progress::new(what, Unit::Items, 0);
    let show = async {
        loop {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            let (label, done, total) = state();
            progress.rename(&label);
            progress.set(done, total);
        }
    };
    let outcome = tokio::select! {
        outcome = work => outcome,
        never = show => never,
    };
    progress.finish();
    outcome
}

/// The words in which the reports of the two commands differ.
pub(super) struct Direction {
    /// `import` or `export`.
    pub(super) verb: &'static str,
    /// What it copies, in the singular.
    pub(super) item: &'static str,
}

impl Direction {
    /// Adds to the error of a run how far it got.
    pub(super) fn explain(
        &self,
        outcome: anyhow::Result<()>,
        source: &str,
        copied: u64,
    ) -> anyhow::Result<()> {
        let Self { verb, item } = self;
        let items = counted(copied, item);
        match outcome {
            Err(error) if copied > 0 => bail!(
                "the {verb} of {source} stopped after {items}, and goes on when it is run again: {error}"
            ),
            Err(error) => bail!("cannot {verb} {source}: {error}"),
            Ok(()) => Ok(()),
        }
    }

    /// The first lines of a report. `failed` includes the failures that are only counted.
    pub(super) fn findings(
        &self,
        warnings: &Warnings,
        failures: Vec<String>,
        failed: u64,
    ) -> Vec<String> {
        let warnings = warnings.as_slice().iter();
        let mut lines = Vec::from_iter(warnings.map(|warning| format!("warning: {warning}")));
        let unlisted = failed - failures.len() as u64;
        lines.extend(failures);
        if unlisted > 0 {
            lines.push(format!("not {}ed: {unlisted} more", self.verb));
        }
        lines
    }
}

/// Fails if the last comparison still found differences.
pub(super) fn require_settled(differences: u64) -> anyhow::Result<()> {
    ensure!(
        differences == 0,
        "the source is still changing; stop its writers and run this again, or use --follow"
    );
    Ok(())
}
