//! MapReduce: one job after the other counts the same words. Each that was accepted has to succeed,
//! with the counts that the input was made from. Between them, other jobs [load a table](super::loads).

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use async_trait::async_trait;
use bytes::Bytes;
use onefold_checker::Guarantee;
use onefold_checker::history::Nanos;
use onefold_client::Client;
use onefold_files::{CreateOptions, FileSystem, FinishOptions};
use onefold_local::retry_for;
use onefold_mapreduce::{
    JobDefinition, JobId, JobProgram, JobSpec, JobStatus, MapReduceError, Phase, Program,
    PythonStep, ShippedFile,
};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep, timeout_at};

use super::loads::{DailyLoad, Table, look_at};
use super::{Caller, Callers, System, Workload, create_bucket, remove_files};
use crate::cluster::{Node, TIMEOUT};
use crate::excuses::{Cause, Excuses};
use crate::findings::Findings;
use crate::run::{Round, Run};
use crate::word_count::{self, Counts};

const BUCKET: &str = "jobs";
/// Each is a map task.
const INPUT_FILES: usize = 4;
const LINES_PER_FILE: usize = 1_000;
const DIFFERENT_WORDS: u32 = 300;
const REDUCERS: u32 = 2;
const REST_MAX: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

const NO_SPACE: &str = "no space is left for new data";

/// The commands sleep, so that faults meet running tasks and the processors stay free.
const MAPPER: &str = r"sleep 1; tr ' ' '\n'";
const REDUCER: &str =
    r#"sleep 1; cut -f1 | uniq -c | while read n w; do printf '%s\t%s\n' "$w" "$n"; done"#;

const PYTHON_JOB: &str = "\
import time
time.sleep(1)
def map(line):
    for word in line.split():
        yield word, 1
def reduce(word, counts):
    yield word, sum(counts)
combine = reduce
";

/// Where every sandbox finds it. Without it, no job is in Python.
const PYTHON: &str = "/usr/bin/python3";

/// A job that was accepted.
struct Accepted {
    job: JobId,
    output: String,
    /// From its submission until its client saw that it had ended; without an end if it did not.
    lifetime: Range<Nanos>,
    is_python: bool,
    /// `None` for a job that counts words.
    load: Option<DailyLoad>,
}

/// The jobs of a run.
pub struct Jobs {
    client: Client,
    expected: Counts,
    excuses: Arc<Excuses>,
    callers: Callers<Accepted>,
}

impl Jobs {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        create_bucket(&run.cluster, BUCKET).await?;
        let (client, mut expected) = (run.cluster.client.clone(), Counts::new());
        let mut random = SmallRng::seed_from_u64(run.seed);
        for file in 0..INPUT_FILES {
            let mut text = String::new();
            for end in [' ', ' ', '\n'].repeat(LINES_PER_FILE) {
                let word = format!("w{}", random.random_range(0..DIFFERENT_WORDS));
                text += &format!("{word}{end}");
                *expected.entry(word.into_bytes()).or_default() += 1;
            }
            let (key, text) = (format!("input/{file}"), Bytes::from(text));
            let put = || async {
                let mut writer =
                    client.files().create(BUCKET, &key, CreateOptions::default()).await?;
                writer.write(text.clone()).await?;
                Ok(writer.finish(FinishOptions::default()).await?)
            };
            retry_for(TIMEOUT, put).await?;
        }
        let excuses = run.cluster.excuses.clone();
        Ok(Self { client, expected, excuses, callers: Callers::new() })
    }

    async fn judge_job(&self, accepted: &mut Accepted, found: &mut Findings) -> anyhow::Result<()> {
        let Accepted { job, output, lifetime, load, .. } = accepted;
        let output = output.as_str();
        let status = match wait(&self.client, *job, Instant::now() + TIMEOUT).await {
            Ok(status) => status,
            Err(error) => {
                let is_lost =
                    matches!(error.downcast_ref(), Some(MapReduceError::NoSuchJob { .. }));
                let promise = if is_lost { Guarantee::Durable } else { Guarantee::Live };
                found.add(promise, || format!("{job} was accepted: {error:#}"));
                return Ok(());
            }
        };
        let has_succeeded = status.summary.phase == Phase::Succeeded;
        if let Some(load) = load {
            if load.afterwards.is_none() {
                load.afterwards = Some(retry_for(TIMEOUT, || look_at(&self.client, output)).await?);
            }
            let lines = (INPUT_FILES * LINES_PER_FILE) as u64;
            if let Some(fault) = load.fault(*job, lines, has_succeeded) {
                found.add(Guarantee::Replayable, || fault);
            }
        }
        if !has_succeeded {
            let reason = status.error.unwrap_or_default();
            if !is_excused(&reason, lifetime, &self.excuses) {
                found.add(Guarantee::RefusedRightly, || format!("{job} failed: {reason}"));
            }
            return Ok(());
        }
        if load.is_some() {
            return Ok(());
        }
        let (files, folder): (Arc<dyn FileSystem>, _) = (self.client.files(), output.parse()?);
        let counts = retry_for(TIMEOUT, || word_count::from_cluster(&files, &folder)).await?;
        if let Some((word, got, expected)) =
            word_count::differences(&counts, &self.expected, 1).pop()
        {
            found.add(Guarantee::Replayable, || {
                format!("{job} counted {word} {got} times in {output}, not {expected} times")
            });
        }
        Ok(())
    }
}

