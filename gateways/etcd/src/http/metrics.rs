//! The metrics under etcd's names, followed by the node's own.
//!
//! Names, types and labels are etcd's, also where they break Prometheus' conventions. What etcd
//! counts and this store does not have is left out.

use std::path::Path;

use onefold_metrics::{Scope, Scrape, process};
use tonic::Code;

use crate::gateway::Gateway;
use crate::metrics::{CODES, Check, MethodCounters, Metrics, Probe};
use crate::{PeerView, StatusView, version};

/// The response to `GET /metrics`.
pub(crate) fn render(gateway: &Gateway) -> String {
    let (cluster, metrics) = (&gateway.cluster, &gateway.metrics);
    let status = cluster.status();
    let mut scrape = Scrape::default();
    let root = &mut scrape.root();
    collect_server(&mut root.prefixed("etcd"), gateway, &status);
    collect_health(&mut root.prefixed("etcd_server"), metrics);
    collect_disk(&mut root.prefixed("etcd_disk"), &status);
    collect_mvcc(&mut root.prefixed("etcd_mvcc"), &status, metrics);
    collect_debugging(&mut root.prefixed("etcd_debugging_mvcc"), gateway, &status);
    collect_clients(root, metrics);
    for peer in cluster.peers() {
        collect_peer(&mut root.prefixed("etcd_network"), cluster.member_id(), &peer);
    }
    for method in metrics.calls.methods() {
        collect_method(&mut root.prefixed("grpc_server"), method);
    }
    process::collect(root);
    scrape.encode() + &cluster.own_metrics()
}

fn collect_server(etcd: &mut Scope, gateway: &Gateway, status: &StatusView) {
    let help = "The version that all members support.";
    etcd.labelled(&[("cluster_version", &version::CLUSTER)]).gauge("cluster_version", help, true);

    let mut scope = etcd.prefixed("server");
    let (member, leader) = (gateway.cluster.member_id(), gateway.cluster.leader());
    scope.labelled(&[("server_id", &hex(member))]).gauge("id", "This member's ID.", true);
    let help = "The etcd version whose API this is.";
    scope.labelled(&[("server_version", &version::SERVER)]).gauge("version", help, true);

    let is_learner = gateway.cluster.members().iter().any(|it| it.id == member && it.is_learner);
    scope.gauge("has_leader", "1 while this member knows a leader.", leader.is_some());
    scope.gauge("is_leader", "1 while this member is the leader.", leader == Some(member));
    scope.gauge("is_learner", "1 while this member is a learner.", is_learner);
    let help = "Leader changes that this member has seen.";
    scope.counter("leader_changes_seen_total", help, status.leader_changes);

    let help = "The last index that this member knows to be committed.";
    scope.gauge("proposals_committed_total", help, status.raft_index);
    let help = "The last index that this member has applied.";
    scope.gauge("proposals_applied_total", help, status.applied);
    scope.gauge("proposals_pending", "Proposals queued in this member.", status.proposals_pending);
    let help = "Proposals that this member refused, or whose outcome it does not know.";
    scope.counter("proposals_failed_total", help, status.proposals_failed);

    // Dashboards and alerts divide by the quota, so it must not be 0.
    let quota_bytes = match status.db_size_quota {
        0 => status.db_size + free_bytes(&gateway.options.scratch_dir),
        quota => quota,
    };
    let help = "The store's quota; without one, its size plus the free space of the disk.";
    scope.gauge("quota_backend_bytes", help, quota_bytes);
}

