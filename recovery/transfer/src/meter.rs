//! How far several copies are together.

use std::sync::atomic::{AtomicU64, Ordering};

use onefold_copy::{Gauge, Observer, Unit};
use parking_lot::Mutex;

use crate::Pair;

/// Shows the bytes that are copied, until it is dropped.
pub(crate) struct Meter {
    gauge: Mutex<Box<dyn Gauge>>,
    done: AtomicU64,
    total: u64,
}

impl Meter {
    pub(crate) fn new(observer: &dyn Observer, label: &str, pairs: &[Pair]) -> Self {
        let gauge = Mutex::new(observer.gauge(label, Unit::Bytes));
        Self { gauge, done: AtomicU64::new(0), total: pairs.iter().map(|pair| pair.bytes).sum() }
    }

    pub(crate) fn add(&self, bytes: u64) {
        self.show(self.done.fetch_add(bytes, Ordering::Relaxed) + bytes);
    }

    /// What was copied has to be copied again.
    pub(crate) fn rewind(&self, bytes: u64) {
        self.show(self.done.fetch_sub(bytes, Ordering::Relaxed) - bytes);
    }

    fn show(&self, done: u64) {
        // The size of a pipe is not known, and files grow.
        self.gauge.lock().set(done, self.total.max(done));
    }
}
