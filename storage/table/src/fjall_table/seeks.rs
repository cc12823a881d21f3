//! The time that scans lose before their first record.
//!
//! A deleted record stays as a tombstone until a merge drops it, and each scan steps over those in its way: over
//! all of an emptied bucket, or all that a queue has had. The tree does not say how many those were, so the time
//! stands for them. A slow disk counts too, which at worst brings a merge forward.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A seek that meets few tombstones takes less.
const ORDINARY: Duration = Duration::from_micros(500);

/// The sum of all slow seeks since it was cleared.
#[derive(Default)]
pub(super) struct SlowSeeks {
    micros: AtomicU64,
}

impl SlowSeeks {
    pub(super) fn time<T>(&self, seek: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let found = seek();
        let took = began.elapsed();
        if took > ORDINARY {
            self.micros.fetch_add(took.as_micros() as u64, Ordering::Relaxed);
        }
        found
    }

    pub(super) fn total(&self) -> Duration {
        Duration::from_micros(self.micros.load(Ordering::Relaxed))
    }

    pub(super) fn clear(&self) {
        self.micros.store(0, Ordering::Relaxed);
    }
}
