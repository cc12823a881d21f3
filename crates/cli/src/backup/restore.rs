//! `onefold backup restore`: which backup, what of it, and where to.

use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use clap::{ArgGroup, Args};
use onefold_backup::{BackupName, Choice, Meter};
use onefold_image::{At, LoadOptions, Loaded, Manifest, Selection};
use onefold_kv::AuthQuery;
use onefold_types::{Revision, Timestamp};
use serde::Serialize;

use super::flags::{RateArgs, TargetArgs, end_of_second, moment, path};
use super::{cluster, list_missing, run_with_progress};
use crate::Global;
use crate::kv::etcd::import::Revisions;
use crate::near_name::suggestion;
use crate::output::{bytes, counted, print_outcome, time};

/// What is restored.
#[derive(Args)]
#[command(group(ArgGroup::new("part").args(["keyspace", "path"])))]
pub struct RestoreArgs {
    #[command(flatten)]
    target: TargetArgs,
    /// Which backup [default: the newest, or that which --at needs].
    #[arg(long, value_name = "NAME")]
    backup: Option<BackupName>,
    /// Only this keyspace, into a cluster that may be in use.
    #[arg(long, value_name = "NAME")]
    keyspace: Option<String>,
    /// Only this bucket, folder or file, into a bucket that does not exist yet.
    #[arg(long, value_name = "/BUCKET[/PATH]", value_parser = path, conflicts_with = "bump_revision")]
    path: Option<(String, String)>,
    /// With --path, bring back this named key although it was removed. All objects under it become readable again.
    #[arg(long, value_name = "NAME", requires = "path")]
    restore_key: Vec<String>,
    /// Give the keyspace or the bucket this name.
    #[arg(long, value_name = "NAME", requires = "part")]
    to: Option<String>,
    /// As it was at this time: a keyspace by its history, anything else by the last backup before.
    #[arg(long, value_name = "TIME", value_parser = moment)]
    at: Option<Timestamp>,
    /// The keyspace as it was at this revision.
    #[arg(long, value_name = "N", requires = "keyspace", conflicts_with_all = ["at", "path"])]
    revision: Option<u64>,
    #[command(flatten)]
    revisions: Revisions,
    #[command(flatten)]
    rate: RateArgs,
}

#[derive(Serialize)]
struct Report {
    backup: BackupName,
    taken: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    copied_until: Option<Timestamp>,
    #[serde(flatten)]
    loaded: Loaded,
}

