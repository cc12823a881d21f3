//! The end of a run: everything is healed, and the service has to be whole again in a bounded time.

use std::sync::atomic::Ordering;

use onefold_types::NodeId;

use super::{
    client::Client,
    event::Event,
    member::Member,
    world::{TICK, World},
};
use crate::{
    clock::{MILLISECOND, Micros, SECOND},
    violation::{Checked, ensure},
};

/// How long it may take until a healed service is whole: what is given up takes up to some 20 s, and that
/// may happen more than once.
const RECOVERY_MAX: Micros = 120 * SECOND;

/// The longest time without an answer when one process ends and nothing else fails: fronts look for the next
/// primary now and then.
const PAUSE_MAX: Micros = 3 * SECOND;

/// For how long clients go on after everything is healed.
const CALM: Micros = 3 * SECOND;

impl World {
    /// Ends all faults. The service must have a backup again and answer everybody, and notice a replica that
    /// came apart.
    pub(super) fn recover(&mut self) -> Checked {
        self.is_healed = true;
        // Whoever stands still has to come to its senses first.
        let paused_until = self.nodes.iter().map(|node| node.paused_until).max().unwrap_or(0);
        self.run_until(self.now.max(paused_until))?;
        self.plan.heal();
        self.network.heal();
        for id in self.ids() {
            let node = self.node_mut(id);
            node.store_cut_until = 0;
            let (process, delay) = (node.process, self.random.within(1..=SECOND));
            self.schedule(delay, Event::Start { node: id, process });
        }
        self.explain(|| "everything is healed, and all nodes run".to_owned());
        self.wake_clients();
        self.run_until(self.now + CALM)?;
        self.is_over = true;
        self.run_until_whole("a healed service becomes whole", |_| true)?;
        self.drill()?;
        self.damage_backup()?;
        let invariant = "channels of clients that are gone are closed";
        self.run_until_whole(invariant, Self::has_forgotten_clients)?;
        self.history.judge()?;
        self.check_orders()
    }

    fn run_until_whole(
        &mut self,
        invariant: &'static str,
        holds: impl Fn(&Self) -> bool,
    ) -> Checked {
        let end = self.now + RECOVERY_MAX;
        while self.now < end {
            if self.is_whole() && holds(self) {
                return Ok(());
            }
            self.run_until(self.now + 4 * TICK)?;
        }
        ensure(false, invariant, || {
            let members = self.ids().into_iter().map(|id| {
                let member = self.member_on(id);
                let what = member
                    .map(|it| (it.view(), it.is_primary(), it.is_settled(), it.service.mark()));
                format!("n{id}: {what:?}")
            });
            let clients = self.clients.iter().map(Client::is_idle);
            let (members, clients): (Vec<_>, Vec<_>) = (members.collect(), clients.collect());
            format!("{:?}, {members:#?}, clients idle: {clients:?}", self.store.view)
        })
    }

    fn is_served(&self) -> bool {
        self.member_on(self.store.view.primary).is_some_and(Member::is_primary)
    }

    fn member_on(&self, id: NodeId) -> Option<&Member> {
        self.node(id).running.as_ref()?.member.as_ref()
    }

    /// Whether there are two members that have everything, and nobody waits.
    fn is_whole(&self) -> bool {
        let view = self.store.view;
        let Some(backup) = view.backup else { return false };
        let (Some(primary), Some(backup)) = (self.member_on(view.primary), self.member_on(backup))
        else {
            return false;
        };
        primary.is_primary()
            && !backup.is_primary()
            && [primary, backup].iter().all(|it| it.view() == Some(view) && it.is_settled())
            && primary.service.mark() == backup.service.mark()
            && self.clients.iter().all(Client::is_idle)
    }

    /// One thing fails alone, or the service is moved: clients must see no more than a pause.
    fn drill(&mut self) -> Checked {
        self.wake_clients();
        self.run_until(self.now + SECOND)?;
        let view = self.store.view;
        let Some(backup) = view.backup.filter(|_| self.is_served()) else {
            // Something of before was late.
            self.is_over = true;
            return self.run_until_whole("a healed service stays whole", |_| true);
        };
        (self.answered_at, self.longest_pause) = (self.now, 0);
        match self.random.within(0..=2) {
            0 => self.lose(view.primary)?,
            1 => self.lose(backup)?,
            _ => {
                self.explain(|| format!("n{} shall hand over", view.primary));
                let primary = self.member(view.primary).and_then(Member::primary);
                primary.expect("it serves").hand_over();
                self.settle(view.primary)?;
            }
        }
        self.run_until(self.now + 2 * PAUSE_MAX)?;
        let pause = self.longest_pause.max(self.now - self.answered_at);
        ensure(pause <= PAUSE_MAX, "clients see no more than a pause", || {
            format!("nobody was answered for {} ms", pause / MILLISECOND)
        })?;
        self.is_over = true;
        self.run_until_whole("a service without a member gets another one", |_| true)
    }

    /// A process ends, and the others notice by their connections to it.
    fn lose(&mut self, id: NodeId) -> Checked {
        self.crash(id);
        self.run_until(self.now + 10 * MILLISECOND)?;
        let others = self.ids().into_iter().filter(|other| *other != id);
        let others: Vec<NodeId> = others.collect();
        others.into_iter().try_for_each(|other| self.node_down(other, id))
    }

    /// Clients go on, if they have nothing to wait for.
    fn wake_clients(&mut self) {
        self.is_over = false;
        for client in 0..self.clients.len() {
            let turn = self.clients[client].turn;
            self.schedule(MILLISECOND, Event::Client { client, turn });
        }
    }

    /// The memory of the backup's program changes: the next comparison must find that, and another replica
    /// take its place.
    fn damage_backup(&mut self) -> Checked {
        let view = self.store.view;
        let backup = view.backup.expect("the service is whole");
        let member = self.member_on(backup).expect("the service is whole");
        let damaged = member.number;
        member.flaw.store(true, Ordering::Relaxed);
        self.explain(|| format!("the memory of n{backup} changes"));
        self.wake_clients();
        self.run_until(self.now + SECOND)?;
        self.is_over = true;
        self.checkpoint(view.primary)?;
        self.settle(view.primary)?;
        // Unless it leads by now: then others follow it.
        let is_fine = |member: &Member| member.number != damaged || member.is_primary();
        self.run_until_whole("a replica that came apart is replaced", |world| {
            world.ids().into_iter().all(|id| world.member_on(id).is_none_or(is_fine))
        })
    }

    /// Nothing is kept for clients that are gone.
    fn has_forgotten_clients(&self) -> bool {
        let member = self.member_on(self.store.view.primary);
        member.is_some_and(|member| member.service.channels() <= self.clients.len())
    }

    /// Orders were carried out once each, and in their order.
    fn check_orders(&self) -> Checked {
        let is_sorted = self.store.orders.is_sorted_by(|first, then| first < then);
        ensure(is_sorted, "orders are carried out once, in their order", || {
            format!("{:?}", self.store.orders)
        })
    }
}
