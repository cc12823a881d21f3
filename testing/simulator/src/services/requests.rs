//! The side of a replica that clients see: what they ask, and what may leave.

use std::collections::BTreeSet;

use onefold_pair::{
    Cause, ChannelId, Delivery, Mode, Position,
    limits::{LAG_BYTES_MAX, LOG_BYTES_MAX, MESSAGE_BYTES_MAX, UNRUN_BYTES_MAX},
};
use onefold_types::NodeId;

use super::{
    coverage::Branch,
    event::{Asked, Asker, Outcome, Packet},
    member::{Member, Role, Waiting},
    node::Then,
    plan::WEIGHT_MAX,
    sabotage::Sabotage,
    store::{Call, Snapshot},
    world::World,
};
use crate::violation::{Checked, ensure};

/// Most messages of clients that wait while nothing is accepted.
const QUEUE_MAX: usize = 1_000;

/// After this a channel is closed that nobody asks for.
const CHANNEL_SILENCE_MS: u64 = 20_000;

/// Most entries that are written into the durable log at once.
const WRITE_MAX: usize = 100;

impl World {
    /// A client's message came to a node that may lead.
    pub(super) fn asked(&mut self, id: NodeId, front: NodeId, asked: Asked) -> Checked {
        let hint =
            self.running(id).and_then(|running| running.supervisor.view()).map(|it| it.primary);
        let by = asked.by;
        let Some(member) = self.member(id) else {
            self.answer(id, front, by, Outcome::NotHere(hint));
            return Ok(());
        };
        let hint = member.view().map(|view| view.primary).filter(|primary| *primary != id);
        let Some(primary) = member.primary().filter(|primary| primary.runs()) else {
            self.answer(id, front, by, Outcome::NotHere(hint));
            return Ok(());
        };
        if !primary.accepts() {
            if member.queue.len() < QUEUE_MAX {
                member.queue.push_back((front, asked));
            }
            self.coverage.hit(Branch::Slowed);
            return Ok(());
        }
        self.take(id, front, asked)?;
        self.settle(id)
    }

    fn take(&mut self, id: NodeId, front: NodeId, asked: Asked) -> Checked {
        let now_ms = self.now_ms(id);
        let member = self.member(id).expect("it leads");
        member.heard.insert(asked.inbound.channel, now_ms);
        let mut inbound = asked.inbound.clone();
        if let (Some(salt), Some(key)) = (member.forgotten, &inbound.key) {
            inbound.key = Some([&key[..], &salt.to_le_bytes()].concat().into());
        }
        let by = asked.by;
        match member.service.deliver(inbound) {
            Delivery::New(causes) => {
                causes.into_iter().try_for_each(|cause| self.make(id, cause))?;
            }
            Delivery::Taken => self.coverage.hit(Branch::RetryTaken),
            Delivery::Broken | Delivery::OtherKind(_) => {
                self.coverage.hit(Branch::ChannelBroken);
                self.answer(id, front, by, Outcome::Broken);
                return Ok(());
            }
            Delivery::Overloaded => {
                self.answer(id, front, by, Outcome::Overloaded);
                return Ok(());
            }
        }
        let Some(member) = self.member(id) else { return Ok(()) };
        let taken = member.service.mark().position;
        member.waiting.insert(asked.inbound.channel, Waiting { front, asked, taken });
        Ok(())
    }

    /// Says to a front what became of a message.
    fn answer(&mut self, from: NodeId, to: NodeId, by: Asker, outcome: Outcome) {
        self.send(from, to, Packet::Answer { to: by, outcome });
    }

    /// The client of a channel is gone.
    pub(super) fn close(&mut self, id: NodeId, channel: ChannelId) -> Checked {
        let Some(member) = self.member(id) else { return Ok(()) };
        let Some(channel) = member.service.channel(channel) else { return Ok(()) };
        self.make(id, Cause::Close { channel })?;
        self.settle(id)
    }

    /// Closes channels that nobody asks for: their fronts are gone, or could not say that their clients are.
    pub(super) fn close_silent(&mut self, id: NodeId) -> Checked {
        let now_ms = self.now_ms(id);
        let alive: BTreeSet<u64> =
            self.nodes.iter().filter_map(|node| Some(node.running.as_ref()?.front)).collect();
        let Some(member) = self.member(id).filter(|member| member.is_primary()) else {
            return Ok(());
        };
        let Member { service, heard, .. } = member;
        let fronts: BTreeSet<u64> = service.fronts().collect();
        let open = fronts.into_iter().flat_map(|front| service.channels_of(front));
        let is_silent = |(id, channel): (ChannelId, _)| {
            // A handler serves nobody else while it waits for a client that is gone.
            let is_in_the_way = service.process_kind().is_some() && !alive.contains(&id.front);
            let heard_at = *heard.entry(id).or_insert(now_ms);
            (is_in_the_way || now_ms - heard_at > CHANNEL_SILENCE_MS).then_some((id, channel))
        };
        let silent: Vec<_> = open.filter_map(is_silent).collect();
        heard.retain(|id, _| service.channel(*id).is_some());
        for (_, channel) in silent {
            self.coverage.hit(Branch::ChannelSilent);
            self.make(id, Cause::Close { channel })?;
        }
        Ok(())
    }

    /// What waited for the backup can be taken now.
    pub(super) fn take_queued(&mut self, id: NodeId) -> Checked {
        let Some(member) = self.member(id) else { return Ok(()) };
        if !member.primary().is_some_and(|primary| primary.accepts()) {
            return Ok(());
        }
        let Some((front, asked)) = member.queue.pop_front() else { return Ok(()) };
        self.take(id, front, asked)?;
        self.settle(id)
    }

