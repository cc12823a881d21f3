//! What a replica counts for etcd's metrics, at a node that has none.

use std::collections::BTreeMap;

use onefold_types::{NodeId, Term};

use crate::Standing;

/// The counters of a keyspace at a node without a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RelayCounts {
    /// Puts that the holders have applied.
    pub puts: u64,
    /// Keys whose deletion they have applied.
    pub deletions: u64,
    /// Times that a holder has named the leader of a later term.
    pub leader_changes: u64,
    /// Commands on their way to the leader.
    pub proposals_pending: u64,
    /// Commands that no holder has taken, or whose outcome is not known.
    pub proposals_failed: u64,
}

/// Makes counters that neither jump nor fall out of those of the holders, each of which begins when its node starts.
#[derive(Default)]
pub(super) struct HolderCounts {
    puts: Counter,
    deletions: Counter,
    led_term: Term,
    leader_changes: u64,
}

#[derive(Default)]
struct Counter {
    total: u64,
    /// What each holder has said last, and the total that this stands for.
    readings: BTreeMap<NodeId, (u64, u64)>,
}

impl Counter {
    fn note(&mut self, node: NodeId, reading: u64) {
        let total = match self.readings.get(&node) {
            Some(&(former, total)) if former <= reading => total + (reading - former),
            None if self.readings.is_empty() => reading,
            _ => self.total,
        };
        self.readings.insert(node, (reading, total));
        self.total = self.total.max(total);
    }
}

impl HolderCounts {
    pub(super) fn note(&mut self, node: NodeId, standing: &Standing) {
        // One that catches up applies again what is counted already.
        if standing.has_caught_up {
            self.puts.note(node, standing.puts);
            self.deletions.note(node, standing.deletions);
        }
        if standing.has_leader && standing.term > self.led_term {
            self.led_term = standing.term;
            self.leader_changes += 1;
        }
    }

    pub(super) fn counts(&self) -> RelayCounts {
        RelayCounts {
            puts: self.puts.total,
            deletions: self.deletions.total,
            leader_changes: self.leader_changes,
            ..RelayCounts::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_put_counts_once_whichever_holders_tell_of_it_and_restart() {
        let mut counter = Counter::default();
        let readings = [
            (1, 10, 10),
            (2, 900, 10),
            (1, 15, 15),
            (2, 907, 17),
            (1, 0, 17),
            (1, 3, 20),
            (2, 910, 20),
        ];
        for (node, reading, total) in readings {
            counter.note(NodeId(node), reading);
            assert_eq!(counter.total, total, "after {reading} of node {node}");
        }
    }
}
