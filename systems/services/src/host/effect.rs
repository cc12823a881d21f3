//! What one order does to the cluster's keys or files, together with the swap of its guard.

use bytes::Bytes;
use futures::future::BoxFuture;
use onefold_authz::{Action, Resource};
use onefold_files::{
    CreateOptions, FilePath, FileSystem, FilesError, FinishOptions, GuardSwap, LocalFiles,
};
use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KvError, Operation, PutRequest,
    RangeRequest, TxnRequest,
};
use onefold_pair::Order;

use crate::context::Context;
use crate::store::Deployment;

/// What begins the guards' keys in the users' keyspace.
const GUARDS: &str = "onefold/services/";

/// Most bytes of a key and its value in a batch: the store puts larger writes into entries of their own.
const BATCHED_KEY_BYTES_MAX: usize = 32 << 10;

/// Most bytes of a file in a batch: a larger one goes to chunks first, and would be overtaken meanwhile.
const BATCHED_FILE_BYTES_MAX: usize = 4 << 10;

/// Why an attempt at an order did not succeed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// The guard has another value than expected. Nothing was changed.
    GuardChanged,
    /// Nothing was changed, and a later attempt may succeed.
    NotYet,
    /// It may have been carried out, or still may be.
    InDoubt,
    /// It never will be carried out, for this reason.
    Final(String),
}

impl From<KvError> for Failure {
    fn from(error: KvError) -> Self {
        if error.is_closed() {
            Self::NotYet
        } else if error.is_worth_another_try() {
            Self::InDoubt
        } else {
            Self::Final(error.to_string())
        }
    }
}

impl From<FilesError> for Failure {
    fn from(error: FilesError) -> Self {
        match error {
            _ if error.is_closed() => Self::NotYet,
            // An order has no other condition than its guard.
            FilesError::PreconditionFailed { .. } => Self::GuardChanged,
            FilesError::Unavailable { .. } | FilesError::Unknown { .. } => Self::InDoubt,
            _ => Self::Final(error.to_string()),
        }
    }
}

/// The one command that carries an order out. It is sent when this is first polled.
pub(super) type Commit<'a> = BoxFuture<'a, Result<(), Failure>>;

/// Where the guard of an order is.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum GuardPlace {
    Keyspace,
    Bucket(String),
    /// Buckets have no guards before format level 4.
    Nowhere,
}

impl GuardPlace {
    pub(super) async fn read(
        &self,
        context: &Context,
        service: &Deployment,
    ) -> Result<Option<Bytes>, Failure> {
        match self {
            Self::Keyspace => {
                let mut found =
                    context.kv.range(RangeRequest::key(guard_key(&service.name))).await?;
                Ok(found.kvs.pop().map(|guard| guard.value))
            }
            Self::Bucket(bucket) => Ok(context.files.guard(bucket, service.token).await?),
            Self::Nowhere => Ok(None),
        }
    }
}

/// An order whose path is known to be one. Without a value or bytes, it deletes.
pub(super) enum Effect<'a> {
    Key { key: &'a Bytes, value: Option<&'a Bytes> },
    File { path: FilePath, bytes: Option<&'a Bytes> },
}

impl<'a> Effect<'a> {
    pub(super) fn of(order: &'a Order) -> Result<Self, FilesError> {
        Ok(match order {
            Order::Put { key, value } => Self::Key { key, value: Some(value) },
            Order::Delete { key } => Self::Key { key, value: None },
            Order::Write { path, bytes } => Self::File { path: path.parse()?, bytes: Some(bytes) },
            Order::Remove { path } => Self::File { path: path.parse()?, bytes: None },
        })
    }

