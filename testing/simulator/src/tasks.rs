//! What nodes do at once: plain futures, polled one after the other in the order in which they were
//! woken, so that a seed always gives the same run.

use std::{
    collections::{BTreeMap, VecDeque},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
};

use onefold_types::NodeId;
use parking_lot::Mutex;

/// Numbers the lives of a node: what was begun in an earlier one has no effect in the next.
pub(crate) type Incarnation = u32;

/// The process that a task belongs to, and ends with.
pub(crate) type Owner = (NodeId, Incarnation);

/// What a task does.
pub(crate) type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

struct Task {
    owner: Owner,
    work: Work,
    waker: Waker,
}

/// All tasks of the world.
#[derive(Default)]
pub(crate) struct Tasks {
    tasks: BTreeMap<u64, Task>,
    begun: u64,
    woken: Arc<Woken>,
}

#[derive(Default)]
struct Woken(Mutex<VecDeque<u64>>);

impl Woken {
    fn next(&self) -> Option<u64> {
        self.0.lock().pop_front()
    }
}

struct Alarm {
    task: u64,
    woken: Arc<Woken>,
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.woken.0.lock().push_back(self.task);
    }
}

impl Tasks {
    /// Begins a task.
    pub(crate) fn begin(&mut self, owner: Owner, work: Work) {
        self.begun += 1;
        let alarm = Arc::new(Alarm { task: self.begun, woken: self.woken.clone() });
        let waker = Waker::from(alarm);
        waker.wake_by_ref();
        self.tasks.insert(self.begun, Task { owner, work, waker });
    }

    /// Lets the next task that was woken go on; says whether there was one.
    pub(crate) fn go_on(&mut self) -> bool {
        let Some(id) = self.woken.next() else { return false };
        // It may have ended, and been woken all the same.
        let Some(task) = self.tasks.get_mut(&id) else { return true };
        let mut context = Context::from_waker(&task.waker);
        if let Poll::Ready(()) = task.work.as_mut().poll(&mut context) {
            self.tasks.remove(&id);
        }
        true
    }

    /// A process ends, and all that it was doing.
    pub(crate) fn end(&mut self, owner: Owner) {
        self.tasks.retain(|_, task| task.owner != owner);
    }
}

#[cfg(test)]
mod tests {
    use futures::channel::oneshot;

    use super::*;

    #[test]
    fn tasks_go_on_in_the_order_of_waking_until_their_process_ends() {
        let told = Arc::new(Mutex::new(Vec::new()));
        let mut tasks = Tasks::default();
        let mut senders = Vec::new();
        for number in 1..=3 {
            let (sender, receiver) = oneshot::channel::<()>();
            senders.push(sender);
            let told = told.clone();
            let work = async move {
                let _ = receiver.await;
                told.lock().push(number);
            };
            tasks.begin((NodeId(number), 1), Box::pin(work));
        }
        while tasks.go_on() {}
        tasks.end((NodeId(2), 1));
        for sender in senders.into_iter().rev() {
            let _ = sender.send(());
        }
        while tasks.go_on() {}
        assert_eq!(*told.lock(), [3, 1]);
    }
}
