//! The loop of a background worker: it waits for work, does a round, records the outcome, and backs off after a failure.
//!
//! None of these functions returns. A worker is stopped by dropping its future, so a round must bear being cut off at
//! any `await`.

use std::fmt::Display;
use std::time::Duration;

use onefold_types::Leadership;
use onefold_types::retry::RetryPolicy;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::Worker;

/// Background work that keeps state between its rounds, or decides when the next one is due.
pub trait Routine: Send {
    /// Why a round has failed. `onefold status --workers` shows it to every reader, so it must not name users' files.
    type Error: Display;

    /// Waits until a round is due. The worker is idle meanwhile.
    fn wait_for_work(&mut self) -> impl Future<Output = ()> + Send;

    /// Does one round. The worker is busy meanwhile.
    fn work(&mut self) -> impl Future<Output = Result<(), Self::Error>> + Send;
}

impl Worker {
    /// Does the rounds of a routine.
    pub async fn run(&self, mut routine: impl Routine) {
        let mut backoff = RetryPolicy::BACKGROUND.backoff();
        loop {
            routine.wait_for_work().await;
            let has_succeeded = self.attempt(routine.work()).await.is_ok();
            if has_succeeded {
                backoff.reset();
            } else {
                sleep(backoff.next_pause()).await;
            }
        }
    }

    /// Does a round at once, and another one `interval` after the end of each.
    pub async fn run_every<F, E>(&self, interval: Duration, round: impl FnMut() -> F + Send)
    where
        F: Future<Output = Result<(), E>> + Send,
        E: Display,
    {
        self.run(Periodic { interval, is_first: true, round }).await;
    }

    /// Runs `work` whenever this node leads a group, and drops it when that ends.
    pub async fn while_leading<F: Future<Output = ()>>(
        &self,
        mut leadership: watch::Receiver<Leadership>,
        mut work: impl FnMut() -> F,
    ) {
        while leadership.wait_for(|now| now.is_self).await.is_ok() {
            tokio::select! {
                () = work() => {}
                _ = leadership.wait_for(|now| !now.is_self) => self.recover(),
            }
        }
        // The group has ended, so the node is stopping.
        std::future::pending().await
    }

    /// Does one piece of work as this worker, and records how it has ended.
    ///
    /// # Errors
    /// Those of `work`.
    pub async fn attempt<T, E: Display>(
        &self,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let _busy = self.busy();
        let outcome = work.await;
        self.record(&outcome);
        outcome
    }

    /// Repeats an attempt until it succeeds.
    pub async fn until_done<F, T, E>(&self, mut attempt: impl FnMut() -> F) -> T
    where
        F: Future<Output = Result<T, E>>,
        E: Display,
    {
        let mut backoff = RetryPolicy::BACKGROUND.backoff();
        loop {
            if let Ok(done) = self.attempt(attempt()).await {
                return done;
            }
            sleep(backoff.next_pause()).await;
        }
    }
}

/// A routine without state.
struct Periodic<R> {
    interval: Duration,
    is_first: bool,
    round: R,
}

impl<R, F, E> Routine for Periodic<R>
where
    R: FnMut() -> F + Send,
    F: Future<Output = Result<(), E>> + Send,
    E: Display,
{
    type Error = E;

    async fn wait_for_work(&mut self) {
        if !std::mem::take(&mut self.is_first) {
            sleep(self.interval).await;
        }
    }

    fn work(&mut self) -> impl Future<Output = Result<(), E>> + Send {
        (self.round)()
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::sync::mpsc;
    use tokio::task::yield_now;

    use super::*;
    use crate::WorkerState::{self, Busy, Failing, Idle};

    /// A routine that takes one message to begin a round, and one with the round's outcome.
    struct Scripted(mpsc::UnboundedReceiver<Result<(), &'static str>>);

    impl Routine for Scripted {
        type Error = &'static str;

        async fn wait_for_work(&mut self) {
            self.0.recv().await;
        }

        async fn work(&mut self) -> Result<(), &'static str> {
            self.0.recv().await.unwrap()
        }
    }

    async fn until_state(worker: &Worker, state: WorkerState) {
        while worker.status().state != state {
            yield_now().await;
        }
    }

    #[tokio::test]
    async fn the_status_follows_the_rounds_without_the_routines_help() {
        let worker = Worker::new("scripted");
        let (script, steps) = mpsc::unbounded_channel();
        let observing = async {
            script.send(Ok(())).unwrap();
            until_state(&worker, Busy).await;
            script.send(Err("no room")).unwrap();
            until_state(&worker, Failing).await;
            script.send(Ok(())).unwrap();
            script.send(Ok(())).unwrap();
            until_state(&worker, Idle).await;
        };
        tokio::select! {
            () = worker.run(Scripted(steps)) => unreachable!("it never ends"),
            () = observing => {}
        }
        let status = worker.status();
        assert_eq!(status.errors_total, 1);
        assert_eq!(status.last_error.unwrap().message, "no room");
    }

    #[tokio::test]
    async fn an_attempt_is_repeated_until_it_succeeds() {
        let worker = Worker::new("reader");
        let mut outcomes = [Err("no leader"), Ok(7)].into_iter();
        assert_eq!(worker.until_done(|| ready(outcomes.next().unwrap())).await, 7);
        assert_eq!(worker.status().state, Idle);
        assert_eq!(worker.status().errors_total, 1);
    }

    #[tokio::test]
    async fn a_former_leader_neither_works_nor_keeps_failing() {
        let worker = Worker::new("controller");
        let (news, leadership) = watch::channel(Leadership::default());
        let failing = || async {
            let _busy = worker.busy();
            worker.fail(&"no room");
            pending().await
        };
        let observing = async {
            for _ in 0..2 {
                news.send_modify(|now| now.is_self = true);
                until_state(&worker, Failing).await;
                news.send_modify(|now| now.is_self = false);
                until_state(&worker, Idle).await;
            }
        };
        tokio::select! {
            () = worker.while_leading(leadership, failing) => unreachable!("it never ends"),
            () = observing => assert_eq!(worker.status().errors_total, 2),
        }
    }
}
