//! What a node's chunkserver decides: whom it obeys, what its replicas take, and when an append counts.
//! It is stepped with what happens, and answers with what is to be done.
//!
//! ```text
//! orders of the leader · appends · pieces of a primary · answers of secondaries and disk · time
//!        └─▶ Replicas::step ─▶ operations of the disk · pieces for secondaries · answers
//! ```
//!
//! What the driver owes: it carries out every output, and steps the result of each [`Output::Persist`]
//! and of each call of an [`Output::Forward`]. After a restart it begins anew with what the disk has.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::{ChunkId, NodeId};

use super::error::ChunkError;
use super::free_space::FreeSpace;
use super::primary::Lease;
use super::replica::{Answer, Answers, Operation, Replica, ReplicaReport, Summary};
use super::request::{
    CopyRequest, CreateRequest, DeleteRequest, FenceRequest, Order, Request, SealRequest,
    WriteRequest,
};

/// Copies that a node makes at once.
const COPIES_MAX: usize = 4;

/// Most chunks whose creation would come too late and that are remembered. It is late by seconds.
const OVERTAKEN_MAX: usize = 10_000;

/// What happens to a chunkserver; `W` is who waits for an answer.
#[derive(Debug)]
pub enum Input<W> {
    /// A writer, a primary or the leader wants something.
    Request(Request, W),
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
    /// The copy is durable beside the replicas, or could not be made.
    Copied {
        /// The chunk.
        chunk: ChunkId,
        /// Whether there is a copy.
        result: Result<(), ChunkError>,
    },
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

/// The replicas of one node.
pub struct Replicas<W> {
    pub(super) node: NodeId,
    /// The newest leader's term: older leaders' orders are refused.
    term: u64,
    pub(super) lease: Lease,
    replicas: BTreeMap<ChunkId, Replica<W>>,
    copying: BTreeMap<ChunkId, (Order, W)>,
    /// Chunks that were fenced or removed while there was no replica. An order to create one that
    /// arrives after that would make one that nobody has fenced.
    overtaken: BTreeSet<ChunkId>,
    /// Replicas that the leader should replace.
    damaged: BTreeSet<ChunkId>,
    used_bytes: u64,
    free_space: FreeSpace,
}

impl<W> Replicas<W> {
    /// The replicas that were found on a node's disk.
    pub fn new(node: NodeId, found: impl IntoIterator<Item = (ChunkId, Summary)>) -> Self {
        let mut replicas = Self {
            node,
            term: 0,
            lease: Lease::default(),
            replicas: BTreeMap::new(),
            copying: BTreeMap::new(),
            overtaken: BTreeSet::new(),
            damaged: BTreeSet::new(),
            used_bytes: 0,
            free_space: FreeSpace::default(),
        };
        for (chunk, summary) in found {
            replicas.replicas.insert(chunk, Replica::found(chunk, node, summary));
            replicas.count(chunk, 0);
        }
        replicas
    }

    /// Processes an input. `now_ms` is a clock that never goes back, the one that lease renewals
    /// were stamped with.
    pub fn step(&mut self, now_ms: u64, input: Input<W>) -> Vec<Output<W>> {
        let mut outputs = Vec::new();
        match input {
            Input::Request(request, to) => self.request(now_ms, request, to, &mut outputs),
            Input::Forwarded { chunk, offset, node, result } => {
                if let Ok(replica) = self.replica(chunk) {
                    reply(replica.forwarded(offset, node, result), &mut outputs);
                }
            }
            Input::Copied { chunk, result } => {
                let (order, to) = self.copying.remove(&chunk).expect("a copy was asked for");
                match result {
                    Ok(()) => {
                        let node = self.node;
                        let awaited = || Replica::awaited(chunk, node);
                        self.replicas.entry(chunk).or_insert_with(awaited).ordered(order);
                        self.ask(chunk, Operation::Install, Some(to), &mut outputs);
                    }
                    Err(error) => outputs.push(Output::Reply(to, Err(error))),
                }
            }
            Input::Persisted { chunk, result } => self.persisted(chunk, result, &mut outputs),
            Input::Damaged(chunk) => self.damaged(chunk, &mut outputs),
            Input::Free { bytes } => self.free_space.seen(bytes),
            Input::LeaseRenewed { sent_ms, term } => {
                // An older leader's answer that comes late changes nothing.
                if self.adopt_term(term).is_ok() {
                    self.lease.renew(sent_ms);
                }
            }
        }
        outputs
    }

