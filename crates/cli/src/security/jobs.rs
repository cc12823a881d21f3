//! What can be chosen about the sandbox of jobs' commands: by a node, and by a job.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use onefold_sandbox::{Config, Demands, Limits, Mode};

use crate::duration;
use crate::size;

/// The flags of a node.
#[derive(Args)]
#[command(next_help_heading = "Commands of jobs")]
pub struct SandboxArgs {
    /// What commands see of this machine [default: strict in an encrypted cluster, else relaxed].
    #[arg(long, env = "ONEFOLD_JOB_SANDBOX", value_name = "MODE")]
    job_sandbox: Option<ModeName>,
    /// Further files and folders that commands may read in a strict sandbox.
    #[arg(long, env = "ONEFOLD_JOB_PATH", value_name = "PATH,…", value_delimiter = ',', value_parser = existing)]
    job_path: Vec<PathBuf>,
    /// Most memory of a command, and of all modules of jobs together [default: half of the machine's].
    #[arg(long, env = "ONEFOLD_JOB_MEMORY", value_name = "SIZE", value_parser = size::parse)]
    job_memory: Option<u64>,
    /// Most processes and threads of a command.
    #[arg(long, env = "ONEFOLD_JOB_PROCESSES", value_name = "N", default_value_t = 1024)]
    job_processes: u64,
    /// Longest time of a command.
    #[arg(long, env = "ONEFOLD_JOB_TIME_LIMIT", value_name = "TIME", default_value = "24h", value_parser = duration::parse)]
    job_time_limit: Duration,
}

#[derive(Clone, Copy, ValueEnum)]
enum ModeName {
    /// Installed programs, to read. Where the kernel cannot do that, commands are refused.
    Strict,
    /// All but data directories and keys. Where the kernel cannot do that, everything.
    Relaxed,
    /// Everything, and there are no limits.
    Off,
}

impl SandboxArgs {
    /// What a node is told that has its data and its secrets there.
    pub fn config(&self, data_dir: &Path, mut hidden: Vec<PathBuf>) -> Config {
        hidden.push(data_dir.to_owned());
        hidden.extend(super::login::usual_path().and_then(|it| Some(it.parent()?.to_owned())));
        let parent =
            std::path::absolute(data_dir).ok().and_then(|it| Some(it.parent()?.to_owned()));
        Config {
            mode: self.job_sandbox.map(|name| match name {
                ModeName::Strict => Mode::Strict,
                ModeName::Relaxed => Mode::Relaxed,
                ModeName::Off => Mode::Off,
            }),
            shown: self.job_path.clone(),
            hidden,
            // Nodes that share a machine mostly lie side by side.
            neighbours: parent.map(|parent| (parent, "onefold.json")),
            limits: Limits {
                memory_bytes: self
                    .job_memory
                    .unwrap_or_else(|| onefold_sandbox::machine_memory_bytes() / 2),
                processes: self.job_processes,
                seconds: self.job_time_limit.as_secs(),
            },
        }
    }
}

fn existing(text: &str) -> std::io::Result<PathBuf> {
    std::fs::metadata(text).and_then(|_| std::path::absolute(text))
}

/// The flags of a job.
#[derive(Args)]
pub struct DemandArgs {
    /// Let the commands use the nodes' network.
    #[arg(long, conflicts_with = "local")]
    network: bool,
    /// Run them in a strict sandbox, or not at all.
    #[arg(long, conflicts_with = "local")]
    strict: bool,
    /// Most memory of each command or module [default: what the node allows; 1 GiB for a module].
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    memory: Option<u64>,
    /// Most processes and threads of each.
    #[arg(long, value_name = "N", conflicts_with = "local")]
    processes: Option<u64>,
    /// Longest time of each, such as 10m.
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    time_limit: Option<Duration>,
}

impl DemandArgs {
    /// What the job asks of the sandbox.
    pub fn demands(&self) -> Demands {
        let Self { network, strict, memory, processes, time_limit } = *self;
        Demands {
            network,
            strict,
            memory_bytes: memory,
            processes,
            seconds: time_limit.map(|it| it.as_secs()),
        }
    }
}
