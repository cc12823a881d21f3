//! `--resize`: the cluster grows and shrinks through given sizes, and nodes die for good on the way.
//!
//! The changes follow each other across rounds, beside the other faults. A node dies only when groups and
//! chunks have all their replicas, so that no data may be lost. The cluster then has to heal by itself, and only
//! after that is the dead node removed.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use futures::future::try_join_all;
use onefold_local::retry_for;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::cluster::CHANGE_TIMEOUT;
use crate::faults::{Injector, pick};
use crate::plan::{Fault, Victim};
use crate::replicas::{self, Demand};
use crate::run::Run;

/// The nodes' `--replace-dead-after`: longer than a fault of a round, and shorter than some outages.
pub const REPLACE_DEAD_AFTER: &str = "10s";

/// Nodes that join side by side.
const JOINS_AT_ONCE_MAX: usize = 3;
/// How long the other faults go on after a death. Each may leave new chunks short of a replica, so under them
/// there may never be a moment at which none is.
const HEALING_UNDER_FAULTS_MAX: Duration = Duration::from_secs(20);
/// Pause between two looks at the replicas, each of which is a call to every node.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// Who dies or is removed, in turn. Most nodes of a large cluster hold no group, so chance alone would seldom
/// take a replica. None stands for any node.
const VICTIMS: [Option<Victim>; 5] =
    [Some(Victim::SystemLeader), Some(Victim::FilesLeader), None, Some(Victim::Leader), None];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    Join(usize),
    Die,
    Remove,
}

/// The changes that lead through the sizes. Growth has one death at its middle, and every other node that goes dies.
fn changes(mut nodes: usize, sizes: &[usize]) -> Vec<Change> {
    let mut changes = Vec::new();
    for &size in sizes {
        let mut dies_at = (size > nodes + 1).then(|| (nodes + size) / 2);
        while nodes < size {
            let count = (dies_at.unwrap_or(size) - nodes).min(JOINS_AT_ONCE_MAX);
            changes.push(Change::Join(count));
            nodes += count;
            if dies_at.take_if(|at| *at == nodes).is_some() {
                changes.push(Change::Die);
                nodes -= 1;
            }
        }
        changes.extend([Change::Die, Change::Remove].into_iter().cycle().take(nodes - size));
        nodes = size;
    }
    changes
}

/// The changes that are still to be made, each with the time under faults before which it does not begin.
pub struct Resizer<'a> {
    run: &'a Run,
    pending: VecDeque<(Duration, Change)>,
    departures: usize,
}

impl<'a> Resizer<'a> {
    /// Spreads the changes over the run's time.
    pub fn new(run: &'a Run) -> Self {
        let changes = changes(run.cluster.members().len(), &run.sizes);
        let pause = run.total / (changes.len() as u32 + 1);
        let pending = (1..).map(|place| pause * place).zip(changes).collect();
        Self { run, pending, departures: 0 }
    }

    pub fn is_done(&self) -> bool {
        self.pending.is_empty()
    }

    /// Makes the changes that can begin before `ends`. The run has had `before` under faults when the round `began`.
    pub async fn round(
        &mut self,
        injector: &Injector<'_>,
        before: Duration,
        began: Instant,
        ends: Instant,
    ) {
        while let Some(&(due, change)) = self.pending.front() {
            let due = (began + due.saturating_sub(before)).max(Instant::now());
            if due >= ends {
                return;
            }
            sleep_until(due).await;
            match self.make(change, injector, ends).await {
                Ok(true) => self.pending.pop_front(),
                Ok(false) => return,
                Err(error) => {
                    return self.run.report.lock().add_stall(format!("resize: {error:#}"));
                }
            };
            let (size, left) = (self.run.cluster.members().len(), self.pending.len());
            eprintln!("{size} nodes after {:.1?}; changes left: {left}", due.elapsed());
            self.run.report.lock().resize.get_or_insert_default().sizes.push(size);
        }
    }

