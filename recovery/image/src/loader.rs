//! Taking steps in a cluster, and closing and opening it.

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use onefold_admin::{ListNodes, NewKeyspace, NodeState};
use onefold_files::image as files;
use onefold_kv::{
    Closure, DeleteRangeRequest, KeyValue, KvError, LoadStep, Operation, PutRequest, RangeRequest,
    TxnRequest,
};
use onefold_records::schema;
use onefold_transport::{Class, Sessions};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::methods::{Apply, Claim};
use crate::records::{Unfinished, held, is_among};
use crate::{Cluster, Image, ImageError, Source};

/// A step is full with so many bytes, or so many things; a single larger one is a step of its own.
pub(crate) const STEP_BYTES: usize = 512 << 10;
pub(crate) const STEP_ITEMS: usize = 512;

/// By how much a service's epoch rises when it begins at another site. What this site kept of an earlier time of
/// its own must never pass for a state of now.
const EPOCHS_SKIPPED: u64 = 1000;

/// The epoch in which a service with this view goes on; nothing if the view is damaged. Epoch 0 says that it has not
/// begun, and has it begin without a state.
fn next_epoch(view: &[u8]) -> Option<u64> {
    let view: Value = serde_json::from_slice(view).ok()?;
    let epoch = view["epoch"].as_u64()?;
    Some(if epoch == 0 { 0 } else { epoch.saturating_add(EPOCHS_SKIPPED) })
}

/// One change of a cluster that is being loaded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Of the system keyspace.
    System(LoadStep),
    /// Of the keyspace of this name.
    Keys(String, LoadStep),
    /// Of the namespace.
    Files(Vec<files::LoadStep>),
    /// Creates a keyspace, or sets the limits of the one of that name.
    Keyspace(NewKeyspace),
    /// Deletes a keyspace if it is there.
    DeleteKeyspace(String),
}

impl Step {
    /// Those that make some changes of records.
    pub(crate) fn of_records(changes: Vec<Vec<Operation>>) -> Vec<Self> {
        let size = |operation: &Operation| match operation {
            Operation::Put(put) => put.key.len() + put.value.len(),
            _ => 0,
        };
        let (mut steps, mut success, mut bytes) = (Vec::new(), Vec::new(), 0);
        for change in changes {
            let more: usize = change.iter().map(size).sum();
            if !success.is_empty() && (bytes + more > STEP_BYTES || success.len() >= STEP_ITEMS) {
                steps.push(Self::txn(std::mem::take(&mut success)));
                bytes = 0;
            }
            bytes += more;
            success.extend(change);
        }
        steps.extend((!success.is_empty()).then(|| Self::txn(success)));
        steps
    }

    /// Changes records of the system keyspace, all at once.
    pub fn txn(success: Vec<Operation>) -> Self {
        Self::System(LoadStep::Txn(TxnRequest { success, ..TxnRequest::default() }))
    }

    /// Has the system keyspace take the steps of no earlier loader. Its clients notice nothing.
    pub fn fence_system(reason: &str) -> Self {
        Self::close_system(reason, &[schema::HELD.prefix])
    }

    fn close_system(reason: &str, records: &[&'static str]) -> Self {
        let prefixes = records.iter().map(|prefix| Bytes::from_static(prefix.as_bytes())).collect();
        Self::System(LoadStep::Close(Closure { reason: reason.to_owned(), prefixes }))
    }

    /// Has a keyspace refuse all writes.
    pub fn close(keyspace: &str, reason: &str) -> Self {
        let closure = Closure { reason: reason.to_owned(), prefixes: Vec::new() };
        Self::Keys(keyspace.to_owned(), LoadStep::Close(closure))
    }

    /// Has a keyspace take writes again, unless it is half filled.
    pub fn open(keyspace: &str) -> Self {
        Self::Keys(keyspace.to_owned(), LoadStep::Open(rand::random()))
    }
}

impl Unfinished {
    /// Notes what is left to do, or that nothing is.
    pub fn note(left: Option<Self>) -> Operation {
        match left {
            Some(left) => schema::UNFINISHED_LOAD.of().put(&left),
            None => Operation::DeleteRange(DeleteRangeRequest::key(schema::UNFINISHED_LOAD.key)),
        }
    }
}

/// Where steps go.
#[async_trait]
pub trait Sink: Send {
    /// Takes the next step.
    async fn push(&mut self, step: Step) -> Result<(), ImageError>;
}

/// The one who may load what it has closed, until a later one closes it.
#[derive(Clone)]
pub struct Loader {
    cluster: Cluster,
    epoch: u64,
    sessions: Sessions,
}

impl Loader {
    /// One that is later than all before.
    ///
    /// # Errors
    /// When the cluster has not finished its upgrade, or does not answer.
    pub fn claim(cluster: &Cluster) -> BoxFuture<'_, Result<Self, ImageError>> {
        Box::pin(async move {
            Ok(Self {
                epoch: cluster.ask::<Claim>(&()).await?,
                cluster: cluster.clone(),
                sessions: Sessions::new(1),
            })
        })
    }

    /// One for hidden buckets of a cluster that is open.
    pub(crate) fn of_hidden_buckets(self) -> Self {
        Self { epoch: 0, ..self }
    }

