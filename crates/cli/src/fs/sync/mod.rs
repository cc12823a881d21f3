//! `onefold fs sync`: copies what is new or changed, and on request removes what is gone.

mod filter;
mod side;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::LocalBoxFuture;
use onefold_client::Client;
use onefold_copy::{Deletions, Options, Report, Run};
use onefold_files::FilePath;
use onefold_transfer::PARALLEL;
use onefold_transfer::sync::{FileCheck, FolderSync};
use serde::Serialize;

use self::filter::Filters;
use super::Files;
use super::check::unreadable_below;
use crate::observer::Terminal;
use crate::output::{Format, bytes, print_outcome};

#[derive(clap::Args)]
pub struct SyncArgs {
    /// The folder to copy from: a local one, or /BUCKET/FOLDER.
    source: String,
    /// The folder that becomes like it. Where a path could be either, write s3://BUCKET/FOLDER or
    /// file:///FOLDER.
    target: String,
    /// Remove what the source does not have. In the cluster it can be brought back with `undelete`.
    #[arg(long)]
    delete: bool,
    /// Show what would be done, and do nothing.
    #[arg(short = 'n', long, alias = "dryrun")]
    dry_run: bool,
    /// Compare checksums also where size and time are the same.
    #[arg(short, long)]
    checksum: bool,
    #[command(flatten)]
    filters: Filters,
}

impl SyncArgs {
    /// What it destroys, for the question on a terminal.
    pub fn consequence(&self) -> Option<String> {
        let Self { source, target, .. } = self;
        let removes = self.delete && !self.dry_run;
        removes.then(|| format!("removes from {target} what {source} lacks; --dry-run lists that"))
    }
}

/// The report, in the fields that the releases print.
#[derive(Serialize)]
struct Totals {
    copied: u64,
    bytes: u64,
    removed: u64,
    unchanged: u64,
}

pub(super) async fn run(
    client: &Client,
    files: &Files,
    arguments: SyncArgs,
    format: Format,
) -> anyhow::Result<()> {
    let (source, target) = side::both(files, &arguments.source, &arguments.target).await?;
    side::require_folder(files, &source).await?;
    let deletions = if arguments.delete { Deletions::UnlessMany } else { Deletions::Keep };
    let options = Options {
        parallel: PARALLEL,
        bytes_per_second: 0,
        deletions,
        is_dry_run: arguments.dry_run,
    };
    let terminal = Arc::new(Terminal::new(format));
    let run = Run::new(options, terminal.clone());
    let sync = FolderSync {
        files,
        check: &ClusterCheck(client),
        source: &source,
        target: &target,
        filter: &|name| arguments.filters.matches(name),
        compares_checksums: arguments.checksum,
        run: &run,
    };
    let outcome = sync.run().await;
    if arguments.dry_run {
        terminal.end_steps()?;
        return Ok(outcome?);
    }
    outcome?;
    let Report { copied, read_bytes, removed, listed, .. } = *run.report();
    let unchanged = listed.saturating_sub(copied);
    let text = format!(
        "{copied} copied ({}), {removed} removed, {unchanged} unchanged",
        bytes(read_bytes)
    );
    print_outcome(format, &Totals { copied, bytes: read_bytes, removed, unchanged }, &text)
}

/// Asks the cluster's check of files, which older releases lack.
struct ClusterCheck<'a>(&'a Client);

impl FileCheck for ClusterCheck<'_> {
    fn unreadable_below<'a>(
        &'a self,
        folder: &'a FilePath,
    ) -> LocalBoxFuture<'a, Option<BTreeSet<String>>> {
        Box::pin(async move {
            let found = unreadable_below(self.0, folder).await;
            found
                .inspect_err(|error| tracing::debug!(%error, "unreadable files are not looked for"))
                .ok()
        })
    }
}
