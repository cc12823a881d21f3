//! One replica of a chunk: what it takes, what its disk does next, and who is answered when.
//!
//! ```text
//! append, write ─▶ appends ─┐
//! fence, seal, … ─▶ orders ─┴─▶ one operation of the disk at a time ─▶ answers
//! ```
//!
//! An order closes the replica for appends at once and waits behind what the disk is doing. So what a
//! fence reports as durable is all that can ever count under an older version, and a replica that
//! has accepted it acknowledges nothing more.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::{ChunkId, ChunkVersion, NodeId};
use serde::{Deserialize, Serialize};

use super::Filling;
use super::appends::{Appends, Refusal};
use super::error::ChunkError;

/// Why a replica is not open.
pub(super) const TAKES_NO_APPENDS: &str = "it is sealed, or the node was restarted";

/// What a replica has, for reports and decisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The newest version that it has accepted.
    pub version: ChunkVersion,
    /// Durable bytes of data.
    pub length: u64,
    /// The chunk ends there.
    pub sealed: bool,
    /// A checksum did not match: the replica is to be replaced.
    pub damaged: bool,
}

impl Summary {
    /// Of a replica without anything in it that could be used.
    pub const GONE: Self =
        Self { version: ChunkVersion::ZERO, length: 0, sealed: false, damaged: true };

    pub(super) fn report(self, chunk: ChunkId) -> ReplicaReport {
        let Self { version, length, sealed, damaged } = self;
        ReplicaReport { chunk, version, length, sealed, damaged }
    }
}

/// One replica in a report to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaReport {
    /// The chunk.
    pub chunk: ChunkId,
    /// As in [`Summary`].
    pub version: ChunkVersion,
    /// As in [`Summary`].
    pub length: u64,
    /// As in [`Summary`].
    pub sealed: bool,
    /// As in [`Summary`].
    pub damaged: bool,
}

/// What the disk is asked to do to a replica's file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Make the file of an empty replica.
    Create {
        /// Its version.
        version: ChunkVersion,
    },
    /// Write these behind each other at the end, durably, all or nothing.
    Append {
        /// In this order.
        pieces: Vec<Bytes>,
    },
    /// Record a newer version.
    Fence {
        /// The version.
        version: ChunkVersion,
    },
    /// End the chunk.
    Seal {
        /// Its version.
        version: ChunkVersion,
        /// Bytes of its data.
        length: u64,
    },
    /// Put the finished copy in the place of whatever there is.
    Install,
    /// Remember that a checksum did not match.
    MarkDamaged,
    /// Remove the file.
    Delete,
}

/// What somebody who waited is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It is done.
    Done,
    /// The piece is durable on all replicas, at this offset.
    Appended(u64),
    /// The replica has accepted the version, and this is what it has.
    Fenced(ReplicaReport),
    /// What the node has of the chunk.
    Found(Option<ReplicaReport>),
}

/// Each of these panics at the answer to another kind of request.
impl Answer {
    /// The answer to an append.
    pub fn appended(self) -> u64 {
        let Self::Appended(offset) = self else { unreachable!("an append became {self:?}") };
        offset
    }

    /// The answer to a fence.
    pub fn fenced(self) -> ReplicaReport {
        let Self::Fenced(report) = self else { unreachable!("a fence became {self:?}") };
        report
    }

    /// The answer to a stat.
    pub fn found(self) -> Option<ReplicaReport> {
        let Self::Found(report) = self else { unreachable!("a stat became {self:?}") };
        report
    }
}

/// Who is to be told what.
pub(super) type Answers<W> = Vec<(W, Result<Answer, ChunkError>)>;

/// One replica; `W` is who waits for an answer.
pub(super) struct Replica<W> {
    chunk: ChunkId,
    node: NodeId,
    summary: Summary,
    /// Whether there is a file: not before it is created, nor after it is deleted.
    exists: bool,
    /// Only of chunks that were created in this process and are not sealed.
    appends: Option<Box<Appends<W>>>,
    /// Who else gets each append; `None` if another node is the primary.
    secondaries: Option<Vec<NodeId>>,
    /// How far its appends may fill the disk.
    pub(super) filling: Filling,
    orders: VecDeque<(Operation, Option<W>)>,
    running: Option<Running<W>>,
}

enum Running<W> {
    Append,
    Order(Operation, Option<W>),
}

impl<W> Replica<W> {
    /// A replica as a start finds it: it takes no more appends.
    pub(super) fn found(chunk: ChunkId, node: NodeId, summary: Summary) -> Self {
        Self {
            chunk,
            node,
            summary,
            exists: true,
            appends: None,
            secondaries: None,
            filling: Filling::Data,
            orders: VecDeque::new(),
            running: None,
        }
    }

