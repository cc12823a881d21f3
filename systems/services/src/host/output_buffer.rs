//! The output rule of VM-FT (section 2.2): a reply is held until the entry that caused it is safe.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

use onefold_pair::{ChannelId, Frame, Position, Reply};
use tokio::sync::oneshot;

use crate::upstream::UpstreamError;

/// Bytes of replies after which the rest waits for the front's next exchange.
const REPLIES_BYTES_MAX: usize = 1 << 20;

/// Replies of one channel with their numbers.
pub(crate) type Replies = Vec<(u64, Reply)>;

/// What a front gets that asked here: replies, or the news that the service is not here any more.
pub(crate) type Answer = Result<Replies, Refusal>;

/// Why a front gets no replies here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The service is served elsewhere, or will be.
    NotHere,
    /// Asking elsewhere does not help.
    Final(UpstreamError),
}

/// A front that waits for the replies of one channel.
pub(super) struct Waiter {
    front: oneshot::Sender<Answer>,
    /// The entry that took its message, unless it only asks. Any answer says that this is safe.
    taken_at: Option<Position>,
    /// Whether it wants no answer without a reply.
    awaits_reply: bool,
    /// The last reply that it has, or that is held for it.
    last: u64,
    /// With the entries that caused them.
    held: Vec<(Position, u64, Reply)>,
    held_bytes: usize,
}

impl Waiter {
    pub(super) fn new(
        front: oneshot::Sender<Answer>,
        received: u64,
        taken_at: Option<Position>,
        awaits_reply: bool,
    ) -> Self {
        Self { front, taken_at, awaits_reply, last: received, held: Vec::new(), held_bytes: 0 }
    }

    /// Takes the next reply, unless it has enough.
    pub(super) fn hold(&mut self, position: Position, sequence: u64, reply: Reply) -> bool {
        if sequence != self.last + 1 || self.held_bytes >= REPLIES_BYTES_MAX {
            return false;
        }
        self.last = sequence;
        self.held_bytes += Frame::cost(reply.payload());
        self.held.push((position, sequence, reply));
        true
    }

    /// The entry that has to be safe for its answer, if there is one to give.
    fn due(&self) -> Option<Position> {
        if !self.awaits_reply {
            return self.taken_at;
        }
        let (first, ..) = self.held.first()?;
        Some(*first).max(self.taken_at)
    }

    fn answer(self, safe: Position) {
        let held = self.held.into_iter().take_while(|(position, ..)| *position <= safe);
        // Whoever gave up meanwhile needs no answer.
        let _ = self.front.send(Ok(held.map(|(_, sequence, reply)| (sequence, reply)).collect()));
    }
}

/// Who waits for entries to be safe.
#[derive(Default)]
pub(super) struct OutputBuffer {
    waiters: BTreeMap<ChannelId, Waiter>,
    /// When to look at the waiter of a channel, which may be another one by then.
    due: BinaryHeap<Reverse<(Position, ChannelId)>>,
    /// Outgoing calls, in the order of their entries.
    gates: VecDeque<(Position, oneshot::Sender<()>)>,
}

impl OutputBuffer {
    /// A front waits on a channel, in the place of whoever did before.
    pub(super) fn wait(&mut self, channel: ChannelId, waiter: Waiter) {
        self.due.extend(waiter.due().map(|due| Reverse((due, channel))));
        // A question that was given up can overtake a message. That one gets no answer, so it is sent again.
        if let Some(former) = self.waiters.insert(channel, waiter)
            && former.taken_at.is_none()
        {
            former.answer(Position::ZERO);
        }
    }

    /// Holds a new reply until its entry is safe. One that no front waits for stays in the service's state,
    /// where the next one finds it.
    pub(super) fn hold(
        &mut self,
        position: Position,
        channel: ChannelId,
        sequence: u64,
        reply: Reply,
    ) {
        let Some(waiter) = self.waiters.get_mut(&channel) else { return };
        let was_due = waiter.due().is_some();
        if waiter.hold(position, sequence, reply) && !was_due {
            self.due.push(Reverse((position, channel)));
        }
    }

    /// A channel is closed. Whoever waits on it asks again, and learns that.
    pub(super) fn forget(&mut self, channel: ChannelId) {
        self.waiters.remove(&channel);
    }

    /// Tells when an entry is safe, unless this replica stops leading first.
    pub(super) fn gate(&mut self, position: Position) -> oneshot::Receiver<()> {
        let (gate, released) = oneshot::channel();
        self.gates.retain(|(_, gate)| !gate.is_closed());
        self.gates.push_back((position, gate));
        released
    }

    /// Whether somebody waits for something to be safe.
    pub(super) fn is_waiting(&self) -> bool {
        !self.due.is_empty() || !self.gates.is_empty()
    }

    /// Lets go of what is safe.
    pub(super) fn release(&mut self, up_to: Position) {
        while let Some(&Reverse((due, channel))) = self.due.peek()
            && due <= up_to
        {
            self.due.pop();
            if let Entry::Occupied(waiter) = self.waiters.entry(channel)
                && waiter.get().due().is_some_and(|due| due <= up_to)
            {
                waiter.remove().answer(up_to);
            }
        }
        while let Some((_, gate)) = self.gates.pop_front_if(|(due, _)| *due <= up_to) {
            // The program may have cancelled the call.
            let _ = gate.send(());
        }
    }

    /// The service is not served here any more.
    pub(super) fn close(&mut self, why: &Refusal) {
        for waiter in std::mem::take(self).waiters.into_values() {
            let _ = waiter.front.send(Err(why.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    const CHANNEL: ChannelId = ChannelId { front: 1, number: 1 };

    #[test]
    fn an_earlier_reply_does_not_pass_a_message_off_as_safe() {
        let mut buffer = OutputBuffer::default();
        let (front, mut answer) = oneshot::channel();
        let mut waiter = Waiter::new(front, 0, Some(Position(5)), false);
        waiter.hold(Position(3), 1, Reply::Credit(1));
        buffer.wait(CHANNEL, waiter);
        buffer.hold(Position(6), CHANNEL, 2, Reply::End);
        buffer.release(Position(4));
        assert_eq!(answer.try_recv(), Err(TryRecvError::Empty));
        buffer.release(Position(5));
        assert_eq!(answer.try_recv(), Ok(Ok(vec![(1, Reply::Credit(1))])));
        assert!(!buffer.is_waiting());
    }

    #[test]
    fn a_late_question_does_not_pass_a_message_off_as_safe() {
        let mut buffer = OutputBuffer::default();
        let (front, mut answer) = oneshot::channel();
        buffer.wait(CHANNEL, Waiter::new(front, 0, Some(Position(5)), false));
        buffer.wait(CHANNEL, Waiter::new(oneshot::channel().0, 0, None, true));
        assert_eq!(answer.try_recv(), Err(TryRecvError::Closed));
    }

    #[test]
    fn a_call_leaves_when_its_entry_is_safe_and_never_from_a_former_primary() {
        let mut buffer = OutputBuffer::default();
        let mut first = buffer.gate(Position(2));
        let mut second = buffer.gate(Position(3));
        buffer.release(Position(2));
        assert_eq!(first.try_recv(), Ok(()));
        assert_eq!(second.try_recv(), Err(TryRecvError::Empty));
        buffer.close(&Refusal::NotHere);
        assert_eq!(second.try_recv(), Err(TryRecvError::Closed));
    }
}
