//! `hadoop jar`: a streaming job with Hadoop's defaults, log lines and exit codes. The jar is never opened.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::process::ExitCode;

use anyhow::ensure;
use clap::Parser;
use onefold_mapreduce::{Counters, JobState, MapReduceError, Phase};

use crate::Global;
use crate::fs::home::Home;
use crate::mr::{self, RunArgs, Submission};
use crate::output::plain;

/// What Hadoop Streaming ends with when the input is missing or the output exists.
const NOT_LAUNCHED_EXIT_CODE: u8 = 5;

/// Hadoop's names for the counters that it has too.
const FRAMEWORK_COUNTERS: [(&str, &str); 7] = [
    ("map_input_records", "Map input records"),
    ("map_output_records", "Map output records"),
    ("map_output_bytes", "Map output bytes"),
    ("shuffled_bytes", "Reduce shuffle bytes"),
    ("reduce_input_records", "Reduce input records"),
    ("output_records", "Reduce output records"),
    ("spilled_records", "Spilled Records"),
];

/// Run a Hadoop Streaming job. Its flags may have one dash.
#[derive(Parser)]
#[command(name = "hadoop jar ANY.jar", no_binary_name = true, args_override_self = true, long_about = None)]
struct Streaming {
    /// The folder to write.
    #[arg(long, value_name = "PATH")]
    output: String,
    #[command(flatten)]
    job: RunArgs,
}

pub(super) async fn run(flags: &[String], global: &Global) -> anyhow::Result<ExitCode> {
    let Streaming { output, job } = match Streaming::try_parse_from(arguments(flags)?) {
        Ok(parsed) => parsed,
        Err(error) => {
            error.print()?;
            return Ok(u8::from(error.use_stderr()).into());
        }
    };
    let job = match Submission::new(job, Some(&output), Some(&Home::find(global)?)) {
        Ok(job) => job,
        // A setting with a value of the wrong type ends like any other job that cannot run.
        Err(error) if error.is::<MapReduceError>() => return Ok(not_launched(&error)),
        Err(error) => return Err(error),
    };
    let scheme = if job.is_local { "" } else { "hdfs://" };
    let mut log = Log::default();
    match job.run(global, &mut |status| log.progress(status)).await {
        Ok(mr::Outcome::Detached(job)) => {
            line("INFO streaming.StreamJob", &format!("Job is running in background as {job}."));
            Ok(ExitCode::SUCCESS)
        }
        Ok(mr::Outcome::Ended(status)) if status.summary.phase == Phase::Succeeded => {
            for message in status.warning_messages() {
                line("WARN mapreduce.Job", &plain(message));
            }
            line(JOB, &format!("Job job_{} completed successfully", id(&status)));
            line(JOB, &counters(&status));
            line(
                "INFO streaming.StreamJob",
                &format!("Output directory: {scheme}{}", status.output),
            );
            Ok(ExitCode::SUCCESS)
        }
        Ok(mr::Outcome::Ended(status)) => {
            let (state, reason) =
                status.error.as_deref().map_or(("KILLED", "it was cancelled"), |it| ("FAILED", it));
            line(
                JOB,
                &format!("Job job_{} failed with state {state} due to: {reason}", id(&status)),
            );
            line(ERROR, "Job not successful!");
            Ok(failed(1))
        }
        Err(error) => Ok(not_launched(&error)),
    }
}

fn not_launched(error: &anyhow::Error) -> ExitCode {
    line(ERROR, &format!("Error Launching job : {error:#}"));
    failed(NOT_LAUNCHED_EXIT_CODE)
}

fn failed(code: u8) -> ExitCode {
    eprintln!("Streaming Command Failed!");
    code.into()
}

/// The flags as `mr run` takes them.
fn arguments(flags: &[String]) -> anyhow::Result<Vec<OsString>> {
    if let Some(first) = flags.first() {
        ensure!(
            first.starts_with('-'),
            "{first} is a Java program, and only streaming jobs run here; `onefold mr run` has wordcount, grep and sort"
        );
    }
    let mut arguments: Vec<OsString> = vec!["--mapper".into(), "cat".into()];
    for word in flags {
        // These take several values, as after `-file *.py`.
        let flag = &arguments[arguments.len() - 2];
        if !word.starts_with('-') && (flag == "-file" || flag == "-cmdenv") {
            arguments.push(flag.clone());
        }
        arguments.push(if word == "-info" { "-help" } else { word }.into());
    }
    mr::accept_single_dashes(&mut arguments)?;
    Ok(arguments)
}

const JOB: &str = "INFO mapreduce.Job";
const ERROR: &str = "ERROR streaming.StreamJob";

fn line(logger: &str, message: &str) {
    eprintln!("{} {logger}: {message}", jiff::Timestamp::now().strftime("%Y-%m-%d %H:%M:%S,%3f"));
}

/// What follows `job_` and `attempt_`.
fn id(status: &JobState) -> String {
    format!("{}_{:04}", status.summary.submitted.get(), status.summary.job.0)
}

/// What was said of a job so far.
#[derive(Default)]
struct Log {
    percent: Option<[u32; 2]>,
    failures: BTreeSet<String>,
}

impl Log {
    fn progress(&mut self, status: &JobState) {
        let (summary, id) = (&status.summary, id(status));
        if self.percent.is_none() {
            line(JOB, &format!("Running job: job_{id}"));
        }
        let reduced = if summary.reduces.total == 0 { 0 } else { summary.reduces.permille };
        let percent @ [map, reduce] = [summary.maps.permille / 10, reduced / 10];
        if self.percent.replace(percent) != Some(percent) {
            line(JOB, &format!(" map {map}% reduce {reduce}%"));
        }
        for failure in &status.failures {
            let number = failure.attempt.rsplit('.').next().and_then(|it| it.parse::<u32>().ok());
            let task = failure.task.to_string().replace('-', "_0");
            let attempt = format!("attempt_{id}_{task}_{}", number.unwrap_or(0).saturating_sub(1));
            if self.failures.insert(attempt.clone()) {
                line(
                    JOB,
                    &format!("Task Id : {attempt}, Status : FAILED\nError: {}", failure.reason),
                );
            }
        }
    }
}

fn counters(status: &JobState) -> String {
    let mut all = status.counters.clone();
    all.0.retain(|group, _| group != Counters::TASK && !Counters::is_about_data(group));
    all.add("Job Counters", "Launched map tasks", status.summary.maps.total.into());
    all.add("Job Counters", "Launched reduce tasks", status.summary.reduces.total.into());
    for (ours, theirs) in FRAMEWORK_COUNTERS {
        all.add("Map-Reduce Framework", theirs, status.counters.get(Counters::TASK, ours));
    }
    let mut text = format!("Counters: {}", all.len());
    for (group, counters) in all.0 {
        text += &format!("\n\t{}", plain(group));
        text.extend(
            counters.into_iter().map(|(name, value)| format!("\n\t\t{}={value}", plain(name))),
        );
    }
    text
}
