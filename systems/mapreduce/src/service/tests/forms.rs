//! The released and the tagged form of jobs, below and at level 4.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_authz::{Principal, Role};
use onefold_kv::{Kv, PutRequest, RangeRequest};
use onefold_types::tagged::is_tagged;
use onefold_types::{LEVEL, Timestamp};

use super::fixture::{Cluster, LONG, spec, streaming};
use crate::coordinator::Store;
use crate::{
    JobDefinition, JobId, JobState, JobStatus, MapReduce, MapReduceError, Phase, Setting, wait,
    wait_for_job,
};

const LEVEL_OF_0_3: u32 = 3;

/// A job without reducers, with a setting that release 0.2.0 lacks.
fn job(mapper: &str) -> JobDefinition {
    let mut job = JobDefinition::try_from(spec(streaming(mapper, None))).expect("a plain job");
    job.reducers = Some(0);
    job.overwrite = true;
    job.settings.lines_per_map = Some(1);
    job
}

fn key(kind: &str, job: JobId) -> String {
    format!("mapreduce/{kind}/{:016x}", job.0)
}

async fn record(cluster: &Cluster, kind: &str, job: JobId) -> Bytes {
    let found = cluster.kv.range(RangeRequest::key(key(kind, job))).await.expect("kv answers");
    found.kvs[0].value.clone()
}

