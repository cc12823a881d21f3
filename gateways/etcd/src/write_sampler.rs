//! Times some of the writes of clients, so that the node can hold back other work while they are slow.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Least time between two samples, in microseconds. The writes of one batch all take equally long, and whoever
/// adapts to a sample needs time to have an effect.
const INTERVAL_MICROS: u64 = 20_000;

type Observer = Box<dyn Fn(Duration) + Send + Sync>;

/// Samples the writes of all keyspaces of a node.
pub(crate) struct WriteSampler {
    observer: OnceLock<Observer>,
    started: Instant,
    /// When the next sample is due, from `started`.
    due_micros: AtomicU64,
}

impl Default for WriteSampler {
    fn default() -> Self {
        Self { observer: OnceLock::new(), started: Instant::now(), due_micros: AtomicU64::new(0) }
    }
}

/// A write that is being timed. One that is dropped is not reported.
pub(crate) struct Sample<'a> {
    observer: &'a Observer,
    began: Instant,
}

impl WriteSampler {
    /// Only the first call counts.
    pub(crate) fn report_to(&self, observer: Observer) {
        self.observer.get_or_init(|| observer);
    }

    /// Times the write that begins now, if a sample is due.
    pub(crate) fn begin(&self) -> Option<Sample<'_>> {
        let observer = self.observer.get()?;
        let began = Instant::now();
        self.claim(began - self.started).then_some(Sample { observer, began })
    }

    fn claim(&self, now: Duration) -> bool {
        let now_micros = now.as_micros() as u64;
        let postponed = |due: u64| (due <= now_micros).then_some(now_micros + INTERVAL_MICROS);
        self.due_micros.try_update(Ordering::Relaxed, Ordering::Relaxed, postponed).is_ok()
    }
}

impl Sample<'_> {
    /// The write has succeeded.
    pub(crate) fn end(self) {
        (self.observer)(self.began.elapsed());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_write_in_each_interval_is_sampled() {
        let sampler = WriteSampler::default();
        let times_ms = [0, 0, 19, 20, 21, 500, 519];
        let sampled = times_ms.map(|time_ms| sampler.claim(Duration::from_millis(time_ms)));
        assert_eq!(sampled, [true, false, false, true, false, true, false]);
    }
}
