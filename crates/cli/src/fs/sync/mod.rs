//! `onefold fs sync`: copies what is new or changed, and on request removes what is gone.
//!
//! Both sides are listed in the order of their names and taken in batches, so no whole listing is in memory.

mod batch;
mod difference;
mod empty_source;
mod filter;
mod listing;
mod side;
mod surplus;

use std::collections::BTreeSet;

use anyhow::Context;
use onefold_client::Client;
use serde::Serialize;

use self::batch::Batch;
use self::difference::Difference;
use self::filter::Filters;
use self::listing::{Item, Listing, Pairs};
use self::side::Side;
use self::surplus::Surplus;
use super::Files;
use super::check::unreadable_below;
use crate::output::{Format, bytes, print_json, print_rows};
use crate::transfer::Failures;

/// Names that are compared and copied together.
const BATCH_NAMES: usize = 5000;

const NO_ROOM: &str =
    "cannot keep the names that are to be removed; set TMPDIR to a folder with room";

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

/// One thing that would be done to the target.
#[derive(Serialize)]
struct Step {
    action: &'static str,
    path: String,
    bytes: u64,
}

/// What was done.
#[derive(Default, Serialize)]
struct Totals {
    copied: u64,
    bytes: u64,
    removed: u64,
    unchanged: u64,
}

/// One run of the command.
struct Run<'a> {
    client: &'a Client,
    files: &'a Files,
    arguments: &'a SyncArgs,
    source: &'a Side,
    target: &'a Side,
    /// The names that the target cannot read, once a file has looked unchanged.
    lost: Option<BTreeSet<String>>,
    /// How many files of the target take part.
    target_files: u64,
    /// The copies that a dry run would make.
    steps: Vec<Step>,
    totals: Totals,
    failures: Failures,
}

pub(super) async fn run(
    client: &Client,
    files: &Files,
    arguments: SyncArgs,
    format: Format,
) -> anyhow::Result<()> {
    let (source, target) = side::both(files, &arguments.source, &arguments.target).await?;
    source.require_folder(files).await?;
    let mut run = Run {
        client,
        files,
        arguments: &arguments,
        source: &source,
        target: &target,
        lost: None,
        target_files: 0,
        steps: Vec::new(),
        totals: Totals::default(),
        failures: Failures::default(),
    };
    let mut surplus = Surplus::new(&target, &arguments.filters);
    run.copy_all(&mut surplus).await?;

    let Run { target_files, mut steps, mut totals, failures, .. } = run;
    let empties_target =
        arguments.delete && totals.copied + totals.unchanged == 0 && target_files > 0;
    if empties_target {
        empty_source::warn(&source, &target, target_files);
    }
    if arguments.dry_run {
        for entry in surplus.read()? {
            let (name, bytes) = entry?;
            steps.push(Step { action: "remove", path: target.show(&name), bytes });
        }
        print_rows(format, &["action", "bytes", "path"], &steps, |step| {
            vec![step.action.to_owned(), step.bytes.to_string(), step.path.clone()]
        })?;
        return failures.end();
    }
    // Nothing is removed unless all else went well: what looks surplus may only have been unreadable.
    failures.end()?;
    if empties_target {
        empty_source::keep(files, &target, &mut surplus).await;
    }
    surplus.remove(files).await?;
    totals.removed = surplus.count;
    if format == Format::Json {
        return print_json(&totals);
    }
    let Totals { copied, removed, unchanged, .. } = totals;
    println!("{copied} copied ({}), {removed} removed, {unchanged} unchanged", bytes(totals.bytes));
    Ok(())
}

impl Run<'_> {
    /// Copies what differs, and with `--delete` notes what only the target has.
    async fn copy_all(&mut self, surplus: &mut Surplus<'_>) -> anyhow::Result<()> {
        let SyncArgs { delete, filters, .. } = self.arguments;
        let from = Listing::of_source(self.files, self.source, self.target);
        let to = Listing::of_target(self.files, self.target, self.source);
        let mut pairs = Pairs::new(from, to);
        let mut batch = Batch::default();
        let mut names: usize = 0;
        while let Some(pair) = pairs.next(&mut self.failures).await? {
            if matches!(pair.target, Some(Item::File(_))) && filters.matches(&pair.name) {
                self.target_files += 1;
            }
            if *delete {
                surplus.add(&pair).context(NO_ROOM)?;
            }
            names += 1;
            let last = names.is_multiple_of(BATCH_NAMES).then(|| pair.name.clone());
            batch.add(pair, filters);
            if let Some(last) = last {
                self.copy(&mut batch).await?;
                batch.clear(&last);
            }
        }
        self.copy(&mut batch).await?;
        surplus.finish().context(NO_ROOM)
    }

    async fn copy(&mut self, batch: &mut Batch) -> anyhow::Result<()> {
        let differences = batch.compare(self.files, self.arguments.checksum).await?;
        for (file, difference) in std::mem::take(&mut batch.files).into_iter().zip(differences) {
            if matches!(difference, Difference::Content) || self.is_lost(&file.name).await {
                self.totals.copied += 1;
                self.totals.bytes += file.source.bytes();
                batch.files.push(file);
                continue;
            }
            self.totals.unchanged += 1;
            if let Difference::Time(path, time) = difference
                && !self.arguments.dry_run
            {
                // The next comparison is quicker then.
                let file = std::fs::File::options().write(true).open(path);
                if let Err(error) = file.and_then(|file| file.set_modified(time)) {
                    tracing::debug!(%error, "a file keeps its time");
                }
            }
        }
        if self.arguments.dry_run {
            for file in &batch.files {
                let path = self.target.show(&file.name);
                self.steps.push(Step { action: "copy", path, bytes: file.source.bytes() });
            }
        } else if let Err(error) = batch.copy(self.files, self.source, self.target).await {
            self.failures.note(error)?;
        }
        Ok(())
    }

    async fn is_lost(&mut self, name: &str) -> bool {
        if self.lost.is_none() {
            self.lost = Some(find_lost(self.client, self.source, self.target).await);
        }
        self.lost.as_ref().is_some_and(|lost| lost.contains(name))
    }
}

/// Names of files that the target cannot read, and the source can. Their records show no difference.
async fn find_lost(client: &Client, source: &Side, target: &Side) -> BTreeSet<String> {
    let Side::Remote(target) = target else { return BTreeSet::new() };
    let search = async {
        let mut lost = unreadable_below(client, target).await?;
        if let Side::Remote(source) = source
            && !lost.is_empty()
        {
            lost = &lost - &unreadable_below(client, source).await?;
        }
        anyhow::Ok(lost)
    };
    // Older clusters have no check of files.
    search.await.unwrap_or_else(|error| {
        tracing::debug!(%error, "unreadable files are not looked for");
        BTreeSet::new()
    })
}
