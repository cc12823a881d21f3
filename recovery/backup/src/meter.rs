//! Counting the bytes of an operation, and holding them to a rate.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use onefold_files_chunkserver::Throttle;
use parking_lot::Mutex;

/// The progress of one operation and its throttle. Bytes count as the cluster has them, uncompressed.
pub struct Meter {
    done: AtomicU64,
    total: AtomicU64,
    began: Instant,
    throttle: Mutex<Throttle>,
}

impl Meter {
    /// Zero bytes a second stand for no bound.
    pub fn new(bytes_per_second: u64) -> Self {
        let throttle = Mutex::new(Throttle::new(bytes_per_second));
        Self { done: 0.into(), total: 0.into(), began: Instant::now(), throttle }
    }

    /// Bytes that are done, and an estimate of all.
    pub fn progress(&self) -> (u64, u64) {
        let done = self.done.load(Ordering::Relaxed);
        (done, self.total.load(Ordering::Relaxed).max(done))
    }

    pub(crate) fn begin(&self, total: u64) {
        self.done.store(0, Ordering::Relaxed);
        self.total.store(total, Ordering::Relaxed);
    }

    /// Counts bytes that need not be moved.
    pub(crate) fn skip(&self, bytes: u64) {
        self.done.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Waits for the turn of these bytes, and counts them.
    pub(crate) async fn pass(&self, bytes: u64) {
        let now = self.began.elapsed();
        let pause = self.throttle.lock().take(now, bytes);
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        self.skip(bytes);
    }
}
