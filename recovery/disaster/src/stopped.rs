//! The data of stopped nodes of one cluster, read from their directories without changing them. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use onefold_cipher::Key;
use onefold_data_dir::{ReadOnlyDataDir, decrypted};
use onefold_files::StoredChunks;
use onefold_kv::{KeySpan, StoreImage};
use onefold_log::{Log, LogOptions};
use onefold_node_core::catalog::{Catalog, KeyspaceRecord};
use onefold_node_core::records::Record;
use onefold_node_core::recovery::{Positions, newest};
use onefold_replica::{History, LogSummary};
use onefold_table::{FjallTable, SpaceView, Table, TableOptions};
use onefold_types::{ClusterId, GroupId, Timestamp};
use tempfile::TempDir;

use crate::error::RecoveryError;
use crate::missing::Missing;
use crate::namespace::Namespaces;
use crate::replicas::{lacking_common_group, open_replicas};
use crate::salvage::{DamagedLog, SalvagedLog, is_uncompacted};

/// One node, with its whole log applied to a copy of its table.
pub(crate) struct StoppedNode {
    pub(crate) data_dir: ReadOnlyDataDir,
    pub(crate) positions: Positions,
    pub(crate) newest_entry: Timestamp,
    pub(crate) is_log_damaged: bool,
    /// What the damage of its log costs.
    losses: Vec<String>,
    summaries: BTreeMap<GroupId, LogSummary>,
    histories: BTreeMap<GroupId, History>,
    views: BTreeMap<GroupId, SpaceView>,
    chunks: StoredChunks,
    // The table has to be closed before its files are removed: fields are dropped in this order.
    _table: Arc<dyn Table>,
    _copy: TempDir,
}

impl StoppedNode {
    fn open(data_dir: ReadOnlyDataDir) -> Result<Self, RecoveryError> {
        let (path, copy) = (data_dir.path.clone(), data_dir.copy_log_and_table()?);
        Self::replay(data_dir, copy)
            .map_err(|error| RecoveryError::Unusable { path, reason: error.to_string() })
    }

    fn replay(data_dir: ReadOnlyDataDir, copy: TempDir) -> Result<Self, RecoveryError> {
        let (owner, vault) = (data_dir.incarnation, &data_dir.vault);
        let options = LogOptions { owner, must_exist: true, ..LogOptions::default() };
        let folder = copy.path().join("log");
        let opened = Log::open_in(vault.clone(), &folder, options).map(|(_, recovered)| recovered);
        let table = open_table(copy.path(), owner, opened.as_ref().is_ok_and(is_uncompacted))?;
        let table = decrypted(table, vault);
        let is_log_damaged = opened.is_err();
        let SalvagedLog { groups: recovered, losses } = match opened {
            Err(error) if error.is_damage() => {
                let ReadOnlyDataDir { node, ref formed, .. } = data_dir;
                DamagedLog { folder: &folder, node, owner, formed, vault, table: &table }
                    .salvage()?
            }
            opened => SalvagedLog { groups: opened?, losses: Vec::new() },
        };
        let replicas = open_replicas(data_dir.node, &data_dir.formed, recovered, &table)?;
        let positions = replicas.iter().map(|(group, replica)| (*group, replica.last())).collect();
        let newest_entry = replicas.values().map(|it| it.time()).max().unwrap_or_default();
        let mut views = BTreeMap::new();
        let mut summaries = BTreeMap::new();
        let mut histories = BTreeMap::new();
        for (group, mut replica) in replicas {
            summaries.insert(group, replica.summary());
            views.insert(group, replica.replay()?);
            histories.insert(group, replica.history());
        }
        let ReadOnlyDataDir { path, chunk_cluster, node, .. } = &data_dir;
        let chunks = StoredChunks::open(vault.clone(), &path.join("chunks"), *chunk_cluster, *node)
            .map_err(RecoveryError::data)?;
        Ok(Self {
            data_dir,
            positions,
            newest_entry,
            is_log_damaged,
            losses,
            summaries,
            histories,
            views,
            chunks,
            _table: table,
            _copy: copy,
        })
    }

    fn has_forked_from(&self, other: &Self) -> bool {
        self.summaries.iter().any(|(group, own)| {
            other.summaries.get(group).is_some_and(|theirs| own.has_forked_from(theirs))
        })
    }

    pub(crate) fn chunks(&self) -> StoredChunks {
        self.chunks.clone()
    }
}

