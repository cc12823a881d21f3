//! The wire format of messages between primary and backup.

use bytes::Bytes;
use onefold_pair::Message;
use onefold_transport::MethodId;
use serde::{Deserialize, Serialize};

/// Messages between the members of pairs.
pub(crate) const MESSAGES: MethodId = MethodId(400);

/// What a message has beside its entries and the service's name, or little less.
const HEAD_BYTES: usize = 128;

/// A message between members, and of which service.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Envelope {
    pub(crate) service: String,
    pub(crate) token: u64,
    pub(crate) message: Message,
}

impl Envelope {
    pub(crate) fn encode(&self) -> Bytes {
        let entries: usize = match &self.message {
            Message::Records(records) => records.entries.iter().map(|it| it.len() + 4).sum(),
            Message::Held(_) | Message::Withdrawn { .. } => 0,
        };
        let bytes = Vec::with_capacity(entries + self.service.len() + HEAD_BYTES);
        onefold_types::serialize_after(bytes, self).expect("plain data always serializes").into()
    }
}
