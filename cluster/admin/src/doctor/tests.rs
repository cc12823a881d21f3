use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use onefold_files::{DiskInfo, Usage};
use onefold_types::{
    ClusterId, ClusterTime, DurationHistogram, GroupId, Location, LogIndex, NodeId, Term, Timestamp,
};

use super::Severity::{Failure, Note, Warning};
use super::*;
use crate::{
    BackupFailure, BackupSchedule, BackupSuccess, ClusterReport, ClusterStatus, Delays,
    GroupMembers, GroupReport, KeyspaceUsage, NodeInfo, NodeReport, NodeState, NodeStatus, Role,
    Shortage, StandbyLag,
};

const GIB: u64 = 1 << 30;
const HOUR: Duration = Duration::from_secs(3600);
const DAY_S: u64 = 24 * 3600;
const NOW_MS: u64 = 1_800_000_000_000;

fn node_status(node: NodeId, voters: &BTreeSet<NodeId>) -> NodeStatus {
    let group = |group| GroupReport {
        group,
        role: if node == NodeId(1) { Role::Leader } else { Role::Follower },
        term: Term(1),
        leader: Some(NodeId(1)),
        commit: LogIndex(100_000),
        applied: LogIndex(100_000),
        members: GroupMembers { voters: voters.clone(), ..GroupMembers::default() },
        is_state_lost: false,
    };
    NodeStatus {
        node,
        version: "1.0.0".to_owned(),
        uptime_s: 1,
        etcd: String::new(),
        s3: String::new(),
        http: String::new(),
        groups: [GroupId::SYSTEM, GroupId::KV, GroupId::NAMESPACE].map(group).into(),
        client_ports: Vec::new(),
        serving: BTreeSet::new(),
        held: BTreeSet::new(),
        log_bytes: 0,
        log_writing_s: 0,
        table_bytes: 0,
    }
}

fn healthy(count: u64) -> Facts {
    let all: BTreeSet<_> = (1..=count).map(NodeId).collect();
    let report = |&node| NodeReport {
        node,
        address: String::new(),
        status: Some(node_status(node, &all)),
        error: None,
    };
    let member = |&node| NodeInfo {
        node,
        address: String::new(),
        state: NodeState::Active,
        replaces: None,
        location: Location::default(),
        up: true,
        groups: Vec::new(),
        chunks_left: None,
    };
    let machine = Machine {
        disk: Some(Disk { size_bytes: 100 * GIB, free_bytes: 50 * GIB }),
        filled: Some((GIB, HOUR)),
        syncs: Syncs { count: 1000, slow: 9, time: Duration::from_secs(4) },
        open_files: OpenFiles { open: 100, limit: Some(49_152) },
    };
    let certificate = Some(Certificate { left_s: 20 * DAY_S, own_lifetime_s: 30 * DAY_S });
    let health = Health { clock_ms: NOW_MS, level: 2, machine, certificate, ..Health::default() };
    let examined = Examined { health, asked_ms: NOW_MS, answered_ms: NOW_MS };
    Facts {
        members: all.iter().map(member).collect(),
        health: all.iter().map(|node| (*node, examined.clone())).collect(),
        level: Some(2),
        ..Facts::from(ClusterStatus {
            cluster: ClusterId(7),
            answered_by: NodeId(1),
            nodes: all.iter().map(report).collect(),
            files: Some(Usage::default()),
            keyspaces: BTreeMap::new(),
        })
    }
}

fn examined(facts: &mut Facts, node: u64) -> &mut Examined {
    facts.health.get_mut(&NodeId(node)).expect("it answers")
}

fn status(facts: &mut Facts, node: usize) -> &mut NodeStatus {
    facts.status.nodes[node - 1].status.as_mut().expect("it answers")
}

fn stop(facts: &mut Facts, node: usize) {
    facts.status.nodes[node - 1].status = None;
    facts.health.remove(&NodeId(node as u64));
}

/// Exactly these are found, in this order, each with these words in its problem.
#[track_caller]
fn finds(facts: &Facts, expected: &[(Severity, &str)]) {
    let found = judge(facts);
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for (finding, (severity, words)) in found.iter().zip(expected) {
        assert!(finding.severity == *severity && finding.problem.contains(words), "{finding:?}");
    }
}

