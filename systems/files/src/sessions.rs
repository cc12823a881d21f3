//! Sessions: names under which a command is carried out once, however often it is sent.

use onefold_transport::{Sessions, Turn};
use onefold_types::{SessionId, SessionTag};
use serde::{Deserialize, Serialize};

/// The name of one command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Once {
    session: SessionId,
    sequence: u64,
}

impl Once {
    pub(crate) fn tag(self) -> SessionTag {
        let Self { session, sequence } = self;
        SessionTag { session, sequence, acknowledged_below: sequence }
    }
}

impl From<&Turn> for Once {
    fn from(turn: &Turn) -> Self {
        let SessionTag { session, sequence, .. } = turn.tag();
        Self { session, sequence }
    }
}

/// Sessions that run one command at a time, so that none has more than one answer that a retry may ask
/// for. [`Once::tag`] relies on that.
pub(crate) fn sessions() -> Sessions {
    Sessions::new(1)
}
