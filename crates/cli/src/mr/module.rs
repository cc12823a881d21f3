//! `mr run job.wasm`: the module travels as a side file.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use anyhow::Context;
use onefold_machine::JobEngine;
use onefold_machine::limits::JOB_MODULE_BYTES_MAX;
use onefold_mapreduce::{JobDefinition, JobProgram};

use super::RunArgs;

impl RunArgs {
    /// The job's module, on this machine or in the cluster.
    pub(super) fn module(&self) -> Option<&Path> {
        self.arguments.first().filter(|job| self.mapper.is_none() && is_module(job)).map(Path::new)
    }

    /// Why the flags do not go together. Only a module can be bounded without a node's sandbox.
    pub fn conflict(&self) -> Option<&'static str> {
        let demands = self.sandbox.demands();
        let is_bounded = demands.memory_bytes.or(demands.seconds).is_some();
        (self.local && is_bounded && self.module().is_none())
            .then_some("--memory and --time-limit cannot be used with --local, except for a module")
    }
}

pub(super) fn is_module(job: &str) -> bool {
    Path::new(job).extension().is_some_and(|it| it == "wasm" || it == "wat")
}

/// A module of this machine is checked at once; one in the cluster, by its tasks.
pub(super) fn spec(path: &str) -> anyhow::Result<JobDefinition> {
    if Path::new(path).exists() {
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(JOB_MODULE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
            .with_context(|| format!("cannot read {path}"))?;
        JobEngine.check(&bytes).with_context(|| format!("{path} cannot run as a job"))?;
    }
    let name = path.rsplit_once('/').map_or(path, |(_, name)| name);
    Ok(JobDefinition::new(JobProgram::Module { file: name.to_owned() }, Vec::new(), ""))
}
