//! A node's metrics. Each file collects those of one subject, from that subject's status alone. A
//! [`Part`] collects its own.
//!
//! A name ends in its unit; only counters end in `_total`. Released names, types and labels never
//! change. `docs/metrics.md` lists them all, and a test keeps that list true.

mod delays;
mod disks;
mod file_check;
mod files;
mod identity;
mod imports;
mod journals;
mod kv;
mod log;
mod mounts;
mod node;
mod packing;
mod placement;
mod redundancy;
mod replica;
mod s3;
mod services;
#[cfg(test)]
mod tests;
mod transport;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_admin::doctor::Disk;
use onefold_admin::{
    AllServiceDetails, ImportProgress, KeyspaceUsage, Ownerless, PlacementStatus, ServiceReport,
    SlowPart,
};
use onefold_files::repairs::PatrolMetrics;
use onefold_files::storage::Redundancy;
use onefold_files::{DiskInfo, FilesDurations, FilesMetrics, JournalMetrics, MountMetrics};
use onefold_kv::RelayStatus;
use onefold_log::LogStatus;
use onefold_membership::placement::{LocalNode, Placement};
use onefold_metrics::{Scope, Scrape, process};
use onefold_oidc::IdentityMetrics;
use onefold_part::Part;
use onefold_replica::{GroupStatus, HostMetrics};
use onefold_s3::Traffic;
use onefold_services::ServicesNode;
use onefold_transport::TransportStatus;
use onefold_types::{ClusterTime, DurationCounts, GroupId, NodeId};

use crate::details::Details;
use crate::imports::Imports;
use crate::machine::{CertificateExpiry, clock_ms, disk_of};
use crate::slow::SlowWatch;
use crate::space::{DataDirSpace, Space};
use crate::status::LocalStatus;

/// What a node's metrics are read from.
pub struct Metrics {
    /// Its storage, groups and systems.
    pub local: Arc<LocalStatus>,
    /// Whether the cluster was forced, and what has no owner.
    pub details: Arc<Details>,
    /// Whether its data directory is full.
    pub space: Arc<Space>,
    /// What is slow on it.
    pub slow: Arc<SlowWatch>,
    /// What the controller sees.
    pub placement: Arc<Placement>,
    /// When its certificates expire.
    pub certificate_expiry: CertificateExpiry,
    /// Its S3 requests.
    pub s3: Arc<Traffic>,
    /// What imports have told it.
    pub imports: Arc<Imports>,
    /// The parts that collect metrics of their own.
    pub parts: Vec<Arc<dyn Part>>,
    /// Its clients of identity providers.
    pub providers: Arc<onefold_oidc::Clients>,
    /// Its peer port.
    pub inbound: Arc<TransportStatus>,
}

impl Metrics {
    /// The `onefold_` metrics, for the etcd port, which adds those of the process itself.
    pub fn render(&self) -> String {
        self.scrape().encode()
    }

    /// The `onefold_` and `process_` metrics, for the HTTP port and the support bundle.
    pub fn render_with_process(&self) -> String {
        let mut scrape = self.scrape();
        process::collect(&mut scrape.root());
        scrape.encode()
    }

    fn scrape(&self) -> Scrape {
        collect(&self.read(), &|scope| {
            for part in &self.parts {
                part.collect_metrics(scope);
            }
        })
    }

    fn read(&self) -> Reading {
        let LocalStatus { member, started, files, services, storage, .. } = &*self.local;
        Reading {
            node: member.id,
            uptime_s: started.elapsed().as_secs(),
            memory_bytes: self.local.memory_bytes,
            certificate_expiry_s: (self.certificate_expiry)(),
            clock_s: clock_ms() / 1000,
            cluster_time: Some(member.routes.files.replica())
                .filter(|root| root.is_leader())
                .and_then(|root| root.time()),
            disk: disk_of(storage.data_dir.path()),
            space: self.space.own(),
            log: storage.log.status(),
            table_bytes: storage.table.size_bytes(),
            host: member.host.metrics(),
            groups: member.host.status(),
            names: self.local.keyspace_names(),
            keyspaces: self.local.keyspace_usage(),
            subscriptions: self.local.stores.subscription_statuses(),
            files: files.metrics(),
            chunk_disks: self.local.disks.list(),
            slow: self.slow.slow_parts(),
            probes: self.slow.probe_latencies(),
            is_rebalancing_paused: files.is_rebalancing_paused(),
            redundancy: files.cached_redundancy(),
            patrol: files.patrol_metrics(),
            degraded_reads: files.degraded_reads(),
            journals: files.journal_metrics(),
            direct_read_bytes: files.direct_read_bytes(),
            packed: files.packed(),
            file_check: files.check_summary(),
            mounts: files.mount_metrics(),
            file_durations: files.durations(),
            s3: Arc::clone(&self.s3),
            imports: self.imports.list(Instant::now()),
            identity: self.providers.metrics(),
            services: services.as_ref().map(ServicesNode::running).unwrap_or_default(),
            service_details: services.as_ref().map(ServicesNode::own_details).unwrap_or_default(),
            service_durations: services
                .as_ref()
                .map(ServicesNode::request_durations)
                .unwrap_or_default(),
            compilations: services.as_ref().map_or(0, ServicesNode::compilations_total),
            is_forced: self.details.forced().is_some(),
            ownerless: self.details.ownerless(),
            placement: self.placement.last_round.lock().as_ref().map(|round| round.status.clone()),
            inbound: Some(Arc::clone(&self.inbound)),
            outbound: member.peers.status(),
        }
    }
}

