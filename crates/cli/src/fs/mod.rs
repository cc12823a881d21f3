//! `onefold fs`: files and folders. A path is `/BUCKET/KEY`, the same objects that S3 shows.

pub mod check;
mod copies;
mod disks;
mod export;
mod folders;
mod fstab;
mod groups;
pub mod home;
pub mod import;
mod list;
pub mod mount;
mod mount_login;
mod mount_nodes;
mod other_store;
mod quotas;
mod records;
mod remove;
pub mod shell;
pub mod storage;
mod sync;
pub mod uri;
mod watch;

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use clap::{Arg, ArgAction, Subcommand};
use onefold_client::Client;
use onefold_files::{FilePath, FileSystem, FilesError, NativeFiles, Quota, Removal};
use onefold_transfer::Fidelity;

use crate::output::Format;
use crate::reach::while_logged_in;
use crate::size;

/// `-f`, as people type it who know other programs: what is there is replaced without it too.
fn force() -> Arg {
    Arg::new("force").short('f').long("force").action(ArgAction::SetTrue).hide(true)
}

/// What can be done with files.
#[derive(Subcommand)]
pub enum FsCommand {
    /// List buckets, or what is in buckets and folders.
    Ls {
        /// /BUCKET/FOLDER, or a pattern; without it, the buckets.
        #[arg(value_name = "PATH")]
        paths: Vec<String>,
        /// Everything below, not only the folder itself.
        #[arg(short, short_alias = 'R', long)]
        recursive: bool,
        /// Folders themselves, not what is in them.
        #[arg(short, long, conflicts_with = "recursive")]
        directory: bool,
        /// What was removed or replaced there and can be brought back with `undelete`; for /, the removed buckets.
        #[arg(long, requires = "paths", conflicts_with_all = ["recursive", "directory"])]
        removed: bool,
    },
    /// Store local files or folders.
    #[command(arg(force()))]
    Put {
        /// Local files, folders (with -r), or - for standard input; then the target. A target that
        /// is a bucket or a folder, or ends in /, is one to put things into: of one folder its content,
        /// of several each under its name.
        #[arg(required = true, num_args = 2.., value_name = "SOURCE… TARGET")]
        paths: Vec<OsString>,
        /// Store whole folders, and what links in them lead to.
        #[arg(short, short_alias = 'R', long)]
        recursive: bool,
        /// As -r, but store links as links, and give files and folders exactly their local modes.
        #[arg(short, long)]
        archive: bool,
    },
    /// Fetch files or folders.
    #[command(arg(force()))]
    Get {
        /// /BUCKET/KEY or patterns; then a local file or folder, or - for standard output [default: the
        /// current folder]. What ends in / is a folder, and made if it is missing.
        #[arg(required = true, value_name = "SOURCE… TARGET")]
        paths: Vec<OsString>,
        /// Fetch everything below a folder.
        #[arg(short, short_alias = 'R', long)]
        recursive: bool,
    },
    /// Make a folder like another one: copy what is new or changed there.
    ///
    /// Files are the same if they have the same size and time of change, or else the same checksum. Either
    /// folder may be a local one, or both in the cluster.
    Sync(sync::SyncArgs),
    /// Bring a bucket from another S3 store. Its versions, times, ETags, tags, locks and settings come along.
    ///
    /// Run again, it copies only what is missing. For administrators.
    Import(import::ImportArgs),
    /// Keep a copy of a bucket or a folder in another S3 store. Headers, metadata and tags go along.
    ///
    /// Run again, it copies only what differs. It removes nothing without --delete.
    Export(export::ExportArgs),
    /// Print files.
    Cat {
        /// /BUCKET/KEY or patterns, one or more.
        #[arg(required = true)]
        paths: Vec<String>,
    },
    /// Copy files or folders. Within the cluster their bytes are shared, not copied. Like put and get where
    /// one side is here.
    #[command(arg(force()))]
    Cp {
        /// /BUCKET/KEY or patterns; then /BUCKET/KEY, or a folder to put them into. What begins with
        /// neither / nor s3:// is a local path.
        #[arg(required = true, num_args = 2.., value_name = "SOURCE… TARGET")]
        paths: Vec<String>,
        /// Copy folders with everything in them.
        #[arg(short, short_alias = 'R', long)]
        recursive: bool,
    },
    /// Move files or folders. Each moves in one atomic step unless it has to be written anew.
    #[command(arg(force()))]
    Mv {
        /// /BUCKET/KEY or patterns; then /BUCKET/KEY, or a folder to put them into.
        #[arg(required = true, num_args = 2.., value_name = "SOURCE… TARGET")]
        paths: Vec<String>,
    },
    /// Add records to the end of a file, each whole and once, whoever else appends to it.
    Append {
        /// /BUCKET/KEY; created if it does not exist.
        path: String,
        /// A local file, or - for standard input.
        #[arg(default_value = "-")]
        source: PathBuf,
        /// Make a record of each line, not one of everything.
        #[arg(short, long)]
        lines: bool,
    },
    /// Print the last lines or records of a file.
    Tail {
        /// /BUCKET/KEY
        path: String,
        /// How many lines.
        #[arg(short = 'n', long, default_value_t = 10, value_parser = from_end)]
        lines: u64,
        /// Print the last bytes instead, this many of them.
        #[arg(short = 'c', long, conflicts_with = "lines", value_parser = size::parse)]
        bytes: Option<u64>,
        /// Print the last records instead, this many of them: what was appended together. Of a file that
        /// was never appended to, lines.
        #[arg(long, conflicts_with_all = ["lines", "bytes"])]
        records: Option<u64>,
        /// Begin with the record of this number, the first one being 0.
        #[arg(long, conflicts_with_all = ["lines", "bytes", "records"])]
        from_record: Option<u64>,
        /// Go on with what is appended, until interrupted.
        #[arg(short, long)]
        follow: bool,
    },
    /// Print a line for each change of a bucket, in order, until interrupted.
    ///
    /// Each line has a cursor from which another run can go on. If changes after a cursor are no longer known, the
    /// command says so and fails.
    Watch(watch::WatchArgs),
    /// Write into a file, from an offset on.
    Write {
        /// /BUCKET/KEY, which exists.
        path: String,
        /// A local file of at most 16 MiB, or - for standard input.
        #[arg(default_value = "-")]
        source: PathBuf,
        /// Where its first byte goes. What lies between the file's end and it becomes zeros.
        #[arg(long, value_name = "BYTES", value_parser = size::parse)]
        offset: u64,
    },
    /// Cut a file off, or make it longer with zeros.
    Truncate {
        /// /BUCKET/KEY
        path: String,
        /// Its size from now on: bytes, or with K, M, G or T.
        #[arg(short, long, value_parser = size::parse)]
        size: u64,
    },
    /// Copy a folder or a whole bucket as it is now, at once and without copying its bytes.
    Snapshot {
        /// /BUCKET/FOLDER, or /BUCKET
        source: String,
        /// A folder that does not exist, or a bucket, which is created.
        target: String,
    },
    /// Bring back what was removed or replaced last under a path. What is there now takes its place, and
    /// comes back in the same way.
    Undelete {
        /// /BUCKET/KEY, a folder ending in /, or /BUCKET
        path: String,
        /// Another place in the same bucket to bring it back to: /BUCKET/KEY, or the key alone.
        #[arg(long, conflicts_with = "recursive")]
        to: Option<String>,
        /// Everything that was removed below a folder, also file by file.
        #[arg(short, short_alias = 'R', long)]
        recursive: bool,
    },
    /// Show or set what a bucket or a folder may hold.
    Quota {
        /// /BUCKET or /BUCKET/FOLDER
        path: String,
        /// Most bytes: a number, or with K, M, G or T.
        #[arg(long, value_parser = size::parse)]
        bytes: Option<u64>,
        /// Most files. A bucket counts all their versions.
        #[arg(long)]
        files: Option<u64>,
        /// No limits any more.
        #[arg(long, conflicts_with_all = ["bytes", "files"])]
        none: bool,
    },
    /// Remove files, folders or buckets. They can be brought back for a day, while there is room for them.
    Rm {
        /// /BUCKET/KEY or patterns, one or more.
        #[arg(required = true)]
        paths: Vec<String>,
        /// Remove folders, or a bucket, with everything in them. Where a file and a folder have the same
        /// name, both.
        #[arg(short, short_alias = 'R', long)]
        recursive: bool,
        /// No error for what does not exist.
        #[arg(short, long)]
        force: bool,
        /// Give the space back at once: nothing can be brought back.
        #[arg(long)]
        for_good: bool,
    },
    /// Create a bucket or a folder.
    Mkdir {
        /// /BUCKET or /BUCKET/FOLDER, one or more.
        #[arg(required = true)]
        paths: Vec<String>,
        /// Create the bucket too, and no error for what exists.
        #[arg(short, long)]
        parents: bool,
    },
    /// Show what is known of a file or a folder.
    Stat {
        /// /BUCKET/KEY
        path: String,
    },
    /// Show how many files and bytes are below a path.
    Du {
        /// /BUCKET/FOLDER or patterns, one or more.
        #[arg(required = true)]
        paths: Vec<String>,
    },
    /// Show how much the cluster holds and has room for.
    Df,
    /// Have all nodes read and verify the file data that they hold. What is damaged is replaced.
    ///
    /// Nodes do so by themselves too: more slowly, and at least once in two weeks.
    Scrub {
        /// Return as soon as the nodes have begun.
        #[arg(long)]
        no_wait: bool,
    },
    /// Show or set how a bucket's data is kept: as copies, or erasure-coded.
    Storage {
        /// /BUCKET. Without one: how much of all data has which code.
        bucket: Option<String>,
        /// copies (three), auto (a code that follows the size of the cluster), or K+M such as 4+2. The data
        /// follows in the background.
        #[arg(value_parser = storage::parse)]
        setting: Option<onefold_files::storage::Storage>,
    },
    /// Check that files can be read, and say what is wrong with the others. Fails if there are any.
    Check(check::CheckArgs),
    /// List the files that cannot be read now. It is the same check, with only their paths. Fails if there are any.
    Unavailable(check::CheckArgs),
    /// Show which Raft group has the metadata of which buckets, or move a bucket.
    Groups(groups::GroupsArgs),
    /// Show a bucket or a folder as a directory of this machine, until it is unmounted.
    Mount(mount::MountArgs),
    /// List the mounts of all machines, or evict one.
    Mounts(mount::MountsArgs),
}

