//! The thread that runs a replica's program.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_pair::{
    Cause, ChannelId, Delivery, DivergenceError, Inbound, Position, Reply, Service, View,
};
use tokio::sync::oneshot;

use super::calls::Calls;
use super::environment::Cluster;
use super::member::{Member, MemberEnd, Role, SupervisorRequest};
use super::output_buffer::{Refusal, Waiter};
use super::queue::{ClientMessage, Next, Task};
use crate::modules::ModuleLoader;
use crate::upstream::RequestId;
use crate::upstream::UpstreamError;

/// Entries after which a checkpoint is taken: what has to be repeated after a fault.
const CHECKPOINT_ENTRIES: u64 = 10_000;

/// Bytes of entries after which a checkpoint is taken.
const CHECKPOINT_BYTES: u64 = 16 << 20;

/// Time in the program after which a checkpoint is taken.
const CHECKPOINT_TIME: Duration = Duration::from_millis(250);

/// Entries for timers, a process or its calls that are made before clients get their turn.
const DUE_MAX: usize = 64;

/// Work of a process after which its entries are sent on and clients get their turn, and after which a backup
/// says how far it is.
const TURN_TIME: Duration = Duration::from_millis(5);

/// The time from which an event counts as work, as all steps of a process do.
const LONG_EVENT_TIME: Duration = Duration::from_secs(1);

