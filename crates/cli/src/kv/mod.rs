//! `onefold kv`: the key-value store.

mod coordinate;
pub mod etcd;
mod history;
mod holder;
mod keyspace;
mod lease;
mod limits;
mod mirror;
mod nodes;
mod quoting;
mod read;
mod script;
mod text;
mod users;
mod watch;

use std::ffi::OsString;
use std::io::Read;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use bytes::Bytes;
use clap::{Args, Subcommand};
use onefold_kv::{
    CompactRequest, DeleteRangeRequest, Kv, LeaseId, PutRequest, RangeRequest, WatchRequest,
};
use onefold_types::Revision;
use serde::Serialize;
use text::Record;

use crate::Global;
use crate::output::{Format, print_json, print_outcome};
use crate::reach::while_logged_in;

/// Which keyspace, and what to do in it.
#[derive(Args)]
pub struct KvArgs {
    /// The keyspace; without it, the keyspace `default`.
    #[arg(long, global = true, env = "ONEFOLD_KEYSPACE", value_name = "NAME")]
    keyspace: Option<String>,
    #[command(subcommand)]
    command: KvCommand,
}

impl KvArgs {
    /// The keyspace that the command removes, unless it is forced to.
    pub fn keyspace_to_remove(&self) -> Option<&str> {
        match &self.command {
            KvCommand::Keyspaces(keyspace::KeyspaceCommand::Remove {
                name, force: false, ..
            }) => Some(name),
            _ => None,
        }
    }

    /// What the command destroys, if a person should be asked. Deleting one key is everyday work.
    pub fn consequence(&self) -> Option<String> {
        if let Some(name) = self.keyspace_to_remove() {
            return Some(format!("removes the keyspace {name} with all that is in it"));
        }
        Some(match &self.command {
            KvCommand::Del { span, .. } if !span.is_one() => format!("deletes {}", span.in_words()),
            KvCommand::Compact { revision, .. } => {
                format!("discards the history before revision {revision}")
            }
            KvCommand::Lease(lease::LeaseCommand::Remove { id }) => {
                format!("ends the lease {id}, and deletes its keys")
            }
            KvCommand::User(users::UserCommand::Remove { name }) => {
                format!("removes the etcd user {name}")
            }
            KvCommand::Role(users::RoleCommand::Remove { name }) => {
                format!("removes the etcd role {name}")
            }
            _ => return None,
        })
    }
}

