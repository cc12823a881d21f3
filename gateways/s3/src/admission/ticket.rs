//! What one request holds, from its signature to its answer.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use hyper::http::Extensions;
use onefold_fair::Load;
use parking_lot::Mutex;
use s3s::{S3Result, s3_error};
use tokio::time::timeout;

use super::heavy::Forecast;
use super::memory::{BodyMemory, guarded};
use super::share::Share;
use super::{Admission, Movement, Permit, PoolKind, TRANSFER_BYTES, Tenant};
use crate::acl::Account;
use crate::meters::Meter;

/// A request with longer bodies says nothing about delays, and a longer document is charged until it is sent.
const SMALL_BYTES_MAX: u64 = 64 << 10;

/// The pieces of an upload or a copy in one turn at storage. The last few are still under way when it ends, so a
/// shorter turn would bound little.
const TURN_PIECES: usize = 32;

/// A client that takes longer for a piece loses its turn, and holds nobody back. The time is counted in steps, each
/// of which ends late on a saturated node, so that the client is not blamed for that.
const CLIENT_WAIT_STEP: Duration = Duration::from_millis(10);
const CLIENT_WAIT_STEPS: usize = 25;

/// What an operation costs, as far as admission cares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Work {
    /// Reads one object.
    Read,
    /// Changes one object.
    Write,
    /// Goes through up to thousands of entries.
    Heavy,
    #[default]
    Other,
}

impl Work {
    /// That of an operation with this S3 name.
    pub(crate) fn of(operation: &str) -> Self {
        match operation {
            "GetObject" | "HeadObject" => Self::Read,
            "PutObject" | "DeleteObject" => Self::Write,
            "CompleteMultipartUpload" | "DeleteObjects" => Self::Heavy,
            _ if operation.starts_with("List") => Self::Heavy,
            _ => Self::Other,
        }
    }
}

/// What admission keeps of a connection between its requests.
pub(crate) struct Connection {
    admission: Arc<Admission>,
    /// In the share of its last request.
    permit: Mutex<Option<Permit>>,
    is_refused: AtomicBool,
    forecast: Forecast,
}

impl Connection {
    pub(crate) fn new(admission: Arc<Admission>) -> Self {
        Self {
            admission,
            permit: Mutex::new(None),
            is_refused: AtomicBool::new(false),
            forecast: Forecast::new(),
        }
    }

    /// Whether it is beyond its tenant's share, and has to be closed.
    pub(crate) fn is_refused(&self) -> bool {
        self.is_refused.load(Ordering::Relaxed)
    }

    fn count_for(&self, share: &Share) -> S3Result<()> {
        let mut permit = self.permit.lock();
        if permit.as_ref().is_some_and(|permit| *permit.tenant() == share.tenant) {
            return Ok(());
        }
        // The former tenant's is given back first: it may be the last one there is.
        *permit = None;
        *permit = share.try_take(PoolKind::Connections, 1);
        if permit.is_none() {
            self.is_refused.store(true, Ordering::Relaxed);
            return Err(share.refuse(PoolKind::Connections));
        }
        Ok(())
    }
}

/// One request's hold on the pools. It is among the request's extensions; clones are the same ticket, and the last
/// one gives everything back.
#[derive(Clone)]
pub(crate) struct Ticket(Arc<Inner>);

struct Inner {
    connection: Arc<Connection>,
    /// What it reserves for its body when its tenant is short of memory.
    claim_bytes: usize,
    /// Set once the sender is known.
    share: OnceLock<Share>,
    /// Set once the request is known to be within its account's rates.
    meter: OnceLock<Arc<Meter>>,
    received_bytes: AtomicU64,
    memory: BodyMemory,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    place: Option<Place>,
    _large_upload: Option<Permit>,
    /// Its turn at storage, and the pieces that are left of that.
    turn: Option<(Permit, usize)>,
    is_client_slow: bool,
    work: Work,
    /// Whether its steps take turns at the processors.
    is_aside: bool,
}

/// A place among the requests at work.
struct Place {
    permit: Permit,
    since: Instant,
    load: Load,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.memory.end();
    }
}

impl Ticket {
    /// A ticket that holds nothing.
    pub(crate) fn new(connection: Arc<Connection>, claim_bytes: u64) -> Self {
        Self(Arc::new(Inner {
            connection,
            claim_bytes: usize::try_from(claim_bytes).unwrap_or(usize::MAX),
            share: OnceLock::new(),
            meter: OnceLock::new(),
            received_bytes: AtomicU64::new(0),
            memory: BodyMemory::default(),
            state: Mutex::default(),
        }))
    }

    /// The one that the front left with the request.
    ///
    /// # Errors
    /// `InternalError` if there is none.
    pub(crate) fn of(extensions: &Extensions) -> S3Result<&Self> {
        let ticket = extensions.get::<Self>();
        ticket.ok_or_else(|| s3_error!(InternalError, "the request has not passed admission"))
    }

