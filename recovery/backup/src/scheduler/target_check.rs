//! Looks whether the schedule's target still has backups, so that its loss shows before the next one is due.

use std::sync::atomic::Ordering;
use std::time::Duration;

use onefold_admin::BackupTarget;
use tokio::time::{Instant, sleep};

use super::{Record, Scheduler};

/// The pause between two looks at a folder, or at a target that was lost.
const INTERVAL: Duration = Duration::from_secs(5);

/// The pause between two looks at a store, which may charge for each.
const STORE_INTERVAL: Duration = Duration::from_secs(600);

/// Never ends.
pub(super) async fn run(scheduler: &Scheduler) {
    let mut due = Instant::now();
    loop {
        sleep(INTERVAL).await;
        let record = scheduler.latest.lock().as_ref().map(|found| found.record.clone());
        let Some(record) = record.filter(|record| record.last_success.is_some()) else {
            scheduler.is_target_lost.store(false, Ordering::Relaxed);
            continue;
        };
        if Instant::now() < due {
            continue;
        }
        let is_lost = !has_backups(&record).await;
        scheduler.is_target_lost.store(is_lost, Ordering::Relaxed);
        if !is_lost && matches!(record.plan.target, BackupTarget::S3(_)) {
            due = Instant::now() + STORE_INTERVAL;
        }
    }
}

async fn has_backups(record: &Record) -> bool {
    let Ok(repository) = record.open().await else { return false };
    repository.backup_names().await.is_ok_and(|names| !names.is_empty())
}
