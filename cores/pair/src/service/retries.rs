//! Timers whose event failed, and when each is tried again.
//!
//! Such a timer stays due in the replicated state. Only the primary knows that it waits, so a new primary
//! tries it at once.

use alloc::collections::BTreeSet;

use super::state::{Due, Timers};
use crate::limits::{TIMER_RETRY_MS_MAX, TIMER_RETRY_MS_MIN};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Retry {
    at_ms: u64,
    /// Void once the timer is not due at that time any more: it ran, or was removed or set anew.
    due: Due,
    pause_ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Retries {
    /// The latest timer that failed. Timers run in order and are set for the future, so all that are left
    /// up to this one have failed.
    last_failed: Option<Due>,
    waiting: BTreeSet<Retry>,
}

impl Retries {
    /// When the next timer runs, for the first time or again, and which.
    pub(super) fn next(&mut self, timers: &Timers) -> Option<(u64, u64)> {
        while self.waiting.first().is_some_and(|retry| !timers.contains(retry.due)) {
            self.waiting.pop_first();
        }
        let retry = self.waiting.first().map(|retry| (retry.at_ms, retry.due.1));
        retry.into_iter().chain(timers.next_after(self.last_failed)).min()
    }

    /// The event of the timer that [`Self::next`] named has failed.
    pub(super) fn postpone(&mut self, due: Due, now_ms: u64) {
        let earlier = self.waiting.first().copied().filter(|retry| retry.due == due);
        let pause_ms = earlier.map_or(TIMER_RETRY_MS_MIN, |retry| {
            self.waiting.remove(&retry);
            (2 * retry.pause_ms).min(TIMER_RETRY_MS_MAX)
        });
        self.waiting.insert(Retry { at_ms: now_ms.saturating_add(pause_ms), due, pause_ms });
        self.last_failed = self.last_failed.max(Some(due));
    }
}
