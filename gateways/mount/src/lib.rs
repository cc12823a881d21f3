//! Files of the cluster as files of a Linux machine (`docs/files/mount.md`).
//!
//! ```text
//! kernel ─▶ calls ─▶ requests ─▶ onefold-mount-core ─▶ host ─▶ any node
//!           FUSE     tasks       what is decided        calls, clocks, the kernel's caches
//! ```
//!
//! The thread that reads the kernel's requests never waits for the cluster.
//!
//! Internal to Onefold: this crate has no stable API.

mod cache;
mod callers;
mod calls;
mod convert;
mod copies;
pub mod daemon;
mod device;
mod guard;
mod host;
mod kernel;
mod mountpoint;
mod outage;
mod outer_links;
mod queued;
mod readers;
mod requests;
mod resize;
mod scans;
mod tasks;
mod writes;

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use fuser::{Session, SessionACL};
use onefold_files::mount::{Mounted, Refusal};
use onefold_files::{FilePath, MountClient, RemoteFiles};
pub use onefold_mount_core::User;
use onefold_mount_core::{Config, Error};
use tokio::task::JoinHandle;

pub use crate::cache::CacheOptions;
use crate::cache::{Cache, CacheSlot};
use crate::calls::Calls;
pub use crate::guard::run_if_guard;
use crate::host::ClusterHost;
use crate::kernel::Kernel;
use crate::mountpoint::Device;
use crate::resize::Resizer;

type Mount = onefold_mount_core::Mount<ClusterHost>;

/// What is mounted, where and how.
#[derive(Clone, Debug)]
pub struct Options {
    /// A bucket, or a folder.
    pub source: FilePath,
    /// A directory of this machine.
    pub directory: PathBuf,
    /// The kernel refuses all changes.
    pub is_read_only: bool,
    /// A read-only mount may miss the changes of this last span of time.
    pub staleness: Option<Duration>,
    /// Nobody else writes to the bucket meanwhile.
    pub is_exclusive: bool,
    /// Other users of the machine may use it, as far as modes and owners allow.
    pub allows_others: bool,
    /// Programs may be run from it.
    pub allows_exec: bool,
    /// Each write is durable when it returns.
    pub is_synchronous: bool,
    /// Descriptors that only read pass the kernel's pages by.
    pub reads_directly: bool,
    /// Shown as the owner of everything.
    pub uid: Option<u32>,
    /// Shown as the group of everything.
    pub gid: Option<u32>,
    /// Everything is shown with all permissions but these.
    pub umask: Option<u32>,
    /// Whom root counts as, if not as itself.
    pub squashed_root: Option<User>,
    /// How long a call waits for the cluster.
    pub timeout: Duration,
    /// How long the mount's locks outlast its last sign of life.
    pub lease_ms: u32,
    /// For gathered writes and reading ahead.
    pub buffer_bytes: usize,
    /// For what was read.
    pub cache: Option<CacheOptions>,
}

/// Why mounting or unmounting has failed: what, why, and what to do.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct MountFailure(String);

/// A directory that shows the cluster's files.
pub struct Attached {
    mount: Arc<Mount>,
    directory: PathBuf,
    /// Tells this mount from a later one on the same directory.
    device: Option<Device>,
    session: JoinHandle<io::Result<()>>,
}

