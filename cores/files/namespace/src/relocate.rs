//! Emptying chunks that hold mostly bytes of files that are gone, so that their space comes back.
//!
//! A chunk does not know whose bytes it holds. That would cost a row for each file, and is only asked
//! when much is to be gained: then all records are looked through once, for all such chunks.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::FilesError;
use onefold_files_api::content::{Content, Extent};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::ChunkId;

use super::command::Reply;
use super::keys;
use super::pages::pages;
use super::records::{Directory, Entry, RemovedEntry, RemovedRecord, decode, encode};
use super::state::{Applied, Change};
use super::tree::{components, find_directory};
use super::versions::VersionRecord;

/// What the keys of rows start with that have a file, ascending.
const FILE_TAGS: [u8; 3] = [keys::ENTRY_TAG, keys::REMOVED_TAG, keys::VERSION_TAG];

/// Files that refer to some chunks.
#[derive(Debug, Default)]
pub struct Users {
    /// Their rows, and the extents in these chunks.
    pub rows: Vec<(Bytes, Vec<Extent>)>,
    /// The last row that was looked at; `None` when that was all.
    pub next: Option<Bytes>,
}

/// The files after a row that refer to one of the chunks, among the next `limit` rows.
pub(super) fn users(
    view: &dyn View,
    chunks: &BTreeSet<ChunkId>,
    after: Option<Bytes>,
    limit: usize,
) -> Result<Users, TableError> {
    let (mut users, mut looked_at) = (Users::default(), 0);
    for tag in FILE_TAGS {
        let all = KeyRange::prefix(&[tag]);
        let range = match &after {
            Some(after) if after[0] > tag => continue,
            Some(after) if after[0] == tag => all.rest_after(after.clone()),
            _ => all,
        };
        for pair in view.scan(range, Order::Ascending) {
            let (row, value) = pair?;
            let mut extents =
                content(view, &row, &value)?.map_or_else(Vec::new, |found| found.extents);
            extents.retain(|extent| chunks.contains(&extent.chunk));
            if !extents.is_empty() {
                users.rows.push((row.clone(), extents));
            }
            looked_at += 1;
            if looked_at == limit {
                return Ok(Users { next: Some(row), ..users });
            }
        }
    }
    Ok(users)
}

/// The content of a file whose record this is.
fn content(view: &dyn View, row: &[u8], value: &[u8]) -> Result<Option<Content>, TableError> {
    if row[0] == keys::VERSION_TAG {
        let version: VersionRecord = decode("version", value)?;
        return Ok(version.file.map(|file| file.content));
    }
    if row[0] == keys::REMOVED_TAG {
        let removed: RemovedRecord = decode("removed", value)?;
        return Ok(match removed.what {
            RemovedEntry::File(file) => Some(file.content),
            RemovedEntry::Directory(_) => None,
        });
    }
    Ok(match Entry::load(view, value)? {
        Entry::File(file) => Some(file.content),
        Entry::Directory(_) | Entry::Gone => None,
    })
}

/// The row of a file, wherever a snapshot has it.
pub(super) fn row_of(
    view: &dyn View,
    root: &Directory,
    key: &str,
) -> Result<Option<Bytes>, TableError> {
    let (above, name) = components(key);
    let Some(directory) = find_directory(view, root, &above)? else { return Ok(None) };
    for layer in &directory.layers {
        let row = keys::entry(*layer, name.as_bytes());
        if view.get(&row)?.is_some() {
            return Ok(Some(row.into()));
        }
    }
    Ok(None)
}

impl Change<'_> {
    /// Nothing happens to extents that the file does not have any more.
    pub(super) fn relocate(
        &mut self,
        row: Bytes,
        moves: Vec<(Extent, Vec<Extent>)>,
    ) -> Applied<Reply> {
        let size = |extents: &[Extent]| extents.iter().map(|e| u64::from(e.length)).sum::<u64>();
        let is_good = |(from, to): &(Extent, Vec<Extent>)| size(to) == u64::from(from.length);
        let is_file = row.first().is_some_and(|tag| FILE_TAGS.contains(tag));
        if !is_file || !moves.iter().all(is_good) {
            let reason = "the bytes of a file are not moved like this".to_owned();
            return Err(FilesError::Invalid { reason }.into());
        }
        let Some(value) = self.table.get(&row)? else { return Ok(Reply::Done) };
        let Some(before) = content(&self.table, &row, &value)? else { return Ok(Reply::Done) };
        let moves: BTreeMap<_, _> = moves.into_iter().collect();
        let mut after = Content::inline(before.inline.clone());
        for extent in &before.extents {
            // What lies behind each other now becomes one extent.
            for extent in moves.get(extent).map_or(core::slice::from_ref(extent), Vec::as_slice) {
                after.push(*extent);
            }
        }
        if after == before {
            return Ok(Reply::Done);
        }
        if row[0] == keys::ENTRY_TAG
            && let Entry::File(mut file) = Entry::decode_paged(&value)?
            && pages(&file.content).next().is_some()
        {
            self.edit_paged(&mut file.content, &|_| true, |_| Ok(after))?;
            self.table.put(row, Entry::File(file).encode());
            return Ok(Reply::Done);
        }
        self.chunks().reference(&after)?;
        self.chunks().unreference(&before)?;
        if row[0] == keys::VERSION_TAG {
            let mut version: VersionRecord = decode("version", &value)?;
            version.file.iter_mut().for_each(|file| file.content = after.clone());
            self.table.put(row, encode(&version));
        } else if row[0] == keys::REMOVED_TAG {
            let mut removed: RemovedRecord = decode("removed", &value)?;
            if let RemovedEntry::File(file) = &mut removed.what {
                file.content = after;
            }
            self.table.put(row, encode(&removed));
        } else if let Entry::File(mut file) = Entry::decode_paged(&value)? {
            file.content = after;
            self.table.put(row, Entry::File(file).encode());
        }
        Ok(Reply::Done)
    }
}
