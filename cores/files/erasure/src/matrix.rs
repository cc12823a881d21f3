//! The code: systematic Reed-Solomon over GF(2⁸), with a Vandermonde matrix.
//!
//! The bytes at one offset of all fragments are the values at 0, 1, 2, … of one polynomial of a degree below K.
//! Encoding and decoding are therefore the same operation, Lagrange interpolation, and no matrix is inverted.

use alloc::vec::Vec;

use bytes::Bytes;
use rustfs_erasure_codec::galois_8::{div, mul, mul_slice, mul_slice_xor};

/// Bytes of the result that are finished at a time, so that they stay in the processor's cache.
const STEP_BYTES: usize = 16 << 10;

/// The bytes of the fragment `wanted`, from those at the same place in K others, each given with its index.
pub fn interpolate(known: &[(usize, Bytes)], wanted: usize) -> Bytes {
    let length = known[0].1.len();
    let mut result = Vec::with_capacity(length);
    for start in (0..length).step_by(STEP_BYTES) {
        result.resize(length.min(start + STEP_BYTES), 0);
        interpolate_step(known, wanted, start, &mut result[start..]);
    }
    result.into()
}

/// As [`interpolate`], over whatever `result` holds.
///
/// # Panics
/// When `result` and the known cells are not all equally long, or an index is given twice.
pub fn interpolate_into(known: &[(usize, Bytes)], wanted: usize, result: &mut [u8]) {
    assert_eq!(result.len(), known[0].1.len(), "the result is as long as a cell");
    for (start, step) in (0..).step_by(STEP_BYTES).zip(result.chunks_mut(STEP_BYTES)) {
        interpolate_step(known, wanted, start, step);
    }
}

fn interpolate_step(known: &[(usize, Bytes)], wanted: usize, start: usize, step: &mut [u8]) {
    for (place, (index, bytes)) in known.iter().enumerate() {
        assert_eq!(bytes.len(), known[0].1.len(), "cells are equally long");
        let others = known[..place].iter().chain(&known[place + 1..]);
        let factor = others.fold(1, |product, (other, _)| {
            assert_ne!(index, other, "no fragment is given twice");
            mul(product, div((wanted ^ other) as u8, (index ^ other) as u8))
        });
        let multiply = if place == 0 { mul_slice } else { mul_slice_xor };
        multiply(factor, &bytes[start..][..step.len()], step);
    }
}
