//! From an inode number to its names, for files that were renamed or linked and the directories above them.
//!
//! A hint names a directory by its number, so a rename changes one hint however much is below. Hints are checked
//! against the tree whenever they are used, and those that fail are swept. They are not exported: loading a file makes
//! them again.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::mount::Ino;
use onefold_table_core::{KeyRange, Order, View};

use super::Inodes;
use super::nodes::{Node, Tree};
use crate::keys;
use crate::records::{BucketId, corrupt, encode};
use crate::state::Applied;

/// Hints that are checked with each renewal of a lease.
const SWEPT_MAX: usize = 64;

/// More directories above each other than a key has room for. Stale hints may form a circle.
const DEPTH_MAX: usize = super::names::KEY_BYTES_MAX;

fn parse(row: &[u8]) -> Applied<(Ino, Ino, String)> {
    let (ino, parent, name) =
        keys::parse_hint(row).ok_or_else(|| corrupt("hint", "malformed key"))?;
    Ok((ino, parent, name.to_owned()))
}

impl Tree<'_> {
    fn hints(&self, ino: Ino) -> impl Iterator<Item = Applied<Bytes>> {
        let range = KeyRange::prefix(&keys::hints_of(self.bucket.id, ino));
        self.view.scan(range, Order::Ascending).map(|pair| Ok(pair?.0))
    }

    /// A directory has at most one hint.
    fn hinted_directory(&self, ino: Ino) -> Applied<Option<Node>> {
        let (mut names, mut above) = (Vec::new(), ino);
        while above != Ino::ROOT && names.len() < DEPTH_MAX {
            let Some(row) = self.hints(above).next() else { return Ok(None) };
            let (_, parent, name) = parse(&row?)?;
            names.push(name);
            above = parent;
        }
        self.matching(&names.into_iter().rev().collect::<String>(), ino)
    }

    fn follow(&self, row: &[u8], known: &mut BTreeMap<Ino, Option<Node>>) -> Applied<Option<Node>> {
        let (ino, parent, name) = parse(row)?;
        let directory = known.remove(&parent).map_or_else(|| self.hinted_directory(parent), Ok)?;
        let Some(directory) = known.entry(parent).or_insert(directory) else { return Ok(None) };
        Ok(self.child(directory, &name)?.filter(|it| it.ino == ino))
    }

    /// An inode under all names to which hints lead.
    pub(super) fn hinted(&self, ino: Ino) -> Applied<Vec<Node>> {
        let (mut found, mut known) = (vec![], BTreeMap::new());
        for row in self.hints(ino) {
            found.extend(self.follow(&row?, &mut known)?);
        }
        Ok(found)
    }
}

impl Inodes<'_, '_> {
    /// Whether anything in a bucket may have a number from another place.
    pub(super) fn has_hints(&self, bucket: &str) -> Applied<bool> {
        self.has_hints_in(self.change.bucket(bucket)?.id)
    }

    pub(super) fn has_hints_in(&self, bucket: BucketId) -> Applied<bool> {
        let all = KeyRange::prefix(&keys::hints(bucket));
        Ok(self.change.table.scan(all, Order::Ascending).next().transpose()?.is_some())
    }

    /// Lets hints lead to what is at a key.
    pub(super) fn add_hints(&mut self, bucket: &str, key: &str) -> Applied<()> {
        let id = self.change.bucket(bucket)?.id;
        for node in self.tree(bucket)?.path(key)?.iter().skip(1) {
            let row = keys::hint(id, node.ino, node.parent, node.name());
            if self.change.table.get(&row)?.is_some() {
                continue;
            }
            if node.directory.is_some() {
                let former: Vec<_> = self.tree(bucket)?.hints(node.ino).collect::<Applied<_>>()?;
                former.into_iter().for_each(|row| self.change.table.delete(row));
            }
            self.change.table.put(row, Vec::new());
            if let Some((place, next)) = node.header.vacated
                && self.tree(bucket)?.generation(place)? < next
            {
                self.change.table.put(keys::generation(id, place), encode(&next));
            }
        }
        Ok(())
    }

    pub(super) fn drop_hint(&mut self, bucket: &str, node: &Node) -> Applied<()> {
        let row = keys::hint(self.change.bucket(bucket)?.id, node.ino, node.parent, node.name());
        if self.change.table.get(&row)?.is_some() {
            self.change.table.delete(row);
        }
        Ok(())
    }

    /// Removes those that lead nowhere among a few hints, which the time picks.
    pub(super) fn sweep_hints(&mut self, bucket: &str) -> Applied<()> {
        let tree = self.tree(bucket)?;
        let first = keys::hints_of(tree.bucket.id, Ino(super::nodes::hash(self.change.time.0, "")));
        let range = KeyRange::prefix(&keys::hints(tree.bucket.id)).rest_after(first);
        let (mut stale, mut known) = (Vec::new(), BTreeMap::new());
        for pair in self.change.table.scan(range, Order::Ascending).take(SWEPT_MAX) {
            let (row, _) = pair?;
            if tree.follow(&row, &mut known)?.is_none() {
                stale.push(row);
            }
        }
        stale.into_iter().for_each(|row| self.change.table.delete(row));
        Ok(())
    }
}
