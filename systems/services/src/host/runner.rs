//! The thread that runs a replica's program.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_pair::{
    Cause, ChannelId, ChannelKind, Delivery, DivergenceError, ModuleId, Orders, Position, Reply,
    Service, View,
};
use tokio::sync::oneshot;

use super::environment::Cluster;
use super::member::{Member, MemberEnd, Role, SupervisorRequest};
use super::output_buffer::Refusal;
use super::queue::{ClientMessage, Next, Task};
use crate::modules::ModuleLoader;
use crate::upstream::UpstreamError;

/// Entries after which a checkpoint is taken: what has to be repeated after a fault.
const CHECKPOINT_ENTRIES: u64 = 10_000;

/// Bytes of entries after which a checkpoint is taken.
const CHECKPOINT_BYTES: u64 = 16 << 20;

/// Time in the program after which a checkpoint is taken.
const CHECKPOINT_TIME: Duration = Duration::from_millis(250);

/// Timers that are handled before clients get their turn.
const TIMERS_MAX: usize = 64;

/// Runs a service's program: from messages as the primary, from the log as the backup.
pub(super) struct Runner {
    member: Arc<Member>,
    service: Service<ModuleLoader>,
    environment: Cluster,
    /// What was done since the last checkpoint.
    entries: u64,
    bytes: u64,
    time: Duration,
    /// Fronts that seemed to be gone the last time.
    missing: BTreeSet<u64>,
}

impl Drop for Runner {
    /// A replica whose thread panicked would go on saying that it is there, and nobody would take over.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.member.finish(MemberEnd::Failed("its thread panicked".to_owned()));
        }
    }
}

impl Runner {
    pub(super) fn new(member: Arc<Member>, service: Service<ModuleLoader>) -> Self {
        let environment = Cluster::new(
            Arc::clone(&member.context),
            &member.deployment,
            Arc::clone(&member.lines),
        );
        Self {
            member,
            service,
            environment,
            entries: 0,
            bytes: 0,
            time: Duration::ZERO,
            missing: BTreeSet::new(),
        }
    }

    /// Works until the replica ends.
    pub(super) fn run(mut self, first_entry: Option<Cause>) {
        self.count();
        self.count_memory();
        if let Some(cause) = first_entry
            && let Err(error) = self.append_entry(cause)
        {
            self.member.finish(MemberEnd::Failed(error.to_string()));
        }
        loop {
            let timeout = self.time_to_next_timer();
            let done = match self.member.queue.next(timeout) {
                Next::End => return,
                Next::Nothing => self.fire_timers(),
                Next::Messages(messages) => self.answer(messages),
                Next::Task(task) => self.execute(task),
            };
            if let Err(error) = done {
                let name = &self.member.deployment.name;
                tracing::error!(service = name, "a replica ends: {error}");
                self.member.finish(MemberEnd::Failed(error.to_string()));
                return;
            }
        }
    }

    /// How long there is nothing to do if nobody asks.
    fn time_to_next_timer(&mut self) -> Option<Duration> {
        if !self.runs() {
            return None;
        }
        let (due_in_ms, _) = self.service.next_timer(self.member.context.wall_ms())?;
        Some(Duration::from_millis(due_in_ms.max(1)))
    }

    /// Ends the timers that are due.
    fn fire_timers(&mut self) -> Result<(), DivergenceError> {
        let faults = self.faults();
        for _ in 0..TIMERS_MAX {
            match self.service.next_timer(self.member.context.wall_ms()) {
                // Undoing a fault takes long, so clients get their turn after each.
                Some((0, timer)) if self.accepts() && self.faults() == faults => {
                    self.append_entry(Cause::Timer { timer })?;
                }
                _ => break,
            }
        }
        self.flush()
    }

    fn faults(&self) -> u64 {
        self.member.counts.faults.load(Ordering::Relaxed)
    }

