//! A job on its way from the command line to its end, in the cluster or in this process.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::{Context, bail, ensure};
use onefold_files::{FilePath, FileSystem};
use onefold_local::interrupted;
use onefold_mapreduce::{
    JobDefinition, JobId, JobState, LocalOptions, MapReduce, MapReduceError, ScratchFolder,
};
use onefold_submission::python::{self, Named};
use onefold_submission::side_files::SideFiles;
use onefold_submission::{Error, steps};
use onefold_transfer::paths::mend_slashes;
use onefold_worker::spawn;

use super::properties::Properties;
use super::python::with_traceback;
use super::spec::spec;
use super::{RunArgs, side_files};
use crate::Global;
use crate::fs::home::Home;
use crate::fs::{ensure_bucket, uri};
use crate::observer::terminal;

/// Sees each status of a job.
type Observer<'a> = &'a mut (dyn FnMut(&JobState) + Send);

/// A job that is ready to start.
pub struct Submission {
    spec: JobDefinition,
    side_files: SideFiles,
    named: Named,
    pub is_local: bool,
    is_detached: bool,
    /// Hadoop makes the folders above the output.
    makes_bucket: bool,
}

/// How far a job was followed.
pub enum Outcome {
    Detached(JobId),
    Ended(Box<JobState>),
}

impl Submission {
    /// With a `home`, the job has Hadoop's defaults and its paths are read as Hadoop reads them.
    pub fn new(
        mut arguments: RunArgs,
        output: Option<&str>,
        home: Option<&Home>,
    ) -> anyhow::Result<Self> {
        let mut properties = Properties::of(&arguments)?;
        properties.move_to_flags(&mut arguments)?;
        let side_files = side_files::of(&arguments)?;
        let (is_local, is_detached, is_verbose) =
            (arguments.local, arguments.detach, arguments.verbose);
        let mut named = Named {
            input_format: arguments.input_format.is_some(),
            output_format: arguments.output_format.is_some(),
            inputs: Vec::from_iter(arguments.named_input.iter().map(|(name, _)| name.clone())),
        };
        let mut spec = spec(arguments, output, properties, &side_files, home.is_some())?;
        let is_local = is_local
            || (uri::local(&spec.output).is_some()
                && spec.input.iter().all(|it| uri::local(it).is_some()));
        ensure_usage!(
            !(is_local && is_detached),
            "a job on this machine's files cannot be detached"
        );
        let origins = resolve_paths(&mut spec, is_local, home)?;
        named.inputs = origins.iter().filter_map(|at| named.inputs.get(*at).cloned()).collect();
        if let Some(home) = home {
            spec.environment.entry("HADOOP_USER_NAME".to_owned()).or_insert(home.user.clone());
        }
        if is_verbose {
            for (name, value) in spec.variables() {
                eprintln!("{name}={}", value.escape_debug());
            }
        }
        Ok(Self { spec, side_files, named, is_local, is_detached, makes_bucket: home.is_some() })
    }

    /// Starts the job, and waits for it unless it is to be detached.
    pub async fn run(mut self, global: &Global, observer: Observer<'_>) -> anyhow::Result<Outcome> {
        let plan = python::steps(&mut self.spec, &self.side_files, self.named).map_err(lift)?;
        let scratch = (plan.are_several() && self.is_local).then(|| ScratchFolder::new(None));
        let scratch = scratch.transpose().context("no scratch folder can be made")?;
        let between = if plan.are_several() {
            steps::between(&self.spec, scratch.as_ref().map(ScratchFolder::path)).map_err(lift)?
        } else {
            String::new()
        };
        let first_step = |whole: &JobDefinition| plan.first(whole, &between);
        // Before much is packed and sent.
        first_step(&self.spec).validate()?;
        self.side_files.prepare(&mut self.spec).map_err(lift)?;
        if self.is_local {
            self.side_files.add_local(&mut self.spec)?;
            let run = async |step| run_local(step, observer).await;
            let ended = steps::run_all_here(first_step(&self.spec), run, &*terminal()).await?;
            return Ok(Outcome::Ended(Box::new(ended)));
        }
        let client = global.client().await?;
        let mapreduce = client.mapreduce();
        let files: Arc<dyn FileSystem> = client.files();
        for input in &mut self.spec.input {
            mend_slashes(&files, input).await;
        }
        if self.makes_bucket
            && let Ok(output) = self.spec.output.parse::<FilePath>()
        {
            ensure_bucket(&*files, output.bucket()).await?;
        }
        let staged = self.side_files.add(&mut self.spec, &files, terminal()).await?;
        let submitted = mapreduce.submit_job(first_step(&self.spec)).await;
        if let (Err(_), Some(staged)) = (&submitted, staged) {
            staged.remove().await;
        }
        let job = submitted.map_err(|error| explain(error, &self.spec))?;
        if self.is_detached {
            return Ok(Outcome::Detached(job));
        }
        Ok(Outcome::Ended(Box::new(wait(&*mapreduce, job, observer).await?)))
    }
}

