//! Answers, as far as the client's windows allow (RFC 9113, sections 6.9 and 8.1).
//!
//! What is said of a stream that is gone is ignored: the client may reset one at any time.

use alloc::collections::VecDeque;

use bytes::Bytes;

use super::{Connection, Stream};
use crate::frame::{flag, kind};
use crate::hpack::NO_TABLE;
use crate::{Block, Reason, StreamId};

/// Bytes of output beyond which bodies wait. Streams take turns below it, so that a large answer holds up
/// a small one by no more than this.
const BODIES_BYTES_MAX: usize = 256 << 10;

/// Bytes of an answered request's body that are still taken. A reset would be enough by the RFC, but curl 7.88
/// then drops the answer, which says why the body is not wanted.
const DRAINED_BYTES_MAX: u64 = 64 << 20;

impl Connection {
    /// Begins an answer; with `is_end` that is all of it.
    pub fn send_head(&mut self, id: StreamId, head: &Block, is_end: bool) {
        if self.streams.get(&id).is_some_and(|stream| !stream.is_answered) {
            self.send_block(id, head, is_end);
        }
    }

    /// Sends a part of a body. True if it is in the output; else [`advance`](Self::advance) tells when it is.
    ///
    /// # Panics
    /// When the part before is not in the output yet.
    pub fn send_data(&mut self, id: StreamId, bytes: Bytes) -> bool {
        let Some(stream) = self.streams.get_mut(&id).filter(|it| !it.is_answered) else {
            return false;
        };
        assert!(stream.unsent.is_empty(), "one part of a body waits at a time");
        stream.unsent = bytes;
        if stream.unsent.is_empty() || (self.turns.is_empty() && self.take_turn(id)) {
            return true;
        }
        self.streams.entry(id).and_modify(|stream| stream.schedule(id, &mut self.turns));
        false
    }

    /// Ends an answer behind its body, with trailers that may be none.
    pub fn end(&mut self, id: StreamId, trailers: &Block) {
        match self.streams.get_mut(&id).filter(|stream| !stream.is_answered) {
            Some(stream) if stream.unsent.is_empty() => self.send_block(id, trailers, true),
            Some(stream) => stream.trailers = Some(trailers.clone()),
            None => {}
        }
    }

    /// Moves bodies to the output while there is room. Stops at a stream that can take its next part.
    pub fn advance(&mut self) -> Option<StreamId> {
        while self.has_room() {
            let id = self.turns.pop_front()?;
            let is_sent = self.take_turn(id);
            let stream = self.streams.get_mut(&id).expect("who has a turn is open");
            stream.has_turn = false;
            if !is_sent {
                stream.schedule(id, &mut self.turns);
            } else if let Some(trailers) = stream.trailers.take() {
                self.send_block(id, &trailers, true);
            } else {
                return Some(id);
            }
        }
        None
    }

    fn has_room(&self) -> bool {
        self.window > 0 && self.output.len() < BODIES_BYTES_MAX
    }

    /// Sends one frame, if that may be. True if nothing is left.
    fn take_turn(&mut self, id: StreamId) -> bool {
        let has_room = self.has_room();
        let stream = self.streams.get_mut(&id).expect("who has a turn is open");
        let allowed = usize::try_from(stream.window.min(self.window)).unwrap_or(0);
        let length = stream.unsent.len().min(allowed.min(self.payload_bytes_max));
        let length = length.min(BODIES_BYTES_MAX);
        if has_room && length > 0 {
            self.output.data(id, &mut stream.unsent, length);
            stream.window -= length as i64;
            self.window -= length as i64;
            assert!(stream.window >= 0 && self.window >= 0, "no more is sent than a window allows");
        }
        if stream.unsent.is_empty() {
            // It would keep its memory for as long as the stream lasts.
            stream.unsent = Bytes::new();
        }
        stream.unsent.is_empty()
    }

    fn send_block(&mut self, id: StreamId, Block(block): &Block, is_end: bool) {
        let (mut kind, mut flags) = (kind::HEADERS, if is_end { flag::END_STREAM } else { 0 });
        if block.is_empty() {
            self.output.frame(kind::DATA, flags, id, &[]);
        }
        let mut parts = block.chunks(self.payload_bytes_max - NO_TABLE.len()).peekable();
        while let Some(part) = parts.next() {
            if parts.peek().is_none() {
                flags |= flag::END_HEADERS;
            }
            let size = if core::mem::take(&mut self.is_table_size_due) { NO_TABLE } else { &[] };
            self.output.frame(kind, flags, id, &[size, part]);
            (kind, flags) = (kind::CONTINUATION, 0);
        }
        if !is_end {
            return;
        }
        let stream = &self.streams[&id];
        if stream.is_request_whole || stream.expected.is_some_and(|left| left <= DRAINED_BYTES_MAX)
        {
            self.drain(id);
        } else {
            // The rest of the request is of no use.
            self.reset(id, Reason::NoError);
        }
    }
}

impl Stream {
    /// Gets a turn, if it has something to send and may.
    pub(super) fn schedule(&mut self, id: StreamId, turns: &mut VecDeque<StreamId>) {
        if !self.has_turn && !self.unsent.is_empty() && self.window > 0 {
            self.has_turn = true;
            turns.push_back(id);
        }
    }
}
