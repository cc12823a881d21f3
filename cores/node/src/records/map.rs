//! The records of a set, by key and by number.

use alloc::collections::BTreeMap;
use core::borrow::Borrow;
use core::fmt;
use core::ops::Deref;

use rpds::RedBlackTreeMapSync;
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Record;

/// A persistent map: a clone takes constant time, and shares all that is not changed afterwards. It is
/// serialized as a [`BTreeMap`] is.
#[derive(Clone, PartialEq, Eq)]
pub struct RecordMap<R: Record> {
    by_key: RedBlackTreeMapSync<R::Key, R>,
    by_number: RedBlackTreeMapSync<u64, R::Key>,
}

impl<R: Record> RecordMap<R> {
    /// How many records there are.
    pub fn len(&self) -> usize {
        self.by_key.size()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// The record that has this [number](Record::number).
    pub fn numbered(&self, number: u64) -> Option<&R> {
        self.by_key.get(self.by_number.get(&number)?)
    }

    /// A record to be changed. Its key and its number must stay.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut R>
    where
        R::Key: Borrow<Q>,
    {
        self.by_key.get_mut(key)
    }

    /// Adds a record, or replaces the one with that key.
    pub fn insert(&mut self, key: R::Key, record: R) {
        if self.by_key.get(&key).and_then(R::number) != record.number() {
            self.remove(&key);
            if let Some(number) = record.number() {
                self.by_number.insert_mut(number, key.clone());
            }
        }
        self.by_key.insert_mut(key, record);
    }

    /// Removes a record, if it is there.
    pub fn remove(&mut self, key: &R::Key) {
        if let Some(number) = self.by_key.get(key).and_then(R::number) {
            self.by_number.remove_mut(&number);
        }
        self.by_key.remove_mut(key);
    }
}

impl<R: Record> Deref for RecordMap<R> {
    type Target = RedBlackTreeMapSync<R::Key, R>;

    fn deref(&self) -> &Self::Target {
        &self.by_key
    }
}

impl<R: Record> Default for RecordMap<R> {
    fn default() -> Self {
        Self { by_key: RedBlackTreeMapSync::new_sync(), by_number: RedBlackTreeMapSync::new_sync() }
    }
}

impl<R: Record> fmt::Debug for RecordMap<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(&self.by_key).finish()
    }
}

impl<R: Record> FromIterator<(R::Key, R)> for RecordMap<R> {
    fn from_iter<I: IntoIterator<Item = (R::Key, R)>>(records: I) -> Self {
        let mut map = Self::default();
        records.into_iter().for_each(|(key, record)| map.insert(key, record));
        map
    }
}

impl<R: Record> Serialize for RecordMap<R> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len()))?;
        self.iter().try_for_each(|(key, record)| map.serialize_entry(key, record))?;
        map.end()
    }
}

impl<'de, R: Record> Deserialize<'de> for RecordMap<R> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(BTreeMap::<R::Key, R>::deserialize(deserializer)?.into_iter().collect())
    }
}
