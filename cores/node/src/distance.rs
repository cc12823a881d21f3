//! How far a zone is: the shortest of the latest round trips to it. Load and queues only ever add to a round trip.

use alloc::collections::VecDeque;
use core::time::Duration;

/// Samples that count, about one a second.
const WINDOW: usize = 8;

/// No other zone counts as nearer. Below this, the order of two zones would be chance.
pub const DISTANCE_MIN: Duration = Duration::from_millis(1);

/// The distance to one zone.
#[derive(Debug)]
pub struct DistanceMeter {
    samples: VecDeque<Duration>,
    distance: Duration,
}

impl Default for DistanceMeter {
    fn default() -> Self {
        Self { samples: VecDeque::new(), distance: DISTANCE_MIN }
    }
}

impl DistanceMeter {
    /// Takes up what a round trip took. The distance follows only a change of a quarter and more, since routes depend
    /// on it.
    pub fn record(&mut self, round_trip: Duration) {
        if self.samples.len() == WINDOW {
            self.samples.pop_front();
        }
        self.samples.push_back(round_trip);
        let least = self.samples.iter().copied().fold(round_trip, Duration::min).max(DISTANCE_MIN);
        if least.abs_diff(self.distance) > self.distance / 4 {
            self.distance = least;
        }
    }

    /// The round trip to the zone.
    pub fn distance(&self) -> Duration {
        self.distance
    }

    /// Whether the zone has ever answered.
    pub fn is_measured(&self) -> bool {
        !self.samples.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_and_small_changes_leave_the_distance_and_a_longer_route_does_not() {
        let mut meter = DistanceMeter::default();
        let mut after = |samples: &[u64]| {
            for sample in samples {
                meter.record(Duration::from_millis(*sample));
            }
            meter.distance().as_millis()
        };
        assert_eq!(after(&[0]), 1);
        assert_eq!(after(&[40; WINDOW]), 40);
        assert_eq!(after(&[900; WINDOW - 1]), 40);
        assert_eq!(after(&[45; WINDOW]), 40);
        assert_eq!(after(&[80; WINDOW]), 80);
        assert_eq!(after(&[20]), 20);
    }
}
