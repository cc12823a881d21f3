//! Large reads and writes of a [`VaultFile`] that bypass the page cache. The file has the same bytes either way, so
//! each falls back to the cache where direct I/O or a buffer cannot be had.

use std::fs::File;
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use onefold_disk::{
    BufferPool, DIRECT_ALIGNMENT_BYTES, DirectBuffer, HUGE_PAGE_BYTES, reopen_direct,
};
use rustix::io::{Errno, pwritev};

use crate::VaultFile;

/// Reads have their own, since they hold a buffer until a client has taken the bytes, however slowly.
static READ_BUFFERS: BufferPool = BufferPool::new(64);
static WRITE_BUFFERS: BufferPool = BufferPool::of_whole_pages(64);

/// A piece that does not begin with a block is read with one more block.
static LONG_READ_BUFFERS: BufferPool = BufferPool::of_whole_pages(32);

impl VaultFile {
    /// As [`read_vec_at`](Self::read_vec_at), from the disk itself if possible.
    ///
    /// # Errors
    /// The system's, or [`io::ErrorKind::UnexpectedEof`].
    pub fn read_direct_at(&self, offset: u64, length: usize) -> io::Result<Bytes> {
        let pool =
            if length <= DirectBuffer::PIECE_BYTES { &READ_BUFFERS } else { &LONG_READ_BUFFERS };
        if length <= HUGE_PAGE_BYTES
            && let Some(direct) = reopen_direct(self.raw())
            && let Some(mut buffer) = pool.take()
        {
            match direct.read_exact_at(&mut buffer[..length], self.raw_offset(offset)) {
                Ok(()) => {
                    self.apply_key(offset, &mut buffer[..length]);
                    return Ok(buffer.freeze(length));
                }
                Err(error) if is_misaligned(&error) => {}
                Err(error) => return Err(error),
            }
        }
        self.read_vec_at(offset, length).map(Bytes::from)
    }

    /// Writes pieces behind each other, to the disk itself if possible. They are durable only after a sync.
    /// Those in [`DirectBuffer`]s are not copied, unless they must be encrypted.
    ///
    /// # Errors
    /// The system's.
    pub fn write_direct_at<'a>(
        &self,
        pieces: impl IntoIterator<Item = &'a [u8]>,
        mut offset: u64,
    ) -> io::Result<()> {
        let mut pieces = &mut Vec::from_iter(pieces.into_iter().map(IoSlice::new))[..];
        let direct = reopen_direct(self.raw());
        while let Some(direct) = direct.as_ref().filter(|_| self.key.is_none())
            && offset.is_multiple_of(DIRECT_ALIGNMENT_BYTES as u64)
            && let count @ 1.. = pieces.iter().take_while(|it| DirectBuffer::is_aligned(it)).count()
        {
            let written = match pwritev(direct, &pieces[..count], offset) {
                Ok(0) | Err(Errno::INVAL | Errno::INTR) => break,
                written => written?,
            };
            IoSlice::advance_slices(&mut pieces, written);
            offset += written as u64;
        }
        if pieces.is_empty() {
            return Ok(());
        }
        let direct = direct.and_then(|it| Some((it, WRITE_BUFFERS.take()?)));
        self.write_through(direct, pieces.iter().map(|it| &it[..]), offset)
    }

    fn write_through<'a>(
        &self,
        direct: Option<(File, DirectBuffer)>,
        pieces: impl IntoIterator<Item = &'a [u8]>,
        mut offset: u64,
    ) -> io::Result<()> {
        let Some((direct, mut buffer)) = direct else {
            for piece in pieces {
                self.write_all_at(piece, offset)?;
                offset += piece.len() as u64;
            }
            return Ok(());
        };
        // Bytes lie in the buffer's pages as they will in the file's.
        let mut start = (self.raw_offset(offset) % DIRECT_ALIGNMENT_BYTES as u64) as usize;
        let mut end = start;
        for mut piece in pieces {
            while !piece.is_empty() {
                let (now, later) = piece.split_at(piece.len().min(buffer.len() - end));
                buffer[end..end + now.len()].copy_from_slice(now);
                (end, piece) = (end + now.len(), later);
                if end == buffer.len() {
                    self.write_pages(&direct, &mut buffer[start..], offset)?;
                    offset += (end - start) as u64;
                    (start, end) = (0, 0);
                }
            }
        }
        self.write_pages(&direct, &mut buffer[start..end], offset)
    }

    /// Encrypts in place, and writes whole pages directly. A partial one at either end goes through the cache, which
    /// merges it with its neighbours' bytes.
    fn write_pages(&self, direct: &File, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        self.apply_key(offset, bytes);
        let head_at = self.raw_offset(offset);
        let pages_at = head_at.next_multiple_of(DIRECT_ALIGNMENT_BYTES as u64);
        let (head, rest) = bytes.split_at(bytes.len().min((pages_at - head_at) as usize));
        let (pages, tail) = rest.split_at(rest.len() - rest.len() % DIRECT_ALIGNMENT_BYTES);
        self.raw().write_all_at(head, head_at)?;
        match direct.write_all_at(pages, pages_at) {
            Err(error) if is_misaligned(&error) => self.raw().write_all_at(pages, pages_at)?,
            written => written?,
        }
        self.raw().write_all_at(tail, pages_at + pages.len() as u64)
    }
}

