//! A folder that goes with its process, however that ends.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::{fs, io};

/// Waits for the end of its input. Tasks that die with the job may still write during the first try.
const REMOVER: &str = r#"trap '' HUP INT TERM; read -r _; rm -rf -- "$1"; sleep 1; rm -rf -- "$1""#;

/// A folder that is removed when this is dropped, and by a waiting shell if the process is killed first.
#[derive(Debug)]
pub struct ScratchFolder {
    path: PathBuf,
    /// `None` on a machine that can start no shell.
    remover: Option<Child>,
}

impl ScratchFolder {
    /// Makes a private folder within another one, by default within the system's temporary folder.
    ///
    /// # Errors
    /// What the system says when it cannot be made.
    pub fn new(parent: Option<&Path>) -> io::Result<Self> {
        let folder = parent.map_or_else(tempfile::tempdir, tempfile::tempdir_in)?;
        Ok(Self::at(folder.keep()))
    }

    /// Takes charge of a path that is nobody else's.
    pub(super) fn at(path: PathBuf) -> Self {
        let mut shell = Command::new("sh");
        shell.args(["-c", REMOVER, "sh"]).arg(&path);
        // A signal to the job's process group must not reach it.
        shell.process_group(0);
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Self { path, remover: shell.spawn().ok() }
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for ScratchFolder {
    fn drop(&mut self) {
        match fs::remove_dir_all(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(folder = %self.path.display(), %error, "a folder was not removed");
            }
            _ => {}
        }
        if let Some(remover) = &mut self.remover {
            // Both fail only if it has ended already.
            let _ = remover.kill();
            let _ = remover.wait();
        }
    }
}
