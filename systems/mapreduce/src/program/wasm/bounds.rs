//! The memory, time and output that a module may use.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use crate::attempt::{Attempt, TaskError};

/// Memory of a module whose job does not say otherwise.
const MODULE_MEMORY_BYTES_DEFAULT: u64 = 1 << 30;

/// What it may emit or write between two batches of input.
const MODULE_OUTPUT_BYTES_DEFAULT: usize = 1 << 30;

/// Memory of all running modules. They are part of the node's process, which the kernel would kill for them.
static RESERVED_BYTES: AtomicU64 = AtomicU64::new(0);

pub(super) struct Bounds {
    pub(super) memory_bytes: u64,
    /// Of all modules together.
    node_memory_bytes: u64,
    output_bytes: usize,
    seconds: u64,
    began: Instant,
}

impl Bounds {
    /// Fails if the job asks for more than the node gives.
    pub(super) fn of(attempt: &Attempt) -> Result<Self, String> {
        let asked = attempt.spec.settings.demands();
        let (node_memory_bytes, seconds) = match attempt.sandbox.as_ref().map(|it| it.limits()) {
            Some(most) => (most.memory_bytes, most.grant(asked)?.seconds),
            None => (u64::MAX, asked.seconds.unwrap_or(u64::MAX)),
        };
        let usual_bytes = MODULE_MEMORY_BYTES_DEFAULT.min(node_memory_bytes);
        let output_bytes = attempt.spec.settings.module_output_bytes;
        Ok(Self {
            memory_bytes: asked.memory_bytes.unwrap_or(usual_bytes),
            node_memory_bytes,
            output_bytes: output_bytes.unwrap_or(MODULE_OUTPUT_BYTES_DEFAULT),
            seconds,
            began: Instant::now(),
        })
    }

    pub(super) fn check_time(&self) -> Result<(), TaskError> {
        if self.began.elapsed().as_secs() < self.seconds {
            return Ok(());
        }
        Err(TaskError::user(format!("ran for more than {} s; raise --time-limit", self.seconds)))
    }

    pub(super) fn check_output(&self, bytes: usize) -> Result<(), TaskError> {
        if bytes <= self.output_bytes {
            return Ok(());
        }
        Err(TaskError::user(format!(
            "put out more than {} bytes without reading on; unless it loops, raise -D \
             onefold.module.output.bytes",
            self.output_bytes
        )))
    }
}

/// One instance's share of the memory of all modules.
#[derive(Default)]
pub(super) struct Reservation(u64);

impl Reservation {
    pub(super) fn grow_to(&mut self, bytes: u64, bounds: &Bounds) -> Result<(), TaskError> {
        if bytes > bounds.memory_bytes {
            return Err(TaskError::user(format!(
                "needs more than {} MiB of memory; keep less, or raise --memory",
                bounds.memory_bytes as f64 / f64::from(1 << 20)
            )));
        }
        let (more, bytes_max) = (bytes.saturating_sub(self.0), bounds.node_memory_bytes);
        let add = |all| Some(all + more).filter(|all| *all <= bytes_max);
        RESERVED_BYTES
            .try_update(Ordering::Relaxed, Ordering::Relaxed, add)
            .map_err(|_| TaskError::NodeMemory { bytes_max })?;
        self.0 += more;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        RESERVED_BYTES.fetch_sub(self.0, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_share_the_memory_of_their_node() {
        let began = Instant::now();
        let bounds =
            Bounds { memory_bytes: 70, node_memory_bytes: 100, output_bytes: 0, seconds: 0, began };
        let (mut first, mut second) = (Reservation::default(), Reservation::default());
        first.grow_to(70, &bounds).unwrap();
        second.grow_to(30, &bounds).unwrap();
        assert!(matches!(first.grow_to(71, &bounds), Err(TaskError::User { .. })));
        assert!(matches!(second.grow_to(31, &bounds), Err(TaskError::NodeMemory { .. })));
        drop(first);
        second.grow_to(70, &bounds).unwrap();
    }
}
