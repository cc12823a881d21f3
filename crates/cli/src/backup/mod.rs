//! `onefold backup`: making backups, looking at them, and removing them.

mod flags;
mod ls;
mod restore;
mod schedule;
mod show;
mod stopped;

use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Subcommand;
use onefold_admin::Retention;
use onefold_backup::{BackupName, CreateOptions, Depth, Expired, Held, Meter, Pruned, Repository};
use onefold_disaster::StoppedImage;
use onefold_image::{Cluster, Missing};
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};

use crate::Global;
use crate::output::{Format, Progress, Unit, bytes, counted, plain, print_outcome, print_rows};
use flags::{KeepArgs, Location, RateArgs, TargetArgs};
pub use schedule::ScheduleCommand;
use show::{Row, Summary};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// How long the removal of a lock may hold up the end. One that stays goes stale.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// What can be done.
#[derive(Subcommand)]
pub enum BackupCommand {
    /// Back up keys with their history, files with their versions, jobs, services and users. Only
    /// what the target lacks is stored.
    Create {
        #[command(flatten)]
        target: TargetArgs,
        #[command(flatten)]
        rate: RateArgs,
        /// Read and store everything anew, sharing nothing with earlier backups.
        #[arg(long)]
        full: bool,
        /// Continue in a target whose newest backup is of another cluster, which this one replaces.
        #[arg(long)]
        take_over: bool,
        #[command(flatten)]
        stopped: stopped::StoppedArgs,
    },
    /// List the backups in a target. Needs no cluster.
    List {
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Show one backup, and what it lacks. Needs no cluster.
    Show {
        #[command(flatten)]
        target: TargetArgs,
        /// Which backup [default: the newest].
        name: Option<BackupName>,
    },
    /// List the keyspaces, buckets or files in one backup. Needs no cluster.
    Ls(ls::LsArgs),
    /// Read backups and compare them with their checksums. Needs no cluster.
    Verify {
        #[command(flatten)]
        target: TargetArgs,
        #[command(flatten)]
        rate: RateArgs,
        /// Only this one.
        #[arg(long, value_name = "NAME")]
        backup: Option<BackupName>,
        /// Only look whether all data is there, without reading it.
        #[arg(long)]
        quick: bool,
    },
    /// Fill an empty cluster from a backup, or bring back one keyspace, bucket, folder or file.
    Restore(restore::RestoreArgs),
    /// Abandon interrupted restores of buckets, and free their space.
    Discard,
    /// Remove the named backups, and the data that no other needs. Needs no cluster.
    Remove {
        #[command(flatten)]
        target: TargetArgs,
        /// As `list` shows them.
        #[arg(required = true)]
        names: Vec<BackupName>,
    },
    /// Remove the backups that the --keep flags do not ask for, and the data that no other needs. Needs no cluster.
    Prune {
        #[command(flatten)]
        target: TargetArgs,
        #[command(flatten)]
        keep: KeepArgs,
        /// Remove this backup, whatever its age or state.
        #[arg(long, value_name = "NAME")]
        remove: Vec<BackupName>,
        /// Only say which backups would go.
        #[arg(long)]
        dry_run: bool,
    },
    /// Have the cluster back itself up regularly.
    #[command(subcommand)]
    Schedule(ScheduleCommand),
}

/// Runs the verb.
pub async fn run(command: BackupCommand, global: &Global) -> anyhow::Result<()> {
    let format = global.format();
    match command {
        BackupCommand::Create { target, rate, full, take_over, stopped } => {
            let options = CreateOptions { is_full: full, takes_over: take_over, time: None };
            let (place, meter) = (target.place()?, Meter::new(rate.bytes_per_second));
            let allows_missing = stopped.allow_missing;
            let origin = match stopped.image().await? {
                Some(image) => Origin::Folders(image),
                None => Origin::Cluster(cluster(global).await?),
            };
            let missing = create(&origin, &place, options, &meter, format).await?;
            ensure!(
                missing.is_empty() || allows_missing,
                "the backup is made, but lacks {missing}, which could not be read; earlier backups that may have \
                 good copies are kept, and the next one tries again"
            );
            Ok(())
        }
        BackupCommand::List { target } => show::list(&target.place()?, format).await,
        BackupCommand::Show { target, name } => show::one(&target.place()?, name, format).await,
        BackupCommand::Ls(arguments) => ls::run(arguments, format).await,
        BackupCommand::Verify { target, rate, backup, quick } => {
            let depth = if quick { Depth::Packs } else { Depth::Bytes };
            verify(&target.place()?, backup, depth, &Meter::new(rate.bytes_per_second), format)
                .await
        }
        BackupCommand::Restore(arguments) => restore::run(arguments, global).await,
        BackupCommand::Discard => {
            let buckets = onefold_image::discard_unfinished(&cluster(global).await?).await?;
            let text = format!("{buckets} unfinished buckets are discarded");
            print_outcome(format, &serde_json::json!({ "buckets": buckets }), &text)
        }
        BackupCommand::Remove { target, names } => {
            prune(&target.place()?, None, &names, false, format).await
        }
        BackupCommand::Prune { target, keep, remove, dry_run } => {
            prune(&target.place()?, keep.retention(), &remove, dry_run, format).await
        }
        BackupCommand::Schedule(command) => schedule::run(command, global).await,
    }
}

async fn cluster(global: &Global) -> anyhow::Result<Cluster> {
    Ok(Cluster::new(global.client().await?.any_node().clone()))
}

/// A line for each thing that a copy lacks, each after a line break.
pub(crate) fn list_missing(missing: &Missing) -> String {
    let mut text = String::new();
    for item in &missing.items {
        text += &format!("\nmissing: {}: {}", plain(item.name.clone()), plain(item.reason.clone()));
    }
    if missing.unnamed() > 0 {
        text += &format!("\nmissing: {} more", missing.unnamed());
    }
    text
}

async fn warn_if_inside(repository: &Repository, cluster: &Cluster) {
    if repository.lies_in(cluster).await {
        eprintln!(
            "warning: the target is a bucket of this cluster or lies in a node's data directory, so its backups would \
             be lost with the cluster; use a folder or a store elsewhere"
        );
    }
}

/// Does work on a repository with its progress shown, and leaves no lock there, even at Ctrl-C.
async fn run_with_progress<T, E: Into<anyhow::Error>>(
    repository: &Repository,
    shown: Option<(&str, &Meter)>,
    work: impl Future<Output = Result<T, E>>,
) -> anyhow::Result<T> {
    let mut progress = shown.map(|(what, meter)| (Progress::new(what, Unit::Bytes, 0), meter));
    let show = async {
        loop {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            if let Some((progress, meter)) = &mut progress {
                let (done, total) = meter.progress();
                progress.set(done, total);
            }
        }
    };
    let (mut interrupt, mut terminate) =
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let outcome = tokio::select! {
        outcome = work => Some(outcome.map_err(Into::into)),
        never = show => never,
        _ = interrupt.recv() => None,
        _ = terminate.recv() => None,
    };
    if let Some((progress, _)) = progress {
        progress.finish();
    }
    drop(tokio::time::timeout(CLOSE_TIMEOUT, repository.close()).await);
    outcome.context("interrupted; run the same command again to go on")?
}

/// What is backed up.
enum Origin {
    Cluster(Cluster),
    Folders(Box<StoppedImage>),
}

/// Answers what the backup lacks.
async fn create(
    origin: &Origin,
    Location { target, role, key }: &Location,
    options: CreateOptions,
    meter: &Meter,
    format: Format,
) -> anyhow::Result<Missing> {
    let failed = || format!("no backup was made in {target}");
    let repository =
        Repository::open_or_make(target, role.clone(), key.as_ref()).await.with_context(failed)?;
    if let Origin::Cluster(cluster) = origin {
        warn_if_inside(&repository, cluster).await;
    }
    let work = async {
        match origin {
            Origin::Cluster(cluster) => repository.back_up(cluster, options, meter).await,
            Origin::Folders(image) => repository.create(&**image, options, meter).await,
        }
    };
    let backup = run_with_progress(&repository, Some(("backing up", meter)), work)
        .await
        .with_context(failed)?;
    let summary = Summary::from(&backup);
    let mut text = format!(
        "backup {} is in {target}: {} and {}, {}; {} read, {} added",
        backup.name,
        counted(summary.keys, "key"),
        counted(summary.files, "file"),
        bytes(backup.bytes),
        bytes(backup.read_bytes),
        bytes(backup.stored_bytes),
    );
    if let Some(until) = backup.copied_until {
        text += &format!("\nit is of {}", show::describe_standby(until));
    }
    if key.is_none() {
        text += "\nit is not encrypted, and holds the cluster's access keys";
    }
    text += &list_missing(&backup.missing);
    let row =
        Row { name: backup.name, summary: Some(summary), problem: None, missing: backup.missing };
    print_outcome(format, &row, &text)?;
    Ok(row.missing)
}

async fn verify(
    place: &Location,
    only: Option<BackupName>,
    depth: Depth,
    meter: &Meter,
    format: Format,
) -> anyhow::Result<()> {
    let repository = place.open().await?;
    let work = repository.verify(only, depth, meter);
    let verdicts = run_with_progress(&repository, Some(("verifying", meter)), work).await;
    let rows: Vec<_> = verdicts
        .with_context(|| place.target.to_string())?
        .into_iter()
        .map(|verdict| Row {
            name: verdict.name,
            summary: None,
            problem: verdict.problem.map(|problem| problem.to_string()),
            missing: verdict.missing,
        })
        .collect();
    let good = if depth == Depth::Bytes { "whole" } else { "all there" };
    print_rows(format, &["backup", "state"], &rows, |row| {
        vec![row.name.to_string(), row.problem.clone().unwrap_or_else(|| good.into())]
    })?;
    for row in rows.iter().filter(|row| format == Format::Table && !row.missing.is_empty()) {
        println!("\nbackup {}{}", row.name, list_missing(&row.missing));
    }
    let bad = rows.iter().filter(|row| row.problem.is_some()).count();
    ensure!(
        bad == 0,
        "{bad} of {} backups are damaged or incomplete; a restore brings all that is intact in them. Make a new \
         one, which does not rely on what is damaged",
        rows.len()
    );
    Ok(())
}

#[derive(Serialize)]
struct PruneReport {
    #[serde(flatten)]
    pruned: Pruned,
    held: Vec<Held>,
}

async fn prune(
    place: &Location,
    retention: Option<Retention>,
    named: &[BackupName],
    is_dry_run: bool,
    format: Format,
) -> anyhow::Result<()> {
    let (repository, target) = (place.open().await?, || place.target.to_string());
    let expired = repository.expired(retention, named).await.with_context(target)?;
    let Expired { removable: removed, held, .. } = &expired;
    let verb = if is_dry_run { "would remove" } else { "removed" };
    let mut text: String = removed.iter().map(|name| format!("{verb} {name}\n")).collect();
    for held in held {
        text += &format!("{held}\n");
    }
    let pruned = match is_dry_run {
        true => Pruned { removed: removed.clone(), freed_bytes: None },
        false => run_with_progress(&repository, None, repository.prune_expired(&expired))
            .await
            .with_context(target)?,
    };
    text += &match pruned.freed_bytes {
        Some(freed) => format!("{} are free again", bytes(freed)),
        None if is_dry_run => "nothing was changed".into(),
        None => "the target is in use, or was by a process that was killed in the last 5 minutes; \
                 the next prune gives the room back"
            .into(),
    };
    print_outcome(format, &PruneReport { pruned, held: expired.held }, &text)
}
