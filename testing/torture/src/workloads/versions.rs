//! Versions of objects in a bucket with object locks and lifecycle rules, written by a user who owns
//! that bucket and nothing else.
//!
//! The locks and the rules reach months ahead, so nothing may go in a run but what a client has deleted.
//! One further rule is overdue. Its objects show whether lifecycle rules were applied at all.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use anyhow::Context;
use async_trait::async_trait;
use jiff::{SignedDuration, Timestamp};
use onefold_admin::{Access, Grant, Kind};
use onefold_checker::history::Nanos;
use onefold_checker::{Guarantee, Violation};
use onefold_local::retry_for;
use rand::RngExt;
use rand::seq::IndexedMutRandom;
use tokio::time::Instant;

use super::probe::at_each;
use super::s3_client::{Refused, S3Client, S3User};
use super::{Caller, Callers, System, Workload, add_user, change_bucket_soon, payload};
use crate::cluster::{Node, TIMEOUT};
use crate::findings::Findings;
use crate::run::{Round, Run};

const BUCKET: &str = "versions";
const CLIENTS: usize = 2;
const KEYS: u32 = 6;
const REST_MAX: Duration = Duration::from_millis(400);
const OBJECT_BYTES: Range<usize> = 8..12 << 10;
const LOCK_TIME: SignedDuration = SignedDuration::from_hours(300 * 24);

/// The object that is expired by the next sweep.
const OVERDUE: &str = "overdue";
const LIFECYCLE: &str = "<LifecycleConfiguration>\
    <Rule><ID>months</ID><Status>Enabled</Status><Filter><Prefix>round-</Prefix></Filter>\
    <Expiration><Days>180</Days></Expiration>\
    <NoncurrentVersionExpiration><NoncurrentDays>120</NoncurrentDays></NoncurrentVersionExpiration></Rule>\
    <Rule><ID>overdue</ID><Status>Enabled</Status><Filter><Prefix>overdue</Prefix></Filter>\
    <Expiration><Date>2001-01-01T00:00:00Z</Date></Expiration></Rule>\
    </LifecycleConfiguration>";

/// What is known of the attempts to delete a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Deletion {
    /// There was none, or each was denied.
    None,
    Unknown,
    Acknowledged,
}

/// One put, and what its client did with it.
#[derive(Clone, Debug)]
struct Written {
    key: String,
    payload: u64,
    is_locked: bool,
    /// None unless the put was acknowledged.
    version: Option<String>,
    deletion: Deletion,
    /// What S3 said when it refused the put or a deletion, and neither a lock nor a fault is the reason.
    refusal: Option<String>,
}

/// An entry of the bucket after the clients have stopped.
#[derive(Clone, Debug)]
struct Stored {
    key: String,
    version: String,
    content: Content,
}

#[derive(Clone, Copy, Debug)]
enum Content {
    Payload(u64),
    Garbled,
    DeleteMarker,
}

/// The bucket, with what one round hands to the next.
pub struct Versions {
    user: S3User,
    callers: Callers<Written>,
    before: Vec<Written>,
}

impl Versions {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        let grants = vec![Grant::new(Access::Own, Kind::Bucket, BUCKET)];
        let user = add_user(&run.cluster, "archivist", grants).await?;
        let node = &run.cluster.members()[0];
        let create = || async {
            let mut s3 = S3Client::new(node, BUCKET).of(&user);
            s3.create_bucket_with_locks().await?;
            s3.configure("lifecycle", LIFECYCLE).await?;
            s3.put(OVERDUE, payload::bytes(payload::fresh(OBJECT_BYTES.start))).await
        };
        retry_for(TIMEOUT, create).await?;
        Ok(Self { user, callers: Callers::new(), before: Vec::new() })
    }

    fn client(&self, node: &Node) -> S3Client {
        S3Client::new(node, BUCKET).of(&self.user)
    }

    async fn read_back(&self, node: &Node, folder: &str) -> anyhow::Result<Vec<Stored>> {
        let mut s3 = self.client(node);
        let mut stored = Vec::new();
        for entry in s3.list_versions(folder).await? {
            let content = if entry.is_delete_marker {
                Content::DeleteMarker
            } else {
                let bytes = s3.get_version(&entry).await;
                let bytes = bytes.with_context(|| format!("{entry:?} cannot be read"))?;
                payload::of(&bytes).map_or(Content::Garbled, Content::Payload)
            };
            stored.push(Stored { key: entry.key, version: entry.version, content });
        }
        Ok(stored)
    }

    /// Whether a sweep has expired the overdue object, which is then written again.
    async fn was_swept(&self, node: &Node) -> anyhow::Result<bool> {
        let mut s3 = self.client(node);
        let is_gone = s3.get(OVERDUE).await?.is_none();
        if is_gone {
            s3.put(OVERDUE, payload::bytes(payload::fresh(OBJECT_BYTES.start))).await?;
        }
        Ok(is_gone)
    }
}

