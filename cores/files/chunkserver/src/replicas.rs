//! What a node's chunkserver decides: whom it obeys, what its replicas take, and when an append counts.
//! It is stepped with what happens, and answers with what is to be done.
//!
//! ```text
//! orders of the leader · appends · pieces of a primary · answers of secondaries and disk · time
//!        └─▶ Replicas::step ─▶ operations of the disk · pieces for secondaries · answers
//! ```
//!
//! What the driver owes: it carries out every output, and steps the result of each [`Output::Persist`]
//! and of each call of an [`Output::Forward`]. After a restart it begins anew with what the disks have.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::{ChunkId, NodeId};

use super::copies::{Copying, Purpose, filling_of_build};
use super::disk::{Disk, DiskId, reply};
use super::disks::DiskEvent;
use super::duplicates::Duplicates;
use super::error::ChunkError;
use super::free_space::Filling;
use super::primary::Lease;
use super::replica::{Answer, Operation, Replica, ReplicaReport, Summary, TAKES_NO_APPENDS};
use super::request::{
    CopyRequest, CreateRequest, DeleteRequest, FenceRequest, Order, Request, SealRequest,
    WriteRequest,
};
use crate::BuildRequest;

/// Most requests that wait for a header to be read.
const STATS_MAX: usize = 4_096;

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
        /// The disk; nothing counts of one that was lost since.
        disk: DiskId,
        /// The chunk.
        chunk: ChunkId,
        /// What the replica has then.
        result: Result<Summary, ChunkError>,
    },
    /// An [`Output::Verify`] has ended.
    Verified {
        /// The chunk.
        chunk: ChunkId,
        /// Its disk, if all blocks of the file are intact.
        intact: Option<DiskId>,
    },
    /// A read found a checksum that does not match.
    Damaged(ChunkId),
    /// Something has happened to a disk.
    Disk(DiskId, DiskEvent),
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
        /// Where the file is.
        disk: DiskId,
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
    /// Make a copy beside the replicas of [a disk](Replicas::disk_of_copy), every block of it verified.
    Copy(CopyRequest),
    /// The same for a file that is computed from others.
    Build(Box<BuildRequest>),
    /// The same from the node's own replica, which is on a disk that drains. A damaged or open one stays as it is.
    Move(ReplicaReport),
    /// Read all blocks of a file, since its duplicates are to be removed. Step [`Input::Damaged`] if one fails, and
    /// [`Input::Verified`] in any case.
    Verify {
        /// Where the file is.
        disk: DiskId,
        /// What its header says.
        replica: ReplicaReport,
    },
    /// Read the headers of these files, and step them as [`DiskEvent::Loaded`].
    Load {
        /// Where they are.
        disk: DiskId,
        /// Their chunks.
        chunks: Vec<ChunkId>,
    },
    /// Tell who waits.
    Reply(W, Result<Answer, ChunkError>),
}

/// The replicas of one node.
pub struct Replicas<W> {
    pub(super) node: NodeId,
    /// The newest leader's term: older leaders' orders are refused.
    term: u64,
    pub(super) lease: Lease,
    /// Those that are in service.
    pub(super) disks: BTreeMap<DiskId, Disk<W>>,
    /// Those that have yet to be listed after the start.
    pub(super) expected: BTreeSet<DiskId>,
    /// Rises when earlier reports become wrong about a whole disk.
    pub(super) disk_changes: u64,
    pub(super) copying: BTreeMap<ChunkId, Copying<W>>,
    pub(super) duplicates: Duplicates,
    /// Who waits for a header to be read.
    pub(super) stats: Vec<(ChunkId, W)>,
    /// The number of the latest order of this term about each replica.
    last_orders: BTreeMap<ChunkId, u64>,
    /// Chunks that were fenced or removed while there was no replica. An order to create one that
    /// arrives after that would make one that nobody has fenced.
    overtaken: BTreeSet<ChunkId>,
}

impl<W> Replicas<W> {
    /// A node whose disks have yet to be [listed](DiskEvent::Listed).
    pub fn without_disks(node: NodeId) -> Self {
        Self {
            node,
            term: 0,
            lease: Lease::default(),
            disks: BTreeMap::new(),
            expected: BTreeSet::new(),
            disk_changes: 0,
            copying: BTreeMap::new(),
            duplicates: Duplicates::default(),
            stats: Vec::new(),
            last_orders: BTreeMap::new(),
            overtaken: BTreeSet::new(),
        }
    }

