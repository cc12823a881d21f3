//! Sets of records in the system keyspace: the registry, the catalog and the assignments.
//!
//! ```text
//! <prefix><key>   one record, as JSON
//! <next>          the number that is given next; numbers are never given twice. Every change writes it
//! ```
//!
//! Every change is one transaction that fails if anything of the set has changed since it was read,
//! so what is decided is decided on a state that still holds. The decisions themselves are pure
//! functions from a [`Records`] to a [`Change`]; they belong to whoever knows what the records mean.

mod map;

use alloc::vec::Vec;
use core::fmt;

use onefold_types::Revision;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use map::RecordMap;

/// One record of a set.
pub trait Record:
    Clone + fmt::Debug + PartialEq + Eq + Serialize + DeserializeOwned + Send + Sync + 'static
{
    /// What tells the records of the set apart; its text ends the record's key.
    type Key: Clone + fmt::Debug + fmt::Display + Ord + Serialize + DeserializeOwned + Send + Sync;
    /// Why a change is not allowed.
    type Refused: core::error::Error + Send + Sync + 'static;

    /// What the records are about, as errors call it.
    const SUBJECT: &'static str;
    /// What the keys of the records begin with.
    const PREFIX: &'static str;
    /// The key of the next number: the records and this key are one range, which it ends.
    const NEXT_KEY: &'static str;
    /// The lowest number that may be given.
    const NUMBER_MIN: u64;

    /// The record's place in the set.
    fn key(&self) -> Self::Key;

    /// The key that is displayed as `text`.
    fn parse_key(text: &str) -> Option<Self::Key>;

    /// The number that the set gave to the record, in a set that numbers its records.
    fn number(&self) -> Option<u64> {
        None
    }

    /// Whether a set that nobody has written to may be changed.
    ///
    /// # Errors
    /// Why not yet.
    fn begin() -> Result<(), Self::Refused> {
        Ok(())
    }
}

/// A set of records at one revision. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Records<R: Record> {
    /// The revision of the system keyspace at which the set was changed last; zero for what a node
    /// knows before it has read anything.
    pub revision: Revision,
    /// The number that is given next; zero while nobody has written to the set.
    pub next: u64,
    /// The records.
    pub all: RecordMap<R>,
}

impl<R: Record> Default for Records<R> {
    fn default() -> Self {
        Self { revision: Revision::ZERO, next: 0, all: RecordMap::default() }
    }
}

impl<R: Record> Records<R> {
    /// Checks that each record has a number of its own, which the set will not give out again. For
    /// tests: a node reads these records from the store, and must not stop at what it finds there.
    ///
    /// # Panics
    /// When an invariant does not hold.
    pub fn check_invariants(&self) {
        for (key, record) in self.all.iter() {
            assert_eq!(*key, record.key(), "a record lies under its own key");
            let Some(number) = record.number() else { continue };
            assert_eq!(self.all.numbered(number), Some(record), "{key} shares its number");
            assert!(self.next == 0 || number < self.next, "{key} has a future number");
        }
    }
}

/// What is to be written, and what it means for who asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change<R: Record, T = ()> {
    /// The answer.
    pub answer: T,
    /// Records to be written.
    pub put: Vec<R>,
    /// Records to be removed.
    pub remove: Vec<R::Key>,
    /// The number that is given next, if it is to be written.
    pub next: Option<u64>,
}

impl<R: Record, T> Change<R, T> {
    /// All is as it shall be.
    pub fn none(answer: T) -> Self {
        Self { answer, put: Vec::new(), remove: Vec::new(), next: None }
    }

    /// Some records are written.
    pub fn put(answer: T, put: Vec<R>) -> Self {
        Self { put, ..Self::none(answer) }
    }

    /// Both changes as one. They must be about different records.
    #[must_use]
    pub fn and(mut self, other: Change<R>) -> Self {
        self.put.extend(other.put);
        self.remove.extend(other.remove);
        self.next = self.next.max(other.next);
        self
    }

    /// Whether nothing is to be written.
    pub fn is_empty(&self) -> bool {
        self.put.is_empty() && self.remove.is_empty() && self.next.is_none()
    }
}

#[cfg(test)]
impl<R: Record> Records<R> {
    /// What the set is after a change, as the store would write it.
    pub(crate) fn apply<T>(&mut self, change: Change<R, T>) -> T {
        for record in change.put {
            self.all.insert(record.key(), record);
        }
        for key in change.remove {
            self.all.remove(&key);
        }
        let next = change.next.unwrap_or(self.next);
        assert!(next >= self.next, "no number is given out twice");
        self.next = next;
        self.check_invariants();
        change.answer
    }
}
