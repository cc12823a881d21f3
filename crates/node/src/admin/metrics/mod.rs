//! A node's metrics. Each file collects those of one subject, from that subject's status alone.
//!
//! A name ends in its unit; only counters end in `_total`. Released names, types and labels never
//! change. `docs/metrics.md` lists them all, and a test keeps that list true.

mod backup;
mod files;
mod kv;
mod log;
mod node;
mod replica;
mod services;
mod standby;
#[cfg(test)]
mod tests;
mod transport;

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_admin::doctor::Disk;
use onefold_admin::{BackupSchedule, KeyspaceUsage, ServiceReport};
use onefold_files::FilesMetrics;
use onefold_log::LogStatus;
use onefold_metrics::{Scrape, process};
use onefold_replica::{GroupStatus, HostMetrics};
use onefold_transport::TransportStatus;
use onefold_types::{GroupId, NodeId};

/// The status of every subject, read for one scrape.
pub(crate) struct Reading {
    pub(crate) node: NodeId,
    pub(crate) uptime_s: u64,
    pub(crate) certificate_expiry_s: Option<u64>,
    pub(crate) clock_s: u64,
    pub(crate) disk: Option<Disk>,
    pub(crate) log: LogStatus,
    pub(crate) table_bytes: u64,
    pub(crate) host: HostMetrics,
    pub(crate) groups: Vec<GroupStatus>,
    /// The names of the keyspaces, by their groups.
    pub(crate) names: BTreeMap<GroupId, String>,
    /// The usage of the keyspaces on this node, the cluster's own included.
    pub(crate) keyspaces: Vec<KeyspaceUsage>,
    pub(crate) files: FilesMetrics,
    /// The services that this node is the primary of.
    pub(crate) services: Vec<(String, ServiceReport)>,
    pub(crate) compilations: u64,
    pub(crate) backups: Option<BackupSchedule>,
    /// The cluster's role as a primary or a standby.
    pub(crate) standby: Option<onefold_standby::api::Status>,
    /// Connections that other processes opened; none before the peer port is served.
    pub(crate) inbound: Option<Arc<TransportStatus>>,
    /// Connections that this process opened.
    pub(crate) outbound: Arc<TransportStatus>,
}

/// The `onefold_` metrics, for the etcd port, which adds those of the process itself.
pub(crate) fn render(reading: &Reading) -> String {
    collect(reading).encode()
}

/// The `onefold_` and `process_` metrics, for the HTTP port and the support bundle.
pub(crate) fn render_with_process(reading: &Reading) -> String {
    let mut scrape = collect(reading);
    process::collect(&mut scrape.root());
    scrape.encode()
}

fn collect(reading: &Reading) -> Scrape {
    let mut scrape = Scrape::default();
    let mut root = scrape.root();
    let mut onefold = root.prefixed("onefold");
    let scope = &mut onefold.labelled(&[("node", &reading.node)]);

    node::collect(scope, reading.uptime_s, reading.clock_s, reading.certificate_expiry_s);
    node::collect_disk(scope, reading.disk, reading.table_bytes);
    log::collect(scope, &reading.log);
    if let Some(inbound) = &reading.inbound {
        transport::collect(scope, inbound, "inbound");
    }
    transport::collect(scope, &reading.outbound, "outbound");
    replica::collect(scope, &reading.host, &reading.groups, &reading.names);
    kv::collect(scope, &reading.keyspaces, &reading.names);
    files::collect(scope, &reading.files);
    services::collect(scope, &reading.services, reading.compilations);
    if let Some(schedule) = &reading.backups {
        backup::collect(scope, schedule, reading.node);
    }
    if let Some(status) = &reading.standby {
        standby::collect(scope, status);
    }
    scrape
}
