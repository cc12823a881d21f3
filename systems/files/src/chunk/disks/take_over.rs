//! Deciding whether the disk of another node may become this node's. Runs on the disk's threads.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use onefold_types::{ClusterId, NodeId};

use super::{Disks, SlotId};
use crate::chunk::folder::Label;
use crate::chunk::keys::WrappedKeys;
use crate::chunk::queue::Progress;
use crate::chunk::{StoreError, folder};

/// An operator's order to accept the disk of another node.
#[derive(Clone, Debug, Default)]
pub struct TakeOver {
    /// The identities of the disks that other nodes have in service, which are refused.
    pub in_service: BTreeSet<u64>,
    /// The nodes that hold another history. Their disks are refused, since the leader would cut their files.
    pub forked: BTreeSet<NodeId>,
    /// Has the operator's key of the former node. An encrypted disk needs it.
    pub key_file: Option<PathBuf>,
    /// Set if `--force-new-cluster` has made the cluster.
    pub forced: Option<ClusterIds>,
}

/// A cluster with several ids: the disks of a node that was forced go on naming a former one.
#[derive(Clone, Debug)]
pub struct ClusterIds {
    /// The id that the disks of all other nodes name.
    pub current: ClusterId,
    /// The clusters that it replaces.
    pub former: Vec<ClusterId>,
    /// The nodes that were forced, into this cluster or into one of those.
    pub survivors: BTreeSet<NodeId>,
}

impl ClusterIds {
    /// The id that a folder names, if it is a disk of a node of this cluster.
    fn id_on(&self, path: &Path) -> Option<ClusterId> {
        let named = folder::cluster(path)?;
        let was_forced = folder::owner(path).is_some_and(|owner| self.survivors.contains(&owner));
        let is_survivors = was_forced && self.former.contains(&named);
        (named == self.current || is_survivors).then_some(named)
    }
}

impl Disks {
    /// The cluster that the files of a folder have to name.
    pub(super) fn cluster_of(&self, path: &Path) -> ClusterId {
        let named = folder::cluster(path);
        let other = named.filter(|cluster| self.state.lock().other_clusters.contains(cluster));
        other.unwrap_or(self.config.cluster)
    }

    /// The keys with which the disk of another node becomes this node's. Nothing if nobody has asked for that, or
    /// it is no such disk.
    pub(super) fn check_take_over(
        &self,
        id: SlotId,
        path: &Path,
        progress: Progress<'_>,
    ) -> Result<Option<WrappedKeys>, StoreError> {
        let order = self.state.lock().slots.get(&id).and_then(|slot| slot.take_over.clone());
        let Some(TakeOver { in_service, forked, key_file, forced }) = order else {
            return Ok(None);
        };
        if let Some(cluster) = forced.and_then(|forced| forced.id_on(path)) {
            self.state.lock().other_clusters.insert(cluster);
        }
        let label = match folder::read_label(path, self.cluster_of(path)) {
            Ok(Some(label)) => Some(label),
            // The key and the headers of the files say enough about a disk whose label is damaged.
            Err(StoreError::Foreign { .. } | StoreError::OtherCluster { .. })
                if key_file.is_some() =>
            {
                None
            }
            _ => return Ok(None),
        };
        let is_own = |label: &Label| self.state.lock().incarnations.contains(&label.incarnation);
        if let Some(own) = label.filter(is_own) {
            if !self.is_copy_of_another(path, own) {
                return Ok(None);
            }
            return Ok(Some(WrappedKeys::read(path)?.opened_by(&self.config.vault)));
        }
        let refused = |reason| Err(StoreError::Refused(path.to_owned(), reason));
        if label.is_some_and(|label| in_service.contains(&label.disk)) {
            return refused("is in service at another node; run `onefold disk remove` there first");
        }
        if label.is_some_and(|label| forked.contains(&label.node)) {
            return refused(
                "is a disk of a node with another history; first save its files with `onefold backup create rescued \
                 --data-dir DIR --allow-missing`, and then run `onefold node revive --accept-rollback`",
            );
        }
        let node_vault = &self.config.vault;
        let keys = match key_file {
            Some(key_file) => WrappedKeys::read(path)?.handed_over(path, &key_file, node_vault)?,
            None => WrappedKeys::default(),
        };
        if !self.is_readable(&keys.vault(path, node_vault)?, path, progress) {
            return refused(
                "has files that this node cannot read; if they are encrypted, give their node's key with \
                 --former-key-file, and if they are plain, add the disk to a node without a key",
            );
        }
        tracing::warn!("the disk {} of another node becomes this node's", path.display());
        Ok(Some(keys))
    }

    /// Whether a folder is a copy of a disk that the node has in service, such as a snapshot, and not a second path to it.
    fn is_copy_of_another(&self, path: &Path, label: Label) -> bool {
        let Ok(place) = folder::place_of(path) else { return false };
        let state = self.state.lock();
        let original = state.slots.values().find(|slot| slot.entry.id == Some(label.disk));
        let original = original.and_then(|slot| slot.disk.as_ref());
        label.incarnation == self.config.incarnation
            && original.is_some_and(|disk| disk.files.folder().place() != place)
    }
}
