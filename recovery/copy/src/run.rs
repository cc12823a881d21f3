//! What all keys of one run share.

use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_admin::words;
use onefold_files_chunkserver::Throttle;
use parking_lot::{Mutex, MutexGuard};

use crate::{Action, Deletions, Observer, Report, Step, Unit};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// How a run copies.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Keys that are worked on at once; at least 1.
    pub parallel: usize,
    /// The rate at which the source is read; 0 means no limit.
    pub bytes_per_second: u64,
    /// What becomes of the target's items that the source lacks.
    pub deletions: Deletions,
    /// Nothing is changed, and the observer hears what would be.
    pub is_dry_run: bool,
}

/// What a run is busy with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// It copies what differs.
    #[default]
    Copying,
    /// It copies what changes.
    Following,
    /// It compares both sides once more.
    Verifying,
}

impl Phase {
    /// Its name in lower case.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Copying => "copying",
            Self::Following => "following",
            Self::Verifying => "verifying",
        }
    }
}

/// One run, from its first listing to its report.
pub struct Run {
    /// How it copies.
    pub options: Options,
    /// Who is told of it.
    pub observer: Arc<dyn Observer>,
    report: Mutex<Report>,
    phase: Mutex<Phase>,
    throttle: Mutex<Throttle>,
    began: Instant,
}

impl Run {
    /// One that has done nothing yet.
    pub fn new(options: Options, observer: Arc<dyn Observer>) -> Self {
        Self {
            options,
            observer,
            report: Mutex::default(),
            phase: Mutex::default(),
            throttle: Throttle::new(options.bytes_per_second).into(),
            began: Instant::now(),
        }
    }

    /// How it stands. The guard must not be held while anything is awaited.
    pub fn report(&self) -> MutexGuard<'_, Report> {
        self.report.lock()
    }

    /// What it is busy with.
    pub fn phase(&self) -> Phase {
        *self.phase.lock()
    }

    /// Says what it is busy with from now on.
    pub fn enter(&self, phase: Phase) {
        *self.phase.lock() = phase;
    }

    /// Waits for the turn of these bytes, and counts them.
    pub async fn throttle(&self, bytes: u64) {
        let pause = self.throttle.lock().take(self.began.elapsed(), bytes);
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        self.report().read_bytes += bytes;
    }

    /// Is asked before each change of the target. A dry run counts the step, tells the observer, and says no.
    pub fn may_change(&self, action: Action, bytes: u64, path: impl FnOnce() -> String) -> bool {
        if !self.options.is_dry_run {
            return true;
        }
        self.report().count(action);
        self.observer.planned(&Step { action, path: path(), bytes });
        false
    }

    /// Shows the counts of the report while some work lasts. `items` is the word for what is listed.
    pub(crate) async fn showing<T>(&self, items: &str, work: impl Future<Output = T>) -> T {
        let phase = self.phase().name();
        let mut gauge = self.observer.gauge(phase, Unit::Items);
        let show = async {
            loop {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
                let Report { read_bytes, done, listed, .. } = *self.report();
                gauge.rename(&format!(
                    "{phase}, {} read; {items} listed so far",
                    words::bytes(read_bytes)
                ));
                gauge.set(done, listed);
            }
        };
        tokio::select! {
            outcome = work => outcome,
            never = show => never,
        }
    }
}
