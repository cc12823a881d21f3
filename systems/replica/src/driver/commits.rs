//! When followers hear of commits.
//!
//! A message of its own wakes every follower once more for each command. Where commands follow each other
//! closely, the next one carries the news. Since watchers and readers on a follower wait for it, a wait is short,
//! and one that was in vain is the last for a while.

use std::time::{Duration, Instant};

/// Longest wait for the next command.
const WAIT_MAX: Duration = Duration::from_millis(1);

/// The same while only groups commit that nobody can watch.
const UNWATCHED_WAIT_MAX: Duration = Duration::from_millis(5);

/// For how long after a command that came in time commits may wait.
const BRISK: Duration = Duration::from_millis(20);

/// For how long none does after a wait in vain, or after a follower has passed on a request.
const HURRIED: Duration = Duration::from_millis(20);

pub(super) struct Commits {
    /// The last commit, if no command has come since.
    committed: Option<Instant>,
    waiting_since: Option<Instant>,
    brisk_until: Instant,
    hurried_until: Instant,
    watched_until: Instant,
}

impl Commits {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            committed: None,
            waiting_since: None,
            brisk_until: now,
            hurried_until: now,
            watched_until: now,
        }
    }

    /// A group has committed whose followers may have watchers.
    pub(super) fn note_watched(&mut self, now: Instant) {
        self.watched_until = now + BRISK;
    }

    fn wait_max(&self, now: Instant) -> Duration {
        if now < self.watched_until { WAIT_MAX } else { UNWATCHED_WAIT_MAX }
    }

    /// Somebody on a follower may wait for commits.
    pub(super) fn hurry(&mut self, now: Instant) {
        (self.brisk_until, self.hurried_until) = (now, now + HURRIED);
    }

    /// Whether the commits that a round has left are to be sent now.
    pub(super) fn are_due(&mut self, now: Instant, has_proposals: bool, has_commits: bool) -> bool {
        let committed = self.committed.take_if(|_| has_proposals);
        if committed.is_some_and(|at| now < at + self.wait_max(now)) && now >= self.hurried_until {
            self.brisk_until = now + BRISK;
        }
        let waiting_since = self.waiting_since.take();
        if !has_commits {
            return false;
        }
        let since = waiting_since.unwrap_or(now);
        self.committed = Some(since);
        if now >= since + self.wait_max(now) {
            self.hurry(now);
        }
        self.waiting_since = (now < self.brisk_until).then_some(since);
        self.waiting_since.is_none()
    }

    /// When to ask again. While commits may wait that is always soon, so that a wait which begins on another
    /// thread need not wake the consensus thread.
    pub(super) fn next_look(&self, now: Instant) -> Option<Instant> {
        self.waiting_since
            .or((now < self.brisk_until).then_some(now))
            .map(|at| at + self.wait_max(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOON: Duration = Duration::from_micros(200);

    fn watched(start: Instant) -> Commits {
        Commits { watched_until: start + Duration::from_secs(60), ..Commits::new(start) }
    }

    /// Commits of which one waits since the time answered.
    fn waiting() -> (Commits, Instant) {
        let start = Instant::now();
        let mut commits = watched(start);
        assert!(commits.are_due(start, false, true), "nothing says that a command will follow");
        assert!(!commits.are_due(start + SOON, true, false));
        assert!(!commits.are_due(start + 2 * SOON, false, true));
        (commits, start + 2 * SOON)
    }

    #[test]
    fn commits_of_commands_that_come_seldom_never_wait() {
        let start = Instant::now();
        let mut commits = watched(start);
        for now in (0..5).map(|command| start + 2 * WAIT_MAX * command) {
            commits.are_due(now, true, false);
            assert!(commits.are_due(now + SOON, false, true));
            assert_eq!(commits.next_look(now + SOON), None);
        }
    }

    #[test]
    fn a_wait_is_bounded_and_one_in_vain_is_the_last_for_a_while() {
        let (mut commits, since) = waiting();
        assert!(!commits.are_due(since + SOON, false, true));
        assert_eq!(commits.next_look(since + SOON), Some(since + WAIT_MAX));
        let mut now = since + WAIT_MAX;
        while commits.are_due(now, false, true) {
            commits.are_due(now + SOON, true, false);
            now += 2 * SOON;
        }
        assert!((HURRIED..HURRIED + 2 * WAIT_MAX).contains(&(now - since)));
    }

    #[test]
    fn commits_wait_longer_until_one_may_be_watched() {
        let (mut commits, since) = waiting();
        commits.watched_until = since;
        let now = since + 2 * WAIT_MAX;
        assert!(!commits.are_due(now, false, true));
        assert_eq!(commits.next_look(now), Some(since + UNWATCHED_WAIT_MAX));
        commits.note_watched(now);
        assert!(commits.are_due(now, false, true));
    }

    #[test]
    fn a_follower_that_asks_ends_the_wait() {
        let (mut commits, since) = waiting();
        commits.hurry(since + SOON);
        assert!(commits.are_due(since + SOON, false, true));
    }
}
