//! What each member of a pair runs: a program, and beside it what makes it exactly-once.
//!
//! The primary makes an [`Entry`] of everything that happens ([`Service::run`]); the backup repeats it
//! ([`Service::repeat`]). Both go through the same code with the same answers, so both come to the same
//! state and even to the same replies: whoever takes over can give them again.
//!
//! An event is all or nothing. A program that traps goes back to the last checkpoint and repeats what
//! came after it, but for that event. Since that takes time, the entry that says so is a checkpoint too.
//!
//! A program is written for events (`events`), or is an ordinary [`process`] (`steps`, with `clients`,
//! `backlog` and `calls`).

mod aging;
mod backlog;
mod base;
mod budget;
mod calls;
mod channels;
mod clients;
mod clock;
mod delivery;
mod digest;
mod entry;
mod events;
mod frame;
mod image;
mod keyed;
pub mod process;
mod program;
mod retries;
mod state;
mod steps;
mod succession;
#[cfg(test)]
mod tests;
mod turn;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

pub use base::Base;
pub use budget::{Budget, INTERRUPTED, Timing};
pub use calls::OpenCall;
pub use channels::{ChannelId, ChannelKind, Reply};
pub use clients::ProcessState;
pub use delivery::{Delivery, Inbound};
pub use entry::{Cause, Entry, EntryError};
pub use frame::Frame;
pub use image::{Chunk, Digest, Image};
pub use keyed::{KEY_REUSED, KEYS_EXHAUSTED, fingerprinted};
pub use program::{
    Event, Fault, Finding, Host, ModuleId, Modules, Number, Order, Program, Question,
};
pub use state::{Ordered, Orders, ServiceState};
pub use turn::Environment;

use crate::{Mark, Position};
use clock::Clock;
use process::{Export, Launch, Process, ProcessKind, ProcessStatus, Setup, Source};
use retries::Retries;
use turn::{Recorded, Turn};

/// How the process of a service is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessReport {
    /// How it gets its clients.
    pub kind: ProcessKind,
    /// Whether it starts, serves or has failed.
    pub status: ProcessStatus,
    /// Bytes of its scratch files.
    pub file_bytes: u64,
    /// Outgoing calls whose response is not complete.
    pub open_calls: u64,
    /// Requests or connections that it has not ended.
    pub clients: u64,
    /// Those of them that its program has not accepted yet.
    pub waiting_clients: u64,
    /// It was launched below format level 5.
    pub has_former_rules: bool,
}

/// What an entry did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The entry, for the log.
    pub entry: Bytes,
    /// Replies that may leave when the entry is safe: channel, number on it, reply.
    pub replies: Vec<(ChannelId, u64, Reply)>,
    /// Why the program could not handle it.
    pub fault: Option<String>,
    /// The cause was [given up](Budget::Time::interrupt), and the entry is a checkpoint instead.
    pub is_interrupted: bool,
}

/// Why a replica cannot go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DivergenceError {
    /// An entry is not one.
    #[error(transparent)]
    Entry(#[from] EntryError),
    /// The program failed where it had not failed before.
    #[error("the program failed at entry {position}, which it had handled before: {fault}")]
    Failed {
        /// The entry.
        position: Position,
        /// What happened.
        fault: Fault,
    },
    /// Two replicas have different states.
    #[error("the state after entry {position} differs from the primary's")]
    Different {
        /// The checkpoint.
        position: Position,
    },
}

/// A program with its clients, timers and orders.
pub struct Service<M: Modules> {
    modules: M,
    program: Box<dyn Program + Send>,
    state: ServiceState,
    base: Base,
    clock: Clock,
    retries: Retries,
    /// Whether a wake that is due goes before the backlog. The two take turns.
    is_wake_next: bool,
}

impl<M: Modules> Service<M> {
    /// A service that has not begun: its first entry has [`Self::first_cause`]. Random bytes come from the
    /// seed, which nobody else shall know.
    ///
    /// # Errors
    /// When there is no program of this module.
    pub fn new(mut modules: M, module: ModuleId, seed: [u8; 32]) -> Result<Self, Fault> {
        let mut program = modules.make(module)?;
        let state = ServiceState::new(module, seed);
        let base = Base::of(program.as_mut(), &state);
        Ok(Self::from_parts(modules, program, state, base))
    }