    /// Whether this is the primary, and does not hand over.
    fn runs(&self) -> bool {
        matches!(&self.member.core.lock().role, Role::Primary(primary) if primary.runs())
    }

    /// Whether the backup is not too far behind for more.
    fn accepts(&self) -> bool {
        matches!(&self.member.core.lock().role, Role::Primary(primary) if primary.accepts())
    }

    fn answer(&mut self, messages: Vec<ClientMessage>) -> Result<(), DivergenceError> {
        for asked in messages {
            self.take(asked)?;
        }
        // Under load there is no pause in which timers would get their turn.
        self.fire_timers()
    }

    /// Handles a client's message, or finds the replies to one that was handled.
    fn take(&mut self, asked: ClientMessage) -> Result<(), DivergenceError> {
        let ClientMessage { inbound, front, taken_at } = asked;
        let (id, received) = (inbound.channel, inbound.received);
        // Bytes may have no answer, and a message without any has none; a request has one, and who only asks
        // waits for something.
        let may_be_silent = inbound.sequence > 0
            && (inbound.kind == ChannelKind::Stream || inbound.bytes.is_empty());
        let refuse = |front: oneshot::Sender<_>, why| {
            // Whoever gave up meanwhile needs no answer.
            let _ = front.send(Err(why));
        };
        if !self.runs() {
            refuse(front, Refusal::NotHere);
            return Ok(());
        }
        match self.service.deliver(inbound) {
            Delivery::New(causes) => {
                self.member.core.lock().output_buffer.wait(id, front);
                let mut position = Position::ZERO;
                for cause in causes {
                    position = self.append_entry(cause)?;
                }
                taken_at.store(position.0, Ordering::Release);
                if may_be_silent {
                    self.member.core.lock().output_buffer.hold(position, id, None);
                }
            }
            Delivery::Taken => {
                taken_at.store(self.service.mark().position.0, Ordering::Release);
                self.find(id, received, may_be_silent, front);
            }
            Delivery::Broken => refuse(front, Refusal::Final(UpstreamError::Broken)),
            Delivery::Overloaded => refuse(front, Refusal::Final(UpstreamError::Overloaded)),
        }
        Ok(())
    }

    /// Gives a front what it lacks of a channel, now or when it is safe.
    fn find(
        &self,
        id: ChannelId,
        received: u64,
        is_answered_by_silence: bool,
        front: oneshot::Sender<super::Answer>,
    ) {
        let now = self.member.context.now();
        let mut core = self.member.core.lock();
        let released = match &core.role {
            Role::Primary(primary) => primary.released(now),
            _ => Position::ZERO,
        };
        let replies = self.service.replies(id, received);
        let safe: Vec<(u64, Reply)> = replies
            .take_while(|(_, position, _)| *position <= released)
            .map(|(sequence, _, reply)| (sequence, reply.clone()))
            .collect();
        if safe.is_empty() {
            core.output_buffer.wait(id, front);
            // A front gets some of them twice, and knows them by their numbers.
            for (sequence, position, reply) in self.service.replies(id, received) {
                core.output_buffer.hold(position, id, Some((sequence, reply.clone())));
            }
            if is_answered_by_silence {
                core.output_buffer.hold(self.service.mark().position, id, None);
            }
        } else {
            let _ = front.send(Ok(safe));
        }
    }

