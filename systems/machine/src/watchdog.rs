//! Ends a program that has computed for too long, by the real time of this machine.
//!
//! A thread advances wasmtime's epoch while a program with a [time budget](Budget::Time) runs. At each tick the program
//! looks at its [`Alarm`].

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use onefold_pair::{Budget, Fault, INTERRUPTED};
use wasmtime::{Engine, Store, UpdateDeadline};

use crate::instance::Data;
use crate::limits::{EVENTS_PER_SECOND_MAX, Limits};

const TICK: Duration = Duration::from_millis(100);

/// More ticks or fuel than a program ever uses.
const UNLIMITED: u64 = 1 << 62;

/// The thread of one engine. It sleeps while no program runs.
pub(crate) struct Watchdog {
    engine: Engine,
    running: AtomicUsize,
    /// Nothing if the machine had no thread to spare. Then only fuel ends a program.
    thread: OnceLock<Option<Thread>>,
}

/// A program runs until this is dropped.
pub(crate) struct Watched(Arc<Watchdog>);

/// When the program that runs has to stop.
pub(crate) struct Alarm {
    began: Instant,
    time_left: Duration,
    limit_ms: u64,
    interrupt: Option<Arc<AtomicBool>>,
}

impl Alarm {
    fn check(&self) -> Result<(), Fault> {
        let elapsed = self.began.elapsed();
        let is_interrupted = self.interrupt.as_ref().is_some_and(|set| set.load(Ordering::Relaxed));
        // Short work ends sooner than it is undone.
        if is_interrupted && elapsed >= TICK {
            return Err(Fault::new(INTERRUPTED));
        }
        if elapsed > self.time_left { Err(overrun(self.limit_ms)) } else { Ok(()) }
    }
}

/// The fault of a program that has used up its time.
pub(crate) fn overrun(limit_ms: u64) -> Fault {
    Fault::new(format_args!(
        "it worked for too long, more than {} s without waiting for anything; if it does not loop, raise --compute-seconds",
        limit_ms / 1000
    ))
}

/// Has a new store look at its alarm, whenever it has one.
pub(crate) fn attach<C>(store: &mut Store<Data<C>>) {
    store.set_epoch_deadline(UNLIMITED);
    store.epoch_deadline_callback(|store| {
        store.data().alarm.as_ref().map_or(Ok(()), Alarm::check)?;
        Ok(UpdateDeadline::Continue(1))
    });
}

/// The fuel for one call. Beside a time it is a last resort, for a machine whose clock stands still.
pub(crate) const fn fuel_for(budget: &Budget, limits: Limits) -> u64 {
    match budget {
        Budget::Fuel => limits.fuel_per_event,
        Budget::Time { limit_ms, .. } => {
            limits.fuel_per_event.saturating_mul(EVENTS_PER_SECOND_MAX * limit_ms.div_ceil(1000))
        }
        Budget::Repetition => UNLIMITED,
    }
}

impl Watchdog {
    pub(crate) fn new(engine: Engine) -> Arc<Self> {
        Arc::new(Self { engine, running: AtomicUsize::new(0), thread: OnceLock::new() })
    }

    /// Sets the alarm for the next call of a program, which has already `used` some of its time.
    pub(crate) fn watch<C>(
        self: &Arc<Self>,
        store: &mut Store<Data<C>>,
        budget: &Budget,
        used: Duration,
    ) -> Option<Watched> {
        let Budget::Time { limit_ms, interrupt } = budget else {
            store.data_mut().alarm = None;
            return None;
        };
        store.data_mut().alarm = Some(Alarm {
            began: Instant::now(),
            time_left: Duration::from_millis(*limit_ms).saturating_sub(used),
            limit_ms: *limit_ms,
            interrupt: interrupt.clone(),
        });
        store.set_epoch_deadline(1);
        self.running.fetch_add(1, Ordering::SeqCst);
        if let Some(thread) = self.thread.get_or_init(|| self.spawn()) {
            thread.unpark();
        }
        Some(Watched(self.clone()))
    }

    fn spawn(self: &Arc<Self>) -> Option<Thread> {
        let watchdog = Arc::downgrade(self);
        let spawned =
            thread::Builder::new().name("watchdog".to_owned()).spawn(move || tick(&watchdog));
        spawned.ok().map(|handle| handle.thread().clone())
    }
}

fn tick(watchdog: &Weak<Watchdog>) {
    loop {
        thread::sleep(TICK);
        let Some(watchdog) = watchdog.upgrade() else { return };
        watchdog.engine.increment_epoch();
        let is_idle = watchdog.running.load(Ordering::SeqCst) == 0;
        drop(watchdog);
        if is_idle {
            thread::park();
        }
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        if let Some(Some(thread)) = self.thread.get() {
            thread.unpark();
        }
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::SeqCst);
    }
}