    /// A service from a state that was taken elsewhere.
    ///
    /// # Errors
    /// When the state is not what it was there.
    pub fn install(mut modules: M, taken: Base) -> Result<Self, DivergenceError> {
        let position = taken.state.mark.position;
        let failed = |fault| DivergenceError::Failed { position, fault };
        let mut program = modules.make(taken.state.module).map_err(failed)?;
        program.restore(&taken.image).map_err(failed)?;
        let base = Base::of(program.as_mut(), &taken.state);
        if base.digest != taken.digest {
            return Err(DivergenceError::Different { position });
        }
        Ok(Self::from_parts(modules, program, taken.state, base))
    }

    fn from_parts(
        modules: M,
        program: Box<dyn Program + Send>,
        state: ServiceState,
        base: Base,
    ) -> Self {
        Self {
            modules,
            program,
            state,
            base,
            clock: Clock::default(),
            retries: Retries::default(),
            is_wake_next: true,
        }
    }

    /// The entries that made the present state.
    pub const fn mark(&self) -> Mark {
        self.state.mark
    }

    /// The state at the last checkpoint.
    pub const fn base(&self) -> &Base {
        &self.base
    }

    /// The state as it is now, which no checkpoint has: for whoever ends the replica and keeps it.
    pub fn present(&mut self) -> Base {
        Base::of(self.program.as_mut(), &self.state)
    }

    /// In how many milliseconds the next timer is due, and which. One whose event failed is due again after
    /// a pause, which doubles with each failure.
    pub fn next_timer(&mut self, now_ms: u64) -> Option<(u64, u64)> {
        let (due_ms, timer) = self.retries.next(&self.state.timers)?;
        let time_ms = self.clock.read(now_ms, self.state.time_ms);
        Some((due_ms.saturating_sub(time_ms), timer))
    }

    /// In how many milliseconds the service wants an entry that nothing outside causes, and its cause.
    pub fn next_due(&mut self, now_ms: u64) -> Option<(u64, Cause)> {
        let Some((process, state)) = self.process() else {
            let (wait_ms, timer) = self.next_timer(now_ms)?;
            return Some((wait_ms, Cause::Timer { timer }));
        };
        let has_input = state.backlog.is_ready(process, state.admits());
        let wake_at_ms = process.wake_at_ms();
        let time_ms = self.clock.read(now_ms, self.state.time_ms);
        match wake_at_ms.map(|at_ms| at_ms.saturating_sub(time_ms)) {
            Some(0) if self.is_wake_next => Some((0, Cause::Wake)),
            _ if has_input => Some((0, Cause::Feed)),
            wait_ms => Some((wait_ms?, Cause::Wake)),
        }
    }

    /// The cause of a new service's first entry. Only a process takes the launch.
    pub fn first_cause(&self, launch: Launch, setup: Option<Setup>) -> Cause {
        match (self.program.process(), setup) {
            (Some(_), Some(setup)) => Cause::LaunchWith { launch, setup },
            (Some(_), None) => Cause::Launch { launch },
            (None, _) => Cause::Start,
        }
    }

    /// A copy of a file or directory among the scratch files of its process, as they are now.
    ///
    /// # Errors
    /// When it has no process, or that has no such path.
    pub fn export_files(&mut self, path: &str) -> Result<Export, Fault> {
        let process = self.program.process_mut();
        process.ok_or_else(|| Fault::new("only a WASI program has files"))?.export_files(path)
    }

    fn process(&self) -> Option<(&dyn Process, &ProcessState)> {
        let state = self.state.process.as_ref()?;
        Some((self.program.process()?, state))
    }

    /// The kind of its process, or `None` for a program that is written for events.
    pub fn process_kind(&self) -> Option<ProcessKind> {
        self.state.process.as_ref().map(|state| state.kind)
    }

    /// How its process is, if it has one.
    pub fn process_report(&self) -> Option<ProcessReport> {
        let (process, state) = self.process()?;
        Some(ProcessReport {
            kind: state.kind,
            status: process.status().clone(),
            file_bytes: process.file_bytes(),
            open_calls: state.calls.open.len() as u64,
            clients: state.clients() as u64,
            waiting_clients: (state.backlog.arrivals() + process.unaccepted_clients()) as u64,
            has_former_rules: process.has_former_rules(),
        })
    }

