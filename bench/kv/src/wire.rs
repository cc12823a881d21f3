//! What the load asks of a protocol.

use anyhow::Result;
use onefold_bench_common::fleet::Protocol;

/// A client's side of one connection that starts operations.
pub(crate) trait Wire: Protocol {
    /// Starts an operation; its events carry the token.
    ///
    /// # Errors
    ///
    /// The operation is larger than the client can send.
    fn request(&mut self, token: u32, operation: Operation<'_>) -> Result<()>;
}

/// An operation of the load.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Operation<'a> {
    /// A put of a key that is not there.
    Create { key: &'a [u8], value: &'a [u8] },
    /// A put of a key that is there.
    Put { key: &'a [u8], value: &'a [u8] },
    /// A put if the key was last written at this revision, else a get. Only etcd's API has it.
    Update { key: &'a [u8], value: &'a [u8], revision: u64 },
    /// The value of one key, from the member that is asked if `serializable`.
    Get { key: &'a [u8], serializable: bool },
}
