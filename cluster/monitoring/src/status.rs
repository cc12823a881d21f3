//! This node's ports and replicas, and what else placement has to know of it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use futures::future::BoxFuture;
use onefold_admin::{
    GetKeyspaceUsage, GetMembers, GetNodeStatus, GetScopedStatus, GroupMembers, GroupReport,
    KeyspaceState, KeyspaceUsage, Members, NodeState, NodeStatus, Role, ScrubFiles, StatusScope,
};
use onefold_data_dir::SharedDataDir;
use onefold_files::{Disks, FileSystem, LocalFiles, Usage};
use onefold_keyspaces::ServedKeyspaces;
use onefold_kv::{Keyspaces, LocalKv};
use onefold_log::Log;
use onefold_membership::Membership;
use onefold_membership::placement::LocalNode;
use onefold_node_core::catalog::KeyspaceRecord;
use onefold_node_core::grants::service_log_name;
use onefold_node_core::placement::Contents;
use onefold_node_core::registry::{NodeRecord, Registry};
use onefold_services::ServicesNode;
use onefold_table::Table;
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::{GroupId, NodeId};

use crate::time_limit::time_limit;

/// What a node keeps on its disk.
#[derive(Clone)]
pub struct Storage {
    /// The write-ahead log.
    pub log: Log,
    /// The table.
    pub table: Arc<dyn Table>,
    /// Whether the node has started on a damaged table, since nothing could replace that.
    pub has_kept_damage: bool,
    /// Declared last, so that it stays locked until the other two are closed.
    pub data_dir: SharedDataDir,
}

/// Where a node listens for clients.
pub struct ListenAddresses {
    /// For etcd clients.
    pub etcd: String,
    /// For S3 clients.
    pub s3: String,
    /// For probes, metrics and the console.
    pub http: String,
}

/// What this node's status is read from.
pub struct LocalStatus {
    /// Its groups.
    pub member: Arc<Membership>,
    /// When it began to open its data.
    pub started: Instant,
    /// The memory from which it has sized its caches and buffers.
    pub memory_bytes: u64,
    /// Its ports.
    pub listens: ListenAddresses,
    /// Its replicas of keyspaces.
    pub stores: Keyspaces,
    /// The keyspaces whose clients it serves.
    pub served: ServedKeyspaces,
    /// Its file system.
    pub files: LocalFiles,
    /// Its disks for chunks.
    pub disks: Arc<Disks>,
    /// Its services, if it runs any.
    pub services: Option<ServicesNode>,
    /// Its log and table.
    pub storage: Storage,
}

/// Enters the methods into the node's router.
pub fn register(local: &Arc<LocalStatus>, router: &mut Router) {
    router.answer(GetNodeStatus, local, async |local, ()| Ok(local.status(StatusScope::Full)));
    router.answer_node(GetScopedStatus, local, async |local, _, scope| Ok(local.status(scope)));
    router.answer(GetMembers, &local.member, async |member, ()| {
        // The registry learns of a move later than the connections do.
        let address_of = |record: &NodeRecord| {
            member.peers.address(record.id).unwrap_or_else(|| record.address.clone())
        };
        let addresses = member.registry.get().members().map(address_of).collect();
        Ok(Members { cluster: member.cluster, addresses })
    });
    router.answer(GetKeyspaceUsage, local, async |local, ()| Ok(local.keyspace_usage()));
    router.answer(ScrubFiles, local, async |local, ()| {
        let began = local.files.scrub().await;
        began.map_err(|error| RemoteError::new(RemoteCode::Unavailable, error.to_string()))
    });
}

impl LocalNode for LocalStatus {
    fn status(&self, scope: StatusScope) -> NodeStatus {
        let report = |status: onefold_replica::GroupStatus| GroupReport {
            group: status.group,
            role: match status.role {
                onefold_replica::Role::Leader => Role::Leader,
                onefold_replica::Role::Follower => Role::Follower,
                onefold_replica::Role::Candidate | onefold_replica::Role::PreCandidate => {
                    Role::Candidate
                }
            },
            term: status.term,
            leader: status.leader,
            commit: status.commit,
            applied: status.applied,
            members: GroupMembers {
                voters: status.voters,
                outgoing: status.outgoing,
                learners: status.learners,
                joining: status.joining,
            },
            is_state_lost: status.is_state_lost,
        };
        let log = self.storage.log.status();
        NodeStatus {
            node: self.member.id,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_s: self.started.elapsed().as_secs(),
            etcd: self.listens.etcd.clone(),
            s3: self.listens.s3.clone(),
            http: self.listens.http.clone(),
            groups: self.member.host.status().into_iter().map(report).collect(),
            client_ports: self.served.ports(scope),
            serving: self.served.groups(scope),
            held: self.member.pinned.held(),
            log_bytes: log.bytes,
            log_writing_s: log.writing_for.as_secs(),
            table_bytes: self.storage.table.size_bytes(),
        }
    }

