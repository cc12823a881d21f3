//! Each node's machine: disk, memory, open files, clock, certificates.

use std::time::Duration;

use super::Severity::{Failure, Note, Warning};
use super::{Certificate, Check, Finding, Machine};
use crate::health::SLOW_SYNC;
use crate::words::{bytes, duration};
use crate::{ClusterReport, Expiries, MemberReport};

/// As many open files as a node can use.
pub const OPEN_FILES_WANTED: usize = 48 << 10;
/// Below this a node serves few clients at once.
pub const OPEN_FILES_SCARCE: usize = 4 << 10;
const OPEN_FILES_PERCENT_MAX: u64 = 80;

const MEMORY_PERCENT_MAX: u64 = 90;

/// Fewer syncs say little.
const SYNCS_MIN: u64 = 20;
/// One slow sync in so many is too many, unless it is the only one.
const SYNCS_PER_SLOW_ONE: u64 = 100;
/// What a disk without a cache that survives the power takes.
const SYNC_MEAN_MS_MAX: f64 = 20.0;

pub(super) const FREE_PERCENT_MIN: u64 = 10;
/// A disk that is full within this time is named now.
const FULL_WITHIN: Duration = Duration::from_secs(12 * 3600);

const CLOCK_APART_MS_MAX: u64 = 1000;
/// Beyond this, signatures of S3 requests are refused.
const CLOCK_APART_MS_FATAL: u64 = 15 * 60 * 1000;

pub(super) fn judge(cluster: &ClusterReport) -> Vec<Finding> {
    let mut found = clocks(cluster);
    let servers = cluster.files.iter().flat_map(|files| &files.servers);
    let full: Vec<_> = servers.filter(|it| it.is_full).map(|it| it.node).collect();
    for (node, health) in cluster.healths() {
        let who = format!("node {node}");
        let mut own = judge_machine(&who, &health.machine);
        // The status has said so.
        own.retain(|finding| finding.check != Check::Space || !full.contains(&node));
        own.extend(health.certificate.and_then(|it| certificate(&who, it)));
        if health.replicas_damaged > 0 {
            let count = health.replicas_damaged;
            let problem = format!("the disk of {who} returned wrong bytes for {count} chunks");
            let remedy = super::disks::DAMAGE_REMEDY;
            own.push(Finding::new(Warning, Check::Replicas, problem, remedy));
        }
        found.extend(own.into_iter().map(|finding| finding.at(node)));
    }
    found.extend(cluster.nodes.iter().filter_map(memory));
    found.extend(login(cluster));
    found
}

fn memory(member: &MemberReport) -> Option<Finding> {
    let budget = member.memory?.budget_bytes;
    let resident = member.memory?.resident_bytes?;
    if resident <= budget / 100 * MEMORY_PERCENT_MAX {
        return None;
    }
    let problem =
        format!("node {} uses {} of its {} of memory", member.node, bytes(resident), bytes(budget));
    let remedy =
        "give it more (--memory, or its container's limit), or less to its services and jobs";
    Some(Finding::new(Warning, Check::Nodes, problem, remedy).at(member.node))
}

/// What is wrong with the disk and the open files of a machine, which texts call `who`.
pub fn judge_machine(who: &str, machine: &Machine) -> Vec<Finding> {
    [space(who, machine), syncs(who, machine), open_files(who, machine)]
        .into_iter()
        .flatten()
        .collect()
}

fn space(who: &str, machine: &Machine) -> Option<Finding> {
    let disk = machine.disk?;
    let left_s = machine
        .filled
        .filter(|(filled, _)| *filled > 0)
        .map(|(filled, time)| (disk.free_bytes as f64 / filled as f64 * time.as_secs_f64()) as u64);
    let room = format!("{} of {} free", bytes(disk.free_bytes), bytes(disk.size_bytes));
    let problem = match left_s.filter(|left_s| *left_s < FULL_WITHIN.as_secs()) {
        Some(left_s) => {
            format!(
                "the disk of {who} has {room}, and is full in {} at this rate",
                duration(left_s)
            )
        }
        None if disk.free_bytes < disk.size_bytes / 100 * FREE_PERCENT_MIN => {
            format!("the disk of {who} has only {room}")
        }
        None => return None,
    };
    Some(Finding::new(Warning, Check::Space, problem, "make room there, or add nodes"))
}

