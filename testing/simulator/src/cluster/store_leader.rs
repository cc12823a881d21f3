//! What the leader of a store does by itself, as the tasks of a real node do.

use std::{collections::BTreeMap, sync::atomic::Ordering, time::Duration};

use onefold_checker::history::Answer;
use onefold_kv_core::{
    DeleteRangeRequest, LeaseId,
    leader::{AutoCompaction, Found, Inherited, LeaderCommand, LeaseTable},
    store::{
        Change, Question, Revoke,
        question::{Leases, Status},
    },
};
use onefold_types::{NodeId, Term};

use super::{
    clock::{MILLISECOND, Micros, SECOND},
    coverage::Branch,
    event::{Event, Outcome},
    history::OpId,
    sabotage::Sabotage,
    store::{convert::Answered, observer::StoreObserver},
    world::World,
};
use crate::violation::{Checked, Violation, ensure};

/// How often the leader looks after its leases.
const TICK: Micros = 200 * MILLISECOND;

/// Ticks between two looks at what else is to be done.
const UPKEEP_TICKS: u64 = 5;

/// Leases ended, and noted, in one tick.
const EXPIRIES_MAX: usize = 5;
const NOTES_MAX: usize = 3;

/// A pause of a process up to this long may count as time in which it ran.
pub(super) const PAUSE_UNNOTICED_MAX: Micros = 1_300 * MILLISECOND;

/// What one node knows of one store beside its state.
pub(super) struct StoreDriver {
    pub(super) observer: StoreObserver,
    /// The term in which this node leads, if it does.
    leads: Option<Term>,
    is_announced: bool,
    announcing: bool,
    noting: bool,
    clearing: u32,
    sweeping: bool,
    is_upkeep_pending: bool,
    ticks: u64,
    /// The time that each lease had left when it was entered or renewed here, and how long the process
    /// had run by then.
    counted: BTreeMap<LeaseId, (Micros, Micros)>,
}

/// What a leader proposes by itself.
#[derive(Clone, Copy, Debug)]
pub(super) enum Own {
    /// That it counts the time of leases.
    Lead(Term),
    /// That a lease ends.
    Expire(LeaseId),
    /// What leases have left.
    Note,
    /// That a lease, which a client has renewed, has all of its time.
    Clear { op: OpId, lease: LeaseId, term: Term, left: Duration },
    /// A step of compaction.
    Sweep,
    /// That history goes, or what room there is.
    Upkeep,
}

impl StoreDriver {
    pub(super) fn new(ring_revisions_max: usize) -> Self {
        let observer = StoreObserver::default();
        observer.heard().hub.keep_at_most(ring_revisions_max);
        Self {
            observer,
            leads: None,
            is_announced: false,
            announcing: false,
            noting: false,
            clearing: 0,
            sweeping: false,
            is_upkeep_pending: false,
            ticks: 0,
            counted: BTreeMap::new(),
        }
    }

    /// The time is this.
    pub(super) fn show(&self, time: Micros) {
        self.observer.shown.store(time, Ordering::Relaxed);
    }
}

impl World {
    /// Tells a node's store driver what time it is.
    pub(super) fn show_time(&mut self, id: NodeId, group: usize) {
        let time = self.node(id).clock.monotonic(self.now);
        if let Some(driver) = self.hosted(id, group).and_then(|hosted| hosted.driver.as_ref()) {
            driver.show(time);
        }
    }

    fn ran(&mut self, id: NodeId) -> Micros {
        let now = self.now;
        self.node_mut(id).ran(now)
    }

    /// What a replica's store has committed becomes known.
    pub(super) fn note_committed(&mut self, id: NodeId, group: usize) -> Checked {
        let (now, options) = (self.now, self.plan.store.options);
        let Some(hosted) = self.hosted(id, group) else { return Ok(()) };
        let Some(driver) = hosted.driver.as_ref() else { return Ok(()) };
        let changes = std::mem::take(&mut driver.observer.heard().committed);
        let compacted = driver.observer.heard().position.compacted;
        let account = &mut self.accounts[group];
        account.committed(group, id, changes)?;
        if options.auto_compaction != AutoCompaction::Off {
            account.compacted(compacted, now);
        }
        self.send_update(id, group);
        Ok(())
    }

