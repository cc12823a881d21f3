//! An account that keeps its quota full, from buckets that move between the groups of the namespace.
//!
//! Every put has a key of its own, which ends in its length. So a listing tells what the usage has to be.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, ensure};
use async_trait::async_trait;
use bytes::Bytes;
use futures::future::try_join_all;
use onefold_admin::{AccountLimit, AccountLimitChanges, NewAccountKey};
use onefold_checker::Guarantee;
use onefold_checker::history::Nanos;
use onefold_local::retry_for;
use rand::RngExt;
use tokio::time::Instant;

use super::probe::at_each;
use super::s3_client::{Refused, S3Client, S3User};
use super::{Caller, Callers, System, Workload, change_bucket_soon, remove_files, s3_key};
use crate::cluster::{Cluster, Node, TIMEOUT};
use crate::findings::Findings;
use crate::run::{Round, Run};

/// The name of the account, and its access key.
const ACCOUNT: &str = "limited";
const BUCKETS: [&str; 3] = ["quota-a", "quota-b", "quota-c"];
const WRITERS: usize = 6;

/// Either bound is the first to be reached about as often as the other.
const QUOTA_BYTES: u64 = 60_000;
const QUOTA_OBJECTS: u64 = 10;
const OBJECT_BYTES_MAX: u64 = 14_000;

/// After one in so many refusals, a writer deletes its oldest object.
const REFUSALS_PER_DELETION: u32 = 6;
const REST_MAX: Duration = Duration::from_millis(200);

/// One put, and what became of its object.
#[derive(Default)]
struct Object {
    key: String,
    length: u64,
    acknowledged: Option<Nanos>,
    is_refused: bool,
    /// When its first deletion was sent.
    doomed: Option<Nanos>,
}

/// The account's clients.
pub struct Quotas {
    callers: Callers<Object>,
}

impl Quotas {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        let cluster = &run.cluster;
        let key = NewAccountKey { account: ACCOUNT.to_owned(), key: s3_key(ACCOUNT) };
        let create = || async { Ok(cluster.client.create_account_key(key.clone()).await?) };
        retry_for(TIMEOUT, create).await?;
        let node = &cluster.members()[0];
        for bucket in BUCKETS {
            retry_for(TIMEOUT, || async { client(node, bucket).create_bucket().await }).await?;
        }
        let limits = AccountLimitChanges::from([
            (AccountLimit::Bytes, Some(QUOTA_BYTES)),
            (AccountLimit::Objects, Some(QUOTA_OBJECTS)),
        ]);
        let limit = || async { Ok(cluster.client.limit_account(ACCOUNT, limits.clone()).await?) };
        retry_for(TIMEOUT, limit).await?;
        Ok(Self { callers: Callers::new() })
    }
}

#[async_trait]
impl Workload for Quotas {
    fn system(&self) -> System {
        System::Quotas
    }

    fn start(&mut self, run: &Run, round: Round) {
        for bucket in BUCKETS.into_iter().cycle().take(WRITERS) {
            self.callers.spawn(run, round, |caller| write(caller, bucket));
        }
        change_bucket_soon(run, BUCKETS[round.seed as usize % BUCKETS.len()]);
    }

    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()> {
        at_each(nodes, deadline, |node| async { list(node).await.map(drop) }).await
    }

    async fn judge(&mut self, run: &Run, _: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        let cluster = &run.cluster;
        let history = self.callers.finish().await;
        let node = &cluster.members()[0];
        let listed = retry_for(TIMEOUT, || list(node)).await?;
        let mut found = judge(&history, &listed);
        // Both are repeated, since a request without an answer may still take effect.
        if let Err(error) = retry_for(TIMEOUT, || check_usage(cluster, node)).await {
            found.add(Guarantee::SumKept, || format!("{error:#}"));
        }
        if let Err(error) = retry_for(TIMEOUT, || fill_at_once(cluster, node)).await {
            let what = || format!("the empty account cannot use its whole quota: {error:#}");
            found.add(Guarantee::RefusedRightly, what);
        }
        empty(cluster).await?;

        let mut report = run.report.lock();
        let stored = history.iter().filter(|object| object.acknowledged.is_some());
        report.count(System::Quotas, "puts", stored.count());
        let refused = history.iter().filter(|object| object.is_refused);
        report.count(System::Quotas, "puts beyond the quota", refused.count());
        report.add(System::Quotas, found.into_violations());
        Ok(())
    }
}

async fn write(mut caller: Caller, bucket: &str) -> Vec<Object> {
    let mut clients = Vec::from_iter(caller.nodes.iter().map(|node| client(node, bucket)));
    let mut history = Vec::new();
    // The places in the history of the objects that may exist.
    let mut kept = VecDeque::new();
    while caller.rest(REST_MAX).await {
        let s3 = &mut clients[caller.any_node()];
        let length = caller.random.random_range(0..OBJECT_BYTES_MAX);
        let key = format!("put/{:016x}-{length}", caller.random.random::<u64>());
        let outcome = s3.put(&key, content(length)).await;
        let acknowledged = outcome.is_ok().then(|| caller.now());
        let is_refused = outcome.as_ref().is_err_and(is_beyond_quota);
        history.push(Object { key, length, acknowledged, is_refused, doomed: None });
        if !is_refused {
            kept.push_back(history.len() - 1);
        } else if caller.random.random_ratio(1, REFUSALS_PER_DELETION) {
            // Most puts without an answer have left nothing, so this goes on until it has made room.
            while let Some(oldest) = kept.front().map(|place| &mut history[*place]) {
                oldest.doomed.get_or_insert(caller.now());
                if s3.delete(&oldest.key).await.is_err() {
                    break;
                }
                kept.pop_front();
                if oldest.acknowledged.is_some() {
                    break;
                }
            }
        }
    }
    history
}

