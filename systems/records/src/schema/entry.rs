//! What the schema is made of.

use std::marker::PhantomData;

use crate::encoding::Encoding;
use crate::table::{Record, Table};

/// What backups and standbys do with a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It belongs to the cluster's nodes, and no image has it.
    Stays,
    /// It belongs to users, and images have it.
    Carried,
    /// It is carried, and nodes act on it. A cluster that is closed holds it back, so that nothing runs.
    Live,
}

/// A [`Key`] or a [`Prefix`], with its fate.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The key, or what the keys begin with.
    pub key: &'static str,
    /// Which of the two it is.
    pub is_prefix: bool,
    /// What images do with its records.
    pub fate: Fate,
}

impl Entry {
    pub(super) fn covers(&self, key: &[u8]) -> bool {
        let own = self.key.as_bytes();
        if self.is_prefix { key.starts_with(own) } else { key == own }
    }

    pub(super) fn lies_in(&self, other: &Self) -> bool {
        self.key != other.key && other.covers(self.key.as_bytes())
    }
}

/// A single record in the encoding `E`.
#[derive(Clone, Copy, Debug)]
pub struct Key<E> {
    /// Its key.
    pub key: &'static str,
    encoding: PhantomData<E>,
}

impl<E> Key<E> {
    pub(super) const fn new(key: &'static str) -> Self {
        Self { key, encoding: PhantomData }
    }

    pub(super) const fn entry(self, fate: Fate) -> Entry {
        Entry { key: self.key, is_prefix: false, fate }
    }

    /// The record, with the type of its value.
    pub const fn of<V>(self) -> Record<V>
    where
        E: Encoding<V>,
    {
        Record::new::<E>(self.key)
    }
}

/// Records in the encoding `E` whose keys begin alike.
#[derive(Clone, Copy, Debug)]
pub struct Prefix<E> {
    /// What their keys begin with.
    pub prefix: &'static str,
    encoding: PhantomData<E>,
}

impl<E> Prefix<E> {
    pub(super) const fn new(prefix: &'static str) -> Self {
        Self { prefix, encoding: PhantomData }
    }

    pub(super) const fn entry(self, fate: Fate) -> Entry {
        Entry { key: self.prefix, is_prefix: true, fate }
    }

    /// The records, with the type of their values.
    pub const fn of<V>(self) -> Table<V>
    where
        E: Encoding<V>,
    {
        Table::new::<E>(self.prefix)
    }
}