    /// The place of a replica that has no file yet.
    pub(super) fn awaited(chunk: ChunkId, node: NodeId) -> Self {
        Self { exists: false, ..Self::found(chunk, node, Summary::GONE) }
    }

    /// A new replica that takes appends, once its file is there.
    pub(super) fn open(
        chunk: ChunkId,
        node: NodeId,
        version: ChunkVersion,
        secondaries: Option<Vec<NodeId>>,
        filling: Filling,
    ) -> Self {
        let summary = Summary { version, length: 0, sealed: false, damaged: false };
        let appends = Some(Box::new(Appends::new(version)));
        Self { summary, appends, secondaries, filling, ..Self::awaited(chunk, node) }
    }

    pub(super) fn summary(&self) -> Summary {
        self.summary
    }

    /// Whether it has a file.
    pub(super) fn exists(&self) -> bool {
        self.exists
    }

    /// What the leader is told of it. A copy that is not in its place yet is not told of, nor a file
    /// that is being removed: neither is a replica that could be counted.
    pub(super) fn report_entry(&self) -> Option<ReplicaReport> {
        let is_here = self.exists || self.appends.is_some();
        (is_here && !self.awaits(&Operation::Delete)).then(|| self.report())
    }

    fn awaits(&self, operation: &Operation) -> bool {
        let is_running = matches!(&self.running, Some(Running::Order(it, _)) if it == operation);
        is_running || self.orders.iter().any(|(order, _)| order == operation)
    }

    pub(super) fn is_being_installed(&self) -> bool {
        self.awaits(&Operation::Install)
    }

    /// Whether its file is being changed, or is about to be.
    pub(super) fn is_busy(&self) -> bool {
        self.running.is_some() || !self.orders.is_empty()
    }

    /// Whether its summary says all about it.
    pub(super) fn is_at_rest(&self) -> bool {
        self.appends.is_none() && !self.is_busy()
    }

    fn report(&self) -> ReplicaReport {
        self.summary.report(self.chunk)
    }

    /// A primary leaves out what it has not acknowledged. The chunk then ends where a replica that misses the seal is
    /// whole too, and that one can be adopted when it is the only one left.
    fn fenced_report(&self) -> ReplicaReport {
        let mut report = self.report();
        let has_secondaries = self.secondaries.as_ref().is_some_and(|nodes| !nodes.is_empty());
        if has_secondaries && let Some(appends) = &self.appends {
            report.length = report.length.min(appends.answered_end());
        }
        report
    }

    /// A checksum does not match.
    pub(super) fn damage(&mut self) {
        self.summary.damaged = true;
    }

    fn not_writable(&self, reason: &str) -> ChunkError {
        let (chunk, node, reason) = (self.chunk, self.node, reason.to_owned());
        ChunkError::NotWritable { chunk, node, reason }
    }

    /// The appends, while the replica may take some.
    fn appends(&mut self) -> Result<&mut Appends<W>, ChunkError> {
        let closed = self.not_writable(TAKES_NO_APPENDS);
        self.appends.as_deref_mut().ok_or(closed)
    }

    fn refused(&self, asked: ChunkVersion, refusal: Refusal) -> ChunkError {
        let (chunk, node, found) = (self.chunk, self.node, self.summary.version);
        match refusal {
            Refusal::OtherVersion => ChunkError::Stale { chunk, node, found, asked },
            Refusal::Full => ChunkError::Full { chunk },
            Refusal::Closed(reason) | Refusal::Disorder(reason) => self.not_writable(&reason),
        }
    }

    /// Where what was ordered ends, and who else gets each append, if this node is the primary.
    pub(super) fn as_primary(&self) -> Result<(u64, Vec<NodeId>), ChunkError> {
        let secondaries = self.secondaries.clone();
        let secondaries =
            secondaries.ok_or_else(|| self.not_writable("this node is not its primary"))?;
        Ok((self.appends.as_deref().map_or(self.summary.length, Appends::end), secondaries))
    }

    /// Takes a piece where the primary ordered it.
    pub(super) fn accept(
        &mut self,
        version: ChunkVersion,
        offset: u64,
        bytes: Bytes,
    ) -> Result<(), ChunkError> {
        let accepted = self.appends()?.accept(version, offset, bytes);
        accepted.map_err(|refusal| self.refused(version, refusal))
    }

    /// Somebody waits until the piece at this offset is durable here and on the secondaries.
    pub(super) fn wait(&mut self, offset: u64, to: W, secondaries: Vec<NodeId>) {
        let appends = self.appends.as_deref_mut().expect("it has just taken the piece");
        appends.wait(offset, to, secondaries);
    }