async fn succeed(cluster: &Cluster, job: JobDefinition) -> JobState {
    let job = cluster.client().submit_job(job).await.expect("accepted");
    let client = cluster.client();
    // Spawned, since programs rely on both ways to wait being `Send`.
    let waiting = tokio::spawn(async move {
        let status = wait(&client, job, |_| {}).await.expect("a status");
        let state = wait_for_job(&client, job, |_| {}).await.expect("a state");
        assert_eq!(JobStatus::from(state.clone()), status);
        state
    });
    let state = tokio::time::timeout(LONG, waiting).await.expect("the job ends").expect("no panic");
    cluster.assert_succeeded(&state.clone().into()).await;
    state
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_level_chooses_the_form_whichever_call_is_made() {
    let cluster = Cluster::start(2).await;
    cluster.put("in/a", "1\n2\n3\n4\n5\n").await;
    cluster.put("in/_hidden", "6\n").await;
    let mapper = r#"echo reporter:counter:malformed >&2; echo "[$mapreduce_job_cache_files]$onefold_input_lines_per_map""#;
    for level in [LEVEL_OF_0_3, LEVEL] {
        cluster.set_level(level);
        let typed = succeed(&cluster, job(mapper)).await;
        assert_eq!(cluster.output().await, ["[]1"; 5]);
        assert_eq!(typed.warnings.hidden.count, 1);
        assert_eq!(typed.warnings.refused_counts, 5);
        assert_eq!(typed.counters.get("task", "refused_counter_lines"), 0);

        let mut released = spec(streaming(mapper, None));
        released.reducers = Some(0);
        released.overwrite = true;
        released.configure(Setting::LinesPerMap, "1");
        let released = cluster.succeed(released).await;
        assert_eq!(cluster.output().await, ["[]1"; 5]);
        assert_eq!(released.counters.get("task", "input_hidden"), 1);
        assert_eq!(released.counters.get("task", "refused_counter_lines"), 5);

        for job in [typed.summary.job, released.summary.job] {
            assert_eq!(is_tagged(&record(&cluster, "spec", job).await), level == LEVEL);
            assert_eq!(is_tagged(&record(&cluster, "state", job).await), level == LEVEL);
        }
    }
    assert_eq!(cluster.client().list(None).await.expect("a list").jobs.len(), 4);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_release_would_misread_runs_only_at_level_4() {
    let cluster = Cluster::start(1).await;
    cluster.put("in/a", "1\n").await;
    let mut job = job("echo $onefold_output_parts");
    job.environment.insert("onefold_output_parts".to_owned(), "none".to_owned());
    cluster.set_level(LEVEL_OF_0_3);
    let error = cluster.client().submit_job(job.clone()).await.expect_err("refused").to_string();
    assert!(error.contains("onefold_output_parts") && error.contains("upgrade finish"), "{error}");
    assert_eq!(cluster.keys("mapreduce/spec/").await, 0);
    cluster.set_level(LEVEL);
    succeed(&cluster, job).await;
    assert_eq!(cluster.output().await, ["none"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_falls_back_to_the_calls_of_a_release() {
    let mut cluster = Cluster::start(1).await;
    cluster.kill(1);
    cluster.has_old_methods = true;
    cluster.set_level(LEVEL_OF_0_3);
    cluster.start_node(1).await;
    cluster.put("in/a", "1\n2\n").await;
    assert_eq!(succeed(&cluster, job("cat")).await.summary.maps.total, 2);
    cluster.stop().await;
}

/// The level chooses what is written, and never what is read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_that_was_stored_at_another_level_runs() {
    for (stored_at, runs_at) in [(LEVEL_OF_0_3, LEVEL), (LEVEL, LEVEL_OF_0_3)] {
        let mut cluster = Cluster::start(1).await;
        cluster.kill(1);
        cluster.put("in/a", "1\n2\n").await;
        cluster.set_level(stored_at);
        let job = store(&cluster).submit(&job("cat"), 1, Timestamp(1)).await.expect("stored");
        cluster.set_level(runs_at);
        cluster.start_node(1).await;
        assert_eq!(cluster.wait(job).await.summary.maps.done, 2);
        assert_eq!(cluster.output().await, ["1", "2"]);
        assert_eq!(is_tagged(&record(&cluster, "state", job).await), runs_at == LEVEL);
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_with_a_damaged_record_fails_and_says_so() {
    for kind in ["spec", "state"] {
        let mut cluster = Cluster::start(1).await;
        cluster.kill(1);
        let store = store(&cluster);
        let job = store.submit(&job("cat"), 1, Timestamp(1)).await.expect("stored");
        let damaged = record(&cluster, kind, job).await.slice(..20);
        cluster.kv.put(PutRequest::new(key(kind, job), damaged)).await.expect("kv answers");
        let error = store.job(job).await.err().or(store.status(job).await.err());
        assert!(matches!(error, Some(MapReduceError::Internal { .. })), "{error:?}");

        cluster.start_node(1).await;
        let ended = async {
            while cluster.keys("mapreduce/active/").await > 0 {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(LONG, ended).await.expect("the job ends");
        let state = store.status(job).await.expect("a state");
        assert_eq!(state.summary.phase, Phase::Failed);
        assert!(state.error.is_some_and(|error| error.contains("damaged")));
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_job_is_nobodys_and_hides_no_other() {
    let mut cluster = Cluster::start(1).await;
    cluster.kill(1);
    cluster.set_level(LEVEL_OF_0_3);
    let store = store(&cluster);
    let address = [10, 0, 0, 1].into();
    let ann = Principal { name: "ann".to_owned(), role: Role::Member, number: None, address };
    let mut owned = job("cat");
    owned.set_owner(&ann);
    let whole = store.submit(&owned, 1, Timestamp(1)).await.expect("stored");
    let damaged = store.submit(&owned, 2, Timestamp(2)).await.expect("stored");

    // The user's name stays, and the owner is no JSON.
    let mut spec = record(&cluster, "spec", damaged).await.to_vec();
    let owner = spec.windows(7).position(|bytes| bytes == b"{\"name\"").expect("an owner");
    spec[owner] = b'!';
    cluster.kv.put(PutRequest::new(key("spec", damaged), spec)).await.expect("kv answers");
    assert_eq!(store.is_owner(whole, &ann).await, Ok(true));
    assert_eq!(store.is_owner(damaged, &ann).await, Ok(false));

    cluster.kv.put(PutRequest::new(key("state", damaged), "?")).await.expect("kv answers");
    let listed = store.list(None).await.expect("a list").jobs;
    let names = Vec::from_iter(listed.iter().map(|summary| summary.name.as_str()));
    assert_eq!(names, ["(damaged record)", "streaming"]);
    assert_eq!(listed[0].job, damaged);
    store.status(damaged).await.expect_err("it is damaged");
    cluster.stop().await;
}

fn store(cluster: &Cluster) -> Store {
    Store::new(Arc::new(cluster.kv.clone()), cluster.level())
}
