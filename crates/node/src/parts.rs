//! Gives each part of a serving node what it needs. No part sees [`Parts`].

use std::sync::Arc;

use onefold_accounts::Accounts;
use onefold_backup::scheduler::Scheduler;
use onefold_disaster::{Fence, Reviver, RollbackDetector};
use onefold_etcd::{Capacity, Options as EtcdOptions};
use onefold_image::server::ImageServer;
use onefold_keyring::NodeKeyring;
use onefold_keyspaces::{EtcdFrontend, NodeStatistics};
use onefold_membership::Membership;
use onefold_membership::joining::{Joined, admission, announce};
use onefold_membership::placement::Placement;
use onefold_membership::sync::RegistrySync;
use onefold_monitoring::buckets::Buckets;
use onefold_monitoring::details::Details;
use onefold_monitoring::doctor::Doctor;
use onefold_monitoring::history::{self, Sampler};
use onefold_monitoring::machine::CertificateExpiry;
use onefold_monitoring::metrics::Metrics;
use onefold_monitoring::report::Reporter;
use onefold_monitoring::slow::SlowWatch;
use onefold_monitoring::space::Space;
use onefold_monitoring::status::{self, ListenAddresses, LocalStatus};
use onefold_s3::Traffic;
use onefold_security::{AccessControl, Security};
use onefold_standby::StandbyServer;
use onefold_transport::{Router, TransportStatus};
use onefold_webhooks::Webhooks;

use crate::config::NodeConfig;
use crate::open::{Opened, Systems};
use crate::open_files::OpenFiles;
use crate::runtimes::Runtimes;
use crate::{security, service_calls, settings};

/// The parts of a serving node, for starting and stopping them.
pub(crate) struct Parts {
    pub(crate) member: Arc<Membership>,
    pub(crate) joined: Joined,
    pub(crate) registry_sync: Arc<RegistrySync>,
    pub(crate) placement: Arc<Placement>,
    pub(crate) systems: Systems,
    pub(crate) etcd: Arc<EtcdFrontend>,
    pub(crate) access: Arc<AccessControl>,
    pub(crate) recovery: RecoveryParts,
    pub(crate) monitoring: MonitoringParts,
}

pub(crate) struct RecoveryParts {
    pub(crate) images: Arc<ImageServer>,
    pub(crate) backups: Arc<Scheduler>,
    pub(crate) standby: Arc<StandbyServer>,
    pub(crate) fence: Arc<Fence>,
    pub(crate) reviver: Arc<Reviver>,
    pub(crate) rollbacks: Arc<RollbackDetector>,
}

pub(crate) struct MonitoringParts {
    pub(crate) local: Arc<LocalStatus>,
    pub(crate) details: Arc<Details>,
    pub(crate) doctor: Arc<Doctor>,
    pub(crate) space: Arc<Space>,
    pub(crate) slow: Arc<SlowWatch>,
    pub(crate) reporter: Arc<Reporter>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) sampler: Arc<Sampler>,
    pub(crate) accounts: Arc<Accounts>,
    pub(crate) webhooks: Arc<Webhooks>,
    pub(crate) keyring: Arc<NodeKeyring>,
}

/// What a process has before it joins its cluster.
pub(crate) struct Process {
    pub(crate) config: NodeConfig,
    pub(crate) open_files: OpenFiles,
    pub(crate) security: Security,
    pub(crate) runtimes: Runtimes,
}