    /// Whether a node leads may have changed.
    pub(super) fn note_leadership(&mut self, id: NodeId, group: usize) {
        self.show_time(id, group);
        let note_interval = self.plan.store.options.lease_checkpoint_interval;
        let life = self.node(id).life;
        let forgets = self.sabotage == Some(Sabotage::WatchForgetsAtElection);
        let Some(hosted) = self.hosted(id, group) else { return };
        let leads = hosted.leads;
        let Some(driver) = hosted.driver.as_mut() else { return };
        if driver.leads == leads {
            return;
        }
        driver.leads = leads;
        let driver = hosted.driver();
        driver.is_announced = false;
        driver.announcing = false;
        driver.noting = false;
        driver.clearing = 0;
        driver.sweeping = false;
        driver.is_upkeep_pending = false;
        driver.counted.clear();
        if forgets {
            let view = hosted.state.view();
            for watching in hosted.watches.values_mut() {
                let _ = watching.next(&view);
            }
        }
        let driver = hosted.driver();
        match leads {
            Some(term) => {
                driver
                    .observer
                    .lease_table(|lease_table, now| lease_table.open(term, note_interval, now));
                self.schedule(1, Event::LeaderTick { node: id, life, group, term });
            }
            None => driver.observer.heard().lease_table.close(),
        }
    }

    /// The leader looks after its store.
    pub(super) fn leader_tick(&mut self, id: NodeId, group: usize, term: Term) -> Checked {
        let Some(hosted) = self.hosted(id, group) else { return Ok(()) };
        if hosted.driver.as_ref().is_none_or(|driver| driver.leads != Some(term)) {
            return Ok(());
        }
        self.count_stall(id, group);
        self.show_time(id, group);
        let hosted = self.hosted(id, group).expect("it leads");
        let driver = hosted.driver();
        driver.ticks += 1;
        driver.observer.lease_table(LeaseTable::tick);
        if driver.is_announced {
            self.count_leases(id, group, term)?;
            self.end_leases(id, group, term)?;
            self.note_leases(id, group, term);
        } else if !std::mem::replace(&mut driver.announcing, true) {
            self.propose_own(id, group, LeaderCommand::lead(term).encode(), Own::Lead(term));
        }
        self.upkeep(id, group);
        let life = self.node(id).life;
        let delay = self.node(id).clock.truly(TICK);
        self.schedule(delay, Event::LeaderTick { node: id, life, group, term });
        Ok(())
    }

    /// As a bug on purpose: the time of a stall passes as if somebody had looked all the while.
    fn count_stall(&mut self, id: NodeId, group: usize) {
        if self.sabotage != Some(Sabotage::StallEndsLeases) {
            return;
        }
        let now = self.node(id).clock.monotonic(self.now);
        let driver = self.hosted(id, group).expect("it leads").driver();
        let mut time = driver.observer.shown.load(Ordering::Relaxed);
        while time + SECOND < now {
            time += SECOND;
            driver.show(time);
            driver.observer.lease_table(LeaseTable::tick);
        }
    }

    /// Notes how much time each lease has, when it is first seen in this term.
    fn count_leases(&mut self, id: NodeId, group: usize, term: Term) -> Checked {
        let ran = self.ran(id);
        let hosted = self.hosted(id, group).expect("it leads");
        let view = hosted.state.view();
        let leases = Leases.ask(&view).map_err(|error| unreadable(id, group, error))?;
        let driver = hosted.driver();
        for lease in leases.leases {
            if let Found::Alive { left, .. } =
                driver.observer.lease_table(|lease_table, now| lease_table.left(term, lease, now))
            {
                driver.counted.entry(lease).or_insert((ran, left.as_micros() as Micros));
            }
        }
        Ok(())
    }

