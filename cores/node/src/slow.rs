//! When a disk or a node counts as slow: when the same small probe takes it many times longer than it takes the
//! others, second after second. Where all are slow together, none is.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

/// Samples whose median counts, about one a second.
const WINDOW: usize = 11;

/// How many times the usual latency is slow. Half of that ends it.
const RATIO: u32 = 10;

/// A latency that is slow beside faster ones even if it was never lower. Below it, a part that was always like that
/// is other hardware, or further away.
const ALWAYS_SLOW: Duration = Duration::from_millis(100);

/// Judgements in a row before a part is slow. The latencies of the others are a moment older than its own.
const ONSET_ROUNDS: u32 = 4;

/// Judgements in a row before it is well again. A part may be fast only because it is avoided, so each relapse
/// doubles that, until it has been well for the longest of these.
const RECOVERY_ROUNDS_MIN: u32 = 20;
const RECOVERY_ROUNDS_MAX: u32 = 1280;

/// The latest samples of a latency.
#[derive(Debug, Default)]
pub struct Window(VecDeque<Duration>);

impl Window {
    /// Adds a sample in place of the oldest.
    pub fn record(&mut self, sample: Duration) {
        if self.0.len() == WINDOW {
            self.0.pop_front();
        }
        self.0.push_back(sample);
    }

    /// Their median, once there are enough of them.
    pub fn median(&self) -> Option<Duration> {
        median(self.0.iter().copied()).filter(|_| self.0.len() == WINDOW)
    }
}

/// The upper median.
pub fn median(latencies: impl IntoIterator<Item = Duration>) -> Option<Duration> {
    let mut sorted = Vec::from_iter(latencies);
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied()
}

/// Why a part counts as slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// What its probe took when it was last found slow.
    pub latency: Duration,
    /// What that of the others took.
    pub usual: Duration,
}

/// Judges one disk, or one node as another reaches it.
#[derive(Debug)]
pub struct Detector {
    floor: Duration,
    window: Window,
    /// Its lowest median so far.
    best: Duration,
    /// Whether the part itself says that it waits to run. Then distance is not what makes it slow.
    is_stalled: bool,
    verdict: Option<Verdict>,
    /// Judgements in a row that went against the verdict.
    streak: u32,
    recovery_rounds: u32,
    rounds_well: u32,
}

impl Detector {
    /// One for a disk.
    pub fn of_disk() -> Self {
        Self::above(Duration::from_millis(5))
    }

    /// One for a round trip, which also waits for the schedulers of two machines.
    pub fn of_node() -> Self {
        Self::above(Duration::from_millis(15))
    }

    fn above(floor: Duration) -> Self {
        Self {
            floor,
            window: Window::default(),
            best: Duration::MAX,
            is_stalled: false,
            verdict: None,
            streak: 0,
            recovery_rounds: 0,
            rounds_well: 0,
        }
    }

    /// Takes up what a probe took.
    pub fn record(&mut self, sample: Duration) {
        self.window.record(sample);
        self.best = self.best.min(self.latency().unwrap_or(Duration::MAX));
    }

    /// Takes up by how much the timers of a node have lately been late.
    pub fn record_lateness(&mut self, lateness: Duration) {
        self.is_stalled = lateness >= self.floor;
    }

    /// What its probes have lately taken.
    pub fn latency(&self) -> Option<Duration> {
        self.window.median()
    }

    /// Why it is slow, if it is.
    pub fn verdict(&self) -> Option<Verdict> {
        self.verdict
    }

    /// Compares it with the latency of the others, about once a second. With nothing to compare, it is not slow.
    pub fn judge(&mut self, usual: Option<Duration>) {
        let found = self.latency().zip(usual).map(|(latency, usual)| Verdict { latency, usual });
        let found = found.filter(|found| self.is_slow(*found));
        self.streak = if found.is_some() == self.verdict.is_some() { 0 } else { self.streak + 1 };
        if self.verdict.is_some() {
            self.verdict = found.or(self.verdict.filter(|_| self.streak < self.recovery_rounds));
        } else if self.streak >= ONSET_ROUNDS {
            let is_relapse = self.rounds_well < RECOVERY_ROUNDS_MAX;
            let doubled = if is_relapse { 2 * self.recovery_rounds } else { 0 };
            self.recovery_rounds = doubled.clamp(RECOVERY_ROUNDS_MIN, RECOVERY_ROUNDS_MAX);
            self.rounds_well = 0;
            self.verdict = found;
        } else {
            self.rounds_well = self.rounds_well.saturating_add(1);
        }
        if found.is_some() == self.verdict.is_some() {
            self.streak = 0;
        }
    }

    fn is_slow(&self, Verdict { latency, usual }: Verdict) -> bool {
        let latency = latency.saturating_mul(if self.verdict.is_some() { 2 } else { 1 });
        let has_changed = latency >= self.best.saturating_mul(RATIO).min(ALWAYS_SLOW);
        (has_changed || self.is_stalled) && latency >= usual.saturating_mul(RATIO).max(self.floor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In how many of so many rounds it is slow, with latencies in microseconds.
    fn slow_rounds(detector: &mut Detector, rounds: u32, own: u64, usual: u64) -> usize {
        let round = |_: &u32| {
            detector.record(Duration::from_micros(own));
            detector.judge(Some(Duration::from_micros(usual)));
            detector.verdict().is_some()
        };
        (0..rounds).filter(round).count()
    }

    #[test]
    fn a_hundredfold_latency_is_found_soon_and_each_relapse_is_remembered_for_longer() {
        let mut disk = Detector::of_disk();
        assert_eq!(slow_rounds(&mut disk, 60, 200, 200), 0);
        for recovery in [24, 44, 84] {
            assert_eq!(slow_rounds(&mut disk, 30, 20_000, 200), 22);
            assert_eq!(slow_rounds(&mut disk, 200, 200, 200), recovery);
        }
    }

    #[test]
    fn a_hiccup_a_load_on_all_and_other_hardware_are_not_slow() {
        let mut disk = Detector::of_disk();
        for (rounds, own, usual) in [
            (60, 200, 200),
            (5, 900_000, 200),
            (60, 200, 200),
            (60, 4_000, 200),
            (60, 900_000, 300_000),
        ] {
            assert_eq!(slow_rounds(&mut disk, rounds, own, usual), 0, "{own} beside {usual}");
        }
        assert_eq!(slow_rounds(&mut Detector::of_node(), 60, 40_000, 300), 0, "it is far away");
        assert!(slow_rounds(&mut Detector::of_disk(), 60, 500_000, 300) > 0, "slow from the start");
    }

    #[test]
    fn a_node_that_was_starved_from_the_start_is_not_taken_for_a_distant_one() {
        let mut node = Detector::of_node();
        node.record_lateness(Duration::from_millis(2));
        assert_eq!(slow_rounds(&mut node, 60, 45_000, 300), 0);
        node.record_lateness(Duration::from_millis(40));
        assert!(slow_rounds(&mut node, 10, 45_000, 300) > 0);
    }
}
