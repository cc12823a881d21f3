//! What one sandbox is to be, from what the machine allows and the job asks.

use std::path::PathBuf;

use onefold_mapreduce_core::api::Demands;
use serde::{Deserialize, Serialize};

use crate::{Config, Job};

/// What commands see of their machine's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Installed programs, to read.
    Strict,
    /// All but what is hidden. That prevents accidents; it does not hold an attacker.
    Relaxed,
    /// Everything: there is no sandbox.
    Off,
}

/// What a command may use, with all that it starts.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Limits {
    /// Without cgroups, of each process.
    pub memory_bytes: u64,
    /// Threads count, too.
    pub processes: u64,
    /// By the clock.
    pub seconds: u64,
}

impl Limits {
    /// What a job gets of them.
    ///
    /// # Errors
    /// When it asks for more.
    pub fn grant(self, asked: Demands) -> Result<Self, String> {
        let within = |asked: Option<u64>, most, unit, flag| match asked.unwrap_or(most) {
            amount if (1..=most).contains(&amount) => Ok(amount),
            amount => Err(format!(
                "it asks for {amount} {unit}, and this node gives 1 to {most} ({flag})"
            )),
        };
        Ok(Self {
            memory_bytes: within(
                asked.memory_bytes,
                self.memory_bytes,
                "bytes of memory",
                "--job-memory",
            )?,
            processes: within(asked.processes, self.processes, "processes", "--job-processes")?,
            seconds: within(asked.seconds, self.seconds, "seconds", "--job-time-limit")?,
        })
    }
}

/// All that the helper is told beside the command.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) strict: bool,
    pub(crate) network: bool,
    pub(crate) folder: PathBuf,
    pub(crate) shared: PathBuf,
    pub(crate) shown: Vec<PathBuf>,
    pub(crate) hidden: Vec<PathBuf>,
    /// Hidden too, without being looked at.
    pub(crate) disks: Vec<PathBuf>,
    pub(crate) limits: Limits,
    /// Files by which a process enters the cgroups that hold the limits.
    pub(crate) cgroups: Vec<PathBuf>,
}

impl Plan {
    pub(crate) fn new(
        config: &Config,
        mode: Mode,
        disks: Vec<PathBuf>,
        job: &Job<'_>,
    ) -> Result<Self, String> {
        let asked = job.demands;
        let has_disk = |folder: &PathBuf| disks.iter().any(|disk| disk.starts_with(folder));
        let neighbours = config.neighbours.iter().flat_map(|(parent, mark)| {
            let entries = parent.read_dir().into_iter().flatten().flatten();
            entries.map(|it| it.path()).filter(move |it| !has_disk(it) && it.join(mark).exists())
        });
        let hidden = config.hidden.iter().cloned().chain(neighbours);
        Ok(Self {
            strict: asked.strict || mode == Mode::Strict,
            network: asked.network,
            folder: job.folder.to_owned(),
            shared: job.shared.to_owned(),
            shown: config.shown.iter().cloned().chain([crate::program()]).collect(),
            hidden: hidden.filter_map(|it| it.canonicalize().ok()).collect(),
            disks,
            limits: config.limits.grant(asked)?,
            cgroups: Vec::new(),
        })
    }
}
