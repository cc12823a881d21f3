//! `onefold mr`: MapReduce jobs.

mod classes;
mod flags;
mod module;
mod properties;
mod python;
mod side_files;
mod spec;
mod submission;
mod words;

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Subcommand;
use onefold_mapreduce::{
    AttemptLog, Counters, JobId, JobState, JobSummary, LogRequest, MapReduce, Phase, TaskName,
};
use onefold_submission::steps;

pub use self::flags::{RunArgs, accept_single_dashes};
pub use self::submission::{Outcome, Submission};
use crate::Global;
use crate::observer::terminal;
use crate::output::{Format, Progress, Unit, bytes, plain, print_json, print_rows, time};

/// Between two looks at the logs of a job that is followed.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// What can be done with jobs.
#[derive(Subcommand)]
pub enum MrCommand {
    /// Run a job and wait for it.
    Run(Box<RunArgs>),
    /// Show how a job stands.
    #[command(name = "show")]
    Status {
        /// As `onefold mr run` printed it.
        job: JobId,
    },
    /// List jobs, the latest first.
    List {
        /// How many at most.
        #[arg(long, default_value_t = 20)]
        limit: usize,
    },
    /// Cancel a job.
    Cancel {
        /// As `onefold mr run` printed it.
        job: JobId,
    },
    /// Print what a job's commands wrote to standard error.
    Logs {
        /// As `onefold mr run` printed it.
        job: JobId,
        /// One task only, as m-00003 or r-00000.
        #[arg(long)]
        task: Option<TaskName>,
        /// Go on with what they write, until the job has ended.
        #[arg(short, long)]
        follow: bool,
    },
    /// Write the Python package `onefold_job`, for tests and editors. Jobs find it without this.
    PythonPackage {
        /// The folder to write it into.
        #[arg(default_value = ".")]
        folder: PathBuf,
    },
}

/// Runs the verb.
pub async fn run(command: MrCommand, global: &Global) -> anyhow::Result<ExitCode> {
    let format = global.format();
    match command {
        MrCommand::Run(arguments) => return run_job(*arguments, global).await,
        MrCommand::Status { job } => {
            let mapreduce = global.client().await?.mapreduce();
            let status = steps::latest_state(&*mapreduce, job, &*terminal()).await?;
            show(&status, format, TaskCounters::Shown)?;
        }
        MrCommand::List { limit } => {
            let jobs = list(&*global.client().await?.mapreduce(), limit).await?;
            print_rows(
                format,
                &["job", "name", "state", "maps", "reduces", "submitted"],
                &jobs,
                row,
            )?;
        }
        MrCommand::PythonPackage { folder } => {
            let package = onefold_mapreduce::write_python_package(&folder)
                .with_context(|| format!("cannot write to {}", folder.display()))?;
            match format {
                Format::Json => print_json(&package)?,
                Format::Table => println!("{}", package.display()),
            }
        }
        MrCommand::Cancel { job } => global.client().await?.mapreduce().cancel(job).await?,
        MrCommand::Logs { job, task, follow } => {
            print_logs(
                &*global.client().await?.mapreduce(),
                LogRequest { job, task },
                follow,
                format,
            )
            .await?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints the logs of a job and of the steps that follow it.
async fn print_logs(
    mapreduce: &dyn MapReduce,
    mut request: LogRequest,
    follow: bool,
    format: Format,
) -> anyhow::Result<()> {
    let mut all = Vec::new();
    loop {
        let logs = print_logs_of_step(mapreduce, request, follow, format).await?;
        if format == Format::Json {
            all.extend(logs);
        }
        let Some(next) = mapreduce.state(request.job).await?.next_step else { break };
        request.job = next;
        if format == Format::Table {
            println!("== {next}, the next step");
        }
    }
    if format == Format::Json { print_json(&all) } else { Ok(()) }
}

/// Prints them if the format is text, and answers them as they were last.
async fn print_logs_of_step(
    mapreduce: &dyn MapReduce,
    request: LogRequest,
    follow: bool,
    format: Format,
) -> anyhow::Result<Vec<AttemptLog>> {
    let (mut printed, mut heading) = (BTreeMap::<String, String>::new(), String::new());
    loop {
        let is_last = !follow || mapreduce.state(request.job).await?.summary.phase.is_ended();
        let logs = mapreduce.logs(request).await?;
        for log in logs.iter().filter(|_| format == Format::Table) {
            let name = format!("== {} attempt {} on node {}", log.task, log.attempt, log.node);
            let before = printed.entry(name.clone()).or_default();
            let news = news(before, &log.text);
            if !news.is_empty() && heading != name {
                println!("{name}");
                heading = name;
            }
            print!("{news}");
            before.clone_from(&log.text);
        }
        if is_last {
            return Ok(logs);
        }
        tokio::time::sleep(FOLLOW_INTERVAL).await;
    }
}

/// What was added to a log, of which the middle may have been dropped since.
fn news<'a>(before: &str, now: &'a str) -> &'a str {
    const COMPARED_CHARACTERS: usize = 1000;
    let end = &before[before.char_indices().nth_back(COMPARED_CHARACTERS).map_or(0, |it| it.0)..];
    let behind_end = || Some(now.rsplit_once(end)?.1);
    let from_gap = || Some(&now[now[..now.find(" bytes left out]\n")?].rfind('[')?..]);
    now.strip_prefix(before).or_else(behind_end).or_else(from_gap).unwrap_or(now)
}

async fn list(mapreduce: &dyn MapReduce, limit: usize) -> anyhow::Result<Vec<JobSummary>> {
    let mut jobs = Vec::new();
    let mut before = None;
    while jobs.len() < limit {
        let page = mapreduce.list(before).await?;
        jobs.extend(page.jobs);
        before = page.next;
        if before.is_none() {
            break;
        }
    }
    jobs.truncate(limit);
    Ok(jobs)
}

fn row(job: &JobSummary) -> Vec<String> {
    vec![
        job.job.to_string(),
        job.name.clone(),
        job.phase.to_string(),
        format!("{}/{}", job.maps.done, job.maps.total),
        format!("{}/{}", job.reduces.done, job.reduces.total),
        time(job.submitted.get()),
    ]
}

async fn run_job(arguments: RunArgs, global: &Global) -> anyhow::Result<ExitCode> {
    let is_python = arguments.python_file().is_some();
    let job = Submission::new(arguments, global.output_path(), None)?;
    let is_local = job.is_local;
    let mut progress = None;
    let mut shown = None;
    let mut show_progress = |status: &JobState| {
        // Each step is a job of its own.
        if !is_local && shown.replace(status.summary.job) != Some(status.summary.job) {
            if let Some(earlier) = progress.take() {
                Progress::finish(earlier);
            }
            eprintln!("{} submitted", status.summary.job);
        }
        let progress = progress.get_or_insert_with(|| Progress::new("preparing", Unit::Items, 100));
        progress.rename(&status.summary.phase.to_string());
        progress.set(u64::from(status.permille() / 10), 100);
    };
    let outcome = job.run(global, &mut show_progress).await;
    if let Some(progress) = progress {
        progress.finish();
    }
    match (outcome?, global.format()) {
        (Outcome::Ended(status), format) => return print_result(&status, format, is_python),
        (Outcome::Detached(job), Format::Json) => print_json(&job)?,
        (Outcome::Detached(job), Format::Table) => println!("{job}"),
    }
    Ok(ExitCode::SUCCESS)
}

fn print_result(status: &JobState, format: Format, is_python: bool) -> anyhow::Result<ExitCode> {
    if status.summary.phase == Phase::Succeeded {
        // Scripts read the counters from a pipe. A person has their sums above them, and `mr show`.
        let is_terminal = std::io::stdout().is_terminal();
        show(status, format, if is_terminal { TaskCounters::Hidden } else { TaskCounters::Shown })?;
        return Ok(ExitCode::SUCCESS);
    }
    if format == Format::Json {
        print_json(&status.clone().with_warnings_as_counters())?;
    }
    let reason = status.error.as_deref().unwrap_or("it was cancelled");
    let message = format!("{} {}: {reason}", status.summary.job, status.summary.phase);
    if is_python {
        return Err(python::with_traceback(&message));
    }
    bail!(message);
}

/// Whether a job's status lists the counters that every task keeps, beside the job's own.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TaskCounters {
    Shown,
    Hidden,
}