    /// A secondary has answered: the piece at this offset is durable there, or never will be, and
    /// then no append to the chunk can count any more.
    pub(super) fn forwarded(
        &mut self,
        offset: u64,
        node: NodeId,
        result: Result<(), ChunkError>,
    ) -> Answers<W> {
        if let Err(error) = result {
            return self.give_up(&error);
        }
        let confirmed =
            self.appends.as_deref_mut().and_then(|appends| appends.confirmed(offset, node));
        confirmed.map(|to| (to, Ok(Answer::Appended(offset)))).into_iter().collect()
    }

    /// Takes no more appends, because one has failed.
    fn give_up(&mut self, error: &ChunkError) -> Answers<W> {
        let Some(appends) = self.appends.as_deref_mut() else { return Vec::new() };
        let in_vain = appends.close(&format!("an append failed: {error}"));
        in_vain.into_iter().map(|to| (to, Err(error.clone()))).collect()
    }

    /// Takes no more appends, because of an order or of its disk.
    pub(super) fn close(&mut self, reason: &str) -> Answers<W> {
        let error = self.not_writable(reason);
        let Some(appends) = self.appends.as_deref_mut() else { return Vec::new() };
        appends.close(reason).into_iter().map(|to| (to, Err(error.clone()))).collect()
    }

    /// Has something done to the file, after what was asked before.
    pub(super) fn ask(&mut self, operation: Operation, to: Option<W>) -> Answers<W> {
        let answers = match &operation {
            Operation::Fence { version } | Operation::Seal { version, .. } => {
                self.close(&format!("it was fenced by version {version}"))
            }
            Operation::Install | Operation::Delete => self.close("it was replaced or removed"),
            Operation::Create { .. } | Operation::Append { .. } | Operation::MarkDamaged => {
                Vec::new()
            }
        };
        self.orders.push_back((operation, to));
        answers
    }

    /// What the disk is to do now; nothing while it is busy with the replica.
    pub(super) fn next(&mut self) -> Option<Operation> {
        if self.running.is_some() {
            return None;
        }
        if let Some((operation, to)) = self.orders.pop_front() {
            self.running = Some(Running::Order(operation.clone(), to));
            return Some(operation);
        }
        let pieces = self.appends.as_deref_mut().and_then(Appends::take)?;
        self.running = Some(Running::Append);
        Some(Operation::Append { pieces })
    }

    /// The disk has done what it was to do, or failed.
    pub(super) fn finished(&mut self, result: Result<Summary, ChunkError>) -> Answers<W> {
        let running = self.running.take().expect("the disk was asked for something");
        if let Ok(summary) = result {
            let was_damaged = self.summary.damaged;
            self.summary = summary;
            // A mark that could not be written counts as long as the process lives.
            let is_new = matches!(&running, Running::Order(Operation::Install, _));
            self.summary.damaged |= was_damaged && !is_new;
        }
        let (operation, to) = match (running, &result) {
            (Running::Append, Ok(_)) => {
                let appends = self.appends.as_deref_mut();
                let complete = appends.map(Appends::written).unwrap_or_default();
                let answer = |(offset, to)| (to, Ok(Answer::Appended(offset)));
                return complete.into_iter().map(answer).collect();
            }
            (Running::Append, Err(error)) => return self.give_up(error),
            (Running::Order(operation, to), _) => (operation, to),
        };
        match (&operation, &result) {
            (Operation::Create { .. }, Ok(_)) => self.exists = true,
            (Operation::Install, Ok(_)) => (self.exists, self.appends) = (true, None),
            (Operation::Seal { .. }, Ok(_)) => self.appends = None,
            (Operation::Delete, Ok(_)) => self.exists = false,
            _ => {}
        }
        let answer = result.map(|_| match operation {
            Operation::Fence { .. } => Answer::Fenced(self.fenced_report()),
            _ => Answer::Done,
        });
        to.map(|to| (to, answer)).into_iter().collect()
    }

    /// Tells everybody who still waits why the replica is gone.
    pub(super) fn abandon(self, error: &ChunkError) -> Answers<W> {
        let appends = self.appends.map(|mut appends| appends.close("it is gone"));
        let running = match self.running {
            Some(Running::Order(_, to)) => to,
            Some(Running::Append) | None => None,
        };
        let waiting = running.into_iter().chain(self.orders.into_iter().filter_map(|(_, to)| to));
        let waiting = waiting.chain(appends.into_iter().flatten());
        waiting.map(|to| (to, Err(error.clone()))).collect()
    }
}
