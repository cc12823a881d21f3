//! What waits to be written to the socket.

use alloc::collections::VecDeque;

use bytes::{Buf, Bytes, BytesMut};

use crate::frame::{StreamId, kind};

/// Payloads from this length on are not copied: the socket gathers them.
const SHARED_BYTES_MIN: usize = 2 << 10;

/// Frames, in pieces of memory.
#[derive(Default)]
pub struct Output {
    pieces: VecDeque<Bytes>,
    /// What follows those.
    tail: BytesMut,
    bytes: usize,
}

impl Output {
    /// How many bytes wait.
    pub fn len(&self) -> usize {
        self.bytes
    }

    /// Whether nothing waits.
    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// The bytes, in their order.
    pub fn pieces(&self) -> impl Iterator<Item = &[u8]> {
        self.pieces.iter().map(|piece| &piece[..]).chain([&self.tail[..]])
    }

    /// So many of them were written.
    ///
    /// # Panics
    /// When there are fewer.
    pub fn advance(&mut self, mut written: usize) {
        self.bytes -= written;
        while let Some(piece) = self.pieces.pop_front_if(|piece| piece.len() <= written) {
            written -= piece.len();
        }
        match self.pieces.front_mut() {
            Some(piece) => piece.advance(written),
            None => self.tail.advance(written),
        }
    }

    /// Adds a frame whose payload has these parts.
    pub(crate) fn frame(&mut self, kind: u8, flags: u8, stream: StreamId, parts: &[&[u8]]) {
        self.header(parts.iter().map(|part| part.len()).sum(), kind, flags, stream);
        parts.iter().for_each(|part| self.tail.extend_from_slice(part));
    }

    /// Adds a DATA frame with the first so many of these bytes, and takes them off.
    pub(crate) fn data(&mut self, stream: StreamId, bytes: &mut Bytes, length: usize) {
        self.header(length, kind::DATA, 0, stream);
        if length < SHARED_BYTES_MIN {
            self.tail.extend_from_slice(&bytes[..length]);
            bytes.advance(length);
        } else {
            self.pieces.extend([self.tail.split().freeze(), bytes.split_to(length)]);
        }
    }

    fn header(&mut self, length: usize, kind: u8, flags: u8, stream: StreamId) {
        let ([_, high, middle, low], [a, b, c, d]) =
            ((length as u32).to_be_bytes(), stream.0.to_be_bytes());
        let header = [high, middle, low, kind, flags, a, b, c, d];
        self.tail.extend_from_slice(&header);
        self.bytes += header.len() + length;
    }
}
