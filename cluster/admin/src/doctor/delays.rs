//! Slow disks and nodes, what repairs wait for, and rebalancing that is paused.

use super::Severity::{Note, Warning};
use super::status::UNDER_REPLICATED_REMEDY;
use super::{Check, Finding};
use crate::{Delays, SlowCause, SlowPart};

/// What is slow, and what is paused.
pub fn judge_delays(delays: &Delays) -> Vec<Finding> {
    let mut found = Vec::from_iter(delays.slow.iter().map(judge_slow));
    if delays.is_rebalancing_paused {
        let problem = "rebalancing is paused, while repairs and drains go on".to_owned();
        found.push(Finding::new(Note, Check::Space, problem, "run `onefold rebalance resume`"));
    }
    found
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