    /// A node with the one disk [`DiskId::FIRST`], on which these replicas were found.
    pub fn new(node: NodeId, found: impl IntoIterator<Item = (ChunkId, Summary)>) -> Self {
        let mut disk = Disk::listed(DiskId::FIRST, node, Vec::new());
        found.into_iter().for_each(|(chunk, summary)| disk.record(chunk, summary, false));
        Self { disks: [(disk.id, disk)].into(), ..Self::without_disks(node) }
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
            Input::Copied { chunk, result } => self.copied(chunk, result, &mut outputs),
            Input::Persisted { disk, chunk, result } => {
                self.persisted(disk, chunk, result, &mut outputs)
            }
            Input::Verified { chunk, intact } => self.verified(chunk, intact, &mut outputs),
            Input::Damaged(chunk) => {
                if let Some(disk) = self.disk_of(chunk) {
                    self.disk(disk).damage(chunk, &mut outputs);
                }
            }
            Input::Disk(disk, event) => self.disk_event(disk, event, &mut outputs),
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
        if self.is_unread(request.chunk()) {
            return self.load_for(&request, to, outputs);
        }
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
                let filling = self.filling_of_new(at.chunk);
                match may_create.and_then(|()| self.place_for(at.chunk, 0, filling)) {
                    Ok(disk) => {
                        let is_primary = !secondaries.contains(&self.node);
                        let secondaries = is_primary.then_some(secondaries);
                        let new =
                            Replica::open(at.chunk, self.node, at.version, secondaries, filling);
                        self.disk(disk).insert(at.chunk, new);
                        let create = Operation::Create { version: at.version };
                        self.disk(disk).ask(at.chunk, create, Some(to), outputs);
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
                if self.has(chunk) {
                    self.ordered(order, chunk, Operation::Delete, to, outputs);
                } else {
                    let obeyed = self.adopt_term(order.term).map(|()| self.overtake(chunk));
                    outputs.push(Output::Reply(to, obeyed.map(|()| Answer::Done)));
                }
            }
            Request::Copy(request) => {
                if self.accept_copy(&request, Filling::Data, to, outputs) {
                    outputs.push(Output::Copy(request));
                }
            }
            Request::Build(request) => {
                if self.accept_copy(&request.copy, filling_of_build(&request), to, outputs) {
                    outputs.push(Output::Build(request));
                }
            }
            Request::Stat(chunk) => {
                outputs.push(Output::Reply(to, self.found(chunk).map(Answer::Found)))
            }
        }
    }

    /// Has the headers that a request needs read ahead of their turn.
    fn load_for(&mut self, request: &Request, to: W, outputs: &mut Vec<Output<W>>) {
        let chunk = request.chunk();
        if self.stats.len() < STATS_MAX {
            self.disks.values_mut().for_each(|disk| disk.load(vec![chunk], outputs));
            if matches!(request, Request::Stat(_)) {
                return self.stats.push((chunk, to));
            }
        }
        outputs.push(Output::Reply(to, Err(self.not_read_yet(chunk))));
    }

    fn not_read_yet(&self, chunk: ChunkId) -> ChunkError {
        ChunkError::Io {
            chunk,
            node: self.node,
            reason: "its disks are still being read".to_owned(),
        }
    }

    /// The error for a chunk that has no [disk](Self::disk_of).
    pub fn missing(&self, chunk: ChunkId) -> ChunkError {
        self.found(chunk).err().unwrap_or(ChunkError::NotFound { chunk, node: self.node })
    }

    /// What the node has of a chunk, if that can be told yet.
    pub(super) fn found(&self, chunk: ChunkId) -> Result<Option<ReplicaReport>, ChunkError> {
        match self.stat(chunk) {
            None if !self.expected.is_empty() || self.is_unread(chunk) => {
                Err(self.not_read_yet(chunk))
            }
            found => Ok(found),
        }
    }

    /// The term of the newest leader that was heard of: no older one changes anything here any more.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Obeys no leader of an older term from now on.
    pub(super) fn adopt_term(&mut self, term: u64) -> Result<(), ChunkError> {
        if term < self.term {
            return Err(ChunkError::Deposed { node: self.node, current: self.term, asked: term });
        }
        if term > self.term {
            self.last_orders.clear();
        }
        self.term = term;
        Ok(())
    }

    fn has(&self, chunk: ChunkId) -> bool {
        self.disks.values().any(|disk| disk.has(chunk))
    }

    /// The disk on which a replica is open or being changed.
    fn writing_disk(&mut self, chunk: ChunkId) -> Result<&mut Disk<W>, ChunkError> {
        match self.disks.values().find(|disk| disk.active.contains_key(&chunk)) {
            Some(disk) => Ok(self.disk(disk.id)),
            None if self.has(chunk) => Err(self.refuse(chunk, TAKES_NO_APPENDS)),
            None => Err(self.missing(chunk)),
        }
    }

    pub(super) fn replica(&mut self, chunk: ChunkId) -> Result<&mut Replica<W>, ChunkError> {
        Ok(self.writing_disk(chunk)?.active.get_mut(&chunk).expect("it was just found there"))
    }

    pub(super) fn refuse(&self, chunk: ChunkId, reason: &str) -> ChunkError {
        ChunkError::NotWritable { chunk, node: self.node, reason: reason.to_owned() }
    }

    fn check_absent(&self, chunk: ChunkId) -> Result<(), ChunkError> {
        if self.has(chunk) {
            return Err(self.refuse(chunk, "it exists already"));
        }
        if self.overtaken.contains(&chunk) {
            return Err(self.refuse(chunk, "it was fenced before it was created"));
        }
        Ok(())
    }