    fn request(&mut self, now_ms: u64, request: Request, to: W, outputs: &mut Vec<Output<W>>) {
        match request {
            Request::Append(at, bytes) => self.append(now_ms, at, bytes, to, outputs),
            Request::Write(WriteRequest { at, offset }, bytes) => {
                let has_room = self.reserve_space(at.chunk, bytes.len() as u64);
                let accepted = has_room.and_then(|()| self.replica(at.chunk)).and_then(|replica| {
                    replica.accept(at.version, offset, bytes)?;
                    Ok(replica)
                });
                match accepted {
                    Ok(replica) => {
                        replica.wait(offset, to, Vec::new());
                        self.advance(at.chunk, outputs);
                    }
                    Err(error) => outputs.push(Output::Reply(to, Err(error))),
                }
            }
            Request::Create(CreateRequest { order, at, secondaries }) => {
                let may_create =
                    self.adopt_term(order.term).and_then(|()| self.check_absent(at.chunk));
                match may_create.and_then(|()| self.reserve_space(at.chunk, 0)) {
                    Ok(()) => {
                        let is_primary = !secondaries.contains(&self.node);
                        let secondaries = is_primary.then_some(secondaries);
                        let new = Replica::open(at.chunk, self.node, at.version, secondaries);
                        self.replicas.insert(at.chunk, new);
                        let create = Operation::Create { version: at.version };
                        self.ask(at.chunk, create, Some(to), outputs);
                    }
                    Err(error) => outputs.push(Output::Reply(to, Err(error))),
                }
            }
            Request::Fence(FenceRequest { order, at }) => {
                let fence = Operation::Fence { version: at.version };
                self.ordered(order, at.chunk, fence, to, outputs);
            }
            Request::Seal(SealRequest { order, at, length }) => {
                let seal = Operation::Seal { version: at.version, length };
                self.ordered(order, at.chunk, seal, to, outputs);
            }
            Request::Delete(DeleteRequest { order, chunk }) => {
                if self.replicas.contains_key(&chunk) {
                    self.ordered(order, chunk, Operation::Delete, to, outputs);
                } else {
                    let obeyed = self.adopt_term(order.term).map(|()| self.overtake(chunk));
                    outputs.push(Output::Reply(to, obeyed.map(|()| Answer::Done)));
                }
            }
            Request::Copy(request) => match self.begin_copy(&request) {
                Ok(true) => {
                    self.copying.insert(request.at.chunk, (request.order, to));
                    outputs.push(Output::Copy(request));
                }
                Ok(false) => outputs.push(Output::Reply(to, Ok(Answer::Done))),
                Err(error) => outputs.push(Output::Reply(to, Err(error))),
            },
            Request::Stat(chunk) => {
                outputs.push(Output::Reply(to, Ok(Answer::Found(self.stat(chunk)))))
            }
        }
    }

    /// The term of the newest leader that was heard of: no older one changes anything here any more.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Obeys no leader of an older term from now on.
    fn adopt_term(&mut self, term: u64) -> Result<(), ChunkError> {
        if term < self.term {
            return Err(ChunkError::Deposed { node: self.node, current: self.term, asked: term });
        }
        self.term = term;
        Ok(())
    }

    pub(super) fn replica(&mut self, chunk: ChunkId) -> Result<&mut Replica<W>, ChunkError> {
        let node = self.node;
        self.replicas.get_mut(&chunk).ok_or(ChunkError::NotFound { chunk, node })
    }

    pub(super) fn refuse(&self, chunk: ChunkId, reason: &str) -> ChunkError {
        ChunkError::NotWritable { chunk, node: self.node, reason: reason.to_owned() }
    }

    fn check_absent(&self, chunk: ChunkId) -> Result<(), ChunkError> {
        if self.replicas.contains_key(&chunk) {
            return Err(self.refuse(chunk, "it exists already"));
        }
        if self.overtaken.contains(&chunk) {
            return Err(self.refuse(chunk, "it was fenced before it was created"));
        }
        Ok(())
    }

    pub(super) fn reserve_space(&mut self, chunk: ChunkId, bytes: u64) -> Result<(), ChunkError> {
        let missing = ChunkError::NoSpace { chunk, node: self.node };
        self.free_space.take(bytes).then_some(()).ok_or(missing)
    }

    fn overtake(&mut self, chunk: ChunkId) {
        self.overtaken.insert(chunk);
        if self.overtaken.len() > OVERTAKEN_MAX {
            self.overtaken.pop_first();
        }
    }

    /// Carries out an order of the leader.
    fn ordered(
        &mut self,
        order: Order,
        chunk: ChunkId,
        operation: Operation,
        to: W,
        outputs: &mut Vec<Output<W>>,
    ) {
        if let Err(error) = self.adopt_term(order.term) {
            outputs.push(Output::Reply(to, Err(error)));
            return;
        }
        let Some(replica) = self.replicas.get_mut(&chunk) else {
            self.overtake(chunk);
            let missing = ChunkError::NotFound { chunk, node: self.node };
            outputs.push(Output::Reply(to, Err(missing)));
            return;
        };
        let is_last = replica.ordered(order);
        if operation == Operation::Delete && !is_last {
            // The leader has given it up, and may count on the replica by now.
            let error = self.refuse(chunk, "a later order about it came first");
            outputs.push(Output::Reply(to, Err(error)));
            return;
        }
        self.ask(chunk, operation, Some(to), outputs);
    }