/// The error as callers tell it apart: `hadoop jar` has an exit code of its own for a job that is refused.
fn lift(error: Error) -> anyhow::Error {
    match error {
        Error::Job(refusal) => refusal.into(),
        Error::Python(message) => with_traceback(&message),
        other => other.into(),
    }
}

/// Makes plain paths of URIs and of lists. Answers for each input path which of the former ones it is from.
fn resolve_paths(
    spec: &mut JobDefinition,
    is_local: bool,
    home: Option<&Home>,
) -> anyhow::Result<Vec<usize>> {
    let resolve = |path: &str| {
        let is_elsewhere =
            if is_local { uri::split_scheme(path).is_some() } else { uri::local(path).is_some() };
        ensure!(
            !is_elsewhere,
            "{path} is not where the job runs; all its paths are in the cluster, or all here"
        );
        match home {
            _ if is_local => Ok(uri::local(path).unwrap_or(path).to_owned()),
            Some(home) => home.resolve(path),
            None => Ok(uri::without_scheme(path).to_owned()),
        }
    };
    // Hadoop always splits at commas. Here a name may have one.
    let is_path = |piece: &&str| {
        home.is_some()
            || piece.starts_with('/')
            || piece.contains(":/")
            || (is_local && (Path::new(piece).exists() || piece.contains(['*', '?', '[', '{'])))
    };
    let mut origins = Vec::new();
    for (origin, typed) in std::mem::take(&mut spec.input).into_iter().enumerate() {
        let pieces = uri::split_list(&typed);
        let is_name = is_local && Path::new(&typed).exists();
        let is_list =
            !is_name && (pieces.len() > 1 || home.is_some()) && pieces.iter().all(is_path);
        for piece in if is_list { pieces } else { vec![typed.as_str()] } {
            for path in uri::spread_braces(piece)? {
                spec.input.push(resolve(&path)?);
                origins.push(origin);
            }
        }
    }
    spec.output = resolve(&spec.output)?;
    Ok(origins)
}

/// Ctrl-C cancels the job, which may succeed all the same.
async fn wait(
    mapreduce: &dyn MapReduce,
    job: JobId,
    observer: Observer<'_>,
) -> anyhow::Result<JobState> {
    let terminal = terminal();
    let ended = steps::wait_for_all(mapreduce, job, observer, &*terminal);
    tokio::pin!(ended);
    tokio::select! {
        status = &mut ended => return status.with_context(|| format!("{job} was submitted")),
        signal = interrupted() => signal?,
    };
    eprintln!("cancelling {job}; interrupt again to leave that to the cluster");
    cancel(mapreduce, job).await?;
    tokio::select! {
        status = &mut ended => return Ok(status?),
        signal = interrupted() => signal?,
    };
    bail!("{job} is being cancelled; `onefold mr show {job}` shows when")
}

async fn cancel(mapreduce: &dyn MapReduce, job: JobId) -> anyhow::Result<()> {
    match mapreduce.cancel(job).await {
        // Its end is to be told as it was.
        Ok(()) | Err(MapReduceError::JobEnded { .. }) => Ok(()),
        Err(error) => Err(error).with_context(|| {
            format!("{job} may still run; cancel it with `onefold mr cancel {job}`")
        }),
    }
}

/// Names the option that helps.
fn explain(error: MapReduceError, spec: &JobDefinition) -> anyhow::Error {
    let is_here = |path: &String| Path::new(path).exists();
    let hint = match &error {
        MapReduceError::OutputExists { .. } => "--overwrite replaces the result of an earlier job",
        MapReduceError::NoInput { path } if is_here(path) => {
            "it is a file of this machine: --local reads it here, `onefold fs put` stores it"
        }
        MapReduceError::Files(_) if spec.input.iter().all(is_here) => {
            "these are files of this machine: --local reads them here"
        }
        _ => return error.into(),
    };
    anyhow::anyhow!("{error} ({hint})")
}

/// Runs a job on this machine's files. Ctrl-C gives it up and leaves no output.
async fn run_local(spec: JobDefinition, observer: Observer<'_>) -> anyhow::Result<JobState> {
    let options = LocalOptions::default();
    let cancel = Arc::clone(&options.cancel);
    let signal = spawn(async move { cancel.store(interrupted().await.is_ok(), Ordering::Relaxed) });
    let ended = tokio::task::block_in_place(|| {
        onefold_mapreduce::run_local_job(spec.clone(), &options, observer)
    });
    signal.abort();
    ended.map_err(|error| match error {
        MapReduceError::NoInput { path } => anyhow::anyhow!(
            "the input {path} does not exist on this machine; without --local it is looked for in \
             the cluster"
        ),
        error => explain(error, &spec),
    })
}
