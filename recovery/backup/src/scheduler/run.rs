//! One run of the schedule. It holds a key with a lease, so that no second one begins beside it, and
//! another node makes the backup when this one dies.

use std::time::Duration;

use crate::{BackupName, CreateOptions, Error, Held, Meter, Repository};
use onefold_admin::{BackupFailure, BackupSchedule, BackupSuccess, Retention};
use onefold_authz::{Action, Agent, Denial, Principal, Request, Resource};
use onefold_image::server::own_cluster;
use onefold_membership::Membership;
use onefold_records::Consistency::{Linearizable, Serializable};
use onefold_records::LeaseLock;
use onefold_records::commit;
use onefold_records::schema;
use onefold_transport::RemoteError;
use onefold_types::{GroupId, Revision};
use onefold_worker::Worker;
use tokio::time::sleep;

use super::packers::Members;
use super::{
    Found, HELD, POLL_INTERVAL, SCHEDULE, Scheduler, StoredSchedule, now, read, unavailable,
};

const LEASE: Duration = Duration::from_secs(10);

/// Why a run has failed, or else the expired backup that waits for a person to give it up.
type Outcome = Result<Option<Held>, String>;

fn is_due(member: &Membership, schedule: &BackupSchedule) -> bool {
    schedule.running_on.is_none() && schedule.next <= now(member)
}

/// Starts each backup that is due while this node leads. Never ends. A run goes on when the leadership moves.
pub(super) async fn when_due(scheduler: &Scheduler, worker: &Worker) {
    let member = &scheduler.member;
    loop {
        sleep(POLL_INTERVAL).await;
        let is_leader = member.host.group(GroupId::SYSTEM).is_some_and(|system| system.is_leader());
        let Some(schedule) = scheduler.schedule().filter(|_| is_leader) else {
            worker.recover();
            continue;
        };
        if !is_due(member, &schedule) {
            // A schedule that was set anew has no failure.
            if schedule.last_failure.is_none() && schedule.running_on.is_none() {
                worker.recover();
            }
        } else if let Err(error) = claim_and_run(scheduler, worker).await {
            worker.fail(&error);
            tracing::warn!("the scheduled backup has to wait: {error}");
            sleep(LEASE).await;
        }
    }
}

async fn claim_and_run(scheduler: &Scheduler, worker: &Worker) -> Result<(), RemoteError> {
    let member = &*scheduler.member;
    let _busy = worker.busy();
    let found = read(member, Linearizable)
        .await?
        .filter(|found| is_due(member, &found.schedule(now(member))));
    let Some(Found { mut record, revision, owner, .. }) = found else { return Ok(()) };
    let unchanged = vec![SCHEDULE.is_at(revision)];
    let holder = member.id.to_string();
    let lock = LeaseLock::try_acquire(
        &member.system,
        schema::BACKUP_RUNNING.key,
        holder,
        LEASE,
        unchanged.clone(),
    );
    let Some(lock) = lock.await.map_err(unavailable)? else { return Ok(()) };
    let ended = tokio::select! {
        held = run(scheduler, &mut record, owner.as_ref(), worker) => Ok(held),
        () = lock.keep_until_lost() => Err("its lease was lost"),
        () = until_changed(member, revision) => Err("the schedule was changed"),
    };
    match ended {
        Ok(held) => {
            let held = held.map_or(HELD.delete(), |name| HELD.put(&name.to_string()));
            let writes = vec![SCHEDULE.put(&record), held];
            commit(&member.system, unchanged, writes).await.map_err(unavailable)?;
        }
        Err(why) => tracing::warn!("the scheduled backup is given up here: {why}"),
    }
    lock.release().await.map_err(unavailable)
}

/// Returns when the schedule is no longer that of `revision`.
async fn until_changed(member: &Membership, revision: Revision) {
    loop {
        sleep(POLL_INTERVAL).await;
        if let Ok(found) = read(member, Serializable).await
            && found.is_none_or(|found| found.revision != revision)
        {
            return;
        }
    }
}