/// The same for three healthy nodes, of which the second has changed.
#[track_caller]
fn second(change: impl FnOnce(&mut Health), expected: &[(Severity, &str)]) {
    let mut facts = healthy(3);
    change(&mut examined(&mut facts, 2).health);
    finds(&facts, expected);
}

#[test]
fn no_removal_is_advised_by_a_leader_that_has_just_lost_its_majority() {
    let advises =
        |facts: &Facts, words| judge(facts).iter().any(|found| found.remedy.contains(words));
    let mut facts = healthy(3);
    stop(&mut facts, 3);
    assert!(advises(&facts, "node remove"));
    stop(&mut facts, 2);
    assert!(!advises(&facts, "node remove"));
    assert!(advises(&facts, "node revive"));
}

#[test]
fn force_is_advised_only_for_a_removal_that_waits_for_lost_chunks_alone() {
    let advises_force = |state, chunks_left, silent: &[usize]| {
        let mut facts = healthy(5);
        for node in silent {
            stop(&mut facts, *node);
        }
        facts.members[4].state = state;
        let files = facts.status.files.as_mut().expect("they answer");
        files.leaving.insert(NodeId(5), chunks_left);
        files.chunks_unavailable = 2;
        judge(&facts).iter().any(|found| found.remedy.contains("node remove 5 --force"))
    };
    assert!(advises_force(NodeState::Removing, 2, &[5]));
    assert!(!advises_force(NodeState::Removing, 3, &[5]));
    assert!(!advises_force(NodeState::Removing, 2, &[4, 5]));
    assert!(!advises_force(NodeState::Active, 2, &[5]));
}

#[test]
fn lost_chunks_are_a_failure_unless_the_files_have_just_been_checked() {
    let finding = |age_s| {
        let mut facts = healthy(3);
        facts.status.files.as_mut().expect("they answer").chunks_unavailable = 2;
        let mut report = ClusterReport::from(facts);
        report.nodes[0].file_check.get_or_insert_default().age_s = age_s;
        troubles(&report).remove(0)
    };
    assert_eq!(finding(0).severity, Warning);
    assert_eq!(finding(3).severity, Failure);
    assert!(finding(3).problem.ends_with("every file could be read 3 s ago"));
}

#[test]
fn restores_of_parts_are_named_unless_the_whole_cluster_is_closed() {
    let mut facts = healthy(3);
    examined(&mut facts, 1).health.keyspaces_closed.push(GroupId::KV);
    facts.buckets_being_restored.push("half".to_owned());
    finds(
        &facts,
        &[(Warning, "keyspace default takes no writes"), (Warning, "a restore of bucket half")],
    );
    facts.refusal = Some("closed".to_owned());
    finds(&facts, &[(Failure, "closed")]);
}

#[test]
fn the_doctor_judges_all_parts_of_a_report_and_the_status_only_what_does_not_work() {
    let checks = |findings: Vec<Finding>| -> Vec<Check> {
        findings.into_iter().map(|finding| finding.check).collect()
    };
    let mut report = ClusterReport::from(healthy(3));
    report.delays = Some(Delays { is_rebalancing_paused: true, ..Delays::default() });
    report.standby_lags.push(StandbyLag { has_stopped: true, ..StandbyLag::default() });
    let mut disk = DiskInfo::default();
    disk.replicas_damaged = 1;
    report.nodes[0].disks = Some(vec![disk.clone()]);
    assert_eq!(checks(judge_report(&report)), [Check::Disk, Check::Writes, Check::Space]);
    assert_eq!(troubles(&report), []);

    disk.problem = Some("it is gone; mount it".to_owned());
    report.nodes[1].disks = Some(vec![disk]);
    report.full_nodes.insert(NodeId(3), Shortage::Bytes { free: 1, needed: 2 });
    assert_eq!(checks(troubles(&report)), [Check::Disk, Check::Space]);
}