    fn execute(&mut self, task: Task) -> Result<(), DivergenceError> {
        match task {
            Task::Repeat(entries) => self.repeat(&entries),
            Task::Lead(view) => {
                self.recover(view);
                Ok(())
            }
            Task::Begin { view, durable } => {
                self.lead(view, durable);
                Ok(())
            }
            Task::Close(id) => match self.service.channel(id).filter(|_| self.runs()) {
                Some(channel) => {
                    self.append_entry(Cause::Close { channel })?;
                    self.flush()
                }
                None => Ok(()),
            },
            Task::CloseOrphans { alive } => self.close_orphans(&alive),
            Task::Done { number, problem } => {
                let first = self.service.orders().waiting.front();
                if first.is_some_and(|first| first.number == number) && self.runs() {
                    let is_refused = problem.is_some();
                    let position = self.append_entry(Cause::Done { problem })?;
                    if is_refused {
                        self.member.last_refusal.store(position.0, Ordering::Release);
                    }
                }
                self.flush()
            }
            Task::Upgrade { module, answer } => self.upgrade(module, answer),
            Task::Image { answer } => {
                if self.runs() {
                    self.checkpoint()?;
                    self.count();
                    let _ = answer.send(self.service.base().clone());
                }
                Ok(())
            }
            Task::Stop { answer } => {
                let _ = answer.send(self.service.present());
                Ok(())
            }
            Task::HandOver => {
                self.member.as_primary(|primary, _| primary.hand_over());
                Ok(())
            }
        }
    }

    /// Closes the channels of fronts that are gone. One that was missed once may have just started.
    fn close_orphans(&mut self, alive: &BTreeSet<u64>) -> Result<(), DivergenceError> {
        let missing: BTreeSet<u64> =
            self.service.fronts().filter(|front| !alive.contains(front)).collect();
        let gone: Vec<u64> = missing.intersection(&self.missing).copied().collect();
        self.missing = missing;
        for front in gone {
            let channels: Vec<_> = self.service.channels_of(front).collect();
            for (_, channel) in channels {
                if self.runs() {
                    self.append_entry(Cause::Close { channel })?;
                }
            }
        }
        self.flush()
    }

    /// Runs what the primary ran.
    fn repeat(&mut self, entries: &[Bytes]) -> Result<(), DivergenceError> {
        for entry in entries {
            self.service.repeat(entry)?;
            self.member.provenance.lock().note(self.service.module(), self.service.orders());
        }
        let (position, base) = (self.service.mark().position, self.service.base().state.mark());
        self.member.step(|role, _| {
            if let Role::Backup(backup) = role {
                backup.ran(position);
                backup.forget(base.position);
            }
        });
        self.count();
        Ok(())
    }

    /// Gets what a majority has on disk and this node lacks.
    fn recover(&mut self, view: View) {
        // Everything that was held has run: the queue keeps its order.
        let held = self.service.mark().position;
        let Some(journal) = self.member.journal.clone() else {
            self.lead(view, held);
            return;
        };
        let reading = async {
            match journal.fence(view.epoch).await {
                // The log may end before what this node was sent.
                true => Ok((journal.read(held).await?, journal.end().await?)),
                false => Err("another node leads since".to_owned()),
            }
        };
        // The log may have no majority for any time.
        let Some(read) = self.member.context.runtime.block_on(self.member.unless_ended(reading))
        else {
            return;
        };
        match read {
            Ok((entries, durable)) => {
                self.member.step(|role, _| {
                    if let Role::Backup(backup) = role {
                        backup.recover(entries);
                    }
                });
                self.member.queue.push_task(Task::Begin { view, durable });
            }
            Err(reason) => self.member.finish(MemberEnd::Failed(reason)),
        }
    }

    /// Goes on as the primary.
    fn lead(&mut self, view: View, durable: Position) {
        self.member.fenced.store(view.epoch.0, Ordering::Relaxed);
        self.member.first_own_order.store(self.service.orders().next, Ordering::Release);
        // What is shown may be from a time when this replica led before.
        self.publish();
        self.member.step(|role, _| {
            *role = match std::mem::replace(role, Role::Changing) {
                Role::Backup(backup) => Role::Primary(backup.promote(durable)),
                other => other,
            };
        });
        self.member.unwritten.notify_one();
        let service = &self.member.deployment.name;
        tracing::info!(service, epoch = %view.epoch, "this node serves the service now");
        if view.backup.is_none() {
            self.member.notify_supervisor(SupervisorRequest::Count);
        }
    }

