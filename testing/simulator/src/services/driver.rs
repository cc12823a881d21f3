//! The driver of one replica: it feeds the core of the pair and carries out what that says, as thinly as
//! the real one.

use std::sync::atomic::Ordering;

use onefold_pair::{
    BackupOutput, Cause, DivergenceError, Mark, Message, Mode, PrimaryOutput, View,
};
use onefold_types::NodeId;

use super::{
    coverage::Branch,
    event::{Event, Packet},
    member::{Member, Role, apart},
    node::{Node, Question, Then},
    sabotage::Sabotage,
    store::{Call, StoreReply},
    world::World,
};
use crate::violation::Checked;

impl World {
    /// A message of another member came.
    pub(super) fn hear(&mut self, id: NodeId, from: NodeId, mut message: Message) -> Checked {
        let now_ms = self.now_ms(id);
        if let Message::Held(held) = &message
            && held.lacks
        {
            self.coverage.hit(Branch::EntriesMissing);
        }
        let is_too_early = self.sabotage == Some(Sabotage::JoinedTooEarly);
        let Some(member) = self.member(id) else {
            if let Some(declined) = message.declined() {
                self.send(id, from, Packet::Pair(declined));
            }
            return Ok(());
        };
        match &mut member.role {
            Role::Primary(primary) => {
                if let Message::Held(held) = &mut message
                    && is_too_early
                    && primary.view().backup.is_none()
                {
                    held.held = primary.log().end();
                }
                primary.receive(from, message, now_ms);
            }
            Role::Backup(backup) => backup.receive(from, message),
            Role::Changing => {}
        }
        self.settle(id)
    }

    /// A node fell silent, or restarted, or is wrongly taken for that.
    pub(super) fn node_down(&mut self, id: NodeId, down: NodeId) -> Checked {
        let now_ms = self.now_ms(id);
        match self.member(id).map(|member| &mut member.role) {
            Some(Role::Primary(primary)) => primary.node_down(down),
            Some(Role::Backup(backup)) => backup.node_down(down, now_ms),
            Some(Role::Changing) | None => return Ok(()),
        }
        self.settle(id)
    }

    pub(super) fn member_tick(&mut self, id: NodeId) -> Checked {
        let (now_ms, wall_ms) = (self.now_ms(id), self.wall_ms(id));
        while let Some(member) = self.member(id)
            && member.is_primary()
            && let Some((0, cause)) = member.service.next_due(wall_ms)
            && member.primary().is_some_and(|primary| primary.runs())
        {
            self.make(id, cause)?;
        }
        match self.member(id).map(|member| &mut member.role) {
            Some(Role::Primary(primary)) => primary.tick(now_ms),
            Some(Role::Backup(backup)) => backup.tick(now_ms),
            Some(Role::Changing) | None => return Ok(()),
        }
        self.settle(id)
    }

    /// Does what the core says, until it says nothing more.
    pub(super) fn settle(&mut self, id: NodeId) -> Checked {
        let checkpoint_entries = self.plan.checkpoint_entries;
        loop {
            let now_ms = self.now_ms(id);
            let Some(member) = self.member(id) else { return Ok(()) };
            match &mut member.role {
                Role::Primary(primary) => {
                    if primary.runs() && member.entries >= checkpoint_entries {
                        self.checkpoint(id)?;
                        continue;
                    }
                    primary.feed(now_ms);
                    primary.check_invariants();
                    if member.is_moving && primary.runs() {
                        member.is_moving = false;
                        self.coverage.hit(Branch::HandOverFailed);
                    }
                    self.check_bounds(id)?;
                    self.release(id)?;
                    self.release_calls(id)?;
                    let Some(primary) = self.member(id).and_then(Member::primary) else { continue };
                    let outputs = primary.take_outputs();
                    if outputs.is_empty() {
                        return self.take_queued(id);
                    }
                    outputs
                        .into_iter()
                        .try_for_each(|output| self.carry_out_primary(id, output))?;
                }
                Role::Backup(backup) => {
                    let outputs = backup.take_outputs();
                    self.check_bounds(id)?;
                    if outputs.is_empty() {
                        return Ok(());
                    }
                    outputs.into_iter().try_for_each(|output| self.carry_out_backup(id, output))?;
                }
                Role::Changing => return Ok(()),
            }
        }
    }