/// Mounts; programs can use the directory when this returns. It starts this program once more, which has to call
/// [`run_if_guard`] first.
///
/// # Errors
/// When the machine has no FUSE, the directory or the cache cannot be used, or the cluster refuses.
pub async fn attach(files: RemoteFiles, options: Options) -> Result<Attached, MountFailure> {
    let Options { ref source, is_read_only, is_exclusive, lease_ms, buffer_bytes, .. } = options;
    if is_exclusive && !source.is_bucket() {
        let bucket = source.bucket();
        return Err(MountFailure(format!(
            "only a whole bucket is mounted exclusively; mount /{bucket}, or leave --exclusive out"
        )));
    }
    let directory = mountpoint::prepare(&options.directory)?;
    let folder = [source.key(), if source.is_directory() { "" } else { "/" }].concat();
    let mounted = Mounted {
        folder,
        at: mountpoint::describe(&directory),
        user: String::new(),
        is_read_only,
        lease_ms,
    };
    let cache = match &options.cache {
        Some(cache) => Cache::open_soon(cache.clone(), directory.clone()).await?,
        None => CacheSlot::default(),
    };
    let client = MountClient::new(files, source.bucket().to_owned(), options.timeout);
    let host = ClusterHost::new(client.with_staleness(options.staleness), cache);
    let config = Config { mounted, buffer_bytes, is_exclusive };
    let mount = Mount::start(host, config).await.map_err(|error| {
        MountFailure(match error {
            Error::Refused(Refusal::NotFound) => {
                format!("there is no folder {source}; make it with `onefold fs mkdir`")
            }
            Error::Refused(Refusal::Exists) => format!(
                "another mount writes to {source} too; find it with `onefold fs mounts`, and unmount or evict it"
            ),
            error => format!("cannot mount {source}: {}", convert::reason(&error)),
        })
    })?;

    let session = match connect(&mount, &directory, &options) {
        Ok(session) => session,
        Err(error) => {
            // Nothing is open, and a lease that stays runs out.
            let _ = mount.stop().await;
            return Err(mountpoint::explain(&directory, &error));
        }
    };
    if let Err(error) = mountpoint::widen_read_ahead(&directory, options.cache.is_some()) {
        tracing::debug!(%error, "the kernel reads ahead by its default");
    }
    if let Err(error) = mountpoint::device(&directory).and_then(|(_, minor)| guard::start(minor)) {
        tracing::debug!(%error, "the mount has no guard");
    }
    let device = mountpoint::device(&directory).ok();
    Ok(Attached {
        mount,
        directory,
        device,
        session: tokio::task::spawn_blocking(|| session.run()),
    })
}

fn connect(mount: &Arc<Mount>, directory: &Path, options: &Options) -> io::Result<Session<Calls>> {
    let device = device::mount(directory, options)?;
    let session = start_session(mount, device, directory, options);
    if session.is_err() {
        // The first error says more, and the next mount removes one that has died.
        let _ = mountpoint::detach(directory);
    }
    session
}

fn start_session(
    mount: &Arc<Mount>,
    device: OwnedFd,
    directory: &Path,
    options: &Options,
) -> io::Result<Session<Calls>> {
    let numbers = mountpoint::device(directory)?;
    let calls = Calls::new(mount.clone(), numbers, options);
    let resizer = Resizer::new(directory.to_owned(), numbers);
    let config = fuser::Config::default();
    let session = Session::from_fd(calls, device.try_clone()?, SessionACL::All, config)?;
    mount.host().attach(Kernel { notifier: session.notifier(), device, resizer });
    Ok(session)
}

impl Attached {
    fn unmount(&self) -> io::Result<()> {
        if mountpoint::device(&self.directory).ok() != self.device {
            return Ok(());
        }
        mountpoint::detach(&self.directory)
    }

    /// Serves until somebody unmounts it, or `stop` comes. Then commits what is dirty, and ends the lease.
    ///
    /// # Errors
    /// When the connection to the kernel fails, or written bytes are lost.
    pub async fn serve_until(mut self, stop: impl Future<Output = ()>) -> Result<(), MountFailure> {
        let ended = tokio::select! {
            ended = &mut self.session => ended.unwrap_or_else(|error| Err(io::Error::other(error))),
            () = stop => self.unmount(),
        };
        if ended.is_err() {
            // As far as it can be: the error is reported below.
            let _ = self.unmount();
        }
        let lost = |error| {
            format!("changes that were not closed or synced are lost: {}", convert::reason(&error))
        };
        self.mount.stop().await.map_err(|error| MountFailure(lost(error)))?;
        ended.map_err(|error| {
            MountFailure(format!(
                "the mount at {:?} has failed: {error}; mount it again",
                self.directory
            ))
        })
    }
}