impl FsCommand {
    /// How long the command waits for a cluster that is not up yet.
    pub fn patience(&self) -> Duration {
        let Self::Mount(arguments) = self else { return Duration::ZERO };
        arguments.patience()
    }

    /// Its paths in the cluster, and how many of the first are only read. What is changed keeps doubled slashes:
    /// `rm -r /logs/$DAY/` must not remove more because a variable is empty.
    fn paths(&mut self) -> (Vec<&mut String>, usize) {
        match self {
            Self::Ls { paths, removed: false, .. } | Self::Cat { paths } | Self::Du { paths } => {
                (paths.iter_mut().collect(), usize::MAX)
            }
            Self::Cp { paths, .. } => {
                let sources = paths.len() - 1;
                (paths.iter_mut().collect(), sources)
            }
            Self::Ls { paths, .. }
            | Self::Mv { paths }
            | Self::Rm { paths, .. }
            | Self::Mkdir { paths, .. } => (paths.iter_mut().collect(), 0),
            Self::Tail { path, .. } | Self::Stat { path } => (vec![path], 1),
            Self::Append { path, .. }
            | Self::Write { path, .. }
            | Self::Truncate { path, .. }
            | Self::Undelete { path, .. }
            | Self::Storage { bucket: Some(path), .. }
            | Self::Quota { path, .. } => (vec![path], 0),
            Self::Check(arguments) | Self::Unavailable(arguments) => {
                (arguments.path.iter_mut().collect(), 0)
            }
            Self::Watch(arguments) => (vec![&mut arguments.path], 0),
            Self::Snapshot { source, target } => (vec![source, target], 1),
            _ => (Vec::new(), 0),
        }
    }
}

