//! What is durable and what is pending at one moment, and what a power loss makes of that.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rand::RngExt;
use rand::rngs::SmallRng;

use crate::scan::Content;

/// What a disk writes as a whole or not at all.
const SECTOR_BYTES: usize = 512;

/// A file or folder, whatever its name.
pub(crate) type NodeId = usize;
pub(crate) const ROOT: NodeId = 0;

/// A folder, and a name in it.
pub(crate) type Name = (NodeId, OsString);

/// A creation, a removal or, with both parts, a rename.
#[derive(Clone)]
pub(crate) struct NameChange {
    removed: Option<Name>,
    added: Option<(Name, NodeId)>,
    /// The folders that have to be synced before it is durable.
    unsynced: BTreeSet<NodeId>,
}

impl NameChange {
    pub(crate) fn new(removed: Option<Name>, added: Option<(Name, NodeId)>) -> Self {
        let names = removed.iter().chain(added.iter().map(|(name, _)| name));
        Self { unsynced: names.map(|(folder, _)| *folder).collect(), removed, added }
    }

    fn apply(&self, names: &mut BTreeMap<Name, NodeId>) {
        if let Some(name) = &self.removed {
            names.remove(name);
        }
        names.extend(self.added.clone());
    }
}

/// What becomes of the pending bytes of files.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Data {
    Dropped,
    Kept,
    Torn,
}

/// The files of a state by their paths; `None` is a folder.
pub(crate) type Tree = BTreeMap<PathBuf, Option<Arc<Content>>>;

#[derive(Clone, Default)]
pub(crate) struct Disk {
    /// The names before all of `changes`.
    names: BTreeMap<Name, NodeId>,
    /// In their order, from the first that is pending.
    changes: Vec<NameChange>,
    /// The durable content of each file, then the pending ones.
    files: BTreeMap<NodeId, Vec<Arc<Content>>>,
}

impl Disk {
    pub(crate) fn write(&mut self, file: NodeId, content: &Content) {
        let empty = || vec![Arc::new(Content::new(Vec::new(), 0))];
        let versions = self.files.entry(file).or_insert_with(empty);
        if versions.last().is_none_or(|last| **last != *content) {
            versions.push(Arc::new(content.clone()));
        }
    }

    pub(crate) fn change_names(&mut self, change: NameChange) {
        self.changes.push(change);
    }

    pub(crate) fn sync(&mut self, node: NodeId) {
        if let Some(versions) = self.files.get_mut(&node) {
            versions.drain(..versions.len() - 1);
        }
        for change in &mut self.changes {
            change.unsynced.remove(&node);
        }
        let durable = self.changes.iter().take_while(|change| change.unsynced.is_empty()).count();
        self.changes.drain(..durable).for_each(|change| change.apply(&mut self.names));
    }

    /// How many changes of names are pending.
    pub(crate) fn pending_names(&self) -> usize {
        self.changes.iter().filter(|change| !change.unsynced.is_empty()).count()
    }

    /// What a power loss leaves that keeps the pending changes of names for which `kept` is true.
    pub(crate) fn crash(&self, kept: &[bool], data: Data, random: &mut SmallRng) -> Tree {
        let (mut names, mut kept) = (self.names.clone(), kept.iter());
        for change in &self.changes {
            if change.unsynced.is_empty() || kept.next() == Some(&true) {
                change.apply(&mut names);
            }
        }
        let (mut tree, mut folders) = (Tree::new(), vec![(ROOT, Path::new("").to_owned())]);
        while let Some((folder, path)) = folders.pop() {
            for ((_, name), node) in names.iter().filter(|((parent, _), _)| *parent == folder) {
                let content = self.files.get(node).map(|versions| match (data, &versions[..]) {
                    (Data::Torn, [_, _, ..]) => Arc::new(tear(versions, random)),
                    (Data::Kept, [.., last]) => last.clone(),
                    _ => versions[0].clone(),
                });
                if content.is_none() {
                    folders.push((*node, path.join(name)));
                }
                tree.insert(path.join(name), content);
            }
        }
        tree
    }
}

/// A mixture of the versions of a file, in pieces of one sector up to one page.
fn tear(versions: &[Arc<Content>], random: &mut SmallRng) -> Content {
    let piece_bytes = SECTOR_BYTES << random.random_range(0..4);
    let pick = |random: &mut SmallRng| &versions[random.random_range(0..versions.len())];
    let mut length = pick(random).length;
    if random.random() && length > versions[0].length {
        let shorter = random.random_range(0..length) / SECTOR_BYTES * SECTOR_BYTES;
        length = shorter.max(versions[0].length);
    }
    let used = versions.iter().map(|version| version.bytes.len()).max().unwrap_or(0);
    let mut bytes = vec![0; used.min(length)];
    for (number, piece) in bytes.chunks_mut(piece_bytes).enumerate() {
        let source = pick(random).bytes.get(number * piece_bytes..).unwrap_or_default();
        let count = source.len().min(piece.len());
        piece[..count].copy_from_slice(&source[..count]);
    }
    Content::new(bytes, length)
}
