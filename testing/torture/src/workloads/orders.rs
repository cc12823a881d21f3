//! A service that orders writes to a file and a key, each of which has to happen once and in sequence.
//!
//! The service is `orders.wat`. It writes 1, 2, 3 and so on, and the file's bucket keeps every version
//! until it has been judged.
//! The key is in the default keyspace, so it is written only in runs whose store has no other judge.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, ensure};
use async_trait::async_trait;
use bytes::{Buf, Bytes};
use hyper::{Method, Request};
use onefold_admin::{Mode, NewService, Protocol};
use onefold_checker::history::Nanos;
use onefold_checker::{Guarantee, Violation};
use onefold_client::kv::RangeRequest;
use onefold_local::retry_for;
use tokio::time::Instant;

use super::probe::at_each;
use super::s3_client::{ListedVersion, S3Client};
use super::{Caller, Callers, System, Workload, create_bucket, create_s3_key};
use crate::cluster::{Cluster, Node, TIMEOUT};
use crate::excuses::{Cause, Excuses};
use crate::findings::Findings;
use crate::http::Connection;
use crate::run::{Round, Run};

const MODULE: &str = include_str!("orders.wat");
const BUCKET: &str = "orders";
const KEY: &str = "orders";

/// Which of a node's ten ports the service has.
const PORT: u16 = 7;
const CLIENTS: usize = 2;
const REST_MAX: Duration = Duration::from_millis(600);
/// Clients only look while more orders wait. A slow machine would fall ever further behind.
const WAITING_ORDERS_MAX: u64 = 200;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// What the service says of itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    requests: u64,
    given: u64,
    done: u64,
    failed: u64,
}

impl Counts {
    fn ended(self) -> u64 {
        self.done + self.failed
    }

    fn waiting(self) -> u64 {
        self.given.saturating_sub(self.ended())
    }
}

/// What a client was told, and when.
#[derive(Clone, Copy, Debug, Default)]
struct Told {
    called: Nanos,
    returned: Nanos,
    counts: Counts,
}

/// The service and what it has written, at a moment at which no order waits.
struct Settled {
    told: Told,
    /// Oldest first.
    versions: Vec<ListedVersion>,
    /// As that of an [`Outcome`].
    key_version: Option<u64>,
}

/// The service, with what one round hands to the next.
pub struct Orders {
    port: u16,
    writes_key: bool,
    callers: Callers<Told>,
    /// The answer at the end of the last round.
    before: Told,
}

impl Orders {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        let cluster = &run.cluster;
        let node = &cluster.members()[0];
        create_s3_key(cluster).await?;
        create_bucket(cluster, BUCKET).await?;
        let keep_versions = || async { S3Client::new(node, BUCKET).set_versioning(true).await };
        retry_for(TIMEOUT, keep_versions).await?;
        let port = run.base_port + PORT;
        let new = NewService {
            name: System::Orders.to_string(),
            port,
            mode: Mode::Durable,
            protocol: Protocol::Http,
            memory_bytes_max: None,
            token: rand::random(),
        };
        let deploy =
            || async { Ok(cluster.client.deploy_service(new.clone(), MODULE.into()).await?) };
        retry_for(TIMEOUT, deploy).await?;
        Ok(Self {
            port,
            writes_key: !run.systems.contains(&System::Kv),
            callers: Callers::new(),
            before: Told::default(),
        })
    }

    /// Fails while orders wait, or if the service has changed meanwhile: a request whose client has given up may
    /// still arrive.
    async fn settle(&self, cluster: &Cluster, node: &Node) -> anyhow::Result<Settled> {
        let called = cluster.now();
        let counts = ask(node, self.port, Method::GET).await?;
        ensure!(counts.waiting() == 0, "orders do not end: {counts:?}");
        let told = Told { called, returned: cluster.now(), counts };
        let mut versions = S3Client::new(node, BUCKET).list_versions("").await?;
        versions.reverse();
        let mut key_version = None;
        if self.writes_key {
            let answer = cluster.client.kv().range(RangeRequest::key(KEY)).await?;
            key_version = Some(answer.kvs.first().map_or(0, |record| record.version));
        }
        let later = ask(node, self.port, Method::GET).await?;
        ensure!(later == counts, "it says {later:?} after {counts:?}, although no client is left");
        Ok(Settled { told, versions, key_version })
    }
}

