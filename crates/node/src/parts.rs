//! Gives each part of a serving node what it needs. No part sees [`Parts`].

use std::sync::Arc;

use futures::future::BoxFuture;
use onefold_accounts::Accounts;
use onefold_backup::scheduler::Scheduler;
use onefold_disaster::{Fence, Reviver, RollbackDetector};
use onefold_etcd::{Capacity, Options as EtcdOptions};
use onefold_image::server::ImageServer;
use onefold_keyring::NodeKeyring;
use onefold_keyspaces::{EtcdFrontend, NodeStatistics};
use onefold_membership::Membership;
use onefold_membership::distances::Distances;
use onefold_membership::joining::{Joined, announce};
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
use onefold_part::{AuditRules, Part};
use onefold_s3::Traffic;
use onefold_security::{AccessControl, Security};
use onefold_services::ServicesNode;
use onefold_standby::StandbyServer;
use onefold_transport::{Router, TransportStatus};
use onefold_webhooks::{Targets, Webhooks};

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
    pub(crate) standby: Arc<StandbyServer>,
    pub(crate) reviver: Arc<Reviver>,
    pub(crate) webhooks: Arc<Targets>,
    pub(crate) monitoring: MonitoringParts,
    pub(crate) all: PartList,
}

/// The parts of recovery that other parts ask.
struct RecoveryParts {
    backups: Arc<Scheduler>,
    standby: Arc<StandbyServer>,
    fence: Arc<Fence>,
    reviver: Arc<Reviver>,
    rollbacks: Arc<RollbackDetector>,
}

pub(crate) struct MonitoringParts {
    pub(crate) local: Arc<LocalStatus>,
    pub(crate) details: Arc<Details>,
    pub(crate) reporter: Arc<Reporter>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) sampler: Arc<Sampler>,
}

/// Every [`Part`] of the node. Being here gives it its calls, audit, workers, metrics and findings.
#[derive(Default)]
pub(crate) struct PartList(pub(crate) Vec<Arc<dyn Part>>);

impl PartList {
    fn add<P: Part>(&mut self, part: P) -> Arc<P> {
        self.share(Arc::new(part))
    }

