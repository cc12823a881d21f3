//! How long a device rests between bulk writes, so that urgent writes find it free.
//!
//! A sync waits for all that the device has been given, in whatever order it was asked for. Only giving it less
//! helps, and how much less depends on the device. So the rests follow the delays of the urgent writes.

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

/// Finds the rests of one device. Times are counted from any fixed moment.
///
/// Its *pressure* is the time until it has forgotten all delays, so it falls by itself.
#[derive(Debug, Default)]
pub struct Pacer {
    calm_at: Duration,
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
        self.next_sample_at = now + SAMPLE_INTERVAL;
        let usual = self.usual.unwrap_or(duration);
        let pressure = if duration > 2 * usual + SLACK {
            (self.pressure(now) + PRESSURE_OF_DELAYED).min(PRESSURE_MAX)
        } else {
            self.pressure(now).saturating_sub(RELIEF_OF_QUICK)
        };
        self.calm_at = now + pressure;
        let highest = usual + usual / 64 + Duration::from_micros(1);
        self.usual = Some(duration.clamp(usual - usual / 8, highest));
    }

    /// Whether bulk writes go one at a time, with rests between them.
    pub fn is_pacing(&self, now: Duration) -> bool {
        self.pressure(now) > PRESSURE_STEP
    }

    /// The rest after a bulk write that took so long.
    pub fn rest(&self, now: Duration, duration: Duration) -> Duration {
        let excess_ms = self.pressure(now).saturating_sub(PRESSURE_STEP).as_millis() as u32;
        let rest = duration.saturating_mul(excess_ms) / PRESSURE_STEP.as_millis() as u32;
        rest.min(REST_MAX)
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
        assert!(!pacer.is_pacing(now));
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
}