    /// Says whether the change was made, and not left to the next round.
    async fn make(
        &mut self,
        change: Change,
        injector: &Injector<'_>,
        ends: Instant,
    ) -> anyhow::Result<bool> {
        let detail = self.run.seed.rotate_right(8 * self.departures as u32);
        let any = || Victim::Node(pick(&self.run.cluster.machines.in_use(), detail));
        let victim = VICTIMS[self.departures % VICTIMS.len()].unwrap_or_else(any);
        match change {
            Change::Join(count) => {
                let machines = self.run.cluster.empty_machines().into_iter().take(count);
                return try_join_all(machines.map(|id| injector.grow(id))).await.map(|_| true);
            }
            Change::Remove => injector.shrink(victim, detail).await?,
            Change::Die if self.kill_and_heal(injector, victim, detail, ends).await? => {}
            Change::Die => return Ok(false),
        }
        self.departures += 1;
        Ok(true)
    }

    async fn kill_and_heal(
        &self,
        injector: &Injector<'_>,
        victim: Victim,
        detail: u64,
        ends: Instant,
    ) -> anyhow::Result<bool> {
        let cluster = &self.run.cluster;
        // Another fault between the look and the death could leave a chunk on the victim alone.
        let calm = injector.suspend().await;
        self.wait_for(Demand::Healed, "before a death").await?;
        let pair = injector.protected_pair(&calm).await?;
        let id = injector.find(Fault::Die, victim, detail).await.victim;
        // The check of liveness that follows the faults asks every node that is a member then.
        let Some(node) = (Instant::now() < ends).then(|| cluster.disown(id)).flatten() else {
            return Ok(false);
        };
        injector.count(Fault::Die, victim);
        injector.take_down(Fault::Die, &[id], pair.as_ref()).await?;
        let died = Instant::now();
        cluster.machines.wipe(id).await?;
        eprintln!("node {id} has died for good");
        // A service that lost its other memory too would wait a minute for this node.
        injector.protected_pair(&calm).await?;
        drop(calm);

        let when = format!("after node {id} died");
        if timeout(HEALING_UNDER_FAULTS_MAX, self.wait_for(Demand::Healed, &when)).await.is_err() {
            let _calm = injector.suspend().await;
            self.wait_for(Demand::Healed, &when).await?;
        }
        let healed = died.elapsed();
        eprintln!("the cluster has healed {healed:.1?} after node {id} died");
        self.run.report.lock().resize.get_or_insert_default().healed_ms.push(healed.as_millis());
        cluster.decommission(id, node).await.map(|()| true)
    }

    /// Checks, after the last round, that each group has three or five replicas on living nodes, and no others.
    pub async fn judge(&self) {
        let settled = self.wait_for(Demand::Settled, "after the last round").await;
        let mut report = self.run.report.lock();
        match settled {
            Ok(replicas) => report.resize.get_or_insert_default().replicas = replicas,
            Err(error) => report.add_stall(format!("resize: {error:#}")),
        }
    }

    async fn wait_for(
        &self,
        demand: Demand,
        when: &str,
    ) -> anyhow::Result<BTreeMap<String, usize>> {
        let cluster = &self.run.cluster;
        let look = || async {
            let status = cluster.client.status().await;
            let outcome = replicas::check(&status?, &cluster.living(), demand);
            if let Err(error) = &outcome {
                tracing::debug!("{when}: {error:#}");
                sleep(LOOK_INTERVAL).await;
            }
            outcome
        };
        let waited = CHANGE_TIMEOUT.as_secs();
        let outcome = retry_for(CHANGE_TIMEOUT, look).await;
        outcome.map_err(|error| error.context(format!("replicas are wrong for {waited} s {when}")))
    }
}

#[cfg(test)]
mod tests {
    use super::Change::{Die, Join, Remove};
    use super::*;

    #[test]
    fn nodes_die_on_the_way_up_and_on_the_way_down() {
        let up = [Join(3), Join(1), Die, Join(3), Join(3)];
        let down = [Die, Remove, Die, Remove, Die, Remove, Die];
        assert_eq!(changes(3, &[12, 5]), [&up[..], &down].concat());
    }

    #[test]
    fn every_size_is_reached_and_three_nodes_always_live() {
        for (first, size) in (3..=16).flat_map(|first| (3..=16).map(move |size| (first, size))) {
            let mut nodes = first;
            for change in changes(first, &[size]) {
                nodes = if let Join(count) = change { nodes + count } else { nodes - 1 };
                assert!((3..=first.max(size)).contains(&nodes), "{first} to {size}: {nodes}");
            }
            assert_eq!(nodes, size);
        }
    }
}