type Files = Arc<dyn FileSystem>;
type Native = Arc<dyn NativeFiles>;

/// Runs the verb.
pub async fn run(mut command: FsCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    let native = client.files();
    let files: Files = native.clone();
    let (paths, read) = command.paths();
    for (place, path) in paths.into_iter().enumerate() {
        *path = uri::without_scheme(path).to_owned();
        if place < read {
            onefold_transfer::paths::mend_slashes(&files, path).await;
        }
    }
    match command {
        FsCommand::Ls { paths, removed: true, .. } => {
            folders::list_removed(client, &native, &paths, format).await
        }
        FsCommand::Ls { paths, recursive, directory, .. } => {
            let depth = match (directory, recursive) {
                (true, _) => list::Depth::Itself,
                (false, false) => list::Depth::Inside,
                (false, true) => list::Depth::Below,
            };
            list::list(&files, &paths, depth, format).await
        }
        FsCommand::Append { path, source, lines } => {
            records::append(&files, &path, &source, lines, format).await
        }
        FsCommand::Tail { path, lines, bytes, records, from_record, follow } => {
            let start = match (from_record, records, bytes) {
                (Some(record), ..) => records::Start::Record(record),
                (_, Some(count), _) => records::Start::LastRecords(count),
                (.., Some(count)) => records::Start::LastBytes(count),
                _ => records::Start::LastLines(lines),
            };
            while_logged_in(client, records::tail(&native, &path, start, follow)).await
        }
        FsCommand::Watch(arguments) => {
            while_logged_in(client, watch::run(&files, arguments, format)).await
        }
        FsCommand::Write { path, source, offset } => {
            records::write_at(&native, &path, &source, offset).await
        }
        FsCommand::Truncate { path, size } => records::truncate(&native, &path, size).await,
        FsCommand::Snapshot { source, target } => {
            folders::snapshot(&native, &source, &target, format).await
        }
        FsCommand::Undelete { path, to, recursive } => {
            folders::undelete(client, &native, &path, to.as_deref(), recursive, format).await
        }
        FsCommand::Quota { path, bytes, files, none } => {
            quotas::run(client, &path, Quota { files, bytes }, none, format).await
        }
        FsCommand::Put { paths, recursive, archive } => {
            let fidelity = if archive { Fidelity::Archive } else { Fidelity::Plain };
            copies::put(&files, &paths, recursive || archive, fidelity).await
        }
        FsCommand::Get { paths, recursive } => {
            interruptible(copies::get(&files, &paths, recursive)).await
        }
        FsCommand::Import(arguments) => import::run(arguments, client, format).await,
        FsCommand::Export(arguments) => export::run(arguments, client, &files, format).await,
        FsCommand::Sync(arguments) => {
            interruptible(sync::run(client, &files, arguments, format)).await
        }
        FsCommand::Cat { paths } => copies::cat(&files, &paths).await,
        FsCommand::Cp { paths, recursive } => {
            interruptible(copies::copy(&files, &native, &paths, recursive)).await
        }
        FsCommand::Mv { paths } => copies::rename(&files, &paths).await,
        FsCommand::Rm { paths, recursive, force, for_good } => {
            let removal = if for_good { Removal::Final } else { Removal::Undoable };
            remove::remove_all(
                client,
                &files,
                &paths,
                remove::RemoveOptions { recursive, force, removal },
            )
            .await
        }
        FsCommand::Mkdir { paths, parents } => {
            for path in &paths {
                mkdir(&files, path, parents).await?;
            }
            Ok(())
        }
        FsCommand::Stat { path } => list::stat(&native, &path, format).await,
        FsCommand::Du { paths } => list::sums(&files, &native, &paths, format).await,
        FsCommand::Mount(arguments) => mount::run(arguments, client, format).await,
        FsCommand::Mounts(arguments) => mount::list(arguments, client, format).await,
        FsCommand::Groups(arguments) => groups::run(client, arguments, format).await,
        FsCommand::Storage { bucket: Some(bucket), setting } => {
            storage::of_bucket(client, &bucket, setting, format).await
        }
        FsCommand::Storage { bucket: None, .. } => storage::of_cluster(client, format).await,
        FsCommand::Check(arguments) => check::report(client, arguments, format).await,
        FsCommand::Unavailable(arguments) => check::list(client, arguments, format).await,
        FsCommand::Df => disks::df(client, &files, format).await,
        FsCommand::Scrub { no_wait } => disks::scrub(client, no_wait, format).await,
    }
}

