//! Futures that become tasks only when they can go on.
//!
//! The thread that reads the kernel's requests also sends their calls. Spawning a request then would wake the runtime
//! only to find that the answer has not come.

use std::sync::Arc;
use std::task::{Context, Wake, Waker};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::runtime::Handle;

struct LazyTask {
    runtime: Handle,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_woken: bool,
    waiting: Option<BoxFuture<'static, ()>>,
}

impl LazyTask {
    /// The wake may come before or after the first poll has ended.
    fn update(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        change(&mut state);
        if state.is_woken
            && let Some(future) = state.waiting.take()
        {
            drop(state);
            self.runtime.spawn(future);
        }
    }
}

impl Wake for LazyTask {
    fn wake(self: Arc<Self>) {
        self.update(|state| state.is_woken = true);
    }
}

/// Polls a future on this thread, and spawns it when it is woken. One that is never woken is never dropped.
pub(crate) fn spawn_when_woken(runtime: &Handle, mut future: BoxFuture<'static, ()>) {
    let task = Arc::new(LazyTask { runtime: runtime.clone(), state: Mutex::default() });
    let waker = Waker::from(task.clone());
    if future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
        task.update(|state| state.waiting = Some(future));
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::task::Poll;

    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_future_is_no_task_until_it_is_woken() {
        let runtime = Handle::current();
        let (ask, question) = oneshot::channel();
        let (reply, answer) = oneshot::channel();
        spawn_when_woken(&runtime, Box::pin(async { reply.send(question.await).unwrap() }));
        assert_eq!(runtime.metrics().num_alive_tasks(), 0);
        ask.send(7).unwrap();
        assert_eq!(answer.await, Ok(Ok(7)));
    }

    #[tokio::test]
    async fn a_wake_during_the_first_poll_is_not_lost() {
        let runtime = Handle::current();
        let future = poll_fn(|context| {
            context.waker().wake_by_ref();
            Poll::Pending
        });
        spawn_when_woken(&runtime, Box::pin(future));
        assert_eq!(runtime.metrics().num_alive_tasks(), 1);
    }
}
