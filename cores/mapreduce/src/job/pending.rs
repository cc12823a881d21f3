//! Tasks that wait for a worker.

use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet};

use onefold_types::NodeId;

/// Waiting tasks of one kind. The first of the nodes that hold a task's input is its *preferred* node:
/// the planner has chosen these so that all nodes get about as many bytes.
#[derive(Debug, Default)]
pub(super) struct Pending {
    /// By preferred node; tasks that may as well run anywhere under `None`. No set is empty.
    by_preferred: BTreeMap<Option<NodeId>, BTreeSet<u32>>,
    /// Tasks with their preferred nodes, by each other node that holds their input.
    by_replica: BTreeMap<NodeId, BTreeMap<u32, NodeId>>,
    /// Tasks that wait some time before they may run again: (not before, task).
    delayed: BTreeSet<(u64, u32)>,
}

impl Pending {
    pub(super) fn is_empty(&self) -> bool {
        self.by_preferred.is_empty() && self.delayed.is_empty()
    }

    pub(super) fn insert(&mut self, task: u32, hosts: &[NodeId]) {
        self.by_preferred.entry(hosts.first().copied()).or_default().insert(task);
        for &host in hosts.iter().skip(1) {
            self.by_replica.entry(host).or_default().insert(task, hosts[0]);
        }
    }

    /// Has a task wait until [`due`](Self::due) gives it back.
    pub(super) fn delay(&mut self, task: u32, not_before: u64) {
        self.delayed.insert((not_before, task));
    }

    /// A delayed task whose time has come.
    pub(super) fn due(&mut self, now: u64) -> Option<u32> {
        let &(not_before, task) = self.delayed.first()?;
        (not_before <= now).then(|| {
            self.delayed.remove(&(not_before, task));
            task
        })
    }

    pub(super) fn remove(&mut self, task: u32, hosts: &[NodeId]) {
        if let Entry::Occupied(mut tasks) = self.by_preferred.entry(hosts.first().copied()) {
            tasks.get_mut().remove(&task);
            if tasks.get().is_empty() {
                tasks.remove();
            }
        }
        self.delayed.retain(|&(_, delayed)| delayed != task);
        for host in hosts.iter().skip(1) {
            if let Some(tasks) = self.by_replica.get_mut(host) {
                tasks.remove(&task);
            }
        }
    }

    /// The best task for a node among those that `may_run` there. Its own come first, in order. Other
    /// nodes' tasks are taken from the back, where the smallest are, unless they are `reserved` for
    /// their preferred node: first one whose input lies here too, then one of the longest queue.
    pub(super) fn choose(
        &self,
        node: NodeId,
        may_run: impl Fn(u32) -> bool,
        reserved: impl Fn(u32, NodeId) -> bool,
    ) -> Option<u32> {
        let own = self.by_preferred.get(&Some(node)).into_iter().flatten();
        if let Some(task) = own.copied().find(|&task| may_run(task)) {
            return Some(task);
        }
        let may_take = |task: u32, preferred: Option<NodeId>| {
            may_run(task) && !preferred.is_some_and(|preferred| reserved(task, preferred))
        };
        let mut local = self.by_replica.get(&node).into_iter().flatten().rev();
        if let Some((&task, _)) = local.find(|&(&task, &node)| may_take(task, Some(node))) {
            return Some(task);
        }
        let last_of_queues = self.by_preferred.iter().filter_map(|(&preferred, tasks)| {
            let task = tasks.iter().rev().copied().find(|&task| may_run(task))?;
            may_take(task, preferred).then_some((tasks.len(), task))
        });
        last_of_queues.max().map(|(_, task)| task)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_tasks_come_first_then_local_ones_then_those_of_the_longest_queue() {
        let mut pending = Pending::default();
        let hosts: [&[u64]; 5] = [&[1, 3], &[1], &[1], &[2], &[2]];
        for (task, hosts) in (0..).zip(hosts) {
            pending.insert(task, &hosts.iter().copied().map(NodeId).collect::<Vec<_>>());
        }
        let choose = |pending: &Pending, node| pending.choose(NodeId(node), |_| true, |_, _| false);
        assert_eq!([1, 2, 3, 4].map(|node| choose(&pending, node)), [0, 3, 0, 2].map(Some));
        assert_eq!(pending.choose(NodeId(1), |task| task != 0, |_, _| true), Some(1));
        assert_eq!(pending.choose(NodeId(3), |_| true, |_, node| node == NodeId(1)), Some(4));
        assert_eq!(pending.choose(NodeId(3), |_| true, |_, _| true), None);
        pending.remove(0, &[NodeId(1), NodeId(3)]);
        pending.remove(1, &[NodeId(1)]);
        assert_eq!(choose(&pending, 3), Some(4));
    }

    #[test]
    fn delayed_tasks_come_back_in_time() {
        let mut pending = Pending::default();
        pending.delay(1, 20);
        pending.delay(2, 10);
        assert!(!pending.is_empty());
        assert_eq!(pending.due(9), None);
        assert_eq!(pending.due(20), Some(2));
        assert_eq!(pending.due(20), Some(1));
        assert!(pending.is_empty());
    }
}
