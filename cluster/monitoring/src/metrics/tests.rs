//! The metrics of a node on which every one exists.

use std::collections::BTreeSet;

use onefold_accounts::AccountMetrics;
use onefold_replica::{GroupMetrics, MemberProgress, ProgressMode, Role};
use onefold_types::{GroupId, LogIndex, Term};
use onefold_webhooks::WebhookMetrics;

use super::*;

fn usage(group: GroupId) -> KeyspaceUsage {
    KeyspaceUsage {
        group,
        keys: 12,
        revision: 30,
        compacted: 20,
        live_bytes: 100,
        history_bytes: 50,
        quota_bytes: 1000,
        is_full: false,
        watchers: 3,
        leases: 2,
    }
}

fn accounts_with_all_limits() -> AccountMetrics {
    let anna = onefold_s3::Account::named("anna").unwrap();
    let mut limits = onefold_admin::AccountLimits::default();
    for limit in onefold_admin::AccountLimit::ALL {
        limits.set(*limit, Some(1));
    }
    AccountMetrics {
        counts: vec![(anna.clone(), Default::default())],
        limits: vec![(anna.clone(), limits)],
        stored: vec![(anna, Default::default())],
    }
}

/// The page of a node whose parts have every number too.
fn render(reading: &Reading) -> String {
    let webhooks = WebhookMetrics { deliveries: vec![Default::default()], ..Default::default() };
    let standby = serde_json::from_value(serde_json::json!({
            "cluster": 1, "now": 9, "is_halted": false, "standbys": [{ "cluster": 3, "holds": 8 }],
            "following": {
                "primary": 2, "addresses": [], "phase": "following", "lag_ms": 1, "interval_ms": 1, "lag_max_ms": 3
            },
        }))
        .expect("a status");
    let mut link = onefold_admin::ZoneLink::default();
    link.round_trip_us = Some(1);
    let mut zone = onefold_admin::ZoneReport::default();
    zone.links.insert("east".to_owned(), link);
    let collect_parts = |scope: &mut Scope| {
        onefold_membership::distances::collect(scope, &zone);
        onefold_accounts::metrics::collect(scope, &accounts_with_all_limits());
        onefold_webhooks::metrics::collect(scope, &webhooks);
        onefold_keyring::metrics::collect(scope, &Default::default());
        onefold_backup::metrics::collect(scope, &Default::default(), reading.node);
        onefold_image::metrics::collect(scope, 0);
        onefold_standby::metrics::collect(scope, &standby);
    };
    collect(reading, &collect_parts).encode()
}

/// A node on which every number exists.
fn reading() -> Reading {
    let progress = MemberProgress {
        mode: ProgressMode::Replicate,
        matched: LogIndex(7),
        lag: 2,
        in_flight_messages: 0,
        in_flight_bytes: 0,
        is_active: true,
    };
    let status = |group, role| GroupStatus {
        group,
        node: NodeId(1),
        role,
        term: Term(3),
        leader: Some(NodeId(1)),
        commit: LogIndex(9),
        applied: LogIndex(8),
        last: LogIndex(9),
        voters: [1, 2, 3].map(NodeId).into(),
        outgoing: BTreeSet::new(),
        learners: BTreeSet::new(),
        joining: BTreeSet::new(),
        is_quiet: false,
        is_state_lost: false,
        is_removed: false,
        progress: (role == Role::Leader).then(|| [(NodeId(2), progress)].into()),
    };
    let groups = vec![
        status(GroupId::KV, Role::Leader),
        status(GroupId(77), Role::Follower),
        status(GroupId(78), Role::Follower),
    ];
    let applied = GroupMetrics { applied_index: 8, ..GroupMetrics::default() };
    let host = HostMetrics {
        groups: groups.iter().map(|status| (status.group, applied)).collect(),
        ..HostMetrics::default()
    };
    let mut ownerless = Ownerless::default();
    let mut service_details = AllServiceDetails::default();
    service_details.services.entry("bank".to_owned()).or_default().program =
        Some(Default::default());
    (ownerless.services, ownerless.backup_schedule) = (vec!["bank".to_owned()], true);
    Reading {
        node: NodeId(1),
        memory_bytes: 4 << 30,
        certificate_expiry_s: Some(1),
        uptime_s: 5,
        clock_s: 6,
        cluster_time: Some(onefold_types::Timestamp(6000).into()),
        disk: Some(Disk { size_bytes: 8, free_bytes: 7 }),
        space: DataDirSpace::default(),
        log: LogStatus { bytes: 4096, is_poisoned: true, ..LogStatus::default() },
        table_bytes: 2,
        patrol: Some(PatrolMetrics::default()),
        redundancy: serde_json::from_value(serde_json::json!({
            "tolerance": { "disks": 2, "nodes": 2, "racks": 0, "zones": 0 },
            "classes": [{ "storage": "auto", "code": "2+2", "target": "4+2", "bytes": 1 }],
            "unavailable_chunks": 0,
            "problems": [],
        }))
        .unwrap(),
        degraded_reads: 0,
        journals: Default::default(),
        direct_read_bytes: 0,
        packed: Default::default(),
        file_check: Some(Default::default()),
        mounts: Default::default(),
        chunk_disks: vec![DiskInfo::default()],
        slow: Vec::new(),
        probes: vec![Default::default()],
        is_rebalancing_paused: false,
        host,
        groups,
        names: [(GroupId(78), "team-a".to_owned())].into(),
        keyspaces: [GroupId::KV, GroupId(77), GroupId(78)].map(usage).into(),
        subscriptions: vec![(GroupId(78), RelayStatus { watches: 9, ..RelayStatus::default() })],
        files: FilesMetrics { chunks_short: 4, ..FilesMetrics::default() },
        services: vec![("bank".to_owned(), ServiceReport::default())],
        file_durations: FilesDurations::default(),
        s3: Arc::default(),
        imports: Vec::new(),
        identity: IdentityMetrics {
            providers: vec![("corp".to_owned(), true)],
            ..Default::default()
        },
        service_details,
        service_durations: vec![("bank".to_owned(), DurationCounts::default())],
        compilations: 1,
        placement: Some(Arc::default()),
        is_forced: true,
        ownerless,
        inbound: Some(Arc::default()),
        outbound: Arc::default(),
    }
}

