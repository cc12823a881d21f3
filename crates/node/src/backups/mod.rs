//! The schedule of backups: one record in the system group, which its leader acts on.

mod run;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::future::join_all;
use onefold_admin::{
    BackupFailure, BackupPlan, BackupSchedule, BackupSuccess, GetBackupSchedule,
    RemoveBackupSchedule, SetBackupSchedule,
};
use onefold_authz::Principal;
use onefold_backup::{Repository, next_run};
use onefold_cipher::Key;
use onefold_kv::{
    DeleteRangeRequest, Kv, KvError, Operation, PutRequest, RangeRequest, TxnRequest,
};
use onefold_transport::{CallError, RemoteCode, RemoteError, Router, methods};
use onefold_types::{NodeId, Revision, Timestamp};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::node::Node;
use crate::upgrade;

const PREFIX: &str = "backup/";
const SCHEDULE: &str = "backup/schedule";
/// Who set the schedule. Beside its record, which earlier releases rewrite and send to each other.
const OWNER: &str = "backup/owner";
/// The number of the node that makes a backup, under a lease.
const RUNNING: &str = "backup/running";

const LOOK_INTERVAL: Duration = Duration::from_secs(1);
const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// How long a node may try a target before a schedule is set.
const TRY_TIMEOUT: Duration = Duration::from_secs(30);

methods! {
    /// Has a node open the target of a schedule; answers why it cannot.
    443 TryTarget "backup.try_target" Record => Option<String>, Peer on Cluster;
}

/// What is stored, as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Record {
    plan: BackupPlan,
    /// The repository that was in the target when the schedule was set.
    repository: Option<String>,
    since: Timestamp,
    last_success: Option<BackupSuccess>,
    last_failure: Option<BackupFailure>,
}

/// What is stored of the owner, as JSON.
#[derive(Serialize, Deserialize)]
struct Owner {
    /// That of the schedule: an earlier release replaces the schedule and leaves this record.
    since: Timestamp,
    principal: Principal,
}

/// The schedule at one revision.
struct Found {
    record: Record,
    /// Of the record's last change.
    revision: Revision,
    running_on: Option<NodeId>,
    /// None if it was set on a plain cluster, or by an earlier release.
    owner: Option<Principal>,
}

/// The schedule as this node saw it last.
#[derive(Default)]
pub(crate) struct Seen(Mutex<Option<BackupSchedule>>);

impl Seen {
    pub(crate) fn get(&self) -> Option<BackupSchedule> {
        self.0.lock().clone()
    }
}

impl Record {
    /// Never makes a repository: a folder that is not mounted must fail, not fill the node's disk.
    async fn open(&self) -> Result<Repository, String> {
        let repository = Repository::open(&self.plan.target, key(&self.plan)?.as_ref()).await;
        let repository = repository.map_err(|error| error.to_string())?;
        match repository.id() == self.repository.as_deref() {
            true => Ok(repository),
            false => Err("it holds other backups than when the schedule was set".into()),
        }
    }

    fn put(&self) -> PutRequest {
        PutRequest::new(SCHEDULE, serde_json::to_vec(self).expect("it has only text and numbers"))
    }
}

impl Found {
    fn shown(&self) -> BackupSchedule {
        let Record { plan, since, last_success, last_failure, .. } = self.record.clone();
        let succeeded = last_success.as_ref().map(|success| success.began);
        let failed = last_failure.as_ref().map(|failure| failure.at);
        BackupSchedule {
            target: plan.target.to_string(),
            encrypted: plan.key.is_some(),
            interval_seconds: plan.interval.as_secs(),
            retention: plan.retention,
            bytes_per_second: plan.bytes_per_second,
            since,
            next: next_run(plan.first.unwrap_or(since), plan.interval, succeeded, failed),
            running_on: self.running_on,
            last_success,
            last_failure,
        }
    }
}

fn key(plan: &BackupPlan) -> Result<Option<Key>, &'static str> {
    plan.key.as_ref().map(|key| Key::parse(key.0.as_bytes()).ok_or("its key is none")).transpose()
}

fn now() -> Timestamp {
    Timestamp(SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64))
}

fn unavailable(error: KvError) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, error.to_string())
}

pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(GetBackupSchedule, node, async |node, ()| {
        Ok(read(&node, false).await?.map(|found| found.shown()))
    });
    router.answer(SetBackupSchedule, node, async |node, plan| set(&node, plan, None).await);
    router.answer(RemoveBackupSchedule, node, async |node, ()| {
        let removed = node.system.delete_range(DeleteRangeRequest::key(SCHEDULE)).await;
        Ok(removed.map_err(unavailable)?.deleted > 0)
    });
    router.answer_node(TryTarget, &(), async |(), _, record| Ok(record.open().await.err()));
}

async fn read(node: &Node, serializable: bool) -> Result<Option<Found>, RemoteError> {
    let request = RangeRequest { serializable, ..RangeRequest::prefix(PREFIX) };
    let found = node.system.range(request).await.map_err(unavailable)?.kvs;
    let find = |key: &str| found.iter().find(|it| it.key == key.as_bytes());
    let Some(stored) = find(SCHEDULE) else { return Ok(None) };
    let corrupt = |_| {
        RemoteError::new(RemoteCode::Corrupt, "the schedule of backups cannot be read; set it anew")
    };
    let record: Record = serde_json::from_slice(&stored.value).map_err(corrupt)?;
    let owner = find(OWNER).map(|it| serde_json::from_slice::<Owner>(&it.value)).transpose();
    let owner =
        owner.map_err(corrupt)?.filter(|it| it.since == record.since).map(|it| it.principal);
    let running_on = find(RUNNING).and_then(|it| serde_json::from_slice(&it.value).ok());
    Ok(Some(Found { record, revision: stored.mod_revision, running_on, owner }))
}

/// Sets the schedule, which makes backups for as long as its owner is an administrator.
pub(crate) async fn set(
    node: &Node,
    plan: BackupPlan,
    owner: Option<Principal>,
) -> Result<(), RemoteError> {
    upgrade::require(node, "a schedule of backups").await?;
    if plan.interval < INTERVAL_MIN {
        return Err(RemoteError::new(RemoteCode::Invalid, "backups are at least a second apart"));
    }
    let target = plan.target.to_string();
    let unusable = |id: NodeId, why: &dyn std::fmt::Display| {
        RemoteError::new(RemoteCode::Invalid, format!("node {id} cannot use {target}: {why}"))
    };
    let key = key(&plan).map_err(|why| unusable(node.id, &why))?;
    let opened = tokio::time::timeout(TRY_TIMEOUT, async {
        let repository = Repository::open_or_make(&plan.target, key.as_ref()).await?;
        repository.check_owner(node.cluster).await.map(|()| repository)
    });
    let opened = opened.await.map_err(|_| unusable(node.id, &"it does not answer"))?;
    let repository = opened.map_err(|error| unusable(node.id, &error))?.id().map(Into::into);
    let before = read(node, false).await.ok().flatten().map(|found| found.record);
    let last_success =
        before.filter(|it| it.repository == repository).and_then(|it| it.last_success);
    let record = Record { plan, repository, since: now(), last_success, last_failure: None };

    let others: Vec<_> =
        node.registry.get().members().map(|it| it.id).filter(|id| *id != node.id).collect();
    let tries = others.iter().map(|id| node.peers.ask::<TryTarget>(*id, &record, TRY_TIMEOUT));
    for (id, tried) in others.iter().zip(join_all(tries).await) {
        match tried {
            Ok(Some(why)) => {
                return Err(unusable(*id, &format!("{why} (every node needs the same target)")));
            }
            Err(CallError::Remote(error)) => return Err(error),
            // One that is down must not keep a cluster from being backed up.
            Ok(None) | Err(_) => {}
        }
    }
    let owner = owner.map(|principal| {
        let owner = serde_json::to_vec(&Owner { since: record.since, principal });
        PutRequest::new(OWNER, owner.expect("it has only text and numbers"))
    });
    let success = owner.into_iter().chain([record.put()]).map(Operation::Put).collect();
    node.system
        .txn(TxnRequest { success, ..TxnRequest::default() })
        .await
        .map(drop)
        .map_err(unavailable)
}

/// Keeps up with the schedule, and makes its backups while this node leads. Never ends.
pub(crate) async fn follow(node: &Node) {
    let look = async {
        loop {
            if let Ok(found) = read(node, true).await {
                let shown = found.map(|found| found.shown());
                *node.backups.0.lock() = shown;
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    };
    tokio::join!(look, run::when_due(node));
}
