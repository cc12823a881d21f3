//! What the store knows about itself.

use alloc::format;
use alloc::vec::Vec;

use onefold_table_core::{TableError, View};
use onefold_types::{Revision, Term};
use serde::{Deserialize, Serialize};

use super::error::StoreError;
use super::import::Import;
use super::keys::{self, EventId};
use super::stored::{corrupt, damaged};
use super::usage::Usage;
use crate::KvError;

/// The format of the record of a store that stands open to all.
const FORMAT: u8 = 6;

/// The format of a store's state while it is filled by an import: the state, then the import.
const FORMAT_IMPORTING: u8 = 7;

/// The format while authentication is on: the state, then the auth revision, then the import if
/// there is one.
const FORMAT_WITH_AUTH: u8 = 8;

/// More than the record takes with an import, an auth revision and the greatest of all numbers.
const RECORD_BYTES_MAX: usize = 256;

/// The revision of an empty store, as etcd counts.
const REVISION_FIRST: Revision = Revision(1);

/// What the store knows about itself, in one record beside the data it describes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct State {
    /// The newest revision.
    pub(crate) revision: Revision,
    /// The oldest readable revision; zero when nothing was compacted yet.
    pub(crate) compacted: Revision,
    /// Up to where compaction has removed records: everything for this `compacted`.
    pub(crate) swept: Revision,
    /// Where the sweep goes on, as revision and operation within it.
    pub(crate) sweep_from: (Revision, u32),
    /// The term whose leader may expire leases.
    pub(crate) lessor_term: Term,
    /// Counts the lease ids that the store chose.
    pub(crate) leases_named: u64,
    /// The room that the store takes.
    pub(crate) usage: Usage,
    /// The auth revision while authentication is on. It is here so that a reader, who needs this
    /// record anyhow, knows in the same view whether to ask what the caller may do.
    #[serde(skip)]
    pub(crate) enforced: Option<u64>,
}

impl Default for State {
    fn default() -> Self {
        Self {
            revision: REVISION_FIRST,
            compacted: Revision::ZERO,
            swept: Revision::ZERO,
            sweep_from: (Revision::ZERO, 0),
            lessor_term: Term::ZERO,
            leases_named: 0,
            usage: Usage::default(),
            enforced: None,
        }
    }
}

/// The store was written by a version of the program that this one does not follow. To go on with other records
/// in the middle of a log would set replicas apart.
fn foreign(format: u8) -> TableError {
    corrupt(format!(
        "its state has format {format}, and this version reads {FORMAT} to {FORMAT_WITH_AUTH}; start \
         the version that wrote it, save the keyspace with `onefold kv snapshot save`, and \
         restore it in a new cluster"
    ))
}

/// How many loads have replaced the history in a view. A revision means the same in two views with the same count.
pub(crate) fn read_loads(view: &dyn View) -> Result<u64, TableError> {
    let Some(stored) = view.get(keys::LOADS)? else { return Ok(0) };
    let count = stored[..].try_into().map_err(|_| damaged("the count of loads"))?;
    Ok(u64::from_be_bytes(count))
}

impl State {
    /// The state in a view, for whoever reads the view with it; that of an empty store if there is
    /// none yet.
    ///
    /// # Errors
    /// [`KvError::Importing`] when what the view shows is not whole yet.
    pub(crate) fn read(view: &dyn View) -> Result<Self, StoreError> {
        match Self::read_with_import(view)? {
            (state, None) => Ok(state),
            (_, Some(_)) => Err(KvError::Importing.into()),
        }
    }

    /// The state in a view, and the import that fills it.
    pub(crate) fn read_with_import(view: &dyn View) -> Result<(Self, Option<Import>), TableError> {
        let Some(stored) = view.get(keys::STATE)? else { return Ok((Self::default(), None)) };
        let (&format, record) = stored.split_first().ok_or_else(|| damaged("the store's state"))?;
        let read = match format {
            FORMAT => postcard::from_bytes(record).map(|state| (state, None)),
            FORMAT_IMPORTING => {
                postcard::from_bytes(record).map(|(state, import)| (state, Some(import)))
            }
            FORMAT_WITH_AUTH => {
                let read = postcard::from_bytes::<(Self, _, _)>(record);
                read.map(|(state, revision, import)| {
                    (Self { enforced: Some(revision), ..state }, import)
                })
            }
            _ => return Err(foreign(format)),
        };
        read.map_err(|_| damaged("the store's state"))
    }

    /// Appends the record of this state, and of the import that fills the store.
    pub(crate) fn encode(&self, out: &mut Vec<u8>, import: Option<&Import>) {
        // On the stack, since every revision writes it.
        let mut room = [0; RECORD_BYTES_MAX];
        let encoded = match (self.enforced, import) {
            (Some(revision), import) => {
                postcard::to_slice(&(FORMAT_WITH_AUTH, self, revision, import), &mut room)
            }
            (None, None) => postcard::to_slice(&(FORMAT, self), &mut room),
            (None, Some(import)) => {
                postcard::to_slice(&(FORMAT_IMPORTING, self, import), &mut room)
            }
        };
        out.extend_from_slice(encoded.expect("the record has a bounded size"));
    }

    /// Where the sweep of the event log goes on.
    pub(crate) fn sweep_from(&self) -> EventId {
        EventId { revision: self.sweep_from.0, sub: self.sweep_from.1 }
    }

    /// Whether compacted history is still in the table.
    pub(crate) fn sweep_is_due(&self) -> bool {
        self.swept < self.compacted
    }

    /// The revision to read at: the asked one if it is readable, the present one for zero.
    pub(crate) fn readable(&self, asked: Revision) -> Result<Revision, KvError> {
        if asked == Revision::ZERO {
            Ok(self.revision)
        } else if asked > self.revision {
            Err(KvError::FutureRevision { requested: asked, current: self.revision })
        } else if asked < self.compacted {
            Err(KvError::Compacted { requested: asked, compacted: self.compacted })
        } else {
            Ok(asked)
        }
    }
}
