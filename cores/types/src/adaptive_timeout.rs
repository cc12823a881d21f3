//! A timeout that is as long as others take here, and no longer.

/// How many of the shortest timeouts must pass in calm before a longer one is halved.
const CALM_TIMEOUTS: u64 = 60;

/// How long another node may be silent, in ticks. Its owner doubles it after giving somebody up too
/// early, and halves it after [a while](Self::calm_ticks) of [calm](Self::is_calm).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AdaptiveTimeout {
    ticks_min: u32,
    doublings: u32,
    doublings_max: u32,
}

impl AdaptiveTimeout {
    /// A timeout of `ticks_min` that may be doubled `doublings_max` times, which is below 32.
    pub const fn new(ticks_min: u32, doublings_max: u32) -> Self {
        Self { ticks_min, doublings: 0, doublings_max }
    }

    /// The timeout at present.
    #[inline]
    pub const fn ticks(self) -> u32 {
        self.ticks_min.saturating_mul(1 << self.doublings)
    }

    /// The timeout before it was ever doubled.
    pub const fn ticks_min(self) -> u32 {
        self.ticks_min
    }

    /// How often it is doubled.
    pub const fn doublings(self) -> u32 {
        self.doublings
    }

    /// How often it may be doubled.
    pub const fn doublings_max(self) -> u32 {
        self.doublings_max
    }

    /// Doubles it, unless it is the longest.
    pub fn double(&mut self) {
        self.doublings = (self.doublings + 1).min(self.doublings_max);
    }

    /// Halves it, unless it is the shortest.
    pub fn halve(&mut self) {
        self.doublings = self.doublings.saturating_sub(1);
    }

    /// Whether half the timeout would still be more than twice this silence.
    pub fn is_calm(self, silence_ticks: u64) -> bool {
        silence_ticks.saturating_mul(4) < u64::from(self.ticks())
    }

    /// How long all silences must have been calm before it is halved.
    pub fn calm_ticks(self) -> u64 {
        CALM_TIMEOUTS * u64::from(self.ticks_min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_stays_between_its_bounds() {
        let mut timeout = AdaptiveTimeout::new(10, 2);
        (0..3).for_each(|_| timeout.double());
        assert_eq!(timeout.ticks(), 40);
        assert!(timeout.is_calm(9) && !timeout.is_calm(10));
        (0..3).for_each(|_| timeout.halve());
        assert_eq!(timeout.ticks(), 10);
    }
}
