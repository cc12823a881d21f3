//! A replica of the service on its node, and the entries that it makes as the primary.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, atomic::AtomicBool},
};

use bytes::Bytes;
use onefold_pair::{
    Backup, Base, Cause, ChannelId, DivergenceError, Environment, Finding, Number, Position,
    Primary, Question, Service, View, limits::SILENCE_MS,
};
use onefold_types::NodeId;

use super::{
    calls::Made, coverage::Branch, event::Asked, program::TestModules, sabotage::Sabotage,
    world::World,
};
use crate::{
    clock::{MILLISECOND, Micros},
    violation::{Checked, Violation},
};

/// The work that each entry of a process counts as.
const STEP_MICROS: u64 = 2_000;

pub(super) enum Role {
    Primary(Primary),
    Backup(Backup),
    /// Between two others.
    Changing,
}

/// A front that waits for replies.
pub(super) struct Waiting {
    pub(super) front: NodeId,
    pub(super) asked: Asked,
    /// The entry that took the message, or a later one.
    pub(super) taken: Position,
}

/// A replica of the service.
pub(super) struct Member {
    pub(super) number: u64,
    /// The life of the service that it knows.
    pub(super) life: usize,
    pub(super) role: Role,
    pub(super) service: Service<TestModules>,
    /// Makes the program go wrong once.
    pub(super) flaw: Arc<AtomicBool>,
    pub(super) queue: VecDeque<(NodeId, Asked)>,
    pub(super) waiting: BTreeMap<ChannelId, Waiting>,
    /// When each channel was last heard of here.
    pub(super) heard: BTreeMap<ChannelId, u64>,
    /// The open calls that it has made since it was promoted.
    pub(super) calls: BTreeMap<Number, Made>,
    /// Entries that came and did not run yet.
    pub(super) unrun: VecDeque<Bytes>,
    pub(super) is_running: bool,
    /// Entries since the last checkpoint.
    pub(super) entries: u64,
    /// The last checkpoint, until it is written.
    pub(super) unsaved: Option<Box<Base>>,
    /// The view in which it leads as soon as it can.
    pub(super) leads: Option<View>,
    /// Up to where the log is known to be durable.
    pub(super) durable: Option<Position>,
    /// Answers that were given to keys before it was installed are not known. A bug on purpose.
    pub(super) forgotten: Option<u64>,
    /// Until when it releases nothing, since a former primary may.
    pub(super) silent_until: Micros,
    /// An operator wants the backup to lead.
    pub(super) is_moving: bool,
}

/// What a program reads and says while a primary runs it.
struct Present {
    now: Micros,
    handled: Vec<u64>,
}

impl Environment for Present {
    fn find(&mut self, _: &Question) -> Finding {
        Finding::Found(Bytes::copy_from_slice(&self.now.to_le_bytes()))
    }

    fn log(&mut self, line: &str) {
        self.handled.extend(line.parse::<u64>());
    }
}

pub(super) fn apart(error: &DivergenceError) -> Violation {
    Violation { invariant: "what happened once can be repeated", detail: error.to_string() }
}

impl Member {
    pub(super) const fn primary(&mut self) -> Option<&mut Primary> {
        match &mut self.role {
            Role::Primary(primary) => Some(primary),
            _ => None,
        }
    }

    pub(super) const fn is_primary(&self) -> bool {
        matches!(self.role, Role::Primary(_))
    }

    pub(super) const fn view(&self) -> Option<View> {
        match &self.role {
            Role::Primary(primary) => Some(primary.view()),
            Role::Backup(backup) => Some(backup.view()),
            Role::Changing => None,
        }
    }

    /// Whether everything that it holds has run and is known everywhere.
    pub(super) fn is_settled(&self) -> bool {
        let has_run = match &self.role {
            Role::Primary(primary) => primary.lag_bytes() == 0,
            Role::Backup(backup) => backup.run() == backup.log().end(),
            Role::Changing => false,
        };
        has_run && self.queue.is_empty()
    }
}