#[test]
fn accounts_that_are_held_back_or_refused_get_one_note_each_for_all_nodes() {
    let port = |node| crate::S3Contention { node: NodeId(node), ..Default::default() };
    let mut ports = vec![port(1), port(2), port(3)];
    ports[0].window = Some(16);
    ports[0].is_for_etcd = true;
    ports[1].window = Some(4);
    ports[1].is_for_accounts = true;
    ports[1].is_for_other_nodes = true;
    ports[1].refusing_pools = vec!["requests".to_owned()];
    ports[2].refusing_pools = vec!["large_uploads".to_owned(), "requests".to_owned()];
    let mut report = ClusterReport::from(healthy(3));
    report.delays = Some(Delays { s3_contention: ports, ..Delays::default() });

    let findings = judge_report(&report);
    assert!(findings.iter().all(|finding| finding.severity == Note));
    assert_eq!(
        Vec::from_iter(findings.iter().map(|finding| finding.problem.as_str())),
        [
            "a busy S3 account is held back at nodes 1, 2, to as few as 4 requests at once, for the \
             sake of quieter accounts and etcd writes, some of them at other nodes",
            "S3 requests got SlowDown at nodes 2, 3 within the last minute, because an account's \
             share was in use: large_uploads, requests",
        ]
    );
    assert_eq!(troubles(&report), []);
}

#[test]
fn released_facts_come_out_of_a_report_as_they_went_in() {
    let mut facts = healthy(3);
    stop(&mut facts, 3);
    facts.status.nodes[2].error = Some("silent".to_owned());
    facts.status.keyspaces.insert(GroupId(16), "team".to_owned());
    examined(&mut facts, 2).answered_ms += 5;
    facts.refusal = Some("closed".to_owned());
    facts.buckets_being_restored.push("half".to_owned());
    facts.standby = Some((HOUR, Some("cut off".to_owned())));
    facts.visitor = Some(Visitor::default());
    let converted = Facts::from(ClusterReport::from(facts.clone()));
    assert_eq!(format!("{converted:?}"), format!("{facts:?}"));
}

#[test]
fn a_lost_node_endangers_three_and_not_five() {
    let (mut three, mut five) = (healthy(3), healthy(5));
    finds(&three, &[]);
    stop(&mut three, 3);
    stop(&mut five, 3);
    let silent = (Failure, "node 3 does not answer");
    finds(&three, &[silent, (Warning, "one more node can stop system and 2 more groups")]);
    finds(&five, &[silent]);
    assert_eq!([&three, &five].map(|it| namespace_tolerance(&it.status)), [Some(0), Some(1)]);
    finds(&healthy(1), &[(Note, "fewer than three voters")]);
    assert!(judge_status(&healthy(1).status).is_empty(), "`onefold status` ends with 0");
}

#[test]
fn a_zone_with_too_many_votes_is_named() {
    let mut facts = healthy(3);
    for (member, zone) in facts.members.iter_mut().zip(["a", "b", "c"]) {
        member.location.zone = zone.to_owned();
    }
    finds(&facts, &[]);
    facts.members[0].location.zone = "c".to_owned();
    finds(&facts, &[(Note, "the loss of zone \"c\" stops system")]);
}

#[test]
fn replicas_that_lag_are_damaged_or_cut_off_are_named() {
    let mut facts = healthy(3);
    status(&mut facts, 2).groups[1].applied = LogIndex(1);
    finds(&facts, &[(Warning, "node 2 is 99999 entries behind in keyspace default")]);
    second(|it| it.replicas_damaged = 2, &[(Warning, "wrong bytes for 2 chunks")]);
    second(|it| it.unheard = [NodeId(3)].into(), &[(Warning, "node 2 hears nothing of node 3")]);
}

#[test]
fn the_wrong_clock_is_named_even_if_it_is_that_of_who_asks() {
    second(|it| it.clock_ms -= 5000, &[(Warning, "node 2 is 5 s behind")]);
    second(|it| it.clock_ms += 20 * 60_000, &[(Failure, "node 2 is 20 min ahead of")]);
    second(|it| it.clock_ms = u64::MAX, &[(Failure, "ahead of")]);
    let mut facts = healthy(3);
    for node in [2, 3] {
        examined(&mut facts, node).health.clock_ms += 9000;
    }
    finds(&facts, &[(Warning, "node 1 is 9 s behind")]);
}

