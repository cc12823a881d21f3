//! The workloads: for each system of the cluster its load, its probe of liveness and its judge of safety.

mod backups;
mod changes;
mod imports;
mod jobs;
mod kv;
mod loads;
mod mounts;
pub mod neighbour;
mod objects;
mod orders;
pub mod payload;
pub mod probe;
mod quotas;
mod records;
mod rights;
pub mod s3_client;
mod sequence;
mod service;
mod site;
mod standby;
mod sts;
mod timers;
mod versions;
mod wasi;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use onefold_admin::{
    Grant, Holder, KeyspaceLimits, Mode, NewKeyspace, NewS3Key, RightsChange, User,
};
use onefold_checker::history::Nanos;
use onefold_files::storage::Storage;
use onefold_files::{FilesError, Removal};
use onefold_local::{S3_ACCESS_KEY, S3_SECRET_KEY, retry_for};
use onefold_tls::Role;
use onefold_worker::{boxed, spawn};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use kv::begin_segments;
use s3_client::{Refused, S3User};

use crate::cluster::{Cluster, Node, TIMEOUT};
use crate::excuses::{Cause, Excuses};
use crate::run::{Round, Run};
use crate::system::System;

const MOVE_DELAY_MS_MAX: u64 = 5_000;

/// Most sites that the workloads of a run have beside its cluster.
pub const SITES: usize = site::Purpose::ImportSource as usize;

/// The clients of one system, through all rounds of a run.
#[async_trait]
pub trait Workload: Send + Sync {
    /// Which system it uses.
    fn system(&self) -> System;

    /// Starts the clients of a round.
    fn start(&mut self, run: &Run, round: Round);

    /// Returns as soon as the system has served at these nodes, and fails at the deadline. Leaves
    /// nothing behind that the judge could take for a fault.
    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()>;

    /// Stops the clients, reads back what the cluster holds, and adds to the run's report what was
    /// looked at and found. Fails if it could not look.
    async fn judge(
        &mut self,
        run: &Run,
        round: Round,
        under_faults: &Range<Nanos>,
    ) -> anyhow::Result<()>;

    /// Does and judges what comes once, when all else is over and has found nothing. It may end the cluster.
    async fn conclude(&mut self, _: &Run) -> anyhow::Result<()> {
        Ok(())
    }
}

/// Creates in the cluster what the clients of a system need.
pub async fn prepare(system: System, run: &Run) -> anyhow::Result<Box<dyn Workload>> {
    Ok(match system {
        System::Kv | System::Keyspace => Box::new(kv::Store::prepare(run, system).await?),
        System::S3 => Box::new(objects::Objects::prepare(run).await?),
        System::Appends => Box::new(records::Records::prepare(run).await?),
        System::Jobs => Box::new(jobs::Jobs::prepare(run).await?),
        System::Pair => Box::new(service::Ledger::prepare(run, system, Mode::Pair).await?),
        System::Durable => Box::new(service::Ledger::prepare(run, system, Mode::Durable).await?),
        System::Versions => Box::new(versions::Versions::prepare(run).await?),
        System::Rights => Box::new(rights::Rights::prepare(run).await?),
        System::Orders => Box::new(orders::Orders::prepare(run).await?),
        System::Timers => Box::new(timers::Timers::prepare(run).await?),
        System::Backups => Box::new(backups::Backups::prepare(run).await?),
        System::Mounts => Box::new(mounts::Mounts::prepare(run).await?),
        System::Standby => Box::new(standby::Standby::prepare(run).await?),
        System::Imports => Box::new(imports::Imports::prepare(run).await?),
        System::Changes => Box::new(changes::Changes::prepare(run).await?),
        System::Quotas => Box::new(quotas::Quotas::prepare(run).await?),
        System::Wasi | System::WasiHttp => {
            Box::new(wasi::Wasi::prepare(run, system, Mode::Durable).await?)
        }
        System::WasiPair => Box::new(wasi::Wasi::prepare(run, system, Mode::Pair).await?),
    })
}

/// Creates the access key that may do everything, unless it is there.
pub async fn create_s3_key(cluster: &Cluster) -> anyhow::Result<()> {
    let key = s3_key(S3_ACCESS_KEY);
    let create = || async { Ok(cluster.client.create_s3_key(key.clone()).await?) };
    retry_for(TIMEOUT, create).await.map(drop)
}

/// Adds a user who has these grants and no more, with an access key.
async fn add_user(cluster: &Cluster, name: &str, grants: Vec<Grant>) -> anyhow::Result<S3User> {
    let client = &cluster.client;
    let add = || async {
        client.add_user(User { name: name.to_owned(), role: Role::Member }, TIMEOUT).await?;
        let holder = Holder::User(name.to_owned());
        client.change_rights(holder, RightsChange::Grant(grants.clone())).await?;
        Ok(client.create_user_key(name, s3_key(name)).await?)
    };
    Ok(S3User { access_key: retry_for(TIMEOUT, add).await?.access_key })
}

