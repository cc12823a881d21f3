//! The turns of large transfers at storage.
//!
//! Disks and the connections between nodes serve pieces in the order of their arrival, so each transfer gets as much
//! as any other. While that delays an account with fewer transfers, a window lets only some of a busier account's
//! move at a time.

use std::time::{Duration, Instant};

use onefold_fair::{Load, Window};

use super::{Admission, LARGE_UPLOADS_MAX, Permit, PoolKind, Share, Tenant};

/// Bytes are delayed beyond so many percent of what they take beside as many transfers of another account.
const DELAYED_PERCENT: u32 = 125;

/// After this wait a transfer takes one step without a turn, so that its client does not take the node for dead.
const TURN_WAIT_MAX: Duration = Duration::from_secs(10);

/// The window holds while a quieter account has a movement under way, up to the first of these times, and for the
/// second after it.
const MOVEMENT_TIME_MAX: Duration = Duration::from_secs(10);
const HOLD_TIME: Duration = Duration::from_secs(1);

/// The window begins anew after this time and so many steps. Usual times are learned only at its narrowest, and one
/// that was too long would keep it from there.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
const PROBE_STEPS: usize = 16;

/// The window's own clock stands still: a piece can take longer than that would wait for it.
const NO_TIME: Duration = Duration::ZERO;

/// Movements of bytes whose durations are alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Movement {
    /// A piece of a body, until storage is done with it.
    Piece,
    /// The same for its ciphertext.
    Ciphertext,
    /// Of a download that does not read ahead.
    Block,
    Read {
        mebibytes: u64,
    },
}

/// How many transfers of one account may have a turn.
#[derive(Debug)]
pub(super) struct TransferWindow {
    window: Window<(Tenant, Movement)>,
    probed_at: Instant,
    /// Since then.
    steps: usize,
    /// Movements that are being timed.
    timed: usize,
    holds_until: Instant,
    /// The transfers of the quieter account. No account is held to fewer.
    width_min: usize,
    /// What the pool has been told.
    width: Option<usize>,
    /// Bytes that were under way by then say nothing about the present width.
    stepped_at: Instant,
}

impl TransferWindow {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Self {
            window: narrowest(),
            probed_at: now,
            steps: 0,
            timed: 0,
            holds_until: now,
            width_min: 1,
            width: None,
            stepped_at: now,
        }
    }

    fn begin(&mut self, now: Instant, load: Load) {
        if self.steps >= PROBE_STEPS && now > self.probed_at + PROBE_INTERVAL {
            self.probed_at = now;
            self.steps = 0;
            self.window = narrowest();
        }
        self.timed += 1;
        self.holds_until = now + MOVEMENT_TIME_MAX;
        self.width_min = load.own;
    }

    fn end(&mut self, now: Instant, timer: &Timer) {
        self.timed -= 1;
        if self.timed == 0 {
            self.holds_until = now + HOLD_TIME;
        }
        if timer.began < self.stepped_at {
            return;
        }
        self.stepped_at = now;
        self.steps += 1;
        // A window leaves others twice a tenant's own, and equal shares call for as many.
        let own = if timer.load.own > 1 { timer.load.own.div_ceil(2) } else { 0 };
        let kind = (timer.share.tenant.clone(), timer.movement);
        self.window.observe(NO_TIME, kind, now - timer.began, Load { own, ..timer.load });
    }

    fn width_at(&self, now: Instant) -> Option<usize> {
        let width = self.window.width(NO_TIME).filter(|_| now < self.holds_until)?;
        Some(width.max(self.width_min))
    }
}

/// A window of one turn. Halving its way there would take a delayed piece, and so seconds, for each step.
fn narrowest() -> Window<(Tenant, Movement)> {
    let mut window = Window::new(1, LARGE_UPLOADS_MAX).tolerating(DELAYED_PERCENT);
    let unknown = (Tenant::Anonymous, Movement::Piece);
    window.observe(NO_TIME, unknown, Duration::ZERO, Load { own: 0, busiest_other: 2 });
    window
}

impl Admission {
    /// Gives the pool the window's width, and answers it.
    pub(super) fn apply_transfer_window(&self) -> Option<usize> {
        let mut transfers = self.transfer_window.lock();
        let width = transfers.width_at(Instant::now());
        if transfers.width != width {
            transfers.width = width;
            self.pool(PoolKind::Transfers).shares.set_ceiling(width);
        }
        width
    }
}

impl Share {
    /// Waits for a turn at storage. The caller goes on without one, too.
    pub(crate) async fn transfer_turn(&self) -> Option<Permit> {
        self.admission.apply_transfer_window();
        self.wait_for_one(PoolKind::Transfers, TURN_WAIT_MAX).await
    }

    /// Whether this tenant's transfers may be held back, or have a busier tenant beside them.
    pub(crate) fn are_transfers_contended(&self) -> bool {
        self.admission.apply_transfer_window().is_some() || self.load_if_quieter().is_some()
    }

    /// Times a movement for the window until the answer is dropped, if another tenant is busier.
    pub(crate) fn time(&self, movement: Movement) -> Option<Timer> {
        let load = self.load_if_quieter()?;
        let began = Instant::now();
        self.admission.transfer_window.lock().begin(began, load);
        self.admission.apply_transfer_window();
        Some(Timer { share: self.clone(), movement, load, began })
    }

    /// Anonymous transfers have no say: they could hold accounts back.
    fn load_if_quieter(&self) -> Option<Load> {
        let load = self.load(PoolKind::Transfers);
        if load.busiest_other == 0 || self.tenant == Tenant::Anonymous {
            return None;
        }
        let usage = self.admission.pool(PoolKind::Transfers).shares.usage();
        let of_others = (usage.held + usage.waiters).saturating_sub(load.own);
        let own = load.own.max(1);
        (load.busiest_other >= own && of_others > own).then_some(load)
    }
}

/// A movement under way.
pub(crate) struct Timer {
    share: Share,
    movement: Movement,
    load: Load,
    began: Instant,
}

impl Drop for Timer {
    fn drop(&mut self) {
        let admission = &self.share.admission;
        admission.transfer_window.lock().end(Instant::now(), self);
        admission.apply_transfer_window();
    }
}
