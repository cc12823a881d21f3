//! How long a server waits for others: as long as they take here, and no longer.
//!
//! On long links, or on a machine with too much to do, heartbeats come late, and so do votes and the
//! answers to a leader. With fixed timeouts each delay ends in an election, in which others stand before
//! the votes are in, and after which the new leader is as late: the elections never settle. A server
//! therefore doubles its timeouts, up to a bound,
//!
//! - until they are twice what a question to a majority and its answer take: a candidate measures that by
//!   the votes, a leader by its heartbeats;
//! - when it learns that it gave its leader up too early;
//! - when it has to stop leading because no majority answers.
//!
//! After a while in which everything took far less, it halves them again. Where delays come back after
//! that, it waits twice as long the next time: else each of them would end in an election, however rare
//! they are.
//!
//! Only when a server stands and when a leader gives up depend on this. Safety depends on neither, nor
//! on what other servers do.

use onefold_types::{AdaptiveTimeout, NodeId, Term};

use crate::{
    fingerprint::Fingerprint,
    message::{Body, Message},
};

/// How often the calm before a halving may be doubled where delays come back after it.
const RELAPSES_MAX: u32 = 4;

/// What a server knows about how fast its group is.
#[derive(Clone, Debug)]
pub(crate) struct AdaptiveElectionTimeout {
    timeout: AdaptiveTimeout,
    /// How often delays came back after the timeouts were halved; each asks for twice the calm.
    relapses: u32,
    /// The timeouts were halved since delays last caused an election.
    has_halved: bool,
    /// Ticks since the timeouts changed, or since they were last looked at.
    calm_ticks: u32,
    /// The longest silence since then, in ticks.
    silence_max: u32,
    /// Leader only: checks in a row that missed a majority.
    missed: u32,
    /// Leader only: a majority answered since it began, or woke.
    is_answered: bool,
    /// Leader only: a round of heartbeats that no majority has answered yet, and the tick at which it was
    /// sent.
    question: Option<(u64, u64)>,
    /// The leader that was given up last, and its term.
    given_up: Option<(NodeId, Term)>,
}

impl AdaptiveElectionTimeout {
    pub(crate) fn new(election_ticks: u32, doublings_max: u32) -> Self {
        Self {
            timeout: AdaptiveTimeout::new(election_ticks, doublings_max),
            relapses: 0,
            has_halved: false,
            calm_ticks: 0,
            silence_max: 0,
            missed: 0,
            is_answered: false,
            question: None,
            given_up: None,
        }
    }

    pub(crate) fn fingerprint(&self, to: &mut Fingerprint<'_>) {
        to.add((self.doublings(), self.missed, self.is_answered));
    }

    /// How often the timeouts are doubled.
    pub(crate) fn doublings(&self) -> u32 {
        self.timeout.doublings()
    }

    /// The shortest timeout at present, in ticks.
    pub(crate) fn timeout(&self) -> u32 {
        self.timeout.ticks()
    }

    /// The leader was silent for so long that its follower stands.
    pub(crate) fn gave_up(&mut self, leader: NodeId, term: Term) {
        self.given_up = Some((leader, term));
    }

    /// What only the leader of a term says has arrived: if it was given up in that term, it is alive.
    pub(crate) fn heard(&mut self, from: NodeId, message: &Message) {
        let leads = matches!(
            message.body,
            Body::Append { .. } | Body::Heartbeat { .. } | Body::Quiesce { .. }
        );
        if leads && self.given_up == Some((from, message.term)) {
            self.given_up = None;
            self.timed_out_early();
        }
    }

    /// A question to others and their answer took at least so many ticks.
    pub(crate) fn round_trip(&mut self, ticks: u32) {
        while self.doublings() < self.timeout.doublings_max()
            && self.timeout() < ticks.saturating_mul(2)
        {
            self.timed_out_early();
        }
        self.was_silent(ticks);
    }

    /// Whether the next round of heartbeats is to be timed.
    pub(crate) fn wants_round_trip_sample(&self) -> bool {
        self.timeout.doublings_max() > 0 && self.question.is_none()
    }

    /// The leader sends this round of heartbeats for the first time.
    pub(crate) fn asked(&mut self, round: u64, tick: u64) {
        self.question = Some((round, tick));
    }

    /// A majority has answered this round and those before it.
    pub(crate) fn answered(&mut self, round: u64, tick: u64) {
        if let Some((_, asked)) = self.question.take_if(|(question, _)| *question <= round) {
            self.round_trip(u32::try_from(tick - asked).unwrap_or(u32::MAX));
        }
    }

    /// A leader begins, or goes on after a silence: nobody was asked yet.
    pub(crate) fn begin_to_lead(&mut self) {
        self.missed = 0;
        self.is_answered = false;
        self.question = None;
        self.given_up = None;
    }

    /// The leader looked whether a majority answers, as it does each `election_ticks`. True if it has to
    /// step down.
    ///
    /// The first answer takes a whole round trip, which nobody has measured yet: as long as a majority
    /// is thought to be up, it is waited for with all patience.
    pub(crate) fn checked_quorum(&mut self, is_reached: bool, is_majority_up: bool) -> bool {
        if is_reached {
            self.missed = 0;
            self.is_answered = true;
            return false;
        }
        self.missed += 1;
        self.was_silent(self.missed.saturating_mul(self.timeout.ticks_min()));
        let awaits_first = !self.is_answered && is_majority_up;
        let doublings = if awaits_first { self.timeout.doublings_max() } else { self.doublings() };
        let steps_down = self.missed >= 1 << doublings;
        if steps_down {
            self.missed = 0;
            self.timed_out_early();
        }
        steps_down
    }

    /// The other side was silent for so many ticks.
    pub(crate) fn was_silent(&mut self, ticks: u32) {
        self.silence_max = self.silence_max.max(ticks);
    }

    /// A tick with a leader.
    pub(crate) fn tick(&mut self) {
        if self.doublings() == 0 && self.relapses == 0 {
            return;
        }
        self.calm_ticks += 1;
        if u64::from(self.calm_ticks) < self.timeout.calm_ticks() << self.relapses {
            return;
        }
        if self.doublings() == 0 {
            self.relapses -= 1;
        } else if self.is_calm() {
            self.timeout.halve();
            self.has_halved = true;
        }
        self.restart_observation();
    }

    /// A group that has nothing to do is not one that is late.
    pub(crate) fn fell_quiet(&mut self) {
        if self.is_calm() {
            self.timeout.halve();
        }
        self.restart_observation();
    }

    /// Whether half the timeouts would do.
    fn is_calm(&self) -> bool {
        self.timeout.is_calm(self.silence_max.into())
    }

    fn timed_out_early(&mut self) {
        if core::mem::take(&mut self.has_halved) {
            self.relapses = (self.relapses + 1).min(RELAPSES_MAX);
        }
        self.timeout.double();
        self.restart_observation();
    }

    fn restart_observation(&mut self) {
        self.calm_ticks = 0;
        self.silence_max = 0;
    }
}
