//! Looks whether the schedule's target still has a whole backup, so that a loss shows before the next one is due.
//!
//! Every node lists the backups, since each has its own way to the target. Only the system group's leader looks at packs,
//! and notices that a person has removed the backup that the last run complained of.

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onefold_admin::BackupTarget;
use onefold_kv::KvError;
use onefold_records::commit;
use onefold_types::GroupId;
use tokio::time::{Instant, sleep, timeout};

use super::{
    DAMAGED, HELD, POLL_INTERVAL, RUNNING, SCHEDULE, Scheduler, StoredSchedule, TRY_TIMEOUT,
};
use crate::{BackupName, Error, Repository};

/// The pause between two looks at a folder, or at a target that was lost.
const INTERVAL: Duration = Duration::from_secs(5);

/// The pause between two looks at a store, which may charge for each.
const STORE_INTERVAL: Duration = Duration::from_secs(600);

/// After a look at the packs, the leader rests so many times as long as that took.
const REST_FACTOR: u32 = 200;

/// Never ends.
pub(super) async fn run(scheduler: &Scheduler) {
    let since = || scheduler.latest.lock().as_ref().map(|found| found.record.since);
    loop {
        let watched = since();
        let is_set_anew = async {
            while since() == watched {
                sleep(POLL_INTERVAL).await;
            }
        };
        // A target that hangs must not keep its successor from being watched.
        tokio::select! {
            () = watch(scheduler) => {}
            () = is_set_anew => scheduler.is_target_lost.store(false, Ordering::Relaxed),
        }
    }
}

/// Looks at the target again and again.
async fn watch(scheduler: &Scheduler) {
    let mut listing_due = Instant::now();
    let mut packs_due = Instant::now();
    let mut examined = None;
    loop {
        sleep(INTERVAL).await;
        let record = scheduler.latest.lock().as_ref().map(|found| found.record.clone());
        let Some(record) = record.filter(|record| record.last_success.is_some()) else {
            scheduler.is_target_lost.store(false, Ordering::Relaxed);
            continue;
        };
        let was_damaged = scheduler.latest.lock().as_ref().is_some_and(|found| found.is_damaged);
        let is_leader = scheduler.member.group(GroupId::SYSTEM).is_leader();
        let awaits_successor = was_damaged && is_leader;
        if Instant::now() < listing_due && !awaits_successor {
            continue;
        }
        let listing = list_patiently(scheduler, &record).await;
        scheduler.is_target_lost.store(listing.is_none(), Ordering::Relaxed);
        let Some(Listing { repository, names, newest: name }) = listing else { continue };
        if is_leader && let Err(error) = end_released_hold(scheduler, &names).await {
            tracing::debug!("`onefold doctor` learns later that a held backup is gone: {error}");
        }
        if matches!(record.plan.target, BackupTarget::S3(_)) {
            listing_due = Instant::now() + STORE_INTERVAL;
        }

        let began = Instant::now();
        let is_due = began >= packs_due || (awaits_successor && examined != Some(name));
        if !is_leader || !is_due {
            continue;
        }
        let verdict = is_damaged(&repository, name).await;
        packs_due = listing_due.max(began + began.elapsed() * REST_FACTOR);
        examined = Some(name);
        if let Ok(is_damaged) = verdict
            && is_damaged != was_damaged
            && let Err(error) = record_damage(scheduler, is_damaged).await
        {
            tracing::warn!("`onefold doctor` does not learn how backup {name} is: {error}");
        }
    }
}

/// A target that has backups.
struct Listing {
    repository: Repository,
    names: Vec<BackupName>,
    newest: BackupName,
}

/// A target that does not answer counts as lost meanwhile. Further attempts would each leave a thread waiting.
async fn list_patiently(scheduler: &Scheduler, record: &StoredSchedule) -> Option<Listing> {
    let mut listing = pin!(list(record));
    if let Ok(listed) = timeout(TRY_TIMEOUT, &mut listing).await {
        return listed;
    }
    scheduler.is_target_lost.store(true, Ordering::Relaxed);
    listing.await
}

async fn list(record: &StoredSchedule) -> Option<Listing> {
    let repository = record.open().await.ok()?;
    let names = repository.backup_names().await.ok()?;
    let newest = *names.iter().max()?;
    Some(Listing { repository, names, newest })
}

/// Clears the last run's error if that only asked for the removal of a backup which `names` lacks.
async fn end_released_hold(scheduler: &Scheduler, names: &[BackupName]) -> Result<(), KvError> {
    let (record, revision) = match &*scheduler.latest.lock() {
        Some(found) if found.held.is_some_and(|held| !names.contains(&held)) => {
            (found.record.clone(), found.revision)
        }
        _ => return Ok(()),
    };
    let cleared = StoredSchedule { last_failure: None, ..record };
    // A run gives up when the schedule changes.
    let is_resting = vec![SCHEDULE.is_at(revision), RUNNING.is_absent()];
    let writes = vec![SCHEDULE.put(&cleared), HELD.delete()];
    commit(&scheduler.member.system, is_resting, writes).await.map(drop)
}

async fn is_damaged(repository: &Repository, name: BackupName) -> Result<bool, Error> {
    let is_damaged = match repository.head_or_spare(name).await {
        Err(error) if error.is_damage() => true,
        head => repository.is_damaged(&head?).await?,
    };
    // A backup that was pruned meanwhile has rightly lost its packs.
    Ok(is_damaged && repository.backup_names().await?.contains(&name))
}

async fn record_damage(scheduler: &Scheduler, is_damaged: bool) -> Result<(), KvError> {
    let system = &scheduler.member.system;
    if is_damaged {
        DAMAGED.set(system, &String::new()).await?;
    } else {
        DAMAGED.remove(system).await?;
    }
    Ok(())
}