    /// The cluster that it loads.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Takes a step.
    ///
    /// # Errors
    /// When it is refused, or the cluster does not answer.
    pub fn apply(&self, step: Step) -> BoxFuture<'_, Result<(), ImageError>> {
        Box::pin(async move {
            let mut request = (self.epoch, self.sessions.turn().tag(), step);
            loop {
                let turn = self.sessions.turn();
                request.1 = turn.tag();
                if self.cluster.call::<Apply>(Class::Bulk, &request, Bytes::new()).await?.0 {
                    return Ok(());
                }
            }
        })
    }

    /// Has keyspaces and buckets refuse writes with this reason.
    ///
    /// # Errors
    /// As [`apply`](Self::apply).
    pub async fn close_data(&self, reason: &str) -> Result<(), ImageError> {
        self.apply(Step::fence_system(reason)).await?;
        self.close_groups(reason).await
    }

    /// The same for everything that an image has; jobs and services stop.
    ///
    /// # Errors
    /// As [`apply`](Self::apply).
    pub fn close<'a>(&'a self, reason: &'a str) -> BoxFuture<'a, Result<(), ImageError>> {
        Box::pin(async move {
            self.close_records(reason).await?;
            self.close_groups(reason).await?;
            let mut moves = Vec::new();
            for prefix in schema::live() {
                let live = self.records(RangeRequest::prefix(prefix)).await?;
                moves.extend(live.into_iter().map(|it| moved(held(&it.key), it.value, it.key)));
            }
            let was_working = !moves.is_empty();
            self.apply_all(Step::of_records(moves)).await?;
            // The coordinator has the jobs in its memory; the next one finds none.
            let elected = self.records(RangeRequest::key(schema::JOB_COORDINATOR.key)).await?;
            match elected.first().filter(|_| was_working) {
                Some(elected) => match self.cluster.system().lease_revoke(elected.lease).await {
                    Ok(_) | Err(KvError::LeaseNotFound { .. }) => Ok(()),
                    Err(error) => Err(error.into()),
                },
                None => Ok(()),
            }
        })
    }

    /// The same for users, access keys, jobs and services alone; those that run go on.
    ///
    /// # Errors
    /// As [`apply`](Self::apply).
    pub async fn close_records(&self, reason: &str) -> Result<(), ImageError> {
        self.apply(Step::close_system(reason, &schema::carried())).await
    }

    async fn close_groups(&self, reason: &str) -> Result<(), ImageError> {
        self.apply(Step::Files(vec![files::LoadStep::Close(reason.to_owned())])).await?;
        let names = self.keyspaces().await?;
        self.apply_all(names.iter().map(|name| Step::close(name, reason)).collect()).await
    }

    /// Has what it closed take writes again; jobs and services go on.
    ///
    /// # Errors
    /// As [`apply`](Self::apply).
    pub fn open(&self) -> BoxFuture<'_, Result<(), ImageError>> {
        Box::pin(async move {
            for name in self.keyspaces().await? {
                self.apply(Step::open(&name)).await?;
            }
            self.apply(Step::Files(vec![files::LoadStep::Open])).await?;
            let mut nodes = self.cluster.ask::<ListNodes>(&()).await?;
            nodes.retain(|node| node.state == NodeState::Active);
            let mut primaries =
                nodes.iter().map(|node| node.node).collect::<Vec<_>>().into_iter().cycle();
            let mut moves = Vec::new();
            for KeyValue { key: from, mut value, .. } in
                self.records(RangeRequest::prefix(schema::HELD.prefix)).await?
            {
                let key = from.slice(schema::HELD.prefix.len()..);
                // A damaged view stays as it is, and the nodes report it.
                if is_among(&key, &[schema::SERVICE_VIEWS.prefix])
                    && let Some(epoch) = next_epoch(&value)
                {
                    let none =
                        || ImageError::Cluster("no node is active yet; try again".to_owned());
                    let primary = primaries.next().ok_or_else(none)?;
                    // A view is replaced by comparing its bytes, so the order of its fields counts.
                    value =
                        format!(r#"{{"epoch":{epoch},"primary":{primary},"backup":null}}"#).into();
                }
                moves.push(moved(key, value, from));
            }
            self.apply_all(Step::of_records(moves)).await?;
            self.apply(Step::System(LoadStep::Open(0))).await
        })
    }

    async fn apply_all(&self, steps: Vec<Step>) -> Result<(), ImageError> {
        for step in steps {
            self.apply(step).await?;
        }
        Ok(())
    }

    async fn records(&self, request: RangeRequest) -> Result<Vec<KeyValue>, ImageError> {
        Ok(self.cluster.system().range(request).await?.kvs)
    }

    async fn keyspaces(&self) -> Result<Vec<String>, ImageError> {
        let image = Image::look(&self.cluster).await?;
        let names = image.manifest().keyspaces.iter().map(|it| it.name.clone()).collect();
        image.release().await;
        Ok(names)
    }
}

fn moved(to: Bytes, value: Bytes, from: Bytes) -> Vec<Operation> {
    vec![
        Operation::Put(PutRequest::new(to, value)),
        Operation::DeleteRange(DeleteRangeRequest::key(from)),
    ]
}

#[async_trait]
impl Sink for Loader {
    async fn push(&mut self, step: Step) -> Result<(), ImageError> {
        self.apply(step).await
    }
}
