//! How fast bytes are copied.

use alloc::collections::VecDeque;

/// What is copied is counted for this long.
const WINDOW_S: u64 = 60;

/// The bytes of the last minute, by second.
#[derive(Debug, Default)]
pub(super) struct Meter(VecDeque<(u64, u64)>);

impl Meter {
    /// Counts bytes that took until now since `began_ms`.
    pub(super) fn add(&mut self, began_ms: u64, now_ms: u64, bytes: u64) {
        self.forget(now_ms);
        if self.0.is_empty() {
            // From then on it was worked.
            self.0.push_back((began_ms / 1000, 0));
        }
        let second = now_ms / 1000;
        match self.0.back_mut() {
            Some((last, sum)) if *last == second => *sum += bytes,
            _ => self.0.push_back((second, bytes)),
        }
    }

    /// Bytes a second; zero when nothing was copied for a minute.
    pub(super) fn per_second(&mut self, now_ms: u64) -> u64 {
        self.forget(now_ms);
        let bytes: u64 = self.0.iter().map(|(_, bytes)| bytes).sum();
        let since = self.0.front().map_or(0, |(second, _)| now_ms / 1000 - second);
        bytes / since.max(1)
    }

    fn forget(&mut self, now_ms: u64) {
        while self.0.front().is_some_and(|(second, _)| now_ms / 1000 > second + WINDOW_S) {
            self.0.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_minute_counts() {
        let mut meter = Meter::default();
        assert_eq!(meter.per_second(9_000), 0);
        meter.add(10_000, 12_000, 600);
        meter.add(10_000, 12_500, 400);
        assert_eq!(meter.per_second(14_000), 250);
        meter.add(14_000, 60_000, 5_000);
        assert_eq!(meter.per_second(60_000), 6_000 / 50);
        assert_eq!(meter.per_second(200_000), 0);
    }
}
