//! Finding out which disk is at a path, and opening it if it is the node's. Runs on the disk's threads.

use std::io;
use std::path::{Path, PathBuf};

use onefold_cipher::Vault;
use onefold_disk::Room;
use onefold_files_chunkserver::{ChunkError, Identity};
use onefold_types::ChunkId;

use super::list::{Entry, data_dir};
use super::{Disks, DisksConfig, SlotId, State, overlap};
use crate::chunk::StoreError;
use crate::chunk::file::ChunkFile;
use crate::chunk::files::Files;
use crate::chunk::folder::{self, Folder, Label};
use crate::chunk::keys::WrappedKeys;
use crate::chunk::queue::Progress;

/// Headers that are read to tell whose a folder without a marker is.
const SAMPLED_MAX: usize = 100;

/// What a disk has when it is opened.
pub(super) struct Listing {
    pub(super) chunks: Vec<ChunkId>,
    pub(super) room: Room,
    /// Why it serves only reads, if it does.
    pub(super) write_error: Option<StoreError>,
}

impl Disks {
    /// The files of a slot's disk, and what it has.
    pub(super) fn open(
        &self,
        id: SlotId,
        path: &Path,
        progress: Progress<'_>,
    ) -> Result<(Files, Listing), StoreError> {
        let DisksConfig { ref vault, node, incarnation, .. } = self.config;
        let io = StoreError::io(path);
        let is_new = self.may_label(id, path);
        if is_new {
            onefold_disk::create_folders(path).map_err(io)?;
        }
        let taken_keys = if is_new { self.check_take_over(id, path, progress)? } else { None };
        let found = match taken_keys {
            Some(_) => None,
            None => self.identify(path, is_new, progress)?,
        };
        let label =
            Label { disk: found.map_or_else(rand::random, |it| it.disk), node, incarnation };
        let real_path = path.canonicalize().map_err(io)?;
        self.state.lock().claim(id, path, (real_path, label.disk), is_new)?;
        if let Some(former) = found.filter(|found| found.incarnation != incarnation) {
            folder::set_aside(path, former.node, progress).map_err(io)?;
        }
        let files_vault = if found == Some(label) {
            self.refresh_keys(path, label)?.vault(path, vault)?
        } else {
            self.relabel(path, label, taken_keys)?.vault(path, vault)?
        };
        let cluster = self.cluster_of(path);
        let folder = Folder::open(path, cluster, label)?;
        let write_error = match folder.probe() {
            Ok(()) => None,
            Err(StoreError::Io { path, source }) if found == Some(label) => {
                Some(StoreError::ReadOnly(path, source))
            }
            Err(error) => return Err(error),
        };
        // Before its first chunk, or the next start could take its empty mount point for a new disk.
        self.state.lock().remember(id, label.disk);
        self.save()?;
        let chunks = match write_error {
            None => folder.list(progress)?,
            Some(_) => folder.list_read_only(progress)?,
        };
        let room = folder.room()?;
        let files = Files::new(files_vault, folder, cluster, node, self.store.histograms().clone());
        Ok((files, Listing { chunks, room, write_error }))
    }

    /// Makes a folder this node's disk, and answers its keys.
    fn relabel(
        &self,
        path: &Path,
        label: Label,
        taken_keys: Option<WrappedKeys>,
    ) -> Result<WrappedKeys, StoreError> {
        let is_taken_over = taken_keys.is_some();
        let own_keys = WrappedKeys::read(path)?.opened_by(&self.config.vault);
        let keys = taken_keys.unwrap_or(own_keys).with_key_of(data_dir(&self.config.default));
        match folder::write_label(path, self.cluster_of(path), label, &keys) {
            Ok(()) => Ok(keys),
            Err(error) if is_taken_over => Err(StoreError::Unlabelled(path.to_owned(), error)),
            Err(error) => Err(StoreError::io(path)(error)),
        }
    }

    /// The keys of one of the node's disks. Its marker follows the operator's key, or an old one would open it.
    fn refresh_keys(&self, path: &Path, label: Label) -> Result<WrappedKeys, StoreError> {
        let stored = WrappedKeys::read(path)?;
        let current = stored.clone().with_key_of(data_dir(&self.config.default));
        // A full disk has to serve all the same.
        if current != stored
            && let Err(error) = folder::write_label(path, self.cluster_of(path), label, &current)
        {
            tracing::warn!(
                "the disk {} gets the node's current key at a later start: {error}",
                path.display()
            );
        }
        Ok(current)
    }

    /// Whether a folder without a label may get one. The default folder of a node without a list may
    /// also when it was emptied while the node ran, but not when its file system was unmounted.
    fn may_label(&self, id: SlotId, path: &Path) -> bool {
        let device = folder::place_of(path).ok().map(|(device, _)| device);
        let state = self.state.lock();
        let Some(slot) = state.slots.get(&id) else { return false };
        slot.entry.id.is_none() || !state.is_listed && slot.device == device
    }

