//! How much of a bulk write a device is given at once, and how long it rests then, so that urgent writes find it free.
//!
//! A sync waits for all that the device has been given, in whatever order it was asked for. Only giving it less
//! helps, and how much less depends on the device. The size of the slices bounds how long an urgent write is
//! delayed, and the rests bound how many are.

use core::time::Duration;

/// Least time between two urgent writes that count, so that a change can have its effect before the next.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);

/// An urgent write is delayed when it takes longer than twice what is usual, and this.
const SLACK: Duration = Duration::from_millis(1);

/// What a delayed write adds to the pressure, and what a quick one takes from it. It thus settles where a quarter
/// of frequent writes are delayed.
const PRESSURE_OF_DELAYED: Duration = Duration::from_millis(300);
const RELIEF_OF_QUICK: Duration = Duration::from_millis(100);

/// Pressure up to this has no effect, so that rare writes cost nothing. Each further step of this size makes a rest
/// longer by the duration of its write.
const PRESSURE_STEP: Duration = Duration::from_millis(400);

/// Bulk writes keep an eighth of the device's time.
const PRESSURE_MAX: Duration = PRESSURE_STEP.saturating_mul(8);

/// A write that was slow for a reason of its own is not followed by a rest of seconds.
const REST_MAX: Duration = Duration::from_millis(250);

/// Urgent writes are frequent while they come this often on average. Rarer ones are not worth a part of the device.
const FREQUENT_INTERVAL: Duration = Duration::from_millis(300);

/// Between two of its writes, a client may wait for so many delayed syncs, here and at other nodes.
const DELAYS_PER_WRITE: u32 = 4;

/// Pacing goes on for so long after the last delay. It prevents delays, so their absence does not show that it can end.
const DELAY_MEMORY: Duration = Duration::from_secs(60);

/// A slice is a multiple of the smallest.
const SLICE_BYTES_MIN: u64 = 256 << 10;
const SLICE_BYTES_MAX: u64 = 8 << 20;

/// Finds the slices and rests of one device. Times are counted from any fixed moment.
///
/// Its *pressure* is the time until it has forgotten all delays, so it falls by itself.
#[derive(Debug, Default)]
pub struct Pacer {
    calm_at: Duration,
    /// What `calm_at` would be if all urgent writes were delayed.
    unused_at: Duration,
    forgets_delay_at: Duration,
    /// By how much a slice is larger than the smallest.
    slice_surplus_bytes: u64,
    next_sample_at: Duration,
    /// A duration that about one urgent write in nine stays below. A median would rise with the load.
    usual: Option<Duration>,
}

impl Pacer {
    /// Takes in how long an urgent write and its sync took.
    pub fn observe(&mut self, now: Duration, duration: Duration) {
        if now < self.next_sample_at {
            return;
        }
        let pause = now - self.next_sample_at;
        self.next_sample_at = now + SAMPLE_INTERVAL;
        let usual = self.usual.unwrap_or(duration);
        // A client that waits for its answers writes less often while it is delayed, and must not seem rare for that.
        let lost = duration.saturating_sub(usual).saturating_mul(DELAYS_PER_WRITE).min(pause);
        let interval = FREQUENT_INTERVAL.saturating_add(lost).min(2 * PRESSURE_STEP);
        self.unused_at = (self.unused_at.max(now) + interval).min(now + PRESSURE_MAX);
        let pressure = if self.is_delay(duration) {
            self.forgets_delay_at = now + DELAY_MEMORY;
            (self.pressure(now) + PRESSURE_OF_DELAYED).min(PRESSURE_MAX)
        } else {
            self.pressure(now).saturating_sub(RELIEF_OF_QUICK)
        };
        self.calm_at = now + pressure;
        let highest = usual + usual / 64 + Duration::from_micros(1);
        self.usual = Some(duration.clamp(usual - usual / 8, highest));
    }

    /// Whether bulk writes go one at a time and in slices: urgent writes are frequent, and one was delayed lately.
    pub fn is_pacing(&self, now: Duration) -> bool {
        now < self.forgets_delay_at && self.unused_at.saturating_sub(now) > 2 * PRESSURE_STEP
    }

    /// Most bytes of a bulk write between two syncs, while it is paced.
    pub fn slice_bytes(&self) -> u64 {
        SLICE_BYTES_MIN + self.slice_surplus_bytes
    }

    /// Takes in how long a slice and its sync took. Slices grow until they take as long as a delayed urgent write.
    pub fn observe_slice(&mut self, bytes: u64, duration: Duration) {
        let mut slice_bytes = self.slice_bytes();
        if self.is_delay(duration) {
            slice_bytes = (slice_bytes / 2).next_multiple_of(SLICE_BYTES_MIN);
        } else if bytes >= slice_bytes {
            slice_bytes = SLICE_BYTES_MAX.min(slice_bytes + SLICE_BYTES_MIN);
        }
        self.slice_surplus_bytes = slice_bytes - SLICE_BYTES_MIN;
    }

