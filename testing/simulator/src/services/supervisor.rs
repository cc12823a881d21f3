//! Keeps the service served: finds backups for primaries, and begins it anew when all members are gone.

use std::sync::{Arc, atomic::AtomicBool};

use onefold_pair::{
    Backup, Base, Cause, Installed, Log, Mark, Mode, Primary, ReplicaId, Service, View,
    limits::ABANDONED_MS, process::Launch,
};
use onefold_types::NodeId;

use super::{
    coverage::Branch,
    event::Packet,
    member::Role,
    node::{Question, Then},
    program::{MODULES, TestModules},
    sabotage::Sabotage,
    store::{Call, Snapshot, StoreReply},
    world::World,
};
use crate::{
    clock::MILLISECOND,
    violation::{Checked, Violation},
};

/// How long a primary waits for a node to install a state, beside the time that this may take.
const TRANSFER_PATIENCE_MS: u64 = 2_000;

/// What a process knows of services that are not its own.
#[derive(Default)]
pub(super) struct Supervisor {
    view: Option<View>,
    /// Since when all members are silent.
    abandoned_at: Option<u64>,
    /// What the other member said of having a replica.
    holds: Option<(NodeId, bool)>,
    /// A state on its way to a new backup.
    transfer: Option<Transfer>,
    transfers: u64,
    /// When the store was asked for the view in which this node begins the service.
    begins_at: u64,
    /// The service in the state of its last snapshot, until the durable log was read.
    begun: Option<Begun>,
}

struct Transfer {
    number: u64,
    to: NodeId,
    until_ms: u64,
}

struct Begun {
    service: Service<TestModules>,
    flaw: Arc<AtomicBool>,
    log: Log,
}

impl Supervisor {
    pub(super) const fn view(&self) -> Option<View> {
        self.view
    }

    /// There is another replica here: what the former one sent to others is no matter of its own.
    pub(super) fn forget_transfer(&mut self) {
        self.transfer = None;
    }

    pub(super) fn heard(&mut self, from: NodeId, holds: bool) {
        self.holds = Some((from, holds));
    }
}

fn uninstallable(error: impl std::fmt::Display) -> Violation {
    Violation { invariant: "a state can be installed", detail: error.to_string() }
}

impl World {
    fn supervisor(&mut self, id: NodeId) -> &mut Supervisor {
        &mut self.running(id).expect("it runs").supervisor
    }

    /// Looks whether something is to be done.
    pub(super) fn look(&mut self, id: NodeId) -> Checked {
        let now_ms = self.now_ms(id);
        if !self.running(id).expect("it runs").is_asking(Then::Supervisor) {
            self.ask_store(id, Call::View, Then::Supervisor);
        }
        let is_over = |transfer: &mut Transfer| transfer.until_ms <= now_ms;
        if self.supervisor(id).transfer.take_if(is_over).is_some()
            && let Some(primary) = self.member(id).and_then(|member| member.primary())
        {
            primary.promise(None);
        }
        self.close_silent(id)?;
        let wants_backup = self
            .member(id)
            .and_then(|member| member.primary())
            .is_some_and(|primary| primary.wants_backup());
        if wants_backup && self.supervisor(id).transfer.is_none() {
            self.begin_transfer(id)?;
        }
        self.settle(id)
    }

    /// Sends the whole state to some node that lives.
    fn begin_transfer(&mut self, id: NodeId) -> Checked {
        let ids = self.ids();
        let liveness = &self.running(id).expect("it runs").liveness;
        let others = ids.into_iter().filter(|other| *other != id && !liveness.is_down(*other));
        let others: Vec<NodeId> = others.collect();
        if others.is_empty() {
            return Ok(());
        }
        let to = self.random.pick(&others);
        self.checkpoint(id)?;
        let member = self.member(id).expect("it leads");
        let (life, base) = (member.life, Box::new(member.service.base().clone()));
        let Some(primary) = member.primary() else { return Ok(()) };
        let view = primary.view();
        primary.promise(Some(base.state.mark().position));
        let time_ms = TRANSFER_PATIENCE_MS + 2 * self.plan.transfer_max / MILLISECOND;
        let until_ms = self.now_ms(id) + time_ms;
        let supervisor = self.supervisor(id);
        supervisor.transfers += 1;
        let transfer = supervisor.transfers;
        supervisor.transfer = Some(Transfer { number: transfer, to, until_ms });
        self.send(id, to, Packet::Install { transfer, view, life, base });
        self.ambush(id);
        Ok(())
    }