/// Runs the verb.
pub async fn run(arguments: RestoreArgs, global: &Global) -> anyhow::Result<()> {
    let RestoreArgs {
        target,
        backup,
        keyspace,
        path,
        restore_key,
        to,
        at,
        revision,
        revisions,
        rate,
    } = arguments;
    let choice = match (backup, at, &keyspace) {
        (Some(_), Some(_), None) => {
            let problem =
                "--backup and --at both choose the backup; give one, or name a --keyspace";
            return Err(crate::usage::WrongUsage(problem.to_owned()).into());
        }
        (Some(name), ..) => Choice::Named(name),
        (None, None, _) => Choice::Newest,
        (None, Some(moment), None) => Choice::Before(end_of_second(moment)),
        (None, Some(moment), Some(_)) => Choice::Including(moment),
    };
    let place = target.place()?;
    let (repository, cluster) = (place.open().await?, cluster(global).await?);
    let meter = Arc::new(Meter::new(rate.bytes_per_second));
    let work = async {
        let stored = repository.stored(choice, Arc::clone(&meter)).await?;
        let (backup, taken) = (stored.backup().name, stored.backup().image.taken);
        let selection = match (keyspace, path) {
            (Some(name), _) => {
                let moment = at.filter(|moment| end_of_second(*moment) < taken).map(At::Moment);
                let at = revision.map(|revision| At::Revision(Revision(revision))).or(moment);
                Selection::Keyspace { name, to, at }
            }
            (None, Some((bucket, folder))) => {
                Selection::Files { bucket, folder, to, keys: restore_key }
            }
            (None, None) => {
                // A part may need none of the archived packs.
                stored.check_archived().await.with_context(|| {
                    format!("backup {backup} cannot be read yet, and the cluster was not touched")
                })?;
                Selection::Everything
            }
        };
        let near_name = near_name(&selection, &stored.backup().image);
        let options = LoadOptions { selection, bump_revision: revisions.bump() };
        let loaded = match onefold_image::load(&cluster, &stored, &options).await {
            Err(error) if !near_name.is_empty() => bail!("{error}{near_name}"),
            loaded => loaded?,
        };
        anyhow::Ok(Report { backup, taken, copied_until: stored.backup().copied_until, loaded })
    };
    let report = run_with_progress(&repository, Some(("restoring", &meter)), work).await;
    let report = report.with_context(|| format!("cannot restore from {}", place.target))?;
    print_outcome(global.format(), &report, &describe(&report))?;
    for name in &report.loaded.removed_keys {
        eprintln!(
            "warning: the key {name} was removed here, so the files under it cannot be read; to bring it back, \
             restore one of them with --path, --to and --restore-key {name}"
        );
    }
    for name in &report.loaded.with_lifecycle_rules {
        eprintln!(
            "warning: the bucket {name} has its lifecycle rules again, which remove expired files within minutes; \
             to keep those, restore them with --path and --to"
        );
    }
    warn_of_etcd_users(global, &report.loaded).await;
    let missing = &report.loaded.missing;
    ensure!(
        missing.is_empty(),
        "all is restored but {missing}; another backup may have that: see `onefold backup verify`, and restore it \
         with --backup and --path or --keyspace"
    );
    Ok(())
}

/// A suggestion for a keyspace or bucket that the backup does not have.
fn near_name(selection: &Selection, image: &Manifest) -> String {
    match selection {
        Selection::Keyspace { name, .. } if image.keyspace(name).is_none() => {
            suggestion(name, image.keyspaces.iter().map(|it| &it.name))
        }
        Selection::Files { bucket, .. } if image.bucket(bucket).is_none() => {
            suggestion(bucket, image.buckets.iter().map(|it| &it.name))
        }
        _ => String::new(),
    }
}

/// Only the cluster that a keyspace was in knows what became of its etcd users after the backup.
async fn warn_of_etcd_users(global: &Global, loaded: &Loaded) {
    let Ok(client) = global.client().await else { return };
    for name in loaded.keyspaces.keys() {
        if loaded.with_later_users.contains(name) {
            eprintln!(
                "the keyspace {name:?} has the etcd users and roles that it had last, and not those of the backup"
            );
            continue;
        }
        let Ok(keyspace) = client.keyspace(name).await else { continue };
        if keyspace.auth().ask(AuthQuery::Status).await.is_ok_and(|status| status.is_enabled) {
            eprintln!(
                "warning: the keyspace {name:?} has the etcd users and passwords of the backup; repeat each later \
                 `onefold kv user remove`, `passwd` and `revoke`"
            );
        }
    }
}

fn describe(Report { backup, taken, copied_until, loaded }: &Report) -> String {
    let mut text = format!("restored from backup {backup}, taken {}", time(taken.get()));
    if let Some(until) = copied_until {
        text += &format!("\nit is of {}", super::show::describe_standby(*until));
    }
    for (name, revision) in &loaded.keyspaces {
        text += &format!("\nkeyspace {} is at revision {revision}", name.escape_debug());
    }
    if let Some(noted) = loaded.as_of {
        let noted = time(noted.get());
        text += &format!(", as at {noted}: the last time before --at that its revision was noted");
    }
    if loaded.buckets > 0 {
        let files = counted(loaded.files, "file");
        let buckets = counted(loaded.buckets, "bucket");
        text += &format!("\n{files} in {buckets}, {} copied", bytes(loaded.bytes));
    }
    text + &list_missing(&loaded.missing)
}