/// What can be done with keys.
#[derive(Subcommand)]
pub enum KvCommand {
    /// Write a key.
    Put {
        /// The key.
        key: OsString,
        /// The value; - or nothing reads it from standard input.
        #[arg(allow_hyphen_values = true)]
        value: Option<OsString>,
        /// Attach the key to a lease.
        #[arg(long, value_name = "ID", value_parser = text::parse_lease)]
        lease: Option<LeaseId>,
        /// Print the version before.
        #[arg(long)]
        prev_kv: bool,
        /// Keep the key's value, and change its lease only.
        #[arg(long, conflicts_with = "value")]
        ignore_value: bool,
        /// Keep the key's lease.
        #[arg(long, conflicts_with = "lease")]
        ignore_lease: bool,
    },
    /// Read keys: each key on a line, its value on the next.
    Get(read::GetArgs),
    /// Delete keys and print how many there were.
    Del {
        #[command(flatten)]
        span: Span,
        /// Print what was deleted.
        #[arg(long)]
        prev_kv: bool,
    },
    /// Print every change, until Ctrl-C.
    Watch {
        #[command(flatten)]
        span: Span,
        /// From this revision on, which may be past.
        #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
        rev: u64,
        /// Print the version before as well.
        #[arg(long)]
        prev_kv: bool,
        /// Run a line of shell at each event, with ONEFOLD_WATCH_EVENT, ONEFOLD_WATCH_KEY,
        /// ONEFOLD_WATCH_VALUE and ONEFOLD_WATCH_REVISION in its environment, and with the
        /// ETCD_WATCH_… variables of etcd's tool.
        #[arg(long, value_name = "COMMAND")]
        exec: Option<String>,
        /// The same, as a program with its arguments behind `--`.
        #[arg(last = true, conflicts_with = "exec")]
        command: Vec<String>,
    },
    /// Run a transaction read from standard input or a file. It has lines of conditions, an empty line, operations
    /// if they hold, an empty line, operations if not.
    ///
    /// A condition is value("k") = "v", or mod, create, ver, lease compared by =, !=, < or > with a
    /// number. An operation is put KEY VALUE, get KEY [--prefix] or del KEY [--prefix].
    ///
    /// As with etcdctl, a word without quotes around it is taken as it is, and so is one in single
    /// quotes. In double quotes, \n, \t, \", \\, \xff and the other escapes of Go hold.
    Txn {
        /// Read it from this file.
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Discard the history before a revision.
    Compact {
        /// The oldest revision that stays readable.
        revision: u64,
        /// Wait until the history is removed from the disk.
        #[arg(long)]
        physical: bool,
    },
    /// Create, keep and remove leases.
    #[command(subcommand)]
    Lease(lease::LeaseCommand),
    /// Create, list and remove keyspaces: independent stores in one cluster.
    #[command(subcommand, name = "keyspace")]
    Keyspaces(keyspace::KeyspaceCommand),
    /// Create, change and list the users who log in to the etcd API.
    #[command(subcommand)]
    User(users::UserCommand),
    /// Create, change and list what roles may do with which keys.
    #[command(subcommand)]
    Role(users::RoleCommand),
    /// Enable, disable or show authentication at the etcd API.
    #[command(subcommand)]
    Auth(users::AuthCommand),
    /// Hold a lock until Ctrl-C, or while a command runs.
    Lock {
        /// The lock's name.
        name: String,
        /// Seconds after which the lock of a dead holder is free.
        #[arg(long, default_value_t = 10, value_parser = crate::duration::seconds::<i64>)]
        ttl: i64,
        /// Run this while the lock is held, and exit with its code.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<String>,
    },
    /// Take part in an election until Ctrl-C, or watch one.
    Elect {
        /// The election's name.
        name: String,
        /// What to proclaim when elected; without it, print who is elected.
        value: Option<String>,
        /// Print who is elected, now and from now on.
        #[arg(long, short, conflicts_with = "value")]
        listen: bool,
        /// Seconds after which a dead leader is replaced.
        #[arg(long, default_value_t = 10, value_parser = crate::duration::seconds::<i64>)]
        ttl: i64,
    },
    /// Show each node's replica of the store.
    Status,
    /// Read through each node, and fail unless all answer.
    Health,
    /// Print every change as a line of JSON, in order, up to now.
    History {
        /// Only keys that begin so.
        #[arg(long, default_value = "")]
        prefix: String,
        /// The first revision; where the readable history begins unless given.
        #[arg(long, default_value_t = 0)]
        from_rev: u64,
        /// The last revision.
        #[arg(long)]
        to_rev: Option<u64>,
    },
    /// Save, check and restore files of the whole keyspace.
    #[command(subcommand)]
    Snapshot(etcd::snapshot::SnapshotCommand),
    /// Fill the empty keyspace from a file of `etcdctl snapshot save`, or a stopped member's data directory.
    /// All revisions, versions, leases, users and roles come along. An import that was interrupted goes on.
    ImportEtcd {
        /// The file, or the folder that etcd was started with.
        #[arg(required_unless_present = "abort")]
        file: Option<PathBuf>,
        /// Remove what an unfinished import has written.
        #[arg(long, conflicts_with = "file")]
        abort: bool,
        /// Only the users and roles, for instance those that an import could not take over.
        #[arg(long, requires = "file")]
        users_only: bool,
        #[command(flatten)]
        revisions: etcd::import::Revisions,
    },
    /// Keep keys the same as those of a running etcd, until Ctrl-C.
    Mirror(mirror::MirrorArgs),
}

/// Which keys are meant.
#[derive(Args)]
pub struct Span {
    /// The key.
    #[arg(default_value = "")]
    key: OsString,
    /// The first key beyond, for a range.
    range_end: Option<OsString>,
    /// Every key that begins so.
    #[arg(long, conflicts_with = "range_end")]
    prefix: bool,
    /// Every key from this one on.
    #[arg(long, conflicts_with_all = ["range_end", "prefix"])]
    from_key: bool,
}

impl Span {
    fn parts(&self) -> anyhow::Result<(Bytes, Bytes)> {
        let key = text::bytes(self.key.clone());
        if self.prefix {
            let request = RangeRequest::prefix(key);
            return Ok((request.key, request.range_end));
        }
        if self.from_key {
            let key = if key.is_empty() { Bytes::from_static(b"\0") } else { key };
            return Ok((key, Bytes::from_static(b"\0")));
        }
        ensure_usage!(!key.is_empty(), "which key? Give a key, or --prefix for all of them");
        Ok((key, text::bytes(self.range_end.clone().unwrap_or_default())))
    }

