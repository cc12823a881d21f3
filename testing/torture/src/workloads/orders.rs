//! A service that orders writes to a file and a key, each of which has to happen once and in sequence.
//!
//! The service is `orders.wat`. It writes 1, 2, 3 and so on, and the file's bucket keeps every version.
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
use super::s3_client::S3Client;
use super::{Caller, Callers, System, Workload, create_bucket, create_s3_key};
use crate::cluster::{Node, TIMEOUT};
use crate::findings::Findings;
use crate::http::Connection;
use crate::run::{Round, Run};

const MODULE: &str = include_str!("orders.wat");
const BUCKET: &str = "orders";
const KEY: &str = "orders";
const VERSIONING: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

/// Which of a node's ten ports the service has.
const PORT: u16 = 7;
const CLIENTS: usize = 2;
const REST_MAX: Duration = Duration::from_millis(600);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// What the service says of itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    requests: u64,
    given: u64,
    done: u64,
    failed: u64,
}

/// The service, with what one round hands to the next.
pub struct Orders {
    port: u16,
    writes_key: bool,
    /// Each returns the numbers of requests that it was told.
    callers: Callers<u64>,
    /// As they were at the end of the last round.
    before: Counts,
    versions_before: usize,
}

impl Orders {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        let cluster = &run.cluster;
        let node = &cluster.members()[0];
        create_s3_key(cluster).await?;
        create_bucket(cluster, BUCKET).await?;
        let keep_versions =
            || async { S3Client::new(node, BUCKET).configure("versioning", VERSIONING).await };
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
            before: Counts::default(),
            versions_before: 0,
        })
    }

    /// The contents of the versions that came since the last round, oldest first.
    async fn read_new_versions(&mut self, node: &Node) -> anyhow::Result<Vec<u64>> {
        let list = || async { S3Client::new(node, BUCKET).list_versions("").await };
        let listed = retry_for(TIMEOUT, list).await?;
        let mut numbers = Vec::new();
        for entry in listed.iter().rev().skip(self.versions_before) {
            let get = || async { S3Client::new(node, BUCKET).get_version(entry).await };
            let mut content = retry_for(TIMEOUT, get).await?;
            numbers.push(content.try_get_u64_le().unwrap_or(0));
        }
        self.versions_before = listed.len();
        Ok(numbers)
    }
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
        let settled = || async {
            let counts = ask(node, self.port, Method::GET).await?;
            ensure!(counts.done + counts.failed >= counts.given, "orders do not end: {counts:?}");
            Ok(counts)
        };
        let counts = match retry_for(TIMEOUT, settled).await {
            Ok(counts) => counts,
            Err(error) => {
                run.report.lock().add_stall(format!("{}: {error:#}", System::Orders));
                return Ok(());
            }
        };
        let written = self.read_new_versions(node).await?;
        let mut key_version = None;
        if self.writes_key {
            let get = || async { Ok(cluster.client.kv().range(RangeRequest::key(KEY)).await?) };
            let answer = retry_for(TIMEOUT, get).await?;
            key_version = Some(answer.kvs.first().map_or(0, |record| record.version));
        }
        let outcome = Outcome {
            before: std::mem::replace(&mut self.before, counts),
            after: counts,
            last_told: told.into_iter().max().unwrap_or(0),
            written,
            key_version,
        };
        let may_fail = run.faults.iter().any(|fault| fault.fills_data_dirs());
        let mut report = run.report.lock();
        report.count(System::Orders, "versions read back", outcome.written.len());
        report.add(System::Orders, outcome.judge(may_fail));
        Ok(())
    }
}

async fn client(mut caller: Caller, port: u16, method: Method) -> Vec<u64> {
    let mut told = Vec::new();
    while caller.rest(REST_MAX).await {
        let node = caller.any_node();
        // A request that comes while an order is being carried out must not make it happen again.
        for _ in 0..2 {
            if let Ok(counts) = ask(&caller.nodes[node], port, method.clone()).await {
                told.push(counts.requests);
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
    before: Counts,
    after: Counts,
    /// The highest number of requests that a client was told.
    last_told: u64,
    /// The file's new versions, oldest first.
    written: Vec<u64>,
    /// How often the key was ever put, if the service puts it.
    key_version: Option<u64>,
}

impl Outcome {
    /// Orders `may_fail` where disks are full, and then leave gaps.
    fn judge(&self, may_fail: bool) -> Vec<Violation> {
        let Counts { requests, given, done, failed } = self.after;
        let mut found = Findings::default();
        found.check(Guarantee::Durable, requests >= self.last_told, || {
            format!("the service has had {requests} requests, after {}", self.last_told)
        });
        found.check(Guarantee::ExecutedOnce, done + failed == given, || {
            format!("{} of {given} orders were reported", done + failed)
        });
        found.check(Guarantee::RefusedRightly, failed == 0 || may_fail, || {
            format!("{failed} orders failed; the service's log says why")
        });
        let mut last = self.before.requests;
        let mut distinct = 0;
        for &number in &self.written {
            found.check(Guarantee::ExecutedOnce, number > last, || {
                format!("the file has got {number} after {last}")
            });
            distinct += u64::from(number > last);
            last = last.max(number);
        }
        found.check(Guarantee::Caused, last <= requests, || format!("nobody ordered {last}"));
        let ordered = requests.saturating_sub(self.before.requests);
        let least = ordered.saturating_sub(failed.saturating_sub(self.before.failed));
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

    /// What is found after three requests.
    fn found(written: &[u64], key_version: u64, failed: u64, may_fail: bool) -> Vec<Guarantee> {
        let outcome = Outcome {
            before: Counts::default(),
            after: Counts { requests: 3, given: 6, done: 6 - failed, failed },
            last_told: 3,
            written: written.to_vec(),
            key_version: Some(key_version),
        };
        outcome.judge(may_fail).into_iter().map(|violation| violation.promise).collect()
    }

    #[test]
    fn an_order_that_is_repeated_late_or_skipped_is_found() {
        assert_eq!(found(&[1, 2, 3], 3, 0, false), []);
        assert_eq!(found(&[1, 2, 2, 3], 3, 0, false), [Guarantee::ExecutedOnce]);
        assert_eq!(found(&[1, 2, 3, 1], 3, 0, false), [Guarantee::ExecutedOnce]);
        assert_eq!(found(&[1, 2, 3], 4, 0, false), [Guarantee::ExecutedOnce]);
        assert_eq!(found(&[1, 3], 3, 0, false), [Guarantee::Durable]);
        assert_eq!(found(&[1, 2, 3], 2, 0, false), [Guarantee::Durable]);
    }

    #[test]
    fn orders_may_fail_only_where_disks_are_full() {
        assert_eq!(found(&[1, 3], 3, 1, true), []);
        assert_eq!(found(&[1, 3], 3, 1, false), [Guarantee::RefusedRightly]);
    }
}