    /// What the service's owner has to be allowed.
    pub(super) fn needs(&self) -> (Action, Resource<'_>) {
        let (Self::Key { value: written, .. } | Self::File { bytes: written, .. }) = self;
        let action = if written.is_some() { Action::Write } else { Action::Delete };
        match self {
            Self::Key { key, .. } => (action, Resource::Key(key)),
            Self::File { path, .. } => {
                (action, Resource::File { bucket: path.bucket(), key: path.key() })
            }
        }
    }

    /// Whether it may be in a batch with others.
    pub(super) fn is_small(&self) -> bool {
        match self {
            Self::Key { key, value } => {
                key.len() + value.map_or(0, Bytes::len) <= BATCHED_KEY_BYTES_MAX
            }
            Self::File { bytes, .. } => bytes.map_or(0, Bytes::len) <= BATCHED_FILE_BYTES_MAX,
        }
    }

    pub(super) fn guard_place(&self, buckets_have_guards: bool) -> GuardPlace {
        match self {
            Self::Key { .. } => GuardPlace::Keyspace,
            Self::File { path, .. } if buckets_have_guards => {
                GuardPlace::Bucket(path.bucket().to_owned())
            }
            Self::File { .. } => GuardPlace::Nowhere,
        }
    }

    /// Does all that changes nothing yet. The commit carries it out if its guard is as `expected`, and sets that
    /// to `next` in the same step.
    pub(super) async fn prepare<'b>(
        &'b self,
        context: &'b Context,
        service: &Deployment,
        place: &GuardPlace,
        expected: Option<Bytes>,
        next: Bytes,
    ) -> Result<Commit<'b>, Failure> {
        match (self, place) {
            (Self::Key { key, value }, _) => {
                let guard = guard_key(&service.name);
                let request = TxnRequest {
                    compare: vec![has_value(guard.clone(), expected)],
                    success: vec![
                        change_key(key, *value),
                        Operation::Put(PutRequest::new(guard, next)),
                    ],
                    failure: Vec::new(),
                };
                Ok(Box::pin(async move {
                    let answer = context.kv.txn(request).await?;
                    if answer.succeeded { Ok(()) } else { Err(Failure::GuardChanged) }
                }))
            }
            (Self::File { path, bytes }, GuardPlace::Bucket(bucket)) => {
                let swap =
                    GuardSwap { bucket: bucket.clone(), owner: service.token, expected, next };
                prepare_file(context.files.guarded(swap), path, *bytes).await
            }
            (Self::File { path, bytes }, _) => {
                prepare_file(LocalFiles::clone(&context.files), path, *bytes).await
            }
        }
    }
}

fn has_value(key: String, value: Option<Bytes>) -> Compare {
    match value {
        Some(value) => Compare::new(key, CompareResult::Equal, CompareTarget::Value(value)),
        None => Compare::absent(key),
    }
}

fn change_key(key: &Bytes, value: Option<&Bytes>) -> Operation {
    match value {
        Some(value) => Operation::Put(PutRequest::new(key.clone(), value.clone())),
        None => Operation::DeleteRange(DeleteRangeRequest::key(key.clone())),
    }
}

async fn prepare_file<'a>(
    files: LocalFiles,
    path: &'a FilePath,
    bytes: Option<&Bytes>,
) -> Result<Commit<'a>, Failure> {
    let Some(bytes) = bytes else {
        return Ok(Box::pin(async move {
            files.remove(path.bucket(), path.key()).await?;
            Ok(())
        }));
    };
    let mut writer = files.create(path.bucket(), path.key(), CreateOptions::default()).await?;
    writer.write(bytes.clone()).await?;
    Ok(Box::pin(async move {
        writer.finish(FinishOptions::default()).await?;
        Ok(())
    }))
}

fn guard_key(service: &str) -> String {
    format!("{GUARDS}{service}")
}

/// A removed service leaves no guard among the users' keys.
pub(crate) async fn forget(context: &Context, service: &str) -> Result<(), KvError> {
    let delete = DeleteRangeRequest::key(guard_key(service));
    context.kv.delete_range(delete).await.map(drop)
}
