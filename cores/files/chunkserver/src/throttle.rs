//! Spreading bytes over time. Time is what has passed since whichever moment the user chose.

use core::time::Duration;

/// Lets so many bytes a second through, each as soon as those before it have had their time.
#[derive(Debug)]
pub struct Throttle {
    bytes_per_second: u64,
    free_at: Duration,
}

impl Throttle {
    /// Zero bytes a second stand for no bound.
    pub fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second, free_at: Duration::ZERO }
    }

    /// How long to wait before these bytes go.
    pub fn take(&mut self, now: Duration, bytes: u64) -> Duration {
        if self.bytes_per_second == 0 {
            return Duration::ZERO;
        }
        let start = self.free_at.max(now);
        self.free_at = start + Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64);
        start - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_wait_for_those_before_them_and_save_nothing_up() {
        let ms = Duration::from_millis;
        let mut pace = Throttle::new(1_000);
        assert_eq!(pace.take(ms(0), 500), ms(0));
        assert_eq!(pace.take(ms(0), 100), ms(500));
        assert_eq!(pace.take(ms(550), 100), ms(50));
        assert_eq!(pace.take(ms(9_000), 2_000), ms(0), "idle time is not made up for");
        assert_eq!(pace.take(ms(9_500), 1), ms(1_500));
        assert_eq!(Throttle::new(0).take(ms(1), u64::MAX), ms(0));
    }
}