fn show(status: &JobState, format: Format, task_counters: TaskCounters) -> anyhow::Result<()> {
    for message in status.warning_messages() {
        warn(message);
    }
    let status = &status.clone().with_warnings_as_counters();
    if format == Format::Json {
        return print_json(status);
    }
    let summary = &status.summary;
    println!("job        {} ({})", summary.job, plain(summary.name.clone()));
    println!("state      {} ({} %)", summary.phase, status.permille() / 10);
    println!("maps       {} of {}", summary.maps.done, summary.maps.total);
    println!("reduces    {} of {}", summary.reduces.done, summary.reduces.total);
    println!("input      {}", bytes(status.input_bytes));
    println!("output     {}", plain(status.output.to_string()));
    if let (Some(started), Some(ended)) = (summary.started, summary.ended) {
        println!("took       {}", seconds(ended.get().saturating_sub(started.get())));
    }
    show_phases(status);
    println!("failures   {} attempts", status.failed_attempts);
    for failure in &status.failures {
        let reason = indented(&failure.reason);
        println!("           {} on node {}: {reason}", failure.attempt, failure.node);
    }
    if let Some(error) = &status.error {
        println!("error      {}", indented(error));
    }
    // The warnings name the files and keys.
    let groups = status.counters.0.iter();
    for (group, counters) in groups.filter(|(group, _)| !Counters::is_about_data(group)) {
        if group == Counters::TASK && task_counters == TaskCounters::Hidden {
            continue;
        }
        for (name, value) in counters {
            println!("counter    {} = {value}", plain(format!("{group}.{name}")));
        }
    }
    Ok(())
}

/// What a task wrote, such that none of its lines can pass for a line of the status.
fn indented(text: &str) -> String {
    text.replace('\n', "\n           ")
}

/// Time and bytes by phase, summed over the finished tasks.
fn show_phases(status: &JobState) {
    let count = |name: &str| status.counters.get(Counters::TASK, name);
    let size = |name| bytes(count(name));
    let phase = |name, data: String| {
        println!("{name:11}{} in tasks, {data}", seconds(count(&format!("{name}_milliseconds"))))
    };
    let written =
        if status.summary.reduces.total == 0 { "output_bytes" } else { "map_output_bytes" };
    phase("map", format!("{} read, {} written", size("map_input_bytes"), size(written)));
    if status.summary.reduces.done > 0 {
        phase(
            "shuffle",
            format!(
                "{} stored, {} sent between nodes",
                size("map_output_stored_bytes"),
                size("shuffled_bytes")
            ),
        );
        phase(
            "reduce",
            format!(
                "{} records read, {} written",
                count("reduce_input_records"),
                size("output_bytes")
            ),
        );
    }
}

fn seconds(milliseconds: u64) -> String {
    format!("{}.{:03} s", milliseconds / 1000, milliseconds % 1000)
}

fn warn(warning: String) {
    eprintln!("warning: {}", plain(warning));
}
