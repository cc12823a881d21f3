//! Bugs put in on purpose, to see that the world finds them. They change what goes into the real cores and comes
//! out of them; the cores stay as they are.

use onefold_files_namespace::{Command, Declined, Found, GroupCommand, Reply, Scope};

crate::counted::listed! {
    /// One deliberate bug.
    pub enum Sabotage {
        /// A pin is released although its group has entered it.
        PinReleasedEarly,
        /// A chunk is sealed without regard to what other groups refer to.
        SealIgnoresPins,
        /// The source of a transfer lets go only after readers have seen it beside the target.
        HalfMoveVisible,
        /// A group goes on serving a bucket that has moved.
        StaleRouteAccepted,
        /// A retry does not ask the group that its bucket has left.
        RetryAcrossMove,
        /// A move does not copy what has changed meanwhile.
        JournalIgnored,
        /// An import that was declined is sent again under another name.
        RetryUnderNewName,
        /// A move does not copy the bucket's journal of changes.
        ChangesLeftBehind,
    }
}

impl Sabotage {
    /// The answer that a command gets without being sent.
    pub(super) fn answer(self, command: &Command) -> Option<Reply> {
        let Command::Group(command) = command else { return None };
        match (self, command) {
            (Self::PinReleasedEarly, GroupCommand::DisownPins(pins)) => {
                Some(Reply::Unpinned(pins.clone()))
            }
            (Self::SealIgnoresPins, GroupCommand::ClosePin { .. }) => Some(Reply::Number(0)),
            (Self::RetryAcrossMove, GroupCommand::Probe) => {
                Some(Reply::Declined(Declined::Unpinned))
            }
            _ => None,
        }
    }

    pub(super) fn spoil_found(self, found: &mut Found) {
        match (self, found) {
            (Self::PinReleasedEarly, Found::PinnedChunks(chunks)) => chunks.clear(),
            (Self::JournalIgnored, Found::Journal((scopes, _))) => scopes.fill(Scope::Settings),
            (Self::ChangesLeftBehind, Found::JournalPart(part)) => *part = None,
            _ => {}
        }
    }
}
