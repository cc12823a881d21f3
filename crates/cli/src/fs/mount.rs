//! `onefold fs mount` and `onefold fs mounts`, and the program as the `mount.onefold` of `/etc/fstab`.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail};
use clap::{Args, value_parser};
use onefold_client::Client;
use onefold_files::mount::{MountId, MountInfo, Mounts};
use onefold_files::{FilePath, MountClient, RemoteFiles};
use onefold_mount::{CacheOptions, Options, User, daemon};
use serde_json::{Value, json};

use super::{fstab, mount_nodes};
use crate::duration::seconds_within;
use crate::output::{Format, plain, print_json, print_outcome, print_rows, time_in_utc};
use crate::size;

/// Tells the process that `--background` has started.
const IS_DETACHED: &str = "_ONEFOLD_DETACHED";

const BUFFER_BYTES_MIN: u64 = 16 << 20;
const CACHE_BYTES_MIN: u64 = 16 << 20;

/// The user and the group `nobody`.
const NOBODY: u32 = 65534;

/// The number above it stands for no user.
const ID_MAX: i64 = u32::MAX as i64 - 1;

/// Mounts that `onefold status` names without `--all`.
const SHOWN_MAX: usize = 10;

/// How long `onefold fs mounts` waits for the answer about one bucket.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Args)]
pub struct MountArgs {
    /// /BUCKET or /BUCKET/FOLDER
    source: FilePath,
    /// A directory of this machine.
    directory: PathBuf,
    /// Refuse all changes.
    #[arg(long)]
    read_only: bool,
    /// Accept names and files that are up to so many seconds old, which the nearest replica answers by itself.
    #[arg(long, value_name = "SECONDS", requires = "read_only", value_parser = seconds_within(1..=onefold_files::STALENESS_MAX.as_secs()))]
    max_staleness_seconds: Option<u64>,
    /// Be the only writer of the bucket; others can still read. This is faster for many small files.
    #[arg(long, conflicts_with_all = ["read_only", "sync"])]
    exclusive: bool,
    /// Let the machine's other users in, as far as modes and owners allow. All act with this login.
    #[arg(long)]
    allow_other: bool,
    /// Let no program be run from it.
    #[arg(long)]
    noexec: bool,
    /// Make each write durable before it returns.
    #[arg(long)]
    sync: bool,
    /// Show this user as the owner of all files. Other mounts see the stored owners.
    #[arg(long, value_name = "NUMBER", value_parser = value_parser!(u32).range(..=ID_MAX))]
    uid: Option<u32>,
    /// Show this group as that of all files.
    #[arg(long, value_name = "NUMBER", value_parser = value_parser!(u32).range(..=ID_MAX))]
    gid: Option<u32>,
    /// Show all files with all permissions but these, such as 027. Only programs are executable.
    #[arg(long, value_name = "OCTAL", value_parser = parse_umask)]
    umask: Option<u32>,
    /// Give root only the rights of the user --anonuid, who also owns what root creates.
    #[arg(long)]
    root_squash: bool,
    /// The user that a squashed root counts as.
    #[arg(long, default_value_t = NOBODY, value_name = "NUMBER", requires = "root_squash", value_parser = value_parser!(u32).range(1..=ID_MAX))]
    anonuid: u32,
    /// The group that a squashed root counts as.
    #[arg(long, default_value_t = NOBODY, value_name = "NUMBER", requires = "root_squash", value_parser = value_parser!(u32).range(..=ID_MAX))]
    anongid: u32,
    /// How long a call waits for the cluster before it fails with EIO.
    #[arg(long, default_value_t = 120, value_name = "SECONDS", value_parser = seconds_within(1..=3000_u64))]
    timeout_seconds: u64,
    /// Wait that long for a cluster that does not answer yet, as at boot.
    #[arg(long)]
    wait: bool,
    /// How long the mount's locks stay after it has died or lost the cluster.
    #[arg(long, default_value_t = 20, value_name = "SECONDS", value_parser = seconds_within(2..=3600_u32))]
    lease_seconds: u32,
    /// Memory for gathered writes and for reading ahead: bytes, or with K, M or G.
    #[arg(long, default_value = "256M", value_name = "BYTES", value_parser = size::parse)]
    buffer_bytes: u64,
    /// Keep what is read in this directory of a local disk, also for the next mount.
    #[arg(long, value_name = "DIR")]
    cache_dir: Option<PathBuf>,
    /// The most that the cache takes of its disk: bytes, or with K, M, G or T.
    #[arg(long, default_value = "10G", value_name = "BYTES", requires = "cache_dir", value_parser = size::parse)]
    cache_bytes: u64,
    /// Keep encrypted files in the cache too, as plaintext.
    #[arg(long, requires = "cache_dir")]
    cache_encrypted: bool,
    /// Let files that are opened only for reading bypass the page cache. This is faster for
    /// large reads of more data than fits into memory.
    #[arg(long)]
    direct_reads: bool,
    /// Return once it is mounted, and leave a process that ends when it is unmounted.
    #[arg(long)]
    background: bool,
    /// The file to which that process appends its errors, in place of syslog.
    #[arg(long, value_name = "FILE", requires = "background")]
    log_file: Option<PathBuf>,
}