    fn upgrade(
        &mut self,
        module: ModuleId,
        answer: oneshot::Sender<Result<Position, String>>,
    ) -> Result<(), DivergenceError> {
        if !self.runs() {
            let _ = answer.send(Err("the service is busy or moves; try again".to_owned()));
            return Ok(());
        }
        let faults = self.faults();
        let position = self.append_entry(Cause::Upgrade { module })?;
        let has_failed = self.faults() > faults;
        let reason = || self.member.lines().pop().map(|line| line.text).unwrap_or_default();
        let outcome = if has_failed { Err(reason()) } else { Ok(position) };
        // So that undoing a later fault does not repeat the upgrade.
        self.checkpoint()?;
        self.count();
        let _ = answer.send(outcome);
        self.flush()
    }

    /// Makes an entry. What comes of it leaves when it is safe.
    fn append_entry(&mut self, cause: Cause) -> Result<Position, DivergenceError> {
        let began = Instant::now();
        self.environment.begin(&cause, self.service.module());
        let member = &self.member;
        let since = |position| match &member.core.lock().role {
            Role::Primary(primary) => primary.log().behind(position).cloned().collect(),
            _ => Vec::new(),
        };
        let step =
            self.service.run(cause, self.member.context.wall_ms(), &mut self.environment, since)?;
        member.provenance.lock().note(self.service.module(), self.service.orders());
        if let Some(fault) = &step.fault {
            member.counts.faults.fetch_add(1, Ordering::Relaxed);
            member.lines.add(&format!("the program could not handle an event: {fault}"));
        }
        self.entries += 1;
        self.bytes += step.entry.len() as u64;
        self.time += began.elapsed();
        let mut core = member.core.lock();
        let Role::Primary(primary) = &mut core.role else { return Ok(Position::ZERO) };
        let position = primary.append(step.entry);
        for (channel, sequence, reply) in step.replies {
            core.output_buffer.hold(position, channel, Some((sequence, reply)));
        }
        Ok(position)
    }

    /// Sends what was made, and takes a checkpoint if one is due.
    fn flush(&mut self) -> Result<(), DivergenceError> {
        self.publish();
        self.member.flush();
        self.member.unwritten.notify_one();
        let is_due = self.entries >= CHECKPOINT_ENTRIES
            || self.bytes >= CHECKPOINT_BYTES
            || self.time >= CHECKPOINT_TIME;
        if is_due && self.runs() {
            self.checkpoint()?;
        }
        self.count();
        Ok(())
    }

    fn checkpoint(&mut self) -> Result<(), DivergenceError> {
        self.append_entry(Cause::Checkpoint)?;
        let digest = self.service.base().digest;
        self.append_entry(Cause::Compare { digest })?;
        (self.entries, self.bytes, self.time) = (0, 0, Duration::ZERO);
        self.count_memory();
        let base = self.service.base().state.mark().position;
        self.member.as_primary(|primary, now| {
            primary.flush(now);
            primary.forget(base);
        });
        self.member.unwritten.notify_one();
        Ok(())
    }

    /// Shows the orders that wait.
    fn publish(&self) {
        let orders = self.service.orders();
        let outline = |orders: &Orders| {
            (orders.waiting.front().map(|first| first.number), orders.waiting.len())
        };
        self.member.orders.send_if_modified(|(shown, _)| {
            let is_news = outline(shown) != outline(orders);
            if is_news {
                shown.clone_from(orders);
            }
            is_news
        });
    }

    fn count(&self) {
        let counts = &self.member.counts;
        *counts.module.lock() = Some(self.service.base().state.module());
        counts.position.store(self.service.mark().position.0, Ordering::Relaxed);
        counts.connections.store(self.service.channels() as u64, Ordering::Relaxed);
    }

    fn count_memory(&self) {
        let bytes = self.service.base().image.bytes();
        self.member.counts.memory_bytes.store(bytes, Ordering::Relaxed);
    }
}
