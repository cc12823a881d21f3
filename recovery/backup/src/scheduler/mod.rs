//! Scheduled backups. The schedule is one record in the system group; the node that leads that group starts
//! a backup when one is due (`run`), and all nodes store its file data (`packers`).

mod packers;
mod run;
mod target_check;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::{BackupName, Error, Repository, coverage, metrics, next_run};
use futures::future::join_all;
use onefold_admin::doctor::{Check, Finding, Severity};
use onefold_admin::{
    BackupCoverage, BackupFailure, BackupList, BackupPlan, BackupSchedule, BackupSuccess,
    BackupTarget, GetBackupSchedule, ListBackups, ListedBackup, RemoveBackupSchedule,
    SetBackupSchedule,
};
use onefold_authz::{Authorizer, Principal, Request};
use onefold_cipher::Key;
use onefold_kv::{Kv, KvError, RangeRequest};
use onefold_membership::Membership;
use onefold_metrics::Scope;
use onefold_part::{AuditRules, Part, Workers, audit};
use onefold_records::Consistency::{self, Linearizable, Serializable};
use onefold_records::commit;
use onefold_records::{Record, schema};
use onefold_transport::{CallError, RemoteCode, RemoteError, Router, methods};
use onefold_types::tagged::Tagged;
use onefold_types::{ClusterTime, Feature, NodeId, Revision, Timestamp};
use onefold_worker::{Priority, Worker};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use self::packers::LocalPacker;

const SCHEDULE: Record<StoredSchedule> = schema::BACKUP_SCHEDULE.of();
const OWNER: Record<Owner> = schema::BACKUP_OWNER.of();
const RUNNING: Record<u64> = schema::BACKUP_RUNNING.of();
const DAMAGED: Record<String> = schema::BACKUP_DAMAGED.of();
const HELD: Record<String> = schema::BACKUP_HELD.of();

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// How long a node may try a target before a schedule is set.
const TRY_TIMEOUT: Duration = Duration::from_secs(30);
/// Older backups are only counted. Each of these is one read of the target.
const BACKUPS_LISTED_MAX: usize = 30;

methods! {
    /// Has a node open the target of a schedule; answers why it cannot.
    443 TryTarget "backup.try_target" StoredSchedule => Option<String>, Peer on Cluster;
}

/// What is stored, as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct StoredSchedule {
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
    record: StoredSchedule,
    /// Of the record's last change.
    revision: Revision,
    running_on: Option<NodeId>,
    /// None if it was set on a plain cluster, or by an earlier release.
    owner: Option<Principal>,
    is_damaged: bool,
    /// The backup whose removal ends the last run's error.
    held: Option<BackupName>,
}

