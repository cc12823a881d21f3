//! `onefold kv import-etcd`.

use std::path::Path;

use clap::Args;
use onefold_etcd::snapshot::Contents;
use onefold_kv::Kv;
use onefold_mirror::import::{self, Examined};
use serde::Serialize;

use crate::observer::terminal;
use crate::output::{Format, counted, print_json};

/// How the revisions go on.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct Revisions {
    /// Raise the keyspace's revision by this much, so that revisions do not go back for clients that have seen later
    /// ones than the saved state.
    #[arg(long, value_name = "N", requires = "mark_compacted")]
    bump_revision: Option<u64>,
    /// Mark all earlier revisions as compacted, so that existing watches end and clients list everything again.
    /// Needed with --bump-revision.
    #[arg(long, requires = "bump_revision")]
    mark_compacted: bool,
}

impl Revisions {
    /// By how much they are raised.
    pub fn bump(self) -> Option<u64> {
        self.bump_revision
    }
}

/// What was imported.
#[derive(Serialize)]
struct Report {
    revision: u64,
    compacted: u64,
    records: u64,
    leases: u64,
    users: u64,
    roles: u64,
    /// Whether clients have to log in from now on.
    auth_enabled: bool,
}

/// Imports a file, or goes on with an import of it that was interrupted.
pub async fn run(
    kv: &dyn Kv,
    path: &Path,
    revisions: Revisions,
    format: Format,
) -> anyhow::Result<()> {
    let mut file = Examined::open(path.to_owned(), &*terminal()).await?;
    if let Some(amount) = revisions.bump() {
        file.bump_revision(amount)?;
    }
    let auth_enabled = file.import(kv, &*terminal()).await?;
    report(&file.contents, auth_enabled, format)
}

/// Imports the users and roles alone. Those that exist stay as they are.
pub async fn run_users(kv: &dyn Kv, path: &Path, format: Format) -> anyhow::Result<()> {
    let file = Examined::open(path.to_owned(), &*terminal()).await?;
    let auth_enabled = file.import_users(kv).await?;
    let Contents { users, roles, .. } = file.contents;
    if format == Format::Json {
        return print_json(&serde_json::json!({
            "users": users, "roles": roles, "auth_enabled": auth_enabled
        }));
    }
    print_users(&file.contents, auth_enabled);
    Ok(())
}

fn print_users(contents: &Contents, auth_enabled: bool) {
    println!(
        "imported {} users and {} roles; clients {} log in",
        contents.users,
        contents.roles,
        if auth_enabled { "have to" } else { "need not" }
    );
}

fn report(contents: &Contents, auth_enabled: bool, format: Format) -> anyhow::Result<()> {
    let report = Report {
        revision: contents.revision.get(),
        compacted: contents.compacted.get(),
        records: contents.records,
        leases: contents.leases,
        users: contents.users,
        roles: contents.roles,
        auth_enabled,
    };
    if format == Format::Json {
        return print_json(&report);
    }
    println!(
        "imported {} and {}: the keyspace is at revision {}, readable from {} on",
        counted(report.records, "record"),
        counted(report.leases, "lease"),
        report.revision,
        report.compacted
    );
    if contents.users + contents.roles > 0 {
        print_users(contents, auth_enabled);
    }
    Ok(())
}

/// Removes what an import has written that did not come to its end.
pub async fn abort(kv: &dyn Kv) -> anyhow::Result<()> {
    import::abort(kv).await?;
    println!("the keyspace has no unfinished import now");
    Ok(())
}
