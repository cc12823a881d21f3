//! Which holder a subscription asks, and when it turns to the next.

use alloc::vec::Vec;
use core::time::Duration;

use onefold_types::{NodeId, Revision};

/// How long a holder may take to answer, beside the wait. It grows by as much with each round without an answer.
const PATIENCE_STEP: Duration = Duration::from_secs(2);
const PATIENCE_MAX: Duration = Duration::from_secs(8);

/// Pause before each call once no holder has answered.
const MISS_PAUSE: Duration = Duration::from_millis(200);

/// How long a holder may be without a leader, or stand still behind others. Most elections are over sooner.
const STALL_MAX: Duration = Duration::from_secs(1);

/// A replica that a relay can ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// One that has arrived at the relay's own node.
    Own,
    /// That of another node.
    Node(NodeId),
}

/// The holders in the order in which they are asked.
#[derive(Debug, Default)]
pub(super) struct Holders {
    in_turn: Vec<Holder>,
    /// Calls in a row that have brought nothing.
    misses: usize,
    /// Since when the first one does not keep up.
    stalled_since: Option<Duration>,
    refusal: Option<Refusal>,
}

/// A holder has compacted what the subscription needs next. Another may still have it in its ring.
#[derive(Clone, Copy, Debug)]
struct Refusal {
    /// The earliest revision that a refusing holder has.
    compacted: Revision,
    /// Holders that were asked in vain since the first refusal, that one included.
    asked: usize,
}

impl Holders {
    pub(super) fn in_turn(&self) -> &[Holder] {
        &self.in_turn
    }

    pub(super) fn first(&self) -> Option<Holder> {
        self.in_turn.first().copied()
    }

    /// These nodes are asked from now on, in this order.
    pub(super) fn set_nodes(&mut self, nodes: Vec<NodeId>) {
        self.replace(nodes.into_iter().map(Holder::Node).collect());
    }

    /// The node's own replica is asked first from now on. The others stay: it has no ring yet, and may be cut off.
    pub(super) fn set_own(&mut self) {
        let others = self.in_turn.iter().copied().filter(|holder| *holder != Holder::Own);
        let in_turn = [Holder::Own].into_iter().chain(others).collect();
        self.replace(in_turn);
    }

    fn replace(&mut self, in_turn: Vec<Holder>) {
        *self = Self { in_turn, ..Self::default() };
    }

    /// How long the next call may take, beside its wait. A busy machine is given more than a silent one at first.
    pub(super) fn patience(&self) -> Duration {
        let rounds = u32::try_from(self.misses / self.in_turn.len().max(1)).unwrap_or(u32::MAX);
        PATIENCE_STEP.saturating_mul(rounds.saturating_add(1)).min(PATIENCE_MAX)
    }

    /// How long to wait before the next call.
    pub(super) fn pause(&self) -> Duration {
        if self.misses >= self.in_turn.len().max(1) { MISS_PAUSE } else { Duration::ZERO }
    }

    /// Whether a holder has refused, and the others are being asked for the same.
    pub(super) fn is_refused(&self) -> bool {
        self.refusal.is_some()
    }

    /// A holder's history begins with this revision, which is too late. It also counts as [missed](Self::missed).
    pub(super) fn refused(&mut self, compacted: Revision) {
        let refusal = self.refusal.get_or_insert(Refusal { compacted, asked: 0 });
        refusal.compacted = refusal.compacted.min(compacted);
    }

    /// A call has brought nothing. When all holders have had their turn after a refusal, says where to go on.
    pub(super) fn missed(&mut self, asked: Option<Holder>) -> Option<Revision> {
        if asked != self.first() {
            // It was made before the holders changed.
            self.refusal = None;
            return None;
        }
        self.misses += 1;
        self.turn();
        let refusal = self.refusal.as_mut()?;
        refusal.asked += 1;
        if refusal.asked < self.in_turn.len() {
            return None;
        }
        self.misses = 0;
        self.refusal.take().map(|refusal| refusal.compacted)
    }

    /// A holder has answered as it should.
    pub(super) fn answered(&mut self, asked: Option<Holder>, keeps_up: bool, now: Duration) {
        self.misses = 0;
        self.refusal = None;
        if keeps_up || asked != self.first() {
            self.stalled_since = None;
            return;
        }
        let since = *self.stalled_since.get_or_insert(now);
        if now.saturating_sub(since) >= STALL_MAX {
            self.turn();
        }
    }

    fn turn(&mut self) {
        self.stalled_since = None;
        if !self.in_turn.is_empty() {
            self.in_turn.rotate_left(1);
        }
    }
}