    fn ask(
        &mut self,
        chunk: ChunkId,
        operation: Operation,
        to: Option<W>,
        outputs: &mut Vec<Output<W>>,
    ) {
        let replica = self.replicas.get_mut(&chunk).expect("the caller has looked for it");
        reply(replica.ask(operation, to), outputs);
        self.advance(chunk, outputs);
    }

    /// Gives the disk the next thing to do to a replica, if it has none.
    pub(super) fn advance(&mut self, chunk: ChunkId, outputs: &mut Vec<Output<W>>) {
        let operation = self.replicas.get_mut(&chunk).and_then(Replica::next);
        outputs.extend(operation.map(|operation| Output::Persist { chunk, operation }));
    }

    /// Whether a copy has to be made; not when the node has the whole chunk already.
    fn begin_copy(&mut self, request: &CopyRequest) -> Result<bool, ChunkError> {
        self.adopt_term(request.order.term)?;
        let chunk = request.at.chunk;
        if let Some(ReplicaReport { length, sealed, damaged, .. }) = self.stat(chunk)
            && sealed
            && length == request.length
            && !damaged
        {
            self.replica(chunk)?.ordered(request.order);
            return Ok(false);
        }
        if self.copying.contains_key(&chunk) {
            return Err(self.refuse(chunk, "it is being copied already"));
        }
        if self.copying.len() >= COPIES_MAX {
            return Err(self.refuse(chunk, "this node makes as many copies as it may"));
        }
        self.reserve_space(chunk, request.length)?;
        Ok(true)
    }

    fn persisted(
        &mut self,
        chunk: ChunkId,
        result: Result<Summary, ChunkError>,
        outputs: &mut Vec<Output<W>>,
    ) {
        let is_corrupt = matches!(&result, Err(ChunkError::Corrupt { .. }));
        let replica = self.replicas.get_mut(&chunk).expect("it stays while the disk is busy");
        let length_before = replica.summary().length;
        reply(replica.finished(result), outputs);
        if replica.exists() {
            self.count(chunk, length_before);
            if is_corrupt {
                self.damaged(chunk, outputs);
            }
            self.advance(chunk, outputs);
            return;
        }
        let gone = self.replicas.remove(&chunk).expect("it was there just now");
        self.used_bytes -= length_before;
        self.damaged.remove(&chunk);
        reply(gone.abandon(), outputs);
    }

    /// Takes up what a replica has now.
    fn count(&mut self, chunk: ChunkId, length_before: u64) {
        let Summary { length, damaged, .. } = self.replicas[&chunk].summary();
        self.used_bytes = self.used_bytes - length_before + length;
        if damaged {
            self.damaged.insert(chunk);
        } else {
            self.damaged.remove(&chunk);
        }
    }

    /// Notes that the leader should replace a replica; on disk too, since the damaged block may not
    /// be read again.
    fn damaged(&mut self, chunk: ChunkId, outputs: &mut Vec<Output<W>>) {
        let Some(replica) = self.replicas.get_mut(&chunk) else { return };
        if replica.damage() {
            self.damaged.insert(chunk);
            self.ask(chunk, Operation::MarkDamaged, None, outputs);
        }
    }

    /// What the node has of a chunk.
    pub fn stat(&self, chunk: ChunkId) -> Option<ReplicaReport> {
        self.replicas.get(&chunk).and_then(Replica::report_entry)
    }

    /// The replicas after a chunk, at most `limit`, and whether that is all.
    pub fn page(&self, after: Option<ChunkId>, limit: usize) -> (Vec<ReplicaReport>, bool) {
        use core::ops::Bound::{Excluded, Unbounded};
        let mut rest = self.replicas.range((after.map_or(Unbounded, Excluded), Unbounded));
        let page =
            rest.by_ref().filter_map(|(_, replica)| replica.report_entry()).take(limit).collect();
        (page, rest.next().is_none())
    }

    /// Damaged replicas, at most `limit`.
    pub fn damaged_page(&self, limit: usize) -> Vec<ReplicaReport> {
        self.damaged.iter().filter_map(|chunk| self.stat(*chunk)).take(limit).collect()
    }

    /// Replicas and the bytes of data in them.
    pub fn used(&self) -> (u64, u64) {
        (self.replicas.len() as u64, self.used_bytes)
    }
}

fn reply<W>(answers: Answers<W>, outputs: &mut Vec<Output<W>>) {
    outputs.extend(answers.into_iter().map(|(to, answer)| Output::Reply(to, answer)));
}

#[cfg(test)]
mod tests;