    /// A state arrives at a node that shall become the backup.
    pub(super) fn install(
        &mut self,
        id: NodeId,
        from: NodeId,
        transfer: u64,
        view: View,
        life: usize,
        base: Base,
    ) -> Checked {
        let mark = base.state.mark();
        let gives_way = self.member(id).is_none_or(|member| match &member.role {
            Role::Primary(primary) => primary.may_be_replaced_by(view),
            Role::Backup(backup) => backup.may_be_replaced_by(view, mark),
            Role::Changing => false,
        });
        if !gives_way {
            self.coverage.hit(Branch::InstalledTooLate);
            self.send(id, from, Packet::Installed { transfer, installed: None });
            return Ok(());
        }
        self.end_member(id, Some(from));
        let (shelf, flaw) = TestModules::new(self.plan.process, self.sabotage);
        let service = Service::install(shelf, base).map_err(uninstallable)?;
        let replica = ReplicaId(self.random.any());
        let backup = Backup::new(id, replica, self.plan.mode, view, Log::after(mark));
        let installed = Some(backup.installed());
        self.host(id, life, Role::Backup(backup), service, flaw, None);
        self.install_forgetful(id);
        self.send(id, from, Packet::Installed { transfer, installed });
        if self.running(id).expect("it runs").liveness.is_down(view.primary) {
            self.node_down(id, view.primary)?;
        }
        Ok(())
    }

    /// A node says what became of the state that it was sent.
    pub(super) fn installed(
        &mut self,
        id: NodeId,
        from: NodeId,
        number: u64,
        installed: Option<Installed>,
    ) -> Checked {
        let now_ms = self.now_ms(id);
        let is_it = |it: &mut Transfer| it.number == number && it.to == from;
        if self.supervisor(id).transfer.take_if(is_it).is_none() {
            return Ok(());
        }
        let Some(primary) = self.member(id).and_then(|member| member.primary()) else {
            return Ok(());
        };
        let is_invited = installed.is_some_and(|it| primary.invite(from, it, now_ms));
        if !is_invited {
            primary.promise(None);
            self.coverage.hit(Branch::InstalledTooLate);
        }
        self.settle(id)
    }

    /// The store answered the supervisor of a node.
    pub(super) fn supervisor_answered(
        &mut self,
        id: NodeId,
        asked: &Question,
        store_reply: StoreReply,
    ) -> Checked {
        match (asked.then, store_reply) {
            (Then::Supervisor, StoreReply::View(view)) => {
                self.consider(id, view);
                Ok(())
            }
            (Then::Begin(next), StoreReply::View(view)) => {
                if view == next && self.member(id).is_none() {
                    self.supervisor(id).begins_at = asked.asked_at;
                    self.ask_store(id, Call::Load, Then::Begin(next));
                }
                Ok(())
            }
            (Then::Begin(next), StoreReply::Snapshot(None)) => {
                // What it is before its first entry has to outlive it, too.
                let seed = self.draw_seed();
                let (shelf, _) = TestModules::new(self.plan.process, self.sabotage);
                let service = Service::new(shelf, MODULES[0], seed).map_err(uninstallable)?;
                let snapshot = Box::new(Snapshot { base: service.base().clone(), life: 0 });
                let call = Call::Save { epoch: next.epoch, snapshot };
                self.ask_store(id, call, Then::Begin(next));
                Ok(())
            }
            (Then::Begin(next), StoreReply::Saved) => {
                self.ask_store(id, Call::Load, Then::Begin(next));
                Ok(())
            }
            (Then::Begin(next), StoreReply::Snapshot(Some(snapshot))) => {
                self.begin(id, next, *snapshot)
            }
            (Then::Begin(next), StoreReply::Log(_, Some(entries))) => {
                self.begin_from_log(id, next, &entries)
            }
            // Somebody else has begun it meanwhile, and written a later snapshot.
            _ => Ok(()),
        }
    }