    fn end_leases(&mut self, id: NodeId, group: usize, term: Term) -> Checked {
        let ran = self.ran(id);
        let driver = self.hosted(id, group).expect("it leads").driver();
        let due =
            driver.observer.lease_table(|lease_table, now| lease_table.due(now, EXPIRIES_MAX));
        for lease in due {
            let driver = self.hosted(id, group).expect("it leads").driver();
            if let Some(&(since, left)) = driver.counted.get(&lease) {
                // A clock whose rate changed during a pause makes the pause look shorter or longer.
                let passed = ran - since + SECOND + left / 5;
                ensure(passed >= left, "a stall ends no leases", || {
                    format!(
                        "g{group} n{id} ends lease {lease} with {left} us left, {} us later",
                        ran - since
                    )
                })?;
            }
            self.coverage.hit(Branch::LeaseExpired);
            let command = match self.sabotage {
                Some(Sabotage::DeposedEndsLeases) => Revoke(lease).encode(),
                _ => LeaderCommand::expire(lease, term).encode(),
            };
            if self.sabotage == Some(Sabotage::LeaseEndsInPieces) {
                self.delete_one_of(id, group, lease);
            }
            self.propose_own(id, group, command, Own::Expire(lease));
        }
        Ok(())
    }

    /// As a bug on purpose: a key of the lease goes before the others.
    fn delete_one_of(&mut self, id: NodeId, group: usize, lease: LeaseId) {
        let known = self.accounts[group].known.values();
        let record = known.into_iter().find(|record| record.lease == lease.0.cast_unsigned());
        if let Some(record) = record {
            let request = DeleteRangeRequest::key(record.key.clone().into_bytes());
            self.propose_own(id, group, request.encode(), Own::Upkeep);
        }
    }

    fn note_leases(&mut self, id: NodeId, group: usize, term: Term) {
        let Some(hosted) = self.hosted(id, group) else { return };
        let driver = hosted.driver();
        if driver.noting || driver.clearing > 0 {
            return;
        }
        let left =
            driver.observer.lease_table(|lease_table, now| lease_table.take_notes(now, NOTES_MAX));
        if left.is_empty() {
            return;
        }
        driver.noting = true;
        self.coverage.hit(Branch::LeaseNoted);
        self.propose_own(id, group, LeaderCommand::checkpoint(term, left).encode(), Own::Note);
    }

    fn upkeep(&mut self, id: NodeId, group: usize) {
        let (options, events) = (self.plan.store.options, self.plan.store.sweep_events);
        let Some(hosted) = self.hosted(id, group) else { return };
        let driver = hosted.driver();
        let position = driver.observer.heard().position;
        let is_sweeping = position.sweep_is_due && !std::mem::replace(&mut driver.sweeping, true);
        let tick = driver.ticks / UPKEEP_TICKS;
        let upkeep = if driver.ticks.is_multiple_of(UPKEEP_TICKS) && !driver.is_upkeep_pending {
            LeaderCommand::upkeep(&options, &position, tick).map(|duty| duty.encode())
        } else {
            None
        };
        driver.is_upkeep_pending |= upkeep.is_some();
        if is_sweeping {
            self.coverage.hit(Branch::HistorySwept);
            self.propose_own(id, group, LeaderCommand::sweep(events).encode(), Own::Sweep);
        }
        if let Some(command) = upkeep {
            self.propose_own(id, group, command, Own::Upkeep);
        }
    }

    fn propose_own(&mut self, id: NodeId, group: usize, command: bytes::Bytes, own: Own) {
        let life = self.node(id).life;
        let stall = self.node(id).proposals_stalled_until.saturating_sub(self.now);
        let delay = stall + self.random.within(1..=5 * MILLISECOND);
        self.schedule(delay, Event::Own { node: id, life, group, own, command });
    }