fn syncs(who: &str, machine: &Machine) -> Option<Finding> {
    let syncs = machine.syncs;
    let (severity, problem) = if syncs.slow > 1 && syncs.slow >= syncs.count / SYNCS_PER_SLOW_ONE {
        let (slow, count, bound) = (syncs.slow, syncs.count, SLOW_SYNC.as_millis());
        (Warning, format!("the disk of {who} took over {bound} ms for {slow} of {count} syncs"))
    } else if syncs.count >= SYNCS_MIN && syncs.mean_ms() > SYNC_MEAN_MS_MAX {
        (Note, format!("the disk of {who} takes {:.0} ms for a sync", syncs.mean_ms()))
    } else {
        return None;
    };
    let remedy = "every write waits for that: give the data directory an SSD of its own";
    Some(Finding::new(severity, Check::Disk, problem, remedy))
}

fn open_files(who: &str, machine: &Machine) -> Option<Finding> {
    let (open, limit) = (machine.open_files.open, machine.open_files.limit?);
    let problem = if limit < OPEN_FILES_SCARCE as u64 {
        format!("{who} may have only {limit} files open, so it serves few clients at once")
    } else if open.saturating_mul(100) / limit > OPEN_FILES_PERCENT_MAX {
        format!("{who} has {open} of at most {limit} files and connections open")
    } else {
        return None;
    };
    let remedy = match limit < OPEN_FILES_WANTED as u64 {
        true => &format!("raise the hard limit (LimitNOFILE, ulimit -Hn) to {OPEN_FILES_WANTED}"),
        false => "spread the clients over more nodes, and look for one that closes nothing",
    };
    Some(Finding::new(Warning, Check::OpenFiles, problem, remedy))
}

/// How far a node's clock is ahead of the asking node's, at least and at most: it was read at some
/// moment between question and answer.
fn ahead_ms(member: &MemberReport) -> Option<(i128, i128)> {
    let clock = i128::from(member.health.as_ref()?.clock_ms);
    Some((clock - i128::from(member.answered_ms), clock - i128::from(member.asked_ms)))
}

/// The clock in the middle is taken for right, since the asking node's may be the wrong one.
fn clocks(cluster: &ClusterReport) -> Vec<Finding> {
    let mut all: Vec<_> =
        cluster.nodes.iter().filter_map(|member| Some((member.node, ahead_ms(member)?))).collect();
    all.sort_by_key(|(_, (least, most))| least + most);
    let Some(&(middle, (middle_least, middle_most))) = all.get(all.len() / 2) else {
        return Vec::new();
    };
    let wrong = |(node, (least, most)): (_, (i128, i128))| {
        let (apart, side) = (least - middle_most, "ahead of").max((middle_least - most, "behind"));
        let apart_ms = u64::try_from(apart).ok().filter(|ms| *ms > CLOCK_APART_MS_MAX)?;
        let severity = if apart_ms > CLOCK_APART_MS_FATAL { Failure } else { Warning };
        let apart = duration(apart_ms.saturating_add(500) / 1000);
        let problem = format!("the clock of node {node} is {apart} {side} that of node {middle}");
        let remedy =
            "run NTP on all nodes: S3's signatures, logins and certificates go by their clocks";
        Some(Finding::new(severity, Check::Clock, problem, remedy).at(node))
    };
    all.into_iter().filter_map(wrong).collect()
}

/// What nodes make themselves is renewed after a third of its time, so half is never reached.
fn notice_s(own_lifetime_s: u64) -> u64 {
    Expiries::NOTICE_S.min(own_lifetime_s / 2)
}

fn certificate(who: &str, certificate: Certificate) -> Option<Finding> {
    let (severity, how) = match certificate.left_s {
        0 => (Failure, "has ended".to_owned()),
        left_s if left_s < notice_s(certificate.own_lifetime_s) => {
            (Warning, format!("ends in {}", duration(left_s)))
        }
        _ => return None,
    };
    let remedy = "replace its files, which are read again by themselves; the node's log says why \
                  new ones are not taken";
    Some(Finding::new(
        severity,
        Check::Certificates,
        format!("a certificate of {who} {how}"),
        remedy,
    ))
}

fn login(cluster: &ClusterReport) -> Option<Finding> {
    let left_s = cluster.visitor.as_ref()?.login_left_s?;
    let lifetimes = cluster.healths().filter_map(|(_, health)| health.certificate);
    let lifetime_s = lifetimes.map(|it| it.own_lifetime_s).min().unwrap_or(u64::MAX);
    (left_s < notice_s(lifetime_s)).then(|| {
        let problem = format!("this login ends in {}", duration(left_s));
        let remedy = "get a token from `onefold user create`, and run `onefold login`";
        Finding::new(Warning, Check::Certificates, problem, remedy)
    })
}