    /// Whether the service needs this node.
    fn consider(&mut self, id: NodeId, view: View) {
        let now_ms = self.now_ms(id);
        let patience = if self.plan.is_impatient { 0 } else { ABANDONED_MS };
        let next = view.succeeded_by(id, None);
        let running = self.running(id).expect("it runs");
        let is_busy = running.member.is_some() || running.is_beginning();
        let supervisor = &mut running.supervisor;
        if supervisor.view.replace(view) != Some(view) {
            (supervisor.holds, supervisor.abandoned_at) = (None, None);
        }
        if is_busy {
            return;
        }
        let is_down = |node: NodeId| node != id && running.liveness.is_down(node);
        let is_gone = (view.primary == id || is_down(view.primary))
            && view.backup.is_none_or(|backup| backup == id || is_down(backup));
        let since = if is_gone { *supervisor.abandoned_at.get_or_insert(now_ms) } else { now_ms };
        if !is_gone {
            supervisor.abandoned_at = None;
        }
        let is_abandoned = now_ms - since >= patience;
        // Who is named and has nothing needs no patience if the other one has nothing either.
        let is_lost = view.primary == id
            && view.backup.is_none_or(|backup| supervisor.holds == Some((backup, false)));
        if is_lost || is_abandoned {
            self.ask_store(id, Call::Replace { from: view, to: next }, Then::Begin(next));
            self.ambush(id);
        } else if let Some(backup) = view.backup.filter(|_| view.primary == id) {
            self.send(id, backup, Packet::Holds);
        }
    }

    /// Begins the service from its last snapshot.
    fn begin(&mut self, id: NodeId, next: View, snapshot: Snapshot) -> Checked {
        let Snapshot { base, life } = snapshot;
        let mark = base.state.mark();
        let (shelf, flaw) = TestModules::new(self.plan.process, self.sabotage);
        let service = Service::install(shelf, base).map_err(uninstallable)?;
        let log = Log::after(mark);
        if self.plan.mode == Mode::Durable {
            self.supervisor(id).begun = Some(Begun { service, flaw, log });
            let call = Call::Fence { epoch: next.epoch, held: mark.position };
            self.ask_store(id, call, Then::Begin(next));
            return Ok(());
        }
        let is_first = self.history.lives() == 0;
        if !is_first {
            self.coverage.hit(Branch::BegunAnew);
            self.explain(|| format!("n{id} begins anew from {mark:?} of life {life}"));
        }
        let life = self.history.begin_life(mark)?;
        let begins_at = self.supervisor(id).begins_at;
        let primary = Primary::new(id, Mode::Pair, next, log, mark.position, begins_at);
        self.host(id, life, Role::Primary(primary), service, flaw, None);
        self.install_forgetful(id);
        self.note_others(id);
        if !is_first && self.sabotage != Some(Sabotage::SilenceBroken) {
            self.stay_silent(id);
        }
        self.start_if_new(id, mark)?;
        let seed = self.draw_seed();
        self.make(id, Cause::Anew { seed })?;
        self.settle(id)
    }

    fn draw_seed(&mut self) -> [u8; 32] {
        let drawn = self.random.any().to_le_bytes();
        std::array::from_fn(|at| drawn[at % 8])
    }

    /// Goes on where the durable log ends.
    fn begin_from_log(&mut self, id: NodeId, next: View, entries: &[bytes::Bytes]) -> Checked {
        let Some(Begun { mut service, flaw, mut log }) = self.supervisor(id).begun.take() else {
            return Ok(());
        };
        for entry in entries {
            let before = service.mark();
            service.repeat(entry).map_err(uninstallable)?;
            self.history.ran(before, service.mark(), Vec::new());
            log.append(entry.clone());
        }
        let mark = service.mark();
        let life = match self.history.lives() {
            0 => self.history.begin_life(mark)?,
            lives => {
                self.coverage.hit(Branch::BegunFromLog);
                lives - 1
            }
        };
        self.check_leader(next, life, mark)?;
        log.forget(service.base().state.mark().position);
        let (end, begins_at) = (mark.position, self.supervisor(id).begins_at);
        let primary = Primary::new(id, Mode::Durable, next, log, end, begins_at);
        self.host(id, life, Role::Primary(primary), service, flaw, Some(end));
        self.note_others(id);
        self.start_if_new(id, mark)?;
        let seed = self.draw_seed();
        self.make(id, Cause::Reseed { seed })?;
        self.settle(id)
    }

    fn start_if_new(&mut self, id: NodeId, mark: Mark) -> Checked {
        let Some(member) = self.member(id).filter(|_| mark == Mark::default()) else {
            return Ok(());
        };
        let cause = member.service.first_cause(Launch::default(), Some(Default::default()));
        self.make(id, cause)
    }
}