impl Parts {
    pub(crate) async fn assemble(
        process: &Process,
        joined: Joined,
        Opened { started, member, systems, storage }: Opened,
        fence: Arc<Fence>,
        inbound: Arc<TransportStatus>,
    ) -> Self {
        let Process { config, security, .. } = process;
        let (identity, responder) = (joined.identity.clone(), joined.responder.clone());
        let registry_sync = Arc::new(RegistrySync::new(
            member.clone(),
            identity,
            responder,
            storage.data_dir.clone(),
        ));
        let local = Arc::new(LocalStatus {
            member: member.clone(),
            started,
            memory_bytes: config.memory.total,
            listens: ListenAddresses {
                etcd: config.etcd_listen.clone(),
                s3: config.s3_listen.clone(),
                http: config.http_listen.clone(),
            },
            stores: systems.stores.clone(),
            served: Default::default(),
            files: systems.files.files(),
            disks: systems.files.disks().clone(),
            services: systems.services.clone(),
            storage,
        });
        let placement = Arc::new(Placement {
            member: member.clone(),
            addresses: Default::default(),
            local: local.clone(),
            last_round: Default::default(),
        });
        let recovery = recovery(security, &placement, &systems, fence, &registry_sync);
        let access = security::access_control(config, security, &member, &systems).await;
        let monitoring = monitoring(process, local, &placement, &access, &recovery, inbound);
        let etcd = Arc::new(etcd_frontend(process, &placement, &monitoring));
        Self {
            member,
            joined,
            registry_sync,
            placement,
            systems,
            etcd,
            access,
            recovery,
            monitoring,
        }
    }

    /// All that the peer port answers.
    pub(crate) fn router(&self, Process { config, open_files, security, .. }: &Process) -> Router {
        let Self { member, joined, systems, recovery, monitoring, .. } = self;
        let mut router = Router::default();
        self.access.register(&mut router);

        member.host.register(&mut router);
        member.routes.register(&mut router);
        onefold_kv::register(&systems.stores, &member.peers, &mut router);
        systems.files.register(&mut router);
        systems.mapreduce.register(&mut router);
        if let Some(services) = &systems.services {
            services.register(&mut router);
            service_calls::register(services, &mut router);
        }

        joined.responder.register(&mut router);
        admission::register(member, &mut router);
        announce::register(&member.peers, &joined.responder, &mut router);
        self.registry_sync.register(&mut router);
        self.placement.register(&mut router);
        member.level.register(recovery.standby.clone(), &mut router);

        recovery.images.register(&mut router);
        recovery.backups.register(&mut router);
        recovery.standby.register(&mut router);
        recovery.reviver.register(&mut router);
        recovery.rollbacks.register(&mut router);
        onefold_import::server::register(systems.files.files(), self.access.for_s3(), &mut router);

        status::register(&monitoring.local, &mut router);
        onefold_monitoring::disks::register(&monitoring.local, &mut router);
        monitoring.accounts.register(self.access.for_s3(), &mut router);
        monitoring.webhooks.register(&mut router);
        monitoring.keyring.register(&mut router);
        monitoring.space.register(&mut router);
        monitoring.slow.register(&mut router);
        monitoring.reporter.buckets.register(&mut router);
        monitoring.reporter.register(&mut router);
        onefold_monitoring::compat::register(&monitoring.reporter, &mut router);
        onefold_monitoring::neighbours::register(&monitoring.sampler.s3, &mut router);
        history::register(&monitoring.sampler, &mut router);
        let settings = settings::for_bundle(config, *open_files, security.ports.peer.is_some());
        onefold_monitoring::bundle::register(&monitoring.metrics, settings, &mut router);
        router
    }
}

fn recovery(
    security: &Security,
    placement: &Arc<Placement>,
    systems: &Systems,
    fence: Arc<Fence>,
    sync: &Arc<RegistrySync>,
) -> RecoveryParts {
    let (member, Systems { kv, stores, files, .. }) = (&placement.member, systems);
    let images = ImageServer::new(placement.clone(), stores.clone(), files.files());
    let authorizer = security.authorizer(&member.system, kv, files);
    let security = security.clone();
    let backups = Scheduler::new(
        member.clone(),
        authorizer,
        Box::new(move |request, error| security.audit(request, error)),
    );
    let standby = StandbyServer::new(member.clone());
    let reviver = Arc::new(Reviver { member: member.clone(), sync: sync.clone() });
    let rollbacks = RollbackDetector {
        member: member.clone(),
        files: files.files(),
        disks: files.disks().clone(),
    };
    RecoveryParts {
        reviver,
        rollbacks: rollbacks.into(),
        images: images.into(),
        backups: backups.into(),
        standby: standby.into(),
        fence,
    }
}

