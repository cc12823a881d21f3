//! Progress: the revision up to which a watch, or every watch of a stream, has been sent all its events.
//!
//! Clients resume after that revision, and Kubernetes takes it as the version of its cache. So it must not be
//! above an event that is still to come, nor below an event or a progress that was sent, nor below where a watch
//! starts. Only one revision may satisfy that for all watches of a stream, and under load only if they wait for
//! each other:
//!
//! ```text
//! Idle ─► Asking ─► Approaching ───────────────► answer
//!           ▲          │    └─► Holding ───────► answer
//!           └─ Deferred ◄──────────┘
//! ```
//!
//! `docs/decisions/0038-progress-at-a-barrier.md` gives the reasons.

use std::future;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use onefold_kv::{Header, Kv, KvError};
use onefold_types::Revision;
use onefold_types::retry::RetryPolicy;
use tokio::time::{self, Instant, Interval, MissedTickBehavior, Sleep};

use super::answers::{Answers, NO_WATCH};
use super::follow::Watchers;
use super::state::{Activity, Watch};
use crate::gateway::current_header;

/// Longest time for which a barrier holds events back.
const HOLD_TIME_MAX: Duration = Duration::from_secs(1);

/// The progress requests and notifications of one stream, one round at a time.
pub(super) struct Progress {
    kv: Arc<dyn Kv>,
    interval: Duration,
    /// Runs from the first watch on that wants notifications.
    clock: Option<Interval>,
    /// What the next round is for.
    wanted: Purpose,
    phase: Phase,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Purpose {
    /// The client has asked about the whole stream.
    request: bool,
    /// Quiet watches are to be notified.
    notifications: bool,
}

enum Phase {
    Idle,
    /// The store is asked for its revision.
    Asking(BoxFuture<'static, Result<Header, KvError>>),
    /// Watches catch up to the target. None waits for another, so that a long history delays no events.
    Approaching {
        target: Header,
        is_requested: bool,
    },
    /// Some watches went past the target meanwhile. All stop at the newest revision that was sent.
    Holding {
        target: Header,
        timeout: Pin<Box<Sleep>>,
    },
    /// No revision was right for all watches; the request is still open.
    Deferred(Pin<Box<Sleep>>),
}

/// What moves a round on, beside the watches.
pub(super) enum Input {
    Request,
    Tick,
    Present(Header),
    Timeout,
}

impl Progress {
    pub(super) fn new(kv: Arc<dyn Kv>, interval: Duration) -> Self {
        Self { kv, interval, clock: None, wanted: Purpose::default(), phase: Phase::Idle }
    }

    /// Starts the clock of notifications, unless it runs.
    pub(super) fn start_clock(&mut self) {
        self.clock.get_or_insert_with(|| {
            let mut clock = time::interval_at(Instant::now() + self.interval, self.interval);
            clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
            clock
        });
    }

    pub(super) fn is_idle(&self) -> bool {
        matches!(self.phase, Phase::Idle)
    }

    /// Whether a new watch has to reach the target, too.
    pub(super) fn awaits_all(&self) -> bool {
        matches!(self.phase, Phase::Approaching { is_requested: true, .. })
    }

    /// Whether a barrier stands. No watch may be created meanwhile: it could start beyond.
    pub(super) fn is_holding(&self) -> bool {
        matches!(self.phase, Phase::Holding { .. })
    }

    /// Waits for the clock, the store or a timeout. Dropping the future loses nothing.
    pub(super) async fn input(&mut self) -> Result<Input, KvError> {
        let tick = async {
            match &mut self.clock {
                Some(clock) => clock.tick().await,
                None => future::pending().await,
            }
        };
        let phase = async {
            match &mut self.phase {
                Phase::Asking(present) => present.await.map(Input::Present),
                Phase::Holding { timeout, .. } | Phase::Deferred(timeout) => {
                    timeout.await;
                    Ok(Input::Timeout)
                }
                Phase::Idle | Phase::Approaching { .. } => future::pending().await,
            }
        };
        tokio::select! {
            _ = tick => Ok(Input::Tick),
            input = phase => input,
        }
    }