    /// A store that cannot be read is left out.
    fn keyspace_usage(&self) -> Vec<KeyspaceUsage> {
        let usage = |kv: &LocalKv| {
            let status = kv.status_here().ok()?;
            Some(KeyspaceUsage {
                group: kv.group(),
                keys: status.keys,
                revision: status.header.revision.get(),
                compacted: status.compacted.get(),
                live_bytes: status.live_bytes,
                history_bytes: status.history_bytes,
                quota_bytes: status.quota_bytes,
                is_full: status.is_full,
                watchers: kv.watchers_here() as u64,
                leases: kv.leases_here() as u64,
            })
        };
        self.stores.all_local().iter().filter_map(usage).collect()
    }

    fn service_with_log_in<'a>(
        &'a self,
        keyspace: &'a str,
    ) -> BoxFuture<'a, Result<Option<String>, RemoteError>> {
        Box::pin(async move {
            let Some(services) = &self.services else { return Ok(None) };
            let shards = services.log_shards().await;
            let shards = shards
                .map_err(|error| RemoteError::new(RemoteCode::Unavailable, error.to_string()))?;
            let found = shards.into_iter().find(|(_, shard)| service_log_name(*shard) == keyspace);
            Ok(found.map(|(service, _)| service))
        })
    }

    fn chunks_left<'a>(&'a self, registry: &'a Registry) -> BoxFuture<'a, BTreeMap<NodeId, u64>> {
        Box::pin(async move {
            let goes = |state| matches!(state, NodeState::Draining | NodeState::Removing);
            let going: Vec<NodeId> = registry.having(goes).map(|record| record.id).collect();
            if going.is_empty() {
                return BTreeMap::new();
            }
            let Some(usage) = self.files_usage().await else { return BTreeMap::new() };
            let is_needed = |id| {
                registry.state(id) == Some(NodeState::Removing)
                    && self.services.as_ref().is_some_and(|services| services.needs(id))
            };
            usage
                .leaving
                .into_iter()
                .filter(|(id, _)| going.contains(id) && !is_needed(*id))
                .collect()
        })
    }

    fn namespace_contents(&self) -> BoxFuture<'_, Contents> {
        Box::pin(async move {
            let survey = self.files.groups().survey().await.unwrap_or_default();
            Contents { bytes: survey.bytes, bucket_moves: survey.moves, parity: survey.parity }
        })
    }

    fn group_of_bucket<'a>(&'a self, bucket: &'a str) -> BoxFuture<'a, Option<GroupId>> {
        Box::pin(async move {
            // The read brings this node's route to the bucket up to date.
            self.files.head_bucket(bucket).await.ok()?;
            Some(self.files.groups().group_of(bucket))
        })
    }

    fn until_released(&self, group: GroupId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            match group.is_namespace() {
                true => self.files.groups().until_released(group).await,
                false => self.stores.until_released(group).await,
            }
        })
    }

    fn keep_etcd_users<'a>(&'a self, keyspace: &'a KeyspaceRecord) -> BoxFuture<'a, ()> {
        Box::pin(onefold_image::server::keep_etcd_users(&self.member, &self.stores, keyspace))
    }

    fn check_writable(&self) -> BoxFuture<'_, Result<(), RemoteError>> {
        Box::pin(async move { onefold_image::server::check_writable(&self.files).await })
    }
}

impl LocalStatus {
    pub(crate) fn keyspace_names(&self) -> BTreeMap<GroupId, String> {
        let catalog = self.member.catalog.get();
        catalog.all.values().map(|record| (record.group, record.name.clone())).collect()
    }

    /// The groups of the catalog that should be serving.
    pub(crate) fn active_groups(&self) -> Vec<GroupId> {
        let catalog = self.member.catalog.get();
        let active = catalog.all.values().filter(|record| record.state == KeyspaceState::Active);
        active.map(|record| record.group).collect()
    }

    /// What the file system holds, if it says so in time.
    pub(crate) async fn files_usage(&self) -> Option<Usage> {
        tokio::time::timeout(time_limit(&self.member), self.files.usage()).await.ok()?.ok()
    }
}
