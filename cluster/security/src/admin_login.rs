//! The root login that a node keeps at `tls/admin.pem` for whoever operates its machine.
//!
//! An encrypted data directory must hold no key in the clear. There the login is an anonymous file in the memory of
//! the process, and `admin.pem` is a link to its descriptor in `/proc`: the kernel frees it however the process
//! ends, also after SIGKILL.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use onefold_tls::{Login, TlsError};

use super::SecurityConfig;
use super::ca::delete;
use crate::Startup;

/// What the names of logins outside the data directory begin with.
const TEMPORARY_PREFIX: &str = "onefold-login-";

/// Where the login is written.
pub(super) enum AdminLogin {
    /// In a plain data directory, beside the authority's key.
    File(PathBuf),
    /// Behind a link, which is removed with this value.
    Linked { link: PathBuf, target: volatile::File },
}

impl AdminLogin {
    pub(super) fn open(config: &Startup<'_>) -> io::Result<Self> {
        let link = SecurityConfig::admin_login(config.data_dir);
        if config.security.at_rest.is_none() {
            return Ok(Self::File(link));
        }
        remove(&link);
        let target = volatile::File::create()?;
        std::os::unix::fs::symlink(target.path()?, &link)?;
        Ok(Self::Linked { link, target })
    }

    /// Replaces the login in one step: a reader gets all of the old one or all of the new one.
    pub(super) fn write(&mut self, addresses: &[String], keys: &str) -> Result<(), TlsError> {
        match self {
            Self::File(path) => Login::write(path, addresses, keys),
            Self::Linked { target, .. } => target.replace(&Login::text(addresses, keys)),
        }
    }
}

impl Drop for AdminLogin {
    fn drop(&mut self) {
        // A later process may have taken the data directory, and made its own link.
        if let Self::Linked { link, target } = self
            && fs::read_link(&link).ok() == target.path().ok()
        {
            delete(link);
        }
    }
}

/// Removes a login, and the temporary file that it links to: earlier releases left one in `/dev/shm`.
pub(super) fn remove(login: &Path) {
    let is_temporary = |path: &PathBuf| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(TEMPORARY_PREFIX))
    };
    if let Some(target) = fs::read_link(login).ok().filter(is_temporary) {
        delete(&target);
    }
    delete(login);
}

#[cfg(target_os = "linux")]
mod volatile {
    use std::io::{self, Write};
    use std::os::fd::{AsRawFd, OwnedFd};
    use std::path::{Path, PathBuf};

    use onefold_tls::TlsError;
    use rustix::fs::{MemfdFlags, Mode, fchmod, memfd_create};
    use rustix::io::{DupFlags, dup3};

    /// A file without a name, which ends with the process.
    pub(crate) struct File(OwnedFd);

    impl File {
        pub(super) fn create() -> io::Result<Self> {
            let file = memfd_create("onefold-login", MemfdFlags::CLOEXEC)?;
            fchmod(&file, Mode::RUSR | Mode::WUSR)?;
            Ok(Self(file))
        }

        /// By which other processes of the same user, and root, open it.
        pub(super) fn path(&self) -> io::Result<PathBuf> {
            // Not the process's own idea of its number, which differs if /proc is of another PID namespace.
            let process = std::fs::read_link("/proc/self")?;
            Ok(Path::new("/proc").join(process).join(format!("fd/{}", self.0.as_raw_fd())))
        }

        pub(super) fn replace(&mut self, text: &str) -> Result<(), TlsError> {
            let mut next = std::fs::File::from(Self::create()?.0);
            next.write_all(text.as_bytes())?;
            Ok(dup3(&next, &mut self.0, DupFlags::CLOEXEC).map_err(io::Error::from)?)
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod volatile {
    use std::io;
    use std::path::PathBuf;

    use onefold_tls::{TlsError, write_secret};

    /// A temporary file. It outlives a process that is killed, until the node's next start.
    pub(crate) struct File(tempfile::TempPath);

    impl File {
        pub(super) fn create() -> io::Result<Self> {
            let file = tempfile::Builder::new().prefix(super::TEMPORARY_PREFIX).tempfile()?;
            Ok(Self(file.into_temp_path()))
        }

        pub(super) fn path(&self) -> io::Result<PathBuf> {
            Ok(self.0.to_path_buf())
        }

        pub(super) fn replace(&mut self, text: &str) -> Result<(), TlsError> {
            write_secret(&self.0, text)
        }
    }
}
