//! When the writes of one node's clients leave for the leader, and which of them together
//! (`docs/decisions/0079-batched-writes.md`).
//!
//! A round of consensus costs more than the writes in it. So a write waits for others, but only where there is a sign
//! of them: a batch is under way, or a recent one has shown that several clients write. A lone client gives no
//! such sign.
//!
//! Time is an argument, counted from any fixed moment.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use crate::limits::REQUEST_BYTES_LIMIT;
use crate::store::batch::BATCHED_WRITE_BYTES_MAX;

/// Longest wait of a write for others while no batch is under way.
const LINGER: Duration = Duration::from_millis(2);

/// Longest wait for each batch that is under way. A leader that is slow to answer is helped by larger batches.
const LINGER_PER_BATCH: Duration = Duration::from_millis(4);

/// A peak of at least so many concurrent writes is expected to recur for this long. Independent writes overlap only
/// by chance, so one small batch does not show that they have ended.
const PEAK_WRITES_MIN: usize = 3;
const PEAK_MEMORY: Duration = Duration::from_millis(20);

/// So many writes, or bytes of them, wait for no further ones.
const ENOUGH_WRITES: usize = 64;
const ENOUGH_BYTES: usize = 64 << 10;

/// Most writes in a batch.
const BATCH_WRITES_MAX: usize = 256;

/// Bytes after which a batch takes no further write.
const BATCH_BYTES: usize = 1 << 20;

/// Batches under way at once. With a distant or busy leader they grow, and their number does not.
const BATCHES_MAX: usize = 4;

/// Most writes that wait, and most bytes of them.
const WAITING_WRITES_MAX: usize = 16 << 10;
const WAITING_BYTES_MAX: usize = 64 << 20;

const _: () = assert!(BATCH_BYTES + BATCHED_WRITE_BYTES_MAX < REQUEST_BYTES_LIMIT);

/// The writes `W` of one keyspace that wait at one node.
pub struct BatchQueue<W> {
    waiting: VecDeque<Waiting<W>>,
    waiting_bytes: usize,
    batches_under_way: usize,
    /// How many clients were writing when the last batch was answered, or at a recent peak.
    expected_writes: usize,
    /// They are not waited for beyond this.
    expected_until: Duration,
}

struct Waiting<W> {
    write: W,
    bytes: usize,
    since: Duration,
}

/// What the driver of a [`BatchQueue`] does next.
#[derive(Debug, PartialEq, Eq)]
pub enum Step<W> {
    /// Send these writes, and [`finish`](BatchQueue::finish) them afterwards.
    Send(Vec<W>),
    /// Ask again then, or when a batch has finished or [is due](BatchQueue::is_due).
    WaitUntil(Duration),
    /// Ask again when a batch has finished.
    WaitForBatch,
    /// No write waits.
    Idle,
}

impl<W> Default for BatchQueue<W> {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            batches_under_way: 0,
            expected_writes: 0,
            expected_until: Duration::ZERO,
        }
    }
}

impl<W> BatchQueue<W> {
    /// Whether a write may pass the queue, since there is no sign of others. It then counts as a batch under way.
    pub fn begin_alone(&mut self, now: Duration) -> bool {
        let expects_others = self.expected_writes > 1 && now < self.expected_until;
        if expects_others || self.batches_under_way > 0 || !self.waiting.is_empty() {
            return false;
        }
        self.batches_under_way = 1;
        true
    }

    /// Queues a write of so many bytes. False if too many wait.
    #[must_use]
    pub fn push(&mut self, write: W, bytes: usize, now: Duration) -> bool {
        let waiting_bytes = self.waiting_bytes + bytes;
        if self.waiting.len() >= WAITING_WRITES_MAX || waiting_bytes > WAITING_BYTES_MAX {
            return false;
        }
        self.waiting_bytes = waiting_bytes;
        self.waiting.push_back(Waiting { write, bytes, since: now });
        true
    }

    /// Whether the next [`step`](Self::step) sends a batch.
    pub fn is_due(&self, now: Duration) -> bool {
        self.due_at().is_some_and(|due_at| due_at <= now)
    }

    /// Takes the next batch, or says what it waits for.
    pub fn step(&mut self, now: Duration) -> Step<W> {
        match self.due_at() {
            Some(due_at) if due_at <= now => Step::Send(self.take()),
            Some(due_at) => Step::WaitUntil(due_at),
            None if self.waiting.is_empty() => Step::Idle,
            None => Step::WaitForBatch,
        }
    }

    /// A batch of so many writes was answered or given up. To be called before their clients hear of it.
    ///
    /// # Panics
    /// When no batch is under way.
    pub fn finish(&mut self, writes: usize, now: Duration) {
        assert!(self.batches_under_way > 0, "only a batch that has begun is finished");
        self.batches_under_way -= 1;
        let concurrent = writes + self.waiting.len();
        let remembers_peak = self.expected_writes >= PEAK_WRITES_MIN && now < self.expected_until;
        if remembers_peak && concurrent < self.expected_writes {
            return;
        }
        let memory = if concurrent >= PEAK_WRITES_MIN { PEAK_MEMORY } else { LINGER };
        self.expected_writes = concurrent;
        self.expected_until = now + memory;
    }

