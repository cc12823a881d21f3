//! The node on which the small appends to a file meet.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use onefold_types::NodeId;
use parking_lot::Mutex;

/// How long a node is passed over after it has failed to answer.
const BACKOFF: Duration = Duration::from_secs(30);

/// Spreads files over nodes by rendezvous hashing, so that a node that comes or goes takes only its own share.
/// Nodes that disagree cost a file more extents, and nothing else.
#[derive(Default)]
pub(crate) struct Appenders {
    failed_at: Mutex<BTreeMap<NodeId, Instant>>,
}

impl Appenders {
    /// The one of `nodes` that appends to a file.
    pub(crate) fn choose(
        &self,
        file: (&str, &str),
        nodes: impl Iterator<Item = NodeId>,
    ) -> Option<NodeId> {
        let mut failed_at = self.failed_at.lock();
        failed_at.retain(|_, at| at.elapsed() < BACKOFF);
        let mut of_file = DefaultHasher::new();
        file.hash(&mut of_file);
        nodes.filter(|node| !failed_at.contains_key(node)).max_by_key(|node| {
            let mut hasher = of_file.clone();
            node.get().hash(&mut hasher);
            hasher.finish()
        })
    }

    pub(crate) fn note_failure(&self, node: NodeId) {
        self.failed_at.lock().insert(node, Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_spread_over_the_nodes_and_only_those_of_a_failed_node_move() {
        let appenders = Appenders::default();
        let choose = |file: u32| appenders.choose(("b", &file.to_string()), (1..=12).map(NodeId));
        let before: Vec<_> = (0..2400).map(choose).collect();
        for node in (1..=12).map(NodeId) {
            let files = before.iter().filter(|chosen| **chosen == Some(node)).count();
            assert!((150..=250).contains(&files), "node {node} has {files} files");
        }
        appenders.note_failure(NodeId(5));
        for (file, before) in (0..).zip(before) {
            assert_eq!(choose(file) != before, before == Some(NodeId(5)));
        }
    }
}
