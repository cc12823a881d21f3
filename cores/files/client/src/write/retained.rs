//! Pieces that are kept until their append has succeeded.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use lock_api::{Mutex, RawMutex};

/// The pieces of one append, for writing them again if it fails. Clones are the same pieces.
///
/// The append itself releases them. Its writer looks at the outcome only several pieces later, and one with a
/// slow client would keep megabytes for minutes.
pub(super) struct Retained<L>(Arc<Mutex<L, Vec<Bytes>>>);

impl<L> Clone for Retained<L> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<L: RawMutex> Retained<L> {
    pub(super) fn new(pieces: Vec<Bytes>) -> Self {
        Self(Arc::new(Mutex::new(pieces)))
    }

    /// The pieces; none after [`release`](Self::release).
    pub(super) fn pieces(&self) -> Vec<Bytes> {
        self.0.lock().clone()
    }

    /// Only an append that is about to answer with success may call this.
    pub(super) fn release(&self) {
        self.0.lock().clear();
    }
}
