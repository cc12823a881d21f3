//! A program's memory, as the host's functions read and write it.

use onefold_pair::Fault;

pub(crate) struct Memory<'a>(pub(crate) &'a mut [u8]);

impl Memory<'_> {
    /// Bytes that a program named.
    pub(crate) fn slice(&mut self, start: usize, length: usize) -> Result<&mut [u8], Fault> {
        let size = self.0.len();
        self.0.get_mut(start..start + length).ok_or_else(|| {
            Fault::new(format_args!(
                "it passed {length} bytes at address {start}, but its memory has only {size} bytes"
            ))
        })
    }

    /// The same, by the arguments of an import.
    pub(crate) fn at(&mut self, pointer: i32, length: i32) -> Result<&mut [u8], Fault> {
        self.slice(pointer.cast_unsigned() as usize, length.cast_unsigned() as usize)
    }

    /// Reads an integer of up to 8 bytes.
    pub(crate) fn load(&mut self, address: usize, size: usize) -> Result<u64, Fault> {
        let mut bytes = [0; 8];
        bytes[..size].copy_from_slice(self.slice(address, size)?);
        Ok(u64::from_le_bytes(bytes))
    }

    /// Writes the lowest bytes of an integer.
    pub(crate) fn store(&mut self, address: usize, size: usize, value: u64) -> Result<(), Fault> {
        self.slice(address, size)?.copy_from_slice(&value.to_le_bytes()[..size]);
        Ok(())
    }
}
