//! `disks.json` of the data directory: which disks the node has. It is what tells an empty mount point from
//! a new disk. A node that has only ever had its default folder has no such file. Blocks the calling thread.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use onefold_disk::Reserve;
use onefold_types::ClusterId;
use serde::{Deserialize, Serialize};

use crate::chunk::{StoreError, folder};

const FILE: &str = "disks.json";

/// More than the list of the most disks with the longest paths takes.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Paths within the data directory are relative to it, so that it can be moved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::chunk) struct DiskList {
    /// Those that the data directory has had: `node repair` gives it a new one, and leaves it its disks.
    pub(super) incarnations: BTreeSet<u64>,
    pub(super) disks: Vec<Entry>,
    /// Folders that were removed, and that a `--chunk-dir` which is left in place shall not bring back.
    pub(super) removed: BTreeSet<PathBuf>,
    /// Further ids of the node's cluster, from before or after it was forced, that disks name which were taken over.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) other_clusters: BTreeSet<ClusterId>,
}

/// What is remembered of one disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) path: PathBuf,
    /// As in its label; none until it has one.
    pub(super) id: Option<u64>,
    pub(super) is_draining: bool,
}

impl Entry {
    pub(super) fn new(path: PathBuf) -> Self {
        Self { path, id: None, is_draining: false }
    }
}

impl DiskList {
    /// The list beside a default folder, if there is one.
    pub(super) fn read(default: &Path) -> Result<Option<Self>, StoreError> {
        let path = default.with_file_name(FILE);
        match fs::read(&path).and_then(|text| Ok(serde_json::from_slice::<Self>(&text)?)) {
            Ok(list) => Ok(Some(list.map_paths(|it| data_dir(default).join(it)))),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StoreError::List(path, error)),
        }
    }

    pub(super) fn write(self, default: &Path) -> Result<(), StoreError> {
        let list = self.map_paths(|it| it.strip_prefix(data_dir(default)).unwrap_or(it).to_owned());
        let path = default.with_file_name(FILE);
        let write = || {
            let text = serde_json::to_vec_pretty(&list)?;
            // A full node must be able to take a new disk.
            Reserve::beside(&path).make_room(data_dir(default), FILE_BYTES_MAX, 1);
            onefold_disk::replace(&path, &text)
        };
        write().map_err(|error| StoreError::List(path.clone(), error))
    }

    /// Every folder in which the node with this default folder may have replicas, and the cluster that those name.
    pub(in crate::chunk) fn folders(
        default: &Path,
        own: ClusterId,
    ) -> Result<Vec<(PathBuf, ClusterId)>, StoreError> {
        let Self { disks, other_clusters, .. } = Self::read(default)?.unwrap_or_default();
        let listed = disks.into_iter().map(|disk| disk.path).filter(|path| path != default);
        let with_cluster = |path: PathBuf| {
            let cluster = folder::cluster(&path).filter(|named| other_clusters.contains(named));
            (path, cluster.unwrap_or(own))
        };
        Ok(listed.chain([default.to_owned()]).map(with_cluster).collect())
    }

    fn map_paths(mut self, map: impl Fn(&Path) -> PathBuf) -> Self {
        self.disks.iter_mut().for_each(|disk| disk.path = map(&disk.path));
        self.removed = self.removed.iter().map(|path| map(path)).collect();
        self
    }
}

pub(super) fn data_dir(default: &Path) -> &Path {
    default.parent().unwrap_or(default)
}
