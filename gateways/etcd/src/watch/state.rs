//! What a stream keeps of each of its watches.

use onefold_types::Revision;

use crate::capacity::Taken;

/// One open watch.
pub(super) struct Watch {
    /// The first revision that it hears of.
    pub(super) start: Revision,
    pub(super) fragment: bool,
    pub(super) progress_notify: bool,
    pub(super) activity: Activity,
    pub(super) _permit: Taken,
}

/// Whether a watch needs a progress notification: only after a whole interval without events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Activity {
    /// Events were sent in this interval.
    Recent,
    /// None so far.
    Quiet,
    /// None in the last interval, and the notification is not sent yet.
    Due,
}

impl Activity {
    pub(super) fn after_interval(self) -> Self {
        match self {
            Self::Recent => Self::Quiet,
            Self::Quiet | Self::Due => Self::Due,
        }
    }
}
