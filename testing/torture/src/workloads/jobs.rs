//! MapReduce: one job after the other counts the same words. Each that was accepted has to succeed,
//! with the counts that the input was made from.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use async_trait::async_trait;
use bytes::Bytes;
use onefold_checker::Guarantee;
use onefold_checker::history::Nanos;
use onefold_client::Client;
use onefold_files::{CreateOptions, FileSystem, FinishOptions, Removal};
use onefold_local::retry_for;
use onefold_mapreduce::{JobId, JobSpec, JobStatus, MapReduceError, Phase, Program};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep, timeout_at};

use super::{Caller, Callers, System, Workload, create_bucket};
use crate::cluster::{Node, TIMEOUT};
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

const NO_SPACE: &str = "no space is left for new data";

/// The commands sleep, so that faults meet running tasks and the processors stay free.
const MAPPER: &str = r"sleep 1; tr ' ' '\n'";
const REDUCER: &str =
    r#"sleep 1; cut -f1 | uniq -c | while read n w; do printf '%s\t%s\n' "$w" "$n"; done"#;

/// A job that was accepted.
struct Accepted {
    job: JobId,
    output: String,
}

/// The jobs of a run.
pub struct Jobs {
    client: Client,
    expected: Counts,
    /// One full node and one that is down leave a group of three no majority with room, so it refuses new data.
    may_lack_space: bool,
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
        let may_lack_space = run.faults.iter().any(|fault| fault.fills_data_dirs());
        Ok(Self { client, expected, may_lack_space, callers: Callers::new() })
    }

    async fn judge_job(&self, accepted: &Accepted, found: &mut Findings) -> anyhow::Result<()> {
        let Accepted { job, output } = accepted;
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
        if status.summary.phase != Phase::Succeeded {
            let reason = status.error.unwrap_or_default();
            if !(self.may_lack_space && reason.contains(NO_SPACE)) {
                found.add(Guarantee::RefusedRightly, || format!("{job} failed: {reason}"));
            }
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

    /// One job of one map task and one reduce task runs from its submission to its end.
    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()> {
        let addresses = nodes.iter().flat_map(|node| node.client.addresses().to_vec());
        let client = self.client.at(None, addresses.collect())?;
        let submit = || async {
            let mut spec = JobSpec::new(Program::WordCount, vec![input("0")], output("probes"));
            spec.reducers = Some(1);
            Ok(client.mapreduce().submit(spec).await?)
        };
        let job = retry_for(deadline - Instant::now(), submit).await?;
        let status = wait(&client, job, deadline).await?;
        let reason = status.error.unwrap_or_default();
        ensure!(status.summary.phase == Phase::Succeeded, "{job} failed: {reason}");
        Ok(())
    }

    async fn judge(&mut self, run: &Run, _: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        let (accepted, mut found) = (self.callers.finish().await, Findings::default());
        for job in &accepted {
            self.judge_job(job, &mut found).await?;
        }
        let violations = found.into_violations();
        if violations.is_empty() {
            self.client.files().remove_tree(BUCKET, "output/", Removal::Final).await?;
        }
        let mut report = run.report.lock();
        report.count(System::Jobs, "results compared", accepted.len());
        report.add(System::Jobs, violations);
        Ok(())
    }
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
    while caller.rest(REST_MAX).await {
        let program = if caller.random.random_ratio(1, 3) {
            Program::WordCount
        } else {
            let reducer = Some(REDUCER.to_owned());
            Program::Streaming { mapper: MAPPER.to_owned(), combiner: None, reducer }
        };
        let output = output("output");
        let mut spec = JobSpec::new(program, vec![input("")], &output);
        spec.reducers = Some(REDUCERS);
        let Ok(job) = client.mapreduce().submit(spec).await else { continue };
        accepted.push(Accepted { job, output });
        // How it ended is the judge's matter.
        caller.stop.run_until_cancelled(wait(&client, job, Instant::now() + TIMEOUT)).await;
    }
    accepted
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
