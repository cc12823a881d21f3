//! A waker for each of many items that share one task, so that only those that were woken are polled.
//!
//! Unlike a set of futures, this owns none of them. So an item can be a body, a watcher or a method, rests between
//! two results without anything being allocated, and is ended by dropping it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use futures::task::AtomicWaker;
use parking_lot::Mutex;

/// The ids of the items to poll, in order. An id may still come up after its item is gone.
pub(crate) struct WakerSet<Id> {
    ready: Arc<ReadyList<Id>>,
    /// The ids to poll in this pass.
    due: VecDeque<Id>,
    /// The ids that the task itself scheduled for the next pass.
    again: Vec<Id>,
}

/// The waker of one item.
pub(crate) struct ItemWaker<Id> {
    entry: Arc<WakeEntry<Id>>,
    /// `entry` as a [`Waker`].
    waker: Waker,
}

struct ReadyList<Id> {
    ids: Mutex<Vec<Id>>,
    task: AtomicWaker,
}

struct WakeEntry<Id> {
    id: Id,
    /// The id is in one of the lists, and needs no second place there.
    is_listed: AtomicBool,
    ready: Arc<ReadyList<Id>>,
}

impl<Id: Copy + Send + Sync + 'static> WakerSet<Id> {
    pub(crate) fn new() -> Self {
        let ready = Arc::new(ReadyList { ids: Mutex::default(), task: AtomicWaker::new() });
        Self { ready, due: VecDeque::new(), again: Vec::new() }
    }

    /// A waker for a new item, which is not scheduled yet.
    pub(crate) fn waker(&self, id: Id) -> ItemWaker<Id> {
        let entry = Arc::new(WakeEntry { id, is_listed: false.into(), ready: self.ready.clone() });
        ItemWaker { waker: entry.clone().into(), entry }
    }

    /// Has an item polled in the next pass. Wakes nobody: it is for the task itself.
    pub(crate) fn schedule(&mut self, ItemWaker { entry, .. }: &ItemWaker<Id>) {
        if !entry.is_listed.swap(true, Ordering::AcqRel) {
            self.again.push(entry.id);
        }
    }

    /// The next of this pass.
    pub(crate) fn next(&mut self) -> Option<Id> {
        self.due.pop_front()
    }

    /// Begins a pass over all items that were woken; later ones wake the task.
    pub(crate) fn begin_pass(&mut self, context: &Context<'_>) {
        self.ready.task.register(context.waker());
        self.due.extend(self.ready.ids.lock().drain(..).chain(self.again.drain(..)));
    }

    /// Whether the task has to go on although nobody will wake it.
    pub(crate) fn has_more(&self) -> bool {
        !self.due.is_empty() || !self.again.is_empty()
    }
}

impl<Id> ItemWaker<Id> {
    /// The context to poll the item with. From now on it can be woken again.
    pub(crate) fn poll_context(&self) -> Context<'_> {
        self.entry.is_listed.swap(false, Ordering::AcqRel);
        Context::from_waker(&self.waker)
    }
}

impl<Id: Copy> Wake for WakeEntry<Id> {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.is_listed.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut ids = self.ready.ids.lock();
        ids.push(self.id);
        // One wake-up of the task serves all ids in the list.
        if ids.len() == 1 {
            drop(ids);
            self.ready.task.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_is_polled_once_a_pass_and_its_waker_wakes_the_task() {
        let (mut outer, mut wakers) = (WakerSet::new(), WakerSet::new());
        let task = outer.waker(());
        let [first, second] = [1, 2].map(|id| wakers.waker(id));
        let mut pass = |wakers: &mut WakerSet<u8>| {
            outer.begin_pass(&Context::from_waker(Waker::noop()));
            let is_woken = outer.next().is_some();
            wakers.begin_pass(&task.poll_context());
            (is_woken, std::iter::from_fn(|| wakers.next()).collect::<Vec<_>>())
        };
        wakers.schedule(&second);
        second.waker.wake_by_ref();
        assert!(wakers.has_more());
        assert_eq!(pass(&mut wakers), (false, vec![2]));
        second.poll_context().waker().wake_by_ref();
        first.waker.wake_by_ref();
        wakers.schedule(&first);
        assert_eq!(pass(&mut wakers), (true, vec![2, 1]));
        assert_eq!(pass(&mut wakers), (false, vec![]));
    }
}
