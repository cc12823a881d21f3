//! Directories in layers, so that a snapshot of a whole tree costs no more than one of a file.
//!
//! A snapshot lets two directories have the same layers, and gives each a new one on top, where its
//! own changes go from then on. A directory in a shared layer is shared too: whoever changes
//! something below it first puts a directory of its own, over the same layers, into its own layer.
//!
//! What several own is counted, and its rows are removed, a few at a time, when nobody owns it.

use alloc::vec::Vec;
use core::iter::Peekable;

use bytes::Bytes;
use onefold_table_core::{KeyRange, Order, Scan, TableError, View};

use super::command::Reply;
use super::keys;
use super::records::{
    BucketId, Directory, Entry, EntryHead, FileRecord, SharedId, corrupt, decode, encode,
};
use super::state::{Applied, Change};

/// An entry, and in which of its directory's layers it lies.
pub(super) struct Found {
    pub(super) entry: Entry,
    pub(super) is_own: bool,
}

/// The entry of a name, from the uppermost layer that has one. A file may have [indirect extents](super::pages).
pub(super) fn find_entry(
    view: &dyn View,
    directory: &Directory,
    name: &str,
) -> Result<Option<Found>, TableError> {
    for (place, layer) in directory.layers.iter().enumerate() {
        if let Some(value) = view.get(&keys::entry(*layer, name.as_bytes()))? {
            return Ok(match Entry::decode_paged(&value)? {
                Entry::Gone => None,
                entry => Some(Found { entry, is_own: place == 0 }),
            });
        }
    }
    Ok(None)
}

/// The rows of a layer, those included that only hide others.
pub(super) fn rows(view: &dyn View, layer: SharedId) -> Scan<'_> {
    view.scan(KeyRange::prefix(&keys::entry(layer, b"")), Order::Ascending)
}

/// The entries of a directory from a name on, in the order of their names.
pub(super) struct Entries<'a> {
    layers: Vec<Peekable<Scan<'a>>>,
}

impl<'a> Entries<'a> {
    /// Names that are not less than `from`, or only those after it.
    pub(super) fn starting_at(
        view: &'a dyn View,
        directory: &Directory,
        from: &[u8],
        is_after: bool,
    ) -> Self {
        let scan = |layer: &SharedId| {
            let first = Bytes::from(keys::entry(*layer, from));
            let start = match is_after {
                true => core::ops::Bound::Excluded(first),
                false => core::ops::Bound::Included(first),
            };
            let end = KeyRange::prefix(&keys::entry(*layer, b"")).end;
            view.scan(KeyRange { start, end }, Order::Ascending).peekable()
        };
        Self { layers: directory.layers.iter().map(scan).collect() }
    }

    /// The layer whose next name is the least, the uppermost of several; or one that fails.
    fn next_layer(&mut self) -> Option<usize> {
        let mut least: Option<(usize, Bytes)> = None;
        for (place, layer) in self.layers.iter_mut().enumerate() {
            let name = match layer.peek() {
                None => continue,
                Some(Err(_)) => return Some(place),
                Some(Ok((key, _))) => key.slice(keys::ENTRY_NAME_AT..),
            };
            if least.as_ref().is_none_or(|(_, least)| name < *least) {
                least = Some((place, name));
            }
        }
        least.map(|(place, _)| place)
    }
}

impl Entries<'_> {
    /// The next name and its uppermost entry, which may say that the name is gone.
    pub(super) fn next_row(&mut self) -> Option<Result<(Bytes, Bytes), TableError>> {
        let place = self.next_layer()?;
        let (key, value) = match self.layers[place].next()? {
            Ok(pair) => pair,
            Err(error) => return Some(Err(error)),
        };
        let name = key.slice(keys::ENTRY_NAME_AT..);
        for layer in &mut self.layers[place + 1..] {
            let is_hidden = |pair: &Result<(Bytes, Bytes), TableError>| {
                pair.as_ref().is_ok_and(|(key, _)| key[keys::ENTRY_NAME_AT..] == name[..])
            };
            layer.next_if(is_hidden);
        }
        Some(Ok((name, value)))
    }
}

impl Iterator for Entries<'_> {
    /// A name and its entry, which is never [`Entry::Gone`].
    type Item = Result<(Bytes, Bytes), TableError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.next_row()? {
                Ok((_, value)) if EntryHead::is_gone(&value) => {}
                row => return Some(row),
            }
        }
    }
}