#[test]
fn clocks_that_the_cluster_does_not_trust_are_named() {
    let judged = |facts: &Facts, trusted_ms: u64| {
        let time = ClusterTime::new(Timestamp(trusted_ms), Timestamp(trusted_ms), true);
        let report = ClusterReport { time: Some(time), ..ClusterReport::from(facts.clone()) };
        super::time::judge(&report).map(|finding| (finding.severity, finding.to_string()))
    };
    let mut facts = healthy(2);
    examined(&mut facts, 2).health.clock_ms += 365 * DAY_S * 1000;
    assert_eq!(judged(&facts, NOW_MS), None, "one wrong clock is not the cluster's");
    for (days_ahead, severity, words) in
        [(7, Note, "evenly for 50 min"), (365, Warning, "ahead of"), (-1, Warning, "behind")]
    {
        let trusted_ms = NOW_MS.saturating_add_signed(-days_ahead * 86_400_000);
        let (found, text) = judged(&healthy(3), trusted_ms).expect("they differ");
        assert!(found == severity && text.contains(words), "{text}");
    }
    let mut facts = healthy(3);
    for status in facts.status.nodes.iter_mut().filter_map(|node| node.status.as_mut()) {
        status.uptime_s = DAY_S;
    }
    let (found, _) = judged(&facts, NOW_MS - 7 * DAY_S * 1000).expect("they differ");
    assert_eq!(found, Warning, "no restart explains it");
}

#[test]
fn a_slow_answer_is_no_wrong_clock() {
    let mut facts = healthy(3);
    let late = examined(&mut facts, 2);
    late.health.clock_ms += 1900;
    late.answered_ms += 1900;
    finds(&facts, &[]);
}

#[test]
fn space_is_named_before_it_runs_out() {
    let disk = Some(Disk { size_bytes: 100 * GIB, free_bytes: 9 * GIB });
    let filled = Some((10 * GIB, HOUR));
    second(|it| it.machine.filled = filled, &[(Warning, "is full in 5 h at this rate")]);
    second(
        |it| (it.machine.disk, it.machine.filled) = (disk, Some((0, HOUR))),
        &[(Warning, "only 9.0 GiB of 100.0 GiB free")],
    );
    let usage = |live_bytes, quota_bytes, is_full| {
        vec![KeyspaceUsage {
            group: GroupId::KV,
            keys: 1,
            revision: 1,
            compacted: 0,
            live_bytes,
            history_bytes: 10,
            quota_bytes,
            is_full,
            watchers: 0,
            leases: 0,
        }]
    };
    second(|it| it.keyspaces = usage(70, 100, false), &[]);
    second(|it| it.keyspaces = usage(70, 0, false), &[]);
    second(|it| it.keyspaces = usage(75, 100, false), &[(Warning, "default is 85 % full")]);
    second(|it| it.keyspaces = usage(90, 100, true), &[(Failure, "refuses to grow")]);
}

#[test]
fn slow_syncs_are_named_and_a_single_one_is_not() {
    let syncs = |milliseconds: &[u64]| {
        let histogram = DurationHistogram::default();
        milliseconds.iter().for_each(|it| histogram.add(Duration::from_millis(*it)));
        Syncs::from(histogram.counts())
    };
    second(|it| it.machine.syncs = syncs(&[1, 256, 900]), &[]);
    second(|it| it.machine.syncs = syncs(&[1, 257, 900]), &[(Warning, "for 2 of 3 syncs")]);
    second(|it| it.machine.syncs = syncs(&[30; 20]), &[(Note, "takes 30 ms")]);
}

#[test]
fn a_node_that_has_nearly_used_up_its_memory_is_named() {
    let mut report = ClusterReport::from(healthy(3));
    for (member, resident_bytes) in report.nodes.iter_mut().zip([Some(900), Some(901), None]) {
        member.memory = Some(crate::NodeMemory { budget_bytes: 1000, resident_bytes });
    }
    let found = judge_report(&report);
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(found[0].problem.starts_with("node 2 uses"), "{found:?}");
}

#[test]
fn open_files_are_named_when_few_are_allowed_or_left() {
    second(|it| it.machine.open_files.limit = None, &[]);
    second(|it| it.machine.open_files.limit = Some(0), &[(Warning, "only 0 files")]);
    second(|it| it.machine.open_files.open = 45_000, &[(Warning, "45000 of at most 49152")]);
}

