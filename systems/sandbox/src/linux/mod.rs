//! Spawns the helper process, and is its entry point.

mod cgroup;
mod memory;
mod privileges;
mod processes;
mod requests;
mod sys;
mod tree;

use std::fmt::Display;
use std::os::unix::process::CommandExt;
use std::process::Command;

pub use cgroup::Cgroup;
pub use memory::{machine_memory_bytes, memory_bytes_within, usable_memory_bytes};
pub(crate) use requests::send;

use crate::Plan;

/// What the program is called when it is the helper.
const HELPER: &str = "onefold-sandbox";
const PLAN: &str = "PLAN";
/// Stands before the job's variables, so that an `LD_PRELOAD` among them means nothing to the helper.
const OF_JOB: &str = "JOB_";
/// As with `env` and `timeout`: it was not the command that failed.
const EXIT_NOT_STARTED: i32 = 125;

/// Without a line, the helper serves a session.
pub(crate) fn prepare(
    mut plan: Plan,
    line: Option<&str>,
    environment: &[(String, String)],
) -> Result<(Command, Cgroup), String> {
    let cgroup = Cgroup::new(plan.limits).during("making a cgroup")?;
    plan.cgroups = cgroup.procs_files();
    // This program, even when an upgrade has replaced its file.
    let mut command = Command::new("/proc/self/exe");
    command.arg0(HELPER).args(line).current_dir(&plan.folder).env_clear();
    command.env(PLAN, serde_json::to_string(&plan).during("describing the sandbox")?);
    command.envs(environment.iter().map(|(name, value)| (format!("{OF_JOB}{name}"), value)));
    Ok((command, cgroup))
}

/// Does not return if this process was started to be a sandbox. To be called before any thread is started.
pub fn serve_as_helper() {
    let mut arguments = std::env::args_os();
    if arguments.next().is_none_or(|name| name != HELPER) {
        return;
    }
    let variables = std::env::vars()
        .filter_map(|(name, value)| Some((name.strip_prefix(OF_JOB)?.to_owned(), value)));
    let shell = arguments.next().map(|line| crate::shell(line, variables));
    let plan =
        serde_json::from_str(&std::env::var(PLAN).unwrap_or_default()).during("reading the plan");
    let Err(error) = plan.and_then(|plan| processes::run(&plan, shell));
    eprintln!("sandbox: {error}");
    std::process::exit(EXIT_NOT_STARTED);
}

/// Says at which step the kernel refused.
trait During<T> {
    fn during(self, step: impl Display) -> Result<T, String>;
}

impl<T, E: Display> During<T> for Result<T, E> {
    fn during(self, step: impl Display) -> Result<T, String> {
        self.map_err(|error| format!("{step}: {error}"))
    }
}