/// Lets an interrupted command remove what it had begun to write.
async fn interruptible(command: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    tokio::select! {
        outcome = command => return outcome,
        _ = tokio::signal::ctrl_c() => {}
    }
    // Whoever waits to write into a pipe would keep the program from ending by itself.
    std::process::exit(130)
}

/// Reads how many lines `tail` prints. To other programs `+3` means from the third line on.
fn from_end(text: &str) -> Result<u64, String> {
    if text.starts_with('+') {
        return Err(format!("lines are counted from the end; try `fs cat PATH | tail -n {text}`"));
    }
    text.parse().map_err(|error: std::num::ParseIntError| error.to_string())
}

/// Looks first: who may write into a bucket need not be allowed to create it.
pub async fn ensure_bucket(
    files: &dyn onefold_files::FileSystem,
    bucket: &str,
) -> Result<(), FilesError> {
    if files.head_bucket(bucket).await.is_ok() {
        return Ok(());
    }
    match files.create_bucket(bucket).await {
        Err(FilesError::BucketExists { .. }) => Ok(()),
        outcome => outcome,
    }
}

async fn mkdir(files: &Files, path: &str, parents: bool) -> anyhow::Result<()> {
    let path: FilePath = path.parse()?;
    if parents {
        ensure_bucket(&**files, path.bucket()).await?;
    } else if path.is_bucket() {
        files.create_bucket(path.bucket()).await?;
    }
    if !path.is_bucket() {
        let file = FilePath::new(path.bucket(), path.key().trim_end_matches('/'))?;
        ensure!(
            !onefold_transfer::paths::file_exists(files, &file).await?,
            "{file} is a file; choose another name"
        );
        files.make_directory(path.bucket(), path.key()).await?;
    }
    Ok(())
}
