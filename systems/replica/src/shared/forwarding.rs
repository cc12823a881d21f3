//! What waits at a follower to be passed on to the leader.

use bytes::Bytes;
use onefold_types::{NodeId, SessionTag};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::inbox::Reader;
use crate::ProposeError;

/// Most commands in one call.
const COMMANDS_PER_CALL_MAX: usize = 1024;

/// Bytes of commands at which a call is full; one command may make it longer.
const CALL_BYTES: usize = 1 << 20;

/// The reads of one group that wait.
#[derive(Default)]
pub(crate) struct Reads {
    pub(crate) waiting: Vec<Reader>,
    /// Whether a task takes what waits.
    pub(crate) is_asking: bool,
}

/// A command that waits for its call.
pub(crate) struct Item {
    pub(crate) command: Bytes,
    pub(crate) session: Option<SessionTag>,
    pub(crate) leader: NodeId,
    pub(crate) until: Instant,
    /// Whether its answer is small.
    pub(crate) is_sharing: bool,
    pub(crate) reply: oneshot::Sender<Result<Bytes, ProposeError>>,
}

/// The commands of one group that wait.
#[derive(Default)]
pub(crate) struct Commands {
    pub(crate) waiting: Vec<Item>,
    pub(crate) bytes: usize,
    /// Tasks that take what waits.
    pub(crate) calls: usize,
}

impl Commands {
    /// All commands for a node that leads no more.
    pub(crate) fn withdraw(&mut self, leader: NodeId) -> Vec<Item> {
        let items: Vec<_> = self.waiting.extract_if(.., |item| item.leader == leader).collect();
        self.bytes -= items.iter().map(|item| item.command.len()).sum::<usize>();
        items
    }

    /// The oldest commands for one leader, as many as a call takes.
    pub(crate) fn take(&mut self) -> Vec<Item> {
        let Some(first) = self.waiting.first() else { return Vec::new() };
        let leader = first.leader;
        let (mut count, mut bytes) = (1, first.command.len());
        if first.is_sharing {
            for item in &self.waiting[1..] {
                if !item.is_sharing
                    || item.leader != leader
                    || bytes >= CALL_BYTES
                    || count == COMMANDS_PER_CALL_MAX
                {
                    break;
                }
                count += 1;
                bytes += item.command.len();
            }
        }
        self.bytes -= self.waiting[..count].iter().map(|item| item.command.len()).sum::<usize>();
        let rest = self.waiting.split_off(count);
        std::mem::replace(&mut self.waiting, rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(items: &[(u64, bool, usize)]) -> Commands {
        let item = |&(leader, is_sharing, bytes): &(u64, bool, usize)| Item {
            command: vec![0; bytes].into(),
            session: None,
            leader: NodeId(leader),
            until: Instant::now(),
            is_sharing,
            reply: oneshot::channel().0,
        };
        let waiting: Vec<_> = items.iter().map(item).collect();
        Commands { bytes: waiting.iter().map(|item| item.command.len()).sum(), waiting, calls: 0 }
    }

    /// How many commands each call takes.
    fn calls(items: &[(u64, bool, usize)]) -> Vec<usize> {
        let mut state = state(items);
        let taken = std::iter::from_fn(|| Some(state.take().len()).filter(|count| *count > 0));
        let calls = taken.collect();
        assert_eq!((state.bytes, state.waiting.len()), (0, 0));
        calls
    }

    #[test]
    fn commands_for_one_leader_share_a_call_in_their_order() {
        assert_eq!(calls(&[(1, true, 5), (1, true, 5), (2, true, 5), (1, true, 5)]), [2, 1, 1]);
    }

    #[test]
    fn a_command_with_a_large_answer_has_a_call_of_its_own() {
        assert_eq!(calls(&[(1, true, 5), (1, false, 5), (1, false, 5), (1, true, 5)]), [1; 4]);
    }

    #[test]
    fn commands_for_a_deposed_leader_stand_before_no_others() {
        let mut state = state(&[(1, false, 5), (1, false, 5), (2, true, 7), (1, true, 5)]);
        assert_eq!(state.withdraw(NodeId(1)).len(), 3);
        assert_eq!((state.bytes, state.take()[0].leader), (7, NodeId(2)));
    }

    #[test]
    fn a_call_is_bounded_in_commands_and_bytes() {
        let many = vec![(1, true, 1); COMMANDS_PER_CALL_MAX + 1];
        assert_eq!(calls(&many), [COMMANDS_PER_CALL_MAX, 1]);
        assert_eq!(calls(&[(1, true, CALL_BYTES), (1, true, 1), (1, true, 1)]), [1, 2]);
    }
}
