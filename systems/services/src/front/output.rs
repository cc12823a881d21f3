//! Bytes on their way to a client.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes};

/// Pieces that are written one after the other, as many at once as the system takes.
#[derive(Debug, Default)]
pub(super) struct Output {
    pieces: VecDeque<Bytes>,
    bytes: usize,
}

impl Output {
    pub(super) fn push(&mut self, piece: Bytes) {
        if !piece.is_empty() {
            self.bytes += piece.len();
            self.pieces.push_back(piece);
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }
}

impl Buf for Output {
    fn remaining(&self) -> usize {
        self.bytes
    }

    fn chunk(&self) -> &[u8] {
        self.pieces.front().map_or(&[], |piece| piece)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let count = self.pieces.len().min(slices.len());
        for (slice, piece) in slices.iter_mut().zip(&self.pieces) {
            *slice = IoSlice::new(piece);
        }
        count
    }

    fn advance(&mut self, count: usize) {
        assert!(count <= self.bytes, "more was written than there was");
        self.bytes -= count;
        let mut left = count;
        while let Some(piece) = self.pieces.front_mut() {
            if piece.len() > left {
                piece.advance(left);
                return;
            }
            left -= piece.len();
            self.pieces.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_leave_in_order_wherever_they_are_cut() {
        let text = b"one two three four";
        for step in 1..=text.len() {
            let mut output = Output::default();
            for piece in text.chunks(4) {
                output.push(Bytes::copy_from_slice(piece));
                output.push(Bytes::new());
            }
            let mut written = Vec::new();
            while output.has_remaining() {
                let mut slices = [IoSlice::new(&[]); 2];
                let count = output.chunks_vectored(&mut slices);
                let seen: Vec<u8> = slices[..count].iter().flat_map(|it| it.to_vec()).collect();
                let taken = step.min(seen.len());
                written.extend_from_slice(&seen[..taken]);
                output.advance(taken);
            }
            assert_eq!(written, text, "in steps of {step}");
        }
    }
}