    /// The keys of a span that is not one key.
    fn in_words(&self) -> String {
        let key = &self.key;
        match &self.range_end {
            Some(end) => format!("all keys from {key:?} up to {end:?}"),
            None if key.is_empty() => "all keys".to_owned(),
            None if self.prefix => format!("all keys that begin with {key:?}"),
            None => format!("all keys from {key:?} on"),
        }
    }

    fn is_one(&self) -> bool {
        !self.prefix && !self.from_key && self.range_end.is_none()
    }
}

/// Runs the verb.
pub async fn run(arguments: KvArgs, global: &Global) -> anyhow::Result<ExitCode> {
    let KvArgs { keyspace, command } = arguments;
    let format = global.format();
    // A file is checked where there is no cluster, too.
    if let KvCommand::Snapshot(etcd::snapshot::SnapshotCommand::Show { file }) = command {
        etcd::snapshot::status(file, format).await?;
        return Ok(ExitCode::SUCCESS);
    }
    let client = &global.client().await?;
    let kv = match (&keyspace, &command) {
        (Some(name), _) if !matches!(command, KvCommand::Keyspaces(_)) => {
            client.keyspace(name).await?
        }
        _ => client.kv(),
    };
    match command {
        KvCommand::Keyspaces(command) => keyspace::run(command, client, format).await?,
        KvCommand::Put { key, value, lease, prev_kv, ignore_value, ignore_lease } => {
            let value = if ignore_value { Bytes::new() } else { read_value(value)? };
            let request = PutRequest {
                lease: lease.unwrap_or_default(),
                prev_kv,
                ignore_value,
                ignore_lease,
                ..PutRequest::new(text::bytes(key), value)
            };
            put(&*kv, request, format).await?;
        }
        KvCommand::Get(arguments) => read::run(&*kv, arguments, format).await?,
        KvCommand::Del { span, prev_kv } => {
            let (key, range_end) = span.parts()?;
            delete(
                &*kv,
                keyspace.as_deref(),
                DeleteRangeRequest { key, range_end, prev_kv },
                format,
            )
            .await?;
        }
        KvCommand::Watch { span, rev, prev_kv, exec, command } => {
            let (key, range_end) = span.parts()?;
            let from_revision = Revision(rev);
            let request =
                WatchRequest { key, range_end, from_revision, prev_kv, ..WatchRequest::default() };
            let action = match exec {
                Some(line) => watch::Action::Shell(line),
                None if command.is_empty() => watch::Action::None,
                None => watch::Action::Program(command),
            };
            while_logged_in(client, watch::run(&kv, request, &action, format)).await?;
        }
        KvCommand::Txn { file } => {
            let text = script::read(file.as_deref())?;
            let answer = kv.txn(script::parse(&text)?).await?;
            script::print(&answer, format)?;
        }
        KvCommand::Compact { revision, physical } => {
            let revision = Revision(revision);
            kv.compact(CompactRequest { revision, physical }).await?;
            let text = format!("compacted revision {revision}");
            print_outcome(format, &serde_json::json!({ "compacted": revision }), &text)?;
        }
        KvCommand::Lease(command) => lease::run(command, &kv, format).await?,
        KvCommand::Lock { name, ttl, command } => {
            return coordinate::lock(&*kv, &name, ttl, &command).await;
        }
        KvCommand::Elect { name, value: Some(value), ttl, .. } => {
            coordinate::campaign(&*kv, &name, &value, ttl).await?;
        }
        KvCommand::Elect { name, value: None, .. } => coordinate::observe(&*kv, &name).await?,
        KvCommand::Status => nodes::status(client, format).await?,
        KvCommand::Health => return nodes::health(client, format).await,
        KvCommand::History { prefix, from_rev, to_rev } => {
            let from_revision = Revision(from_rev);
            let watch = WatchRequest { from_revision, ..WatchRequest::prefix(prefix) };
            history::run(&kv, watch, to_rev.map(Revision)).await?;
        }
        KvCommand::Snapshot(command) => {
            etcd::snapshot::run(command, client, keyspace.as_deref(), &*kv, format).await?;
        }
        KvCommand::ImportEtcd { file: Some(file), users_only: true, .. } => {
            etcd::import::run_users(&*kv, &file, format).await?;
        }
        KvCommand::ImportEtcd { file: Some(file), revisions, .. } => {
            etcd::import::run(&*kv, &file, revisions, format).await?;
        }
        KvCommand::ImportEtcd { file: None, .. } => etcd::import::abort(&*kv).await?,
        KvCommand::User(command) => users::run_user(command, kv.auth(), format).await?,
        KvCommand::Role(command) => users::run_role(command, kv.auth(), format).await?,
        KvCommand::Auth(command) => users::run_auth(command, kv.auth(), format).await?,
        KvCommand::Mirror(arguments) => mirror::run(&kv, arguments).await?,
    }
    Ok(ExitCode::SUCCESS)
}

fn read_value(value: Option<OsString>) -> anyhow::Result<Bytes> {
    match value {
        Some(value) if value != "-" => Ok(text::bytes(value)),
        _ => {
            let mut read = Vec::new();
            std::io::stdin().read_to_end(&mut read).context("cannot read standard input")?;
            Ok(read.into())
        }
    }
}

async fn put(kv: &dyn Kv, request: PutRequest, format: Format) -> anyhow::Result<()> {
    #[derive(Serialize)]
    struct Written {
        revision: Revision,
        previous: Option<Record>,
    }
    let answer = kv.put(request).await?;
    let done =
        Written { revision: answer.header.revision, previous: answer.prev_kv.map(Record::from) };
    match format {
        Format::Json => print_json(&done)?,
        Format::Table => {
            println!("OK");
            if let Some(previous) = &done.previous {
                previous.print(false, false)?;
            }
        }
    }
    Ok(())
}

async fn delete(
    kv: &dyn Kv,
    keyspace: Option<&str>,
    request: DeleteRangeRequest,
    format: Format,
) -> anyhow::Result<()> {
    let wants_previous = request.prev_kv;
    let is_everything = matches!(request.key[..], [] | [0]) && request.range_end[..] == [0];
    let answer = kv.delete_range(request).await?;
    // An unset variable in a script looks the same, and etcdctl's users rely on this form.
    if is_everything && answer.deleted > 0 {
        let before = answer.header.revision.get() - 1;
        let keyspace = keyspace.map(|name| format!(" --keyspace {name}")).unwrap_or_default();
        eprintln!(
            "warning: no key was given, so all keys were deleted. Revision {before} still has them until it is \
             compacted: `onefold kv get{keyspace} --prefix --rev {before}`"
        );
    }
    let previous: Vec<Record> = answer.prev_kvs.into_iter().map(Record::from).collect();
    match format {
        Format::Json if wants_previous => {
            print_json(&serde_json::json!({ "deleted": answer.deleted, "previous": previous }))?
        }
        Format::Json => print_json(&serde_json::json!({ "deleted": answer.deleted }))?,
        Format::Table => {
            println!("{}", answer.deleted);
            previous.iter().try_for_each(|record| record.print(false, false))?;
        }
    }
    Ok(())
}
