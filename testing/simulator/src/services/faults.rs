//! What breaks, and what an operator does.

use onefold_pair::{Cause, Primary};
use onefold_types::NodeId;

use super::{
    coverage::{Branch, FaultKind},
    event::Event,
    program::MODULES,
    world::World,
};
use crate::{
    clock::{MILLISECOND, SECOND},
    violation::Checked,
};

impl World {
    /// The nodes that the service is on, the primary first.
    fn hosts(&self) -> Vec<NodeId> {
        let view = self.store.view;
        [Some(view.primary), view.backup].into_iter().flatten().collect()
    }

    /// Something breaks.
    pub(super) fn fault(&mut self) -> Checked {
        let (ids, hosts) = (self.ids(), self.hosts());
        let is_member = self.random.chance(700);
        let victim = self.random.pick(if is_member { &hosts } else { &ids });
        match self.random.within(0..=99) {
            0..10 => self.network.heal(),
            10..16 => {
                let (mut left, mut right) = (Vec::new(), Vec::new());
                for id in ids {
                    if self.random.chance(500) { left.push(id) } else { right.push(id) }
                }
                self.faults.hit(FaultKind::Split);
                self.explain(|| format!("the network splits in {left:?} and {right:?}"));
                self.network.split(&left, &right);
            }
            16..24 => {
                let others: Vec<NodeId> = ids.into_iter().filter(|id| *id != victim).collect();
                self.faults.hit(FaultKind::Isolated);
                self.explain(|| format!("n{victim} is cut off"));
                self.network.split(&[victim], &others);
            }
            24..32 => {
                let other = self.random.pick(&ids);
                self.faults.hit(FaultKind::OneWay);
                self.explain(|| format!("n{other} does not hear n{victim}"));
                self.network.cut(victim, other);
            }
            32..38 => {
                let other = self.random.pick(&ids);
                let until = self.now + self.random.within(300..=15_000) * MILLISECOND;
                self.faults.hit(FaultKind::Clogged);
                self.explain(|| format!("the link from n{victim} to n{other} is clogged"));
                self.network.clog(victim, other, until);
            }
            38..50 => {
                let until = self.now + self.random.within(300..=20_000) * MILLISECOND;
                self.faults.hit(FaultKind::StoreCut);
                self.explain(|| format!("n{victim} cannot reach the store"));
                self.node_mut(victim).store_cut_until = until;
            }
            50..74 => {
                self.faults.hit(FaultKind::Killed);
                self.crash(victim);
            }
            74..79 => {
                self.faults.hit(FaultKind::PairKilled);
                hosts.into_iter().for_each(|id| self.crash(id));
            }
            79..81 => {
                self.faults.hit(FaultKind::AllKilled);
                ids.into_iter().for_each(|id| self.crash(id));
            }
            81..93 => {
                let until = self.now + self.random.within(100..=15_000) * MILLISECOND;
                self.faults.hit(FaultKind::Paused);
                self.explain(|| format!("n{victim} stands still"));
                self.node_mut(victim).paused_until = until;
            }
            93..97 => {
                let others: Vec<NodeId> =
                    ids.into_iter().filter(|id| !hosts.contains(id)).collect();
                let until = self.now + self.random.within(1..=20) * SECOND;
                self.faults.hit(FaultKind::PairIsolated);
                self.explain(|| {
                    format!("{hosts:?} are cut off from the others and from the store")
                });
                self.network.split(&hosts, &others);
                hosts.into_iter().for_each(|id| self.node_mut(id).store_cut_until = until);
            }
            _ => self.inject_wrong_liveness(victim)?,
        }
        // Most cuts do not last.
        let delay = self.random.within(1..=30 * SECOND);
        self.schedule(delay, Event::Reconnect);
        Ok(())
    }

    /// A step of the protocol began on a node: perhaps it does not come to its end.
    pub(super) fn ambush(&mut self, id: NodeId) {
        if self.plan.ambushes > 0 && self.random.chance(self.plan.ambushes) {
            let delay = self.random.within(1..=2 * self.plan.store_delay_max);
            let process = self.node(id).process;
            self.schedule(delay, Event::Ambush { node: id, process });
        }
    }

    pub(super) fn ambushed(&mut self, id: NodeId) {
        self.faults.hit(FaultKind::Ambushed);
        let hosts = self.hosts();
        match self.random.within(0..=5) {
            0 | 1 => self.crash(id),
            2 => hosts.into_iter().filter(|host| *host != id).for_each(|host| self.crash(host)),
            3 => {
                let until = self.now + self.random.within(1..=8_000) * MILLISECOND;
                self.node_mut(id).paused_until = until;
            }
            4 => {
                let until = self.now + self.random.within(1..=8_000) * MILLISECOND;
                self.node_mut(id).store_cut_until = until;
            }
            _ => {
                let others: Vec<NodeId> = self.ids().into_iter().filter(|it| *it != id).collect();
                self.network.split(&[id], &others);
                let delay = self.random.within(1..=8 * SECOND);
                self.schedule(delay, Event::Reconnect);
            }
        }
    }

    /// A node is told that another one is down, which is not.
    fn inject_wrong_liveness(&mut self, id: NodeId) -> Checked {
        let other = self.random.pick(&self.ids());
        if other == id || self.node(id).running.is_none() {
            return Ok(());
        }
        self.faults.hit(FaultKind::FalseDown);
        self.explain(|| format!("n{id} takes n{other} for down"));
        self.node_down(id, other)
    }

    /// Somebody moves the service, or gives it another module.
    pub(super) fn operate(&mut self) -> Checked {
        let id = self.store.view.primary;
        let is_upgrade = self.random.chance(300) && self.plan.process.is_none();
        let module = self.random.pick(&MODULES);
        if self.node(id).paused_until > self.now {
            return Ok(());
        }
        let Some(member) = self.member(id) else { return Ok(()) };
        if is_upgrade && member.is_primary() {
            self.coverage.hit(Branch::Upgraded);
            self.make(id, Cause::Upgrade { module })?;
        } else if member.primary().is_some_and(Primary::hand_over) {
            member.is_moving = true;
            self.explain(|| format!("n{id} shall hand over"));
        }
        self.settle(id)
    }
}
