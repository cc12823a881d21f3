//! What one order does to the cluster's keys or files, together with the swap of its guard.

use bytes::Bytes;
use onefold_authz::{Action, Resource};
use onefold_files::{CreateOptions, FilePath, FileSystem, FilesError, FinishOptions, GuardSwap};
use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KvError, Operation, PutRequest,
    RangeRequest, TxnRequest,
};
use onefold_pair::Order;

use crate::context::Context;
use crate::store::Deployment;

/// What begins the guards' keys in the users' keyspace.
const GUARDS: &str = "onefold/services/";

/// Why an attempt at an order did not succeed.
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

    pub(super) fn guard_place(&self, buckets_have_guards: bool) -> GuardPlace {
        match self {
            Self::Key { .. } => GuardPlace::Keyspace,
            Self::File { path, .. } if buckets_have_guards => {
                GuardPlace::Bucket(path.bucket().to_owned())
            }
            Self::File { .. } => GuardPlace::Nowhere,
        }
    }

    /// Carries it out if its guard is as `expected`, and sets that to `next` in the same step.
    pub(super) async fn carry_out(
        &self,
        context: &Context,
        service: &Deployment,
        place: &GuardPlace,
        expected: Option<Bytes>,
        next: Bytes,
    ) -> Result<(), Failure> {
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
                let answer = context.kv.txn(request).await?;
                if answer.succeeded { Ok(()) } else { Err(Failure::GuardChanged) }
            }
            (Self::File { path, bytes }, GuardPlace::Bucket(bucket)) => {
                let swap =
                    GuardSwap { bucket: bucket.clone(), owner: service.token, expected, next };
                Ok(change_file(&context.files.guarded(swap), path, *bytes).await?)
            }
            (Self::File { path, bytes }, _) => {
                Ok(change_file(&*context.files, path, *bytes).await?)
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

async fn change_file(
    files: &dyn FileSystem,
    path: &FilePath,
    bytes: Option<&Bytes>,
) -> Result<(), FilesError> {
    let Some(bytes) = bytes else { return files.remove(path.bucket(), path.key()).await.map(drop) };
    let mut writer = files.create(path.bucket(), path.key(), CreateOptions::default()).await?;
    writer.write(bytes.clone()).await?;
    writer.finish(FinishOptions::default()).await.map(drop)
}

fn guard_key(service: &str) -> String {
    format!("{GUARDS}{service}")
}

/// A removed service leaves no guard among the users' keys.
pub(crate) async fn forget(context: &Context, service: &str) -> Result<(), KvError> {
    let delete = DeleteRangeRequest::key(guard_key(service));
    context.kv.delete_range(delete).await.map(drop)
}