#[async_trait]
impl Workload for Jobs {
    fn system(&self) -> System {
        System::Jobs
    }

    fn start(&mut self, run: &Run, round: Round) {
        self.callers.spawn(run, round, client);
    }

    /// A small job succeeds. One that is refused room is tried again, as the requests of other probes are.
    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()> {
        let addresses = nodes.iter().flat_map(|node| node.client.addresses().to_vec());
        let client = self.client.at(None, addresses.collect())?;
        loop {
            let submitted = self.excuses.now();
            let status = run_small_job(&client, deadline).await?;
            if status.summary.phase == Phase::Succeeded {
                return Ok(());
            }
            let reason = status.error.unwrap_or_default();
            let lacked_room = is_excused(&reason, &(submitted..self.excuses.now()), &self.excuses);
            let job = status.summary.job;
            ensure!(lacked_room && Instant::now() < deadline, "{job} failed: {reason}");
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn judge(&mut self, run: &Run, _: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        let (mut accepted, mut found) = (self.callers.finish().await, Findings::default());
        for job in &mut accepted {
            self.judge_job(job, &mut found).await?;
        }
        let violations = found.into_violations();
        if violations.is_empty() {
            remove_files(&run.cluster, BUCKET, "output/").await?;
        }
        let mut report = run.report.lock();
        report.count(System::Jobs, "results compared", accepted.len());
        report.count(
            System::Jobs,
            "in Python",
            accepted.iter().filter(|job| job.is_python).count(),
        );
        report.count(
            System::Jobs,
            "loads",
            accepted.iter().filter(|job| job.load.is_some()).count(),
        );
        report.add(System::Jobs, violations);
        Ok(())
    }
}

/// Whether a job has failed for lack of room, and a disk was full in its time.
fn is_excused(reason: &str, lifetime: &Range<Nanos>, excuses: &Excuses) -> bool {
    reason.contains(NO_SPACE) && excuses.cover(Cause::FullDisk, lifetime)
}

/// Runs a job of one map task and one reduce task from its submission to its end.
async fn run_small_job(client: &Client, deadline: Instant) -> anyhow::Result<JobStatus> {
    let submit = || async {
        let mut spec = JobSpec::new(Program::WordCount, vec![input("0")], output("probes"));
        spec.reducers = Some(1);
        Ok(client.mapreduce().submit(spec).await?)
    };
    let job = retry_for(deadline - Instant::now(), submit).await?;
    wait(client, job, deadline).await
}

fn input(file: &str) -> String {
    format!("/{BUCKET}/input/{file}")
}

/// A folder that no job has: one whose submission got no answer may run all the same.
fn output(parent: &str) -> String {
    format!("/{BUCKET}/{parent}/{:016x}", rand::random::<u64>())
}

async fn client(mut caller: Caller) -> Vec<Accepted> {
    let mut accepted = Vec::new();
    let addresses = caller.nodes.iter().flat_map(|node| node.client.addresses().to_vec());
    let Ok(client) = caller.nodes[0].client.at(None, addresses.collect()) else { return accepted };
    // A table is loaded further only while it is known what it holds.
    let mut known: Option<(String, Table)> = None;
    while caller.rest(REST_MAX).await {
        let mut load = None;
        let spec = if caller.random.random_ratio(1, 3) {
            let (table, before) = known.take().unwrap_or_else(|| (output("output"), Table::new()));
            load.insert(DailyLoad::draw(&mut caller.random, before)).job(input(""), &table)
        } else {
            counting_job(&mut caller.random)
        };
        let output = spec.output.clone();
        let is_python = matches!(spec.program, JobProgram::Python(_));
        let submitted = caller.now();
        let Ok(job) = client.mapreduce().submit_job(spec).await else { continue };
        // How it ended is the judge's matter.
        let waiting = follow(&client, job, &output, load.as_mut());
        let ended = match caller.stop.run_until_cancelled(waiting).await {
            Some(Ok(())) => caller.now(),
            Some(Err(_)) | None => Nanos::MAX,
        };
        if let Some(load) = &load {
            known = load.afterwards.clone().map(|table| (output.clone(), table));
        }
        accepted.push(Accepted { job, output, lifetime: submitted..ended, is_python, load });
    }
    accepted
}

fn counting_job(random: &mut impl rand::Rng) -> JobDefinition {
    let mut files = Vec::new();
    let program = match random.random_range(0..3) {
        0 => JobProgram::WordCount,
        1 if Path::new(PYTHON).exists() => {
            files.push(ShippedFile { name: "job.py".to_owned(), content: PYTHON_JOB.into() });
            JobProgram::Python(PythonStep::new("job.py"))
        }
        _ => {
            let reducer = Some(REDUCER.to_owned());
            JobProgram::Commands { mapper: MAPPER.to_owned(), combiner: None, reducer }
        }
    };
    let mut job = JobDefinition::new(program, vec![input("")], output("output"));
    job.files = files;
    job.reducers = Some(REDUCERS);
    job
}

/// Waits until a job has ended, and looks at its table meanwhile if it is a load.
async fn follow(
    client: &Client,
    job: JobId,
    output: &str,
    load: Option<&mut DailyLoad>,
) -> anyhow::Result<()> {
    let waiting = wait(client, job, Instant::now() + TIMEOUT);
    let Some(load) = load else { return waiting.await.map(drop) };
    let looking = async {
        loop {
            load.meanwhile.extend(look_at(client, output).await.ok());
            sleep(LOOK_INTERVAL).await;
        }
    };
    tokio::select! {
        status = waiting => drop(status?),
        () = looking => {}
    }
    load.afterwards = look_at(client, output).await.ok();
    Ok(())
}

/// Waits until a job has ended.
async fn wait(client: &Client, job: JobId, deadline: Instant) -> anyhow::Result<JobStatus> {
    let (mapreduce, mut last) = (client.mapreduce(), "no node tells of it".to_owned());
    while let Ok(answer) = timeout_at(deadline, mapreduce.status(job)).await {
        last = match answer {
            Ok(status) if status.summary.phase.is_ended() => return Ok(status),
            Ok(JobStatus { summary, workers, .. }) => {
                let (phase, maps) = (summary.phase, summary.maps);
                format!("{phase}, {} of {} maps done, {workers} workers", maps.done, maps.total)
            }
            Err(error @ MapReduceError::NoSuchJob { .. }) => return Err(error.into()),
            Err(error) => error.to_string(),
        };
        sleep(POLL_INTERVAL).await;
    }
    anyhow::bail!("{job} does not end: {last}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Nanos = 60_000_000_000;

    #[test]
    fn a_job_may_lack_room_only_if_a_disk_was_full_in_its_time() {
        let excuses = Excuses::of(Cause::FullDisk, MINUTE..2 * MINUTE);
        assert!(is_excused(NO_SPACE, &(0..3 * MINUTE), &excuses));
        assert!(!is_excused(NO_SPACE, &(3 * MINUTE..4 * MINUTE), &excuses));
        assert!(!is_excused("the mapper failed", &(0..3 * MINUTE), &excuses));
    }
}
