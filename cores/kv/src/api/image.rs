//! A keyspace as part of an image of a cluster, and making another keyspace its copy.
//!
//! Unlike an [import](super::ImportStep), a load closes the keyspace to its clients' writes, may go on from what
//! is there, and does no harm when its steps are taken again from the first.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::{Revision, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{ImportRecord, KeyValue, LeaseId, TxnRequest};

/// One thing in a keyspace. They come in the order of the variants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreEntry {
    /// A user, a role or the switch of authentication: key and value of its record.
    Account(Bytes, Bytes),
    /// A lease, with the seconds that it lives after each keep-alive.
    Lease(LeaseId, i64),
    /// What stood at the compacted revision and was written before it, in the order of keys.
    Settled(KeyValue),
    /// An event from the compacted revision on, in their order.
    Record(ImportRecord),
}

impl StoreEntry {
    /// About as many bytes as it has in a command.
    pub fn size_bytes(&self) -> usize {
        let content = match self {
            Self::Account(key, value) => key.len() + value.len(),
            Self::Lease(..) => 0,
            Self::Settled(kv) | Self::Record(ImportRecord { kv, .. }) => {
                kv.key.len() + kv.value.len()
            }
        };
        content + 64
    }

    /// The same place among the entries, without the value.
    #[must_use]
    pub fn place(mut self) -> Self {
        match &mut self {
            Self::Account(_, value)
            | Self::Settled(KeyValue { value, .. })
            | Self::Record(ImportRecord { kv: KeyValue { value, .. }, .. }) => value.clear(),
            Self::Lease(..) => {}
        }
        self
    }
}

/// Names a history that one store wrote. Of two stores of one line, one has all revisions of the other.
pub type Line = u64;

/// How a keyspace stands in an image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreHead {
    /// The newest revision; that of an empty store while it is being filled.
    pub revision: Revision,
    /// The oldest readable revision.
    pub compacted: Revision,
    /// Keys that exist.
    pub keys: u64,
    /// Bytes of keys, values and history.
    pub bytes: u64,
    /// Nothing if it was never loaded.
    pub line: Option<Line>,
    /// The line that it was a copy of, and up to which revision.
    pub parent: Option<(Line, Revision)>,
    /// Of its accounts and leases; 0 without any.
    pub digest: u64,
    /// When it was at which revision, oldest first.
    pub times: Vec<(Timestamp, Revision)>,
    /// Whether it refuses writes.
    pub is_closed: bool,
    /// Whether something was loaded since it was closed.
    pub is_copy: bool,
    /// Whether an import or a load has begun to fill it, and not ended.
    pub is_filling: bool,
}

/// Which writes a store refuses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Closure {
    /// What its clients are told.
    pub reason: String,
    /// Only those of keys that begin with one of these; without any all, and no lease ends.
    pub prefixes: Vec<Bytes>,
}

/// A step of whoever has closed a store last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// Names the loader: a later one has a greater number, and voids the steps of all before.
    pub epoch: u64,
    /// What is done.
    pub step: LoadStep,
}

/// One step of a load. The order of the variants is the format of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoadStep {
    /// Refuses writes, and the steps of earlier epochs.
    Close(Closure),
    /// Takes writes again, and gives each lease its full time. A copy goes on as this line. A store that is half
    /// filled stays closed.
    Open(Line),
    /// Removes some of the store's keys, history and leases; repeated until it is done. From now until the
    /// [end](Self::End) the store answers nothing. What the same step has begun before stays.
    Begin {
        /// Whose history it gets.
        line: Line,
        /// The revision at the end.
        revision: Revision,
        /// The oldest readable revision then.
        compacted: Revision,
    },
    /// Writes those that the store lacks. Without a [begin](Self::Begin), records go on from its revision.
    Entries {
        /// Whose they are.
        line: Line,
        /// In their order.
        entries: Vec<StoreEntry>,
        /// With these, all records up to this revision have come.
        whole_until: Revision,
    },
    /// Removes accounts and leases, given by their [places](StoreEntry::place).
    Forget(Vec<StoreEntry>),
    /// All entries have come.
    End {
        /// Whose they were.
        line: Line,
        /// The revision that the store has to be at.
        revision: Revision,
        /// History before this one is given up.
        compacted: Revision,
    },
    /// A transaction that is not refused.
    Txn(TxnRequest),
}
