//! The work queue of an apply thread.
//!
//! A thread that gathers wakes by itself when it is time. A few more entries are left for it without a word: waking
//! would take the processor from the log's thread, on whose sync the next command waits.

use std::sync::Arc;
use std::time::Instant;

use onefold_raft::Entry;
use onefold_types::{GroupId, LogIndex};
use parking_lot::{Condvar, Mutex};

use super::work::Work;

/// Most bytes of entries that are left at once without a word.
const QUIET_BYTES_MAX: usize = 4 << 10;

/// Bounded by what the cores hand out: each at most `applying_bytes_max`.
#[derive(Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    arrived: Condvar,
}

#[derive(Default)]
struct State {
    work: Vec<Work>,
    /// Whether some of it cannot wait.
    is_urgent: bool,
    /// The groups for which the thread gathers, while it sleeps.
    gathering: Vec<GroupId>,
    is_closed: bool,
}

impl Queue {
    /// Adds work. Answers its last index if it is gathered. A thread that is gone has reported why.
    pub(crate) fn push(&self, work: Work) -> Option<LogIndex> {
        let mut state = self.state.lock();
        if state.is_closed {
            return None;
        }
        let gathered = match &work {
            Work::Apply { group, entries, waiters }
                if waiters.is_empty()
                    && !state.is_urgent
                    && state.gathering.contains(group)
                    && entries.iter().map(Entry::bytes).sum::<usize>() <= QUIET_BYTES_MAX =>
            {
                entries.last().map(|last| last.index)
            }
            _ => None,
        };
        state.work.push(work);
        if gathered.is_none() {
            state.is_urgent = true;
            drop(state);
            self.arrived.notify_one();
        }
        gathered
    }
}

/// The apply thread's end. Once it is dropped, so is all work.
pub(crate) struct Taker(pub(crate) Arc<Queue>);

impl Taker {
    /// Takes all work, once some is urgent or the first of these groups is due.
    pub(crate) fn take(&self, due: impl Iterator<Item = (GroupId, Instant)> + Clone) -> Vec<Work> {
        let Queue { state, arrived } = &*self.0;
        let mut state = state.lock();
        state.gathering.extend(due.clone().map(|(group, _)| group));
        let is_idle = |state: &mut State| !state.is_urgent;
        match due.map(|(_, at)| at).min() {
            Some(first) if first <= Instant::now() => {}
            Some(first) => _ = arrived.wait_while_until(&mut state, is_idle, first),
            None => arrived.wait_while(&mut state, is_idle),
        }
        state.gathering.clear();
        state.is_urgent = false;
        std::mem::take(&mut state.work)
    }
}

impl Drop for Taker {
    fn drop(&mut self) {
        let closed = State { is_closed: true, ..State::default() };
        let left = std::mem::replace(&mut *self.0.state.lock(), closed);
        drop(left);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use onefold_raft::Payload;
    use onefold_types::Term;

    use super::*;

    fn apply(group: GroupId, index: u64, bytes: usize) -> Work {
        let payload = Payload::Command(vec![0; bytes].into());
        let entries = vec![Entry { term: Term(1), index: LogIndex(index), payload }];
        Work::Apply { group, entries, waiters: Vec::new() }
    }

    #[test]
    fn who_gathers_sleeps_through_small_entries_of_that_group_and_through_nothing_else() {
        let (group, far) = (GroupId::KV, Instant::now() + Duration::from_hours(1));
        for urgent in
            [apply(group, 2, QUIET_BYTES_MAX), apply(GroupId(16), 1, 0), Work::Hurry { group }]
        {
            let taker = Taker(Arc::default());
            std::thread::scope(|scope| {
                let taken = scope.spawn(|| taker.take([(group, far)].into_iter()));
                while taker.0.state.lock().gathering.is_empty() {
                    std::thread::yield_now();
                }
                assert_eq!(taker.0.push(apply(group, 1, 100)), Some(LogIndex(1)));
                assert_eq!(taker.0.push(urgent), None);
                assert_eq!(taken.join().unwrap().len(), 2);
            });
            assert_eq!(taker.0.push(apply(group, 3, 100)), None, "nobody gathers any more");
            assert_eq!(taker.take(std::iter::empty()).len(), 1);
        }
    }
}
