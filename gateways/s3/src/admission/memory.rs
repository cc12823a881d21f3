//! The memory of a request's body: charged as it arrives, and given back as storage is done with it.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use s3s::S3Result;

use super::share::{Granted, Share};
use super::{Permit, PoolKind};

/// What one body has in memory. Clones are the same body.
#[derive(Clone, Default)]
pub(super) struct BodyMemory(Arc<Mutex<Held>>);

#[derive(Default)]
struct Held {
    /// Received, and not handed to storage as a piece.
    gathered_bytes: usize,
    /// In pieces that storage has not dropped yet.
    storing_bytes: usize,
    has_stored: bool,
    /// For those bytes, unless there is a reservation.
    charge: Option<Permit>,
    reservation: Option<Permit>,
}

impl Held {
    fn bytes(&self) -> usize {
        self.gathered_bytes + self.storing_bytes
    }

    fn missing_bytes(&self) -> usize {
        let charged = self.charge.as_ref().map_or(0, Permit::amount);
        self.bytes().saturating_sub(charged)
    }

    fn add_charge(&mut self, more: Permit) {
        if let Some(charge) = &mut self.charge {
            charge.merge(more);
        } else {
            self.charge = Some(more);
        }
        self.trim_charge();
    }

    fn trim_charge(&mut self) {
        let bytes = self.bytes();
        if let Some(charge) = &mut self.charge {
            charge.shrink_to(bytes);
        }
    }
}

impl BodyMemory {
    /// Counts bytes that have arrived. After `false` nothing more may be read until [`cover`](Self::cover) ends.
    pub(super) fn receive(&self, share: &Share, bytes: usize) -> bool {
        let mut held = self.0.lock();
        held.gathered_bytes += bytes;
        let Some(more) = share.try_take(PoolKind::Memory, held.missing_bytes()) else {
            return held.reservation.is_some();
        };
        held.add_charge(more);
        held.reservation = None;
        true
    }

    /// Waits until all that has arrived is charged.
    ///
    /// # Errors
    /// `SlowDown`. An upload that has stored a piece waits longer, so that those with least to lose go first.
    pub(super) async fn cover(&self, share: &Share, claim_bytes: usize) -> S3Result<()> {
        let missing_bytes = self.0.lock().missing_bytes();
        let has_stored = self.0.lock().has_stored;
        let admission = &share.admission;
        let wait = if has_stored { admission.later_wait } else { admission.first_wait };
        let granted = share.take_memory(missing_bytes, claim_bytes, wait).await?;
        self.accept(granted);
        Ok(())
    }

    fn accept(&self, granted: Granted) {
        let mut held = self.0.lock();
        match granted {
            Granted::Exact(more) => held.add_charge(more),
            Granted::Reserved(reservation) => {
                held.reservation = Some(reservation);
                held.charge = None;
            }
        }
    }

    /// The same bytes, which count until their last clone is dropped.
    pub(super) fn hand_over(&self, piece: Bytes) -> Bytes {
        let bytes = piece.len();
        let mut held = self.0.lock();
        // The first bytes of a form arrive before anybody knows whose they are.
        held.gathered_bytes = held.gathered_bytes.saturating_sub(bytes);
        held.storing_bytes += bytes;
        held.has_stored = true;
        drop(held);
        guarded(piece, Storing { memory: self.clone(), bytes })
    }

    /// Gives back all but the pieces that storage still has.
    pub(super) fn end(&self) {
        let mut held = self.0.lock();
        held.gathered_bytes = 0;
        held.reservation = None;
        held.trim_charge();
    }
}

/// A piece in the hands of storage.
struct Storing {
    memory: BodyMemory,
    bytes: usize,
}

impl Drop for Storing {
    fn drop(&mut self) {
        let mut held = self.memory.0.lock();
        held.storing_bytes -= self.bytes;
        held.trim_charge();
    }
}

/// The same bytes; `guard` is dropped with their last clone.
pub(crate) fn guarded<T: Send + 'static>(bytes: Bytes, guard: T) -> Bytes {
    Bytes::from_owner(Guarded { bytes, _guard: guard })
}

struct Guarded<T> {
    bytes: Bytes,
    _guard: T,
}

impl<T> AsRef<[u8]> for Guarded<T> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
