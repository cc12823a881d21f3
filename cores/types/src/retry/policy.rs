//! Exponential backoff.

use core::time::Duration;

/// The pauses between attempts: each is twice as long as the one before, up to a limit.
///
/// Take one of the named policies. Make another only where the pauses are part of a protocol or of a promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    first: Duration,
    longest: Duration,
}

impl RetryPolicy {
    /// For a request that waits for a leader. Each pause adds to the time of a failover.
    pub const ELECTION: Self = Self::doubling(Duration::from_millis(5), Duration::from_millis(100));

    /// For a request or a watch that no node has answered.
    pub const REQUEST: Self = Self::doubling(Duration::from_millis(20), Duration::from_millis(500));

    /// For work that no client waits for.
    pub const BACKGROUND: Self = Self::doubling(Duration::from_millis(200), Duration::from_secs(1));

    /// A policy whose pauses grow from `first` to `longest`.
    pub const fn doubling(first: Duration, longest: Duration) -> Self {
        Self { first, longest }
    }

    /// The pause after a failure that follows `earlier_failures` others.
    pub fn pause(self, earlier_failures: u32) -> Duration {
        let factor = 2_u32.saturating_pow(earlier_failures);
        self.first.saturating_mul(factor).min(self.longest)
    }

    /// The limit of the pauses.
    pub const fn longest(self) -> Duration {
        self.longest
    }

    /// Begins a run of attempts.
    pub const fn backoff(self) -> Backoff {
        Backoff { policy: self, failures: 0 }
    }
}

/// Counts the failures in a row, and so knows the next pause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backoff {
    policy: RetryPolicy,
    failures: u32,
}

impl Backoff {
    /// Counts a failure, and answers the pause after it.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.peek();
        self.failures = self.failures.saturating_add(1);
        pause
    }

    /// The pause that the next failure would get.
    pub fn peek(&self) -> Duration {
        self.policy.pause(self.failures)
    }

    /// Begins again with the shortest pause, after a success.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_limit_and_begin_again_after_a_success() {
        let mut backoff = RetryPolicy::ELECTION.backoff();
        let pauses_ms = [(); 7].map(|()| backoff.next_pause().as_millis());
        assert_eq!(pauses_ms, [5, 10, 20, 40, 80, 100, 100]);
        backoff.reset();
        assert_eq!(backoff.next_pause(), Duration::from_millis(5));
    }

    #[test]
    fn no_number_of_failures_overflows() {
        let policy = RetryPolicy::doubling(Duration::MAX / 3, Duration::MAX);
        assert_eq!(policy.pause(u32::MAX), Duration::MAX);
        assert_eq!(RetryPolicy::REQUEST.pause(u32::MAX), RetryPolicy::REQUEST.longest());
    }
}
