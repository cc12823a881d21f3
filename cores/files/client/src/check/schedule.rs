//! When the leader of a namespace group checks its files again.

use core::time::Duration;

use onefold_files_api::check::CheckSummary;

/// The least pause between two rounds that nobody has asked for.
const PAUSE: Duration = Duration::from_secs(600);

/// The least pause after a round that was not clean. A node may merely have been starting.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// A round of up to this length does not rest, and is repeated for whoever asks.
const QUICK: Duration = Duration::from_secs(1);

/// A longer round rests so many times as long as each page took. If it is clean, it does so as a whole too.
const REST_FACTOR: u32 = 4;

/// One check of all files of a group. Times are those of the host's clock.
#[derive(Clone, Debug, Default)]
pub struct Round {
    /// When it began.
    pub began: Duration,
    /// When it ended.
    pub ended: Duration,
    /// What it has found.
    pub summary: CheckSummary,
}

impl Round {
    /// How long it rests after a page that has just ended.
    pub fn rest(&self, page_began: Duration, now: Duration) -> Duration {
        if page_began - self.began < QUICK {
            return Duration::ZERO;
        }
        // A page that takes longer has mostly waited, as for a node that is down.
        (now - page_began).min(QUICK) * REST_FACTOR
    }

    /// Whether the next round is to begin. Somebody wants one that began at `wanted` or later.
    pub fn is_next_due(&self, wanted: Duration, now: Duration) -> bool {
        let took = self.ended - self.began;
        let rested = now.saturating_sub(self.ended);
        let is_wanted = self.began < wanted;
        if !self.summary.is_clean() {
            return is_wanted || rested >= RECHECK_INTERVAL;
        }
        let is_rested = took <= QUICK || rested >= took * REST_FACTOR;
        is_rested && (is_wanted || rested >= PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Seconds from the end of a round to the start of the next.
    fn pause_s(took_s: u64, unreadable_files: u64, is_wanted: bool) -> Option<u64> {
        let mut round = Round { ended: Duration::from_secs(took_s), ..Round::default() };
        round.summary.unreadable_files = unreadable_files;
        let wanted = Duration::from_secs(is_wanted.into());
        (0..5000).find(|pause| round.is_next_due(wanted, Duration::from_secs(took_s + pause)))
    }

    #[test]
    fn a_small_group_is_checked_on_request_and_a_large_one_keeps_its_pace() {
        assert_eq!(pause_s(1, 0, true), Some(0));
        assert_eq!(pause_s(1, 0, false), Some(600));
        assert_eq!(pause_s(30, 0, true), Some(120));
        assert_eq!(pause_s(1000, 0, false), Some(4000));
    }

    #[test]
    fn unreadable_files_are_checked_again_soon() {
        assert_eq!(pause_s(1000, 1, true), Some(0));
        assert_eq!(pause_s(1000, 1, false), Some(60));
    }
}