/// Writes to the audit log how a run ended that the authorizer had allowed.
pub type Audit = Box<dyn Fn(Request<'_>, Option<&str>) + Send + Sync>;

/// A node's part in scheduled backups.
pub struct Scheduler {
    member: Arc<Membership>,
    /// None on a plain cluster, which authenticates nobody.
    authorizer: Option<Arc<dyn Authorizer>>,
    audit: Audit,
    /// As this node's replica had it last.
    latest: Mutex<Option<Found>>,
    /// Whether this node last found no backup where the schedule has made one.
    is_target_lost: AtomicBool,
    packer: Arc<LocalPacker>,
}

impl Scheduler {
    /// A scheduler that does nothing until its worker runs.
    pub fn new(
        member: Arc<Membership>,
        authorizer: Option<Arc<dyn Authorizer>>,
        audit: Audit,
    ) -> Self {
        let packer = Arc::new(LocalPacker::new(member.clone()));
        Self {
            member,
            authorizer,
            audit,
            latest: Mutex::default(),
            is_target_lost: false.into(),
            packer,
        }
    }

    /// The schedule as this node saw it last.
    pub fn schedule(&self) -> Option<BackupSchedule> {
        self.latest.lock().as_ref().map(|found| found.schedule(now(&self.member)))
    }

    /// What the last backup protects, and what will end the schedule.
    ///
    /// # Errors
    /// When no replica of the system group answers.
    pub async fn coverage(&self) -> Result<BackupCoverage, KvError> {
        let mut coverage = coverage::read(&self.member.system).await?;
        if let Some(found) = &*self.latest.lock() {
            coverage.is_damaged = found.is_damaged && found.record.last_success.is_some();
            coverage.has_temporary_key = matches!(&found.record.plan.target, BackupTarget::S3(s3) if s3.session_token.is_some());
        }
        Ok(coverage)
    }

    /// Whether a cluster with logins has a schedule that runs without any user's rights being checked.
    pub fn is_ownerless(&self) -> bool {
        self.authorizer.is_some()
            && self.latest.lock().as_ref().is_some_and(|it| it.owner.is_none())
    }

    /// The user with whose rights the schedule runs.
    pub fn owner(&self) -> Option<Principal> {
        self.latest.lock().as_ref()?.owner.clone()
    }

    /// Keeps up with the schedule, and makes its backups while this node leads. Never ends.
    async fn run(&self, worker: &Worker) {
        let poll = async {
            loop {
                if let Ok(found) = read(&self.member, Serializable).await {
                    let runs =
                        |it: &Option<Found>| it.as_ref().is_some_and(|it| it.running_on.is_some());
                    let mut latest = self.latest.lock();
                    if runs(&latest) && !runs(&found) {
                        self.packer.clear();
                    }
                    *latest = found;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::join!(poll, run::when_due(self, worker), target_check::run(self));
    }
}

impl Part for Scheduler {
    fn register(self: Arc<Self>, router: &mut Router) {
        let member = &self.member;
        router.answer(GetBackupSchedule, member, async |member, ()| {
            Ok(read(&member, Linearizable).await?.map(|found| found.schedule(now(&member))))
        });
        router
            .answer(SetBackupSchedule, member, async |member, plan| set(&member, plan, None).await);
        router.answer(RemoveBackupSchedule, member, async |member, ()| {
            SCHEDULE.remove(&member.system).await.map_err(unavailable)
        });
        router.answer(ListBackups, member, async |member, ()| {
            let Some(found) = read(&member, Linearizable).await? else {
                return Ok(Tagged::new(&BackupList::default()));
            };
            let listed = tokio::time::timeout(TRY_TIMEOUT, found.record.list()).await;
            let list =
                listed.unwrap_or_else(|_| Err("it does not answer".into())).map_err(|why| {
                    let reason = format!("cannot list {}: {why}", found.record.plan.target);
                    RemoteError::new(RemoteCode::Unavailable, reason)
                })?;
            Ok(Tagged::new(&list))
        });
        router.answer_node(TryTarget, &(), async |(), _, record| Ok(record.open().await.err()));
        self.packer.register(router);
    }

    fn plan_audit(&self, rules: &mut AuditRules) {
        audit! { rules,
            SetBackupSchedule(plan) => plan.target.to_string(),
            RemoveBackupSchedule(()) => (),
        }
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add_with(
            Priority::Background,
            "backup-schedule",
            &self,
            async |scheduler, worker| scheduler.run(&worker).await,
        );
    }

    fn findings(&self) -> Vec<Finding> {
        if !self.is_target_lost.load(Ordering::Relaxed) {
            return Vec::new();
        }
        let node = self.member.id;
        let problem = format!(
            "on node {node}, the target of the schedule cannot be read, or has lost its backups"
        );
        let remedy = "`onefold backup list TARGET` there says why; mount it again, or else set the schedule anew";
        vec![Finding::new(Severity::Warning, Check::Backups, problem, remedy)]
    }

    fn collect_metrics(&self, scope: &mut Scope) {
        if let Some(schedule) = self.schedule() {
            metrics::collect(scope, &schedule, self.member.id);
        }
    }
}

impl StoredSchedule {
    /// Never makes a repository: a folder that is not mounted must fail, not fill the node's disk.
    async fn open(&self) -> Result<Repository, String> {
        let repository = Repository::open(&self.plan.target, None, key(&self.plan)?.as_ref()).await;
        let repository = repository.map_err(|error| error.to_string())?;
        // Backups open without their marker, and refuse to go on with those of another cluster.
        if repository.id().is_some_and(|id| Some(id) != self.repository.as_deref()) {
            let reason = "it holds other backups than when the schedule was set, or has got a new marker; if it is \
                          the right place, run `onefold backup schedule set` again";
            return Err(reason.to_owned());
        }
        Ok(repository)
    }

    async fn list(&self) -> Result<BackupList, String> {
        let repository = self.open().await?;
        let names = repository.backup_names().await.map_err(|error| error.to_string())?;
        let newest = Vec::from_iter(names.iter().rev().take(BACKUPS_LISTED_MAX).copied());
        let heads = join_all(newest.iter().map(|name| repository.remaining_head(*name))).await;
        let mut list = BackupList::default();
        list.count = names.len() as u64;
        for (name, head) in newest.into_iter().zip(heads) {
            let mut listed = ListedBackup::default();
            listed.name = name.to_string();
            match head {
                Ok(backup) => {
                    listed.taken = backup.image.taken;
                    listed.files = backup.image.buckets.iter().map(|bucket| bucket.files).sum();
                    listed.bytes = backup.bytes;
                    listed.stored_bytes = backup.stored_bytes;
                }
                // Pruned since the listing.
                Err(Error::NoBackup(_)) => continue,
                Err(error) => listed.problem = Some(error.to_string()),
            }
            list.newest.push(listed);
        }
        Ok(list)
    }
}

impl Found {
    fn schedule(&self, now: Timestamp) -> BackupSchedule {
        let StoredSchedule { plan, since, last_success, last_failure, .. } = self.record.clone();
        // What wrong clocks have dated in the future must not put off the next backup until then.
        let is_past = |time: &Timestamp| time.get() <= now.get() + ClusterTime::TOLERANCE_MS;
        let succeeded = last_success.as_ref().map(|success| success.began).filter(is_past);
        let failed = last_failure.as_ref().map(|failure| failure.at).filter(is_past);
        let first = plan.first.or(Some(since).filter(is_past)).unwrap_or_default();
        BackupSchedule {
            target: plan.target.to_string(),
            encrypted: plan.key.is_some(),
            interval_seconds: plan.interval.as_secs(),
            retention: plan.retention,
            bytes_per_second: plan.bytes_per_second,
            since,
            next: next_run(first, plan.interval, succeeded, failed),
            running_on: self.running_on,
            last_success,
            last_failure,
        }
    }
}

fn key(plan: &BackupPlan) -> Result<Option<Key>, &'static str> {
    plan.key.as_ref().map(|key| Key::parse(key.0.as_bytes()).ok_or("its key is none")).transpose()
}

fn now(member: &Membership) -> Timestamp {
    member.time().latest()
}

fn unavailable(error: KvError) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, error.to_string())
}

async fn read(member: &Membership, consistency: Consistency) -> Result<Option<Found>, RemoteError> {
    let request = consistency.of(RangeRequest::prefix(schema::BACKUP.prefix));
    let records = member.system.range(request).await.map_err(unavailable)?.kvs;
    let Some(stored) = SCHEDULE.among(&records) else { return Ok(None) };
    let corrupt = || {
        RemoteError::new(RemoteCode::Corrupt, "the schedule of backups cannot be read; set it anew")
    };
    let record = stored.value.ok_or_else(corrupt)?;
    let owner = OWNER.among(&records).map(|owner| owner.value.ok_or_else(corrupt)).transpose()?;
    let owner = owner.filter(|owner| owner.since == record.since).map(|owner| owner.principal);
    let running_on = RUNNING.among(&records).and_then(|holder| holder.value).map(NodeId);
    let is_damaged = DAMAGED.among(&records).is_some();
    let held = HELD.among(&records).filter(|held| held.revision == stored.revision);
    let held = held.and_then(|held| held.value?.parse().ok());
    Ok(Some(Found { record, revision: stored.revision, running_on, owner, is_damaged, held }))
}

/// Sets the schedule, which makes backups for as long as its owner is an administrator.
///
/// # Errors
/// When a node that answers cannot use the target, or the system keyspace does not answer.
pub async fn set(
    member: &Membership,
    plan: BackupPlan,
    owner: Option<Principal>,
) -> Result<(), RemoteError> {
    member.level.require(Feature::BackupSchedule, "a schedule of backups").await?;
    if let BackupTarget::S3(s3) = &plan.target
        && (s3.access_key.is_empty() || s3.endpoint.as_ref().is_some_and(|it| it.contains('{')))
        && !member.level.confirm(Feature::BackupRoles).await
    {
        let reason = "older nodes know neither roles nor virtual hosts; when all are upgraded, run `onefold upgrade finish`";
        return Err(RemoteError::new(RemoteCode::Conflict, reason));
    }
    if plan.interval < INTERVAL_MIN {
        return Err(RemoteError::new(RemoteCode::Invalid, "backups are at least a second apart"));
    }
    let target = plan.target.to_string();
    let unusable = |id: NodeId, why: &dyn std::fmt::Display| {
        RemoteError::new(RemoteCode::Invalid, format!("node {id} cannot use {target}: {why}"))
    };
    let key = key(&plan).map_err(|why| unusable(member.id, &why))?;
    let opened = tokio::time::timeout(TRY_TIMEOUT, async {
        let repository = Repository::open_or_make(&plan.target, None, key.as_ref()).await?;
        repository.check_owner(member.cluster).await.map(|()| repository)
    });
    let opened = opened.await.map_err(|_| unusable(member.id, &"it does not answer"))?;
    let repository = opened.map_err(|error| unusable(member.id, &error))?.id().map(Into::into);
    let before = read(member, Linearizable).await.ok().flatten().map(|found| found.record);
    let last_success =
        before.filter(|it| it.repository == repository).and_then(|it| it.last_success);
    let record =
        StoredSchedule { plan, repository, since: now(member), last_success, last_failure: None };

    let others = member.others();
    let tries = others.iter().map(|id| member.peers.ask::<TryTarget>(*id, &record, TRY_TIMEOUT));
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
    let owner = owner.map(|principal| OWNER.put(&Owner { since: record.since, principal }));
    let writes = owner.into_iter().chain([SCHEDULE.put(&record)]).collect();
    commit(&member.system, Vec::new(), writes).await.map(drop).map_err(unavailable)
}
