use onefold_types::limits::FRAME_BYTES_MAX;
use onefold_types::tagged::{TaggedError, decode, encode};
use onefold_worker::Worker;

use super::*;
use crate::{ClientPort, Shortage, SlowCause};

// These have the fields of 0.4.0, and the field `later` of a future release. A new field leaves them as they are.

const PARTS: &[u8] = b"\xd9\xd9\xf7\x80\xad\
    \x66status\xf5\
    \x6dall_keyspaces\xf5\
    \x67details\xf5\
    \x6ball_workers\xf5\
    \x66health\xf5\
    \x68services\xf5\
    \x66delays\xf5\
    \x69placement\xf5\
    \x66events\xf5\
    \x66mounts\xf5\
    \x6fbusiest_buckets\xf5\
    \x6dmay_be_recent\xf5\
    \x65later\xf5";

const MEMBER: &[u8] = b"\xd9\xd9\xf7\x80\xac\
    \x64node\x02\
    \x67address\x63a:1\
    \x65error\x64late\
    \x68asked_ms\x04\
    \x6banswered_ms\x06\
    \x66status\x4f\x01\x02\x01\x30\x09\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\
    \x67workers\x80\
    \x65disks\x80\
    \x66health\xa7\x68clock_ms\x05\x65level\x04\x67machine\xa2\x65syncs\xa3\x65count\x00\x64slow\x00\x64time\xa2\
    \x64secs\x00\x65nanos\x00\x6aopen_files\xa1\x64open\x00\x67unheard\x80\x70replicas_damaged\x00\x69keyspaces\
    \x80\x70keyspaces_closed\x80\
    \x64slow\x81\xa5\x64node\x02\x65cause\x67network\x64path\xf6\x6alatency_us\x09\x68usual_us\x01\
    \x67waiting\x81\xa3\x66chunks\x03\x65cause\x61a\x66reason\x61b\
    \x65later\x82\x01\xa1\x61a\x61b";

const CLUSTER: &[u8] = b"\xd9\xd9\xf7\x80\xb8\x19\
    \x67cluster\x07\
    \x6banswered_by\x01\
    \x65nodes\x81\xa1\x64node\x02\
    \x69keyspaces\xa1\x10\x64team\
    \x6afull_nodes\xa1\x02\xa1\x65bytes\xa2\x64free\x01\x66needed\x02\
    \x65files\xb0\x67buckets\x00\x65files\x00\x6afile_bytes\x00\x66chunks\x00\x6alive_bytes\x00\x6dgarbage_bytes\
    \x00\x77chunks_under_replicated\x00\x72chunks_unavailable\x00\x6frepairs_running\x00\x6dmoves_running\x00\
    \x6dmissing_bytes\x00\x6cuneven_bytes\x00\x77copied_bytes_per_second\x00\x67removed\xa2\x65files\x00\x65bytes\
    \x00\x67servers\x80\x67leaving\xa0\
    \x6aredundancy\xa3\x72unavailable_chunks\x00\x67classes\x81\xa4\x67storage\x64auto\x64code\x632+1\x66target\
    \xf6\x65bytes\x01\x68problems\x80\
    \x66forced\xa3\x66former\x06\x68survivor\x01\x6cnewest_entry\x09\
    \x69ownerless\xa2\x68services\x80\x6fbackup_schedule\xf5\
    \x68registry\x81\xa6\x64node\x02\x67address\x63a:1\x65state\x66active\x68location\xa2\x64zone\x61z\x64rack\
    \x61r\x62up\xf5\x66groups\x80\
    \x65level\x04\
    \x64time\xa3\x66steady\x01\x66clocks\x02\x6dis_reversible\xf5\
    \x67backups\xa6\x66target\x61t\x69encrypted\xf4\x70interval_seconds\x01\x70bytes_per_second\x00\x65since\x00\
    \x64next\x00\
    \x67refusal\x66closed\
    \x76buckets_being_restored\x81\x64half\
    \x67standby\xa2\x63lag\xa2\x64secs\x03\x65nanos\x00\x67problem\x67cut off\
    \x6cstandby_lags\x81\xa3\x67cluster\x08\x66lag_ms\x09\x6bhas_stopped\xf5\
    \x68services\x58\x31\x01\x04\x73\x68\x6f\x70\x01\x00\x50\x00\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\
    \x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x00\x01\x02\x00\x00\x00\x00\
    \x66delays\xa3\x64slow\x81\xa5\x64node\x02\x65cause\x67network\x64path\xf6\x6alatency_us\x09\x68usual_us\x01\
    \x67waiting\x81\xa3\x66chunks\x03\x65cause\x61a\x66reason\x61b\x75is_rebalancing_paused\xf5\
    \x69placement\xa1\x63Err\xa3\x64code\x08\x67message\x69no leader\x66detail\x40\
    \x66events\xa1\x62Ok\x80\
    \x66mounts\xa3\x64live\x80\x66silent\x80\x6aare_hidden\xf4\
    \x6fbusiest_buckets\x81\xa4\x64name\x64data\x73requests_per_second\xfb\x3f\xf8\x00\x00\x00\x00\x00\x00\
    \x78\x19received_bytes_per_second\xfb\x00\x00\x00\x00\x00\x00\x00\x00\x75sent_bytes_per_second\xfb\x00\x00\x00\
    \x00\x00\x00\x00\x00\
    \x67visitor\xa1\x6cclosed_ports\x80\
    \x65later\xf5";