impl MountArgs {
    pub(super) fn patience(&self) -> Duration {
        if self.wait { Duration::from_secs(self.timeout_seconds) } else { Duration::ZERO }
    }
}

#[derive(Args)]
pub struct MountsArgs {
    /// Free the locks of this mount, and have all its calls fail until it is mounted again.
    #[arg(long, value_name = "MOUNT")]
    evict: Option<String>,
}

fn parse_umask(text: &str) -> Result<u32, String> {
    let umask = u32::from_str_radix(text, 8).ok().filter(|umask| *umask <= 0o777);
    umask.ok_or_else(|| "write an octal number from 0 to 777, such as 027".to_owned())
}

/// Turns the command line of `mount.onefold` into `onefold fs mount`. The guard of a mount does its work here, and ends.
pub fn accept_program_name(arguments: &mut Vec<OsString>) -> anyhow::Result<()> {
    if onefold_mount::run_if_guard(arguments) {
        std::process::exit(0);
    }
    let Some((program, given)) = arguments.split_first() else { return Ok(()) };
    if Path::new(program).file_name() != Some("mount.onefold".as_ref()) {
        return Ok(());
    }
    let line = fstab::translate(given)?;
    for warning in &line.warnings {
        eprintln!("warning: {warning}");
    }
    if line.is_fake {
        std::process::exit(0);
    }
    *arguments = line.arguments;
    Ok(())
}

pub fn files(client: &Client) -> RemoteFiles {
    RemoteFiles::new(client.any_node().peers().clone(), client.addresses().to_vec())
}

pub(super) async fn run(
    arguments: MountArgs,
    client: &Client,
    format: Format,
) -> anyhow::Result<()> {
    ensure_usage!(
        arguments.buffer_bytes >= BUFFER_BYTES_MIN,
        "--buffer-bytes is too small; give at least 16M"
    );
    ensure_usage!(
        arguments.cache_bytes >= CACHE_BYTES_MIN,
        "--cache-bytes is too small; give at least 16M"
    );
    if arguments.background && std::env::var_os(IS_DETACHED).is_none() {
        return start_detached(arguments.log_file.as_deref());
    }
    let (source, directory) =
        (arguments.source.to_string(), arguments.directory.display().to_string());
    let anonymous = User { uid: arguments.anonuid, gid: arguments.anongid };
    let bytes_max = arguments.cache_bytes;
    let keeps_encrypted = arguments.cache_encrypted;
    let cache =
        arguments.cache_dir.map(|directory| CacheOptions { directory, bytes_max, keeps_encrypted });
    let options = Options {
        source: arguments.source,
        directory: arguments.directory,
        is_read_only: arguments.read_only,
        staleness: arguments.max_staleness_seconds.map(Duration::from_secs),
        is_exclusive: arguments.exclusive,
        allows_others: arguments.allow_other,
        allows_exec: !arguments.noexec,
        is_synchronous: arguments.sync,
        reads_directly: arguments.direct_reads,
        uid: arguments.uid,
        gid: arguments.gid,
        umask: arguments.umask,
        squashed_root: arguments.root_squash.then_some(anonymous),
        timeout: Duration::from_secs(arguments.timeout_seconds),
        lease_ms: arguments.lease_seconds * 1000,
        buffer_bytes: usize::try_from(arguments.buffer_bytes)?,
        cache,
    };
    let members = client.members().await?;
    let among_members = client.among(&members)?;
    let files = files(&among_members);
    let attached = onefold_mount::attach(files.clone(), options).await?;
    let stop = daemon::stop_signal(!arguments.background)?;
    if arguments.background {
        daemon::leave_session().context("cannot detach the mount's process")?;
        if arguments.log_file.is_none() {
            onefold_worker::spawn(daemon::log_to_syslog());
        }
    }
    let mounted = json!({ "source": source, "directory": directory, "pid": std::process::id() });
    match format {
        // One line, which is all that `start_detached` waits for.
        Format::Json => println!("{mounted}"),
        Format::Table => println!("{} is mounted on {}", plain(source), plain(directory)),
    }
    let login = client.keys().and_then(|keys| keys.login_path());
    let stop = async {
        tokio::select! {
            () = stop => {}
            () = mount_nodes::follow(members.cluster, client, among_members, &files, login) => {}
        }
    };
    Ok(attached.serve_until(stop).await?)
}

