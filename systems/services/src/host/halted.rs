//! Whether a primary is halted: it answers nobody until its state is in a snapshot.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How long a service stays halted that nobody ends or lets go on.
const HALT_TIME: Duration = Duration::from_secs(300);

/// Until when a primary answers nobody, and whether a snapshot has all that it answered before.
#[derive(Default)]
pub(crate) struct Halted(Mutex<Option<(Instant, bool)>>);

impl Halted {
    /// Names the halt that holds now.
    pub(crate) fn current(&self) -> Option<Instant> {
        self.0.lock().map(|(until, _)| until).filter(|until| Instant::now() < *until)
    }

    /// Whether it is halted, and no snapshot was made since.
    pub(crate) fn wants_snapshot(&self) -> bool {
        self.0.lock().is_some_and(|(until, is_saved)| Instant::now() < until && !is_saved)
    }

    /// A snapshot is written that began during this halt.
    pub(crate) fn saved(&self, during: Option<Instant>) {
        if let Some((_, is_saved)) =
            self.0.lock().as_mut().filter(|(until, _)| Some(*until) == during)
        {
            *is_saved = true;
        }
    }

    pub(crate) fn set(&self, halts: bool) {
        let (mut halted, now) = (self.0.lock(), Instant::now());
        let begun = halted.filter(|(until, _)| now < *until);
        *halted = halts.then(|| begun.unwrap_or((now + HALT_TIME, false)));
    }
}
