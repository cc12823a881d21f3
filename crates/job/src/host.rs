//! The interface of `docs/formats/job.md`, which the machine and [`Testing`](crate::Testing) both offer.

/// The size from which a batch is passed on.
pub(crate) const BATCH_BYTES: usize = 64 << 10;

/// In place of a pair's partition: the hash of its key chooses.
pub(crate) const BY_HASH: u32 = u32::MAX;

/// In place of a key's length: the value belongs to the key before.
pub(crate) const SAME_KEY: u32 = u32::MAX;

#[derive(Clone, Copy)]
pub(crate) enum Lookup {
    Parameter,
    SideFile,
    Property,
}

pub(crate) trait Host {
    /// Replaces a batch with the next one, which is empty at the end.
    fn read(&self, batch: &mut Vec<u8>);
    fn emit(&self, pairs: &[u8]);
    fn write(&self, lines: &[u8]);
    fn get(&self, kind: Lookup, name: &str) -> Option<Vec<u8>>;
    fn count(&self, name: &str, amount: u64);
    fn log(&self, line: &str);
    /// Sets the number of the record or key that a failure is blamed on, or 0; returns the one before.
    fn replace_position(&self, position: u64) -> u64;
}

#[inline]
pub(crate) fn take<'a>(batch: &mut &'a [u8], length: u32) -> &'a [u8] {
    batch.split_off(..length as usize).expect("batches hold whole records")
}

#[inline]
pub(crate) fn take_u32(batch: &mut &[u8]) -> u32 {
    u32::from_le_bytes(take(batch, 4).try_into().expect("four bytes"))
}

#[inline]
pub(crate) fn take_u64(batch: &mut &[u8]) -> u64 {
    u64::from_le_bytes(take(batch, 8).try_into().expect("eight bytes"))
}