/// Runs a service's program: from messages as the primary, from the log as the backup.
pub(super) struct Runner {
    member: Arc<Member>,
    service: Service<ModuleLoader>,
    environment: Cluster,
    calls: Calls,
    /// Whether the news of calls goes before what else is due. The two take turns.
    are_calls_next: bool,
    /// Work of a process that the pair's core has not been told of.
    work: Duration,
    /// Why the program failed at the last entry.
    last_fault: Option<String>,
    /// Whether the cause of the last entry was given up.
    was_interrupted: bool,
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
            Arc::clone(&member.budget),
        );
        Self {
            calls: Calls::new(Arc::clone(&member)),
            are_calls_next: true,
            work: Duration::ZERO,
            last_fault: None,
            was_interrupted: false,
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
        if self.member.leads() {
            self.learn_secrets();
        }
        if let Some(cause) = first_entry
            && let Err(error) = self.append_entry(cause)
        {
            self.member.finish(MemberEnd::Failed(error.to_string()));
        }
        loop {
            let timeout = self.time_until_due();
            let done = match self.member.queue.next(timeout) {
                Next::End => return,
                Next::Nothing => self.run_due(),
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
    fn time_until_due(&mut self) -> Option<Duration> {
        if !self.runs() {
            return None;
        }
        let due_in_ms = if self.calls.has_progress(&self.service) {
            0
        } else {
            self.service.next_due(self.member.context.wall_ms())?.0
        };
        let is_at_once = due_in_ms == 0 && self.accepts();
        Some(if is_at_once { Duration::ZERO } else { Duration::from_millis(due_in_ms.max(1)) })
    }

    /// Makes the entries that are due without a client.
    fn run_due(&mut self) -> Result<(), DivergenceError> {
        for _ in 0..DUE_MAX {
            let Some(cause) = self.next_due() else { break };
            if cause == Cause::Wake {
                // It may take long, and the replies so far should not wait for it.
                self.send();
            }
            self.append_entry(cause)?;
            // Undoing a fault takes long, so clients get their turn after each.
            if self.last_fault.is_some() || self.was_interrupted || self.work >= TURN_TIME {
                break;
            }
        }
        self.flush()
    }

    fn next_due(&mut self) -> Option<Cause> {
        let own = self.service.next_due(self.member.context.wall_ms());
        let own = own.and_then(|(due_in_ms, cause)| (due_in_ms == 0).then_some(cause));
        let is_call =
            (self.are_calls_next || own.is_none()) && self.calls.has_progress(&self.service);
        if !is_call && own.is_none() || !self.accepts() {
            return None;
        }
        self.are_calls_next = !is_call;
        if is_call { self.calls.take_progress(&self.service) } else { own }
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
        let mut messages = messages.into_iter();
        for asked in messages.by_ref() {
            self.take(asked)?;
            if self.last_fault.is_some() || self.was_interrupted || self.work >= TURN_TIME {
                break;
            }
        }
        if messages.len() > 0 {
            self.member.queue.put_back(messages);
        }
        if self.was_interrupted {
            return self.flush();
        }
        if self.last_fault.is_some() || self.work >= TURN_TIME {
            self.send();
        }
        // Under load there is no pause in which timers would get their turn.
        self.run_due()
    }

    /// Handles a client's message unless that was done before, and has its front wait for the replies.
    fn take(&mut self, asked: ClientMessage) -> Result<(), DivergenceError> {
        let ClientMessage { inbound, front, taken_at } = asked;
        let Inbound { channel, sequence, received, .. } = inbound;
        let awaits_reply = inbound.awaits_reply();
        let causes = match self.service.deliver(inbound) {
            _ if !self.runs() => Err(Refusal::NotHere),
            Delivery::New(causes) => Ok(causes),
            Delivery::Taken => Ok(Vec::new()),
            Delivery::Broken => Err(Refusal::Final(UpstreamError::Broken)),
            Delivery::Overloaded => Err(Refusal::Final(UpstreamError::Overloaded)),
            Delivery::OtherKind(kind) => Err(Refusal::Final(UpstreamError::OtherKind(kind))),
        };
        let causes = match causes {
            Ok(causes) => causes,
            Err(refusal) => {
                // Whoever gave up meanwhile needs no answer.
                let _ = front.send(Err(refusal));
                return Ok(());
            }
        };
        for cause in causes {
            self.append_entry(cause)?;
            if self.was_interrupted {
                let _ = front.send(Err(Refusal::NotHere));
                return Ok(());
            }
        }
        let position = self.service.mark().position;
        taken_at.store(position.0, Ordering::Release);
        let mut waiter =
            Waiter::new(front, received, (sequence > 0).then_some(position), awaits_reply);
        for (sequence, position, reply) in self.service.replies(channel, received) {
            if !waiter.hold(position, sequence, reply.clone()) {
                break;
            }
        }
        let mut core = self.member.core.lock();
        if matches!(core.role, Role::Primary(_)) {
            core.output_buffer.wait(channel, waiter);
        }
        Ok(())
    }

    fn execute(&mut self, task: Task) -> Result<(), DivergenceError> {
        match task {
            Task::Repeat(entries) => self.repeat(&entries),
            Task::Lead(view) => self.recover(view),
            Task::Begin { view, durable } => self.lead(view, durable),
            Task::Close(id) => {
                self.close(id)?;
                self.flush()
            }
            Task::CloseOrphans { alive } => self.close_orphans(&alive),
            Task::Done { number, problem } => {
                while let Some(first) = self.service.orders().waiting.front()
                    && first.number <= number
                    && self.runs()
                {
                    let problem = problem.clone().filter(|_| first.number == number);
                    let is_refused = problem.is_some();
                    let position = self.append_entry(Cause::Done { problem })?;
                    if is_refused {
                        self.member.last_refusal.store(position.0, Ordering::Release);
                    }
                }
                self.flush()
            }
            Task::Upgrade { cause, answer } => self.upgrade(cause, answer),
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
            Task::Export { path, answer } => {
                let position = self.service.mark().position;
                let export = self.service.export_files(&path).map_err(|fault| fault.0);
                let _ = answer.send(export.map(|export| (export, position)));
                Ok(())
            }
            Task::HandOver => {
                self.member.budget.set_interrupt(false);
                self.member.as_primary(|primary, _| primary.hand_over());
                Ok(())
            }
        }
    }

    fn close(&mut self, id: ChannelId) -> Result<(), DivergenceError> {
        if let Some(channel) = self.service.channel(id).filter(|_| self.runs()) {
            self.append_entry(Cause::Close { channel })?;
            self.member.core.lock().output_buffer.forget(id);
        }
        Ok(())
    }

    /// Closes the channels of fronts that are gone. One that was missed once may have just started.
    fn close_orphans(&mut self, alive: &BTreeSet<u64>) -> Result<(), DivergenceError> {
        let missing: BTreeSet<u64> =
            self.service.fronts().filter(|front| !alive.contains(front)).collect();
        let gone: Vec<u64> = missing.intersection(&self.missing).copied().collect();
        self.missing = missing;
        for front in gone {
            let channels: Vec<_> = self.service.channels_of(front).collect();
            // The youngest first, so that a process is not given those that only wait.
            for (id, _) in channels.into_iter().rev() {
                self.close(id)?;
            }
        }
        self.flush()
    }

    /// Runs what the primary ran.
    fn repeat(&mut self, entries: &[Bytes]) -> Result<(), DivergenceError> {
        for entry in entries {
            let began = self.service.process_kind().map(|_| Instant::now());
            self.service.repeat(entry)?;
            self.member.provenance.lock().note(self.service.module(), self.service.orders());
            self.work += began.map_or(Duration::ZERO, |began| began.elapsed());
            if self.work >= TURN_TIME {
                self.note_repeated();
            }
        }
        self.note_repeated();
        self.count();
        Ok(())
    }

    fn note_repeated(&mut self) {
        let position = self.service.mark().position;
        let base = self.service.base().state.mark();
        let has_worked = self.take_work().is_some();
        self.member.step(|role, _| {
            if let Role::Backup(backup) = role {
                backup.ran(position);
                backup.forget(base.position);
                if has_worked {
                    backup.report_progress();
                }
            }
        });
    }

    /// The work since the last time, once it is worth telling.
    fn take_work(&mut self) -> Option<Duration> {
        (self.work >= TURN_TIME).then(|| std::mem::take(&mut self.work))
    }

    /// Gets what a majority has on disk and this node lacks.
    fn recover(&mut self, view: View) -> Result<(), DivergenceError> {
        // Everything that was held has run: the queue keeps its order.
        let held = self.service.mark().position;
        let Some(journal) = self.member.journal.clone() else {
            return self.lead(view, held);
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
            return Ok(());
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
        Ok(())
    }

    /// Goes on as the primary.
    fn lead(&mut self, view: View, durable: Position) -> Result<(), DivergenceError> {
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
        self.learn_secrets();
        let service = &self.member.deployment.name;
        tracing::info!(service, epoch = %view.epoch, "this node serves the service now");
        if view.backup.is_none() {
            self.member.notify_supervisor(SupervisorRequest::Count);
        }
        self.calls.abandon();
        if self.service.calls().next().is_some() && self.runs() {
            self.append_entry(Cause::TakeOver)?;
        }
        self.flush()
    }

    /// Only a process has secrets.
    fn learn_secrets(&self) {
        if self.service.process_kind().is_some() {
            self.member.learn_secrets();
        }
    }

    fn upgrade(
        &mut self,
        cause: Cause,
        answer: oneshot::Sender<Result<Position, String>>,
    ) -> Result<(), DivergenceError> {
        if !self.runs() {
            let _ = answer.send(Err("the service is busy or moves; try again".to_owned()));
            return Ok(());
        }
        let position = self.append_entry(cause)?;
        let outcome = self.last_fault.take().map_or(Ok(position), Err);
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
        let since = |position| member.core.lock().entries_behind(position);
        member.budget.begin_entry(member.context.now());
        let step =
            self.service.run(cause, self.member.context.wall_ms(), &mut self.environment, since)?;
        member.provenance.lock().note(self.service.module(), self.service.orders());
        for &(channel, sequence, ref reply) in &step.replies {
            if let Reply::Failed(reason) = reply {
                let request = RequestId { channel, reply: sequence };
                member.lines.add(&format!("request {request} has failed: {reason}"));
            }
        }
        self.was_interrupted = step.is_interrupted;
        self.last_fault =
            step.fault.map(|fault| format!("the program could not handle an event: {fault}"));
        if let Some(line) = &self.last_fault {
            member.counts.faults.fetch_add(1, Ordering::Relaxed);
            member.lines.add(line);
        }
        self.entries += 1;
        self.bytes += step.entry.len() as u64;
        let elapsed = began.elapsed();
        self.time += elapsed;
        member.budget.end_entry(elapsed.as_millis() as u64);
        // The backup repeats neither a fault nor what was given up. Events are short enough to be paced by their bytes.
        let is_repeated = self.last_fault.is_none() && !self.was_interrupted;
        if is_repeated && (self.service.process_kind().is_some() || elapsed >= LONG_EVENT_TIME) {
            self.work += elapsed;
        }
        let mut core = member.core.lock();
        let Role::Primary(primary) = &mut core.role else { return Ok(Position::ZERO) };
        let position = primary.append(step.entry);
        for (channel, sequence, reply) in step.replies {
            core.output_buffer.hold(position, channel, sequence, reply);
        }
        Ok(position)
    }

    /// Sends the entries that were made on their way.
    fn send(&mut self) {
        if let Some(work) = self.take_work()
            && let Role::Primary(primary) = &mut self.member.core.lock().role
        {
            primary.worked(u64::try_from(work.as_micros()).unwrap_or(u64::MAX));
        }
        self.calls.follow(&self.service);
        self.publish();
        self.member.flush();
        self.member.unwritten.notify_one();
    }

    /// Sends what was made, and takes a checkpoint if one is due.
    fn flush(&mut self) -> Result<(), DivergenceError> {
        self.send();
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
        self.member.orders.send_if_modified(|(shown, _)| super::orders::mirror(shown, orders));
    }

    fn count(&self) {
        let counts = &self.member.counts;
        *counts.module.lock() = Some(self.service.base().state.module());
        *counts.process.lock() = self.service.process_report();
        counts.position.store(self.service.mark().position.0, Ordering::Relaxed);
        counts.connections.store(self.service.channels() as u64, Ordering::Relaxed);
    }

    fn count_memory(&self) {
        let bytes = self.service.base().image.bytes();
        self.member.counts.memory_bytes.store(bytes, Ordering::Relaxed);
    }
}