fn is_beyond_quota(error: &anyhow::Error) -> bool {
    Refused::is_denial(error) && error.to_string().contains("QuotaExceeded")
}

/// `listed` has the keys that exist in the end.
fn judge(history: &[Object], listed: &BTreeSet<String>) -> Findings {
    let mut found = Findings::default();
    // An object surely exists from the answer to its put until its deletion is sent.
    let mut changes = Vec::new();
    for object in history {
        let key = &object.key;
        let exists = listed.contains(key);
        if object.is_refused && exists {
            found.add(Guarantee::RefusedRightly, || format!("{key} was refused, and exists"));
        }
        let Some(acknowledged) = object.acknowledged else { continue };
        changes.push((acknowledged, 1, object.length as i64));
        if let Some(doomed) = object.doomed {
            changes.push((doomed, -1, -(object.length as i64)));
        } else {
            found.check(Guarantee::Durable, exists, || format!("{key} is gone"));
        }
    }
    changes.sort_unstable();
    let mut objects: i64 = 0;
    let mut bytes = 0;
    for (_, more_objects, more_bytes) in changes {
        objects += more_objects;
        bytes += more_bytes;
        let is_within = objects <= QUOTA_OBJECTS as i64 && bytes <= QUOTA_BYTES as i64;
        found.check(Guarantee::Authorized, is_within, || {
            format!("the account held {objects} objects of {QUOTA_OBJECTS}, and {bytes} bytes of {QUOTA_BYTES}")
        });
    }
    found
}

async fn check_usage(cluster: &Cluster, node: &Node) -> anyhow::Result<()> {
    let listed = list(node).await?;
    let objects = listed.len() as u64;
    let mut bytes = 0;
    for key in &listed {
        let (_, length) = key.rsplit_once('-').with_context(|| format!("nobody has put {key}"))?;
        bytes += length.parse::<u64>()?;
    }
    let all = cluster.client.account_usage().await?.accounts;
    let usage =
        all.iter().find(|usage| usage.name == ACCOUNT).context("the account has no usage")?;
    let is_exact =
        [usage.buckets, usage.objects, usage.bytes] == [BUCKETS.len() as u64, objects, bytes];
    let is_within = objects <= QUOTA_OBJECTS && bytes <= QUOTA_BYTES;
    ensure!(is_exact && is_within, "{objects} objects have {bytes} bytes, beside {usage:?}");
    Ok(())
}

/// One bucket needs the room of all groups for this, so it fails if a fault has lost any.
async fn fill_at_once(cluster: &Cluster, node: &Node) -> anyhow::Result<()> {
    empty(cluster).await?;
    client(node, BUCKETS[0]).put(&format!("put/all-{QUOTA_BYTES}"), content(QUOTA_BYTES)).await
}

async fn empty(cluster: &Cluster) -> anyhow::Result<()> {
    for bucket in BUCKETS {
        remove_files(cluster, bucket, "put/").await?;
    }
    Ok(())
}

async fn list(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let listings = BUCKETS.map(|bucket| async move { client(node, bucket).list("put/").await });
    Ok(try_join_all(listings).await?.into_iter().flatten().collect())
}

fn content(length: u64) -> Bytes {
    vec![b'q'; length as usize].into()
}

fn client(node: &Node, bucket: &str) -> S3Client {
    S3Client::new(node, bucket).of(&S3User { access_key: ACCOUNT.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken(history: &[Object], listed: &[&str]) -> Vec<Guarantee> {
        let listed = listed.iter().map(ToString::to_string).collect();
        judge(history, &listed).into_violations().iter().map(|found| found.promise).collect()
    }

    #[test]
    fn objects_count_together_only_while_both_surely_exist() {
        let held = |from, until| Object {
            length: QUOTA_BYTES / 2 + 1,
            acknowledged: Some(from),
            doomed: Some(until),
            ..Object::default()
        };
        assert_eq!(broken(&[held(1, 2), held(3, 4)], &[]), []);
        assert_eq!(broken(&[held(1, 3), held(2, 4)], &[]), [Guarantee::Authorized]);
    }

    #[test]
    fn what_is_listed_agrees_with_the_answers() {
        let stored = Object { key: "a".to_owned(), acknowledged: Some(1), ..Object::default() };
        let refused = Object { key: "b".to_owned(), is_refused: true, ..Object::default() };
        let history = [stored, refused];
        assert_eq!(broken(&history, &["a"]), []);
        assert_eq!(broken(&history, &["b"]), [Guarantee::Durable, Guarantee::RefusedRightly]);
    }
}
