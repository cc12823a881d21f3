//! Whether a primary is halted: it answers nobody until its state is in a snapshot.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How long a service stays halted that nobody ends or lets go on.
const HALT_TIME: Duration = Duration::from_secs(300);

/// For how long failed snapshots of a halt are put down to an election.
const FAILURE_GRACE: Duration = Duration::from_secs(15);

/// The halt of a primary, if there is one.
#[derive(Default)]
pub(crate) struct Halted(Mutex<Option<Halt>>);

struct Halt {
    since: Instant,
    /// The outcome of the last snapshot that began during the halt.
    snapshot: Option<Result<(), String>>,
}

impl Halt {
    fn holds(&self) -> bool {
        self.since.elapsed() < HALT_TIME
    }

    fn is_saved(&self) -> bool {
        matches!(self.snapshot, Some(Ok(())))
    }
}

impl Halted {
    /// Names the halt that holds now.
    pub(crate) fn current(&self) -> Option<Instant> {
        self.0.lock().as_ref().filter(|halt| halt.holds()).map(|halt| halt.since)
    }

    /// Whether it is halted, and no snapshot was made since.
    pub(crate) fn wants_snapshot(&self) -> bool {
        self.0.lock().as_ref().is_some_and(|halt| halt.holds() && !halt.is_saved())
    }

    /// Why no snapshot is written, once waiting longer is unlikely to help.
    pub(crate) fn lasting_failure(&self) -> Option<String> {
        let halted = self.0.lock();
        let halt = halted.as_ref().filter(|halt| halt.since.elapsed() >= FAILURE_GRACE)?;
        halt.snapshot.clone()?.err()
    }

    /// Notes the outcome of a snapshot that began during this halt.
    pub(crate) fn note_snapshot(&self, during: Option<Instant>, outcome: Result<(), String>) {
        let mut halted = self.0.lock();
        if let Some(halt) = halted.as_mut().filter(|it| Some(it.since) == during && !it.is_saved())
        {
            halt.snapshot = Some(outcome);
        }
    }

    pub(crate) fn set(&self, halts: bool) {
        let mut halted = self.0.lock();
        let begun = halted.take().filter(Halt::holds);
        *halted = halts.then(|| begun.unwrap_or(Halt { since: Instant::now(), snapshot: None }));
    }
}
