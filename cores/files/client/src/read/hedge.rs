//! How long a replica is waited for before another one is asked as well (Dean and Barroso, The Tail at
//! Scale, 2013: hedged requests).

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

/// Reads from which it is learned.
const SAMPLES: usize = 128;

/// Reads between two looks at them.
const LEARN_EVERY: usize = 16;

/// Slower than that is one read in twenty.
const USUAL_PERCENT: usize = 95;

/// Before anything is learned.
const DELAY_FIRST: Duration = Duration::from_millis(250);

/// A disk that has to seek is not slow.
const DELAY_MIN: Duration = Duration::from_millis(10);

/// Bounds what a time of slow reads teaches.
const DELAY_MAX: Duration = Duration::from_secs(1);

/// One more request is allowed for so many reads.
const READS_FOR_ONE: u32 = 20;

/// Further requests that may be saved up.
const SAVED_MAX: u32 = 10;

/// A read that takes so many times the usual delay, and at least this long, is overdue.
const OVERDUE_FACTOR: u32 = 4;
const OVERDUE_MIN: Duration = Duration::from_millis(500);

/// How much longer a read waits for its further request if the budget has none. Its node then more likely hangs than
/// is busy, and the read would else wait for its timeout.
pub(super) fn until_overdue(delay: Duration) -> Duration {
    (delay * OVERDUE_FACTOR).max(OVERDUE_MIN) - delay
}

/// What is learned from reads of about the same size.
#[derive(Debug)]
pub(super) struct HedgePolicy {
    recent: VecDeque<Duration>,
    unlearned: usize,
    usual: Duration,
    /// Reads that no further request was made for yet.
    credit: u32,
}

impl Default for HedgePolicy {
    fn default() -> Self {
        let recent = VecDeque::with_capacity(SAMPLES);
        let credit = SAVED_MAX * READS_FOR_ONE;
        Self { recent, unlearned: 0, usual: DELAY_FIRST, credit }
    }
}

impl HedgePolicy {
    /// A read begins: how long its first replica is waited for.
    pub(super) fn begin(&mut self) -> Duration {
        self.credit = (self.credit + 1).min(SAVED_MAX * READS_FOR_ONE);
        self.usual
    }

    /// Whether so many further requests may be made: they are few, so that a time in which all is slow does
    /// not double the load.
    pub(super) fn may_hedge(&mut self, requests: u32) -> bool {
        let cost = requests.min(SAVED_MAX) * READS_FOR_ONE;
        let may = self.credit >= cost;
        if may {
            self.credit -= cost;
        }
        may
    }

    /// A replica took so long, or is left to itself after that time.
    pub(super) fn learn(&mut self, took: Duration) {
        if self.recent.len() == SAMPLES {
            self.recent.pop_front();
        }
        self.recent.push_back(took);
        self.unlearned += 1;
        if self.unlearned >= LEARN_EVERY {
            self.unlearned = 0;
            let mut sorted: Vec<_> = self.recent.iter().copied().collect();
            sorted.sort_unstable();
            let usual = sorted[sorted.len() * USUAL_PERCENT / 100];
            self.usual = usual.clamp(DELAY_MIN, DELAY_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_is_what_nearly_all_reads_take() {
        let ms = Duration::from_millis;
        let mut hedge = HedgePolicy::default();
        assert_eq!(hedge.begin(), DELAY_FIRST);
        // One read in 32 is slow.
        (0..SAMPLES).for_each(|n| hedge.learn(ms(if n % 32 == 0 { 900 } else { 30 })));
        assert_eq!(hedge.begin(), ms(30));
        (0..SAMPLES).for_each(|_| hedge.learn(ms(1)));
        assert_eq!(hedge.begin(), DELAY_MIN);
        (0..SAMPLES).for_each(|_| hedge.learn(ms(60_000)));
        assert_eq!(hedge.begin(), DELAY_MAX);
    }

    #[test]
    fn one_read_in_twenty_may_ask_another_replica() {
        let mut hedge = HedgePolicy::default();
        let at_once = |hedge: &mut HedgePolicy| (0..100).filter(|_| hedge.may_hedge(1)).count();
        assert_eq!(at_once(&mut hedge), SAVED_MAX as usize, "the first reads need not wait");
        let mut asked = 0;
        for _ in 0..2_000 {
            hedge.begin();
            asked += u32::from(hedge.may_hedge(1));
        }
        assert_eq!(asked, 100);
        for _ in 0..2_000 {
            hedge.begin();
        }
        assert_eq!(at_once(&mut hedge), SAVED_MAX as usize, "not more are saved up");
    }
}