impl Change<'_> {
    fn owners(&self, layer: SharedId) -> Applied<u64> {
        let value = self.table.get(&keys::owners(layer))?;
        Ok(value.map_or(Ok(1), |bytes| decode("owners", &bytes))?)
    }

    fn set_owners(&mut self, layer: SharedId, owners: u64) {
        match owners {
            1 => self.table.delete(keys::owners(layer)),
            owners => self.table.put(keys::owners(layer), encode(&owners)),
        }
    }

    /// One more owns it.
    fn share(&mut self, layer: SharedId) -> Applied<()> {
        if layer.has_rows() {
            let owners = self.owners(layer)?;
            self.set_owners(layer, owners + 1);
        }
        Ok(())
    }

    /// One of its owners is gone.
    pub(super) fn release(&mut self, layer: SharedId) -> Applied<()> {
        match self.owners(layer)? {
            _ if !layer.has_rows() => {}
            1 => self.table.put(keys::ownerless(layer), Vec::new()),
            owners => self.set_owners(layer, owners - 1),
        }
        Ok(())
    }

    /// Whether it has one owner.
    pub(super) fn is_exclusive(&self, layer: SharedId) -> Applied<bool> {
        Ok(layer.has_rows() && self.owners(layer)? == 1)
    }

    /// A second directory with the same entries, which can be changed.
    pub(super) fn derive(&mut self, directory: &Directory) -> Applied<Directory> {
        // Without changes of its own the uppermost layer adds nothing.
        let is_bare = directory.layers.len() > 1
            && rows(&self.table, directory.own()).next().transpose()?.is_none();
        let below = &directory.layers[usize::from(is_bare)..];
        for layer in below {
            self.share(*layer)?;
        }
        let layers = [&[SharedId(self.next_id())], below].concat();
        Ok(Directory { layers, totals: directory.totals })
    }

    /// A directory that is nowhere entered any more is given up with all that only it has.
    pub(super) fn give_up_directory(&mut self, directory: &Directory) -> Applied<()> {
        for layer in &directory.layers {
            self.release(*layer)?;
        }
        Ok(())
    }

    /// A second record of the file is about to exist: it refers to the same bytes.
    pub(super) fn share_file(&mut self, file: &FileRecord) -> Applied<()> {
        self.chunks().reference(&file.content)?;
        for run in &file.records {
            self.share(run.id)?;
        }
        Ok(())
    }

    /// A record of the file is gone.
    pub(super) fn give_up_file(&mut self, file: &FileRecord) -> Applied<()> {
        self.chunks().unreference(&file.content)?;
        for run in &file.records {
            self.release(run.id)?;
        }
        Ok(())
    }

    /// Gives up a directory in which nothing is left.
    pub(super) fn give_up_empty(&mut self, directory: &Directory) -> Applied<()> {
        // All that a single layer can have left are names that are gone, and those are swept anyway,
        // see `merge`: nobody needs to look for them each time that a folder becomes empty.
        if directory.layers.len() > 1 { self.give_up_directory(directory) } else { Ok(()) }
    }

    /// Removes rows that nobody owns, until it has done about `limit` things.
    pub(super) fn reclaim(&mut self, limit: u32) -> Applied<Reply> {
        let mut left = (limit as usize).min(super::COMMAND_CHUNKS_MAX);
        while left > 0 {
            let ownerless = KeyRange::prefix(&keys::all_ownerless());
            let next = self.table.scan(ownerless, Order::Ascending).next().transpose()?;
            let Some((key, after)) = next else { return Ok(Reply::Progress { more: false }) };
            let layer = keys::trailing_number(&key);
            let layer = SharedId(layer.ok_or_else(|| corrupt("ownerless", "short key"))?);
            left = left.saturating_sub(1 + self.reclaim_rows(layer, &after, left)?);
        }
        Ok(Reply::Progress { more: true })
    }

    /// Deletes rows of one ownerless layer, run, journal or bucket, up to `limit`; returns the work that it did.
    /// It goes on `after` the last row of the step before, since a scan from the start would pass all their tombstones.
    fn reclaim_rows(&mut self, layer: SharedId, after: &Bytes, limit: usize) -> Applied<usize> {
        let prefixes = [keys::entry(layer, b""), keys::run(layer), keys::journal(layer)];
        let of_bucket = keys::of_mounts(BucketId(layer.0));
        let rows = prefixes.iter().chain(&of_bucket).flat_map(|prefix| {
            let mut range = KeyRange::prefix(prefix);
            if after.starts_with(prefix) {
                range = range.rest_after(after.clone());
            }
            self.table.scan(range, Order::Ascending)
        });
        let rows: Vec<_> = rows.take(limit).collect::<Result<_, _>>()?;
        let mut is_done = rows.len() < limit;
        let mut done = 0;
        let mut last = after.clone();
        for (key, value) in rows {
            if done >= limit {
                is_done = false;
                break;
            }
            done += 1;
            if key[0] == keys::ENTRY_TAG {
                match Entry::decode_paged(&value)? {
                    Entry::Directory(directory) => self.give_up_directory(&directory)?,
                    Entry::File(mut file) => {
                        self.take_pages(&mut file.content)?;
                        done += file.weight();
                        self.give_up_file(&file)?;
                    }
                    Entry::Gone => {}
                }
            }
            self.table.delete(key.clone());
            last = key;
        }
        if is_done {
            self.table.delete(keys::ownerless(layer));
        } else if self.is_at_level_4() {
            self.table.put(keys::ownerless(layer), last);
        }
        Ok(done)
    }
}