    /// When the oldest write leaves, unless it has to wait for a batch to finish.
    fn due_at(&self) -> Option<Duration> {
        let since = self.waiting.front()?.since;
        if self.batches_under_way >= BATCHES_MAX {
            return None;
        }
        if self.waiting.len() >= ENOUGH_WRITES || self.waiting_bytes >= ENOUGH_BYTES {
            return Some(since);
        }
        if self.batches_under_way > 0 {
            return Some(since + LINGER_PER_BATCH * self.batches_under_way as u32);
        }
        if self.waiting.len() >= self.expected_writes {
            return Some(since);
        }
        Some(self.expected_until.min(since + LINGER))
    }

    fn take(&mut self) -> Vec<W> {
        let mut writes = Vec::with_capacity(self.waiting.len().min(BATCH_WRITES_MAX));
        let mut bytes = 0;
        while writes.len() < BATCH_WRITES_MAX
            && bytes < BATCH_BYTES
            && let Some(next) = self.waiting.pop_front()
        {
            bytes += next.bytes;
            writes.push(next.write);
        }
        self.waiting_bytes -= bytes;
        self.batches_under_way += 1;
        writes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Duration = Duration::ZERO;
    const SOON: Duration = Duration::from_micros(100);

    /// Write 1 has left alone, and write 2 came while it was under way.
    fn overlapping() -> BatchQueue<u8> {
        let mut queue = BatchQueue::default();
        assert!(queue.begin_alone(START));
        assert!(!queue.begin_alone(START));
        assert!(queue.push(2, 10, START));
        assert_eq!(queue.step(START), Step::WaitUntil(LINGER_PER_BATCH));
        queue
    }

    #[test]
    fn a_lone_client_never_waits() {
        let mut queue = BatchQueue::<u8>::default();
        for number in 0..100 {
            assert!(queue.begin_alone(SOON * number));
            queue.finish(1, SOON * number);
        }
    }

    #[test]
    fn clients_that_wait_for_their_answers_fall_into_step_without_a_timer() {
        let mut queue = overlapping();
        queue.finish(1, SOON);
        assert!(!queue.is_due(SOON));
        assert!(queue.push(1, 10, 2 * SOON));
        assert_eq!(queue.step(2 * SOON), Step::Send(vec![2, 1]));
        assert_eq!(queue.step(2 * SOON), Step::Idle);

        queue.finish(2, 3 * SOON);
        assert!(!queue.begin_alone(4 * SOON));
        assert!(queue.begin_alone(3 * SOON + LINGER), "the other one is not expected any more");
    }

    #[test]
    fn a_wait_is_bounded_and_one_in_vain_is_not_repeated() {
        let mut queue = overlapping();
        queue.finish(1, SOON);
        assert_eq!(queue.step(SOON), Step::WaitUntil(LINGER));
        assert_eq!(queue.step(LINGER), Step::Send(vec![2]));
        queue.finish(1, LINGER + SOON);
        assert!(queue.begin_alone(LINGER + SOON));
    }

    #[test]
    fn a_peak_outlasts_smaller_batches_which_do_not_prolong_it() {
        let mut queue = BatchQueue::default();
        assert!(queue.begin_alone(START));
        queue.finish(PEAK_WRITES_MIN, START);
        assert!(queue.push(1, 10, LINGER));
        assert_eq!(queue.step(LINGER), Step::WaitUntil(2 * LINGER));
        assert_eq!(queue.step(2 * LINGER), Step::Send(vec![1]));
        queue.finish(1, 3 * LINGER);
        assert!(!queue.begin_alone(PEAK_MEMORY - SOON));
        assert!(queue.begin_alone(PEAK_MEMORY));
    }

    #[test]
    fn a_slow_batch_holds_up_no_other() {
        assert_eq!(overlapping().step(LINGER_PER_BATCH), Step::Send(vec![2]));
    }

    #[test]
    fn the_queue_its_batches_and_their_number_are_bounded() {
        for (bytes, waiting_max, batch_max) in [
            (1, WAITING_WRITES_MAX, BATCH_WRITES_MAX),
            (ENOUGH_BYTES, WAITING_BYTES_MAX / ENOUGH_BYTES, BATCH_BYTES / ENOUGH_BYTES),
        ] {
            let mut queue = BatchQueue::default();
            for _ in 0..waiting_max {
                assert!(queue.push(0_u8, bytes, START));
            }
            assert!(!queue.push(0, bytes, START));
            for _ in 0..BATCHES_MAX {
                assert_eq!(queue.step(START), Step::Send(vec![0; batch_max]));
            }
            assert_eq!(queue.step(LINGER), Step::WaitForBatch);
            assert!(queue.push(0, bytes, LINGER));
            queue.finish(batch_max, LINGER);
            assert!(queue.is_due(LINGER));
        }
    }
}