    /// The open calls, each with its number for [`Cause::Call`].
    pub fn calls(&self) -> impl Iterator<Item = (Number, &OpenCall)> {
        let open = self.state.process.iter().flat_map(|state| &state.calls.open);
        open.map(|(number, call)| (*number, call))
    }

    /// Whether more of a call's response may be logged: it is open, and the process has had all before.
    pub fn wants_progress(&self, call: Number) -> bool {
        let Some(state) = &self.state.process else { return false };
        state.calls.open.get(&call).is_some_and(|open| !state.backlog.has(Source::Call(open.id)))
    }

    /// Checks the clients and the backlog of a process against the channels. For simulators and tests.
    ///
    /// # Panics
    /// When an invariant does not hold.
    pub fn check_invariants(&self) {
        let Some(state) = &self.state.process else { return };
        let kind = self.program.process().map(Process::kind);
        assert_eq!(kind, Some(state.kind), "the state is that of the program");
        let channels = &self.state.channels;
        state
            .check_invariants(|client| channels.is_asked(client) || channels.get(client).is_some());
    }

    /// The module that handles the next event.
    pub const fn module(&self) -> ModuleId {
        self.state.module()
    }

    /// The orders that wait to be carried out.
    pub const fn orders(&self) -> &Orders {
        &self.state.orders
    }

    /// Open channels of a front.
    pub fn channels_of(&self, front: u64) -> impl Iterator<Item = (ChannelId, Number)> {
        let of_front = self.state.channels.all().filter(move |(_, it)| it.id.front == front);
        of_front.map(|(number, channel)| (channel.id, number))
    }

    /// All fronts with open channels, more than once if they have several.
    pub fn fronts(&self) -> impl Iterator<Item = u64> {
        self.state.channels.all().map(|(_, channel)| channel.id.front)
    }

    /// How many channels are open.
    pub fn channels(&self) -> usize {
        self.state.channels.len()
    }

    /// The number of an open channel.
    pub fn channel(&self, id: ChannelId) -> Option<Number> {
        self.state.channels.number(id)
    }

    /// The replies on a channel that its front lacks: number, entry that caused it, reply.
    pub fn replies(
        &self,
        id: ChannelId,
        received: u64,
    ) -> impl Iterator<Item = (u64, Position, &Reply)> {
        let number = self.state.channels.number(id).unwrap_or_default();
        let waiting = self.state.channels.behind(number, received);
        waiting.map(|it| (it.sequence, it.position, &it.reply))
    }

    /// Makes an entry of something that happened now, by the clock of this machine. `since` gives the entries behind a position, which
    /// takes a fault back.
    ///
    /// # Errors
    /// When the program failed in what it had handled before.
    pub fn run(
        &mut self,
        cause: Cause,
        now_ms: u64,
        environment: &mut dyn Environment,
        since: impl FnOnce(Position) -> Vec<Bytes>,
    ) -> Result<Step, DivergenceError> {
        let elapsed_ms = self.clock.read(now_ms, self.state.time_ms) - self.state.time_ms;
        self.is_wake_next = !matches!(cause, Cause::Wake);
        let mut entry = Entry { elapsed_ms, cause, findings: Vec::new(), fault: None };
        let handled = self.handle(&entry, environment);
        let is_interrupted = matches!(&handled, Err(Fault(reason)) if reason == INTERRUPTED);
        let replies = match handled {
            Ok((findings, replies)) => {
                entry.findings = findings;
                replies
            }
            Err(_) if is_interrupted => {
                self.undo(since(self.base.state.mark.position))?;
                entry.cause = Cause::Checkpoint;
                self.skip(&entry, environment)?
            }
            Err(Fault(reason)) => {
                self.undo(since(self.base.state.mark.position))?;
                entry.fault = Some(reason);
                if let Cause::Timer { timer } = entry.cause
                    && let Some(due) = self.state.timers.due(timer)
                {
                    // The entry of a timer would remove it on every replica, even with a fault.
                    entry.cause = Cause::Checkpoint;
                    self.retries.postpone(due, self.state.time_ms.saturating_add(elapsed_ms));
                }
                self.skip(&entry, environment)?
            }
        };
        let bytes = entry.encode();
        self.state.mark = self.state.mark.followed_by(&bytes);
        self.after(&entry)?;
        Ok(Step { entry: bytes, replies, fault: entry.fault, is_interrupted })
    }