fn monitoring(
    Process { config, open_files, security, .. }: &Process,
    local: Arc<LocalStatus>,
    placement: &Arc<Placement>,
    access: &Arc<AccessControl>,
    RecoveryParts { images, backups, standby, fence, rollbacks, .. }: &RecoveryParts,
    inbound: Arc<TransportStatus>,
) -> MonitoringParts {
    let ports = security.ports.clone();
    let has_logins = ports.peer.is_some();
    let certificate_expiry: CertificateExpiry = Arc::new(move || ports.expiry());
    let details = Arc::new(Details::new(local.clone(), fence.clone(), backups.clone(), has_logins));
    let doctor = Arc::new(Doctor {
        local: local.clone(),
        backups: backups.clone(),
        standby: standby.clone(),
        certificate_expiry: certificate_expiry.clone(),
        certificate_lifetime: config.security.certificate_lifetime,
        disk: Default::default(),
    });
    let sampler = Arc::new(Sampler {
        local: local.clone(),
        etcd: Capacity::new(open_files.etcd).with_request_bytes(config.memory.etcd_requests),
        s3: Arc::new(Traffic::new(config.access_log.clone())),
        inbound: inbound.clone(),
        history: Default::default(),
    });
    let meters = sampler.s3.accounts.clone();
    let accounts = Arc::new(Accounts::new(local.member.clone(), local.files.clone(), meters));
    let webhooks = Arc::new(Webhooks::new(local.member.clone(), local.files.clone()));
    let keyring = Arc::new(NodeKeyring::new(local.member.clone(), config.vault.clone()));
    local.files.set_keyring(keyring.clone());
    let space = Arc::new(Space::new(local.clone()));
    let slow = Arc::new(SlowWatch::new(local.clone()));
    let reporter = Arc::new(Reporter {
        local: local.clone(),
        placement: placement.clone(),
        details: details.clone(),
        doctor: doctor.clone(),
        s3: sampler.s3.clone(),
        space: space.clone(),
        slow: slow.clone(),
        buckets: Arc::new(Buckets::new(local.member.clone(), sampler.s3.clone())),
        accounts: accounts.clone(),
        webhooks: webhooks.clone(),
        access: access.clone(),
        imports: Default::default(),
        keyring: keyring.clone(),
        rollbacks: rollbacks.clone(),
        recent: Default::default(),
    });
    let metrics = Arc::new(Metrics {
        local: local.clone(),
        space: space.clone(),
        slow: slow.clone(),
        details: details.clone(),
        placement: placement.clone(),
        backups: backups.clone(),
        images: images.clone(),
        standby: standby.clone(),
        certificate_expiry,
        s3: sampler.s3.clone(),
        accounts: accounts.clone(),
        webhooks: webhooks.clone(),
        keyring: keyring.clone(),
        imports: reporter.imports.clone(),
        providers: security.providers.clone(),
        inbound,
    });
    MonitoringParts {
        local,
        details,
        doctor,
        space,
        slow,
        reporter,
        metrics,
        sampler,
        accounts,
        webhooks,
        keyring,
    }
}

fn etcd_frontend(
    Process { config, security, .. }: &Process,
    placement: &Arc<Placement>,
    MonitoringParts { local, metrics, sampler, .. }: &MonitoringParts,
) -> EtcdFrontend {
    let metrics = metrics.clone();
    let statistics = NodeStatistics {
        log: local.storage.log.clone(),
        table: local.storage.table.clone(),
        inbound: metrics.inbound.clone(),
        has_peer_tls: security.ports.peer.is_some(),
        has_client_tls: security.ports.etcd.is_some(),
        metrics: Box::new(move || metrics.render()),
    };
    let common = EtcdOptions { scratch_dir: config.data_dir.clone(), ..config.etcd.clone() };
    let security = security.clone();
    EtcdFrontend {
        placement: placement.clone(),
        statistics: Arc::new(statistics),
        options: Box::new(move |name| EtcdOptions {
            is_reserved: onefold_node_core::grants::is_reserved(name),
            authorization: security.for_etcd(name),
            ..common.clone()
        }),
        capacity: sampler.etcd.clone(),
        served: local.served.clone(),
        stores: local.stores.clone(),
        reports: Default::default(),
    }
}
