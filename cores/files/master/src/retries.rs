//! When what failed is tried again, so that chunks for which nothing can be done now hold up no
//! others.

use alloc::collections::BTreeMap;

use onefold_types::ChunkId;

/// The pause after a first failure, doubled by each further one.
const PAUSE_MS: u64 = 1_000;

/// The longest pause.
const PAUSE_MS_MAX: u64 = 16_000;

/// Most chunks that are remembered; a further one is tried as if it had not failed.
const CHUNKS_MAX: usize = 100_000;

/// Chunks with which something failed.
#[derive(Debug, Default)]
pub(super) struct Retries(BTreeMap<ChunkId, Retry>);

#[derive(Clone, Copy, Debug)]
struct Retry {
    failures: u32,
    next_ms: u64,
}

impl Retries {
    /// From when on the chunk may be tried; zero if it did not fail.
    pub(super) fn next_ms(&self, chunk: ChunkId) -> u64 {
        self.0.get(&chunk).map_or(0, |retry| retry.next_ms)
    }

    /// How often it failed in a row.
    pub(super) fn failures(&self, chunk: ChunkId) -> u32 {
        self.0.get(&chunk).map_or(0, |retry| retry.failures)
    }

    pub(super) fn failed(&mut self, chunk: ChunkId, now: u64) {
        if self.0.len() >= CHUNKS_MAX && !self.0.contains_key(&chunk) {
            return;
        }
        let retry = self.0.entry(chunk).or_insert(Retry { failures: 0, next_ms: 0 });
        let pause = PAUSE_MS << retry.failures.min(10);
        retry.failures = retry.failures.saturating_add(1);
        retry.next_ms = now + pause.min(PAUSE_MS_MAX);
    }

    pub(super) fn succeeded(&mut self, chunk: ChunkId) {
        self.0.remove(&chunk);
    }

    /// Something has changed for the better: every chunk may be tried at once.
    pub(super) fn reset_backoff(&mut self) {
        self.0.values_mut().for_each(|retry| retry.next_ms = 0);
    }

    /// Forgets the chunks that are not meant any more.
    pub(super) fn retain(&mut self, is_meant: impl Fn(ChunkId) -> bool) {
        self.0.retain(|chunk, _| is_meant(*chunk));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_until_something_changes() {
        let (mut retries, chunk) = (Retries::default(), ChunkId(1));
        assert_eq!(retries.next_ms(chunk), 0);
        let pauses = [1_000, 2_000, 4_000, 8_000, 16_000, 16_000];
        for (count, pause) in (1..).zip(pauses) {
            retries.failed(chunk, 50);
            assert_eq!((retries.failures(chunk), retries.next_ms(chunk)), (count, 50 + pause));
        }
        retries.reset_backoff();
        assert_eq!((retries.failures(chunk), retries.next_ms(chunk)), (6, 0));
        retries.succeeded(chunk);
        assert_eq!(retries.failures(chunk), 0);
    }
}
