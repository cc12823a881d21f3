//! Slow disks and nodes, what repairs wait for, rebalancing that is paused, and S3 accounts that are held back.

use std::collections::BTreeSet;

use super::Severity::{Note, Warning};
use super::status::UNDER_REPLICATED_REMEDY;
use super::{Check, Finding, nodes};
use crate::{Delays, S3Contention, SlowCause, SlowPart};

/// What is slow, paused or held back.
pub fn judge_delays(delays: &Delays) -> Vec<Finding> {
    let mut found = Vec::from_iter(delays.slow.iter().map(judge_slow));
    if delays.is_rebalancing_paused {
        let problem = "rebalancing is paused, while repairs and drains go on".to_owned();
        found.push(Finding::new(Note, Check::Space, problem, "run `onefold rebalance resume`"));
    }
    found.extend(judge_held_back(&delays.s3_contention));
    found.extend(judge_refusals(&delays.s3_contention));
    found
}

/// One note for all nodes, since a load usually comes in through many.
fn judge_held_back(ports: &[S3Contention]) -> Option<Finding> {
    let window = ports.iter().filter_map(|port| port.window).min()?;
    let narrowed = Vec::from_iter(ports.iter().filter(|port| port.window.is_some()));
    let mut clients = Vec::new();
    if narrowed.iter().any(|port| port.is_for_accounts) {
        clients.push("quieter accounts");
    }
    if narrowed.iter().any(|port| port.is_for_etcd) {
        clients.push("etcd writes");
    }
    let clients = clients.join(" and ");
    let is_remote = narrowed.iter().any(|port| port.is_for_other_nodes);
    let elsewhere = if is_remote { ", some of them at other nodes" } else { "" };
    let nodes = nodes(narrowed.iter().map(|port| port.node));
    let problem = format!(
        "a busy S3 account is held back at {nodes}, to as few as {window} requests at once, for the \
         sake of {clients}{elsewhere}"
    );
    let remedy = "this ends with the delays. If the account needs more, add nodes or faster disks";
    Some(Finding::new(Note, Check::Ports, problem, remedy))
}

fn judge_refusals(ports: &[S3Contention]) -> Option<Finding> {
    let refusing = Vec::from_iter(ports.iter().filter(|port| !port.refusing_pools.is_empty()));
    if refusing.is_empty() {
        return None;
    }
    let pools = refusing.iter().flat_map(|port| &port.refusing_pools);
    let pools = BTreeSet::from_iter(pools.map(String::as_str));
    let pools = Vec::from_iter(pools).join(", ");
    let nodes = nodes(refusing.iter().map(|port| port.node));
    let problem = format!(
        "S3 requests got SlowDown at {nodes} within the last minute, because an account's share was \
         in use: {pools}"
    );
    let remedy = "have that client send fewer requests at once, or spread it over more nodes";
    Some(Finding::new(Note, Check::Ports, problem, remedy))
}

/// Has the finding about under-replicated chunks say what they wait for.
pub(super) fn explain_repairs(findings: &mut [Finding], delays: &Delays) {
    let reasons = match &delays.waiting[..] {
        [] => return,
        [only] => vec![format!("they {}", only.reason)],
        several => Vec::from_iter(
            several.iter().map(|waiting| format!("{} of them {}", waiting.chunks, waiting.reason)),
        ),
    };
    for finding in findings.iter_mut().filter(|finding| finding.remedy == UNDER_REPLICATED_REMEDY) {
        finding.remedy = reasons.join("; ");
    }
}

fn judge_slow(part: &SlowPart) -> Finding {
    let node = part.node;
    let path = part.path.as_deref().unwrap_or_default();
    let (check, subject, remedy) = match part.cause {
        SlowCause::ChunkDisk => (
            Check::Disk,
            format!("the disk {path} of node {node} is slow: a write, sync and read take"),
            "requests avoid it where data is as safe without it. Check it, or run `onefold disk drain`",
        ),
        SlowCause::LogDisk => (
            Check::Disk,
            format!(
                "the disk {path} of node {node}, which has its log, is slow: a write, sync and read take"
            ),
            "requests avoid it where data is as safe without it, and the node leads no group. Check \
             the disk, or drain the node",
        ),
        SlowCause::Processor => (
            Check::Nodes,
            format!("node {node} is slow for lack of processor time: a round trip takes"),
            "it leads no group, and other nodes avoid it where data is as safe without it. Look for \
             a CPU limit, swapping or other load there, and send its clients elsewhere",
        ),
        SlowCause::Network => (
            Check::Nodes,
            format!("node {node} is slow to reach over the network: a round trip takes"),
            "it leads no group, and other nodes avoid it where data is as safe without it. Check its \
             link, and send its clients elsewhere",
        ),
    };
    let [latency, usual] = [part.latency_us, part.usual_us].map(|micros| micros as f64 / 1000.0);
    let problem = format!("{subject} {latency:.0} ms, and {usual:.1} ms elsewhere");
    Finding::new(Warning, check, problem, remedy).at(node)
}
