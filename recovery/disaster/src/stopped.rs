//! The data of stopped nodes of one cluster, read from their directories without changing them. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use onefold_admin::group_name;
use onefold_cipher::Key;
use onefold_data_dir::ReadOnlyDataDir;
use onefold_files::{Query, StoredChunks};
use onefold_image::{DEFAULT_KEYSPACE, Part};
use onefold_kv::StoreImage;
use onefold_log::{Log, LogOptions};
use onefold_node_core::catalog::Catalog;
use onefold_node_core::placement::COMMON_GROUPS;
use onefold_node_core::recovery::{Positions, newest};
use onefold_replica::History;
use onefold_table::{MemoryTable, SpaceView};
use onefold_types::{ClusterId, GroupId, Timestamp};
use tempfile::TempDir;

use crate::catalog::catalog_of_all;
use crate::error::RecoveryError;
use crate::missing::Missing;
use crate::namespace::Namespaces;
use crate::replicas::lacking_common_group;
use crate::salvage::{DamagedLog, SalvagedLog, is_uncompacted};
use crate::tables::{Groups, Tables};

/// One node, with its whole log applied to a copy of its table.
pub(crate) struct StoppedNode {
    pub(crate) data_dir: ReadOnlyDataDir,
    pub(crate) positions: Positions,
    pub(crate) newest_entry: Timestamp,
    pub(crate) is_log_damaged: bool,
    /// What the damage of its log costs.
    losses: Vec<String>,
    groups: Groups,
    chunks: StoredChunks,
    // The tables have to be closed before their files are removed: fields are dropped in this order.
    pub(crate) tables: Tables,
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
        let tables =
            Tables::open(&data_dir, copy.path(), opened.as_ref().is_ok_and(is_uncompacted))?;
        let is_log_damaged = opened.is_err();
        let SalvagedLog { groups: recovered, losses } = match opened {
            Err(error) if error.is_damage() => {
                let ReadOnlyDataDir { node, ref formed, .. } = data_dir;
                DamagedLog { folder: &folder, node, owner, formed, vault, table: &tables.main }
                    .salvage()?
            }
            opened => SalvagedLog { groups: opened?, losses: Vec::new() },
        };
        let groups = tables.replay(&data_dir, recovered, !is_log_damaged)?;
        let replicas = &groups.replayed;
        let positions =
            replicas.iter().map(|(group, replica)| (*group, replica.position)).collect();
        let newest_entry = replicas.values().map(|replica| replica.time).max().unwrap_or_default();
        let ReadOnlyDataDir { path, chunk_cluster, node, .. } = &data_dir;
        let chunks = StoredChunks::open(vault.clone(), &path.join("chunks"), *chunk_cluster, *node)
            .map_err(RecoveryError::data)?;
        Ok(Self {
            data_dir,
            positions,
            newest_entry,
            is_log_damaged,
            losses,
            groups,
            chunks,
            tables,
            _copy: copy,
        })
    }

    fn has_forked_from(&self, other: &Self) -> bool {
        self.groups.replayed.iter().any(|(group, own)| {
            let theirs = other.groups.replayed.get(group);
            theirs.is_some_and(|theirs| own.summary.has_forked_from(&theirs.summary))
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
    /// The newest state of each group. Those of the cluster's own three that no node has are empty.
    pub(crate) views: BTreeMap<GroupId, SpaceView>,
    /// The history that has led to each of these states.
    pub(crate) histories: BTreeMap<GroupId, History>,
    pub(crate) namespace: Namespaces,
    pub(crate) catalog: Catalog,
    /// Whether no node has the system group.
    pub(crate) lacks_system: bool,
    /// What damaged tables and absent groups cost.
    pub(crate) unreadable: onefold_image::Missing,
    pub(crate) nodes: Vec<StoppedNode>,
}

impl StoppedNodes {
    /// Reads these data directories; one of the `keys` opens each of those that are encrypted. Needs room for their logs and tables
    /// in the system's temporary directory.
    ///
    /// # Errors
    /// When a directory is in use, unreadable or of another cluster, or when all lack one of the cluster's
    /// own groups, and have no other one either.
    pub fn open(paths: &[PathBuf], keys: &[Key]) -> Result<Self, RecoveryError> {
        let mut data_dirs: Vec<ReadOnlyDataDir> = Vec::new();
        for path in paths {
            let data_dir = ReadOnlyDataDir::open(path, keys)?;
            data_dirs.iter().try_for_each(|earlier| check_pair(earlier, &data_dir))?;
            data_dirs.push(data_dir);
        }
        let nodes: Vec<_> =
            data_dirs.into_iter().map(StoppedNode::open).collect::<Result<_, _>>()?;
        let mut views = BTreeMap::new();
        let mut histories = BTreeMap::new();
        let mut damaged = Vec::new();
        let sources = of_first_history(&nodes);
        for (group, position) in newest(sources.iter().map(|node| &node.positions)) {
            let replicas = sources.iter().filter_map(|node| node.groups.replayed.get(&group));
            let current = replicas.filter(|replica| replica.position == position);
            let Some(best) = current.min_by_key(|replica| replica.is_damaged) else { continue };
            views.insert(group, best.view.clone());
            histories.insert(group, best.history.clone());
            damaged.extend(best.is_damaged.then_some(group));
        }
        if let Some(group) = lacking_common_group(&views)
            && !views.keys().any(|group| group.is_in_catalog())
        {
            let paths: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
            return Err(RecoveryError::NoState { paths: paths.join(", "), group });
        }
        let mut unreadable = onefold_image::Missing::default();
        let lacks_system = !views.contains_key(&GroupId::SYSTEM);
        for group in COMMON_GROUPS {
            views.entry(group).or_insert_with(|| {
                unreadable.add(contents_of(group), "other nodes hold that group".to_owned());
                empty_view()
            });
        }
        let cluster = nodes[0].data_dir.formed.cluster;
        let catalog = catalog_of_all(&views, nodes[0].data_dir.node)?;
        add_lost_replicas(&nodes, &catalog, &mut unreadable);
        views.retain(|group, _| {
            group.namespace_index().is_none() || catalog.of_group(*group).is_some()
        });
        let time = nodes.iter().map(|node| node.newest_entry).max().unwrap_or_default();
        let namespace = Namespaces::of(&views, time).map_err(RecoveryError::data)?;
        views.extend(namespace.views.clone());
        let mut stopped =
            Self { cluster, views, histories, namespace, catalog, lacks_system, unreadable, nodes };
        for group in damaged {
            if group.is_namespace() {
                stopped.omit_unreadable_buckets(group);
            } else if group != GroupId::SYSTEM {
                stopped.omit_unreadable_keyspace(group);
            }
        }
        Ok(stopped)
    }

    /// Leaves whole buckets out: a row that is skipped could let an older file of the same name show.
    fn omit_unreadable_buckets(&mut self, group: GroupId) {
        let Some(view) = self.views.get(&group) else { return };
        for (bucket, holder) in self.namespace.buckets.clone() {
            if holder == group && Query(view).visit(&bucket, None, &mut |_| true).is_err() {
                self.namespace.buckets.remove(&bucket);
                let reason = "the table is damaged there, so the bucket is left out";
                self.unreadable.add(format!("/{bucket}/"), reason.to_owned());
            }
        }
    }

    fn omit_unreadable_keyspace(&mut self, group: GroupId) {
        let Some(view) = self.views.get(&group) else { return };
        let store = StoreImage(view);
        if store.head().is_ok() && store.visit(None, None, &mut |_| true).is_ok() {
            return;
        }
        let reason = "the table is damaged there, so its keys and users are left out";
        let name = self.catalog.of_group(group).map_or(DEFAULT_KEYSPACE, |record| &record.name);
        self.unreadable.add(Part::Keyspace(name.to_owned()).to_string(), reason.to_owned());
        self.views.remove(&group);
        // Every image has the default keyspace.
        if group == GroupId::KV {
            self.views.insert(group, empty_view());
        }
    }

    /// What damaged logs and tables lack, in words for an operator.
    pub fn losses(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for node in &self.nodes {
            let path = node.data_dir.path.display();
            lines.extend(
                node.losses.iter().map(|loss| format!("in the damaged log of {path}, {loss}")),
            );
        }
        for item in &self.unreadable.items {
            lines.push(format!("{}: {}", item.name, item.reason));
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

/// Names the replicas that damaged tables have made useless. They may have been ahead of all others.
fn add_lost_replicas(nodes: &[StoppedNode], catalog: &Catalog, lost: &mut onefold_image::Missing) {
    for node in nodes {
        let path = node.data_dir.path.display();
        for group in &node.groups.lost {
            let name = format!("what only {path} has of {}", catalog.shown_name(*group));
            lost.add(name, "its log cannot be applied to the damaged table".to_owned());
        }
    }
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

fn empty_view() -> SpaceView {
    SpaceView::whole(Arc::new(MemoryTable::new()))
}

/// What an image lacks without one of the cluster's own groups.
fn contents_of(group: GroupId) -> String {
    match group {
        GroupId::SYSTEM => Part::Records.to_string(),
        GroupId::KV => Part::Keyspace(DEFAULT_KEYSPACE.to_owned()).to_string(),
        _ => format!("the buckets of {}", group_name(group)),
    }
}