    pub(super) fn reserve_space(&mut self, chunk: ChunkId, bytes: u64) -> Result<(), ChunkError> {
        let missing = ChunkError::NoSpace { chunk, node: self.node };
        let filling = self.replica(chunk)?.filling;
        self.writing_disk(chunk)?.free_space.take(bytes, filling).then_some(()).ok_or(missing)
    }

    pub(super) fn overtake(&mut self, chunk: ChunkId) {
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
        // Behind a file that is coming or going, if none counts.
        let Some(disk) = self.disk_of(chunk).or_else(|| Some(self.writing_disk(chunk).ok()?.id))
        else {
            self.overtake(chunk);
            return outputs.push(Output::Reply(to, Err(self.missing(chunk))));
        };
        let is_last = self.note_order(chunk, order);
        if operation == Operation::Delete {
            if !is_last {
                // The leader has given it up, and may count on the replica by now.
                let error = self.refuse(chunk, "a later order about it came first");
                return outputs.push(Output::Reply(to, Err(error)));
            }
            self.delete_except(chunk, disk, outputs);
            let purpose = self.copying.get_mut(&chunk).map(|copy| &mut copy.purpose);
            if let Some(Purpose::Move { is_deleted, .. }) = purpose {
                *is_deleted = true;
            }
        }
        self.disk(disk).ask(chunk, operation, Some(to), outputs);
    }

    /// Notes an order of a leader; says whether no later one about the chunk came before it.
    pub(super) fn note_order(&mut self, chunk: ChunkId, order: Order) -> bool {
        if order.term < self.term {
            return false;
        }
        let last = self.last_orders.entry(chunk).or_default();
        *last = order.number.max(*last);
        *last == order.number
    }

    /// Gives the disk the next thing to do to a replica, if it has none.
    pub(super) fn advance(&mut self, chunk: ChunkId, outputs: &mut Vec<Output<W>>) {
        self.disks.values_mut().for_each(|disk| disk.advance(chunk, outputs));
    }

    fn persisted(
        &mut self,
        disk: DiskId,
        chunk: ChunkId,
        result: Result<Summary, ChunkError>,
        outputs: &mut Vec<Output<W>>,
    ) {
        let Some(disk) = self.disks.get_mut(&disk) else { return };
        let is_sealed = result.as_ref().is_ok_and(|summary| summary.sealed);
        let was_awaited = disk.is_being_installed(chunk);
        disk.persisted(chunk, result, outputs);
        let installed = (was_awaited && !disk.is_being_installed(chunk)).then_some(disk.id);
        if !disk.has(chunk) && !self.has(chunk) {
            self.last_orders.remove(&chunk);
        } else if is_sealed {
            self.drop_duplicates(chunk, installed, outputs);
        }
    }

    /// What the node has of a chunk; nothing while it is [unread](Self::is_unread).
    pub fn stat(&self, chunk: ChunkId) -> Option<ReplicaReport> {
        let disk = self.holder(chunk)?;
        // Writers ask too, and must not take an open replica for lost because it is evicted.
        disk.report(chunk).filter(|report| report.sealed).or_else(|| disk.stat(chunk))
    }

    /// The replicas after a chunk, at most `limit`, and whether that is all. The page ends before the
    /// first one that is unread, since the leader takes for lost what is left out.
    pub fn page(&self, after: Option<ChunkId>, limit: usize) -> (Vec<ReplicaReport>, bool) {
        let mut page = Vec::new();
        if !self.expected.is_empty() {
            return (page, false);
        }
        let mut rests: Vec<_> =
            self.disks.values().map(|disk| (disk, disk.chunks_after(after).peekable())).collect();
        while let Some(chunk) = rests.iter_mut().filter_map(|(_, rest)| rest.peek().copied()).min()
        {
            let mut holder = None;
            for (disk, rest) in &mut rests {
                if rest.next_if_eq(&chunk).is_none() {
                    continue;
                }
                if page.len() == limit || disk.is_unread(chunk) {
                    return (page, false);
                }
                holder = if holder.is_none() { Some(*disk) } else { self.holder(chunk) };
            }
            page.extend(holder.and_then(|disk| disk.report(chunk)));
        }
        (page, true)
    }

    /// Replicas that the leader should replace, at most `limit`: the damaged ones, then the evicted.
    pub fn damaged_page(&self, limit: usize) -> Vec<ReplicaReport> {
        let damaged = self.disks.values().flat_map(|disk| &disk.damaged);
        let evicted = self.disks.values().flat_map(|disk| &disk.drain).flat_map(|it| &it.evicted);
        let known = damaged.chain(evicted).filter(|chunk| !self.is_unread(**chunk));
        let reports = known.filter_map(|chunk| self.holder(*chunk)?.report(*chunk));
        reports.filter(|report| report.damaged).take(limit).collect()
    }

    /// Replicas and the bytes of data in them.
    pub fn used(&self) -> (u64, u64) {
        let all = self.disks.values().map(Disk::usage);
        all.fold((0, 0), |(replicas, bytes), it| (replicas + it.replicas, bytes + it.bytes))
    }
}

#[cfg(test)]
mod tests;