/// The value in these bytes, after it was written and read once more.
fn passed_on<T: Record>(stored: &[u8]) -> T {
    let value: T = decode(stored).unwrap();
    decode(&encode(&value)).unwrap()
}

#[test]
fn the_names_of_the_parts_stay() {
    let parts: ReportParts = passed_on(PARTS);
    assert!(parts.status && parts.all_keyspaces && parts.details && parts.all_workers);
    assert!(parts.health && parts.services && parts.delays && parts.placement && parts.events);
    assert!(parts.mounts && parts.busiest_buckets && parts.may_be_recent);
    assert_eq!(decode(b"\xd9\xd9\xf7\x80\xa0"), Ok(ReportParts::default()));
}

#[test]
fn the_names_in_the_report_of_a_node_stay() {
    let member: MemberReport = passed_on(MEMBER);
    assert_eq!(member.node, NodeId(2));
    assert_eq!(member.address, "a:1");
    assert_eq!(member.error.unwrap(), "late");
    assert_eq!([member.asked_ms, member.answered_ms], [4, 6]);
    assert_eq!(member.status.unwrap().uptime_s, 9);
    assert!(member.workers.is_some());
    assert!(member.disks.is_some());
    assert_eq!(member.health.unwrap().level, 4);
    assert_eq!(member.slow, [SlowPart::new(NodeId(2), SlowCause::Network, None, 9, 1)]);
    assert_eq!(member.waiting[0].chunks, 3);
}

#[test]
fn the_names_in_the_report_of_a_cluster_stay() {
    let report: ClusterReport = passed_on(CLUSTER);
    assert_eq!(report.cluster, ClusterId(7));
    assert_eq!(report.answered_by, NodeId(1));
    assert_eq!(report.nodes[0].node, NodeId(2));
    assert_eq!(report.nodes[0].status, None, "an absent field is empty");
    assert_eq!(report.group_name(GroupId(16)), "team");
    assert_eq!(report.full_nodes[&NodeId(2)], Shortage::Bytes { free: 1, needed: 2 });
    assert_eq!(report.files, Some(Usage::default()));
    assert!(report.redundancy.unwrap().classes[0].code.is_some());
    assert_eq!(report.forced.unwrap().former, ClusterId(6));
    assert!(report.ownerless.unwrap().backup_schedule);
    assert_eq!(report.registry[0].location.zone, "z");
    assert_eq!(report.level, Some(4));
    assert!(report.time.unwrap().is_reversible);
    assert_eq!(report.backups.unwrap().target, "t");
    assert_eq!(report.refusal.unwrap(), "closed");
    assert_eq!(report.buckets_being_restored, ["half"]);
    let standby = report.standby.unwrap();
    assert_eq!(standby.lag, Duration::from_secs(3));
    assert_eq!(standby.problem.unwrap(), "cut off");
    let lag =
        StandbyLag { cluster: ClusterId(8), lag_ms: 9, has_stopped: true, login_left_s: None };
    assert_eq!(report.standby_lags, [lag]);
    assert_eq!(report.services[0].name, "shop");
    let delays = report.delays.unwrap();
    assert!(delays.is_rebalancing_paused && delays.slow.len() == 1 && delays.waiting.len() == 1);
    let no_leader = RemoteError::new(RemoteCode::Unavailable, "no leader");
    assert_eq!(report.placement, Some(Err(no_leader)));
    assert_eq!(report.events, Some(Ok(Vec::new())));
    assert_eq!(report.mounts, Some(Mounts::default()));
    assert_eq!(report.busiest_buckets.unwrap()[0].name, "data");
    assert!(report.visitor.is_some());
}

#[test]
fn a_damaged_status_or_request_is_an_error() {
    let cut_short = b"\xd9\xd9\xf7\x80\xa1\x66status\x42\x01\x02";
    assert!(matches!(decode::<MemberReport>(cut_short), Err(TaggedError::Damaged { .. })));
    let request = Tagged::from_bytes(PARTS[..20].to_vec().into());
    assert_eq!(ReportParts::of_request(&request).unwrap_err().code, RemoteCode::Invalid);
}

#[test]
fn the_fullest_report_of_500_nodes_and_1000_keyspaces_fits_into_a_frame() {
    let mut member: MemberReport = decode(MEMBER).unwrap();
    let status = member.status.as_mut().unwrap();
    for number in 16..1016 {
        let group = GroupId(number);
        let address = "10.0.100.100:20000".to_owned();
        status.client_ports.push(ClientPort { group, address, problem: None });
        status.serving.insert(group);
    }
    member.workers = Some(vec![Worker::new("namespace-reconciler").status(); 50]);
    member.disks = Some(vec![DiskInfo::default(); 12]);
    let bytes = 500 * encode(&member).len();
    assert!(bytes < FRAME_BYTES_MAX, "{bytes}");
}