    /// Lets the request in, for the account whose signature has been verified, or (`None`) for nobody's. Later
    /// calls only [`resume`](Self::resume) it.
    ///
    /// # Errors
    /// `SlowDown`.
    pub(crate) async fn enter(&self, account: Option<&Account>) -> S3Result<()> {
        if self.0.share.get().is_some() {
            return self.resume().await;
        }
        let tenant = account.cloned().map_or(Tenant::Anonymous, Tenant::Account);
        let admission = Arc::clone(&self.0.connection.admission);
        if let Some(meter) = account.and_then(|account| admission.meters.of(account)) {
            meter.admit()?;
            // The fields of a form come before its signature.
            meter.count_received(self.received_bytes());
            self.0.meter.get_or_init(|| meter);
        }
        let share = self.0.share.get_or_init(|| Share { admission, tenant });
        self.0.connection.count_for(share)?;
        self.occupy(share, share.admission.first_wait).await
    }

    /// The share for which it was let in.
    ///
    /// # Errors
    /// `InternalError` before that.
    pub(crate) fn share(&self) -> S3Result<&Share> {
        let share = self.0.share.get();
        share.ok_or_else(|| s3_error!(InternalError, "the request has not been let in"))
    }

    /// Gives up its place while it waits for something that may take long.
    pub(crate) fn pause(&self) {
        self.0.state.lock().place = None;
    }

    /// Takes a place again, unless it has one.
    ///
    /// # Errors
    /// `SlowDown`.
    pub(crate) async fn resume(&self) -> S3Result<()> {
        let has_place = self.0.state.lock().place.is_some();
        if has_place {
            return Ok(());
        }
        let share = self.share()?;
        self.occupy(share, share.admission.later_wait).await
    }

    /// Waits until the request has a turn at storage for one more piece.
    ///
    /// # Errors
    /// `InternalError` before it was let in.
    pub(crate) async fn turn_for_piece(&self) -> S3Result<()> {
        if let Some((_, left @ 1..)) = &mut self.0.state.lock().turn {
            *left -= 1;
            return Ok(());
        }
        self.0.state.lock().turn = None;
        self.pause();
        let share = self.share()?;
        let permit = share.transfer_turn().await;
        // Long turns from before the window has closed would keep it from having an effect.
        let left = share.admission.apply_transfer_window().map_or(0, |_| TURN_PIECES - 1);
        self.0.state.lock().turn = permit.map(|permit| (permit, left));
        Ok(())
    }

    /// Awaits a piece of a large body, and gives up the turn at storage if that takes long.
    pub(crate) async fn receive_piece<F: Future>(&self, receiving: F) -> F::Output {
        let mut receiving = pin!(receiving);
        for _ in 0..CLIENT_WAIT_STEPS {
            if let Ok(piece) = timeout(CLIENT_WAIT_STEP, receiving.as_mut()).await {
                self.0.state.lock().is_client_slow = false;
                return piece;
            }
        }
        self.0.state.lock().is_client_slow = true;
        self.0.state.lock().turn = None;
        receiving.await
    }

    /// The same piece, whose time in storage moves the window on transfers.
    pub(crate) fn timed(&self, piece: Bytes, movement: Movement) -> Bytes {
        if self.0.state.lock().is_client_slow {
            return piece;
        }
        let Some(timer) = self.0.share.get().and_then(|share| share.time(movement)) else {
            return piece;
        };
        guarded(piece, timer)
    }

    /// A place for moving one piece, which leaves the request without one. So a long transfer takes turns with
    /// its account's other requests.
    ///
    /// # Errors
    /// `SlowDown`.
    pub(crate) async fn place_for_piece(&self) -> S3Result<Permit> {
        let own = self.0.state.lock().place.take();
        if let Some(place) = own {
            return Ok(place.permit);
        }
        let share = self.share()?;
        let place = take_place(share, share.admission.later_wait).await?;
        Ok(place.permit)
    }

    async fn occupy(&self, share: &Share, wait: Duration) -> S3Result<()> {
        let place = take_place(share, wait).await?;
        self.0.state.lock().place = Some(place);
        Ok(())
    }

    /// Says what the request is about to do.
    pub(crate) async fn begin(&self, work: Work) {
        self.0.state.lock().work = work;
        if work != Work::Heavy || !self.0.connection.forecast.is_long() {
            return;
        }
        let was_aside = std::mem::replace(&mut self.0.state.lock().is_aside, true);
        if !was_aside {
            // The present step has no turn, and must end before the work begins.
            tokio::task::yield_now().await;
        }
    }

