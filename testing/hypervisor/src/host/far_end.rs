//! The network's end of a guest's socket.
//!
//! Each read from a pair of Unix sockets tells the writer that it has room, which TCP does only after its buffer was
//! full. Each such wake-up would be a trapped call. So small packets are only peeked at, and are
//! consumed together.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::io::Errno;
use rustix::net::RecvFlags;

/// Most bytes that were sent on, and still take room in the guest's buffer.
const PEEKED_BYTES_MAX: usize = 2048;

pub(super) struct FarEnd {
    file: OwnedFd,
    peeked_bytes: usize,
    /// Whether the guest writes no more.
    pub(super) is_shut_down: bool,
}

/// What the guest has done since the last look.
pub(super) enum Written {
    Nothing,
    Bytes(Vec<u8>),
    End,
}

impl AsFd for FarEnd {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}

impl FarEnd {
    pub(super) fn new(file: OwnedFd) -> Self {
        Self { file, peeked_bytes: 0, is_shut_down: false }
    }

    /// Takes as many new bytes as fit `buffer` beside the peeked ones.
    pub(super) fn take(&mut self, buffer: &mut [u8]) -> Written {
        let flags = RecvFlags::DONTWAIT | RecvFlags::PEEK;
        let count = match rustix::net::recv(&self.file, &mut *buffer, flags) {
            Err(Errno::AGAIN) => return Written::Nothing,
            Ok((count @ 1.., _)) => count,
            Ok(_) | Err(_) => return Written::End,
        };
        if count == self.peeked_bytes {
            return if self.is_shut_down { Written::End } else { Written::Nothing };
        }
        let bytes = buffer[self.peeked_bytes..count].to_vec();
        self.peeked_bytes = count;
        if count > PEEKED_BYTES_MAX {
            self.consume(buffer);
        }
        Written::Bytes(bytes)
    }

    pub(super) fn has_peeked(&self) -> bool {
        self.peeked_bytes > 0
    }

    /// Frees the room of the peeked bytes.
    pub(super) fn consume(&mut self, buffer: &mut [u8]) {
        let peeked = &mut buffer[..std::mem::take(&mut self.peeked_bytes)];
        if !peeked.is_empty() {
            let read = rustix::net::recv(&self.file, peeked, RecvFlags::DONTWAIT);
            read.expect("peeked bytes stay until they are read, and nobody else reads this end");
        }
    }
}
