//! The appends to one replica: which offset each gets, which is written next, when one is on all
//! replicas, and when none is accepted any more.
//!
//! The primary reserves offsets; every replica, the primary included, then takes the pieces at these
//! offsets in whatever order they arrive and writes them without gaps. A replica that misses a piece
//! never gets past it, so that what it has is always a prefix of what the primary ordered.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkVersion, NodeId};

/// Most bytes of pieces that wait for one replica's disk.
pub(super) const QUEUED_BYTES_MAX: usize = 32 << 20;

/// Why a piece is not taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    /// The grant under which the piece was sent is not the replica's.
    OtherVersion,
    /// The replica was fenced, sealed, or failed.
    Closed(String),
    /// It does not fit behind what was reserved.
    Full,
    /// Another piece was ordered at this offset, or too much waits already.
    Disorder(String),
}

/// What is ordered and not answered yet; `W` is who waits for an answer.
pub(super) struct Appends<W> {
    version: ChunkVersion,
    /// The end of what was ordered.
    reserved: u64,
    /// The end of what was handed out to be written.
    taken: u64,
    /// The end of what is durable here.
    durable: u64,
    /// The end of the last piece for which somebody was told that it is durable.
    answered: u64,
    pieces: BTreeMap<u64, Bytes>,
    queued_bytes: usize,
    /// By offset.
    unanswered: BTreeMap<u64, Unanswered<W>>,
    closed: Option<String>,
}

struct Unanswered<W> {
    to: W,
    /// Where the piece ends.
    end: u64,
    /// The secondaries that have not said that the piece is durable there.
    missing: Vec<NodeId>,
}

impl<W> Appends<W> {
    /// The order of a new replica.
    pub(super) fn new(version: ChunkVersion) -> Self {
        Self {
            version,
            reserved: 0,
            taken: 0,
            durable: 0,
            answered: 0,
            pieces: BTreeMap::new(),
            queued_bytes: 0,
            unanswered: BTreeMap::new(),
            closed: None,
        }
    }

    fn check(&self, version: ChunkVersion, bytes: usize) -> Result<(), Refusal> {
        if let Some(reason) = &self.closed {
            return Err(Refusal::Closed(reason.clone()));
        }
        if version != self.version {
            return Err(Refusal::OtherVersion);
        }
        if bytes == 0 {
            return Err(Refusal::Disorder("there is nothing to append".to_owned()));
        }
        if self.queued_bytes + bytes > QUEUED_BYTES_MAX {
            return Err(Refusal::Disorder("too many bytes wait for the disk".to_owned()));
        }
        Ok(())
    }

    /// The end of what was ordered.
    pub(super) fn end(&self) -> u64 {
        self.reserved
    }

    /// No append that was acknowledged ends after this.
    pub(super) fn answered_end(&self) -> u64 {
        self.answered
    }

    /// Takes a piece at the offset that the primary gave it.
    pub(super) fn accept(
        &mut self,
        version: ChunkVersion,
        offset: u64,
        bytes: Bytes,
    ) -> Result<(), Refusal> {
        self.check(version, bytes.len())?;
        let end = offset.saturating_add(bytes.len() as u64);
        if end > CHUNK_BYTES_MAX {
            return Err(Refusal::Full);
        }
        let before = self.pieces.range(..end).next_back();
        let overlaps = before.is_some_and(|(at, bytes)| at + bytes.len() as u64 > offset);
        if offset < self.taken || overlaps {
            let reason = format!("bytes at {offset} were ordered already");
            return Err(Refusal::Disorder(reason));
        }
        self.reserved = self.reserved.max(end);
        self.queued_bytes += bytes.len();
        self.pieces.insert(offset, bytes);
        Ok(())
    }

    /// Somebody waits until the piece at this offset is durable here and on the secondaries.
    pub(super) fn wait(&mut self, offset: u64, to: W, secondaries: Vec<NodeId>) {
        let piece = self.pieces.get(&offset).expect("the piece was just accepted");
        let end = offset + piece.len() as u64;
        self.unanswered.insert(offset, Unanswered { to, end, missing: secondaries });
    }

    /// The pieces that can be written now, in order and without gaps. More are handed out once
    /// these are [`written`](Self::written).
    pub(super) fn take(&mut self) -> Option<Vec<Bytes>> {
        if self.closed.is_some() {
            return None;
        }
        assert_eq!(self.taken, self.durable, "one run of pieces is written at a time");
        let mut run = Vec::new();
        while let Some(bytes) = self.pieces.remove(&self.taken) {
            self.taken += bytes.len() as u64;
            self.queued_bytes -= bytes.len();
            run.push(bytes);
        }
        (!run.is_empty()).then_some(run)
    }

    /// The pieces that were taken are durable: answers who has waited for nothing else, and the
    /// offsets.
    pub(super) fn written(&mut self) -> Vec<(u64, W)> {
        self.durable = self.taken;
        let complete = |_: &u64, append: &mut Unanswered<W>| append.missing.is_empty();
        let mut waiters = Vec::new();
        for (offset, append) in self.unanswered.extract_if(..self.durable, complete) {
            self.answered = self.answered.max(append.end);
            waiters.push((offset, append.to));
        }
        waiters
    }