    pub(super) fn handle(
        &mut self,
        input: Input,
        watches: &mut Watchers<Watch>,
        answers: &mut Answers,
    ) {
        match input {
            Input::Request => self.wanted.request = true,
            Input::Tick => {
                self.wanted.notifications = watches.iter().any(|watch| watch.progress_notify);
            }
            Input::Present(present) => {
                answers.note(present);
                self.approach(answers.latest(), watches);
                return self.settle(watches, answers);
            }
            Input::Timeout if self.is_holding() => {
                watches.release();
                return self.defer();
            }
            Input::Timeout => {}
        }
        if matches!(self.phase, Phase::Idle | Phase::Deferred(_)) {
            self.begin_round();
        }
    }

    /// A watch has reached the target.
    pub(super) fn reached(
        &mut self,
        id: i64,
        watches: &mut Watchers<Watch>,
        answers: &mut Answers,
    ) {
        if let Phase::Approaching { target, .. } = self.phase
            && let Some(watch) = watches.get_mut(id)
            && watch.activity == Activity::Due
        {
            // It was sent nothing since the round began, and nothing beyond the target before.
            watch.activity = Activity::Quiet;
            if has_started(watch, target.revision) {
                answers.add(&answers.at(target, id));
            }
        }
        self.settle(watches, answers);
    }

    /// Goes on with the round as far as it waits for no watch.
    pub(super) fn settle(&mut self, watches: &mut Watchers<Watch>, answers: &mut Answers) {
        while watches.has_reached() {
            let latest = answers.latest();
            match self.phase {
                Phase::Idle | Phase::Asking(_) | Phase::Deferred(_) => return,
                Phase::Approaching { is_requested: false, .. } => self.begin_round(),
                Phase::Approaching { target, .. } => {
                    if !watches.iter().all(|watch| has_started(watch, latest.revision)) {
                        self.defer();
                    } else if latest.revision == target.revision {
                        self.answer(target, answers);
                    } else {
                        watches.hold_at(latest.revision);
                        let timeout = Box::pin(time::sleep(HOLD_TIME_MAX));
                        self.phase = Phase::Holding { target: latest, timeout };
                    }
                }
                Phase::Holding { target, .. } => {
                    self.answer(target, answers);
                    watches.release();
                }
            }
        }
    }

    fn begin_round(&mut self) {
        self.phase = if self.wanted == Purpose::default() {
            Phase::Idle
        } else {
            let kv = self.kv.clone();
            Phase::Asking(async move { current_header(&*kv).await }.boxed())
        };
    }

    fn approach(&mut self, target: Header, watches: &mut Watchers<Watch>) {
        let Purpose { request, notifications } = mem::take(&mut self.wanted);
        watches.await_revision(target.revision, |watch| {
            if notifications && watch.progress_notify {
                watch.activity = watch.activity.after_interval();
            }
            request || watch.activity == Activity::Due
        });
        self.phase = Phase::Approaching { target, is_requested: request };
    }

    fn answer(&mut self, target: Header, answers: &mut Answers) {
        assert_eq!(target.revision, answers.latest().revision, "nothing later was sent");
        answers.add(&answers.at(target, NO_WATCH));
        self.begin_round();
    }

    fn defer(&mut self) {
        self.wanted.request = true;
        self.phase = Phase::Deferred(Box::pin(time::sleep(RetryPolicy::BACKGROUND.pause(0))));
    }
}

/// Whether a client that resumes after `revision` gets nothing from before the start of its watch. A watch that
/// was resumed at a lagging node starts in that node's future.
fn has_started(watch: &Watch, revision: Revision) -> bool {
    watch.start <= revision.next()
}