/// The free space of a directory's file system; 0 if it is not known.
fn free_bytes(directory: &Path) -> u64 {
    let disk = rustix::fs::statvfs(directory);
    disk.map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

fn collect_health(scope: &mut Scope, metrics: &Metrics) {
    let [failures, successes] = metrics.health();
    scope.counter("health_success", "Requests to /health that succeeded.", successes);
    scope.counter("health_failures", "Requests to /health that failed.", failures);
    for probe in Probe::ALL {
        for check in Check::ALL {
            let outcomes = ["error", "success"].into_iter().zip(metrics.checks(probe, check));
            for (status, count) in outcomes.filter(|(_, count)| *count > 0) {
                let (name, probe) = (check.name(), probe.name());
                let help = "Checks of /livez and /readyz, by outcome.";
                let mut scope =
                    scope.labelled(&[("name", &name), ("status", &status), ("type", &probe)]);
                scope.counter("healthchecks_total", help, count);
            }
        }
    }
}

fn collect_disk(scope: &mut Scope, status: &StatusView) {
    let help = "Latency of fsyncs of the write-ahead log.";
    scope.histogram("wal_fsync_duration_seconds", help, &status.fsync_durations);
    let help = "Latency of atomic writes to the table.";
    scope.histogram("backend_commit_duration_seconds", help, &status.commit_durations);
}

fn collect_mvcc(scope: &mut Scope, status: &StatusView, metrics: &Metrics) {
    let answered = |method: &str| metrics.calls.answered(&format!("/etcdserverpb.KV/{method}"));
    let ranges = answered("Range") + answered("RangeStream");
    scope.table(&[
        ("db_total_size_in_bytes", "Size of the store.", status.db_size),
        (
            "db_total_size_in_use_in_bytes",
            "Size of the store that is in use.",
            status.db_size_in_use,
        ),
        ("put_total", "Puts that this member has applied.", status.puts),
        ("delete_total", "Deletions of keys that this member has applied.", status.deletions),
        ("range_total", "Ranges that this member has answered.", ranges),
        ("txn_total", "Transactions that this member has answered.", answered("Txn")),
    ]);
}

fn collect_debugging(scope: &mut Scope, gateway: &Gateway, status: &StatusView) {
    let help = "The older name of etcd_mvcc_db_total_size_in_bytes.";
    scope.gauge("db_total_size_in_bytes", help, status.db_size);
    scope.gauge("keys_total", "Keys that exist.", status.keys);
    let help = "The newest revision that this member has applied.";
    scope.gauge("current_revision", help, status.revision);
    scope.gauge("compact_revision", "The oldest readable revision.", status.compacted);
    scope.gauge("watch_stream_total", "Open watch streams.", gateway.metrics.watch_streams.get());
    scope.gauge("watcher_total", "Open watches on all streams.", gateway.admission.watches_open());
}

fn collect_clients(root: &mut Scope, metrics: &Metrics) {
    root.prefixed("etcd_network_client_grpc").table(&[
        ("received_bytes_total", "Bytes read from clients.", metrics.received_bytes.get()),
        ("sent_bytes_total", "Bytes written to clients.", metrics.sent_bytes.get()),
    ]);
    let help = "Connections closed because the node was at its connection limit.";
    root.counter("onefold_etcd_connections_refused_total", help, metrics.refused_connections.get());
}

fn collect_peer(scope: &mut Scope, member: u64, peer: &PeerView) {
    let (local, remote) = (hex(member), hex(peer.id));
    let help = "1 while there is a connection to the member.";
    let mut link = scope.labelled(&[("Local", &local), ("Remote", &remote)]);
    link.gauge("active_peers", help, peer.is_connected);

    let mut from = scope.labelled(&[("From", &remote)]);
    from.counter("peer_received_bytes_total", "Bytes received from a member.", peer.received_bytes);

    let mut to = scope.labelled(&[("To", &remote)]);
    to.counter("peer_sent_bytes_total", "Bytes sent to a member.", peer.sent_bytes);
    let help = "Messages to a member that could not be sent.";
    to.counter("peer_sent_failures_total", help, peer.send_failures);
    let help = "Round-trip time of pings to a member.";
    to.histogram("peer_round_trip_time_seconds", help, &peer.round_trips);
}

fn collect_method(scope: &mut Scope, counters: &MethodCounters) {
    let MethodCounters { method, service, kind, started, .. } = counters;
    let labels: [(_, &dyn std::fmt::Display); 3] =
        [("grpc_method", method), ("grpc_service", service), ("grpc_type", kind)];
    for code in (0..CODES as i32).map(Code::from_i32) {
        let count = counters.handled(code);
        if count > 0 || code == Code::Ok {
            let mut scope = scope.labelled(&[("grpc_code", &code_name(code))]);
            scope.labelled(&labels).counter("handled_total", "Calls that ended, by code.", count);
        }
    }
    let mut scope = scope.labelled(&labels);
    scope.counter("started_total", "Calls that began.", started.get());
    if let Some(durations) = counters.durations().filter(|_| started.get() > 0) {
        scope.histogram("handling_seconds", "Latency of unary calls.", &durations);
    }
}

/// A member's ID as etcd writes it.
fn hex(member: u64) -> String {
    format!("{member:x}")
}

/// The name of a code in Go, which the dashboards know.
fn code_name(code: Code) -> String {
    match code {
        Code::Ok => "OK".to_owned(),
        Code::Cancelled => "Canceled".to_owned(),
        other => format!("{other:?}"),
    }
}
