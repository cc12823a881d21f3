//! What watchers were told.

use std::fmt;

use onefold_types::{NodeId, Revision};
use serde::{Deserialize, Serialize};

use super::{Nanos, Record, Span};

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The key.
    pub key: String,
    /// When it was changed.
    pub revision: Revision,
    /// What it became; nothing if it was removed.
    pub record: Option<Record>,
    /// What it was before, if that was asked for and is known.
    pub previous: Option<Record>,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.record {
            Some(record) => write!(
                f,
                "revision {}: put {} = {:?}, version {}, created at {}, lease {}",
                self.revision, self.key, record.value, record.version, record.created, record.lease
            ),
            None => write!(f, "revision {}: delete {}", self.revision, self.key),
        }
    }
}

/// One watcher over its whole life: streams, one after the other, each of which goes on where the
/// one before ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Watch {
    /// Who watches.
    pub client: u64,
    /// What is watched.
    pub span: Span,
    /// Whether the records before are asked for.
    pub previous: bool,
    /// Which events are not wanted.
    #[serde(default)]
    pub filter: Option<Filter>,
    /// The streams in their order.
    pub streams: Vec<Stream>,
}

impl Watch {
    /// Whether an event is of a watched key, and passes the filter.
    pub fn wants(&self, event: &Event) -> bool {
        let filtered_by = if event.record.is_some() { Filter::NoPut } else { Filter::NoDelete };
        self.span.contains(&event.key) && self.filter != Some(filtered_by)
    }
}

/// A kind of events that a watch leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Filter {
    /// Puts.
    NoPut,
    /// Deletions.
    NoDelete,
}

/// What one watch got on one stream, from the request to create it on. An answer to a progress request is
/// for all watches of the stream that are open, and stands in the messages of each.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stream {
    /// Which node tells.
    pub node: NodeId,
    /// The first revision that was asked for; without one what comes after the present.
    pub start: Option<Revision>,
    /// Whether large answers may come in fragments.
    #[serde(default)]
    pub fragment: bool,
    /// What came, in order.
    pub messages: Vec<Message>,
}

/// One message of a stream.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    /// When it came.
    pub at: Nanos,
    /// The revision in its header.
    pub revision: Revision,
    /// What it says.
    pub news: WatchUpdate,
}

/// What a message says.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum WatchUpdate {
    /// The watch exists.
    Created,
    /// Something happened.
    Events {
        /// What.
        events: Vec<Event>,
        /// Whether the next message goes on with the same.
        is_fragment: bool,
    },
    /// Everything up to the header's revision has been told.
    Progress,
    /// What was asked for is compacted.
    Compacted {
        /// The oldest revision that there is.
        oldest: Revision,
    },
    /// The watch or the stream ended otherwise.
    Ended(String),
}
