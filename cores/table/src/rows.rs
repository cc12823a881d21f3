//! Writes whose keys lie in one allocation. Allocating each key and value would cost more than writing them.

use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;

/// Writes in their order.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    /// Keys, and the values that were encoded in place.
    pub(crate) arena: Vec<u8>,
    /// Where each key is in the arena, and its value unless it is deleted.
    pub(crate) writes: Vec<(Range<usize>, Option<HeldValue>)>,
}

/// A value as its owner keeps it.
#[derive(Clone, Debug)]
pub(crate) enum HeldValue {
    InArena(Range<usize>),
    Shared(Bytes),
}

/// The value of a write.
#[derive(Clone, Copy, Debug)]
pub enum ValueRef<'a> {
    /// Keeping it takes a copy.
    Borrowed(&'a [u8]),
    /// It has an allocation of its own.
    Shared(&'a Bytes),
}

impl HeldValue {
    #[inline]
    pub(crate) fn resolve<'a>(&'a self, arena: &'a [u8]) -> ValueRef<'a> {
        match self {
            Self::InArena(range) => ValueRef::Borrowed(&arena[range.clone()]),
            Self::Shared(bytes) => ValueRef::Shared(bytes),
        }
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::InArena(range) => range.len(),
            Self::Shared(bytes) => bytes.len(),
        }
    }
}

impl<'a> ValueRef<'a> {
    /// Its bytes.
    #[inline]
    pub fn as_slice(self) -> &'a [u8] {
        match self {
            Self::Borrowed(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }

    /// Its bytes to keep, without a copy if they are shared.
    pub fn to_bytes(self) -> Bytes {
        match self {
            Self::Borrowed(bytes) => Bytes::copy_from_slice(bytes),
            Self::Shared(bytes) => bytes.clone(),
        }
    }
}

/// Lets `encode` append to an arena, and returns where its bytes are.
#[inline]
pub(crate) fn append_with(arena: &mut Vec<u8>, encode: impl FnOnce(&mut Vec<u8>)) -> Range<usize> {
    let start = arena.len();
    encode(arena);
    start..arena.len()
}

pub(crate) fn append(arena: &mut Vec<u8>, bytes: &[u8]) -> Range<usize> {
    append_with(arena, |arena| arena.extend_from_slice(bytes))
}

impl Rows {
    /// Each key with its new value, or with `None` if it is deleted.
    #[inline]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&[u8], Option<ValueRef<'_>>)> {
        (0..self.writes.len()).map(|position| self.get(position))
    }

    #[inline]
    pub(crate) fn get(&self, position: usize) -> (&[u8], Option<ValueRef<'_>>) {
        let (key, value) = &self.writes[position];
        (&self.arena[key.clone()], value.as_ref().map(|value| value.resolve(&self.arena)))
    }

    pub(crate) fn push(&mut self, key: &[u8], value: Option<Bytes>) {
        let key = append(&mut self.arena, key);
        self.writes.push((key, value.map(HeldValue::Shared)));
    }
}
