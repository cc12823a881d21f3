//! The chunks that need a copy, the most urgent first, and equally urgent ones in the order in which
//! they came. So those that wait for a busy node, and are entered again, hold up no others.

use alloc::collections::BTreeMap;

use onefold_types::ChunkId;

/// Most chunks that wait; the least urgent ones are found again later.
const CHUNKS_MAX: usize = 10_000;

/// Why a chunk needs a copy, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    /// It has fewer good replicas than it should have: so many.
    Repair(usize),
    /// Its replicas could stand further apart.
    Spread,
    /// One of its replicas is on a fuller disk than others.
    Balance,
    /// One of its replicas is on a node that serves much more than others.
    Relief,
}

impl Need {
    /// Whether a replica is missing, and not only in the wrong place.
    pub(super) fn is_repair(self) -> bool {
        matches!(self, Self::Repair(_))
    }

    /// Whether the next loss may be that of the chunk.
    pub(super) fn is_urgent(self) -> bool {
        self <= Self::Repair(1)
    }
}

/// The chunks that wait for a copy.
#[derive(Debug, Default)]
pub(super) struct Queue {
    order: BTreeMap<(Need, u64), ChunkId>,
    places: BTreeMap<ChunkId, (Need, u64)>,
    /// Calls of `put` so far.
    arrivals: u64,
}

impl Queue {
    /// Enters a chunk, or what it needs by now.
    pub(super) fn put(&mut self, chunk: ChunkId, need: Need) {
        self.arrivals += 1;
        let place = self.places.entry(chunk).or_insert((need, self.arrivals));
        self.order.remove(place);
        place.0 = need;
        self.order.insert(*place, chunk);
        if self.order.len() > CHUNKS_MAX
            && let Some((_, last)) = self.order.pop_last()
        {
            self.places.remove(&last);
        }
    }

    /// Takes out the most urgent chunk.
    pub(super) fn take(&mut self) -> Option<(ChunkId, Need)> {
        let ((need, _), chunk) = self.order.pop_first()?;
        self.places.remove(&chunk);
        Some((chunk, need))
    }

    pub(super) fn contains(&self, chunk: ChunkId) -> bool {
        self.places.contains_key(&chunk)
    }

    pub(super) fn is_full(&self) -> bool {
        self.order.len() >= CHUNKS_MAX
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fewer_replicas_are_left_the_earlier() {
        let mut queue = Queue::default();
        let needs =
            [Need::Balance, Need::Repair(2), Need::Spread, Need::Repair(1), Need::Repair(2)];
        for (chunk, need) in (1..).map(ChunkId).zip(needs) {
            queue.put(chunk, need);
        }
        queue.put(ChunkId(5), Need::Repair(1));
        let (blocked, need) = queue.take().unwrap();
        queue.put(blocked, need);
        let order: Vec<_> =
            core::iter::from_fn(|| queue.take()).map(|(chunk, _)| chunk.0).collect();
        assert_eq!(order, [5, 4, 2, 3, 1]);
    }

    #[test]
    fn what_is_least_urgent_makes_room() {
        let mut queue = Queue::default();
        (0..CHUNKS_MAX as u64).for_each(|chunk| queue.put(ChunkId(chunk), Need::Balance));
        queue.put(ChunkId(u64::MAX), Need::Repair(1));
        assert!(queue.is_full());
        assert_eq!(queue.take(), Some((ChunkId(u64::MAX), Need::Repair(1))));
        assert!(!queue.is_full());
    }
}