#[async_trait]
impl Workload for Versions {
    fn system(&self) -> System {
        System::Versions
    }

    fn start(&mut self, run: &Run, round: Round) {
        change_bucket_soon(run, BUCKET);
        for _ in 0..CLIENTS {
            let user = self.user.clone();
            self.callers.spawn(run, round, |caller| client(caller, user, folder(round.number)));
        }
    }

    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()> {
        at_each(nodes, deadline, |node| async {
            let mut s3 = self.client(node);
            let content = payload::bytes(payload::fresh(OBJECT_BYTES.end));
            let version = s3.put_version("probe", content, None).await?;
            s3.delete_version("probe", &version).await
        })
        .await
    }

    async fn judge(&mut self, run: &Run, round: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        let node = &run.cluster.members()[0];
        let written = self.callers.finish().await;
        count(&written, run);
        let mut history = std::mem::replace(&mut self.before, written.clone());
        history.extend(written);
        let mut stored = Vec::new();
        for number in round.number.saturating_sub(1)..=round.number {
            let prefix = folder(number);
            stored.extend(retry_for(TIMEOUT, || self.read_back(node, &prefix)).await?);
        }
        let violations = judge(&history, &stored);
        if !violations.is_empty() {
            let name = format!("versions-{}.txt", round.number);
            run.keep(&name, format!("{history:#?}\n{stored:#?}").as_bytes())?;
        }
        run.report.lock().add(System::Versions, violations);
        let was_swept = retry_for(TIMEOUT, || self.was_swept(node)).await?;
        let mut report = run.report.lock();
        report.count(System::Versions, "versions read back", stored.len());
        report.count(System::Versions, "rounds with a sweep", was_swept.into());
        Ok(())
    }
}

fn folder(round: u64) -> String {
    format!("round-{round}/")
}

/// Writes versions of shared keys, and tries to delete some of its own, locked or not.
async fn client(mut caller: Caller, user: S3User, folder: String) -> Vec<Written> {
    let mut history: Vec<Written> = Vec::new();
    while caller.rest(REST_MAX).await {
        let node = caller.any_node();
        let mut s3 = S3Client::new(&caller.nodes[node], BUCKET).of(&user);
        let random = &mut caller.random;
        if random.random_ratio(2, 5) {
            if let Some(written) = history.choose_mut(random) {
                delete(&caller, &mut s3, written).await;
            }
            continue;
        }
        let key = format!("{folder}{}", random.random_range(0..KEYS));
        let payload = payload::fresh(random.random_range(OBJECT_BYTES));
        let is_locked: bool = random.random();
        let locked_until = is_locked.then(|| Timestamp::now() + LOCK_TIME);
        let called = caller.now();
        let outcome = s3.put_version(&key, payload::bytes(payload), locked_until).await;
        let refusal = outcome.as_ref().err().filter(|error| caller.is_refused(error, called));
        let refusal = refusal.map(ToString::to_string);
        let version = outcome.ok();
        history.push(Written {
            key,
            payload,
            is_locked,
            version,
            deletion: Deletion::None,
            refusal,
        });
    }
    history
}

async fn delete(caller: &Caller, s3: &mut S3Client, written: &mut Written) {
    let Some(version) = &written.version else { return };
    if written.deletion == Deletion::Acknowledged {
        return;
    }
    let called = caller.now();
    let Err(error) = s3.delete_version(&written.key, version).await else {
        written.deletion = Deletion::Acknowledged;
        return;
    };
    if written.is_locked && Refused::is_denial(&error) {
        return;
    }
    if caller.is_refused(&error, called) {
        written.refusal = Some(error.to_string());
    } else {
        written.deletion = Deletion::Unknown;
    }
}

