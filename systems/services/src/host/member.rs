//! The state of one replica that its async tasks and its thread share.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_kv::KvError;
use onefold_pair::process::{Launch, Setup};
use onefold_pair::{
    Backup, BackupOutput, Base, Cause, ChannelId, Epoch, Inbound, Installed, Log, Mark, Message,
    ModuleId, Orders, Position, Primary, ProcessReport, ReplicaId, Service, View,
};
use onefold_types::retry::RetryPolicy;
use onefold_types::service::{ServiceLine, ServiceReport};
use onefold_types::service_options::ServiceOptions;
use onefold_types::{NodeId, Timestamp};
use onefold_worker::{Priority, boxed};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot, watch};

use super::budget::ComputeBudget;
use super::exports::Exports;
use super::halted::Halted;
use super::lines::Lines;
use super::output_buffer::{Answer, OutputBuffer, Refusal, Replies};
use super::provenance::Provenance;
use super::queue::{ClientMessage, Queue, Task};
use super::runner::Runner;
use super::{orders, writer};
use crate::context::Context;
use crate::modules::ModuleLoader;
use crate::state::journal::Journal;
use crate::store::Deployment;
use crate::upstream::UpstreamError;

/// What a replica begins with.
pub(crate) struct Start {
    /// The program and all beside it.
    pub(crate) service: Service<ModuleLoader>,
    /// The entries behind its last checkpoint.
    pub(crate) log: Log,
    pub(crate) role: StartRole,
    /// The durable log of a service that has one.
    pub(crate) journal: Option<Journal>,
}

/// As what a replica begins.
pub(crate) enum StartRole {
    /// As the primary of this view, alone, since the store was asked for it at this time.
    Primary {
        view: View,
        asked_at: u64,
        /// Its first entry. After [`Cause::Anew`], the members of the view before may still answer somebody.
        first_entry: Option<Cause>,
    },
    /// As the backup of this view, or to become it.
    Backup { view: View },
}

/// Why a replica is not here any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MemberEnd {
    /// Another view holds, or the service is removed.
    Replaced,
    /// It cannot go on.
    Failed(String),
}

/// Ticks in which nothing happened after which a replica rests. By then everything that is sent again
/// would have been.
const AWAKE_TICKS: u32 = 10;

/// Of a node's ticks every so-manieth counts for replicas that rest. It is the same for all of them, so
/// that their questions travel together: a node may have many that nobody uses.
const RESTING_TICKS: u64 = 40;

/// How long a snapshot or an upgrade waits to be safe: longer than a stuck backup is waited for.
const SAFE_TIMEOUT: Duration = Duration::from_secs(15);

/// How much later than asked for the primary may say that there are no replies.
pub(crate) const LATENESS: Duration = Duration::from_secs(1);

/// Pause between two looks at whether an entry is safe.
const SAFE_PAUSE: Duration = Duration::from_millis(2);

/// Pause between two looks at whether a snapshot is written.
const SAVED_PAUSE: Duration = Duration::from_millis(50);

/// How long a node that stops waits for the program to end its event.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// What a member wants of the node.
pub(crate) enum SupervisorRequest {
    /// Another backup.
    Backup,
    /// That its fail-over is counted.
    Count,
}

pub(super) enum Role {
    Primary(Primary),
    Backup(Backup),
    /// Between two others, for as long as the core is locked.
    Changing,
    Ended,
}

impl Role {
    fn view(&self) -> Option<View> {
        match self {
            Self::Primary(primary) => Some(primary.view()),
            Self::Backup(backup) => Some(backup.view()),
            Self::Changing | Self::Ended => None,
        }
    }
}

pub(super) struct Core {
    pub(super) role: Role,
    pub(super) output_buffer: OutputBuffer,
    /// Up to where the messages went that the backup has not acknowledged.
    pub(super) under_way: VecDeque<Position>,
    /// The log of a primary that was stopped. Its thread may still have to undo an entry.
    last_log: Log,
}