/// `EINVAL`, with which a file system refuses direct I/O of this offset or length.
fn is_misaligned(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidInput
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Key, Vault};

    const MIB: usize = 1 << 20;

    fn files() -> [VaultFile; 2] {
        [Vault::default(), Vault::new(Key::random())]
            .map(|vault| VaultFile::begin(&vault, tempfile::tempfile().unwrap()).unwrap())
    }

    fn data(length: usize) -> Vec<u8> {
        (0..length).map(|at| (at % 251) as u8).collect()
    }

    #[test]
    fn appends_of_any_alignment_read_back_with_and_without_direct_io() {
        let data = data(7 * MIB);
        let ends = [2 * MIB, 2 * MIB + 10, 2 * MIB + 20, 4 * MIB + 20, 6 * MIB + 9000, 7 * MIB];
        for has_direct_io in [true, false] {
            for file in files() {
                let mut from = 0;
                for end in ends {
                    let pieces = data[from..end].chunks(700_001);
                    if has_direct_io {
                        file.write_direct_at(pieces, from as u64).unwrap();
                    } else {
                        file.write_through(None, pieces, from as u64).unwrap();
                    }
                    assert_eq!(file.size().unwrap(), end as u64);
                    // Also leaves pages in the cache, beside which the next append is written.
                    assert!(file.read_vec_at(0, end).unwrap() == data[..end], "up to {end}");
                    from = end;
                }
            }
        }
    }

    #[test]
    fn pieces_in_buffers_and_others_may_alternate() {
        static POOL: BufferPool = BufferPool::new(3);
        let data = data(4 * MIB);
        let pieces = Vec::from_iter(data.chunks(MIB).enumerate().map(|(at, piece)| {
            if at == 2 {
                return Bytes::copy_from_slice(piece);
            }
            let mut buffer = POOL.take().unwrap();
            buffer[..MIB].copy_from_slice(piece);
            buffer.freeze(MIB)
        }));
        for offset in [8192, 100] {
            for file in files() {
                file.write_direct_at(pieces.iter().map(|it| &it[..]), offset).unwrap();
                assert!(file.read_vec_at(offset, data.len()).unwrap() == data);
            }
        }
    }

    #[test]
    fn direct_reads_see_buffered_writes_and_the_end_of_the_file() {
        let data = data(3 * MIB + 5);
        for file in files() {
            file.write_all_at(&data, 0).unwrap();
            for (at, length) in [(MIB, MIB), (1, MIB), (2 * MIB, MIB + 5), (0, 3 * MIB)] {
                let read = file.read_direct_at(at as u64, length).unwrap();
                assert!(read == data[at..at + length], "{length} bytes at {at}");
            }
            let beyond = file.read_direct_at(3 * MIB as u64, MIB).unwrap_err();
            assert_eq!(beyond.kind(), io::ErrorKind::UnexpectedEof);
        }
    }
}
