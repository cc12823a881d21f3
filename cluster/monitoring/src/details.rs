//! The details of `onefold status`: background workers, a forced cluster, and work without an owner.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{ForcedCluster, Ownerless, group_name};
use onefold_backup::scheduler::Scheduler;
use onefold_disaster::Fence;
use onefold_part::{Part, Workers};
use onefold_worker::{Worker, WorkerStatus};
use parking_lot::Mutex;

use crate::status::LocalStatus;
use crate::time_limit::time_limit;

/// How often the owners of services are read for the metrics.
const OWNERS_INTERVAL: Duration = Duration::from_secs(30);

/// What the details are read from.
pub struct Details {
    local: Arc<LocalStatus>,
    fence: Arc<Fence>,
    backups: Arc<Scheduler>,
    /// On a plain cluster nothing has an owner.
    has_logins: bool,
    ownerless_services: Mutex<Vec<String>>,
    /// All but those of keyspaces, which come and go.
    workers: Mutex<Vec<Worker>>,
}

impl Details {
    /// Without workers yet. `has_logins` says whether the cluster authenticates its users.
    pub fn new(
        local: Arc<LocalStatus>,
        fence: Arc<Fence>,
        backups: Arc<Scheduler>,
        has_logins: bool,
    ) -> Self {
        let (ownerless_services, workers) = Default::default();
        Self { local, fence, backups, has_logins, ownerless_services, workers }
    }

    /// Shows a worker from now on.
    pub fn add_worker(&self, worker: Worker) {
        self.workers.lock().push(worker);
    }

    /// Keeps the services without an owner current. Never ends.
    pub async fn watch_owners(&self, worker: &Worker) {
        worker.run_every(OWNERS_INTERVAL, || self.read_owners()).await;
    }

    pub(crate) fn forced(&self) -> Option<ForcedCluster> {
        self.fence.forced()
    }

    pub(crate) fn ownerless(&self) -> Ownerless {
        let mut ownerless = Ownerless::default();
        ownerless.services = self.ownerless_services.lock().clone();
        ownerless.backup_schedule = self.backups.is_ownerless();
        ownerless
    }

    /// As [`Self::ownerless`], read anew. Without a majority, the owners that were read last count.
    pub(crate) async fn read_ownerless(&self) -> Ownerless {
        let _ = tokio::time::timeout(time_limit(&self.local.member), self.read_owners()).await;
        self.ownerless()
    }

    async fn read_owners(&self) -> Result<(), onefold_kv::KvError> {
        if let Some(services) = self.local.services.as_ref().filter(|_| self.has_logins) {
            let ownerless =
                services.owners().await?.into_iter().filter(|(_, owner)| owner.is_none());
            *self.ownerless_services.lock() = ownerless.map(|(name, _)| name).collect();
        }
        Ok(())
    }

    /// This node's workers by name. Those that every keyspace has are merged, so that the list stays short.
    pub(crate) fn workers(&self) -> Vec<WorkerStatus> {
        let mut all: Vec<_> = self.workers.lock().iter().map(Worker::status).collect();
        let catalog = self.local.member.catalog.get();
        for kv in self.local.stores.all_local() {
            for mut status in kv.workers().iter().map(Worker::status) {
                if let Some(error) = &mut status.last_error {
                    let name = catalog
                        .of_group(kv.group())
                        .map_or_else(|| group_name(kv.group()), |it| it.name.clone());
                    error.message = format!("{name}: {}", error.message);
                }
                all.push(status);
            }
        }
        let mut by_name = BTreeMap::<String, WorkerStatus>::new();
        for status in all {
            let merged = match by_name.remove(&status.name) {
                Some(other) => other.merge(status),
                None => status,
            };
            by_name.insert(merged.name.clone(), merged);
        }
        by_name.into_values().collect()
    }
}

impl Part for Details {
    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers
            .add("owner-check", &self, async |details, worker| details.watch_owners(&worker).await);
    }
}