impl Core {
    /// The entries behind a position, by which a primary undoes a fault.
    pub(super) fn entries_behind(&self, position: Position) -> Vec<Bytes> {
        match &self.role {
            Role::Primary(primary) => primary.log().behind(position).cloned().collect(),
            _ if self.last_log.mark(position).is_none() => Vec::new(),
            _ => self.last_log.behind(position).cloned().collect(),
        }
    }
}

/// What is counted of a replica.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) position: AtomicU64,
    pub(super) memory_bytes: AtomicU64,
    pub(super) connections: AtomicU64,
    pub(super) faults: AtomicU64,
    pub(super) snapshot_ms: AtomicU64,
    /// Up to where the last snapshot has the log, and up to where somebody waits for one.
    saved_position: AtomicU64,
    wanted_position: AtomicU64,
    pub(super) module: Mutex<Option<ModuleId>>,
    pub(super) process: Mutex<Option<ProcessReport>>,
}

/// A replica of a service. Cheap to clone behind its `Arc`.
pub(crate) struct Member {
    pub(crate) deployment: Deployment,
    pub(crate) context: Arc<Context>,
    pub(super) queue: Queue,
    pub(super) core: Mutex<Core>,
    pub(super) lines: Arc<Lines>,
    pub(super) counts: Counts,
    /// The orders that wait, as of the last event, and up to where they are safe.
    pub(super) orders: watch::Sender<(Orders, Position)>,
    /// The number of the first order that no other primary can have carried out.
    pub(super) first_own_order: AtomicU64,
    /// The position of the last entry of this primary which says that an order was refused.
    pub(super) last_refusal: AtomicU64,
    pub(super) provenance: Mutex<Provenance>,
    pub(crate) journal: Option<Journal>,
    pub(crate) halted: Halted,
    pub(crate) budget: Arc<ComputeBudget>,
    pub(crate) exports: Exports,
    /// The epoch in which this replica began to lead: the durable log is fenced with it.
    pub(super) fenced: AtomicU64,
    /// Raised when there is more for the durable log.
    pub(super) unwritten: Notify,
    /// Why the durable log keeps refusing a write.
    pub(crate) log_error: Mutex<Option<String>>,
    end: watch::Sender<Option<MemberEnd>>,
    pub(super) requests: mpsc::Sender<(String, SupervisorRequest)>,
    /// Ticks since something happened.
    pub(super) quiet_ticks: AtomicU32,
}

impl Member {
    /// Starts a replica from a service in the state that its position says.
    pub(crate) fn start(
        context: Arc<Context>,
        deployment: Deployment,
        start: Start,
        requests: mpsc::Sender<(String, SupervisorRequest)>,
    ) -> std::io::Result<Arc<Self>> {
        let Start { service, log, role, journal } = start;
        let (node, mode) = (context.node, deployment.mode);
        let (StartRole::Primary { view: View { epoch, .. }, .. }
        | StartRole::Backup { view: View { epoch, .. } }) = role;
        let first_entry = match &role {
            StartRole::Primary { first_entry, .. } => first_entry.clone(),
            StartRole::Backup { .. } => None,
        };
        let role = match role {
            StartRole::Primary { view, asked_at, .. } => {
                let durable = log.end();
                let mut primary = Primary::new(node, mode, view, log, durable, asked_at);
                if matches!(first_entry, Some(Cause::Anew { .. })) {
                    primary.await_silence(context.now());
                }
                Role::Primary(primary)
            }
            StartRole::Backup { view } => {
                let replica = ReplicaId(rand::random());
                Role::Backup(Backup::new(node, replica, mode, view, log))
            }
        };
        let orders = (service.orders().clone(), Position::ZERO);
        let is_first_primary = epoch == Epoch(1);
        let first_own_order = if is_first_primary { 0 } else { service.orders().next };
        let member = Arc::new(Self {
            deployment,
            context,
            queue: Queue::default(),
            core: Mutex::new(Core {
                role,
                output_buffer: OutputBuffer::default(),
                under_way: VecDeque::new(),
                last_log: Log::default(),
            }),
            lines: Arc::default(),
            counts: Counts::default(),
            orders: watch::Sender::new(orders),
            first_own_order: AtomicU64::new(first_own_order),
            last_refusal: AtomicU64::new(0),
            provenance: Mutex::new(Provenance::new(service.module())),
            journal,
            halted: Halted::default(),
            budget: Arc::default(),
            exports: Exports::default(),
            fenced: AtomicU64::new(epoch.0),
            unwritten: Notify::new(),
            log_error: Mutex::default(),
            end: watch::Sender::new(None),
            requests,
            quiet_ticks: AtomicU32::new(0),
        });
        let name = format!("service-{}", member.deployment.name);
        let runner = Runner::new(Arc::clone(&member), service);
        std::thread::Builder::new().name(name).spawn(move || {
            Priority::Data.adopt();
            runner.run(first_entry)
        })?;
        member.context.runtime.spawn(boxed(orders::execute(Arc::clone(&member))));
        if let Some(journal) = member.journal.clone() {
            member.context.runtime.spawn(boxed(writer::write(Arc::clone(&member), journal)));
        }
        member.step(|_, _| {});
        Ok(member)
    }