/// The status of every subject, read for one scrape.
struct Reading {
    node: NodeId,
    uptime_s: u64,
    memory_bytes: u64,
    certificate_expiry_s: Option<u64>,
    clock_s: u64,
    /// On the leader of the files.
    cluster_time: Option<ClusterTime>,
    disk: Option<Disk>,
    space: DataDirSpace,
    log: LogStatus,
    table_bytes: u64,
    host: HostMetrics,
    groups: Vec<GroupStatus>,
    /// The names of the keyspaces, by their groups.
    names: BTreeMap<GroupId, String>,
    /// The usage of the keyspaces on this node, the cluster's own included.
    keyspaces: Vec<KeyspaceUsage>,
    /// To the keyspaces elsewhere that are watched through this node.
    subscriptions: Vec<(GroupId, RelayStatus)>,
    files: FilesMetrics,
    chunk_disks: Vec<DiskInfo>,
    slow: Vec<SlowPart>,
    /// The latency of each disk, by its path.
    probes: Vec<(String, Duration)>,
    is_rebalancing_paused: bool,
    /// On the leader of the files.
    redundancy: Option<Redundancy>,
    patrol: Option<PatrolMetrics>,
    degraded_reads: u64,
    journals: JournalMetrics,
    direct_read_bytes: u64,
    packed: onefold_files::Totals,
    file_check: Option<onefold_files::check::CheckSummary>,
    mounts: MountMetrics,
    file_durations: FilesDurations,
    s3: Arc<Traffic>,
    imports: Vec<ImportProgress>,
    identity: IdentityMetrics,
    /// The services that this node is the primary of.
    services: Vec<(String, ServiceReport)>,
    service_details: AllServiceDetails,
    /// The services whose port is open on this node.
    service_durations: Vec<(String, DurationCounts)>,
    compilations: u64,
    /// Whether the cluster came from `--force-new-cluster`.
    is_forced: bool,
    ownerless: Ownerless,
    /// Only on the node that runs the controller.
    placement: Option<Arc<PlacementStatus>>,
    /// Connections that other processes opened; none before the peer port is served.
    inbound: Option<Arc<TransportStatus>>,
    /// Connections that this process opened.
    outbound: Arc<TransportStatus>,
}

fn collect(reading: &Reading, collect_parts: &dyn Fn(&mut Scope)) -> Scrape {
    let mut scrape = Scrape::default();
    let mut root = scrape.root();
    let mut onefold = root.prefixed("onefold");
    let scope = &mut onefold.labelled(&[("node", &reading.node)]);

    node::collect(scope, reading.uptime_s, reading.clock_s, reading.certificate_expiry_s);
    if let Some(time) = reading.cluster_time {
        node::collect_time(scope, time);
    }
    node::collect_memory(scope, reading.memory_bytes);
    node::collect_disk(scope, reading.disk, reading.table_bytes);
    node::collect_space(scope, &reading.space);
    node::collect_cluster(scope, reading.is_forced, &reading.ownerless);
    if let Some(status) = &reading.placement {
        placement::collect(scope, status);
    }
    log::collect(scope, &reading.log);
    if let Some(inbound) = &reading.inbound {
        transport::collect(scope, inbound, "inbound");
    }
    transport::collect(scope, &reading.outbound, "outbound");
    replica::collect(scope, &reading.host, &reading.groups, &reading.names);
    kv::collect(scope, &reading.keyspaces, &reading.names);
    kv::collect_subscriptions(scope, &reading.subscriptions, &reading.names);
    files::collect(scope, &reading.files, &reading.file_durations);
    redundancy::collect(scope, reading.redundancy.as_ref(), reading.degraded_reads);
    journals::collect(scope, reading.journals);
    files::collect_direct_reads(scope, reading.direct_read_bytes);
    packing::collect(scope, reading.packed);
    file_check::collect(scope, reading.file_check.as_ref());
    redundancy::collect_patrol(scope, reading.patrol);
    mounts::collect(scope, &reading.mounts);
    disks::collect(scope, &reading.chunk_disks);
    delays::collect(scope, &reading.slow, &reading.probes, reading.is_rebalancing_paused);
    s3::collect(scope, &reading.s3);
    imports::collect(scope, &reading.imports);
    identity::collect(scope, &reading.identity);
    services::collect(scope, &reading.services, reading.compilations);
    services::collect_programs(scope, &reading.service_details);
    services::collect_requests(scope, &reading.service_durations);
    collect_parts(scope);
    scrape
}
