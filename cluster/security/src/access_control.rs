//! Security on a node that serves: what it needs of the other parts, and what it gives to the ports.

use std::ops::Deref;
use std::sync::Arc;

use futures::future::BoxFuture;
use onefold_admin::BackupPlan;
use onefold_authz::Principal;
use onefold_authz::s3::Policy;
use onefold_files::LocalFiles;
use onefold_kv::RoutedKv;
use onefold_mapreduce::{JobId, MapReduceError};
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_records::Consistency;
use onefold_services::ServicesNode;
use onefold_transport::{Peers, RemoteCode, RemoteError};
use onefold_types::{Feature, GroupId, NodeId};

use crate::{S3Keys, Security};

/// What access control asks of the parts of a node that stand above it.
pub trait Cluster: Send + Sync {
    /// The nodes of the cluster, this one included.
    fn members(&self) -> Vec<NodeId>;

    /// The name of the keyspace that a group holds.
    fn keyspace_name(&self, group: GroupId) -> Option<String>;

    /// The group that holds a keyspace.
    fn keyspace_group(&self, name: &str) -> Option<GroupId>;

    /// Refuses `what` until the cluster's level has its feature.
    fn require_feature<'a>(
        &'a self,
        feature: Feature,
        what: &'a str,
    ) -> BoxFuture<'a, Result<(), RemoteError>>;

    /// Whether the cluster's level is known to have a feature.
    fn has_feature(&self, feature: Feature) -> BoxFuture<'_, bool>;

    /// Whether this user submitted a job.
    fn is_job_owner<'a>(
        &'a self,
        job: JobId,
        user: &'a Principal,
    ) -> BoxFuture<'a, Result<bool, MapReduceError>>;

    /// Sets the schedule of backups, which then runs with the rights of `owner`.
    fn set_backup_schedule(
        &self,
        plan: BackupPlan,
        owner: Principal,
    ) -> BoxFuture<'_, Result<(), RemoteError>>;
}

/// What [`AccessControl`] is made of.
pub struct Parts {
    /// This node.
    pub id: NodeId,
    /// Its peer address, which tokens name.
    pub advertise: String,
    /// Where browsers reach its console.
    pub http_address: String,
    /// Whether its data directory is encrypted.
    pub is_encrypted_at_rest: bool,
    /// Its certificates and audit log.
    pub security: Security,
    /// Connections to the other nodes.
    pub peers: Peers,
    /// The system keyspace, which holds users, groups and tokens.
    pub system: RoutedKv,
    /// The access keys in that keyspace.
    pub keys: S3Keys,
    /// The file system, for the policies and ACLs of buckets.
    pub files: LocalFiles,
    /// Records who owns each service; none on a node that runs no services.
    pub services: Option<ServicesNode>,
    /// Membership, keyspaces, upgrades, jobs and backups.
    pub cluster: Arc<dyn Cluster>,
}

/// Manages users, groups, logins and access keys, and enforces their rights at the ports of one node.
pub struct AccessControl(Parts);

impl Deref for AccessControl {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.0
    }
}

impl AccessControl {
    /// Reads users and access keys from this node's replica, if it has one, so that the first clients are known.
    pub async fn start(parts: Parts) -> Arc<Self> {
        let control = Arc::new(Self(parts));
        let Parts { security, system, keys, .. } = &control.0;
        if system.is_local()
            && security.directory.load(system, Consistency::Serializable).await.is_ok()
        {
            // `follow_keys` tries again.
            drop(keys.load(Consistency::Serializable).await);
        } else {
            security.directory.set_unread();
        }
        control
    }

    /// Keeps this node's view of the users current. Never ends.
    pub(crate) async fn follow_users(&self, worker: &onefold_worker::Worker) {
        self.security.directory.follow(&self.system, worker).await;
    }

    /// Keeps this node's copy of the access keys current. Never ends.
    pub(crate) async fn follow_keys(&self, worker: &onefold_worker::Worker) {
        self.keys.follow(worker).await;
    }

    /// The name of the users' keyspace that a group holds.
    pub(crate) fn keyspace_of(&self, group: GroupId) -> Option<String> {
        if group == GroupId::KV {
            return Some(DEFAULT_NAME.to_owned());
        }
        self.cluster.keyspace_name(group).filter(|_| group.is_keyspace())
    }

    /// Refuses the policy of a key or user while some node could not read it.
    pub(crate) async fn check_level_for(&self, policy: Option<&str>) -> Result<(), RemoteError> {
        let Some(Ok(policy)) = policy.map(Policy::of_key) else { return Ok(()) };
        if policy.needs_level_5() && !self.cluster.has_feature(Feature::TextNames).await {
            return Err(RemoteError::new(RemoteCode::Conflict, Policy::NEEDS_LEVEL_5));
        }
        if policy.needs_level_4() && !self.cluster.has_feature(Feature::ImportedPolicies).await {
            return Err(RemoteError::new(RemoteCode::Conflict, Policy::NEEDS_LEVEL_4));
        }
        if policy.needs_level_3() && !self.cluster.has_feature(Feature::PolicyConditions).await {
            return Err(RemoteError::new(RemoteCode::Conflict, Policy::NEEDS_LEVEL_3));
        }
        Ok(())
    }

    /// False also for a job that does not exist, so that nobody learns which do.
    pub(crate) async fn owns_job(&self, job: JobId, user: &Principal) -> Result<bool, RemoteError> {
        match self.cluster.is_job_owner(job, user).await {
            Err(MapReduceError::NoSuchJob { .. }) => Ok(false),
            known => {
                known.map_err(|error| RemoteError::new(RemoteCode::Unavailable, error.to_string()))
            }
        }
    }
}
