//! Adds and removes the keys of a leaf in its stored form.
//!
//! Most leaves that a batch touches get one key among a hundred. Decoding and encoding the others would cost several
//! times as much as the cipher.

use std::cmp::Ordering;

use bytes::Bytes;

use super::page::{ENTRY_BYTES, PAGE_BYTES, Page, Stored, shared_bytes};

/// What a stored entry of a leaf takes beside its key, at least: two lengths, and the tag of its child.
const STORED_ENTRY_BYTES: usize = 3;

/// A key that a leaf is to have, or not to have.
pub(super) struct Change {
    pub(super) key: Bytes,
    pub(super) is_present: bool,
}

/// A page without pages below it. Methods return `None` if it does not decode.
#[derive(Default)]
pub(super) struct Leaf {
    count: usize,
    entries: Vec<u8>,
}

/// Where a key is, or belongs.
#[derive(Clone, Copy, Default)]
struct Place {
    offset: usize,
    /// How many bytes the key shares with the entry before that offset.
    shared: usize,
}

struct Entry<'a> {
    /// How many bytes its key shares with the one before. No shorter number is ever stored.
    shared: usize,
    rest: &'a [u8],
    /// The offset of the next entry.
    end: usize,
}

impl Leaf {
    /// The leaf in a stored page, unless that has pages below it.
    pub(super) fn of(stored: &[u8]) -> Option<Self> {
        let (count, entries) = postcard::take_from_bytes(stored).ok()?;
        let leaf = Self { count, entries: entries.to_vec() };
        leaf.entry_at(0).is_some().then_some(leaf)
    }

    /// Whether it has keys, and is certainly too small to be split.
    pub(super) fn is_one_page(&self) -> bool {
        let bytes = self.entries.len() + self.count * (ENTRY_BYTES - STORED_ENTRY_BYTES);
        self.count > 0 && bytes <= PAGE_BYTES
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut stored = append(Vec::with_capacity(self.entries.len() + 2), &self.count);
        stored.extend_from_slice(&self.entries);
        stored
    }

    pub(super) fn to_page(&self) -> Option<Page> {
        Page::decode(&self.encode())
    }

    /// Carries out changes with ascending keys, and says whether any has made a difference.
    pub(super) fn apply(&mut self, changes: &[Change]) -> Option<bool> {
        let mut place = Place::default();
        let mut key_before: &[u8] = &[];
        let mut is_changed = false;
        for Change { key, is_present } in changes {
            place.shared = place.shared.min(shared_bytes(key_before, key));
            key_before = key;
            if self.seek(&mut place, key)? == *is_present {
                continue;
            }
            if *is_present {
                self.insert(place, key);
            } else {
                self.remove(place)?;
            }
            is_changed = true;
        }
        Some(is_changed)
    }

    fn entry_at(&self, offset: usize) -> Option<Entry<'_>> {
        let ((shared, rest, child), behind): (Stored<'_>, _) =
            postcard::take_from_bytes(&self.entries[offset..]).ok()?;
        child.is_none().then_some(Entry { shared, rest, end: self.entries.len() - behind.len() })
    }

    /// Moves on to the first entry that is not before the key, and says whether that is the key.
    fn seek(&self, place: &mut Place, key: &[u8]) -> Option<bool> {
        while place.offset < self.entries.len() {
            let entry = self.entry_at(place.offset)?;
            // An entry that leaves its predecessor earlier than the key does is greater, and a later one is smaller.
            if entry.shared < place.shared {
                break;
            }
            if entry.shared == place.shared {
                let rest = &key[place.shared..];
                match entry.rest.cmp(rest) {
                    Ordering::Less => place.shared += shared_bytes(entry.rest, rest),
                    Ordering::Equal => return Some(true),
                    Ordering::Greater => break,
                }
            }
            place.offset = entry.end;
        }
        Some(false)
    }

    fn insert(&mut self, place: Place, key: &[u8]) {
        let rest = &key[place.shared..];
        let mut written = append_entry(Vec::new(), place.shared, rest);
        let mut end = place.offset;
        if let Some(next) = self.entry_at(place.offset).filter(|next| next.shared == place.shared) {
            let more = shared_bytes(rest, next.rest);
            written = append_entry(written, next.shared + more, &next.rest[more..]);
            end = next.end;
        }
        self.entries.splice(place.offset..end, written);
        self.count += 1;
    }

    fn remove(&mut self, place: Place) -> Option<()> {
        let removed = self.entry_at(place.offset)?;
        let mut written = Vec::new();
        let mut end = removed.end;
        if let Some(next) = self.entry_at(removed.end).filter(|next| next.shared > removed.shared) {
            let inherited = removed.rest.get(..next.shared - removed.shared)?;
            written = append_entry(written, removed.shared, &[inherited, next.rest].concat());
            end = next.end;
        }
        self.entries.splice(place.offset..end, written);
        self.count = self.count.checked_sub(1)?;
        Some(())
    }
}

fn append_entry(to: Vec<u8>, shared: usize, rest: &[u8]) -> Vec<u8> {
    let entry: Stored<'_> = (shared, rest, None);
    append(to, &entry)
}

fn append(to: Vec<u8>, value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_extend(value, to).expect("plain data always serializes")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;
    use crate::sealed::page;

    proptest! {
        #[test]
        fn it_has_the_bytes_of_a_page_that_is_encoded_anew(
            batches in vec(btree_map(vec(0..3_u8, 0..5), any::<bool>(), 0..30), 1..6),
        ) {
            let mut leaf = Leaf::default();
            let mut model = BTreeSet::new();
            for batch in batches {
                let before = model.clone();
                let mut changes = Vec::new();
                for (key, is_present) in batch {
                    if is_present {
                        model.insert(key.clone());
                    } else {
                        model.remove(&key);
                    }
                    changes.push(Change { key: key.into(), is_present });
                }
                prop_assert_eq!(leaf.apply(&changes), Some(model != before));
                let entry = |key: &Vec<u8>| page::Entry { key: key.clone().into(), child: None };
                prop_assert_eq!(leaf.encode(), Page(model.iter().map(entry).collect()).encode());
            }
        }
    }
}
