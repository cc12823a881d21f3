//! `onefold kv snapshot`: files of the keyspace in etcd's form.

use std::path::PathBuf;

use clap::Subcommand;
use onefold_client::Client;
use onefold_kv::Kv;
use onefold_mirror::import::Examined;
use onefold_mirror::snapshot::save;
use serde::Serialize;

use super::endpoint::{self, TlsArgs};
use super::import::{self, Revisions};
use crate::observer::terminal;
use crate::output::{Format, bytes, print_json};

/// What can be done with snapshots.
#[derive(Subcommand)]
pub enum SnapshotCommand {
    /// Save the whole keyspace, with its history and leases, to a file that etcd can be restored
    /// from, too.
    Save {
        /// The file; it appears when it is whole.
        file: PathBuf,
        /// The user, where users are asked for.
        #[arg(long, value_name = "NAME:PASSWORD", env = "ONEFOLD_KV_USER", hide_env_values = true)]
        user: Option<String>,
        #[command(flatten)]
        tls: TlsArgs,
    },
    /// Check a file and show what is in it.
    Show {
        /// The file, saved here or by etcdctl.
        file: PathBuf,
    },
    /// Fill an empty keyspace from a file, as `import-etcd` does.
    Restore {
        /// The file, saved here or by etcdctl.
        file: PathBuf,
        #[command(flatten)]
        revisions: Revisions,
    },
}

/// Runs the verb.
pub async fn run(
    command: SnapshotCommand,
    client: &Client,
    keyspace: Option<&str>,
    kv: &dyn Kv,
    format: Format,
) -> anyhow::Result<()> {
    match command {
        SnapshotCommand::Save { file, user, tls } => {
            let source = endpoint::of_cluster(client, &tls, keyspace, user.as_deref()).await?;
            print_status(&save(&source, &file, &*terminal()).await?, format)
        }
        SnapshotCommand::Show { file } => status(file, format).await,
        SnapshotCommand::Restore { file, revisions } => {
            import::run(kv, &file, revisions, format).await
        }
    }
}

/// What a file holds.
#[derive(Serialize)]
struct Status {
    revision: u64,
    compacted: u64,
    records: u64,
    leases: u64,
    users: u64,
    roles: u64,
    bytes: u64,
    sha256: String,
    has_digest: bool,
}

/// Checks a file, and prints what it holds.
pub async fn status(path: PathBuf, format: Format) -> anyhow::Result<()> {
    print_status(&Examined::open(path, &*terminal()).await?, format)
}

fn print_status(Examined { file, contents }: &Examined, format: Format) -> anyhow::Result<()> {
    let status = Status {
        revision: contents.revision.get(),
        compacted: contents.compacted.get(),
        records: contents.records,
        leases: contents.leases,
        users: contents.users,
        roles: contents.roles,
        bytes: file.bytes(),
        sha256: onefold_files::etag::hexadecimal(&file.sha256()),
        has_digest: file.has_digest(),
    };
    if format == Format::Json {
        return print_json(&status);
    }
    println!("revision   {}, readable from {} on", status.revision, status.compacted);
    println!("records    {}", status.records);
    println!("leases     {}", status.leases);
    println!("users      {} with {} roles", status.users, status.roles);
    println!("size       {}", bytes(status.bytes));
    let checked = if status.has_digest { "as it says" } else { "not in the file" };
    println!("sha256     {} ({checked})", status.sha256);
    Ok(())
}