/// The number that each of these versions holds.
async fn read_numbers(node: &Node, versions: &[ListedVersion]) -> anyhow::Result<Vec<u64>> {
    let mut s3 = S3Client::new(node, BUCKET);
    let mut numbers = Vec::new();
    for version in versions {
        let mut content = s3.get_version(version).await?;
        numbers.push(content.try_get_u64_le().unwrap_or(0));
    }
    Ok(numbers)
}

#[async_trait]
impl Workload for Orders {
    fn system(&self) -> System {
        System::Orders
    }

    fn start(&mut self, run: &Run, round: Round) {
        let port = self.port;
        let method = if self.writes_key { Method::PUT } else { Method::POST };
        for _ in 0..CLIENTS {
            self.callers.spawn(run, round, |caller| client(caller, port, method.clone()));
        }
    }

    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()> {
        at_each(nodes, deadline, |node| async { ask(node, self.port, Method::GET).await.map(drop) })
            .await
    }

    async fn judge(&mut self, run: &Run, _: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        let cluster = &run.cluster;
        let node = &cluster.members()[0];
        let told = self.callers.finish().await;
        let settled = match retry_for(TIMEOUT, || self.settle(cluster, node)).await {
            Ok(settled) => settled,
            Err(error) => {
                run.report.lock().add_stall(format!("{}: {error:#}", System::Orders));
                return Ok(());
            }
        };
        let outcome = Outcome {
            before: std::mem::replace(&mut self.before, settled.told),
            after: settled.told,
            told,
            written: retry_for(TIMEOUT, || read_numbers(node, &settled.versions)).await?,
            key_version: settled.key_version,
        };
        run.report.lock().count(System::Orders, "versions read back", outcome.written.len());
        let violations = outcome.judge(&cluster.excuses);
        if !violations.is_empty() {
            run.report.lock().add(System::Orders, violations);
            return Ok(());
        }
        let delete =
            || async { S3Client::new(node, BUCKET).delete_versions(&settled.versions).await };
        retry_for(TIMEOUT, delete).await
    }
}

async fn client(mut caller: Caller, port: u16, method: Method) -> Vec<Told> {
    let mut told: Vec<Told> = Vec::new();
    while caller.rest(REST_MAX).await {
        let node = caller.any_node();
        let is_behind = told.last().is_some_and(|last| last.counts.waiting() > WAITING_ORDERS_MAX);
        let method = if is_behind { Method::GET } else { method.clone() };
        // A request that comes while an order is being carried out must not make it happen again.
        for _ in 0..2 {
            let called = caller.now();
            if let Ok(counts) = ask(&caller.nodes[node], port, method.clone()).await {
                told.push(Told { called, returned: caller.now(), counts });
            }
        }
    }
    told
}

async fn ask(node: &Node, port: u16, method: Method) -> anyhow::Result<Counts> {
    let request = Request::builder().method(method).uri("/");
    let mut connection = Connection::default();
    let answer =
        connection.send(&node.service(port), request, Bytes::new(), ANSWER_TIMEOUT).await?;
    ensure!(answer.status().is_success(), "the service answers {}", answer.status());
    let mut body = answer.into_body();
    let mut next = || body.try_get_u64_le().context("the service's answer is too short");
    Ok(Counts { requests: next()?, given: next()?, done: next()?, failed: next()? })
}

/// What a round has left.
struct Outcome {
    before: Told,
    after: Told,
    /// The answers that clients got in between.
    told: Vec<Told>,
    /// The file's new versions, oldest first.
    written: Vec<u64>,
    /// How often the key was ever put, if the service puts it.
    key_version: Option<u64>,
}

impl Outcome {
    /// For each rise of the count of failed orders, a time that includes those orders from when they were given.
    fn times_of_failures(&self) -> Vec<Range<Nanos>> {
        let mut answers = [&[self.before, self.after][..], &self.told[..]].concat();
        answers.sort_by_key(|told| (told.counts.failed, told.returned));
        let mut times = Vec::new();
        let mut ended = 0;
        for (earlier, told) in answers.iter().zip(&answers[1..]) {
            ended = earlier.counts.ended().max(ended);
            if told.counts.failed > earlier.counts.failed {
                // Orders end in sequence, so those that have failed came after the first `ended`.
                let preceding = answers.iter().filter(|other| other.counts.given <= ended);
                let given = preceding.map(|other| other.called).max().unwrap_or(0);
                times.push(given..told.returned);
            }
        }
        times
    }

