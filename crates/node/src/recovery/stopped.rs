//! The data of stopped nodes of one cluster, read from their folders without changing them. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use onefold_cipher::Key;
use onefold_files::StoredChunks;
use onefold_kv::{KeySpan, StoreImage};
use onefold_log::{Log, LogOptions};
use onefold_node_core::catalog::{Catalog, KeyspaceRecord};
use onefold_node_core::records::Record;
use onefold_node_core::recovery::{Positions, newest};
use onefold_table::{FjallTable, SpaceView, Table, TableOptions};
use onefold_types::{ClusterId, GroupId, Timestamp};
use tempfile::TempDir;

use super::{Missing, RecoveryError, lacking_common_group, open_replicas};
use crate::config::NodeError;
use crate::folder::read_only::ReadOnlyFolder;
use crate::process::open::in_vault;

/// One node, with its whole log applied to a copy of its table.
pub(super) struct StoppedNode {
    pub(super) folder: ReadOnlyFolder,
    pub(super) positions: Positions,
    pub(super) newest_entry: Timestamp,
    views: BTreeMap<GroupId, SpaceView>,
    // The table has to be closed before its files are removed: fields are dropped in this order.
    _table: Arc<dyn Table>,
    _copy: TempDir,
}

impl StoppedNode {
    fn open(folder: ReadOnlyFolder) -> Result<Self, RecoveryError> {
        let (path, copy) = (folder.path.clone(), folder.copy_log_and_table()?);
        Self::replay(folder, copy)
            .map_err(|error| RecoveryError::Unusable { path, reason: error.to_string() })
    }

    fn replay(folder: ReadOnlyFolder, copy: TempDir) -> Result<Self, NodeError> {
        let (owner, vault) = (folder.incarnation, &folder.vault);
        let options = LogOptions { owner, must_exist: true, ..LogOptions::default() };
        let (_, recovered) = Log::open_in(vault.clone(), &copy.path().join("log"), options)?;
        let options = TableOptions { owner, ..TableOptions::default() };
        let table = in_vault(FjallTable::open(&copy.path().join("table"), options)?, vault);
        let replicas = open_replicas(folder.node, &folder.formed, recovered, &table)?;
        let positions = replicas.iter().map(|(group, replica)| (*group, replica.last())).collect();
        let newest_entry = replicas.values().map(|it| it.time()).max().unwrap_or_default();
        let mut views = BTreeMap::new();
        for (group, replica) in replicas {
            views.insert(group, replica.replay()?);
        }
        Ok(Self { folder, positions, newest_entry, views, _table: table, _copy: copy })
    }

    pub(super) fn chunks(&self) -> StoredChunks {
        let ReadOnlyFolder { path, vault, chunk_cluster, node, .. } = &self.folder;
        StoredChunks::new(vault.clone(), path.join("chunks"), *chunk_cluster, *node)
    }
}

/// Some stopped nodes of a cluster. Of each group the most up-to-date replica counts, and a chunk is read
/// wherever it is. No node starts on their folders while this lives.
pub struct StoppedNodes {
    pub(crate) cluster: ClusterId,
    /// The newest state of each group; the three that are on every node are there.
    pub(crate) views: BTreeMap<GroupId, SpaceView>,
    pub(super) catalog: Catalog,
    pub(super) nodes: Vec<StoppedNode>,
}

impl StoppedNodes {
    /// Reads these data folders; `key` opens those that are encrypted. Needs room for their logs and tables
    /// in the system's temporary folder.
    ///
    /// # Errors
    /// When a folder is in use, unreadable or of another cluster, or when all lack one of the groups that
    /// every node has.
    pub fn open(paths: &[PathBuf], key: Option<&Key>) -> Result<Self, NodeError> {
        let mut folders: Vec<ReadOnlyFolder> = Vec::new();
        for path in paths {
            let folder = ReadOnlyFolder::open(path, key)?;
            folders.iter().try_for_each(|earlier| check_pair(earlier, &folder))?;
            folders.push(folder);
        }
        let nodes: Vec<_> = folders.into_iter().map(StoppedNode::open).collect::<Result<_, _>>()?;
        let mut views = BTreeMap::new();
        for (group, position) in newest(nodes.iter().map(|node| &node.positions)) {
            let holder = nodes.iter().find(|node| node.positions.get(&group) == Some(&position));
            views.extend(holder.map(|node| (group, node.views[&group].clone())));
        }
        if let Some(group) = lacking_common_group(&views) {
            let paths: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
            return Err(RecoveryError::NoState { paths: paths.join(", "), group }.into());
        }
        let (cluster, catalog) =
            (nodes[0].folder.formed.cluster, catalog(&views[&GroupId::SYSTEM])?);
        Ok(Self { cluster, views, catalog, nodes })
    }

    /// What none of them has. Names up to `paths_max` files.
    ///
    /// # Errors
    /// When a table or a chunk file cannot be read.
    pub fn missing(&self, paths_max: usize) -> Result<Missing, RecoveryError> {
        let held: BTreeSet<_> = self.views.keys().copied().collect();
        Missing::find(&self.catalog, &held, self.namespace(), &self.chunks(), paths_max)
    }

    pub(crate) fn namespace(&self) -> &SpaceView {
        &self.views[&GroupId::NAMESPACE]
    }

    pub(crate) fn chunks(&self) -> Vec<StoredChunks> {
        self.nodes.iter().map(StoppedNode::chunks).collect()
    }

    /// When the last command was proposed that any of them got.
    pub(crate) fn newest_entry(&self) -> Timestamp {
        self.nodes.iter().map(|node| node.newest_entry).max().unwrap_or_default()
    }
}

fn check_pair(one: &ReadOnlyFolder, other: &ReadOnlyFolder) -> Result<(), RecoveryError> {
    let reason = if one.formed.cluster != other.formed.cluster {
        "belong to different clusters"
    } else if one.node == other.node {
        "are of the same node"
    } else {
        return Ok(());
    };
    Err(RecoveryError::Mismatch { one: one.path.clone(), other: other.path.clone(), reason })
}

fn catalog(system: &SpaceView) -> Result<Catalog, RecoveryError> {
    let prefix = KeyspaceRecord::PREFIX;
    let span =
        KeySpan::Between { start: prefix.into(), end: KeySpan::prefix_end(prefix.as_bytes()) };
    let mut catalog = Catalog::default();
    for found in StoreImage(system).currents(&span) {
        let value = found.map_err(RecoveryError::data)?.value;
        let record: KeyspaceRecord = serde_json::from_slice(&value).map_err(RecoveryError::data)?;
        catalog.all.insert(record.key(), record);
    }
    Ok(catalog)
}
