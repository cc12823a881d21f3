//! Hashes of what a service has beside its program's memory. They are the same on every machine.

use bytes::Bytes;
use postcard::ser_flavors::Flavor;
use serde::Serialize;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

/// Something that replicas compare.
pub(super) trait Digested {
    fn digest(&self) -> u64;
}

/// One number for several, in their order.
pub(super) fn fold(numbers: impl IntoIterator<Item = u64>) -> u64 {
    // The finalizer of SplitMix64 over a running sum: these are hashes already, or numbers of our own.
    numbers.into_iter().fold(0x9e37_79b9_7f4a_7c15, |sum, number| {
        let mixed = sum.rotate_left(5) ^ number;
        let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    })
}

/// One number for a list.
pub(super) fn fold_all<T: Digested>(things: impl IntoIterator<Item = T>) -> u64 {
    fold(things.into_iter().map(|thing| thing.digest()))
}

/// The hash of something as it is stored, without making those bytes.
pub(super) fn digest_serialized(thing: &impl Serialize) -> u64 {
    postcard::serialize_with_flavor(thing, Hashing(Xxh3Default::new()))
        .expect("plain data always serializes")
}

struct Hashing(Xxh3Default);

impl Flavor for Hashing {
    type Output = u64;

    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        self.0.update(bytes);
        Ok(())
    }

    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.try_extend(&[byte])
    }

    fn finalize(self) -> postcard::Result<u64> {
        Ok(self.0.digest())
    }
}

impl Digested for () {
    fn digest(&self) -> u64 {
        0
    }
}

impl Digested for u64 {
    fn digest(&self) -> u64 {
        *self
    }
}

impl Digested for Bytes {
    fn digest(&self) -> u64 {
        xxh3_64(self)
    }
}

impl Digested for str {
    fn digest(&self) -> u64 {
        xxh3_64(self.as_bytes())
    }
}

impl<T: Digested + ?Sized> Digested for &T {
    fn digest(&self) -> u64 {
        (*self).digest()
    }
}

impl<A: Digested, B: Digested> Digested for (A, B) {
    fn digest(&self) -> u64 {
        fold([self.0.digest(), self.1.digest()])
    }
}
