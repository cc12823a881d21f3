//! The log on a disk that is nearly full. Deletions have to be logged too, so it gets by with little.

use onefold_disk::{Reserve, Room};
use onefold_types::retry::RetryPolicy;

use crate::LogError;
use crate::writer::Writer;

/// Room is short when fewer than so many ordinary segments fit.
const SEGMENTS_AMPLE: u64 = 4;

/// The size of segments then.
const SMALL_SEGMENT_BYTES: u64 = 4 << 20;

/// What a new manifest takes, with the file system's own records.
const MANIFEST_BYTES: u64 = 256 << 10;

impl Writer {
    /// The size of the next segment, unless an append needs more.
    pub(crate) fn next_segment_bytes(&self) -> u64 {
        if self.is_room_short {
            self.options.segment_bytes.min(SMALL_SEGMENT_BYTES)
        } else {
            self.options.segment_bytes
        }
    }

    /// Bytes of segments that may exist however little of them is live.
    pub(crate) fn retained_bytes(&self) -> u64 {
        if self.is_room_short { 0 } else { self.options.retained_bytes }
    }

    pub(crate) fn look_at_room(&mut self) {
        let ample_bytes = self.options.segment_bytes.saturating_mul(SEGMENTS_AMPLE);
        self.is_room_short = self.options.waits_for_room
            && Room::of(&self.folder).is_ok_and(|room| !room.fits(ample_bytes, 0));
    }

    /// Takes from the reserve what the disk lacks for a new manifest, and for a segment of so many bytes.
    pub(crate) fn use_reserve(&self, segment_bytes: u64) {
        if self.options.waits_for_room {
            let bytes = segment_bytes + MANIFEST_BYTES;
            // If that is not enough, the write says so.
            Reserve::beside(&self.folder).make_room(&self.folder, bytes, 2);
        }
    }

    /// As [`make_room`](Self::make_room), and waits while the disk is full. To the node that is a write which
    /// does not end: it hands over what it leads, and goes on by itself afterwards.
    pub(crate) fn await_room(&mut self, batch_bytes: u64) -> Result<(), LogError> {
        let mut has_waited = false;
        let mut backoff = RetryPolicy::REQUEST.backoff();
        loop {
            match self.make_room(batch_bytes) {
                Err(error @ LogError::DiskFull { .. })
                    if self.options.waits_for_room && !self.queue.is_closed() =>
                {
                    if !has_waited {
                        tracing::error!(%error, "the log waits for room");
                        self.counters.note_writing(true);
                        has_waited = true;
                    }
                    std::thread::sleep(backoff.next_pause());
                }
                outcome => {
                    if has_waited {
                        self.counters.note_writing(false);
                    }
                    return outcome;
                }
            }
        }
    }
}
