//! How long a primary's program may compute, and what others can tell or ask meanwhile.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use onefold_pair::Budget;
use onefold_types::service_options::COMPUTE_SECONDS_DEFAULT;

/// Milliseconds from which an entry counts as a computation.
const LONG_ENTRY_MS: u64 = 1000;

/// Times are on the clock of [`Context::now`](crate::context::Context::now).
pub(crate) struct ComputeBudget {
    seconds: AtomicU32,
    interrupt: Arc<AtomicBool>,
    /// When the entry began that is being made; the largest number if there is none.
    entry_began_ms: AtomicU64,
    long_entry_ended_ms: AtomicU64,
}

impl Default for ComputeBudget {
    fn default() -> Self {
        Self {
            seconds: AtomicU32::new(COMPUTE_SECONDS_DEFAULT),
            interrupt: Arc::default(),
            entry_began_ms: AtomicU64::new(u64::MAX),
            long_entry_ended_ms: AtomicU64::new(0),
        }
    }
}

impl ComputeBudget {
    pub(crate) fn set_seconds(&self, seconds: Option<u32>) {
        self.seconds.store(seconds.unwrap_or(COMPUTE_SECONDS_DEFAULT), Ordering::Relaxed);
    }

    /// Has long entries given up from now on, or lets them run again.
    pub(super) fn set_interrupt(&self, interrupts: bool) {
        self.interrupt.store(interrupts, Ordering::Relaxed);
    }

    pub(super) fn for_entry(&self, may_be_interrupted: bool) -> Budget {
        Budget::Time {
            limit_ms: u64::from(self.seconds.load(Ordering::Relaxed)) * 1000,
            interrupt: may_be_interrupted.then(|| Arc::clone(&self.interrupt)),
        }
    }

    pub(super) fn begin_entry(&self, now_ms: u64) {
        self.entry_began_ms.store(now_ms, Ordering::Relaxed);
    }

    pub(super) fn end_entry(&self, elapsed_ms: u64) {
        let began_ms = self.entry_began_ms.swap(u64::MAX, Ordering::Relaxed);
        if elapsed_ms >= LONG_ENTRY_MS {
            self.long_entry_ended_ms.store(began_ms.saturating_add(elapsed_ms), Ordering::Relaxed);
        }
    }

    /// Whether a message may have waited behind a computation, of this primary or of the backup that repeats it.
    pub(super) fn is_computing(&self, now_ms: u64) -> bool {
        let began_ms = self.entry_began_ms.load(Ordering::Relaxed);
        let ended_ms = self.long_entry_ended_ms.load(Ordering::Relaxed);
        let limit_ms = u64::from(self.seconds.load(Ordering::Relaxed)) * 1000;
        now_ms.saturating_sub(began_ms) >= LONG_ENTRY_MS
            || ended_ms > 0 && now_ms.saturating_sub(ended_ms) < limit_ms
    }
}
