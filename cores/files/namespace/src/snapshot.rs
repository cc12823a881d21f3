//! Snapshots: a second directory with the same content, whatever its size, that goes its own way
//! from then on (GFS section 3.4).

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::{FilePath, FilesError, Totals, Versioning, validate_key};
use onefold_table_core::{KeyRange, Order, View};
use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::files::{invalid, precondition_failed};
use super::keys;
use super::layers::Entries;
use super::records::{Directory, Entry, SharedId, corrupt, decode, encode};
use super::state::{Applied, Change};
use super::tree::{components, find_directory, find_own_directory, get_bucket, no_such_key};

/// A directory with more layers than this has them merged in the background: each is looked through
/// by whoever reads it.
const LAYERS_MERGED: usize = if cfg!(test) { 2 } else { 8 };

/// Most layers of a directory, which only snapshots much faster than merging reach.
const LAYERS_MAX: usize = 128;

/// A directory whose layers are to become one. Its key has the directory's own layer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Merge {
    bucket: String,
    key: String,
    /// All names up to this one are in the directory's own layer.
    after: Option<String>,
    /// They all are, and what hid those of other layers is being removed.
    is_sweeping: bool,
}

impl Change<'_> {
    /// Makes `to` a folder, or the content of an empty bucket, that has what `from` has now.
    pub(super) fn snapshot(&mut self, from: &FilePath, to: &FilePath) -> Applied<Reply> {
        let (source, target) = (self.bucket(from.bucket())?, self.bucket(to.bucket())?);
        if !from.is_directory() || !to.is_directory() {
            return Err(invalid("a snapshot of a folder is a folder; copy single files").into());
        }
        if !to.is_bucket() {
            validate_key(to.key())?;
        }
        if [&source, &target].iter().any(|bucket| bucket.versioning != Versioning::Never) {
            let reason = "there are no snapshots in a bucket with versions, which has its own past";
            return Err(invalid(reason).into());
        }
        let (names, _) = components(from.key());
        let found = find_directory(&self.table, &source.tree, &names)?;
        if found.is_none_or(|directory| directory.totals.files == 0) {
            return Err(no_such_key(from.bucket(), from.key()).into());
        }
        let (to_names, _) = components(to.key());
        let is_taken = find_directory(&self.table, &target.tree, &to_names)?;
        if is_taken.is_some_and(|directory| directory.totals.files > 0) {
            return Err(precondition_failed(to.bucket(), to.key(), "the folder exists").into());
        }

        let mut way = self.open_path(from.bucket(), &names)?;
        let copy = self.fork(way.directory())?;
        self.close_path(way, Totals::default(), Totals::default())?;
        let totals = copy.totals;
        self.enter_directory(to.bucket(), to.key(), copy)?;
        self.posix().renumber_at(to.bucket(), to.key())?;
        Ok(Reply::Totals(totals))
    }

    /// A second directory over the same layers.
    fn fork(&mut self, directory: &mut Directory) -> Applied<Directory> {
        if directory.layers.len() >= LAYERS_MAX {
            let reason = "the folder had many snapshots just now; try again in a minute";
            return Err(FilesError::Overloaded { reason: reason.to_owned() }.into());
        }
        let copy = self.derive(directory)?;
        // Without changes since the last snapshot its own layer is not shared and can stay.
        if copy.layers.get(1) == Some(&directory.own()) {
            directory.layers.insert(0, SharedId(self.next_id()));
        }
        Ok(copy)
    }

    /// Notes a directory that is entered under a key, if it has so many layers that they should be
    /// merged.
    pub(super) fn merge_later(
        &mut self,
        directory: &Directory,
        bucket: &str,
        key: &str,
    ) -> Applied<()> {
        if directory.layers.len() <= LAYERS_MERGED {
            return Ok(());
        }
        let row = keys::merge(directory.own());
        let (bucket, key) = (bucket.to_owned(), key.to_owned());
        let merge = match self.table.get(&row)? {
            // It was moved, and what is done is done.
            Some(value) => Merge { bucket, key, ..decode("merge", &value)? },
            None => Merge { bucket, key, after: None, is_sweeping: false },
        };
        self.table.put(row, encode(&merge));
        Ok(())
    }

    /// Goes on making one layer of a directory's many, until it has done about `limit` things.
    pub(super) fn merge(&mut self, limit: u32) -> Applied<Reply> {
        let merges = KeyRange::prefix(&keys::merges());
        let next = self.table.scan(merges, Order::Ascending).next().transpose()?;
        let Some((row, value)) = next else { return Ok(Reply::Progress { more: false }) };
        let layer = keys::trailing_number(&row).ok_or_else(|| corrupt("merge", "short key"))?;
        let merge: Merge = decode("merge", &value)?;
        let done = Reply::Progress { more: true };
        let limit = (limit as usize).min(super::COMMAND_CHUNKS_MAX);
        if merge.is_sweeping {
            // There is nothing below this layer, whatever has become of its directory.
            let layer = Directory::new(SharedId(layer));
            match self.merge_entries(&layer, &merge, limit)? {
                Some(after) => self.table.put(row, encode(&Merge { after: Some(after), ..merge })),
                None => self.table.delete(row),
            }
            return Ok(done);
        }
        let (names, _) = components(&merge.key);
        let tree = get_bucket(&self.table, &merge.bucket)?.map(|record| record.tree);
        let found = tree.map(|tree| find_own_directory(&self.table, &tree, &names)).transpose()?;
        // It may be gone or have a newer layer, which is noted by itself.
        let Some(directory) = found.flatten().filter(|found| found.own() == SharedId(layer)) else {
            self.table.delete(row);
            return Ok(done);
        };
        if let Some(after) = self.merge_entries(&directory, &merge, limit)? {
            self.table.put(row, encode(&Merge { after: Some(after), ..merge }));
            return Ok(done);
        }
        let mut way = self.open_path(&merge.bucket, &names)?;
        let merged = way.directory().layers.split_off(1);
        let below = Directory { layers: merged, totals: Totals::default() };
        self.give_up_directory(&below)?;
        self.close_path(way, Totals::default(), Totals::default())?;
        self.table.put(row, encode(&Merge { after: None, is_sweeping: true, ..merge }));
        Ok(done)
    }

    /// Puts more of a directory's entries into its own layer, or removes what hides none any more; says
    /// after which name to go on.
    fn merge_entries(
        &mut self,
        directory: &Directory,
        merge: &Merge,
        limit: usize,
    ) -> Applied<Option<String>> {
        let (from, is_after) = (merge.after.as_deref().unwrap_or_default(), merge.after.is_some());
        let mut entries = Entries::starting_at(&self.table, directory, from.as_bytes(), is_after);
        let rows: Vec<_> =
            core::iter::from_fn(|| entries.next_row()).take(limit).collect::<Result<_, _>>()?;
        drop(entries);
        let (mut done, is_last) = (0, rows.len() < limit);
        for (name, value) in rows {
            let key = keys::entry(directory.own(), &name);
            let is_own = self.table.get(&key)?.is_some();
            done += 1;
            match Entry::load(&self.table, &value)? {
                Entry::Gone if merge.is_sweeping => self.table.delete(key),
                Entry::Directory(shared) if !is_own => {
                    let own = self.derive(&shared)?;
                    self.table.put(key, Entry::Directory(own).encode());
                }
                Entry::File(shared) if !is_own => {
                    done += shared.weight();
                    self.share_file(&shared)?;
                    self.table.put(key, Entry::File(shared).encode());
                }
                Entry::Directory(_) | Entry::File(_) | Entry::Gone => {}
            }
            if done >= limit {
                let name = core::str::from_utf8(&name).map_err(|error| corrupt("name", error))?;
                return Ok(Some(name.to_owned()));
            }
        }
        assert!(is_last, "as many rows as may be are as much as may be done");
        Ok(None)
    }
}
