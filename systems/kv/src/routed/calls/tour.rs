//! One call on its way from holder to holder.

use std::time::Duration;

use onefold_types::NodeId;
use onefold_types::retry::{Backoff, Doubt, FailedAttempts, RetryPolicy};
use tokio::time::{Instant, sleep};

use super::Relay;
use super::ranking::Choice;
use crate::KvError;
use crate::limits::REQUEST_TIMEOUT;

/// How long one holder may take for a call with little work. That leaves time for another one.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// The same for work that grows with the keyspace. A holder in trouble is left sooner.
pub(crate) const LONG_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(600);

/// How often a call that waits looks whether it should leave its holder.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// How a call is made.
#[derive(Clone, Copy)]
pub(super) struct Way {
    pub(super) choice: Choice,
    /// Whether its work grows with the keyspace.
    pub(super) is_long: bool,
}

impl Way {
    pub(super) const LEADER: Self = Self { choice: Choice::Leader, is_long: false };
    pub(super) const READER: Self = Self { choice: Choice::Reader, is_long: false };
}

/// Who is asked now, and until when.
#[derive(Clone, Copy)]
pub(super) struct Attempt {
    pub(super) node: NodeId,
    until: Instant,
}

impl Attempt {
    pub(super) fn time_left(self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }
}

/// When a call is given up that no holder answers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Persistence {
    /// When the time of a request is over.
    WholeTime,
    /// Also when each holder was asked once: the caller tries again itself, maybe at another node.
    OneRound,
}

pub(super) struct Tour<'a> {
    relay: &'a Relay,
    way: Way,
    persistence: Persistence,
    /// No attempt begins after this.
    until: Instant,
    /// The holders of this round so far.
    tried: Vec<NodeId>,
    /// The pauses after every holder has failed.
    backoff: Backoff,
    failed: FailedAttempts<KvError>,
}

impl<'a> Tour<'a> {
    pub(super) fn begin(relay: &'a Relay, way: Way, persistence: Persistence) -> Self {
        relay.prober().probe_if_due();
        let until = Instant::now() + REQUEST_TIMEOUT;
        Self {
            relay,
            way,
            persistence,
            until,
            tried: Vec::new(),
            backoff: RetryPolicy::REQUEST.backoff(),
            failed: FailedAttempts::default(),
        }
    }

    /// The next attempt, after a pause if all holders have failed.
    ///
    /// # Errors
    /// When the call is given up.
    pub(super) async fn next_attempt(&mut self) -> Result<Attempt, KvError> {
        loop {
            let now = Instant::now();
            if now >= self.until {
                return Err(self.give_up());
            }
            let chosen = self.relay.prober().ranking().choose(self.way.choice, &self.tried);
            if let Some(node) = chosen {
                let until = if self.way.is_long {
                    now + LONG_ATTEMPT_TIMEOUT
                } else {
                    self.until.min(now + ATTEMPT_TIMEOUT)
                };
                return Ok(Attempt { node, until });
            }
            if self.tried.is_empty() || self.persistence == Persistence::OneRound {
                return Err(self.give_up());
            }
            self.tried.clear();
            sleep(self.backoff.next_pause().min(self.until - now)).await;
        }
    }

    /// Waits until the attempt at `node` is not worth waiting for any more.
    pub(super) async fn until_hopeless(&self, node: NodeId) {
        loop {
            sleep(LOOK_INTERVAL).await;
            if self.is_hopeless(node) {
                return;
            }
            self.relay.prober().probe_urgently();
        }
    }

    fn is_hopeless(&self, node: NodeId) -> bool {
        let ranking = self.relay.prober().ranking();
        let is_late = Instant::now() >= self.until;
        if is_late {
            // No other holder would be asked any more.
            return !ranking.may_be_led(node);
        }
        ranking.is_outranked(node, self.way.choice, &self.tried)
    }

    /// The attempt at `node` was given up without an answer.
    pub(super) fn note_left(&mut self, node: NodeId) {
        let reason = format!("node {node} of the keyspace has not answered");
        self.tried.push(node);
        self.failed.record(Doubt::Unanswered, KvError::TimedOut { reason });
    }

    /// The attempt at `node` has ended with an error that is worth another try.
    pub(super) fn note_failed(&mut self, node: NodeId, error: KvError) {
        let prober = self.relay.prober();
        prober.ranking().put_last(node);
        prober.probe_urgently();
        self.tried.push(node);
        let has_timed_out = matches!(error, KvError::TimedOut { .. });
        let doubt = if has_timed_out { Doubt::Unfinished } else { Doubt::Refused };
        self.failed.record(doubt, error);
    }

    fn give_up(&mut self) -> KvError {
        let nobody = || KvError::Unavailable { reason: "no node holds the keyspace".to_owned() };
        self.failed.take().unwrap_or_else(nobody)
    }
}
