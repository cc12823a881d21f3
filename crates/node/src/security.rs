//! Wires `onefold-security` to the configuration and the other parts of a node.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use onefold_admin::BackupPlan;
use onefold_authz::Principal;
use onefold_cipher::Key;
use onefold_mapreduce::{JobId, MapReduceError};
use onefold_security::{
    AccessControl, Cluster, MasterKeys, Parts, Security, SecurityError, Startup, has_sealed_ca,
    offline_connector,
};
use onefold_tls::Connector;
use onefold_transport::RemoteError;
use onefold_types::{GroupId, NodeId};

use crate::config::{NodeConfig, NodeError};
use crate::folder::Folder;
use crate::node::Node;
use crate::process::listening::client_address;

/// Finds or makes the node's certificates. With a token it may wait for the cluster.
pub(crate) async fn open(config: &NodeConfig, folder: &Folder) -> Result<Security, SecurityError> {
    Security::open(&Startup {
        security: &config.security,
        data_dir: &config.data_dir,
        vault: folder.vault(),
        advertise: &config.advertise,
        hosts: hosts(config),
        is_new: folder.formed().is_none() && !folder.is_log_begun(),
        has_peers: config.join.iter().chain(folder.rejoins()).any(|it| *it != config.advertise),
    })
    .await
}

pub(crate) async fn access_control(node: &Arc<Node>) -> Arc<AccessControl> {
    let config = &node.config;
    AccessControl::start(Parts {
        id: node.id,
        advertise: config.advertise.clone(),
        http_address: client_address(&config.advertise, &config.http_listen),
        is_encrypted_at_rest: config.security.at_rest.is_some(),
        security: node.security.clone(),
        peers: node.peers.clone(),
        system: node.system.clone(),
        keys: node.keys.clone(),
        files: node.files.files(),
        services: node.services.clone(),
        cluster: node.clone(),
    })
    .await
}

#[async_trait]
impl Cluster for Node {
    fn members(&self) -> Vec<NodeId> {
        self.registry.get().members().map(|record| record.id).collect()
    }

    fn keyspace_name(&self, group: GroupId) -> Option<String> {
        self.catalog.get().of_group(group).map(|record| record.name.clone())
    }

    fn keyspace_group(&self, name: &str) -> Option<GroupId> {
        self.catalog.get().all.values().find(|it| it.name == name).map(|record| record.group)
    }

    async fn require_upgrade(&self, what: &str) -> Result<(), RemoteError> {
        crate::upgrade::require(self, what).await
    }

    async fn is_job_owner(&self, job: JobId, user: &Principal) -> Result<bool, MapReduceError> {
        self.mapreduce.is_owner(job, user).await
    }

    async fn set_backup_schedule(
        &self,
        plan: BackupPlan,
        owner: Principal,
    ) -> Result<(), RemoteError> {
        crate::backups::set(self, plan, Some(owner)).await
    }
}

/// All that clients may call this node.
pub(crate) fn hosts(config: &NodeConfig) -> Vec<String> {
    let addresses = [
        &config.advertise,
        &config.listen,
        &config.etcd_listen,
        &config.s3_listen,
        &config.http_listen,
    ];
    let addresses = addresses.into_iter().chain(&config.etcd_advertise);
    let mut hosts: BTreeSet<_> =
        addresses.map(|it| onefold_types::address::bare_host(it).to_owned()).collect();
    hosts.retain(|host| !host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified()));
    hosts.extend(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    hosts.extend(config.s3_domain.iter().flat_map(|it| [it.clone(), format!("*.{it}")]));
    hosts.extend(config.security.names.iter().cloned());
    hosts.into_iter().collect()
}

/// A connector to the cluster of a stopped node that is encrypted at rest, if its folder has the authority.
///
/// # Errors
/// When the node runs, or the key does not open its folder.
pub fn connector_of_encrypted_folder(
    data_dir: &Path,
    key: Key,
) -> Result<Option<Connector>, NodeError> {
    if !has_sealed_ca(data_dir) {
        return Ok(None);
    }
    let mut folder = Folder::open(data_dir)?;
    folder.unlock(Some(&MasterKeys { current: key, old: None }))?;
    Ok(offline_connector(data_dir, folder.vault())?)
}