#[test]
fn certificates_are_named_unless_they_are_renewed_in_time() {
    let ending = |left_s, own_lifetime_s| Some(Certificate { left_s, own_lifetime_s });
    second(|it| it.certificate = ending(2400, 3600), &[]);
    second(|it| it.certificate = ending(3 * DAY_S, 30 * DAY_S), &[(Warning, "ends in 3 days")]);
    second(|it| it.certificate = ending(0, 30 * DAY_S), &[(Failure, "has ended")]);
    let visitor = Some(Visitor { login_left_s: Some(DAY_S), ..Visitor::default() });
    finds(&Facts { visitor, ..healthy(3) }, &[(Warning, "this login ends in 24 h")]);
}

#[test]
fn each_step_of_an_upgrade_says_the_next() {
    let mut facts = Facts { level: Some(1), ..healthy(3) };
    finds(&facts, &[(Note, "every node knows level 2, and the cluster uses level 1")]);
    facts.health.remove(&NodeId(3));
    status(&mut facts, 3).version = "0.1.0".to_owned();
    let differ = (Warning, "0.1.0 on node 3 and 1.0.0 (level 2) on nodes 1, 2");
    finds(&facts, &[differ, (Note, "of node 3 are not checked")]);
    finds(&Facts::from(healthy(3).status), &[(Note, "of nodes 1, 2, 3 are not checked")]);
}

#[test]
fn the_second_release_is_named_although_it_reports_the_number_of_the_first() {
    let mut facts = healthy(3);
    status(&mut facts, 3).version = "0.1.0".to_owned();
    finds(&facts, &[(Warning, "0.2.0 (level 2) on node 3 and 1.0.0 (level 2) on nodes 1, 2")]);
}

#[test]
fn backups_are_named_when_they_fail_or_stay_out() {
    let ago = |minutes: u64| Timestamp(NOW_MS - minutes * 60_000);
    let hourly = |succeeded: Option<u64>, failed: Option<u64>| Facts {
        backups: Some(BackupSchedule {
            target: String::new(),
            encrypted: false,
            interval_seconds: 3600,
            retention: None,
            bytes_per_second: 0,
            since: ago(600),
            next: ago(0),
            running_on: None,
            last_success: succeeded.map(|minutes| BackupSuccess {
                backup: String::new(),
                began: ago(minutes),
                duration_ms: 1,
                stored_bytes: 1,
            }),
            last_failure: failed.map(|minutes| BackupFailure {
                at: ago(minutes),
                node: NodeId(2),
                reason: "no room".to_owned(),
            }),
        }),
        ..healthy(3)
    };
    finds(&hourly(Some(110), Some(170)), &[]);
    finds(&hourly(Some(70), Some(10)), &[(Warning, "on node 2, has an error: no room")]);
    finds(&hourly(Some(180), None), &[(Failure, "no backup has been made for 3 h")]);
    finds(&hourly(None, Some(10)), &[(Failure, "for 10 h, and the schedule's last run")]);
    let mut begins_later = hourly(None, None);
    begins_later.backups.as_mut().expect("it has a schedule").next = Timestamp(NOW_MS + 60_000);
    finds(&begins_later, &[]);
}

#[test]
fn most_nodes_of_a_large_cluster_lack_its_own_groups_and_are_healthy() {
    let (mut facts, holders) = (healthy(100), (1..=5).map(NodeId).collect::<BTreeSet<_>>());
    for report in &mut facts.status.nodes {
        let mut status = node_status(report.node, &holders);
        status.groups.retain(|_| holders.contains(&report.node));
        report.status = Some(status);
    }
    assert_eq!(judge(&facts), []);

    facts.status.keyspaces.insert(GroupId(16), "team".to_owned());
    assert_eq!(judge_status(&facts.status), [], "it is being created");
    facts.status.nodes[..5].iter_mut().for_each(|report| report.status = None);
    let mut found = judge_status(&facts.status);
    found.retain(|finding| finding.check == Check::Leaders);
    let names: Vec<_> = found.iter().flat_map(|it| it.problem.split(" has").next()).collect();
    assert_eq!(names, ["group system", "keyspace default", "group files", "keyspace team"]);
    assert!(nodes((1..=100).map(NodeId)).ends_with("11, 12 and 88 more"));
}
