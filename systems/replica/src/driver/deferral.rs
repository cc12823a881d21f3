//! When followers get the appends that no majority has needed (`docs/decisions/0094-thrifty-replication.md`).

use std::time::{Duration, Instant};

/// The longest that they wait, and so what a request loses when another follower stops answering.
const WAIT_MAX: Duration = Duration::from_millis(10);

/// Requests that lie further apart would seldom share a frame.
const GAP_MAX: Duration = Duration::from_millis(5);

/// For how long no append waits after a follower has passed on a request. Its clients read what it has applied.
const SUSPENDED: Duration = Duration::from_millis(50);

pub(super) struct Deferral {
    requested_at: Option<Instant>,
    allowed_until: Instant,
    suspended_until: Instant,
    due: Option<Instant>,
}

impl Deferral {
    pub(super) fn new(now: Instant) -> Self {
        Self { requested_at: None, allowed_until: now, suspended_until: now, due: None }
    }

    /// A command or a read has come.
    pub(super) fn note_request(&mut self, now: Instant) {
        if self.requested_at.replace(now).is_some_and(|before| now < before + GAP_MAX) {
            self.allowed_until = now + WAIT_MAX;
        }
    }

    /// Appends that wait leave with this round, and further ones do not wait.
    pub(super) fn suspend(&mut self, now: Instant) {
        if now >= self.suspended_until {
            self.due = Some(now);
        }
        self.suspended_until = now + SUSPENDED;
    }

    /// Whether appends may wait.
    pub(super) fn is_allowed(&self, now: Instant) -> bool {
        (self.suspended_until..self.allowed_until).contains(&now)
    }

    /// Whether the messages that rounds have deferred are to be sent now.
    pub(super) fn is_due(&mut self, now: Instant, has_deferred: bool) -> bool {
        let due = self.due.take().unwrap_or(now + WAIT_MAX);
        if has_deferred && now < due && now < self.allowed_until {
            self.due = Some(due);
            return false;
        }
        has_deferred
    }

    pub(super) fn next_look(&self) -> Option<Instant> {
        self.due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_wait_only_among_close_requests_and_not_for_long() {
        let start = Instant::now();
        let mut deferral = Deferral::new(start);
        deferral.note_request(start);
        assert!(!deferral.is_allowed(start));
        for quarters in 0..=4 {
            let now = start + WAIT_MAX / 4 * quarters;
            deferral.note_request(now);
            assert_eq!(deferral.is_due(now, true), quarters == 4);
            assert_eq!(deferral.next_look(), (quarters < 4).then_some(start + WAIT_MAX));
        }
    }

    #[test]
    fn a_follower_that_asks_ends_the_wait_of_appends() {
        let now = Instant::now();
        let mut deferral = Deferral::new(now);
        deferral.note_request(now);
        deferral.note_request(now);
        assert!(!deferral.is_due(now, true));
        deferral.suspend(now);
        assert!(deferral.is_due(now, true));

        deferral.suspend(now);
        assert!(!deferral.is_allowed(now));
        assert!(!deferral.is_due(now, true));
    }
}
