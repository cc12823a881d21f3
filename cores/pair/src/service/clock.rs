//! The time of a service, which never goes back, from clocks that differ.

/// A clock that is behind loses one millisecond in so many until it is right.
const SLOWNESS: u64 = 16;

/// How far the clock of this machine is behind the service's time: that of another primary was ahead, or
/// somebody set this one back. Timers must not wait until it catches up.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clock {
    behind_ms: u64,
    /// When less of that was counted last.
    corrected_at: u64,
}

impl Clock {
    /// The service's time, which was `time_ms` before.
    pub(super) fn read(&mut self, now_ms: u64, time_ms: u64) -> u64 {
        let since = now_ms.saturating_sub(self.corrected_at);
        if since >= SLOWNESS {
            self.behind_ms = self.behind_ms.saturating_sub(since / SLOWNESS);
            self.corrected_at = now_ms;
        }
        if now_ms.saturating_add(self.behind_ms) < time_ms {
            (self.behind_ms, self.corrected_at) = (time_ms - now_ms, now_ms);
        }
        now_ms.saturating_add(self.behind_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_goes_on_although_the_clock_is_behind() {
        let mut clock = Clock::default();
        assert_eq!(clock.read(1_000, 0), 1_000);
        // Another primary was a minute ahead.
        assert_eq!(clock.read(2_000, 62_000), 62_000);
        assert_eq!(clock.read(2_010, 62_000), 62_010);
        assert_eq!(clock.read(3_610, 62_010), 63_510);
        assert_eq!(clock.read(2_000_000, 63_510), 2_000_000);
        assert_eq!(clock.read(10, 2_000_000), 2_000_000, "somebody set it back");
    }
}
