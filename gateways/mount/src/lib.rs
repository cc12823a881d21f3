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

mod callers;
mod calls;
mod convert;
mod dispatch;
mod guard;
mod host;
mod mountpoint;
mod requests;
mod writes;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use fuser::{MountOption, Session, SessionACL, SessionUnmounter};
use onefold_files::mount::{Mounted, Refusal};
use onefold_files::{FilePath, MountClient, RemoteFiles};
use onefold_mount_core::{Config, Error};
use tokio::task::JoinHandle;

use crate::dispatch::Calls;
pub use crate::guard::run_if_guard;
use crate::host::ClusterHost;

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
    /// Other users of the machine may use it, as far as modes and owners allow.
    pub allows_others: bool,
    /// Programs may be run from it.
    pub allows_exec: bool,
    /// How long a call waits for the cluster.
    pub timeout: Duration,
    /// How long the mount's locks outlast its last sign of life.
    pub lease_ms: u32,
    /// For gathered writes and reading ahead.
    pub buffer_bytes: usize,
}

/// Why mounting or unmounting has failed: what, why, and what to do.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct MountFailure(String);

/// A directory that shows the cluster's files.
pub struct Attached {
    mount: Arc<Mount>,
    directory: PathBuf,
    unmounter: SessionUnmounter,
    session: JoinHandle<io::Result<()>>,
}

/// Mounts; programs can use the directory when this returns. It starts this program once more, which has to call
/// [`run_if_guard`] first.
///
/// # Errors
/// When the machine has no FUSE, the directory cannot be used, or the cluster refuses.
pub async fn attach(files: RemoteFiles, options: Options) -> Result<Attached, MountFailure> {
    let Options { source, is_read_only, lease_ms, buffer_bytes, .. } = options;
    let directory = mountpoint::prepare(&options.directory)?;
    let folder = [source.key(), if source.is_directory() { "" } else { "/" }].concat();
    let mounted = Mounted {
        folder,
        at: mountpoint::describe(&directory),
        user: String::new(),
        is_read_only,
        lease_ms,
    };
    let host =
        ClusterHost::new(MountClient::new(files, source.bucket().to_owned(), options.timeout));
    let mount = Mount::start(host, Config { mounted, buffer_bytes }).await.map_err(|error| {
        MountFailure(match error {
            Error::Refused(Refusal::NotFound) => {
                format!("there is no folder {source}; make it with `onefold fs mkdir`")
            }
            error => format!("cannot mount {source}: {}", convert::reason(&error)),
        })
    })?;

    let mut config = fuser::Config::default();
    config.acl = if options.allows_others { SessionACL::All } else { SessionACL::Owner };
    config.mount_options = vec![
        MountOption::FSName(
            source.to_string().trim_end_matches('/').replace([',', '\\', '\0'], "_"),
        ),
        // `Subtype` is heeded only where fusermount3 mounts.
        MountOption::CUSTOM(format!("subtype={}", mountpoint::SUBTYPE)),
        MountOption::DefaultPermissions,
        // Whoever may write into the bucket chooses modes and owners.
        MountOption::NoSuid,
        MountOption::NoDev,
        MountOption::NoAtime,
        if is_read_only { MountOption::RO } else { MountOption::RW },
        if options.allows_exec { MountOption::Exec } else { MountOption::NoExec },
    ];
    let mut session = match Session::new(Calls::new(mount.clone()), &directory, &config) {
        Ok(session) => session,
        Err(error) => {
            // Nothing is open, and a lease that stays runs out.
            let _ = mount.stop().await;
            return Err(mountpoint::explain(&directory, &error));
        }
    };
    if let Err(error) = mountpoint::widen_read_ahead(&directory) {
        tracing::debug!(%error, "the kernel reads ahead by its default");
    }
    if let Err(error) = mountpoint::device(&directory).and_then(|(_, minor)| guard::start(minor)) {
        tracing::debug!(%error, "the mount has no guard");
    }
    mount.host().attach(session.notifier());
    let unmounter = session.unmount_callable();
    Ok(Attached {
        mount,
        directory,
        unmounter,
        session: tokio::task::spawn_blocking(|| session.run()),
    })
}

impl Attached {
    /// Serves until somebody unmounts it, or `stop` comes. Then commits what is dirty, and ends the lease.
    ///
    /// # Errors
    /// When the connection to the kernel fails, or written bytes are lost.
    pub async fn serve_until(mut self, stop: impl Future<Output = ()>) -> Result<(), MountFailure> {
        let ended = tokio::select! {
            ended = &mut self.session => ended.unwrap_or_else(|error| Err(io::Error::other(error))),
            () = stop => self.unmounter.unmount().or_else(|_| mountpoint::detach(&self.directory)),
        };
        let lost = |error| {
            format!("bytes of files that were still open are lost: {}", convert::reason(&error))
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
