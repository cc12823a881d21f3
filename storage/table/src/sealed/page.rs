//! A page of the tree of keys.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Each new key writes its page anew; and from 1 KiB on the table below would keep a page apart.
pub(super) const PAGE_BYTES: usize = 900;
/// What an entry takes beside its key, about.
pub(super) const ENTRY_BYTES: usize = 6;
/// A page is not split into smaller ones than this, however long its keys.
const ENTRIES_MIN: usize = 2;

pub(super) const ROOT: PageId = PageId(0);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PageId(pub(super) u64);

impl PageId {
    /// Its key in the table below.
    pub(super) fn name(self) -> Vec<u8> {
        [b"p", &self.0.to_be_bytes()[..]].concat()
    }
}

/// A key of the table; or a page below, with the keys from this one to the next entry's. The first page
/// below also has all before.
pub(super) struct Entry {
    pub(super) key: Bytes,
    pub(super) child: Option<PageId>,
}

/// Entries by ascending key, all with or all without a child.
#[derive(Default)]
pub(super) struct Page(pub(super) Vec<Entry>);

/// An entry as it is stored: how much its key shares with the one before, and the rest.
pub(super) type Stored<'a> = (usize, &'a [u8], Option<PageId>);

/// The length of the beginning that two keys have in common.
pub(super) fn shared_bytes(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(a, b)| a == b).count()
}

impl Page {
    /// The last entry that is not behind the key, or the first.
    pub(super) fn place_of(&self, key: &[u8]) -> usize {
        self.0.partition_point(|entry| entry.key <= key).saturating_sub(1)
    }

    fn stored(&self) -> impl Iterator<Item = Stored<'_>> {
        self.0.iter().scan(&[][..], |before, Entry { key, child }| {
            let shared = shared_bytes(std::mem::replace(before, key), key);
            Some((shared, &key[shared..], *child))
        })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let stored: Vec<_> = self.stored().collect();
        postcard::to_extend(&stored, Vec::with_capacity(PAGE_BYTES))
            .expect("plain data always serializes")
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let stored: Vec<Stored<'_>> = postcard::from_bytes(bytes).ok()?;
        let (mut keys, mut before) = (Vec::with_capacity(4 * bytes.len()), 0);
        for (shared, rest, _) in &stored {
            let start = keys.len();
            if *shared > start - before {
                return None;
            }
            keys.extend_from_within(before..before + shared);
            keys.extend_from_slice(rest);
            before = start;
        }
        let mut keys = Bytes::from(keys);
        let entry = |(shared, rest, child): Stored<'_>| Entry {
            key: keys.split_to(shared + rest.len()),
            child,
        };
        Some(Self(stored.into_iter().map(entry).collect()))
    }

    /// Halves it until each piece is small enough. Nothing is left of an empty one.
    pub(super) fn split(mut self) -> Vec<Self> {
        let bytes: usize = self.stored().map(|(_, rest, _)| ENTRY_BYTES + rest.len()).sum();
        if bytes <= PAGE_BYTES || self.0.len() < 2 * ENTRIES_MIN {
            return (bytes > 0).then_some(self).into_iter().collect();
        }
        let upper = Self(self.0.split_off(self.0.len() / 2));
        [self, upper].into_iter().flat_map(Self::split).collect()
    }
}