impl World {
    /// Puts a replica on a node.
    pub(super) fn host(
        &mut self,
        id: NodeId,
        life: usize,
        role: Role,
        service: Service<TestModules>,
        flaw: Arc<AtomicBool>,
        durable: Option<Position>,
    ) {
        self.members += 1;
        let number = self.members;
        let member = Member {
            number,
            life,
            role,
            service,
            flaw,
            queue: VecDeque::new(),
            waiting: BTreeMap::new(),
            heard: BTreeMap::new(),
            calls: BTreeMap::new(),
            unrun: VecDeque::new(),
            is_running: false,
            entries: 0,
            unsaved: None,
            leads: None,
            durable,
            forgotten: None,
            silent_until: 0,
            is_moving: false,
        };
        let running = self.running(id).expect("it runs");
        running.supervisor.forget_transfer();
        running.member = Some(member);
    }

    pub(super) fn install_forgetful(&mut self, id: NodeId) {
        if self.sabotage == Some(Sabotage::AnswersForgotten) {
            let salt = self.random.any();
            self.member(id).expect("it was installed").forgotten = Some(salt);
        }
    }

    pub(super) fn stay_silent(&mut self, id: NodeId) {
        let (now, now_ms) = (self.now, self.now_ms(id));
        let member = self.member(id).expect("it was hosted");
        member.silent_until = now + SILENCE_MS * MILLISECOND;
        if let Some(primary) = member.primary() {
            primary.await_silence(now_ms);
        }
    }

    /// Makes an entry, if the node still leads.
    pub(super) fn make(&mut self, id: NodeId, cause: Cause) -> Checked {
        let (wall_ms, now) = (self.wall_ms(id), self.now);
        let Self { nodes, history, trace, coverage, .. } = self;
        let running = nodes[id.0 as usize - 1].running.as_mut();
        let Some(member) = running.and_then(|running| running.member.as_mut()) else {
            return Ok(());
        };
        let Member { role: Role::Primary(primary), service, entries, life, .. } = member else {
            return Ok(());
        };
        if !primary.runs() {
            return Ok(());
        }
        if cause == Cause::Feed {
            coverage.hit(Branch::Fed);
        }
        let before = service.mark();
        let mut present = Present { now, handled: Vec::new() };
        let since = |position| primary.log().behind(position).cloned().collect();
        let step = service.run(cause, wall_ms, &mut present, since);
        let step = step.map_err(|error| apart(&error))?;
        service.check_invariants();
        let after = service.mark();
        if step.fault.is_some() {
            coverage.hit(Branch::FaultUndone);
            present.handled.clear();
        }
        trace.show(|| {
            let (position, handled) = (after.position, &present.handled);
            format!("{:>16}n{id} makes entry {position} of life {life}: {handled:?}", "")
        });
        history.ran(before, after, present.handled);
        trace.add(&(id.0, *life, after.position.0, after.chain));
        *entries += 1;
        primary.append(step.entry);
        if service.process_kind().is_some() {
            primary.worked(STEP_MICROS);
        }
        let base = service.base();
        if base.state.mark() == after {
            history.checkpoint(after, base.digest)?;
        }
        Ok(())
    }

    /// Takes an image of the state, and has the backup compare it.
    pub(super) fn checkpoint(&mut self, id: NodeId) -> Checked {
        self.make(id, Cause::Checkpoint)?;
        let Some(member) = self.member(id) else { return Ok(()) };
        let base = member.service.base().clone();
        self.make(id, Cause::Compare { digest: base.digest })?;
        let Some(member) = self.member(id) else { return Ok(()) };
        member.entries = 0;
        if let Some(primary) = member.primary() {
            primary.forget(base.state.mark().position);
        }
        member.unsaved = Some(Box::new(base));
        Ok(())
    }
}