    /// Why the replica ended, if it did.
    pub(crate) fn end(&self) -> Option<MemberEnd> {
        self.end.borrow().clone()
    }

    /// Awaits something, and gives it up when the replica ends.
    pub(crate) async fn unless_ended<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut end = self.end.subscribe();
        tokio::select! {
            outcome = work => Some(outcome),
            _ = end.wait_for(Option::is_some) => None,
        }
    }

    /// Whether the service is halted, or its node is fenced.
    pub(super) fn holds_output(&self) -> bool {
        self.halted.current().is_some() || self.context.is_fenced.load(Ordering::Relaxed)
    }

    /// Passes a client's message to the program, and waits for replies for as long as `wait`. Whatever it
    /// says but a refusal means that the message is safe.
    pub(crate) async fn ask(self: &Arc<Self>, inbound: Inbound, wait: Duration) -> Answer {
        let check = || if self.holds_output() { Err(Refusal::NotHere) } else { Ok(()) };
        check()?;
        let answer = self.enqueue(inbound, wait).await;
        // The last snapshot may have been made before the message was run.
        check().and(answer)
    }

    async fn enqueue(self: &Arc<Self>, inbound: Inbound, wait: Duration) -> Answer {
        let is_question = inbound.sequence == 0;
        let (front, answer) = oneshot::channel();
        let taken_at = Arc::new(AtomicU64::new(u64::MAX));
        let asked = ClientMessage { inbound, front, taken_at: Arc::clone(&taken_at) };
        if self.queue.push_message(asked).is_err() {
            return match self.end() {
                Some(_) => Err(Refusal::NotHere),
                None => Err(Refusal::Final(UpstreamError::Overloaded)),
            };
        }
        if let Ok(answer) = tokio::time::timeout(wait, answer).await {
            // Who lets go of it without a word has ended.
            return answer.unwrap_or(Err(Refusal::NotHere));
        }
        // A primary with nothing to release has let its contact with the store lapse, and has to renew it first.
        let taken_at = taken_at.load(Ordering::Acquire);
        if is_question {
            return Ok(Replies::new());
        }
        if taken_at != u64::MAX {
            match tokio::time::timeout(LATENESS, self.is_safe(Position(taken_at))).await {
                Ok(true) => return Ok(Replies::new()),
                Ok(false) => {}
                Err(_) => return Err(Refusal::NotHere),
            }
        }
        if self.budget.is_computing(self.context.now()) {
            return Err(Refusal::Final(UpstreamError::computing()));
        }
        let reason = "it takes longer than usual to make a request safe".to_owned();
        Err(Refusal::Final(UpstreamError::Unavailable { reason }))
    }

    /// Up to where the output rule lets things leave, if this is the primary.
    fn released(&self) -> Option<Position> {
        match &self.core.lock().role {
            Role::Primary(primary) => Some(primary.released(self.context.now())),
            _ => None,
        }
    }

    /// The output rule for what is no reply: waits until no fail-over can undo an entry. False when that
    /// does not come to pass here and soon.
    pub(crate) async fn is_safe(self: &Arc<Self>, position: Position) -> bool {
        let until = Instant::now() + SAFE_TIMEOUT;
        while let Some(released) = self.released().filter(|_| Instant::now() < until) {
            if released >= position {
                return true;
            }
            self.keep_contact();
            tokio::time::sleep(SAFE_PAUSE).await;
        }
        false
    }

    /// Ends if a state that arrives from the primary of a view may take this replica's place. One that comes
    /// late may not: this replica may have acknowledged what it lacks.
    pub(crate) fn yield_to(&self, view: View, taken: Mark) -> bool {
        let mut core = self.core.lock();
        let gives_way = match &core.role {
            Role::Primary(primary) => primary.may_be_replaced_by(view),
            Role::Backup(backup) => backup.may_be_replaced_by(view, taken),
            Role::Changing | Role::Ended => true,
        };
        if gives_way {
            core.role = Role::Ended;
        }
        gives_way
    }

    /// The client of a channel is gone.
    pub(crate) fn close(&self, channel: ChannelId) {
        self.queue.push_task(Task::Close(channel));
    }

    /// A message of the other member arrived.
    pub(crate) fn receive(self: &Arc<Self>, from: NodeId, message: Message) {
        self.step(|role, now| match role {
            Role::Primary(primary) => primary.receive(from, message, now),
            Role::Backup(backup) => backup.receive(from, message),
            Role::Changing | Role::Ended => {}
        });
    }

    /// A node fell silent, or restarted.
    pub(crate) fn node_down(self: &Arc<Self>, node: NodeId) {
        self.step(|role, now| match role {
            Role::Primary(primary) => primary.node_down(node),
            Role::Backup(backup) => backup.node_down(node, now),
            Role::Changing | Role::Ended => {}
        });
    }

    /// The node that this replica sends its log to, or gets it from.
    pub(crate) fn partner(&self) -> Option<NodeId> {
        match &self.core.lock().role {
            Role::Primary(primary) => primary.partner(),
            Role::Backup(backup) => backup.view().members().find(|it| *it != self.context.node),
            Role::Changing | Role::Ended => None,
        }
    }

    /// See [`Primary::expect_relay`].
    pub(crate) fn expect_relay(self: &Arc<Self>, is_expected: bool) {
        self.as_primary(|primary, _| primary.expect_relay(is_expected));
    }

    /// Has a primary ask the store even if no client waits. Without an answer it tells its backup to take
    /// over.
    pub(crate) fn keep_contact(self: &Arc<Self>) {
        self.as_primary(Primary::keep_contact);
    }

    /// Time passed.
    pub(crate) fn tick(self: &Arc<Self>, tick: u64) {
        let quiet = self.quiet_ticks.fetch_add(1, Ordering::Relaxed);
        if quiet >= AWAKE_TICKS && !tick.is_multiple_of(RESTING_TICKS) {
            return;
        }
        self.advance(|role, now| match role {
            Role::Primary(primary) => primary.tick(now),
            Role::Backup(backup) => backup.tick(now),
            Role::Changing | Role::Ended => {}
        });
    }

    /// Whether this is the primary, and wants a backup.
    pub(crate) fn wants_backup(&self) -> bool {
        matches!(&self.core.lock().role, Role::Primary(primary) if primary.wants_backup())
    }

    /// Whether clients are connected.
    pub(crate) fn has_clients(&self) -> bool {
        self.counts.connections.load(Ordering::Relaxed) > 0
    }

    /// Closes the channels of fronts that are not among these, if they were not the last time either.
    pub(crate) fn close_orphans(&self, alive: BTreeSet<u64>) {
        self.queue.push_task(Task::CloseOrphans { alive });
    }

    /// Whether this is the primary, and another node would take over.
    pub(crate) fn has_backup(&self) -> bool {
        matches!(&self.core.lock().role, Role::Primary(it) if it.view().backup.is_some())
    }

    /// Whether this is the primary.
    pub(crate) fn leads(&self) -> bool {
        matches!(&self.core.lock().role, Role::Primary(_))
    }

    /// What the primary has to know of a backup that was just installed.
    pub(crate) fn installed(&self) -> Option<Installed> {
        match &self.core.lock().role {
            Role::Backup(backup) => Some(backup.installed()),
            _ => None,
        }
    }

    /// The view that this replica serves or follows.
    pub(crate) fn view(&self) -> Option<View> {
        self.core.lock().role.view()
    }

    /// Keeps the log behind a position for a node that the state is on its way to.
    pub(crate) fn promise(self: &Arc<Self>, behind: Option<Position>) {
        self.as_primary(|primary, _| primary.promise(behind));
    }

    /// A node installed the state. False if that came too late.
    pub(crate) fn invite(self: &Arc<Self>, node: NodeId, installed: Installed) -> bool {
        self.as_primary(|primary, now| primary.invite(node, installed, now)) == Some(true)
    }

    /// The state as it is now; `None` when the replica ends or hands over.
    pub(crate) async fn image(&self) -> Option<Base> {
        let (answer, image) = oneshot::channel();
        self.queue.push_task(Task::Image { answer });
        image.await.ok()
    }

    /// Puts another module in the place of the present one; says why that failed. `None` when it is not
    /// known which one holds.
    pub(crate) async fn upgrade(self: &Arc<Self>, module: ModuleId) -> Option<Option<String>> {
        self.change_program(Cause::Upgrade { module }).await
    }

    /// Like [`Self::upgrade`], but the memory is lost. A process gets the files of the one before, and `launch`.
    pub(crate) async fn replace(
        self: &Arc<Self>,
        module: ModuleId,
        launch: Launch,
        setup: Option<Setup>,
    ) -> Option<Option<String>> {
        self.change_program(Cause::replacing(module, launch, setup)).await
    }

    /// Begins a copy of the scratch files at a path, once no failover can undo what they hold.
    pub(crate) async fn export(self: &Arc<Self>, copy: u64, path: String) -> Result<(), String> {
        let moved = "it has moved meanwhile; try again";
        let (answer, exported) = oneshot::channel();
        self.queue.push_task(Task::Export { path, answer });
        let (export, position) = exported.await.map_err(|_| moved)??;
        if !self.is_safe(position).await {
            return Err(moved.to_owned());
        }
        self.exports.begin(copy, export)
    }

    async fn change_program(self: &Arc<Self>, cause: Cause) -> Option<Option<String>> {
        let (answer, upgraded) = oneshot::channel();
        self.queue.push_task(Task::Upgrade { cause, answer });
        match upgraded.await.ok()? {
            Ok(position) => self.is_safe(position).await.then_some(None),
            Err(reason) => Some(Some(reason)),
        }
    }

    /// Lets the backup lead as soon as it has everything. A long computation begins again there.
    pub(crate) fn hand_over(&self) {
        self.budget.set_interrupt(self.has_backup());
        self.queue.push_task(Task::HandOver);
    }

    /// Ends the replica, and says its last state and the epoch whose member it was.
    pub(crate) async fn stop(self: &Arc<Self>) -> Option<(Epoch, Base)> {
        let node = self.context.node;
        let view = {
            // From here on nothing is acknowledged or answered that the last state would lack.
            let mut core = self.core.lock();
            let view = core.role.view();
            if let Role::Primary(primary) = std::mem::replace(&mut core.role, Role::Ended) {
                core.last_log = primary.log().clone();
            }
            core.output_buffer.close(&Refusal::NotHere);
            view
        };
        self.budget.set_interrupt(true);
        let (answer, last) = oneshot::channel();
        self.queue.push_task(Task::Stop { answer });
        let last = tokio::time::timeout(STOP_TIMEOUT, last).await;
        self.finish(MemberEnd::Replaced);
        let view = view.filter(|view| view.names(node))?;
        let Ok(last) = last else {
            let service = &self.deployment.name;
            tracing::warn!(
                service,
                "its state is not kept on this node: the program is still busy"
            );
            return None;
        };
        Some((view.epoch, last.ok()?))
    }

    /// Has the log mask the secrets of some options.
    pub(crate) fn mask(&self, options: ServiceOptions) {
        self.lines.mask(options);
    }

    /// The same for the options that the service has now, which it returns.
    pub(crate) async fn mask_stored(&self) -> Result<ServiceOptions, KvError> {
        let stored = self.context.store.options(&self.deployment).await?;
        self.mask(stored.clone());
        Ok(stored)
    }

    /// The same for a replica that begins to lead, which does not wait for it.
    pub(super) fn learn_secrets(self: &Arc<Self>) {
        let member = Arc::clone(self);
        let learning = async move {
            let mut backoff = RetryPolicy::BACKGROUND.backoff();
            while let Some(Err(error)) = member.unless_ended(member.mask_stored()).await {
                tracing::debug!(service = member.deployment.name, "reading its options: {error}");
                tokio::time::sleep(backoff.next_pause()).await;
            }
        };
        self.context.runtime.spawn(onefold_worker::boxed(learning));
    }

    /// The last lines of the service's log.
    pub(crate) fn lines(&self) -> Vec<ServiceLine> {
        self.lines.get()
    }

    /// When the state was last written to the cluster's files.
    pub(crate) fn note_snapshot(&self, at: Timestamp, position: Position) {
        self.counts.saved_position.store(position.0, Ordering::Relaxed);
        self.counts.snapshot_ms.store(at.get(), Ordering::Relaxed);
    }

    /// Whether somebody waits for a snapshot.
    pub(crate) fn wants_snapshot(&self) -> bool {
        let Counts { saved_position, wanted_position, .. } = &self.counts;
        saved_position.load(Ordering::Relaxed) < wanted_position.load(Ordering::Relaxed)
    }

    /// Asks for a snapshot of the present state, and waits a while for it.
    pub(crate) async fn until_saved(&self) {
        let Counts { position, wanted_position, .. } = &self.counts;
        wanted_position.store(position.load(Ordering::Relaxed), Ordering::Relaxed);
        let until = Instant::now() + SAFE_TIMEOUT;
        while self.wants_snapshot() && self.leads() && Instant::now() < until {
            tokio::time::sleep(SAVED_PAUSE).await;
        }
    }

    /// The module that runs.
    pub(crate) fn module(&self) -> Option<ModuleId> {
        *self.counts.module.lock()
    }

    /// How the process is, if the program is one.
    pub(crate) fn process(&self) -> Option<ProcessReport> {
        self.counts.process.lock().clone()
    }

    /// What this replica says of itself.
    pub(crate) fn report(&self) -> ServiceReport {
        let lag_bytes = match &self.core.lock().role {
            Role::Primary(primary) => primary.lag_bytes(),
            _ => 0,
        };
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let snapshot = count(&self.counts.snapshot_ms);
        ServiceReport {
            position: Position(count(&self.counts.position)),
            lag_bytes,
            memory_bytes: count(&self.counts.memory_bytes),
            connections: count(&self.counts.connections),
            faults: count(&self.counts.faults),
            fail_overs: 0,
            snapshot: (snapshot > 0).then_some(Timestamp(snapshot)),
        }
    }

    /// Orders that are not carried out yet.
    pub(crate) fn waiting_orders(&self) -> u64 {
        self.orders.borrow().0.waiting.len() as u64
    }

    /// Ends without its thread's help.
    pub(crate) fn finish(&self, why: MemberEnd) {
        let mut core = self.core.lock();
        if let Role::Backup(backup) = &mut core.role
            && matches!(why, MemberEnd::Failed(_))
        {
            backup.withdraw();
            for output in backup.take_outputs() {
                if let BackupOutput::Send { to, message } = output {
                    self.send(to, message);
                }
            }
        }
        core.role = Role::Ended;
        core.output_buffer.close(&Refusal::NotHere);
        drop(core);
        self.queue.end();
        self.budget.set_interrupt(true);
        self.end.send_if_modified(|end| {
            let is_first = end.is_none();
            end.get_or_insert(why);
            is_first
        });
        // Whoever carries out orders or writes the log looks up.
        self.orders.send_modify(|_| {});
        self.unwritten.notify_one();
    }
}
