//! Wires `onefold-security` to the configuration and the other parts of a node.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use onefold_admin::BackupPlan;
use onefold_authz::Principal;
use onefold_data_dir::DataDir;
use onefold_mapreduce::{JobId, MapReduceError, MapReduceNode};
use onefold_membership::Membership;
use onefold_membership::addresses::client_address;
use onefold_security::{AccessControl, Cluster, Parts, S3Keys, Security, SecurityError, Startup};
use onefold_transport::RemoteError;
use onefold_types::{Feature, GroupId, NodeId};

use crate::config::NodeConfig;
use crate::open::Systems;

/// Finds or makes the node's certificates. With a token it may wait for the cluster.
pub(crate) async fn open(
    config: &NodeConfig,
    data_dir: &DataDir,
) -> Result<Security, SecurityError> {
    Security::open(&Startup {
        security: &config.security,
        data_dir: &config.data_dir,
        vault: data_dir.vault(),
        advertise: &config.advertise,
        hosts: hosts(config),
        cluster: data_dir.formed().map(|formed| formed.cluster),
        is_new: data_dir.formed().is_none() && !data_dir.is_log_begun(),
        has_peers: config.join.iter().chain(data_dir.rejoins()).any(|it| *it != config.advertise),
    })
    .await
}

pub(crate) async fn access_control(
    config: &NodeConfig,
    security: &Security,
    member: &Arc<Membership>,
    systems: &Systems,
) -> Arc<AccessControl> {
    AccessControl::start(Parts {
        id: member.id,
        advertise: config.advertise.clone(),
        http_address: client_address(&config.advertise, &config.http_listen),
        is_encrypted_at_rest: config.security.at_rest.is_some(),
        security: security.clone(),
        peers: member.peers.clone(),
        system: member.system.clone(),
        keys: S3Keys::new(Arc::new(member.system.clone())),
        files: systems.files.files(),
        services: systems.services.clone(),
        cluster: Arc::new(MemberCluster {
            member: member.clone(),
            mapreduce: systems.mapreduce.clone(),
        }),
    })
    .await
}

/// The cluster as access control asks it.
struct MemberCluster {
    member: Arc<Membership>,
    mapreduce: Arc<MapReduceNode>,
}

impl Cluster for MemberCluster {
    fn members(&self) -> Vec<NodeId> {
        self.member.registry.get().members().map(|record| record.id).collect()
    }

    fn keyspace_name(&self, group: GroupId) -> Option<String> {
        self.member.catalog.get().of_group(group).map(|record| record.name.clone())
    }

    fn keyspace_group(&self, name: &str) -> Option<GroupId> {
        self.member.catalog.get().all.values().find(|it| it.name == name).map(|record| record.group)
    }

    fn require_feature<'a>(
        &'a self,
        feature: Feature,
        what: &'a str,
    ) -> BoxFuture<'a, Result<(), RemoteError>> {
        Box::pin(async move { self.member.level.require(feature, what).await })
    }

    fn has_feature(&self, feature: Feature) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.member.level.confirm(feature).await })
    }

    fn is_job_owner<'a>(
        &'a self,
        job: JobId,
        user: &'a Principal,
    ) -> BoxFuture<'a, Result<bool, MapReduceError>> {
        Box::pin(async move { self.mapreduce.is_owner(job, user).await })
    }

    fn set_backup_schedule(
        &self,
        plan: BackupPlan,
        owner: Principal,
    ) -> BoxFuture<'_, Result<(), RemoteError>> {
        Box::pin(
            async move { onefold_backup::scheduler::set(&self.member, plan, Some(owner)).await },
        )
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