    /// What became of something that a node proposed by itself.
    pub(super) fn own_done(&mut self, id: NodeId, group: usize, own: Own, outcome: &Outcome) {
        let is_done = matches!(outcome, Outcome::Written(_));
        let forgets = self.sabotage == Some(Sabotage::OldLeasesForgotten);
        let is_trusting = self.sabotage == Some(Sabotage::NoteClearedElsewhere);
        let Some(hosted) = self.hosted(id, group) else { return };
        let view = hosted.state.view();
        let driver = hosted.driver();
        match own {
            Own::Lead(term) => {
                driver.announcing = false;
                if is_done && driver.leads == Some(term) && !driver.is_announced {
                    driver.is_announced = true;
                    let leases =
                        if forgets { Ok(Inherited::default()) } else { Inherited::read(&view) };
                    let completed = leases.map(|it| {
                        driver
                            .observer
                            .lease_table(|lease_table, now| lease_table.complete(it, now))
                    });
                    // A view that cannot be read is found by whoever reads it next.
                    driver.is_announced = completed.is_ok();
                }
            }
            Own::Expire(lease) if is_done => driver.observer.heard().lease_table.ended(lease),
            Own::Expire(_) => {}
            Own::Note => driver.noting = false,
            Own::Sweep => driver.sweeping = false,
            Own::Upkeep => driver.is_upkeep_pending = false,
            Own::Clear { op, lease, term, left } => {
                driver.clearing = driver.clearing.saturating_sub(1);
                let still_leads = driver.leads == Some(term) || is_trusting;
                if is_done && still_leads {
                    driver.observer.heard().lease_table.cleared(term, lease);
                    self.coverage.hit(Branch::NoteCleared);
                    self.answer_kept_alive(id, group, op, left);
                } else {
                    let outcome = if is_done { Outcome::Refused } else { outcome.clone() };
                    self.answer_client(op, outcome);
                }
            }
        }
    }

    /// The leader renews a lease; that it led a moment ago is known.
    pub(super) fn keep_alive(
        &mut self,
        id: NodeId,
        group: usize,
        op: OpId,
        lease: LeaseId,
        term: Term,
    ) {
        self.show_time(id, group);
        let ran = self.ran(id);
        let hosted = self.hosted(id, group).expect("it runs");
        let driver = hosted.driver();
        if driver.leads != Some(term) {
            self.answer_client(op, Outcome::Refused);
            return;
        }
        match driver.observer.lease_table(|lease_table, now| lease_table.renew(term, lease, now)) {
            Found::Closed => self.answer_client(op, Outcome::Refused),
            Found::Over => self.answer_kept_alive(id, group, op, Duration::ZERO),
            Found::Alive { left, is_noted } => {
                driver.counted.insert(lease, (ran, left.as_micros() as Micros));
                if !is_noted {
                    self.answer_kept_alive(id, group, op, left);
                    return;
                }
                // While a note is on its way to the log, who clears one waits.
                if driver.noting {
                    self.answer_client(op, Outcome::Refused);
                    return;
                }
                driver.clearing += 1;
                let command = LeaderCommand::checkpoint(term, vec![(lease, 0)]).encode();
                let own = Own::Clear { op, lease, term, left };
                self.propose_own(id, group, command, own);
            }
        }
    }

    fn answer_kept_alive(&mut self, id: NodeId, group: usize, op: OpId, left: Duration) {
        let Some(hosted) = self.hosted(id, group) else { return };
        let Ok(status) = Status.ask(&hosted.state.view()) else { return };
        let revision = status.header.revision;
        let answered: Answered = Ok((revision, Answer::KeptAlive { ttl_seconds: left.as_secs() }));
        self.answer_client(op, Outcome::Answered(answered));
    }
}

fn unreadable(id: NodeId, group: usize, error: onefold_kv_core::KvError) -> Violation {
    Violation { invariant: "states can be read", detail: format!("g{group} n{id}: {error}") }
}