    /// Does what an entry did elsewhere, or here before.
    ///
    /// # Errors
    /// When that is not possible: the replica must not go on.
    pub fn repeat(
        &mut self,
        bytes: &[u8],
    ) -> Result<Vec<(ChannelId, u64, Reply)>, DivergenceError> {
        let entry = Entry::decode(bytes)?;
        let replies = if entry.fault.is_some() {
            self.skip(&entry, &mut Recorded::new(Vec::new()))?
        } else {
            let mut recorded = Recorded::new(entry.findings.clone());
            let handled = self.handle(&entry, &mut recorded);
            let position = self.state.mark.position.next();
            handled.map_err(|fault| DivergenceError::Failed { position, fault })?.1
        };
        self.state.mark = self.state.mark.followed_by(bytes);
        self.after(&entry)?;
        Ok(replies)
    }

    /// Goes back to the last checkpoint and repeats what came after it.
    fn undo(&mut self, entries: Vec<Bytes>) -> Result<(), DivergenceError> {
        let position = self.state.mark.position;
        let restored = self.program.restore(&self.base.image);
        restored.map_err(|fault| DivergenceError::Failed { position, fault })?;
        self.state = self.base.state.clone();
        for entry in entries {
            self.repeat(&entry)?;
        }
        Ok(())
    }

    /// Takes a checkpoint if the entry is one, or compares the last one.
    fn after(&mut self, entry: &Entry) -> Result<(), DivergenceError> {
        match entry.cause {
            Cause::Compare { digest } if digest != self.base.digest => {
                Err(DivergenceError::Different { position: self.base.state.mark.position })
            }
            Cause::Checkpoint
            | Cause::Upgrade { .. }
            | Cause::Replace { .. }
            | Cause::ReplaceWith { .. }
            | Cause::Anew { .. } => {
                self.base = Base::of(self.program.as_mut(), &self.state);
                Ok(())
            }
            _ if entry.fault.is_some() => {
                self.base = Base::of(self.program.as_mut(), &self.state);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Does an entry. What it causes bears its position, and it is the next one.
    fn handle(
        &mut self,
        entry: &Entry,
        environment: &mut dyn Environment,
    ) -> Result<Handled, Fault> {
        let Self { modules, program, state, .. } = self;
        in_turn(state, entry, environment, |turn| match &entry.cause {
            Cause::Launch { launch } => {
                succession::launch(modules, program.as_mut(), turn, launch, None)
            }
            Cause::LaunchWith { launch, setup } => {
                succession::launch(modules, program.as_mut(), turn, launch, Some(setup))
            }
            Cause::Upgrade { module } => succession::upgrade(modules, program, turn, *module),
            Cause::Replace { module, launch } => {
                succession::replace(modules, program, turn, *module, launch, None)
            }
            Cause::ReplaceWith { module, launch, setup } => {
                succession::replace(modules, program, turn, *module, launch, Some(setup))
            }
            cause => match program.process_mut() {
                Some(process) => steps::handle(process, turn, cause, None),
                None => events::handle(program.as_mut(), turn, cause),
            },
        })
    }

    /// Does an entry without running the program, which failed at it.
    fn skip(
        &mut self,
        entry: &Entry,
        environment: &mut dyn Environment,
    ) -> Result<Vec<(ChannelId, u64, Reply)>, DivergenceError> {
        let reason = entry.fault.clone().unwrap_or_default();
        let position = self.state.mark.position.next();
        let skipped = in_turn(&mut self.state, entry, environment, |turn| {
            if let Some(process) = self.program.process_mut() {
                return steps::handle(process, turn, &entry.cause, Some(&reason));
            }
            events::skip(turn, &entry.cause, reason);
            Ok(())
        });
        let (_, replies) = skipped.map_err(|fault| DivergenceError::Failed { position, fault })?;
        Ok(replies)
    }
}

type Handled = (Vec<Finding>, Vec<(ChannelId, u64, Reply)>);

fn in_turn(
    state: &mut ServiceState,
    entry: &Entry,
    environment: &mut dyn Environment,
    act: impl FnOnce(&mut Turn<'_>) -> Result<(), Fault>,
) -> Result<Handled, Fault> {
    let before = state.mark;
    state.mark.position = before.position.next();
    state.pass(entry.elapsed_ms);
    let mut turn = Turn::new(state, environment);
    let done = act(&mut turn);
    let made = (turn.findings, turn.replies);
    state.mark = before;
    done.map(|()| made)
}