    /// Orders may fail while a disk is full, and then leave gaps.
    fn judge(&self, excuses: &Excuses) -> Vec<Violation> {
        let before = self.before.counts;
        let Counts { requests, given, done, failed } = self.after.counts;
        let mut found = Findings::default();
        let last_told = self.told.iter().map(|told| told.counts.requests).max().unwrap_or(0);
        found.check(Guarantee::Durable, requests >= last_told, || {
            format!("the service has had {requests} requests, after {last_told}")
        });
        found.check(Guarantee::ExecutedOnce, done + failed == given, || {
            format!("{} of {given} orders were reported", done + failed)
        });
        for time in self.times_of_failures() {
            found.check(Guarantee::RefusedRightly, excuses.cover(Cause::FullDisk, &time), || {
                let seconds = Duration::from_nanos(time.end).as_secs();
                format!("an order has failed after {seconds} s of the run, when no disk was full")
            });
        }
        let mut last = before.requests;
        let mut distinct = 0;
        for &number in &self.written {
            found.check(Guarantee::ExecutedOnce, number > last, || {
                format!("the file has got {number} after {last}")
            });
            distinct += u64::from(number > last);
            last = last.max(number);
        }
        found.check(Guarantee::Caused, last <= requests, || format!("nobody ordered {last}"));
        let ordered = requests.saturating_sub(before.requests);
        let least = ordered.saturating_sub(failed.saturating_sub(before.failed));
        found.check(Guarantee::Durable, distinct >= least, || {
            format!("{distinct} of {least} writes to the file have happened")
        });
        if let Some(version) = self.key_version {
            let what = || format!("{requests} orders have put the key {version} times");
            found.check(Guarantee::ExecutedOnce, version <= requests, what);
            found.check(Guarantee::Durable, version + failed >= requests, what);
        }
        found.into_violations()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Nanos = 60_000_000_000;

    /// The answer in this minute, after so many requests. Each has given two orders.
    fn told(minute: Nanos, requests: u64, done: u64, failed: u64) -> Told {
        let counts = Counts { requests, given: 2 * requests, done, failed };
        Told { called: minute * MINUTE, returned: minute * MINUTE + 1, counts }
    }

    /// What is found after three requests, two minutes apart. If an order fails, it is one of the second.
    fn found(written: &[u64], key_version: u64, failed: u64, full_minute: Nanos) -> Vec<Guarantee> {
        let outcome = Outcome {
            before: Told::default(),
            after: told(8, 3, 6 - failed, failed),
            told: vec![told(2, 1, 0, 0), told(4, 2, 2, 0), told(6, 3, 4 - failed, failed)],
            written: written.to_vec(),
            key_version: Some(key_version),
        };
        let excuses = Excuses::of(Cause::FullDisk, full_minute * MINUTE..full_minute * MINUTE + 1);
        outcome.judge(&excuses).into_iter().map(|violation| violation.promise).collect()
    }

    #[test]
    fn an_order_that_is_repeated_late_or_skipped_is_found() {
        assert_eq!(found(&[1, 2, 3], 3, 0, 0), []);
        assert_eq!(found(&[1, 2, 2, 3], 3, 0, 0), [Guarantee::ExecutedOnce]);
        assert_eq!(found(&[1, 2, 3, 1], 3, 0, 0), [Guarantee::ExecutedOnce]);
        assert_eq!(found(&[1, 2, 3], 4, 0, 0), [Guarantee::ExecutedOnce]);
        assert_eq!(found(&[1, 3], 3, 0, 0), [Guarantee::Durable]);
        assert_eq!(found(&[1, 2, 3], 2, 0, 0), [Guarantee::Durable]);
    }

    #[test]
    fn an_order_may_fail_only_if_a_disk_was_full_in_its_time() {
        assert_eq!(found(&[1, 3], 3, 1, 5), []);
        assert_eq!(found(&[1, 3], 3, 1, 1), [Guarantee::RefusedRightly]);
        assert_eq!(found(&[1, 3], 3, 1, 7), [Guarantee::RefusedRightly]);
    }
}
