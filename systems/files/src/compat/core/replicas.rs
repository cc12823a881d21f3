//! A chunkserver's replicas, with one input for each kind of request.

use bytes::Bytes;
use onefold_files_chunkserver::{
    self as today, At, ChunkError, CopyRequest, CreateRequest, DeleteRequest, DiskEvent, DiskId,
    FenceRequest, Operation, ReplicaReport, Request, SealRequest, Summary, WriteRequest,
};
use onefold_types::{ChunkId, NodeId};

/// What somebody who waited is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It is done.
    Done,
    /// The piece is durable on all replicas, at this offset.
    Appended(u64),
    /// The replica has accepted the version, and this is what it has.
    Fenced(ReplicaReport),
}

/// What happens to a chunkserver; `W` is who waits for an answer.
#[derive(Debug)]
pub enum Input<W> {
    /// The leader wants an empty replica.
    Create(CreateRequest, W),
    /// A writer appends through its primary.
    Append(At, Bytes, W),
    /// A primary has ordered a piece.
    Write(WriteRequest, Bytes, W),
    /// A secondary has a piece that was forwarded to it on disk, or will not have it.
    Forwarded {
        /// The chunk.
        chunk: ChunkId,
        /// Where the piece was ordered.
        offset: u64,
        /// The secondary.
        node: NodeId,
        /// What it answered.
        result: Result<(), ChunkError>,
    },
    /// The leader wants older versions refused.
    Fence(FenceRequest, W),
    /// The leader says where a chunk ends.
    Seal(SealRequest, W),
    /// The leader wants a replica made from those of other nodes.
    Copy(CopyRequest, W),
    /// The copy is durable beside the replicas, or could not be made.
    Copied {
        /// The chunk.
        chunk: ChunkId,
        /// Whether there is a copy.
        result: Result<(), ChunkError>,
    },
    /// The leader wants a replica removed.
    Delete(DeleteRequest, W),
    /// The disk has done what it was asked to, or failed.
    Persisted {
        /// The chunk.
        chunk: ChunkId,
        /// What the replica has then.
        result: Result<Summary, ChunkError>,
    },
    /// A read found a checksum that does not match.
    Damaged(ChunkId),
    /// Somebody has looked how much room the disk has.
    Free {
        /// Bytes that are free.
        bytes: u64,
    },
    /// A leader has answered a heartbeat that was sent at this time.
    LeaseRenewed {
        /// On the clock of [`Replicas::step`].
        sent_ms: u64,
        /// The leader's term.
        term: u64,
    },
}

/// What is to be done.
#[derive(Debug)]
pub enum Output<W> {
    /// Do this to the replica's file. The disk is asked for one thing at a time for each replica.
    Persist {
        /// The chunk.
        chunk: ChunkId,
        /// What to do.
        operation: Operation,
    },
    /// Have these nodes write a piece, and step what each answers. No answer in time is an error.
    Forward {
        /// The secondaries.
        to: Vec<NodeId>,
        /// What is asked of each.
        request: WriteRequest,
        /// The piece.
        bytes: Bytes,
    },
    /// Make a copy beside the replicas, every block of it verified.
    Copy(CopyRequest),
    /// Tell who waits.
    Reply(W, Result<Answer, ChunkError>),
}

/// All replicas of one node. `W` is whoever waits for the answer to a request.
pub struct Replicas<W>(today::Replicas<W>);

// As in 0.1.0, whatever `W` is.
impl<W> Unpin for Replicas<W> {}

impl<W> Replicas<W> {
    /// The replicas that were found on a node's disk.
    pub fn new(node: NodeId, found: impl IntoIterator<Item = (ChunkId, Summary)>) -> Self {
        Self(today::Replicas::new(node, found))
    }

    /// Takes an input, and returns what the driver has to do.
    pub fn step(&mut self, now_ms: u64, input: Input<W>) -> Vec<Output<W>> {
        self.0.step(now_ms, input.convert()).into_iter().map(Output::convert).collect()
    }

    /// The term of the newest leader that gave an order.
    pub fn term(&self) -> u64 {
        self.0.term()
    }

    /// What the node has of a chunk.
    pub fn stat(&self, chunk: ChunkId) -> Option<ReplicaReport> {
        self.0.stat(chunk)
    }

    /// The replicas after a chunk, at most `limit`, and whether that is all.
    pub fn page(&self, after: Option<ChunkId>, limit: usize) -> (Vec<ReplicaReport>, bool) {
        self.0.page(after, limit)
    }

    /// Replicas that were found damaged.
    pub fn damaged_page(&self, limit: usize) -> Vec<ReplicaReport> {
        self.0.damaged_page(limit)
    }

    /// The number of replicas, and the bytes of data in them.
    pub fn used(&self) -> (u64, u64) {
        self.0.used()
    }
}

impl<W> Input<W> {
    fn convert(self) -> today::Input<W> {
        use today::Input as Today;
        match self {
            Self::Create(request, waiter) => Today::Request(Request::Create(request), waiter),
            Self::Append(at, bytes, waiter) => Today::Request(Request::Append(at, bytes), waiter),
            Self::Write(to, bytes, waiter) => Today::Request(Request::Write(to, bytes), waiter),
            Self::Fence(request, waiter) => Today::Request(Request::Fence(request), waiter),
            Self::Seal(request, waiter) => Today::Request(Request::Seal(request), waiter),
            Self::Copy(request, waiter) => Today::Request(Request::Copy(request), waiter),
            Self::Delete(request, waiter) => Today::Request(Request::Delete(request), waiter),
            Self::Forwarded { chunk, offset, node, result } => {
                Today::Forwarded { chunk, offset, node, result }
            }
            Self::Copied { chunk, result } => Today::Copied { chunk, result },
            Self::Persisted { chunk, result } => {
                Today::Persisted { disk: DiskId::FIRST, chunk, result }
            }
            Self::Damaged(chunk) => Today::Damaged(chunk),
            Self::Free { bytes } => Today::Disk(DiskId::FIRST, DiskEvent::Free(bytes)),
            Self::LeaseRenewed { sent_ms, term } => Today::LeaseRenewed { sent_ms, term },
        }
    }
}

impl<W> Output<W> {
    fn convert(output: today::Output<W>) -> Self {
        use today::Output as Today;
        let answer = |answer| match answer {
            today::Answer::Done => Answer::Done,
            today::Answer::Appended(offset) => Answer::Appended(offset),
            today::Answer::Fenced(report) => Answer::Fenced(report),
            today::Answer::Found(_) => unreachable!("no input of this interface is a `Stat`"),
        };
        match output {
            Today::Persist { chunk, operation, .. } => Self::Persist { chunk, operation },
            Today::Forward { to, request, bytes } => Self::Forward { to, request, bytes },
            Today::Copy(request) => Self::Copy(request),
            Today::Build(_) => unreachable!("no input of this interface is a `Build`"),
            Today::Move(_) | Today::Verify { .. } | Today::Load { .. } => {
                unreachable!("this interface has one disk")
            }
            Today::Reply(waiter, result) => Self::Reply(waiter, result.map(answer)),
        }
    }
}