/// Makes one backup, and enters the outcome into the record. Answers the held backup if that is its only error.
async fn run(
    scheduler: &Scheduler,
    record: &mut StoredSchedule,
    owner: Option<&Principal>,
    worker: &Worker,
) -> Option<BackupName> {
    let member = &*scheduler.member;
    let outcome = match owner {
        Some(owner) => back_up_as(scheduler, record, owner).await,
        None => back_up_and_prune(member, record).await,
    };
    let (reason, held) = match outcome {
        Ok(None) => {
            worker.recover();
            return None;
        }
        Ok(Some(held)) => (format!("the backup is made, but {held}"), Some(held.name)),
        Err(reason) => (reason, None),
    };
    worker.fail(&reason);
    tracing::error!("the scheduled backup to {} failed: {reason}", record.plan.target);
    record.last_failure = Some(BackupFailure { at: now(member), node: member.id, reason });
    held
}

/// Begins only if the owner may read the whole cluster, and ends early if the owner loses that right.
async fn back_up_as(
    scheduler: &Scheduler,
    record: &mut StoredSchedule,
    owner: &Principal,
) -> Outcome {
    let member = &*scheduler.member;
    let Some(authorizer) = &scheduler.authorizer else {
        return back_up_and_prune(member, record).await;
    };
    let request = Request {
        principal: owner,
        agent: Agent::BackupSchedule,
        action: Action::Read,
        resource: Resource::Cluster,
    };
    let explain = |denial| match denial {
        Denial::Denied(_) => format!("{denial}; an administrator has to set the schedule again"),
        Denial::Unavailable(_) => denial.to_string(),
    };
    authorizer.authorize(request).await.map_err(explain)?;
    let denied = async {
        loop {
            sleep(POLL_INTERVAL).await;
            if let Err(denial) = authorizer.authorize(request).await {
                return explain(denial);
            }
        }
    };
    let outcome = tokio::select! {
        outcome = back_up_and_prune(member, record) => outcome,
        reason = denied => Err(reason),
    };
    (scheduler.audit)(request, outcome.as_ref().err().map(String::as_str));
    outcome
}

async fn back_up_and_prune(member: &Membership, record: &mut StoredSchedule) -> Outcome {
    let began = now(member);
    let (repository, plan) = (record.open().await?, &record.plan);
    let (cluster, meter) = (own_cluster(member), Meter::new(plan.bytes_per_second));
    let options = CreateOptions { time: Some(began), ..CreateOptions::default() };
    let packers = Members::new(member, record.clone());
    let made = Box::pin(repository.back_up_with(&cluster, options, &meter, Some(&packers))).await;
    let last = record.last_success.as_ref().and_then(|success| success.backup.parse().ok());
    // Else what the attempt left would fill the target for good.
    if matches!(made, Err(Error::Full(_)))
        && let Err(error) = repository.prune_beside(Vec::new(), last).await
    {
        tracing::warn!("what the backup left in the full target stays: {error}");
    }
    let backup = made.map_err(|error| error.to_string())?;
    tracing::info!("backup {} is in {}", backup.name, plan.target);
    record.last_success = Some(BackupSuccess {
        backup: backup.name.to_string(),
        began,
        duration_ms: backup.duration_ms,
        stored_bytes: backup.stored_bytes,
    });
    let mut problems = Vec::new();
    if !backup.missing.is_empty() {
        // Operators see this text, and may not know the names of files.
        let count = backup.missing.count;
        problems.push(format!(
            "it lacks {count} of the files, which the cluster cannot read; `onefold backup verify` names them"
        ));
    }
    let pruned = match plan.retention {
        Some(retention) => prune(member, &repository, retention, backup.name).await,
        None => Ok(None),
    };
    match pruned {
        Ok(held) if problems.is_empty() => return Ok(held),
        Ok(held) => problems.extend(held.as_ref().map(Held::to_string)),
        Err(error) => problems.push(format!("pruning failed: {error}")),
    }
    Err(format!("the backup is made, but {}", problems.join("; and ")))
}

/// Answers an expired backup that waits for a person to give it up.
async fn prune(
    member: &Membership,
    repository: &Repository,
    retention: Retention,
    made: BackupName,
) -> Result<Option<Held>, Error> {
    // A backup under a wrong date would count as a day, week and month of its own, and push out a right one.
    let time = member.time();
    if time.steady != time.clocks {
        tracing::info!("no backups are pruned while the nodes' clocks are in doubt");
        return Ok(None);
    }
    let held = repository.prune_unattended(retention, made).await?;
    Ok(held.into_iter().find(|held| held.is_permanent))
}
