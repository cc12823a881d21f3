//! Runs a shell command apart from its machine.
//!
//! ```text
//! node ── starts itself anew ─▶ helper ── forks ─▶ process 1 ── starts ─▶ /bin/sh -c …
//!  makes cgroups                 enters them, and   builds the file tree, gives up all
//!                                new namespaces     privileges, watches the time
//! ```
//!
//! The helper ends as the shell did. When it is killed, process 1 dies, and with that all in its namespace.
//! In a [`Session`], process 1 starts one shell after the other.
//!
//! Internal to Onefold: this crate has no stable API.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(not(target_os = "linux"))]
mod other;
mod plan;
mod session;

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

#[cfg(target_os = "linux")]
use linux as system;
pub use onefold_mapreduce_core::api::Demands;
#[cfg(not(target_os = "linux"))]
use other as system;
use plan::Plan;
pub use plan::{Limits, Mode};
pub use session::{Ended, Session};
pub use system::{
    Cgroup, machine_memory_bytes, memory_bytes_within, serve_as_helper, usable_memory_bytes,
};

/// The file of this program, which every sandbox shows; empty if that is not known.
pub fn program() -> PathBuf {
    let path = std::env::current_exe().unwrap_or_default();
    // Linux says so when an upgrade has replaced the file.
    path.to_str().and_then(|it| it.strip_suffix(" (deleted)")).map(PathBuf::from).unwrap_or(path)
}

fn shell(
    line: impl AsRef<OsStr>,
    variables: impl IntoIterator<Item = (String, String)>,
) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.arg("-c").arg(line).env_clear().envs(variables);
    shell
}

/// What a machine's owner has chosen.
#[derive(Clone, Debug)]
pub struct Config {
    /// If one was chosen.
    pub mode: Option<Mode>,
    /// What strict sandboxes show beside installed programs.
    pub shown: Vec<PathBuf>,
    /// What no sandbox shows.
    pub hidden: Vec<PathBuf>,
    /// Nor those folders in this one that have a file of this name.
    pub neighbours: Option<(PathBuf, &'static str)>,
    /// The most that a command gets.
    pub limits: Limits,
}

/// A shell command, and its files.
pub struct Job<'a> {
    /// For `/bin/sh -c`.
    pub line: &'a str,
    /// All its variables.
    pub environment: &'a [(String, String)],
    /// Where it starts and may write; absolute, without links.
    pub folder: &'a Path,
    /// A folder that it may read, if that exists.
    pub shared: &'a Path,
    /// What it asks for.
    pub demands: Demands,
}

impl Job<'_> {
    /// The command with all that this process may do.
    ///
    /// # Errors
    /// If it asks to be contained; `why` says why it is not.
    pub fn uncontained(&self, why: &str) -> Result<(Command, Cgroup), String> {
        // A command without a sandbox has the network anyway.
        let restrictions = Demands { network: false, ..self.demands };
        if restrictions != Demands::default() {
            return Err(format!("it needs a sandbox, and {why}"));
        }
        let mut command = shell(self.line, self.environment.iter().cloned());
        command.current_dir(self.folder);
        Ok((command, Cgroup::default()))
    }
}

/// The sandboxes of a program whose `main` begins with [`serve_as_helper`].
#[derive(Debug)]
pub struct Sandbox {
    config: Config,
    mode: Mode,
    /// What the kernel lacks, once that was tried.
    lack: OnceLock<Option<String>>,
    disks: DiskFolders,
}

struct DiskFolders(Box<dyn Fn() -> Vec<PathBuf> + Send + Sync>);

impl std::fmt::Debug for DiskFolders {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0().fmt(f)
    }
}

impl Sandbox {
    /// Sandboxes as chosen, and else of the `usual` mode.
    pub fn new(config: Config, usual: Mode) -> Self {
        let disks = DiskFolders(Box::new(Vec::new));
        Self { mode: config.mode.unwrap_or(usual), config, lack: OnceLock::new(), disks }
    }

    /// Also hides the folders that `disks` names when a sandbox is made. They are not looked into, since
    /// their disks may hang, so they should be absolute and without links.
    #[must_use]
    pub fn hiding_disks(self, disks: impl Fn() -> Vec<PathBuf> + Send + Sync + 'static) -> Self {
        Self { disks: DiskFolders(Box::new(disks)), ..self }
    }

    /// The most that a job may ask for.
    pub fn limits(&self) -> Limits {
        self.config.limits
    }

    /// What starts the job, and what has to be kept until it has ended.
    ///
    /// # Errors
    /// Why it cannot have what it or the machine's owner demands.
    pub fn prepare(&self, job: &Job<'_>) -> Result<(Command, Cgroup), String> {
        match self.plan(job)? {
            Some(plan) => system::prepare(plan, Some(job.line), job.environment),
            None => job.uncontained(""),
        }
    }

    /// A sandbox with the job's folders and demands; nothing if its commands may run without one.
    ///
    /// # Errors
    /// As [`prepare`](Self::prepare).
    pub fn session(&self, job: &Job<'_>) -> Result<Option<Session>, String> {
        let Some(plan) = self.plan(job)? else { return Ok(None) };
        let session = Session::spawn(system::prepare(plan, None, &[])?);
        session.map(Some).map_err(|error| format!("its sandbox cannot be started: {error}"))
    }

    fn plan(&self, job: &Job<'_>) -> Result<Option<Plan>, String> {
        let without = |why: &str| job.uncontained(why).map(|_| None);
        if self.mode == Mode::Off {
            return without("this node has --job-sandbox off");
        }
        let plan = Plan::new(&self.config, self.mode, self.disks.0(), job)?;
        match self.lack.get_or_init(|| self.probe(&plan)) {
            None => Ok(Some(plan)),
            Some(lack) if self.mode == Mode::Relaxed => without(lack),
            Some(lack) => Err(format!(
                "{lack}; let the node's user make namespaces, or start the node with --job-sandbox off"
            )),
        }
    }

    fn probe(&self, plan: &Plan) -> Option<String> {
        let plan = Plan { limits: self.config.limits, network: false, ..plan.clone() };
        let tried = system::prepare(plan, Some(":"), &[])
            .and_then(|(mut command, _cgroup)| command.output().map_err(|it| it.to_string()));
        let reason = match tried {
            Ok(output) if output.status.success() => return None,
            Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(reason) => reason,
        };
        let lack = format!("this machine cannot contain commands ({reason})");
        tracing::warn!("{lack}");
        Some(lack)
    }
}