    fn share<P: Part>(&mut self, part: Arc<P>) -> Arc<P> {
        self.0.push(part.clone());
        part
    }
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
        let Process { config, open_files, security, .. } = process;
        let mut all = PartList::default();
        all.share(member.clone());
        let registry_sync = all.add(RegistrySync::new(
            member.clone(),
            joined.identity.clone(),
            joined.responder.clone(),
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
        let distances = all.add(Distances::new(member.clone(), inbound.clone()));
        let placement = all.add(Placement {
            distances,
            member: member.clone(),
            addresses: Default::default(),
            local: local.clone(),
            last_round: Default::default(),
        });
        let recovery = recovery(security, &placement, &systems, fence, &registry_sync, &mut all);
        let access = all.share(security::access_control(config, security, &member, &systems).await);
        let sampler = Arc::new(Sampler {
            local: local.clone(),
            etcd: Capacity::new(open_files.etcd).with_request_bytes(config.memory.etcd_requests),
            s3: Arc::new(Traffic::new(config.access_log.clone())),
            inbound,
            history: Default::default(),
        });

        let webhooks = all.add(Webhooks::new(member.clone(), local.files.clone())).targets();
        let keyring = all.add(NodeKeyring::new(member.clone(), config.vault.clone()));
        local.files.set_keyring(keyring);

        // Last, since it asks the parts before it.
        let monitoring = monitoring(process, sampler, &placement, &access, &recovery, &mut all);
        let etcd = Arc::new(etcd_frontend(process, &placement, &monitoring));
        Self {
            member,
            joined,
            registry_sync,
            placement,
            systems,
            etcd,
            access,
            standby: recovery.standby,
            reviver: recovery.reviver,
            webhooks,
            monitoring,
            all,
        }
    }

    /// All that the peer port answers.
    pub(crate) fn router(&self, Process { config, open_files, security, .. }: &Process) -> Router {
        let Self { member, joined, systems, monitoring, .. } = self;
        let mut router = Router::default();
        let mut audit_rules = AuditRules::default();
        for part in &self.all.0 {
            part.clone().register(&mut router);
            part.plan_audit(&mut audit_rules);
        }
        router.set_interceptor(self.access.for_peer_port(audit_rules));

        onefold_kv::register(&systems.stores, &member.peers, &mut router);
        systems.files.register(&mut router);
        systems.mapreduce.register(&mut router);
        if let Some(services) = &systems.services {
            services.register(&mut router);
            service_calls::register(services, &mut router);
        }

        joined.responder.register(&mut router);
        announce::register(&member.peers, &joined.responder, &mut router);
        member.level.register(self.standby.clone(), &mut router);

        onefold_import::server::register(systems.files.files(), self.access.for_s3(), &mut router);

        status::register(&monitoring.local, &mut router);
        onefold_monitoring::disks::register(&monitoring.local, &mut router);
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
    all: &mut PartList,
) -> RecoveryParts {
    let member = &placement.member;
    let Systems { kv, stores, files, services, .. } = systems;
    all.add(ImageServer::new(placement.clone(), stores.clone(), files.files()));
    let authorizer = security.authorizer(&member.system, kv, files);
    let security = security.clone();
    let backups = Scheduler::new(
        member.clone(),
        authorizer,
        Box::new(move |request, error| security.audit(request, error)),
    );
    let standby = StandbyServer::new(member.clone(), Box::new(AllServices(services.clone())));
    let reviver = all.add(Reviver { member: member.clone(), sync: sync.clone() });
    let rollbacks = RollbackDetector {
        member: member.clone(),
        files: files.files(),
        disks: files.disks().clone(),
    };
    RecoveryParts {
        rollbacks: all.add(rollbacks),
        backups: all.add(backups),
        standby: all.add(standby),
        fence: all.share(fence),
        reviver,
    }
}

fn monitoring(
    Process { config, security, .. }: &Process,
    sampler: Arc<Sampler>,
    placement: &Arc<Placement>,
    access: &Arc<AccessControl>,
    RecoveryParts { backups, standby, fence, rollbacks, .. }: &RecoveryParts,
    all: &mut PartList,
) -> MonitoringParts {
    let local = sampler.local.clone();
    let ports = security.ports.clone();
    let has_logins = ports.peer.is_some();
    let certificate_expiry: CertificateExpiry = Arc::new(move || ports.expiry());
    let details = all.add(Details::new(local.clone(), fence.clone(), backups.clone(), has_logins));
    let doctor = all.add(Doctor {
        local: local.clone(),
        backups: backups.clone(),
        standby: standby.clone(),
        certificate_expiry: certificate_expiry.clone(),
        certificate_lifetime: config.security.certificate_lifetime,
        disk: Default::default(),
    });
    let meters = sampler.s3.accounts.clone();
    let accounts =
        all.add(Accounts::new(local.member.clone(), local.files.clone(), meters, access.for_s3()));
    let space = all.add(Space::new(local.clone()));
    let slow = all.add(SlowWatch::new(local.clone()));
    let buckets = all.add(Buckets::new(local.member.clone(), sampler.s3.clone()));
    let parts = all.0.clone();
    let reporter = all.add(Reporter {
        local: local.clone(),
        placement: placement.clone(),
        details: details.clone(),
        doctor,
        s3: sampler.s3.clone(),
        space: space.clone(),
        slow: slow.clone(),
        buckets,
        accounts,
        access: access.clone(),
        imports: Default::default(),
        parts: parts.clone(),
        rollbacks: rollbacks.clone(),
        recent: Default::default(),
    });
    let metrics = Arc::new(Metrics {
        local: local.clone(),
        space,
        slow,
        details: details.clone(),
        placement: placement.clone(),
        certificate_expiry,
        s3: sampler.s3.clone(),
        parts,
        imports: reporter.imports.clone(),
        providers: security.providers.clone(),
        inbound: sampler.inbound.clone(),
    });
    MonitoringParts { local, details, reporter, metrics, sampler }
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

/// The services, as a switch between sites or the bound on a lag halts them.
struct AllServices(Option<ServicesNode>);

impl onefold_standby::Services for AllServices {
    fn halt(&self, halts: bool) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            match &self.0 {
                Some(services) => services.halt(halts).await,
                None => Ok(()),
            }
        })
    }

    fn fence(&self, is_fenced: bool) {
        if let Some(services) = &self.0 {
            services.fence(is_fenced);
        }
    }
}
