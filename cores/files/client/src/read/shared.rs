//! Cells that the reads of one degraded stripe share.
//!
//! A reader of a whole stripe needs each remaining data cell twice: for itself, and to decode the missing one. The
//! two reads come within moments of each other, so the second one takes what the first has fetched.

use alloc::collections::VecDeque;

use bytes::Bytes;
use futures_channel::oneshot::{self, Receiver, Sender};
use onefold_files_chunkserver::ReadRequest;
use onefold_types::ChunkId;

/// Most cells that wait for their second reader.
const CELLS_MAX: usize = 32;

/// A file, and a range of it.
type Key = (ChunkId, u64, u32);

/// The oldest first.
#[derive(Default)]
pub(super) struct SharedCells(VecDeque<(Key, Receiver<Bytes>)>);

/// Which of the two a reader is.
pub(super) enum Turn {
    /// It fetches the cell, and sends it here.
    First(Sender<Bytes>),
    /// It gets the cell here, unless the first one fails or goes away.
    Second(Receiver<Bytes>),
}

impl SharedCells {
    pub(super) fn turn(&mut self, request: ReadRequest) -> Turn {
        let key = (request.at.chunk, request.offset, request.length);
        let place = self.0.iter().position(|(other, _)| *other == key);
        if let Some((_, receiver)) = place.and_then(|place| self.0.remove(place)) {
            return Turn::Second(receiver);
        }
        if self.0.len() == CELLS_MAX {
            self.0.pop_front();
        }
        let (sender, receiver) = oneshot::channel();
        self.0.push_back((key, receiver));
        Turn::First(sender)
    }
}
