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
    let mut result = alloc::vec![0; known[0].1.len()];
    interpolate_into(known, wanted, &mut result);
    result.into()
}

/// The same, over whatever `result` holds.
pub(crate) fn interpolate_into(known: &[(usize, Bytes)], wanted: usize, result: &mut [u8]) {
    let length = result.len();
    assert!(known.iter().all(|(_, bytes)| bytes.len() == length), "cells are equally long");
    let factor = |place: usize| {
        let others = known[..place].iter().chain(&known[place + 1..]);
        others.fold(1, |product, (other, _)| {
            assert_ne!(known[place].0, *other, "no fragment is given twice");
            mul(product, div((wanted ^ other) as u8, (known[place].0 ^ other) as u8))
        })
    };
    let factors = Vec::from_iter((0..known.len()).map(factor));
    for (start, step) in (0..).step_by(STEP_BYTES).zip(result.chunks_mut(STEP_BYTES)) {
        for (place, (factor, (_, bytes))) in factors.iter().zip(known).enumerate() {
            let multiply = if place == 0 { mul_slice } else { mul_slice_xor };
            multiply(*factor, &bytes[start..][..step.len()], step);
        }
    }
}