    /// The label of a disk of this node; none for a folder that can become one.
    fn identify(
        &self,
        path: &Path,
        is_new: bool,
        progress: Progress<'_>,
    ) -> Result<Option<Label>, StoreError> {
        let is_default = path == self.config.default;
        match folder::read_label(path, self.cluster_of(path)) {
            Ok(Some(label)) if self.state.lock().incarnations.contains(&label.incarnation) => {
                Ok(Some(label))
            }
            // It is the node's by where it lies, unless a new label would drop the key of its files.
            Ok(Some(_)) if is_new && is_default && !self.has_foreign_key(path, progress)? => {
                Ok(None)
            }
            Ok(Some(label)) => Err(StoreError::OtherNode(path.to_owned(), label.node)),
            Ok(None) | Err(StoreError::Foreign { .. }) if !is_new => {
                Err(StoreError::Missing(path.to_owned()))
            }
            // What the replicas say counts for more than a marker that was lost or damaged.
            Err(problem @ (StoreError::Foreign { .. } | StoreError::OtherCluster { .. }))
                if is_new =>
            {
                let is_unmarked = matches!(problem, StoreError::Foreign { .. });
                let names = folder::names(path).ok();
                let vault = self.own_vault(path)?;
                match names.and_then(|names| self.sample(&vault, path, names, progress)) {
                    Some((0, 0)) if is_unmarked => Ok(None),
                    Some((0, _)) if is_unmarked && self.has_foreign_key(path, progress)? => {
                        Err(StoreError::Refused(
                            path.to_owned(),
                            "has the key of another node, and its label is damaged; mount it outside \
                             the data directory, and run `onefold disk add --take-over --former-key-file`",
                        ))
                    }
                    Some((own, _)) if own > 0 || is_unmarked && is_default => {
                        tracing::warn!(
                            "chunks.format of {} was lost or damaged, and is written anew",
                            path.display()
                        );
                        Ok(None)
                    }
                    _ => Err(problem),
                }
            }
            other => other,
        }
    }

    /// What this node opens a folder's files with. A disk that it once took over has a key of its own.
    fn own_vault(&self, path: &Path) -> Result<Vault, StoreError> {
        let node_vault = &self.config.vault;
        WrappedKeys::read(path)?.opened_by(node_vault).vault(path, node_vault)
    }

    /// Whether a folder's files are under a key that this node lacks, and that may exist only in its marker.
    fn has_foreign_key(&self, path: &Path, progress: Progress<'_>) -> Result<bool, StoreError> {
        if !WrappedKeys::read(path)?.names_other_node(data_dir(&self.config.default)) {
            return Ok(false);
        }
        Ok(!self.is_readable(&self.own_vault(path)?, path, progress))
    }

    /// Files under another key look damaged, and would be replaced or removed.
    pub(super) fn is_readable(&self, vault: &Vault, path: &Path, progress: Progress<'_>) -> bool {
        let Ok(names) = folder::names(path) else { return false };
        // The label vouches for the folder, so other files in it do no harm.
        let replicas = names.flatten().filter(|name| folder::named(name).is_some());
        self.sample(vault, path, replicas.map(Ok), progress)
            .is_some_and(|(whole, damaged)| whole >= damaged)
    }

    /// How many of the first files are whole replicas of this cluster, and how many are damaged; nothing
    /// if there are others.
    fn sample(
        &self,
        vault: &Vault,
        path: &Path,
        names: impl Iterator<Item = io::Result<String>>,
        progress: Progress<'_>,
    ) -> Option<(usize, usize)> {
        let cluster = self.cluster_of(path);
        let node = self.config.node;
        let (mut own, mut damaged) = (0, 0);
        for name in names.take(SAMPLED_MAX) {
            let name = name.ok()?;
            let identity = Identity { chunk: folder::named(&name)?.0, cluster, node };
            match ChunkFile::open(vault, identity, &path.join(name)) {
                Ok(_) => own += 1,
                Err(ChunkError::Corrupt { .. }) => damaged += 1,
                Err(_) => return None,
            }
            progress();
        }
        Some((own, damaged))
    }
}

impl State {
    /// Reserves a disk for one slot, before anything is written there.
    fn claim(
        &mut self,
        id: SlotId,
        path: &Path,
        (real_path, disk): (PathBuf, u64),
        is_new: bool,
    ) -> Result<(), StoreError> {
        let is_same = |(path, other): &(PathBuf, u64)| *other == disk || overlap(path, &real_path);
        if let Some(other) = self.slots.values().find(|it| it.claim.as_ref().is_some_and(is_same)) {
            return Err(StoreError::Twice(other.entry.path.clone(), path.to_owned()));
        }
        if self.retired.iter().any(|(other, queue)| *other == Some(disk) && queue.pending() > 0) {
            let reason =
                "is still busy with work from before its removal; add it when that has ended";
            return Err(StoreError::Refused(path.to_owned(), reason));
        }
        let is_expected = is_new || self.slots.values().any(|slot| slot.entry.id == Some(disk));
        let slot = self.slots.get_mut(&id).filter(|_| is_expected);
        slot.ok_or_else(|| StoreError::Missing(path.to_owned()))?.claim =
            Some((real_path.clone(), disk));
        self.real_paths.insert(real_path);
        Ok(())
    }

    /// Notes which disk a slot has. Disks whose mount points were swapped swap their entries.
    fn remember(&mut self, id: SlotId, disk: u64) {
        let Some(mut entry) = self.slots.get(&id).map(|slot| slot.entry.clone()) else { return };
        if entry.id.is_some_and(|before| before != disk)
            && let Some(other) = self.slots.values_mut().find(|slot| slot.entry.id == Some(disk))
        {
            other.entry.id = entry.id;
            std::mem::swap(&mut other.entry.is_draining, &mut entry.is_draining);
        }
        self.removed.remove(&entry.path);
        self.slots.entry(id).and_modify(|slot| slot.entry = Entry { id: Some(disk), ..entry });
    }
}
