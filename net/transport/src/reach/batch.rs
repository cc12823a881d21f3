//! Requests that wait for a shared call.

use std::collections::VecDeque;
use std::sync::Mutex;

use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::sync::lock;

/// Most requests of one call.
const BATCH_REQUESTS_MAX: usize = 256;

/// Bytes of requests at which a call is full; the last one may exceed them.
pub const BATCH_BYTES_MAX: usize = 1 << 20;

/// Most requests that wait.
const WAITING_MAX: usize = 16 << 10;

/// A queue of requests `Q` with answers `A`, which a few tasks empty. There is no task while it is empty.
pub struct Batcher<Q, A> {
    state: Mutex<State<Q, A>>,
    tasks_max: usize,
}

struct State<Q, A> {
    waiting: VecDeque<Waiting<Q, A>>,
    tasks: usize,
}

struct Waiting<Q, A> {
    request: Q,
    bytes: usize,
    until: Instant,
    reply: oneshot::Sender<A>,
}

/// The requests of one call.
pub struct Batch<Q, A> {
    /// The oldest first.
    pub requests: Vec<Q>,
    /// The latest of their deadlines.
    pub until: Instant,
    /// Their callers.
    pub replies: Replies<A>,
}

/// Where the answers of a [`Batch`] go.
pub struct Replies<A>(Vec<oneshot::Sender<A>>);

impl<A> Replies<A> {
    /// Answers in the order of the requests. The channels of those without an answer close.
    pub fn send(self, answers: impl IntoIterator<Item = A>) {
        for (reply, answer) in self.0.into_iter().zip(answers) {
            // Its caller may have given up.
            let _ = reply.send(answer);
        }
    }
}

impl<Q, A> Batcher<Q, A> {
    /// A queue for so many calls at once.
    pub fn new(tasks_max: usize) -> Self {
        Self { state: Mutex::new(State { waiting: VecDeque::new(), tasks: 0 }), tasks_max }
    }

    /// Queues a request, unless too many wait. Calls `start_task` if one more task shall [`take`](Self::take).
    pub fn push(
        &self,
        request: Q,
        bytes: usize,
        until: Instant,
        start_task: impl FnOnce(),
    ) -> Option<oneshot::Receiver<A>> {
        let (reply, answer) = oneshot::channel();
        let mut state = lock(&self.state);
        if state.waiting.len() >= WAITING_MAX {
            return None;
        }
        state.waiting.push_back(Waiting { request, bytes, until, reply });
        if state.tasks < self.tasks_max {
            state.tasks += 1;
            drop(state);
            start_task();
        }
        Some(answer)
    }

    /// The oldest requests whose callers still wait. A task that gets none must end.
    pub fn take(&self) -> Option<Batch<Q, A>> {
        let (mut requests, mut replies, mut bytes, mut until) = (Vec::new(), Vec::new(), 0, None);
        let mut state = lock(&self.state);
        while requests.len() < BATCH_REQUESTS_MAX
            && bytes < BATCH_BYTES_MAX
            && let Some(next) = state.waiting.pop_front()
        {
            if !next.reply.is_closed() {
                bytes += next.bytes;
                until = until.max(Some(next.until));
                requests.push(next.request);
                replies.push(next.reply);
            }
        }
        state.tasks -= usize::from(requests.is_empty());
        Some(Batch { requests, until: until?, replies: Replies(replies) })
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn requests_share_the_next_batch_and_the_last_task_ends_with_the_queue() {
        let (batcher, mut started) = (Batcher::new(1), 0);
        let mut push = |it: u8| batcher.push(it, 0, Instant::now(), || started += 1).unwrap();
        let _first = push(1);
        assert_eq!(batcher.take().unwrap().requests, [1]);
        let [mut second, abandoned, mut fourth] = [2, 3, 4].map(&mut push);
        drop(abandoned);
        let batch = batcher.take().unwrap();
        assert_eq!(batch.requests, [2, 4]);
        batch.replies.send(["two"]);
        assert_eq!((second.try_recv(), fourth.try_recv()), (Ok("two"), Err(TryRecvError::Closed)));
        assert!(batcher.take().is_none());
        let _fifth = push(5);
        assert_eq!(started, 2);
    }

    #[test]
    fn queue_and_batches_are_bounded() {
        let batcher = Batcher::<(), ()>::new(1);
        let push = |bytes| batcher.push((), bytes, Instant::now(), || {});
        let _large = push(BATCH_BYTES_MAX).unwrap();
        let _small: Vec<_> = (1..WAITING_MAX).map(|_| push(1).unwrap()).collect();
        assert!(push(1).is_none());
        assert_eq!(batcher.take().unwrap().requests.len(), 1);
        assert_eq!(batcher.take().unwrap().requests.len(), BATCH_REQUESTS_MAX);
    }
}