    /// The rest after a slice that took so long.
    pub fn rest(&self, now: Duration, duration: Duration) -> Duration {
        let excess_ms = self.pressure(now).saturating_sub(PRESSURE_STEP).as_millis() as u32;
        let rest = duration.saturating_mul(excess_ms) / PRESSURE_STEP.as_millis() as u32;
        rest.min(REST_MAX)
    }

    fn is_delay(&self, duration: Duration) -> bool {
        self.usual.is_some_and(|usual| duration > 2 * usual + SLACK)
    }

    fn pressure(&self, now: Duration) -> Duration {
        self.calm_at.saturating_sub(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUICK: Duration = Duration::from_millis(1);
    const SLOW: Duration = Duration::from_millis(50);
    const BULK: Duration = Duration::from_millis(10);

    /// A pacer that knows what is usual, and has then seen so many slow writes; and the time of the last.
    fn after_slow_writes(count: u32, interval: Duration) -> (Pacer, Duration) {
        let mut pacer = Pacer::default();
        pacer.observe(Duration::ZERO, QUICK);
        for number in 1..=count {
            pacer.observe(interval * number, SLOW);
        }
        (pacer, interval * count)
    }

    #[test]
    fn frequent_delays_make_rests_that_are_bounded_and_end_by_themselves() {
        let (pacer, now) = after_slow_writes(30, SAMPLE_INTERVAL);
        assert!(pacer.is_pacing(now));
        assert_eq!(pacer.rest(now, BULK), 7 * BULK);
        assert_eq!(pacer.rest(now, Duration::from_secs(5)), REST_MAX);
        assert!(!pacer.is_pacing(now + PRESSURE_MAX));
        assert_eq!(pacer.rest(now + PRESSURE_MAX, BULK), Duration::ZERO);
    }

    #[test]
    fn rare_delays_and_a_single_burst_of_them_cost_nothing() {
        let (pacer, now) = after_slow_writes(30, Duration::from_millis(500));
        assert!(!pacer.is_pacing(now));
        let (pacer, now) = after_slow_writes(30, Duration::from_millis(1));
        assert!(!pacer.is_pacing(now));
    }

    #[test]
    fn a_device_that_has_become_slow_for_good_is_not_paced_for_good() {
        let (pacer, now) = after_slow_writes(400, SAMPLE_INTERVAL);
        assert_eq!(pacer.rest(now, BULK), Duration::ZERO);
        let (pacer, now) = after_slow_writes(4000, SAMPLE_INTERVAL);
        assert!(!pacer.is_pacing(now));
    }

    #[test]
    fn slicing_outlasts_the_delays_that_it_prevents() {
        let (mut pacer, mut now) = after_slow_writes(1, SAMPLE_INTERVAL);
        for _ in 0..500 {
            now += SAMPLE_INTERVAL;
            pacer.observe(now, QUICK);
        }
        assert!(pacer.is_pacing(now));
        assert_eq!(pacer.rest(now, BULK), Duration::ZERO);
    }

    #[test]
    fn slices_follow_the_speed_of_the_device() {
        let (mut pacer, _) = after_slow_writes(0, SAMPLE_INTERVAL);
        for (bytes_per_micro, expected) in [
            (100_000, SLICE_BYTES_MAX..=SLICE_BYTES_MAX),
            (1000, 1 << 20..=2 << 20),
            (10, SLICE_BYTES_MIN..=SLICE_BYTES_MIN),
        ] {
            for _ in 0..100 {
                let bytes = pacer.slice_bytes();
                pacer.observe_slice(bytes, QUICK + Duration::from_micros(bytes / bytes_per_micro));
            }
            assert!(expected.contains(&pacer.slice_bytes()), "{}", pacer.slice_bytes());
        }
    }

    #[test]
    fn the_rests_settle_where_most_urgent_writes_find_the_device_free() {
        let (mut pacer, mut now) = after_slow_writes(0, SAMPLE_INTERVAL);
        let mut delayed = 0;
        for number in 0..1000 {
            now += SAMPLE_INTERVAL;
            let busy_percent = 100 * BULK.as_micros() / (BULK + pacer.rest(now, BULK)).as_micros();
            let meets_bulk = number * 37 % 100 < busy_percent;
            delayed += u32::from(meets_bulk);
            pacer.observe(now, if meets_bulk { SLOW } else { QUICK });
        }
        assert!((250..=350).contains(&delayed), "{delayed}");
    }

    #[test]
    fn writes_that_are_rare_only_because_they_are_delayed_start_the_pacing() {
        let mut pacer = Pacer::default();
        pacer.observe(Duration::ZERO, Duration::from_millis(1));
        let delay = Duration::from_millis(100);
        let first = Duration::from_secs(10);
        pacer.observe(first, delay);
        assert!(!pacer.is_pacing(first), "one write shows no rate");
        let second = first + FREQUENT_INTERVAL + delay;
        pacer.observe(second, delay);
        assert!(pacer.is_pacing(second));
    }
}
