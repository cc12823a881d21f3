//! Stepping a replica's core, and carrying out what it says.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use onefold_pair::{BackupOutput, Message, Mode, Position, Primary, PrimaryOutput, View};
use onefold_transport::Class;
use onefold_types::NodeId;
use onefold_worker::boxed;

use super::envelope::{Envelope, MESSAGES};
use super::member::{Core, Member, MemberEnd, Role, SupervisorRequest};
use super::output_buffer::Refusal;
use super::queue::Task;
use crate::store::Deployment;

/// Messages with entries that may be on their way to the backup at once. What comes meanwhile goes together
/// in the next one: under load that costs both members far less than a message for each request.
const MESSAGES_UNDER_WAY_MAX: usize = 2;

impl Member {
    /// Sends entries that were made, unless enough are on their way: then they go when the next word of the
    /// backup comes, or time passes.
    pub(super) fn flush(self: &Arc<Self>) {
        let is_full = self.core.lock().under_way.len() >= MESSAGES_UNDER_WAY_MAX;
        self.step(|role, now| {
            if let Role::Primary(primary) = role
                && !is_full
            {
                primary.feed(now);
            }
        });
    }

    /// A step that only a primary takes.
    pub(super) fn as_primary<T>(
        self: &Arc<Self>,
        step: impl FnOnce(&mut Primary, u64) -> T,
    ) -> Option<T> {
        let mut outcome = None;
        self.step(|role, now| {
            if let Role::Primary(primary) = role {
                outcome = Some(step(primary, now));
            }
        });
        outcome
    }

    /// Does something that wakes a replica which rests.
    pub(super) fn step(self: &Arc<Self>, step: impl FnOnce(&mut Role, u64)) {
        self.quiet_ticks.store(0, Ordering::Relaxed);
        self.advance(step);
    }

    /// Steps the core, lets replies go that may, and does what the core says.
    pub(super) fn advance(self: &Arc<Self>, step: impl FnOnce(&mut Role, u64)) {
        let now = self.context.now();
        let mut core = self.core.lock();
        step(&mut core.role, now);
        let mut end = None;
        match &mut core.role {
            Role::Primary(_) => end = self.handle_primary_output(&mut core, now),
            Role::Backup(backup) => {
                for output in backup.take_outputs() {
                    self.quiet_ticks.store(0, Ordering::Relaxed);
                    end = end.or(self.handle_backup_output(output));
                }
            }
            Role::Changing | Role::Ended => {}
        }
        drop(core);
        if let Some(end) = end {
            self.finish(end);
        }
    }

    fn handle_primary_output(self: &Arc<Self>, core: &mut Core, now: u64) -> Option<MemberEnd> {
        let Core { role, output_buffer, under_way, .. } = core;
        let Role::Primary(primary) = role else { return None };
        let released = primary.released(now);
        output_buffer.release(released);
        while under_way.pop_front_if(|end| *end <= released).is_some() {}
        let has_orders = !self.orders.borrow().0.waiting.is_empty();
        if output_buffer.is_waiting() || has_orders {
            self.quiet_ticks.store(0, Ordering::Relaxed);
            primary.keep_contact(now);
        }
        if has_orders {
            self.orders.send_if_modified(|(_, safe)| std::mem::replace(safe, released) < released);
        }
        self.queue.set_accepts(primary.accepts());
        let mut has_handed_over = false;
        for output in primary.take_outputs() {
            self.quiet_ticks.store(0, Ordering::Relaxed);
            match output {
                PrimaryOutput::Send { to, message } => {
                    if let Message::Records(records) = &message
                        && !records.entries.is_empty()
                        && self.deployment.mode == Mode::Pair
                    {
                        let count = records.entries.len() as u64;
                        under_way.push_back(Position(records.after.position.0 + count));
                    }
                    self.send(to, message);
                }
                PrimaryOutput::Propose { from, to } => self.propose(from, to),
                PrimaryOutput::Ask => self.ask_store(),
                PrimaryOutput::Lost(_) => {
                    self.notify_supervisor(SupervisorRequest::Backup);
                }
                PrimaryOutput::HandedOver(_) => has_handed_over = true,
                PrimaryOutput::Ended(_) => return Some(MemberEnd::Replaced),
            }
        }
        if !has_handed_over {
            return None;
        }
        // What is here is what the new primary has.
        output_buffer.close(&Refusal::NotHere);
        if let Role::Primary(primary) = std::mem::replace(role, Role::Changing) {
            *role = Role::Backup(primary.demote());
        }
        self.queue.set_accepts(false);
        // Its thread breaks off the outgoing calls.
        self.queue.nudge();
        None
    }

    fn handle_backup_output(self: &Arc<Self>, output: BackupOutput) -> Option<MemberEnd> {
        match output {
            BackupOutput::Send { to, message } => self.send(to, message),
            BackupOutput::Run(entries) => self.queue.push_task(Task::Repeat(entries)),
            BackupOutput::Propose { from, to } => self.propose(from, to),
            BackupOutput::Ask => self.ask_store(),
            BackupOutput::Lead(view) => self.queue.push_task(Task::Lead(view)),
            BackupOutput::Ended(_) => return Some(MemberEnd::Replaced),
        }
        None
    }

    /// Tells the node what is wanted. It looks by itself, too.
    pub(super) fn notify_supervisor(&self, request: SupervisorRequest) {
        let _ = self.requests.try_send((self.deployment.name.clone(), request));
    }

    pub(super) fn send(&self, to: NodeId, message: Message) {
        let Deployment { name: service, token, .. } = &self.deployment;
        let envelope = Envelope { service: service.clone(), token: *token, message }.encode();
        self.context.peers.send_by(to, Class::Call, MESSAGES, envelope);
    }

    fn propose(self: &Arc<Self>, from: View, to: View) {
        let (store, service) = (self.context.store.clone(), self.deployment.name.clone());
        self.stored(async move { Some(store.replace(&service, from, to).await) });
    }

    /// Has the core learn the present view.
    pub(crate) fn ask_store(self: &Arc<Self>) {
        let (store, service) = (self.context.store.clone(), self.deployment.name.clone());
        // Without an answer it is asked again.
        self.stored(async move { store.view(&service).await.ok() });
    }

    /// Has the core learn what the store says.
    fn stored(
        self: &Arc<Self>,
        asking: impl Future<Output = Option<Option<View>>> + Send + 'static,
    ) {
        let member = Arc::clone(self);
        self.context.runtime.spawn(boxed(async move {
            let asked_at = member.context.now();
            match member.unless_ended(asking).await.flatten() {
                Some(Some(view)) => member.step(|role, _| match role {
                    Role::Primary(primary) => primary.stored(view, asked_at),
                    Role::Backup(backup) => backup.stored(view, asked_at),
                    Role::Changing | Role::Ended => {}
                }),
                Some(None) => member.finish(MemberEnd::Replaced),
                None => {}
            }
        }));
    }
}