    /// The piece at this offset is durable on a secondary: answers who has waited for nothing else.
    pub(super) fn confirmed(&mut self, offset: u64, node: NodeId) -> Option<W> {
        let append = self.unanswered.get_mut(&offset)?;
        append.missing.retain(|missing| *missing != node);
        let is_complete = append.missing.is_empty() && offset < self.durable;
        let append = is_complete.then(|| self.unanswered.remove(&offset)).flatten()?;
        self.answered = self.answered.max(append.end);
        Some(append.to)
    }

    /// Accepts nothing more, and answers who waited in vain. The first reason stands.
    pub(super) fn close(&mut self, reason: &str) -> Vec<W> {
        self.closed.get_or_insert_with(|| reason.to_owned());
        self.pieces.clear();
        self.queued_bytes = 0;
        core::mem::take(&mut self.unanswered).into_values().map(|append| append.to).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const V1: ChunkVersion = ChunkVersion(1);

    impl<W> Appends<W> {
        fn order(&mut self, version: ChunkVersion, bytes: Bytes) -> Result<u64, Refusal> {
            let offset = self.end();
            self.accept(version, offset, bytes).map(|()| offset)
        }
    }

    #[test]
    fn pieces_are_written_in_order_and_without_gaps_however_they_arrive() {
        let mut appends = Appends::new(V1);
        appends.accept(V1, 3, Bytes::from_static(b"de")).unwrap();
        appends.wait(3, 2, vec![]);
        assert!(appends.take().is_none(), "bytes 0 to 3 are missing");
        appends.accept(V1, 0, Bytes::from_static(b"abc")).unwrap();
        appends.wait(0, 1, vec![]);
        assert_eq!(appends.take().unwrap().concat(), b"abcde");
        appends.accept(V1, 5, Bytes::from_static(b"f")).unwrap();
        appends.wait(5, 3, vec![]);
        assert_eq!(appends.written(), vec![(0, 1), (3, 2)]);
        assert_eq!(appends.take().unwrap().concat(), b"f");
        assert_eq!(appends.written(), vec![(5, 3)]);
    }

    #[test]
    fn an_append_is_answered_when_it_is_durable_everywhere() {
        let (one, two) = (NodeId(1), NodeId(2));
        let mut appends = Appends::new(V1);
        for (offset, waiter) in [(0, 'a'), (1, 'b')] {
            assert_eq!(appends.order(V1, Bytes::from_static(b"x")), Ok(offset));
            appends.wait(offset, waiter, vec![one, two]);
        }
        assert_eq!(appends.confirmed(0, one), None);
        assert_eq!(appends.confirmed(0, one), None, "a node counts once");
        assert_eq!(appends.confirmed(0, two), None, "it is not durable here");
        appends.take().unwrap();
        assert_eq!(appends.written(), vec![(0, 'a')]);
        assert_eq!(appends.confirmed(1, two), None);
        assert_eq!(appends.answered_end(), 1, "a secondary may lack the second piece");
        assert_eq!(appends.confirmed(1, one), Some('b'));
        assert_eq!(appends.answered_end(), 2);
    }

    #[test]
    fn a_place_is_given_once() {
        let mut appends = Appends::<()>::new(V1);
        assert_eq!(appends.order(V1, Bytes::from_static(b"abc")), Ok(0));
        assert_eq!(appends.order(V1, Bytes::from_static(b"d")), Ok(3));
        let again = appends.accept(V1, 1, Bytes::from_static(b"x"));
        assert!(matches!(again, Err(Refusal::Disorder(_))));
        appends.take().unwrap();
        let again = appends.accept(V1, 3, Bytes::from_static(b"d"));
        assert!(matches!(again, Err(Refusal::Disorder(_))));
        assert!(matches!(appends.order(V1, Bytes::new()), Err(Refusal::Disorder(_))));
    }

    #[test]
    fn a_closed_replica_takes_nothing_and_lets_nobody_wait() {
        let mut appends = Appends::new(V1);
        appends.order(V1, Bytes::from_static(b"abc")).unwrap();
        appends.wait(0, 1, vec![]);
        let other = appends.order(ChunkVersion(2), Bytes::from_static(b"x"));
        assert_eq!(other, Err(Refusal::OtherVersion));
        appends.take().unwrap();
        appends.order(V1, Bytes::from_static(b"d")).unwrap();
        appends.wait(3, 2, vec![]);
        assert_eq!(appends.close("fenced"), vec![1, 2]);
        assert!(appends.written().is_empty(), "what was under way is not acknowledged either");
        assert!(appends.take().is_none());
        let after = appends.order(V1, Bytes::from_static(b"x"));
        assert_eq!(after, Err(Refusal::Closed("fenced".to_owned())));
    }

    #[test]
    fn what_waits_and_what_fits_is_bounded() {
        let piece = Bytes::from(vec![0; 16 << 20]);
        let mut appends = Appends::<()>::new(V1);
        for offset in [0, 16 << 20] {
            assert_eq!(appends.order(V1, piece.clone()), Ok(offset));
        }
        assert!(matches!(appends.order(V1, piece.clone()), Err(Refusal::Disorder(_))));
        appends.take().unwrap();
        appends.written();
        appends.order(V1, piece.clone()).unwrap();
        appends.order(V1, piece.clone()).unwrap();
        appends.take().unwrap();
        assert_eq!(appends.order(V1, Bytes::from_static(b"x")), Err(Refusal::Full));
    }
}
