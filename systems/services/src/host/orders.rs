//! Carrying out what a program ordered: each order once, in order, after it is safe, if its owner may.
//!
//! A primary may die between an order and the word that it is done. The next one carries it out again,
//! unless the guard says that it is: a key beside what is written, changed in the same transaction.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_authz::{Action, Denial, Resource};
use onefold_files::{FilePath, FilesError};
use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KvError, Operation, PutRequest,
    RangeRequest, TxnRequest,
};
use onefold_pair::Order as Ordered;

use super::member::Member;
use super::queue::Task;
use crate::context::Context;
use crate::owner;

/// How often orders that wait are looked at when nothing changes.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// Pause before an order is tried again that the cluster could not carry out yet.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// What begins the guards' keys in the users' keyspace.
const GUARDS: &str = "onefold/services/";

/// Carries out a service's orders for as long as the replica is here.
pub(super) async fn execute(member: Arc<Member>) {
    let mut orders = member.orders.subscribe();
    while member.end().is_none() {
        let next = {
            let known = orders.borrow_and_update();
            let (waiting, safe) = (&known.0, known.1);
            let first = waiting.waiting.front().filter(|ordered| ordered.position <= safe);
            first.map(|ordered| (ordered.number, ordered.order.clone()))
        };
        if let Some((number, order)) = next.filter(|_| member.leads()) {
            let problem = once(&member, number, &order).await;
            member.queue.push_task(Task::Done { number, problem });
        }
        if orders.borrow().0.waiting.is_empty() {
            let _ = orders.changed().await;
        } else {
            // The word that one is done is lost if the service moves just then.
            let _ = tokio::time::timeout(LOOK_INTERVAL, orders.changed()).await;
        }
    }
}

/// Carries out one order, whatever it takes; says why it never will be.
async fn once(member: &Member, number: u64, order: &Ordered) -> Option<String> {
    while member.end().is_none() {
        let (outcome, may_pass) = match authorize(member, number, order).await {
            Ok(()) => attempt(member, number, order).await,
            Err(Denial::Unavailable(_)) => (None, true),
            Err(denial @ Denial::Denied(_)) => {
                // A program need not look at the outcome of its orders.
                member.lines.add(&format!("order {number} was not carried out: {denial}"));
                (Some(denial.to_string()), false)
            }
        };
        if !may_pass {
            return outcome;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    None
}

/// What went wrong, and whether that may pass.
type Outcome = (Option<String>, bool);

async fn authorize(member: &Member, number: u64, order: &Ordered) -> Result<(), Denial> {
    let action = match order {
        Ordered::Put { .. } | Ordered::Write { .. } => Action::Write,
        Ordered::Delete { .. } | Ordered::Remove { .. } => Action::Delete,
    };
    let file: FilePath;
    let resource = match order {
        Ordered::Put { key, .. } | Ordered::Delete { key } => Resource::Key(key),
        Ordered::Write { path, .. } | Ordered::Remove { path } => {
            // What is no path names no file, and the attempt says why.
            let Ok(parsed) = path.parse() else { return Ok(()) };
            file = parsed;
            Resource::File { bucket: file.bucket(), key: file.key() }
        }
    };
    let modules = member.provenance.lock().modules_of(number);
    owner::authorize(&member.context, &member.deployment, &modules, action, resource).await
}

async fn attempt(member: &Member, number: u64, order: &Ordered) -> Outcome {
    let context = &member.context;
    match order {
        Ordered::Put { key, value } => {
            let put = PutRequest::new(key.clone(), value.clone());
            change(member, number, Operation::Put(put)).await
        }
        Ordered::Delete { key } => {
            let delete = DeleteRangeRequest::key(key.clone());
            change(member, number, Operation::DeleteRange(delete)).await
        }
        Ordered::Write { path, bytes } => file(write(context, path, bytes).await),
        Ordered::Remove { path } => file(remove(context, path).await),
    }
}

async fn change(member: &Member, number: u64, operation: Operation) -> Outcome {
    match guarded(member, number, operation).await {
        Ok(is_done) => (None, !is_done),
        Err(error) => {
            let may_pass = error.is_worth_another_try() || error.is_closed();
            (Some(error.to_string()), may_pass)
        }
    }
}

/// Writes unless the guard says that this was done. False when another look is needed.
async fn guarded(member: &Member, number: u64, operation: Operation) -> Result<bool, KvError> {
    let key = guard_key(&member.deployment.name);
    let kv = &member.context.kv;
    let found = kv.range(RangeRequest::key(key.clone())).await?;
    let guard = found.kvs.first();
    let last = guard.and_then(|guard| std::str::from_utf8(&guard.value).ok()?.parse::<u64>().ok());
    if last.is_some_and(|last| last >= number) {
        return Ok(true);
    }
    let unchanged = guard.map_or(0, |guard| guard.mod_revision.get());
    let target = CompareTarget::ModRevision(i64::try_from(unchanged).unwrap_or(i64::MAX));
    let request = TxnRequest {
        compare: vec![Compare::new(key.clone(), CompareResult::Equal, target)],
        success: vec![operation, Operation::Put(PutRequest::new(key, number.to_string()))],
        failure: Vec::new(),
    };
    Ok(kv.txn(request).await?.succeeded)
}

fn guard_key(service: &str) -> String {
    format!("{GUARDS}{service}")
}

/// A removed service leaves no guard behind: the next one of its name counts from 1.
pub(crate) async fn forget(context: &Context, service: &str) -> Result<(), KvError> {
    let delete = DeleteRangeRequest::key(guard_key(service));
    context.kv.delete_range(delete).await.map(drop)
}

fn file(outcome: Result<(), FilesError>) -> Outcome {
    match outcome {
        Ok(()) => (None, false),
        Err(error) => {
            let may_pass = error.is_closed()
                || matches!(error, FilesError::Unavailable { .. } | FilesError::Unknown { .. });
            (Some(error.to_string()), may_pass)
        }
    }
}

async fn write(context: &Context, path: &str, bytes: &Bytes) -> Result<(), FilesError> {
    let path: FilePath = path.parse()?;
    let options = onefold_files::CreateOptions::default();
    let mut writer = context.files.create(path.bucket(), path.key(), options).await?;
    writer.write(bytes.clone()).await?;
    writer.finish(onefold_files::FinishOptions::default()).await.map(drop)
}

async fn remove(context: &Context, path: &str) -> Result<(), FilesError> {
    let path: FilePath = path.parse()?;
    context.files.remove(path.bucket(), path.key()).await.map(drop)
}
