//! What only `onefold doctor` and the console judge: this node's machine, and whether the cluster takes writes. It
//! needs no majority, and writes nothing.

use std::sync::Arc;
use std::time::Duration;

use onefold_admin::LEVEL;
use onefold_admin::doctor::{Certificate, Health};
use onefold_backup::scheduler::Scheduler;
use onefold_membership::STATUS_TIMEOUT;
use onefold_membership::placement::LocalNode;
use onefold_part::{Part, Workers};
use onefold_standby::StandbyServer;
use onefold_types::ClusterTime;
use onefold_worker::Worker;
use tokio::time::timeout;

use crate::machine::{self, CertificateExpiry, DiskHistory, clock_ms};
use crate::status::LocalStatus;
use crate::time_limit::time_limit;

/// What the part `health` of a report is read from.
pub struct Doctor {
    /// This node.
    pub local: Arc<LocalStatus>,
    /// The schedule of backups.
    pub backups: Arc<Scheduler>,
    /// The replication from or to another site.
    pub standby: Arc<StandbyServer>,
    /// When this node's certificates expire.
    pub certificate_expiry: CertificateExpiry,
    /// For how long those are valid that it makes itself.
    pub certificate_lifetime: Duration,
    /// Its disk over the last hour.
    pub disk: DiskHistory,
}

impl Doctor {
    /// Samples the disk every minute. Never ends.
    pub async fn sample_disk(&self, worker: &Worker) {
        machine::sample(&self.disk, &self.local.storage, worker).await;
    }

    /// The time by which files expire and locks end, if a replica tells it soon.
    pub(crate) async fn cluster_time(&self) -> Option<ClusterTime> {
        timeout(time_limit(&self.local.member), self.local.member.routes.files.time()).await.ok()?
    }

    /// Why the cluster takes no writes. Restores, standbys and their bounds close keys and files together.
    pub(crate) async fn refusal(&self) -> Option<String> {
        let checked =
            timeout(time_limit(&self.local.member), self.local.files.check_open()).await.ok()?;
        Some(checked.err()?.to_string())
    }

    /// How this node's machine is. None if the system does not say soon how the disk is.
    pub(crate) async fn health(&self) -> Option<Health> {
        let local = &self.local;
        let member = &local.member;
        let reading = machine::read(&self.disk, &local.storage);
        let machine = timeout(STATUS_TIMEOUT, reading).await.ok()??;
        let clock_ms = clock_ms();
        let certificate = (self.certificate_expiry)().map(|expiry_s| Certificate {
            left_s: expiry_s.saturating_sub(clock_ms / 1000),
            own_lifetime_s: self.certificate_lifetime.as_secs(),
        });
        let lives = member.host.lives().borrow().clone();
        let mut keyspaces = local.keyspace_usage();
        let leads = |group| member.host.group(group).is_some_and(|group| group.is_leader());
        keyspaces.retain(|usage| leads(usage.group));
        let closed = local.stores.all_local().into_iter().filter(|kv| kv.is_closed_here());
        Some(Health {
            clock_ms,
            level: LEVEL,
            machine,
            certificate,
            unheard: lives.into_iter().filter(|(_, life)| life.is_down).map(|(id, _)| id).collect(),
            replicas_damaged: local.files.metrics().replicas_damaged,
            keyspaces,
            keyspaces_closed: closed.map(|kv| kv.group()).filter(|group| leads(*group)).collect(),
        })
    }
}

impl Part for Doctor {
    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers
            .add("disk-sampler", &self, async |doctor, worker| doctor.sample_disk(&worker).await);
    }
}
