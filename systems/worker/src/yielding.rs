//! Tasks that leave their runtime only while more urgent work needs it.
//!
//! Handing work from one runtime to another costs wake-ups and the processor's caches. A task that is alone
//! should not pay for that.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Instant;

use tokio::runtime::Handle;
use tokio::task::JoinSet;

/// Urgent work is expected for this long after the last.
const DEMAND_LASTS_MS: u64 = 2_000;

/// Whether there has been urgent work lately.
#[derive(Debug)]
pub struct Demand {
    started: Instant,
    /// Counted from `started`.
    until_ms: AtomicU64,
}

impl Default for Demand {
    fn default() -> Self {
        Self { started: Instant::now(), until_ms: AtomicU64::new(0) }
    }
}

impl Demand {
    /// There is urgent work now.
    pub fn note(&self) {
        let until_ms = self.now_ms() + DEMAND_LASTS_MS;
        // Most calls only read, so that processors do not take the value from each other.
        if self.until_ms.load(Ordering::Relaxed) < until_ms {
            self.until_ms.store(until_ms, Ordering::Relaxed);
        }
    }

    fn lasts(&self) -> bool {
        self.now_ms() < self.until_ms.load(Ordering::Relaxed)
    }

    fn now_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }
}

/// Where tasks go while a [`Demand`] lasts.
#[derive(Clone, Debug)]
pub struct Yielding {
    /// What they yield to.
    pub demand: Arc<Demand>,
    /// A runtime of a lower priority.
    pub lower: Handle,
}

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

impl Yielding {
    /// Does `work` in the caller's task, and in one of the lower runtime while the demand lasts. It moves only when
    /// it is woken. The work is dropped with this future, and when the lower runtime ends.
    ///
    /// # Panics
    /// If `work` does.
    pub async fn run(&self, mut work: Work) {
        loop {
            let Some(unfinished) = work_while(work, || !self.demand.lasts()).await else { return };
            let demand = Arc::clone(&self.demand);
            let mut task = JoinSet::new();
            task.spawn_on(work_while(unfinished, move || demand.lasts()), &self.lower);
            work = match task.join_next().await {
                Some(Ok(Some(unfinished))) => unfinished,
                Some(Err(error)) if error.is_panic() => {
                    std::panic::resume_unwind(error.into_panic())
                }
                _ => return,
            };
        }
    }
}

/// Gives the work back unless it has ended.
async fn work_while(mut work: Work, may_go_on: impl Fn() -> bool) -> Option<Work> {
    let working = &mut work;
    let step = poll_fn(move |context| {
        if !may_go_on() {
            return Poll::Ready(false);
        }
        working.as_mut().poll(context).map(|()| true)
    });
    let has_ended = step.await;
    (!has_ended).then_some(work)
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;
    use tokio::task::yield_now;

    use super::*;
    use crate::{Priority, PriorityRuntime};

    #[tokio::test]
    async fn work_moves_to_the_lower_runtime_and_back() {
        let lower = PriorityRuntime::start(Priority::Data, "test").unwrap();
        let demand = Arc::new(Demand::default());
        let yielding = Yielding { demand: demand.clone(), lower: lower.handle().clone() };
        let (report, reported) = oneshot::channel();
        let work = async move {
            let mut classes = Vec::new();
            for until_ms in [0, u64::MAX, 0, u64::MAX] {
                demand.until_ms.store(until_ms, Ordering::Relaxed);
                yield_now().await;
                classes.push(Priority::current());
            }
            report.send(classes).unwrap();
        };
        yielding.run(Box::pin(work)).await;
        assert_eq!(reported.await.unwrap(), [Priority::Coordination, Priority::Data].repeat(2));
    }

    #[test]
    fn a_demand_begins_with_the_first_urgent_work() {
        let demand = Demand::default();
        assert!(!demand.lasts());
        demand.note();
        assert!(demand.until_ms.load(Ordering::Relaxed) >= DEMAND_LASTS_MS);
    }
}
