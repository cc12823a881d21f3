//! Gathering what `onefold doctor` and the console judge. It needs no majority, and writes nothing.

use std::sync::Arc;
use std::time::Duration;

use onefold_admin::doctor::{
    Certificate, Examined, Facts, GetBriefFacts, GetClusterTime, GetFacts, GetHealth, Health,
};
use onefold_admin::{LEVEL, StatusScope};
use onefold_backup::scheduler::Scheduler;
use onefold_membership::STATUS_TIMEOUT;
use onefold_membership::fan_out::ask_each;
use onefold_membership::placement::{LocalNode, Placement, nodes};
use onefold_node_core::placement::World;
use onefold_standby::StandbyServer;
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::NodeId;

use crate::machine::{self, CertificateExpiry, DiskHistory, clock_ms};
use crate::status::{LocalStatus, cluster_status};

/// What the facts are gathered from.
pub struct Doctor {
    /// This node.
    pub local: Arc<LocalStatus>,
    /// The other nodes.
    pub placement: Arc<Placement>,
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
    /// Enters the methods into the node's router.
    pub fn register(self: &Arc<Self>, router: &mut Router) {
        router.answer(GetClusterTime, self, async |doctor, ()| {
            let time = doctor.local.member.routes.files.time();
            Ok(tokio::time::timeout(STATUS_TIMEOUT, time).await.ok().flatten())
        });
        router.answer(GetHealth, self, async |doctor, ()| health(&doctor).await);
        router
            .answer(GetFacts, self, async |doctor, ()| Ok(facts(&doctor, StatusScope::Full).await));
        router.answer(GetBriefFacts, self, async |doctor, ()| {
            Ok(facts(&doctor, StatusScope::Problems).await)
        });
    }

    /// Samples the disk every minute. Never ends.
    pub async fn sample_disk(&self) {
        machine::sample(&self.disk, &self.local.storage).await;
    }
}

/// All that the nodes report within a few seconds.
pub(crate) async fn facts(doctor: &Doctor, scope: StatusScope) -> Facts {
    let (local, member) = (&doctor.local, &doctor.local.member);
    let known = member.registry.get();
    let members = known.members().map(|record| record.id).collect();
    let examinations = ask_each(members, STATUS_TIMEOUT, |id, left| examine(doctor, id, left));
    let services = async {
        match &local.services {
            Some(services) => services.list().await,
            None => Vec::new(),
        }
    };
    let level = tokio::time::timeout(STATUS_TIMEOUT, member.level.current(true));
    let files =
        async { tokio::join!(local.files.check_open(), local.files.buckets_being_restored()) };
    let files = tokio::time::timeout(STATUS_TIMEOUT, files);
    let (status, health, services, level, files) = tokio::join!(
        cluster_status(local, &doctor.placement, scope),
        examinations,
        services,
        level,
        files
    );
    let statuses = status.nodes.iter().filter_map(|it| Some((it.node, it.status.clone()?)));
    let world = World::new(
        (*known).clone(),
        &member.catalog.get(),
        &member.assignments.get(),
        &statuses.collect(),
        Default::default(),
    );
    let (open, being_restored) = files.unwrap_or((Ok(()), Ok(Vec::new())));
    Facts {
        members: nodes::infos(&world),
        health: health.into_iter().filter_map(|(id, examined)| Some((id, examined?))).collect(),
        services,
        backups: doctor.backups.schedule(),
        // Restores, standbys and their bounds close keys and files together.
        refusal: open.err().map(|it| it.to_string()),
        buckets_being_restored: being_restored.unwrap_or_default(),
        standby: doctor.standby.status().and_then(|status| {
            Some((Duration::from_millis(status.following?.lag_ms), status.problem))
        }),
        level: level.ok().and_then(Result::ok),
        ..status.into()
    }
}

async fn examine(doctor: &Doctor, id: NodeId, timeout: Duration) -> Option<Examined> {
    let member = &doctor.local.member;
    let asked_ms = clock_ms();
    let health = match id == member.id {
        true => health(doctor).await.ok()?,
        false => member.peers.ask::<GetHealth>(id, &(), timeout).await.ok()?,
    };
    Some(Examined { health, asked_ms, answered_ms: clock_ms() })
}

async fn health(doctor: &Doctor) -> Result<Health, RemoteError> {
    let (local, member) = (&doctor.local, &doctor.local.member);
    let machine =
        tokio::time::timeout(STATUS_TIMEOUT, machine::read(&doctor.disk, &local.storage)).await;
    let machine = machine.ok().flatten().ok_or_else(|| {
        RemoteError::new(RemoteCode::Unavailable, "the system does not say how the disk is")
    })?;
    let clock_ms = clock_ms();
    let certificate = (doctor.certificate_expiry)().map(|expiry_s| Certificate {
        left_s: expiry_s.saturating_sub(clock_ms / 1000),
        own_lifetime_s: doctor.certificate_lifetime.as_secs(),
    });
    let lives = member.host.lives().borrow().clone();
    let mut keyspaces = local.keyspace_usage();
    let leads = |group| member.host.group(group).is_some_and(|group| group.is_leader());
    keyspaces.retain(|it| leads(it.group));
    let closed = local.stores.all_local().into_iter().filter(|kv| kv.is_closed_here());
    Ok(Health {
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
