//! A file whose bytes are encrypted where they lie.

use std::fmt;
use std::fs::File;
use std::io::{self, IoSliceMut, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;

use rustix::buffer::spare_capacity;
use rustix::io::{ReadWriteFlags, pread, preadv2, retry_on_intr};

use crate::Vault;
use crate::key::SALT_BYTES;
use crate::keystream::apply_keystream;

/// The salt has a page to itself, so that what is aligned for its owner is aligned on the disk.
const HEAD_BYTES: u64 = 4096;
/// Most bytes that are encrypted for one write.
const WRITE_BYTES_MAX: usize = 1 << 20;

/// A file of a [`Vault`]. Holes do not read as zeros.
///
/// Whoever sees two different contents of one place learns how they differ: secrets are written once.
pub struct VaultFile {
    file: File,
    pub(crate) key: Option<[u8; 32]>,
    position: u64,
}

impl VaultFile {
    /// Takes over an empty file.
    ///
    /// # Errors
    /// The system's.
    pub fn begin(vault: &Vault, file: File) -> io::Result<Self> {
        if vault.key().is_some() {
            file.write_all_at(&rand::random::<[u8; SALT_BYTES]>(), 0)?;
        }
        Self::resume(vault, file)
    }

    /// Takes over a file that was [begun](Self::begin). One that is cut off reads as empty.
    ///
    /// # Errors
    /// The system's.
    pub fn resume(vault: &Vault, file: File) -> io::Result<Self> {
        let mut salt = [0; SALT_BYTES];
        if vault.key().is_some()
            && let Err(error) = file.read_exact_at(&mut salt, 0)
            && error.kind() != io::ErrorKind::UnexpectedEof
        {
            return Err(error);
        }
        Ok(Self { file, key: vault.key().map(|key| key.derive("file", &salt)), position: 0 })
    }

    /// The file as it is on the disk, for syncs and advice.
    pub fn raw(&self) -> &File {
        &self.file
    }

    /// Where a byte lies in that.
    pub fn raw_offset(&self, offset: u64) -> u64 {
        offset + self.key.map_or(0, |_| HEAD_BYTES)
    }

    /// Bytes of its content.
    ///
    /// # Errors
    /// The system's.
    pub fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len().saturating_sub(self.raw_offset(0)))
    }

    /// Exactly `length` bytes from `offset`. The buffer is not zeroed first, which would cost nearly as much as a
    /// read from the page cache.
    ///
    /// # Errors
    /// The system's, or [`io::ErrorKind::UnexpectedEof`].
    pub fn read_vec_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(length);
        while bytes.len() < length {
            let at = self.raw_offset(offset) + bytes.len() as u64;
            if retry_on_intr(|| pread(&self.file, spare_capacity(&mut bytes), at))? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        bytes.truncate(length);
        self.apply_key(offset, &mut bytes);
        Ok(bytes)
    }

    /// The same bytes if all are in the page cache, without waiting for the disk. Nothing on a file system that
    /// cannot tell.
    pub fn read_cached_at(&self, offset: u64, length: usize) -> Option<Vec<u8>> {
        let (mut bytes, at) = (vec![0; length], self.raw_offset(offset));
        let count =
            preadv2(&self.file, &mut [IoSliceMut::new(&mut bytes)], at, ReadWriteFlags::NOWAIT);
        if count != Ok(length) {
            return None;
        }
        self.apply_key(offset, &mut bytes);
        Some(bytes)
    }

    /// Cuts it to so many bytes.
    ///
    /// # Errors
    /// The system's.
    pub fn set_len(&self, size: u64) -> io::Result<()> {
        self.file.set_len(self.raw_offset(size))
    }

    /// Another handle, with a position of its own.
    ///
    /// # Errors
    /// The system's.
    pub fn try_clone(&self) -> io::Result<Self> {
        Ok(Self { file: self.file.try_clone()?, ..*self })
    }

    /// Encrypts or decrypts bytes that lie at `offset`, if the file is encrypted.
    pub(crate) fn apply_key(&self, offset: u64, bytes: &mut [u8]) {
        if let Some(key) = &self.key {
            apply_keystream(key, offset, bytes);
        }
    }
}

impl FileExt for VaultFile {
    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
        let count = self.file.read_at(bytes, self.raw_offset(offset))?;
        self.apply_key(offset, &mut bytes[..count]);
        Ok(count)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        let Some(key) = &self.key else { return self.file.write_at(bytes, offset) };
        let mut bytes = bytes[..bytes.len().min(WRITE_BYTES_MAX)].to_vec();
        apply_keystream(key, offset, &mut bytes);
        self.file.write_at(&bytes, self.raw_offset(offset))
    }
}

impl Read for VaultFile {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.read_at(bytes, self.position).inspect(|count| self.position += *count as u64)
    }
}

impl Write for VaultFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_at(bytes, self.position).inspect(|count| self.position += *count as u64)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for VaultFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::Current(step) => self.position.checked_add_signed(step),
            SeekFrom::End(step) => self.size()?.checked_add_signed(step),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}

impl fmt::Debug for VaultFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.file.fmt(f)
    }
}