/// Some stopped nodes of a cluster. Of each group the most up-to-date replica counts, and a chunk is read
/// wherever it is. No node starts on their directories while this lives.
pub struct StoppedNodes {
    pub(crate) cluster: ClusterId,
    /// The newest state of each group; the cluster's own three are there.
    pub(crate) views: BTreeMap<GroupId, SpaceView>,
    /// The history that has led to each of these states.
    pub(crate) histories: BTreeMap<GroupId, History>,
    pub(crate) namespace: Namespaces,
    pub(crate) catalog: Catalog,
    pub(crate) nodes: Vec<StoppedNode>,
}

impl StoppedNodes {
    /// Reads these data directories; `key` opens those that are encrypted. Needs room for their logs and tables
    /// in the system's temporary directory.
    ///
    /// # Errors
    /// When a directory is in use, unreadable or of another cluster, or when all lack one of the cluster's
    /// own groups.
    pub fn open(paths: &[PathBuf], key: Option<&Key>) -> Result<Self, RecoveryError> {
        let mut data_dirs: Vec<ReadOnlyDataDir> = Vec::new();
        for path in paths {
            let data_dir = ReadOnlyDataDir::open(path, key)?;
            data_dirs.iter().try_for_each(|earlier| check_pair(earlier, &data_dir))?;
            data_dirs.push(data_dir);
        }
        let nodes: Vec<_> =
            data_dirs.into_iter().map(StoppedNode::open).collect::<Result<_, _>>()?;
        let mut views = BTreeMap::new();
        let mut histories = BTreeMap::new();
        let sources = of_first_history(&nodes);
        for (group, position) in newest(sources.iter().map(|node| &node.positions)) {
            let holder = sources.iter().find(|node| node.positions.get(&group) == Some(&position));
            views.extend(holder.map(|node| (group, node.views[&group].clone())));
            histories.extend(holder.map(|node| (group, node.histories[&group].clone())));
        }
        if let Some(group) = lacking_common_group(&views) {
            let paths: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
            return Err(RecoveryError::NoState { paths: paths.join(", "), group });
        }
        let (cluster, catalog) =
            (nodes[0].data_dir.formed.cluster, catalog(&views[&GroupId::SYSTEM])?);
        views.retain(|group, _| {
            group.namespace_index().is_none() || catalog.of_group(*group).is_some()
        });
        let time = nodes.iter().map(|node| node.newest_entry).max().unwrap_or_default();
        let namespace = Namespaces::of(&views, time).map_err(RecoveryError::data)?;
        views.extend(namespace.views.clone());
        Ok(Self { cluster, views, histories, namespace, catalog, nodes })
    }

    /// What damaged logs lack, in words for an operator.
    pub fn log_losses(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for node in &self.nodes {
            let path = node.data_dir.path.display();
            lines.extend(
                node.losses.iter().map(|loss| format!("in the damaged log of {path}, {loss}")),
            );
        }
        lines
    }

    /// What none of them has. Names up to `paths_max` files.
    ///
    /// # Errors
    /// When a table or a chunk file cannot be read.
    pub fn missing(&self, paths_max: usize) -> Result<Missing, RecoveryError> {
        let held: BTreeSet<_> = self.views.keys().copied().collect();
        Missing::find(&self.catalog, &held, &self.namespace, &self.chunks(), paths_max)
    }

    pub(crate) fn chunks(&self) -> Vec<StoredChunks> {
        self.nodes.iter().map(StoppedNode::chunks).collect()
    }

    /// When the last command was proposed that any of them got.
    pub(crate) fn newest_entry(&self) -> Timestamp {
        self.nodes.iter().map(|node| node.newest_entry).max().unwrap_or_default()
    }
}

/// Opens the table in the copy of a data directory, or an empty one if that is damaged and follows from the log.
fn open_table(
    copy: &Path,
    owner: u64,
    follows_from_log: bool,
) -> Result<FjallTable, RecoveryError> {
    let mut path = copy.join("table");
    FjallTable::restore_markers(&path, owner)?;
    if follows_from_log && FjallTable::verify(&path, owner).is_err_and(|error| error.is_damage()) {
        path = copy.join("rebuilt-table");
    }
    Ok(FjallTable::open(&path, TableOptions { owner, ..TableOptions::default() })?)
}

/// The nodes whose replicas can be combined. Chunks of any node can, since no two histories share the id of a chunk.
fn of_first_history(nodes: &[StoppedNode]) -> Vec<&StoppedNode> {
    let mut sources: Vec<&StoppedNode> = Vec::new();
    for node in nodes {
        match sources.iter().find(|source| source.has_forked_from(node)) {
            Some(source) => tracing::error!(
                "{} holds another history than {}, so only its chunks are used; name it first to get its history",
                node.data_dir.path.display(),
                source.data_dir.path.display()
            ),
            None => sources.push(node),
        }
    }
    sources
}

fn check_pair(one: &ReadOnlyDataDir, other: &ReadOnlyDataDir) -> Result<(), RecoveryError> {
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