    fn carry_out_primary(&mut self, id: NodeId, output: PrimaryOutput) -> Checked {
        let (now_ms, sabotage) = (self.now_ms(id), self.sabotage);
        let Some(member) = self.member(id) else { return Ok(()) };
        let then = Then::Core(member.number);
        match output {
            PrimaryOutput::Send { to, message } => {
                let is_call = matches!(&message, Message::Withdrawn { view, .. } if view.primary == id && view.backup == Some(to));
                if is_call {
                    self.coverage.hit(Branch::AskedForHelp);
                }
                self.send(id, to, Packet::Pair(message));
            }
            PrimaryOutput::Propose { from, to } => {
                self.ask_store(id, Call::Replace { from, to }, then);
                self.ambush(id);
            }
            PrimaryOutput::Ask if sabotage == Some(Sabotage::ContactUnchecked) => {
                let primary = member.primary().expect("it asked");
                primary.stored(primary.view(), now_ms);
            }
            PrimaryOutput::Ask => self.ask_view(id, then),
            PrimaryOutput::Lost(_) => self.coverage.hit(Branch::PartnerLost),
            PrimaryOutput::HandedOver(view) => {
                self.coverage.hit(Branch::HandedOver);
                self.ambush(id);
                self.dismiss_fronts(id, Some(view.primary));
                let member = self.member(id).expect("it handed over");
                (member.durable, member.unsaved, member.is_moving) = (None, None, false);
                member.role = match std::mem::replace(&mut member.role, Role::Changing) {
                    Role::Primary(primary) => Role::Backup(primary.demote()),
                    other => other,
                };
            }
            PrimaryOutput::Ended(view) => self.end_member(id, Some(view.primary)),
        }
        Ok(())
    }

    fn carry_out_backup(&mut self, id: NodeId, output: BackupOutput) -> Checked {
        let Some(member) = self.member(id) else { return Ok(()) };
        let (number, then) = (member.number, Then::Core(member.number));
        match output {
            BackupOutput::Send { to, message } => self.send(id, to, Packet::Pair(message)),
            BackupOutput::Run(entries) => {
                member.unrun.extend(entries);
                self.run_later(id);
            }
            BackupOutput::Propose { from, to } => {
                self.ask_store(id, Call::Replace { from, to }, then);
                self.ambush(id);
            }
            BackupOutput::Ask => self.ask_view(id, then),
            BackupOutput::Lead(view) => {
                member.leads = Some(view);
                let held = match &member.role {
                    Role::Backup(backup) => backup.log().end(),
                    _ => return Ok(()),
                };
                if self.plan.mode == Mode::Durable {
                    let call = Call::Fence { epoch: view.epoch, held };
                    self.ask_store(id, call, Then::Lead(number));
                }
                return self.lead_if_ready(id);
            }
            BackupOutput::Ended(view) => self.end_member(id, Some(view.primary)),
        }
        Ok(())
    }

    /// Asks the store once; the core asks again by itself.
    fn ask_view(&mut self, id: NodeId, then: Then) {
        if !self.running(id).expect("it runs").is_asking(then) {
            self.ask_store(id, Call::View, then);
        }
    }

    /// The store answered.
    pub(super) fn store_answered(
        &mut self,
        id: NodeId,
        asked: &Question,
        store_reply: StoreReply,
    ) -> Checked {
        let number = match asked.then {
            Then::Supervisor | Then::Begin(_) => {
                return self.supervisor_answered(id, asked, store_reply);
            }
            Then::Core(it)
            | Then::Write(it)
            | Then::Lead(it)
            | Then::Save(it)
            | Then::Order(it, _) => it,
        };
        let Some(member) = self.member(id).filter(|member| member.number == number) else {
            return Ok(());
        };
        match (asked.then, store_reply, &mut member.role) {
            (Then::Core(_), StoreReply::View(view), Role::Primary(primary)) => {
                let before = primary.view();
                primary.stored(view, asked.asked_at);
                let after = primary.view();
                match (before.backup, after.backup) {
                    _ if after.primary != id => {}
                    (None, Some(_)) => self.coverage.hit(Branch::Joined),
                    (Some(_), None) => self.coverage.hit(Branch::WentOnAlone),
                    _ => {}
                }
            }
            (Then::Core(_), StoreReply::View(view), Role::Backup(backup)) => {
                let was_notified = backup.view().backup == Some(id);
                backup.stored(view, asked.asked_at);
                if view.backup == Some(id) && !was_notified {
                    self.coverage.hit(Branch::TookOverUntold);
                }
            }
            (Then::Write(_), StoreReply::Appended(end), Role::Primary(primary)) => {
                let durable = end.min(primary.log().end());
                primary.persisted(durable);
                member.durable = Some(durable);
            }
            (Then::Write(_) | Then::Lead(_), StoreReply::Refused, _) => {
                self.coverage.hit(Branch::Fenced);
                self.ask_view(id, Then::Core(number));
            }
            (Then::Lead(_), StoreReply::Log(end, entries), Role::Backup(backup)) => {
                let Some(entries) = entries else {
                    // The log was cut off behind a snapshot: that has to be the beginning.
                    self.end_member(id, None);
                    return Ok(());
                };
                let (is_ahead, is_behind) = (end < backup.log().end(), !entries.is_empty());
                if is_behind {
                    backup.recover(entries);
                }
                member.durable = Some(end);
                if is_ahead || is_behind {
                    let branch = if is_ahead { Branch::AheadOfLog } else { Branch::Recovered };
                    self.coverage.hit(branch);
                }
                self.settle(id)?;
                return self.lead_if_ready(id);
            }
            (Then::Save(_), StoreReply::Refused, _) => self.coverage.hit(Branch::SnapshotRefused),
            (Then::Order(_, number), ..) => {
                let first = member.service.orders().waiting.front();
                if first.is_some_and(|first| first.number == number) {
                    self.make(id, Cause::Done { problem: None })?;
                }
            }
            _ => {}
        }
        self.settle(id)
    }

