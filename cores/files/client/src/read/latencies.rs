//! How long the holders of fragments take to answer.
//!
//! Hedging covers one read in twenty, and a slow disk may hold half of a file. Holders are compared with each other,
//! so a cluster in which everything is slow does not add the load of decoding.

use alloc::collections::BTreeMap;
use core::time::Duration;

use onefold_types::NodeId;

/// A holder that answers sooner than this is never slow.
const SLOW_MIN: Duration = Duration::from_millis(100);

/// A holder is slow beside one that is so many times as fast.
const SLOW_FACTOR: u32 = 4;

/// The newest read is one of so many parts of the moving average.
const SMOOTHING: u32 = 4;

/// A latency counts for so many times its own length. A holder that was avoided is then tried again.
const LIFETIME_FACTOR: u32 = 20;

#[derive(Default)]
struct Latency {
    average: Duration,
    last: Duration,
    expires: Duration,
}

/// The recent latency of each node.
#[derive(Default)]
pub(super) struct Latencies(BTreeMap<NodeId, Latency>);

impl Latencies {
    pub(super) fn record(&mut self, node: NodeId, took: Duration, now: Duration) {
        let latency = self.0.entry(node).or_default();
        latency.average = (latency.average * (SMOOTHING - 1) + took) / SMOOTHING;
        latency.last = took;
        latency.expires = now + latency.average * LIFETIME_FACTOR;
    }

    fn recent(&self, node: NodeId, now: Duration) -> Option<&Latency> {
        self.0.get(&node).filter(|latency| now < latency.expires)
    }

    /// How many of the holders are much faster than `node`. One that was not read lately is presumed to be.
    pub(super) fn count_faster(
        &self,
        node: NodeId,
        holders: impl Iterator<Item = NodeId>,
        now: Duration,
    ) -> usize {
        let Some(own) = self.recent(node, now) else { return 0 };
        // One fast answer shows that a holder has recovered.
        if own.average.min(own.last) < SLOW_MIN {
            return 0;
        }
        let is_faster = |other: &Latency| other.average * SLOW_FACTOR < own.average;
        holders.filter(|holder| self.recent(*holder, now).is_none_or(is_faster)).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of three nodes are faster than node 1, some seconds after reads of so many milliseconds.
    fn faster_after(reads: &[(u64, u64)], seconds: u64) -> usize {
        let mut latencies = Latencies::default();
        for &(node, took_ms) in reads {
            latencies.record(NodeId(node), Duration::from_millis(took_ms), Duration::ZERO);
        }
        latencies.count_faster(NodeId(1), (1..=3).map(NodeId), Duration::from_secs(seconds))
    }

    #[test]
    fn a_slow_holder_is_avoided_for_a_while_or_until_it_answers_fast() {
        assert_eq!(faster_after(&[(1, 1000), (2, 3)], 0), 2);
        assert_eq!(faster_after(&[(1, 1000), (2, 3)], 6), 0);
        assert_eq!(faster_after(&[(1, 1000), (1, 3)], 0), 0);
    }

    #[test]
    fn neither_one_late_read_nor_a_busy_cluster_makes_a_holder_slow() {
        assert_eq!(faster_after(&[(1, 3), (1, 300)], 0), 0);
        assert_eq!(faster_after(&[(1, 1000), (2, 400), (3, 700)], 0), 0);
    }
}