    /// Whoever waits here has to ask elsewhere.
    pub(super) fn dismiss_fronts(&mut self, id: NodeId, hint: Option<NodeId>) {
        let Some(member) = self.member(id) else { return };
        let waiting =
            std::mem::take(&mut member.waiting).into_values().map(|it| (it.front, it.asked));
        let all: Vec<_> = waiting.chain(std::mem::take(&mut member.queue)).collect();
        for (front, asked) in all {
            self.answer(id, front, asked.by, Outcome::NotHere(hint));
        }
    }

    /// Lets everything go that may: replies, orders, snapshots, entries for the durable log.
    pub(super) fn release(&mut self, id: NodeId) -> Checked {
        let (now, now_ms, mode) = (self.now, self.now_ms(id), self.plan.mode);
        let is_too_early = self.sabotage == Some(Sabotage::AnswerBeforeAck);
        let Some(member) = self.member(id) else { return Ok(()) };
        let Member { role: Role::Primary(primary), service, waiting, .. } = member else {
            return Ok(());
        };
        let released = match is_too_early {
            true => primary.log().end(),
            false => primary.released(now_ms),
        };
        let (mut answers, mut is_waiting) = (Vec::new(), false);
        for (&channel, front) in &*waiting {
            let known = service.replies(channel, front.asked.inbound.received);
            let replies: Vec<_> =
                known.map(|(sequence, at, reply)| (sequence, at, reply.clone())).collect();
            let inbound = &front.asked.inbound;
            // Bytes may have no answer; then it is enough that they were taken.
            let may_be_silent = !inbound.awaits_reply();
            is_waiting |= may_be_silent || !replies.is_empty();
            let is_silent = replies.is_empty() && may_be_silent && front.taken <= released;
            let safe: Vec<_> =
                replies.into_iter().take_while(|(_, at, _)| *at <= released).collect();
            if is_silent || !safe.is_empty() {
                answers.push((channel, safe));
            }
        }
        let order = service.orders().waiting.front().cloned();
        if is_waiting || order.is_some() {
            primary.keep_contact(now_ms);
        }
        let (number, life, tip, epoch) =
            (member.number, member.life, service.mark(), primary.view().epoch);
        let is_held_back = released == Position::ZERO && is_waiting && mode == Mode::Pair;
        let is_silent = now < member.silent_until;
        let unsaved = member.unsaved.take_if(|base| base.state.mark().position <= released);
        if is_held_back {
            self.coverage.hit(if is_silent { Branch::Silence } else { Branch::OutOfContact });
        }
        for (channel, safe) in answers {
            let mut replies = Vec::new();
            for (sequence, position, reply) in safe {
                replies.push((sequence, self.history.released(life, tip, position)?, reply));
            }
            let member = self.member(id).expect("it answers");
            let Waiting { front, asked, .. } = member.waiting.remove(&channel).expect("it waits");
            self.answer(id, front, asked.by, Outcome::Replies(replies, life));
        }
        if let Some(base) = unsaved {
            self.history.released(life, tip, base.state.mark().position)?;
            let snapshot = Box::new(Snapshot { base: *base, life });
            self.ask_store(id, Call::Save { epoch, snapshot }, Then::Save(number));
        }
        if let Some(order) = order.filter(|order| order.position <= released) {
            let then = Then::Order(number, order.number);
            if !self.running(id).expect("it runs").is_asking(then) {
                self.history.released(life, tip, order.position)?;
                self.ask_store(id, Call::Order { number: order.number }, then);
            }
        }
        self.write(id);
        Ok(())
    }

    /// Writes what was run into the durable log.
    fn write(&mut self, id: NodeId) {
        let is_durable = self.plan.mode == Mode::Durable;
        let Some(member) = self.member(id).filter(|it| is_durable && it.durable.is_some()) else {
            return;
        };
        let (then, after) = (Then::Write(member.number), member.durable.unwrap_or_default());
        let Some(primary) = member.primary() else { return };
        if primary.log().end() <= after {
            return;
        }
        let epoch = primary.view().epoch;
        let entries = primary.log().behind(after).take(WRITE_MAX).cloned().collect();
        if !self.running(id).expect("it runs").is_asking(then) {
            self.ask_store(id, Call::Append { epoch, after, entries }, then);
        }
    }

    pub(super) fn check_bounds(&mut self, id: NodeId) -> Checked {
        // A bound is looked at before something is added: one entry may be beyond it, and its message.
        let slack = MESSAGE_BYTES_MAX + 2 * WEIGHT_MAX;
        let Some(member) = self.member(id) else { return Ok(()) };
        let (log, lag, unrun) = match &member.role {
            Role::Primary(primary) => (primary.log().bytes(), primary.lag_bytes(), 0),
            Role::Backup(backup) => {
                (backup.log().bytes(), 0, backup.log().bytes_behind(backup.run()))
            }
            Role::Changing => return Ok(()),
        };
        let entries = self.plan.checkpoint_entries * WEIGHT_MAX;
        ensure(lag <= LAG_BYTES_MAX + slack, "lag is bounded", || format!("{lag} bytes"))?;
        ensure(unrun <= UNRUN_BYTES_MAX + slack, "unrun entries are bounded", || {
            format!("{unrun} bytes")
        })?;
        ensure(log <= LOG_BYTES_MAX + entries + slack, "logs are bounded", || {
            format!("{log} bytes")
        })
    }
}