    pub(super) fn share_if_aside(&self) -> Option<&Share> {
        let is_aside = self.0.state.lock().is_aside;
        self.0.share.get().filter(|_| is_aside)
    }

    pub(super) fn note_longest_step(&self, longest_step: Duration) {
        if self.0.state.lock().work == Work::Heavy {
            self.0.connection.forecast.note(longest_step);
        }
    }

    /// Counts the request among the uploads that have a chunk of their own. Call it before the body is read.
    ///
    /// # Errors
    /// `SlowDown`.
    pub(crate) async fn begin_large_upload(&self) -> S3Result<()> {
        let share = self.share()?;
        self.pause();
        let permit = share.take_one(PoolKind::LargeUploads, share.admission.first_wait).await?;
        self.0.state.lock()._large_upload = Some(permit);
        Ok(())
    }

    /// Memory for reading and writing so many bytes within the cluster.
    ///
    /// # Errors
    /// `SlowDown`.
    pub(crate) async fn transfer(&self, length: u64) -> S3Result<Permit> {
        let share = self.share()?;
        let bytes = length.min(TRANSFER_BYTES) as usize;
        if let Some(permit) = share.try_take(PoolKind::Memory, bytes) {
            return Ok(permit);
        }
        self.pause();
        let granted = share.take_memory(bytes, bytes, share.admission.first_wait).await?;
        self.resume().await?;
        Ok(granted.into_permit())
    }

    /// Bytes of the body that have been read, with their framing.
    pub(crate) fn received_bytes(&self) -> u64 {
        self.0.received_bytes.load(Ordering::Relaxed)
    }

    /// Counts bytes of the body, with their framing. Answers how long the account's rate holds up the next ones.
    pub(crate) fn count_received(&self, bytes: u64) -> Duration {
        self.0.received_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.0.meter.get().map_or(Duration::ZERO, |meter| meter.count_received(bytes))
    }

    /// What counts the bytes of its answer.
    pub(crate) fn meter(&self) -> Option<Arc<Meter>> {
        self.0.meter.get().cloned()
    }

    /// Charges bytes of the body that have arrived. If this answers a wait, they go on only after it.
    ///
    /// Before the sender is known only a form's fields are read, which have a bound of their own.
    pub(crate) fn charge(&self, bytes: usize) -> Option<BoxFuture<'static, S3Result<()>>> {
        let share = self.0.share.get()?;
        if self.0.memory.receive(share, bytes) {
            return None;
        }
        self.pause();
        let share = share.clone();
        let memory = self.0.memory.clone();
        let claim_bytes = self.0.claim_bytes;
        Some(Box::pin(async move { memory.cover(&share, claim_bytes).await }))
    }

    /// Bytes of the body, which stay charged until their last clone is dropped. All others stay charged until the
    /// request ends.
    pub(crate) fn hand_over(&self, piece: Bytes) -> Bytes {
        self.0.memory.hand_over(piece)
    }

    /// A copy that was made of a piece, charged until its last clone is dropped. It exists already, so where there is
    /// no memory for it, the body's next bytes wait for both.
    pub(crate) fn hand_over_copy(&self, copy: Bytes) -> Bytes {
        let Some(share) = self.0.share.get() else { return copy };
        self.0.memory.receive(share, copy.len());
        self.hand_over(copy)
    }

    /// Tells the window of a request that has succeeded. Anonymous ones have no say: they could hold accounts back.
    pub(crate) fn observe(&self, answer_bytes: u64) {
        let Some(share) = self.0.share.get() else { return };
        let is_small = self.received_bytes().max(answer_bytes) <= SMALL_BYTES_MAX;
        if !is_small || share.tenant == Tenant::Anonymous {
            return;
        }
        let state = self.0.state.lock();
        let Some(place) = &state.place else { return };
        if matches!(state.work, Work::Read | Work::Write) {
            let load = place.load.peak(share.load(PoolKind::Requests));
            share.admission.observe(share.tenant.clone(), state.work, place.since.elapsed(), load);
        }
    }

    /// The same document, charged until its client has taken it. Where there is no memory for that it keeps the
    /// request's place, which bounds such documents as well.
    pub(crate) fn hold_answer(&self, document: Bytes) -> Bytes {
        let Some(share) = self.0.share.get() else { return document };
        if document.len() as u64 <= SMALL_BYTES_MAX {
            return document;
        }
        if let Some(memory) = share.try_take(PoolKind::Memory, document.len()) {
            return guarded(document, memory);
        }
        let place = self.0.state.lock().place.take();
        guarded(document, place)
    }
}

async fn take_place(share: &Share, wait: Duration) -> S3Result<Place> {
    let place = share.wait_for_place(wait).await;
    let (permit, load) = place.ok_or_else(|| share.refuse(PoolKind::Requests))?;
    Ok(Place { permit, since: Instant::now(), load })
}
