//! Reads that may be some seconds old, and so are answered by the nearest replica alone.

use std::sync::Arc;
use std::time::Duration;

use onefold_replica::{Consistency, Group, ReadError};
use onefold_worker::spawn;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// The least age that a client can allow.
pub const STALENESS_MIN: Duration = Duration::from_secs(1);

/// The greatest age that a client can allow. It also bounds how long a revoked right on a bucket can be used.
pub const STALENESS_MAX: Duration = Duration::from_secs(60);

/// For how long after such a read a replica is kept ready for the next.
const KEPT_FRESH_FOR: Duration = Duration::from_secs(600);

/// How often a replica that is kept ready looks whether it has to ask its leader.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

tokio::task_local! {
    static ALLOWED: Duration;
}

/// Runs a request that only reads. What it reads in its own task may lack the changes of this last span of time.
pub fn allowing_staleness<F: Future>(age: Duration, work: F) -> impl Future<Output = F::Output> {
    ALLOWED.scope(age, work)
}

/// What the present task needs of a read.
pub(crate) fn relax(consistency: Consistency) -> Consistency {
    if consistency == Consistency::Local {
        return consistency;
    }
    ALLOWED.try_with(|age| Consistency::BoundedStale(*age)).unwrap_or(consistency)
}

/// Has a replica ask its leader in the background how far the log is, so that stale reads need not wait for that.
#[derive(Default)]
pub(crate) struct Refresher(Arc<Mutex<Option<Demand>>>);

/// The least age that was asked for lately.
#[derive(Clone, Copy)]
struct Demand {
    age: Duration,
    asked_at: Instant,
}

impl Refresher {
    /// Takes note of a read at the replica.
    pub(crate) fn note(&self, replica: &Group, consistency: Consistency) {
        let Consistency::BoundedStale(age) = consistency else { return };
        if age < STALENESS_MIN {
            return;
        }
        let mut demand = self.0.lock();
        if demand.is_none() {
            spawn(refresh(replica.clone(), Arc::clone(&self.0)));
        }
        // A stricter demand is followed until shortly before it would end the task.
        if demand
            .is_none_or(|known| age <= known.age || known.asked_at.elapsed() > KEPT_FRESH_FOR / 2)
        {
            *demand = Some(Demand { age, asked_at: Instant::now() });
        }
    }
}

async fn refresh(replica: Group, demand: Arc<Mutex<Option<Demand>>>) {
    loop {
        let age = {
            let mut demand = demand.lock();
            demand.take_if(|known| known.asked_at.elapsed() > KEPT_FRESH_FOR);
            let Some(known) = *demand else { return };
            known.age
        };
        let read = replica.read(Consistency::BoundedStale(age / 4), age).await.map(drop);
        if matches!(read, Err(ReadError::Stopped { .. } | ReadError::NotHosted { .. })) {
            *demand.lock() = None;
            return;
        }
        sleep(LOOK_INTERVAL).await;
    }
}
