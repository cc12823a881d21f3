//! Many pieces of work in one task, each polled only after it has asked for that.
//!
//! Unlike a set of futures, this owns none of them. So a piece can be a body, a watcher or a method, rests between
//! two results without anything being allocated, and is ended by dropping it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use futures::task::AtomicWaker;
use parking_lot::Mutex;

/// Which pieces are to be polled, in turn. An id may be told after its piece is gone.
pub(crate) struct Bells<Id> {
    rung: Arc<Rung<Id>>,
    /// Those of this pass.
    due: VecDeque<Id>,
    /// Those that the task itself wants in the next.
    again: Vec<Id>,
}

/// That of one piece.
pub(crate) struct Bell<Id> {
    ringer: Arc<Ringer<Id>>,
    /// The same.
    waker: Waker,
}

struct Rung<Id> {
    ids: Mutex<Vec<Id>>,
    task: AtomicWaker,
}

struct Ringer<Id> {
    id: Id,
    /// The id is in one of the lists, and needs no second place there.
    is_listed: AtomicBool,
    rung: Arc<Rung<Id>>,
}

impl<Id: Copy + Send + Sync + 'static> Bells<Id> {
    pub(crate) fn new() -> Self {
        let rung = Arc::new(Rung { ids: Mutex::default(), task: AtomicWaker::new() });
        Self { rung, due: VecDeque::new(), again: Vec::new() }
    }

    /// A bell that has not rung.
    pub(crate) fn bell(&self, id: Id) -> Bell<Id> {
        let ringer = Arc::new(Ringer { id, is_listed: false.into(), rung: self.rung.clone() });
        Bell { waker: ringer.clone().into(), ringer }
    }

    /// Has a piece polled in the next pass. Wakes nobody: it is for the task itself.
    pub(crate) fn ring(&mut self, Bell { ringer, .. }: &Bell<Id>) {
        if !ringer.is_listed.swap(true, Ordering::AcqRel) {
            self.again.push(ringer.id);
        }
    }

    /// The next of this pass.
    pub(crate) fn next(&mut self) -> Option<Id> {
        self.due.pop_front()
    }

    /// Begins a pass over all that have rung; the task is woken for those that ring later.
    pub(crate) fn begin_pass(&mut self, context: &Context<'_>) {
        self.rung.task.register(context.waker());
        self.due.extend(self.rung.ids.lock().drain(..).chain(self.again.drain(..)));
    }

    /// Whether the task has to go on although nobody will wake it.
    pub(crate) fn has_more(&self) -> bool {
        !self.due.is_empty() || !self.again.is_empty()
    }
}

impl<Id> Bell<Id> {
    /// What its piece is polled with, now that it has its turn.
    pub(crate) fn answer(&self) -> Context<'_> {
        self.ringer.is_listed.swap(false, Ordering::AcqRel);
        Context::from_waker(&self.waker)
    }
}

impl<Id: Copy> Wake for Ringer<Id> {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.is_listed.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut ids = self.rung.ids.lock();
        ids.push(self.id);
        // The first one's call brings the task for all.
        if ids.len() == 1 {
            drop(ids);
            self.rung.task.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bell_is_told_once_a_turn_and_its_ringing_brings_the_task() {
        let (mut outer, mut bells) = (Bells::new(), Bells::new());
        let task = outer.bell(());
        let [first, second] = [1, 2].map(|id| bells.bell(id));
        let mut pass = |bells: &mut Bells<u8>| {
            outer.begin_pass(&Context::from_waker(Waker::noop()));
            let is_woken = outer.next().is_some();
            bells.begin_pass(&task.answer());
            (is_woken, std::iter::from_fn(|| bells.next()).collect::<Vec<_>>())
        };
        bells.ring(&second);
        second.waker.wake_by_ref();
        assert!(bells.has_more());
        assert_eq!(pass(&mut bells), (false, vec![2]));
        second.answer().waker().wake_by_ref();
        first.waker.wake_by_ref();
        bells.ring(&first);
        assert_eq!(pass(&mut bells), (true, vec![2, 1]));
        assert_eq!(pass(&mut bells), (false, vec![]));
    }
}