fn count(history: &[Written], run: &Run) {
    let mut report = run.report.lock();
    for written in history {
        let what = match written {
            Written { version: None, .. } => "puts without an acknowledgement",
            Written { is_locked: true, .. } => "locked versions",
            Written { deletion: Deletion::Acknowledged, .. } => "deleted versions",
            Written { .. } => "other versions",
        };
        report.count(System::Versions, what, 1);
    }
}

fn judge(history: &[Written], stored: &[Stored]) -> Vec<Violation> {
    let mut found = Findings::default();
    let keys: BTreeMap<u64, &String> =
        history.iter().map(|written| (written.payload, &written.key)).collect();
    let mut versions = BTreeMap::new();
    for Stored { key, version, content } in stored {
        match content {
            Content::Payload(id) if keys.get(id) == Some(&key) => {
                let is_first = versions.insert(*id, version).is_none();
                found.check(Guarantee::ExecutedOnce, is_first, || {
                    format!("one put of {key} has made two versions")
                });
            }
            Content::Payload(_) | Content::Garbled => {
                found.add(Guarantee::Caused, || format!("nobody wrote {version} of {key}"));
            }
            Content::DeleteMarker => {
                found.add(Guarantee::Retained, || format!("{key} was expired months early"));
            }
        }
    }
    for written in history {
        let Written { key, is_locked, deletion, .. } = written;
        if let Some(said) = &written.refusal {
            found.add(Guarantee::RefusedRightly, || format!("{key}: {said}"));
        }
        let Some(version) = &written.version else { continue };
        let is_there = versions.get(&written.payload) == Some(&version);
        match deletion {
            Deletion::Acknowledged if *is_locked => found.add(Guarantee::Locked, || {
                format!("the locked version {version} of {key} was deleted")
            }),
            Deletion::Acknowledged => found.check(Guarantee::Linearizable, !is_there, || {
                format!("the deleted version {version} of {key} is there")
            }),
            Deletion::Unknown if !is_locked => {}
            Deletion::Unknown | Deletion::None => found.check(Guarantee::Durable, is_there, || {
                format!("the version {version} of {key} is gone")
            }),
        }
    }
    found.into_violations()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ITS_OWN: Content = Content::Payload(1);

    fn written(is_locked: bool, deletion: Deletion) -> Written {
        let version = Some("v".to_owned());
        Written { key: "k".to_owned(), payload: 1, is_locked, version, deletion, refusal: None }
    }

    fn found(written: Written, contents: &[Content]) -> Vec<Guarantee> {
        let stored = |content: &Content| Stored {
            key: "k".to_owned(),
            version: "v".to_owned(),
            content: *content,
        };
        let stored: Vec<Stored> = contents.iter().map(stored).collect();
        let violations = judge(&[written], &stored);
        violations.into_iter().map(|violation| violation.promise).collect()
    }

    #[test]
    fn a_version_goes_only_by_a_deletion_that_no_lock_forbids() {
        for (is_locked, deletion, contents, expected) in [
            (false, Deletion::None, &[ITS_OWN][..], &[][..]),
            (false, Deletion::None, &[], &[Guarantee::Durable]),
            (false, Deletion::Unknown, &[], &[]),
            (false, Deletion::Acknowledged, &[], &[]),
            (false, Deletion::Acknowledged, &[ITS_OWN], &[Guarantee::Linearizable]),
            (true, Deletion::Unknown, &[], &[Guarantee::Durable]),
            (true, Deletion::Acknowledged, &[], &[Guarantee::Locked]),
        ] {
            let written = written(is_locked, deletion);
            assert_eq!(found(written.clone(), contents), expected, "{written:?}");
        }
    }

    #[test]
    fn an_entry_that_no_client_made_is_found() {
        for (further, expected) in [
            (Content::DeleteMarker, Guarantee::Retained),
            (Content::Garbled, Guarantee::Caused),
            (Content::Payload(2), Guarantee::Caused),
            (ITS_OWN, Guarantee::ExecutedOnce),
        ] {
            let written = written(false, Deletion::None);
            assert_eq!(found(written, &[ITS_OWN, further]), [expected]);
        }
    }

    #[test]
    fn a_refusal_without_an_excuse_is_found() {
        let refusal = Some("the date is past".to_owned());
        let refused = Written { version: None, refusal, ..written(true, Deletion::None) };
        assert_eq!(found(refused, &[]), [Guarantee::RefusedRightly]);
    }
}
