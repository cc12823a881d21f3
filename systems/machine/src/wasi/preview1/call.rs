//! The arguments of a call of preview 1, and the memory to which they point.

use onefold_pair::Fault;

use super::{Errno, Failure};
use crate::memory::Memory;

/// Most buffers of one read or write, as POSIX's `IOV_MAX` on Linux.
const BUFFERS_MAX: usize = 1024;

/// Most bytes of those. A longer read or write is a short one.
const BUFFERED_BYTES_MAX: usize = 16 << 20;

pub(crate) struct Call<'a> {
    arguments: &'a [u64],
    memory: Memory<'a>,
    /// Bytes of the memory that were read or written. They cost fuel.
    pub(crate) bytes: usize,
}

/// The buffers of an `iovec_array`, cut off behind [`BUFFERED_BYTES_MAX`].
pub(super) struct Buffers(Vec<std::ops::Range<usize>>);

impl Buffers {
    pub(super) fn capacity(&self) -> usize {
        self.0.iter().map(ExactSizeIterator::len).sum()
    }
}

impl<'a> Call<'a> {
    pub(crate) const fn new(arguments: &'a [u64], memory: Memory<'a>) -> Self {
        Self { arguments, memory, bytes: 0 }
    }

    pub(super) const fn u32(&self, argument: usize) -> u32 {
        self.arguments[argument] as u32
    }

    pub(super) const fn u64(&self, argument: usize) -> u64 {
        self.arguments[argument]
    }

    /// An address or a length.
    pub(super) const fn usize(&self, argument: usize) -> usize {
        self.u32(argument) as usize
    }

    fn slice(&mut self, address: usize, length: usize) -> Result<&mut [u8], Fault> {
        self.bytes += length;
        self.memory.slice(address, length)
    }

    /// So many bytes at the address that an argument has.
    pub(super) fn at(&mut self, argument: usize, length: usize) -> Result<&mut [u8], Fault> {
        self.slice(self.usize(argument), length)
    }

    /// Writes a result to the address that an argument has.
    pub(super) fn put(&mut self, argument: usize, bytes: &[u8]) -> Result<(), Failure> {
        self.at(argument, bytes.len())?.copy_from_slice(bytes);
        Ok(())
    }

    /// Writes a `size`.
    pub(super) fn put_size(&mut self, argument: usize, size: usize) -> Result<(), Failure> {
        self.put(argument, &(size as u32).to_le_bytes())
    }

    /// The `iovec_array` whose address is this argument, and whose length is the next.
    pub(super) fn buffers(&mut self, argument: usize) -> Result<Buffers, Failure> {
        let count = self.usize(argument + 1);
        if count > BUFFERS_MAX {
            return Err(Errno::INVAL.into());
        }
        let mut vectors = Memory(self.at(argument, 8 * count)?);
        let mut room = BUFFERED_BYTES_MAX;
        let mut buffers = Vec::new();
        for index in 0..count {
            let start = vectors.load(8 * index, 4)? as usize;
            let length = room.min(vectors.load(8 * index + 4, 4)? as usize);
            room -= length;
            buffers.push(start..start + length);
        }
        Ok(Buffers(buffers))
    }

    /// The bytes of the buffers.
    pub(super) fn gather(&mut self, buffers: &Buffers) -> Result<Vec<u8>, Fault> {
        let mut bytes = Vec::with_capacity(buffers.capacity());
        for buffer in &buffers.0 {
            bytes.extend_from_slice(self.slice(buffer.start, buffer.len())?);
        }
        Ok(bytes)
    }

    /// Fills the buffers with bytes that fit into them.
    pub(super) fn scatter(&mut self, buffers: &Buffers, mut bytes: &[u8]) -> Result<(), Fault> {
        for buffer in &buffers.0 {
            let (part, rest) = bytes.split_at(buffer.len().min(bytes.len()));
            self.slice(buffer.start, part.len())?.copy_from_slice(part);
            bytes = rest;
        }
        Ok(())
    }
}
