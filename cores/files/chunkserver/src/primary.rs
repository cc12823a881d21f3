//! A chunk's primary orders an append (GFS section 3.1): while its lease lasts it gives the piece the
//! offset behind all others, and has every replica write it there. [`appends`](super::appends) says
//! when it is on all of them.
//!
//! After a failed write the chunk takes no more appends: the writer goes on in another one, and the
//! leader finds out how much of this one counts.

use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::NodeId;

use super::{At, ChunkError, Output, Replicas, WriteRequest};

/// How long a primary may order appends without having heard from the leader (GFS section 3.1
/// grants leases of 60 s; a shorter one only costs heartbeats).
pub const LEASE_MS: u64 = 10_000;

/// A node's right to act as a primary.
#[derive(Default)]
pub(super) struct Lease {
    until_ms: u64,
}

impl Lease {
    /// It counts from when the heartbeat was sent, so it ends here before it does for the leader.
    pub(super) fn renew(&mut self, sent_ms: u64) {
        self.until_ms = self.until_ms.max(sent_ms + LEASE_MS);
    }
}

impl<W> Replicas<W> {
    /// Orders a piece, and sends it to the secondaries and to the disk at once.
    pub(super) fn append(
        &mut self,
        now_ms: u64,
        at: At,
        bytes: Bytes,
        to: W,
        outputs: &mut Vec<Output<W>>,
    ) {
        let (offset, secondaries) = match self.order(now_ms, at, bytes.clone()) {
            Ok(ordered) => ordered,
            Err(error) => return outputs.push(Output::Reply(to, Err(error))),
        };
        self.replica(at.chunk).expect("it took the piece").wait(offset, to, secondaries.clone());
        if !secondaries.is_empty() {
            let request = WriteRequest { at, offset };
            outputs.push(Output::Forward { to: secondaries, request, bytes });
        }
        self.advance(at.chunk, outputs);
    }

    /// Answers the piece's offset, and who else has to write it there.
    fn order(
        &mut self,
        now_ms: u64,
        at: At,
        bytes: Bytes,
    ) -> Result<(u64, Vec<NodeId>), ChunkError> {
        if now_ms >= self.lease.until_ms {
            let reason = "its primary has not heard from the leader for too long";
            return Err(self.refuse(at.chunk, reason));
        }
        self.reserve_space(at.chunk, bytes.len() as u64)?;
        let replica = self.replica(at.chunk)?;
        let (end, secondaries) = replica.as_primary()?;
        replica.accept(at.version, end, bytes)?;
        Ok((end, secondaries))
    }
}