#[test]
fn samples_name_node_group_direction_and_kind() {
    let page = render(&reading());
    for line in [
        "onefold_raft_is_leader{node=\"1\",group=\"kv\"} 1",
        "onefold_raft_is_leader{node=\"1\",group=\"group 77\"} 0",
        "onefold_raft_is_leader{node=\"1\",group=\"team-a\"} 0",
        "onefold_raft_applied_index{node=\"1\",group=\"kv\"} 8",
        "onefold_raft_member_lag_entries{node=\"1\",group=\"kv\",member=\"2\"} 2",
        "onefold_kv_keys{node=\"1\",keyspace=\"default\"} 12",
        "onefold_kv_watchers{node=\"1\",keyspace=\"team-a\"} 3",
        "onefold_kv_subscription_watchers{node=\"1\",keyspace=\"team-a\"} 9",
        "onefold_files_chunks_short{node=\"1\"} 4",
        "onefold_log_size_bytes{node=\"1\"} 4096",
        "onefold_cluster_forced{node=\"1\"} 1",
        "onefold_cluster_ownerless{node=\"1\"} 2",
        "onefold_log_failed{node=\"1\"} 1",
        "onefold_transport_calls_in_flight{node=\"1\",direction=\"outbound\"} 0",
        "onefold_transport_frames_malformed_total\
         {node=\"1\",direction=\"inbound\",kind=\"header_checksum\"} 0",
        "onefold_transport_handshakes_refused_total\
         {node=\"1\",direction=\"inbound\",kind=\"removed_node\"} 0",
    ] {
        assert!(page.lines().any(|found| found == line), "{line} is not in\n{page}");
    }
}

#[test]
fn the_name_of_a_service_is_escaped() {
    let services = vec![("a\"b\\c\n".to_owned(), ServiceReport::default())];
    let page = render(&Reading { services, ..reading() });
    let line = r#"onefold_service_events{node="1",service="a\"b\\c\n"} 0"#;
    assert!(page.lines().any(|found| found == line), "{page}");
}

#[test]
fn the_name_of_an_account_is_not_shown() {
    let page = render(&reading());
    assert!(page.contains("onefold_account_quota_bytes{") && !page.contains("anna"), "{page}");
}

/// Name, type and help of each family.
fn families(page: &str) -> Vec<(&str, &str, &str)> {
    let comments = |start: &'static str| {
        page.lines().filter_map(move |line| line.strip_prefix(start)?.split_once(' '))
    };
    let families = comments("# TYPE ").zip(comments("# HELP "));
    families.map(|((name, kind), (_, help))| (name, kind, help)).collect()
}

#[test]
fn names_follow_the_conventions_of_prometheus() {
    let page = render(&reading());
    let families = families(&page);
    assert!(families.len() > 60, "{} families", families.len());
    for (name, kind, help) in families {
        assert!(name.starts_with("onefold_") && help.ends_with('.'), "{name}: {help}");
        assert_eq!(kind == "counter", name.ends_with("_total"), "{name} is a {kind}");
        assert!(kind != "histogram" || name.ends_with("_duration_seconds"), "{name}");
    }
}

#[test]
fn the_document_lists_every_metric_as_the_page_shows_it() {
    let page = render(&reading());
    let row = |(name, kind, help)| format!("| `{name}` | {kind} | {help} |");
    let expected = BTreeSet::from_iter(families(&page).into_iter().map(row));
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/metrics.md");
    let document = std::fs::read_to_string(path).expect("the document exists");
    // The etcd port has a page of its own.
    let is_listed =
        |line: &&str| line.starts_with("| `onefold_") && !line.starts_with("| `onefold_etcd_");
    let found = BTreeSet::from_iter(document.lines().filter(is_listed).map(str::to_owned));
    let differing = Vec::from_iter(found.symmetric_difference(&expected));
    assert!(differing.is_empty(), "only the page or only docs/metrics.md has: {differing:#?}");
}

#[test]
fn only_imports_that_run_are_counted() {
    let mut reading = reading();
    for (has_ended, age_ms) in [(false, 0), (false, 0), (true, 0), (false, 600_000)] {
        let mut import = ImportProgress::default();
        import.copied = 5;
        import.has_ended = has_ended;
        import.age_ms = age_ms;
        reading.imports.push(import);
    }
    let text = render(&reading);
    assert!(text.contains("onefold_imports_running{node=\"1\"} 2\n"), "{text}");
    assert!(text.contains("onefold_imports_copied_versions{node=\"1\"} 10\n"), "{text}");
}