/// All keys of a run have the same secret.
fn s3_key(access_key: &str) -> NewS3Key {
    NewS3Key {
        access_key: Some(access_key.to_owned()),
        secret_key: Some(S3_SECRET_KEY.to_owned()),
        loopback_only: true,
        policy: None,
    }
}

async fn create_keyspace(cluster: &Cluster, name: &str, port: Option<u16>) -> anyhow::Result<()> {
    let create = || async {
        let known = cluster.client.keyspaces().await?;
        if !known.iter().any(|keyspace| keyspace.name == name) {
            let new =
                NewKeyspace { name: name.to_owned(), port, limits: KeyspaceLimits::default() };
            cluster.client.create_keyspace(new).await?;
        }
        Ok(())
    };
    retry_for(TIMEOUT, create).await
}

pub async fn create_bucket(cluster: &Cluster, bucket: &str) -> anyhow::Result<()> {
    let create = || async {
        match cluster.client.files().create_bucket(bucket).await {
            Ok(()) | Err(FilesError::BucketExists { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    };
    retry_for(TIMEOUT, create).await
}

/// Removes for good the files whose keys have this prefix.
pub async fn remove_files(cluster: &Cluster, bucket: &str, prefix: &str) -> anyhow::Result<()> {
    let files = cluster.client.files();
    let remove = || async { Ok(files.remove_tree(bucket, prefix, Removal::Final).await?) };
    retry_for(TIMEOUT, remove).await.map(drop)
}

/// At some moment of a round, gives a bucket copies or a code, and moves it to another group of the namespace if there
/// is one that takes it. Faults may make that fail; the bucket's clients must not be able to tell either way.
fn change_bucket_soon(run: &Run, bucket: &'static str) {
    let client = run.cluster.client.clone();
    spawn(async move {
        tokio::time::sleep(Duration::from_millis(rand::random_range(0..MOVE_DELAY_MS_MAX))).await;
        let storage = if rand::random_ratio(1, 5) { Storage::Copies } else { Storage::Auto };
        let _ = client.set_storage(bucket, storage).await;
        let Ok(Ok(groups)) = client.namespace_groups().await else { return };
        let _ = client.move_bucket(bucket, groups[rand::random_range(0..groups.len())].group).await;
    });
}

/// What one client of files or jobs has: any node, a clock, chance, and an end.
pub struct Caller {
    nodes: Vec<Node>,
    excuses: Arc<Excuses>,
    random: SmallRng,
    stop: CancellationToken,
}

impl Caller {
    fn now(&self) -> Nanos {
        self.excuses.now()
    }

    /// Whether such a fault may have met the request that was `called` then, and has just been answered.
    fn has_met(&self, cause: Cause, called: Nanos) -> bool {
        self.excuses.cover(cause, &(called..self.now()))
    }

    /// Whether S3 has just refused the request that was `called` then, and no fault excuses that.
    fn is_refused(&self, error: &anyhow::Error, called: Nanos) -> bool {
        let Some(refused) = error.downcast_ref::<Refused>() else { return false };
        refused.excuse.is_none_or(|cause| !self.has_met(cause, called))
    }

    /// The position of any machine in `nodes`.
    fn any_node(&mut self) -> usize {
        self.random.random_range(0..self.nodes.len())
    }

    /// Rests for less than `below`, and says whether the round goes on.
    async fn rest(&mut self, below: Duration) -> bool {
        let rest = tokio::time::sleep(below.mul_f64(self.random.random()));
        self.stop.run_until_cancelled(rest).await.is_some()
    }
}

/// The running clients of a round, each of which returns what it saw.
struct Callers<T> {
    tasks: JoinSet<Vec<T>>,
    stop: CancellationToken,
}

impl<T: Send + 'static> Callers<T> {
    fn new() -> Self {
        Self { tasks: JoinSet::new(), stop: CancellationToken::new() }
    }

    fn spawn<F>(&mut self, run: &Run, round: Round, client: impl FnOnce(Caller) -> F)
    where
        F: Future<Output = Vec<T>> + Send + 'static,
    {
        let random = SmallRng::seed_from_u64(round.seed ^ self.tasks.len() as u64);
        let nodes = run.cluster.nodes_for_clients.clone();
        let excuses = run.cluster.excuses.clone();
        self.tasks.spawn(boxed(client(Caller { nodes, excuses, random, stop: self.stop.clone() })));
    }

    /// Stops them after their last request, and gives all that they saw.
    async fn finish(&mut self) -> Vec<T> {
        let Self { tasks, stop } = std::mem::replace(self, Self::new());
        stop.cancel();
        tasks.join_all().await.into_iter().flatten().collect()
    }
}