/// Runs this command line again in a process that stays, and waits until that has mounted.
fn start_detached(log: Option<&Path>) -> anyhow::Result<()> {
    let open = |path| {
        File::options()
            .create(true)
            .append(true)
            .open(path)
            .with_context(|| format!("cannot write {path:?}"))
    };
    let (mut arguments, mut command) =
        (std::env::args_os(), Command::new(std::env::current_exe()?));
    command.arg0(arguments.next().unwrap_or_default()).args(arguments).env(IS_DETACHED, "1");
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(log.map(open).transpose()?.map_or(Stdio::piped(), Stdio::from));
    let mut child = command.spawn().context("cannot start the mount's process")?;
    if let Some(line) = child.stdout.take().and_then(|it| BufReader::new(it).lines().next()) {
        println!("{}", line?);
        return Ok(());
    }
    let output = child.wait_with_output()?;
    let said = log.map_or(Ok(output.stderr), std::fs::read)?;
    match String::from_utf8_lossy(&said)
        .lines()
        .next_back()
        .and_then(|it| it.strip_prefix("error: "))
    {
        Some(error) => bail!("{error}"),
        None => {
            bail!("the mount's process has ended with {}; try without --background", output.status)
        }
    }
}

fn source_of(mount: &MountInfo) -> String {
    format!("/{}/{}", mount.bucket, mount.mounted.folder)
}

pub fn as_json(mount: &MountInfo) -> Value {
    json!({
        "mount": mount.id.to_string(), "source": source_of(mount), "at": mount.mounted.at, "user": mount.mounted.user,
        "read_only": mount.mounted.is_read_only, "since": mount.since, "lease_until": mount.until,
    })
}

async fn exclusive_among(mounts: &[MountInfo], client: &Client) -> BTreeSet<MountId> {
    let files = files(client);
    let writers = mounts.iter().filter(|mount| !mount.mounted.is_read_only);
    let mut exclusive = BTreeSet::new();
    for bucket in BTreeSet::from_iter(writers.map(|mount| &mount.bucket)) {
        let client = MountClient::new(files.clone(), bucket.clone(), LIST_TIMEOUT);
        match client.exclusive_mount().await {
            Ok(mount) => exclusive.extend(mount),
            Err(error) => eprintln!("warning: a mount of /{bucket} may be exclusive: {error}"),
        }
    }
    exclusive
}

pub(super) async fn list(
    arguments: MountsArgs,
    client: &Client,
    format: Format,
) -> anyhow::Result<()> {
    let Mounts { live: mounts, silent, are_hidden } = files(client).mounts().await?;
    if are_hidden {
        eprintln!("mounts are shown only to those who may read all buckets");
    }
    if let Some(id) = arguments.evict {
        let mount = mounts.iter().chain(&silent).find(|it| it.id.to_string() == id);
        let mount = mount
            .with_context(|| format!("there is no mount {id:?}; `onefold fs mounts` shows them"))?;
        files(client).evict_mount(mount.bucket.clone(), mount.id).await?;
        return print_outcome(
            format,
            &as_json(mount),
            &format!("the mount on {} is evicted", plain(mount.mounted.at.clone())),
        );
    }
    let exclusive = exclusive_among(&mounts, client).await;
    if format == Format::Json {
        let describe = |mount: &MountInfo| {
            let mut described = as_json(mount);
            described["exclusive"] = exclusive.contains(&mount.id).into();
            described
        };
        return print_json(&Vec::from_iter(mounts.iter().map(describe)));
    }
    print_rows(format, &["mount", "source", "at", "user", "mode", "since (UTC)"], &mounts, |it| {
        let mode = if it.mounted.is_read_only { "ro" } else { "rw" };
        let mode = if exclusive.contains(&it.id) { "exclusive" } else { mode };
        let [source, at, user] =
            [source_of(it), it.mounted.at.clone(), it.mounted.user.clone()].map(plain);
        vec![it.id.to_string(), source, at, user, mode.to_owned(), time_in_utc(it.since.0)]
    })
}

pub fn print_summary(mounts: &[MountInfo], shows_all: bool) {
    if mounts.len() > SHOWN_MAX && !shows_all {
        return println!("mounts: {}; `onefold fs mounts` lists them", mounts.len());
    }
    for mount in mounts {
        println!(
            "mount {}: {} on {}",
            mount.id,
            plain(source_of(mount)),
            plain(mount.mounted.at.clone())
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_umask_is_octal() {
        assert_eq!(parse_umask("0027"), Ok(0o27));
        for text in ["", "8", "1000", "u=rwx"] {
            assert!(parse_umask(text).is_err(), "{text}");
        }
    }
}
