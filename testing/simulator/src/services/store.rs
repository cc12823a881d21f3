//! The store as a service sees it: who serves, the last snapshot, the durable log, and what orders change.
//!
//! It is one linearizable object. That it is made of many nodes is [`crate::cluster`]'s matter; here only
//! the way to it fails.

use bytes::Bytes;
use onefold_pair::{Base, Epoch, Log, Position, View};
use onefold_types::NodeId;

use super::sabotage::Sabotage;

/// A state that outlives all members.
#[derive(Clone, Debug)]
pub(super) struct Snapshot {
    pub(super) base: Base,
    /// How often the service was begun from less than it had.
    pub(super) life: usize,
}

/// What a node asks of the store.
#[derive(Clone, Debug)]
pub(super) enum Call {
    View,
    Replace {
        from: View,
        to: View,
    },
    Save {
        epoch: Epoch,
        snapshot: Box<Snapshot>,
    },
    Load,
    /// Takes no writes of earlier epochs any more, and says what there is behind a position.
    Fence {
        epoch: Epoch,
        held: Position,
    },
    Append {
        epoch: Epoch,
        after: Position,
        entries: Vec<Bytes>,
    },
    Order {
        number: u64,
    },
}

/// What it answers.
#[derive(Clone, Debug)]
pub(super) enum StoreReply {
    View(View),
    Saved,
    Snapshot(Option<Box<Snapshot>>),
    /// Where the log ends, and the entries that were asked for, if they are kept.
    Log(Position, Option<Vec<Bytes>>),
    /// Where the log ends.
    Appended(Position),
    Refused,
    Ordered,
}

pub(super) struct Store {
    pub(super) view: View,
    pub(super) snapshot: Option<Box<Snapshot>>,
    log: Log,
    fence: Epoch,
    /// The orders that were carried out.
    pub(super) orders: Vec<u64>,
    /// Orders that came once more.
    pub(super) orders_repeated: u64,
    sabotage: Option<Sabotage>,
}

impl Store {
    /// A service that was deployed, and has not begun.
    pub(super) fn new(first: NodeId, sabotage: Option<Sabotage>) -> Self {
        Self {
            view: View { epoch: Epoch(0), primary: first, backup: None },
            snapshot: None,
            log: Log::default(),
            fence: Epoch(0),
            orders: Vec::new(),
            orders_repeated: 0,
            sabotage,
        }
    }

    pub(super) fn handle(&mut self, call: Call) -> StoreReply {
        match call {
            Call::View => StoreReply::View(self.view),
            Call::Replace { from, to } => {
                if self.view == from || self.sabotage == Some(Sabotage::TestSkipped) {
                    self.view = to;
                }
                StoreReply::View(self.view)
            }
            Call::Save { epoch, snapshot } => {
                let position = snapshot.base.state.mark().position;
                let known = self.snapshot.as_ref().map(|known| known.base.state.mark().position);
                // One that comes late must not replace a newer one: the log begins behind that.
                let is_newer = known.is_none_or(|known| known <= position);
                let is_current = epoch == self.view.epoch;
                if is_current && is_newer {
                    self.log.forget(position);
                    self.snapshot = Some(snapshot);
                    return StoreReply::Saved;
                }
                StoreReply::Refused
            }
            Call::Load => StoreReply::Snapshot(self.snapshot.clone()),
            Call::Fence { epoch, held } => {
                if self.sabotage != Some(Sabotage::Unfenced) {
                    if epoch < self.fence {
                        return StoreReply::Refused;
                    }
                    self.fence = epoch;
                }
                let is_kept = held >= self.log.forgotten();
                let entries = is_kept.then(|| self.log.behind(held).cloned().collect());
                StoreReply::Log(self.log.end(), entries)
            }
            Call::Append { epoch, after, entries } => {
                if epoch < self.fence || after > self.log.end() {
                    return StoreReply::Refused;
                }
                let known = (self.log.end().0 - after.0) as usize;
                for entry in entries.into_iter().skip(known) {
                    self.log.append(entry);
                }
                StoreReply::Appended(self.log.end())
            }
            Call::Order { number } => {
                let is_new = self.orders.last().is_none_or(|last| *last < number);
                if is_new || self.sabotage == Some(Sabotage::OrdersUnguarded) {
                    self.orders.push(number);
                } else {
                    self.orders_repeated += 1;
                }
                StoreReply::Ordered
            }
        }
    }
}
