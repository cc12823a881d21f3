//! The memory that all tasks of a node share for their data.
//!
//! A buffer always gets its guaranteed size, so no task waits for another. It grows beyond that while the pool has room.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Without a node, the pool is this fraction of the machine's memory. Commands may take half.
const MACHINE_FRACTION: u64 = 4;

static OF_NODE: OnceLock<MemoryPool> = OnceLock::new();

/// Sets the memory that all tasks of this process share. It has no effect once a task has run.
#[doc(hidden)]
pub fn limit_task_memory(bytes: u64) {
    OF_NODE.get_or_init(|| pool_of(bytes));
}

fn pool_of(bytes: u64) -> MemoryPool {
    MemoryPool::new(usize::try_from(bytes).unwrap_or(usize::MAX))
}

/// A bound on the sum of some [`Grant`]s.
#[derive(Debug)]
pub(crate) struct MemoryPool {
    bytes_max: usize,
    granted: AtomicUsize,
}

impl MemoryPool {
    pub(crate) const fn new(bytes_max: usize) -> Self {
        Self { bytes_max, granted: AtomicUsize::new(0) }
    }

    /// The pool of this process.
    pub(crate) fn of_node() -> &'static Self {
        OF_NODE.get_or_init(|| pool_of(onefold_sandbox::usable_memory_bytes() / MACHINE_FRACTION))
    }

    /// What each task has if there is one for each core.
    pub(crate) fn fair_bytes(&self) -> usize {
        self.bytes_max / std::thread::available_parallelism().map_or(1, usize::from)
    }

    /// An empty grant that is never refused so many bytes.
    pub(crate) fn grant(&'static self, guaranteed_bytes: usize) -> Grant {
        Grant { pool: self, guaranteed_bytes, bytes: 0 }
    }
}

/// Bytes of a pool, which return to it when this is dropped.
#[derive(Debug)]
pub(crate) struct Grant {
    pool: &'static MemoryPool,
    guaranteed_bytes: usize,
    bytes: usize,
}

impl Grant {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Answers false, and stays as it is, if the pool has no room.
    pub(crate) fn resize(&mut self, bytes: usize) -> bool {
        let is_certain = bytes <= self.bytes.max(self.guaranteed_bytes);
        let change = |all: usize| {
            let all = (all - self.bytes).checked_add(bytes)?;
            (is_certain || all <= self.pool.bytes_max).then_some(all)
        };
        let is_granted =
            self.pool.granted.try_update(Ordering::Relaxed, Ordering::Relaxed, change).is_ok();
        if is_granted {
            self.bytes = bytes;
        }
        is_granted
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_pool_gives_only_what_is_guaranteed() {
        static POOL: MemoryPool = MemoryPool::new(100);
        let mut first = POOL.grant(10);
        let mut second = POOL.grant(10);
        assert!(first.resize(100));
        assert!(second.resize(10));
        assert!(!second.resize(11));
        drop(first);
        assert!(second.resize(100));
        assert!(!second.resize(101));
    }
}