    fn run_later(&mut self, id: NodeId) {
        let delay = self.random.within(1..=self.plan.run_delay_max);
        let process = self.node(id).process;
        let Some(member) = self.member(id).filter(|it| !it.is_running && !it.unrun.is_empty())
        else {
            return;
        };
        member.is_running = true;
        let member = member.number;
        self.schedule(delay, Event::Run { node: id, process, member });
    }

    /// A backup runs some of the entries that it holds.
    pub(super) fn run_entries(&mut self, id: NodeId, number: u64) -> Checked {
        let count = self.random.within(1..=self.plan.run_entries_max);
        let Self { nodes, history, trace, coverage, .. } = self;
        let running = nodes[id.0 as usize - 1].running.as_mut().expect("it runs");
        let Some(member) = running.member.as_mut().filter(|member| member.number == number) else {
            return Ok(());
        };
        member.is_running = false;
        let Member { service, unrun, role: Role::Backup(backup), .. } = member else {
            return Ok(());
        };
        for _ in 0..count {
            let Some(entry) = unrun.pop_front() else { break };
            let before = service.mark();
            match service.repeat(&entry) {
                Ok(_) => {}
                Err(DivergenceError::Different { .. }) if member.flaw.load(Ordering::Relaxed) => {
                    coverage.hit(Branch::ApartFound);
                    backup.withdraw();
                    return self.settle(id);
                }
                Err(error) => return Err(apart(&error)),
            }
            let after = service.mark();
            history.ran(before, after, Vec::new());
            trace.add(&(id.0, after.position.0, after.chain));
            let base = service.base();
            if base.state.mark() == after && !member.flaw.load(Ordering::Relaxed) {
                history.checkpoint(after, base.digest)?;
            }
        }
        backup.ran(service.mark().position);
        backup.forget(service.base().state.mark().position);
        self.run_later(id);
        self.settle(id)?;
        self.lead_if_ready(id)
    }

    /// Makes a backup the primary that the store names, once it has run and knows everything.
    fn lead_if_ready(&mut self, id: NodeId) -> Checked {
        let mode = self.plan.mode;
        let Some(member) = self.member(id) else { return Ok(()) };
        let is_known = mode == Mode::Pair || member.durable.is_some();
        if member.leads.is_none() || !member.unrun.is_empty() || !is_known {
            return Ok(());
        }
        let Some(view) = member.leads.take() else { return Ok(()) };
        let durable = member.durable.unwrap_or_default();
        member.role = match std::mem::replace(&mut member.role, Role::Changing) {
            Role::Backup(backup) => Role::Primary(backup.promote(durable)),
            other => other,
        };
        let (life, mark) = (member.life, member.service.mark());
        self.explain(|| format!("n{id} leads {view:?} from {mark:?} on"));
        if view.backup.is_none() {
            self.coverage.hit(Branch::TookOver);
        }
        self.note_others(id);
        self.ambush(id);
        self.check_leader(view, life, mark)?;
        self.take_calls_over(id)?;
        self.settle(id)
    }

    /// Whoever leads has everything, unless it was deposed already and does not know.
    pub(super) fn check_leader(&self, view: View, life: usize, mark: Mark) -> Checked {
        if self.store.view == view { self.history.leads(life, mark) } else { Ok(()) }
    }

    /// Counts if another node takes itself for the primary.
    pub(super) fn note_others(&mut self, id: NodeId) {
        let is_other = |node: &Node| {
            let member = node.running.as_ref().and_then(|running| running.member.as_ref());
            node.id != id && member.is_some_and(Member::is_primary)
        };
        if self.nodes.iter().any(is_other) {
            self.coverage.hit(Branch::TwoPrimaries);
        }
    }

    /// A replica is of no use any more.
    pub(super) fn end_member(&mut self, id: NodeId, hint: Option<NodeId>) {
        self.dismiss_fronts(id, hint);
        if let Some(running) = self.running(id) {
            running.member = None;
        }
    }
}
