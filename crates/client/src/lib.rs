//! The Rust client of an Onefold cluster.
//!
//! A [`Client`] knows the addresses of some nodes, any of which answers anything. What it hands out
//! are the same traits that a node uses inside, so that a program does not see where it runs:
//!
//! ```no_run
//! use onefold_client::Client;
//! use onefold_client::kv::{PutRequest, RangeRequest};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let client = Client::connect(vec!["127.0.0.1:7000".to_owned()]).await?;
//!     client.kv().put(PutRequest::new("colour", "blue")).await?;
//!     let found = client.kv().range(RangeRequest::key("colour")).await?;
//!     assert_eq!(found.kvs[0].value, "blue");
//!     Ok(())
//! }
//! ```
//!
//! Beside this crate a program needs tokio. What the methods take and answer is in [`kv`], [`files`],
//! [`mapreduce`] and [`admin`]; `examples/first_steps.rs` uses each once.
//!
//! The default feature `engines` adds what runs jobs in this process, such as `mapreduce::run_local`. A program that
//! only talks to a cluster builds half as many crates with `default-features = false`; `docs/client.md` lists what
//! differs.
//!
//! Retries are safe: what a client repeats travels with a session and a sequence number and is
//! executed once.

mod access_keys;
mod accounts;
mod compat;
mod disks;
mod doctor;
mod logins;
mod named_keys;
mod owners;
mod placement;
mod providers;
mod quotas;
mod removed_buckets;
mod services;
mod storage;
mod webhooks;
mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{
    AddNode, AddUser, ChangeRights, ClusterStatus, CreateAccountKey, CreateKeyspace, CreateS3Key,
    CreateUserKey, DeleteKeyspace, DrainNode, FindKeyspace, FinishUpgrade, GetClusterStatus,
    GetMembers, GetUpgrade, Holder, HolderInfo, Invitation, InviteNode, KeyspaceInfo, LimitsChange,
    ListKeyspaces, ListNodes, ListRights, ListS3Accounts, ListS3Keys, ListUsers, NewAccountKey,
    NewKeyspace, NewNode, NewS3Key, NodeDrain, NodeInfo, NodeRemoval, RemoveGroup, RemoveNode,
    RemoveS3Key, RemoveUser, RightsChange, S3Account, S3Key, S3KeyName, ScrubFiles, SetKeyspace,
    SetObjectOwnership, Upgrade, User,
};
use onefold_files::{NativeFiles, RemoteFiles};
use onefold_kv::{Kv, RemoteKv};
use onefold_mapreduce::{MapReduce, RemoteMapReduce};
use onefold_tls::{Connector, Keys, Protocol};
use onefold_transport::{AnyNode, Attempts, Class, Identity, Method, Persistence};
use onefold_types::tagged::{Record, Tagged};
use onefold_types::{ClusterId, GroupId, NodeId, Timestamp};

pub use crate::services::ServiceFilesCopy;
pub use bytes::Bytes;
pub use onefold_admin as admin;
pub use onefold_admin::Members;
pub use onefold_files as files;
pub use onefold_kv as kv;
pub use onefold_mapreduce as mapreduce;
pub use onefold_tls::{Login, Role, TlsError};
pub use onefold_transport::{CallError, RemoteCode};
pub use onefold_types as types;

/// How long a node may take to answer an operator's call.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a keyspace may take to serve. That is many rounds between zones, and a second attempt finds its name taken.
const CREATION_TIMEOUT: Duration = Duration::from_secs(45);

/// How long the nodes may take to try the target of backups.
const SCHEDULE_TIMEOUT: Duration = Duration::from_secs(90);

/// How often all nodes are asked before it is given up: on a busy cluster none may greet in time at first.
const ROUNDS: usize = 2;

/// Why a client can't do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No addresses.
    #[error("no address of a node was given; give one as HOST:PORT")]
    NoAddress,
    /// Something that is no address.
    #[error("{0:?} is not the address of a node; write it as HOST:PORT")]
    BadAddress(String),
    /// No node answered.
    #[error(transparent)]
    Call(#[from] CallError),
}

impl ClientError {
    /// Whether the request was sent and not answered, so that it may have been carried out.
    pub fn is_unanswered(&self) -> bool {
        matches!(self, Self::Call(error) if error.remote_code().is_none() && !error.is_unsent())
    }

    fn has_code(&self, code: RemoteCode) -> bool {
        matches!(self, Self::Call(error) if error.remote_code() == Some(code))
    }
}

/// A cluster, seen from outside. Cheap to clone; clones share their connections.
#[derive(Clone)]
pub struct Client {
    nodes: AnyNode,
    identity: Identity,
    tls: Option<(Keys, Connector)>,
}

impl Client {
    /// A client of the cluster that has nodes at these peer addresses. Connects when it is first
    /// used; must be used within a tokio runtime.
    ///
    /// # Errors
    /// When there is no address, or one is not `HOST:PORT`.
    pub fn new(addresses: Vec<String>) -> Result<Self, ClientError> {
        Self::with_identity(addresses, Identity::CLIENT, None)
    }

    /// A client of this cluster and no other: a node of another one that listens at one of the addresses
    /// is refused.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn of_cluster(cluster: ClusterId, addresses: Vec<String>) -> Result<Self, ClientError> {
        Self::with_identity(addresses, Identity { cluster: Some(cluster), node: None }, None)
    }

    /// The same client for an encrypted cluster.
    ///
    /// ```no_run
    /// # use onefold_client::{Client, Login};
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let login = Login::read("login.pem")?;
    /// let client = Client::new(login.addresses.clone())?.with_login(&login)?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// When the login's authority cannot be used.
    pub fn with_login(&self, login: &Login) -> Result<Self, TlsError> {
        let tls = (login.keys.clone(), Connector::new(Protocol::Peer, &login.keys)?);
        let client = Self::with_identity(self.addresses().to_vec(), self.identity, Some(tls));
        Ok(client.expect("the addresses were good before"))
    }

    /// The keys of its login.
    pub fn keys(&self) -> Option<&Keys> {
        self.tls.as_ref().map(|(keys, _)| keys)
    }

    /// A client with the same login that asks these nodes, and with `cluster` only if they are of that one.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn at(
        &self,
        cluster: Option<ClusterId>,
        addresses: Vec<String>,
    ) -> Result<Self, ClientError> {
        Self::with_identity(addresses, Identity { cluster, node: None }, self.tls.clone())
    }

    /// Finds the cluster that has a node at one of these addresses, and knows all its nodes from then
    /// on: the client goes on when those that were named are gone.
    ///
    /// # Errors
    /// As [`new`](Self::new), and when no node answers.
    pub async fn connect(addresses: Vec<String>) -> Result<Self, ClientError> {
        let asked = Self::new(addresses)?;
        let members = asked.members().await?;
        asked.among(&members)
    }

    /// The same client for who has asked for the [`members`](Self::members): it turns to them when the
    /// addresses that it has fail.
    ///
    /// # Errors
    /// When the address of a member is none.
    pub fn among(&self, members: &Members) -> Result<Self, ClientError> {
        let mut addresses = self.addresses().to_vec();
        // The one that answered comes first.
        addresses.rotate_left(self.nodes.preferred());
        addresses.extend_from_slice(&members.addresses);
        let mut seen = BTreeSet::new();
        addresses.retain(|address| seen.insert(address.clone()));
        self.at(Some(members.cluster), addresses)
    }

    /// The addresses of the nodes that are asked.
    pub fn addresses(&self) -> &[String] {
        self.nodes.addresses()
    }

    /// The way to the nodes, for crates that make calls of their own.
    pub fn any_node(&self) -> &AnyNode {
        &self.nodes
    }

    fn with_identity(
        addresses: Vec<String>,
        identity: Identity,
        tls: Option<(Keys, Connector)>,
    ) -> Result<Self, ClientError> {
        if addresses.is_empty() {
            return Err(ClientError::NoAddress);
        }
        for address in &addresses {
            if onefold_types::address::split(address).is_none() {
                return Err(ClientError::BadAddress(address.clone()));
            }
        }
        let connector = tls.as_ref().map(|(_, connector)| connector.clone());
        let nodes = AnyNode::from_outside(identity, connector, addresses);
        Ok(Self { nodes, identity, tls })
    }

    /// The default keyspace of the key-value store.
    pub fn kv(&self) -> Arc<dyn Kv> {
        Arc::new(RemoteKv::new(self.nodes.peers().clone(), GroupId::KV, self.addresses().to_vec()))
    }

    /// The keyspace of this name; `default` is the one that every cluster has.
    ///
    /// # Errors
    /// When there is none that serves, or no node answers.
    pub async fn keyspace(&self, name: &str) -> Result<Arc<dyn Kv>, ClientError> {
        let group = self.ask::<FindKeyspace>(&name.to_owned()).await?;
        Ok(Arc::new(RemoteKv::new(self.nodes.peers().clone(), group, self.addresses().to_vec())))
    }

    /// The file system.
    pub fn files(&self) -> Arc<dyn NativeFiles> {
        Arc::new(RemoteFiles::new(self.nodes.peers().clone(), self.addresses().to_vec()))
    }

    /// MapReduce.
    pub fn mapreduce(&self) -> Arc<dyn MapReduce> {
        Arc::new(RemoteMapReduce::new(self.nodes.peers().clone(), self.addresses().to_vec()))
    }

    /// How the cluster is, as the first node sees it that answers. [`report`](Self::report) tells more.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn status(&self) -> Result<ClusterStatus, ClientError> {
        self.ask::<GetClusterStatus>(&()).await
    }

    /// How the first node that answers is.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn node_status(&self) -> Result<admin::NodeStatus, ClientError> {
        self.ask::<admin::GetNodeStatus>(&()).await
    }

    /// Which cluster it is and where its nodes are, as the first node knows it that answers.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn members(&self) -> Result<Members, ClientError> {
        self.ask::<GetMembers>(&()).await
    }

    /// Every node that the cluster knows, removed ones included, by ascending number.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn nodes(&self) -> Result<Vec<NodeInfo>, ClientError> {
        self.ask::<ListNodes>(&()).await
    }

    /// Notes that a node may join at an address, and whose place it takes.
    ///
    /// # Errors
    /// When the cluster refuses it or cannot decide, or no node answers.
    pub async fn add_node(&self, node: NewNode) -> Result<Invitation, ClientError> {
        self.ask::<AddNode>(&node).await
    }

    /// A token with which one node joins, valid for so long and at most a week.
    ///
    /// # Errors
    /// When the cluster has no authority of its own or refuses it, or no node answers.
    pub async fn invite_node(&self, valid_for: Duration) -> Result<String, ClientError> {
        self.ask::<InviteNode>(&valid_for).await
    }

    /// Adds a user unless there is that one, and answers such a token for one login.
    ///
    /// # Errors
    /// When the cluster has no authority of its own or refuses it, or no node answers.
    pub async fn add_user(&self, user: User, valid_for: Duration) -> Result<String, ClientError> {
        self.ask::<AddUser>(&(user, valid_for)).await
    }

    /// The users, by name.
    ///
    /// # Errors
    /// When the cluster has no authority of its own or refuses it, or no node answers.
    pub async fn users(&self) -> Result<Vec<User>, ClientError> {
        self.ask::<ListUsers>(&()).await
    }

    /// Removes a user, whose logins stop working; says whether there was one.
    ///
    /// # Errors
    /// When the cluster has no authority of its own or refuses it, or no node answers.
    pub async fn remove_user(&self, name: &str) -> Result<bool, ClientError> {
        self.ask::<RemoveUser>(&name.to_owned()).await
    }

    /// Changes what a user or a group has.
    ///
    /// # Errors
    /// When the cluster refuses it, or no node answers.
    pub async fn change_rights(
        &self,
        holder: Holder,
        change: RightsChange,
    ) -> Result<(), ClientError> {
        self.ask::<ChangeRights>(&(holder, change)).await
    }

    /// Users, then groups, with what they have. Who is no administrator gets its own.
    ///
    /// # Errors
    /// When the cluster refuses it, or no node answers.
    pub async fn rights(&self) -> Result<Vec<HolderInfo>, ClientError> {
        let mut all: Vec<HolderInfo> = Vec::new();
        loop {
            let page = self.ask::<ListRights>(&all.last().map(|it| it.holder.clone())).await?;
            if page.is_empty() {
                return Ok(all);
            }
            all.extend(page);
        }
    }

    /// Whether rights were ever taken from a user or a group of this name.
    ///
    /// # Errors
    /// When the node runs a release before 0.5.0, or no node answers.
    pub async fn match_holder(
        &self,
        holder: &Holder,
    ) -> Result<onefold_admin::HolderMatch, ClientError> {
        self.ask::<onefold_admin::MatchHolder>(holder).await
    }

    /// Removes a group; says whether there was one.
    ///
    /// # Errors
    /// When the cluster refuses it, or no node answers.
    pub async fn remove_group(&self, name: &str) -> Result<bool, ClientError> {
        self.ask::<RemoveGroup>(&name.to_owned()).await
    }

    /// Creates an access key that may do what its user may, and goes with that user.
    ///
    /// # Errors
    /// When the cluster refuses it, or no node answers.
    pub async fn create_user_key(&self, user: &str, key: NewS3Key) -> Result<S3Key, ClientError> {
        let is_named = key.access_key.is_some();
        self.ask_for_key::<CreateUserKey>(&(user.to_owned(), key), is_named).await
    }

    /// How far an upgrade is.
    ///
    /// # Errors
    /// When the cluster refuses it, or no node answers.
    pub async fn upgrade(&self) -> Result<Upgrade, ClientError> {
        self.ask::<GetUpgrade>(&()).await
    }

    /// Switches on what only the new release knows. There is no way back to the one before.
    ///
    /// # Errors
    /// When the cluster refuses it, or no node answers.
    pub async fn finish_upgrade(&self) -> Result<Upgrade, ClientError> {
        self.ask::<FinishUpgrade>(&()).await
    }

    /// The schedule of backups and what came of it, if there is one.
    ///
    /// # Errors
    /// When the cluster refuses it, or no node answers.
    pub async fn backup_schedule(&self) -> Result<Option<admin::BackupSchedule>, ClientError> {
        self.ask::<admin::GetBackupSchedule>(&()).await
    }

    /// Has the cluster back itself up regularly, instead of as it did so far.
    ///
    /// # Errors
    /// When a node cannot use the target, the cluster refuses it, or no node answers.
    pub async fn set_backup_schedule(&self, plan: admin::BackupPlan) -> Result<(), ClientError> {
        self.ask_with::<admin::SetBackupSchedule>(&plan, Bytes::new(), SCHEDULE_TIMEOUT).await
    }

    /// Ends the schedule of backups, and one that it is making; says whether there was a schedule.
    ///
    /// # Errors
    /// When the cluster refuses it, or no node answers.
    pub async fn remove_backup_schedule(&self) -> Result<bool, ClientError> {
        self.ask::<admin::RemoveBackupSchedule>(&()).await
    }

    /// Begins to remove a node; [`nodes`](Self::nodes) tells when it is removed.
    ///
    /// # Errors
    /// When the cluster refuses it or cannot decide, or no node answers.
    pub async fn remove_node(&self, removal: NodeRemoval) -> Result<(), ClientError> {
        self.ask::<RemoveNode>(&removal).await
    }

    /// Begins to drain a node, or takes that back; [`nodes`](Self::nodes) tells when it is drained.
    ///
    /// # Errors
    /// When the cluster refuses it or cannot decide, or no node answers.
    pub async fn drain_node(&self, drain: NodeDrain) -> Result<(), ClientError> {
        self.ask::<DrainNode>(&drain).await
    }

    /// Every keyspace of the key-value store, the default one first, the others by name.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn keyspaces(&self) -> Result<Vec<KeyspaceInfo>, ClientError> {
        self.ask::<ListKeyspaces>(&()).await
    }

    /// Creates a keyspace. It serves if the answer says that it is active.
    ///
    /// # Errors
    /// When the cluster refuses it or cannot decide, or no node answers.
    pub async fn create_keyspace(&self, new: NewKeyspace) -> Result<KeyspaceInfo, ClientError> {
        self.ask_with::<CreateKeyspace>(&new, Bytes::new(), CREATION_TIMEOUT).await
    }

    /// Changes what bounds a keyspace.
    ///
    /// # Errors
    /// When there is no such keyspace, or no node answers.
    pub async fn set_keyspace(&self, change: LimitsChange) -> Result<(), ClientError> {
        self.ask::<SetKeyspace>(&change).await
    }

    /// Begins to delete a keyspace with all that is in it; [`keyspaces`](Self::keyspaces) tells when
    /// it is gone.
    ///
    /// # Errors
    /// When the cluster refuses it or cannot decide, or no node answers.
    pub async fn delete_keyspace(&self, name: &str) -> Result<(), ClientError> {
        self.ask::<DeleteKeyspace>(&name.to_owned()).await
    }

    /// Has every node that answers read and verify all file data that it holds, and says when each
    /// began. The file system's usage shows how far they are.
    ///
    /// # Errors
    /// When the file system has no leader, or no node answers.
    pub async fn scrub_files(&self) -> Result<BTreeMap<NodeId, Timestamp>, ClientError> {
        self.ask::<ScrubFiles>(&()).await
    }

    /// Creates an access key of the S3 API, or replaces the one of that name.
    ///
    /// # Errors
    /// When the key's name or secret is not allowed, or no node answers.
    pub async fn create_s3_key(&self, key: NewS3Key) -> Result<S3Key, ClientError> {
        self.ask_for_key::<CreateS3Key>(&key, key.access_key.is_some()).await
    }

    /// Creates an access key of an account, or replaces the one of that name.
    ///
    /// # Errors
    /// When the account's or the key's name or the secret is not allowed, or no node answers.
    pub async fn create_account_key(&self, key: NewAccountKey) -> Result<S3Key, ClientError> {
        self.ask_for_key::<CreateAccountKey>(&key, key.key.access_key.is_some()).await
    }

    /// The accounts of the S3 API that have keys, with these.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn s3_accounts(&self) -> Result<Vec<S3Account>, ClientError> {
        self.ask::<ListS3Accounts>(&()).await
    }

    /// Sets, if one is given, the object ownership of buckets that are created without one; answers the
    /// one that holds.
    ///
    /// # Errors
    /// When there is none of that name, or no node answers.
    pub async fn object_ownership(&self, name: Option<String>) -> Result<String, ClientError> {
        self.ask::<SetObjectOwnership>(&name).await
    }

    /// The access keys, without their secrets.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn s3_keys(&self) -> Result<Vec<S3KeyName>, ClientError> {
        self.ask::<ListS3Keys>(&()).await
    }

    /// Removes an access key; says whether there was one.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn remove_s3_key(&self, access_key: &str) -> Result<bool, ClientError> {
        self.ask::<RemoveS3Key>(&access_key.to_owned()).await
    }

    /// A link with which a browser signs in to the console once, as this client's user.
    ///
    /// # Errors
    /// When no node answers, or the one that does has no console.
    pub async fn console_link(&self) -> Result<admin::ConsoleLink, ClientError> {
        self.ask::<admin::OpenConsole>(&()).await
    }

    /// Asks one node after the other. Everything asked this way can be asked twice.
    ///
    /// It is public for the command line, whose features declare their own calls. It is no stable API.
    #[doc(hidden)]
    pub async fn ask<M: Method>(&self, request: &M::Request) -> Result<M::Response, ClientError> {
        self.ask_with::<M>(request, Bytes::new(), ADMIN_TIMEOUT).await
    }

    /// [`Self::ask`] for a response with tagged fields.
    #[doc(hidden)]
    pub async fn ask_tagged<M, T>(&self, request: &M::Request) -> Result<T, ClientError>
    where
        M: Method<Response = Tagged<T>>,
        T: Record,
    {
        decoded::<M, T>(&self.ask::<M>(request).await?)
    }

    /// As [`Self::ask`] for a request that must not be carried out twice. It fails when an answer is lost.
    async fn ask_once<M: Method>(&self, request: &M::Request) -> Result<M::Response, ClientError> {
        let persistence = Persistence::UntilDoubt { rounds: ROUNDS };
        self.ask_until::<M>(request, Bytes::new(), ADMIN_TIMEOUT, persistence).await
    }

    async fn ask_with<M: Method>(
        &self,
        request: &M::Request,
        body: Bytes,
        timeout: Duration,
    ) -> Result<M::Response, ClientError> {
        let persistence = Persistence::AtLeast { rounds: ROUNDS, time: Duration::ZERO };
        self.ask_until::<M>(request, body, timeout, persistence).await
    }

    async fn ask_until<M: Method>(
        &self,
        request: &M::Request,
        body: Bytes,
        timeout: Duration,
        persistence: Persistence,
    ) -> Result<M::Response, ClientError> {
        // What one node refuses, another one would refuse, too.
        let attempts = Attempts { class: Class::Call, timeout, persistence, is_final: |_| true };
        Ok(self.nodes.call::<M>(request, body, attempts).await?.response)
    }
}

/// The record in a method's answer.
fn decoded<M: Method, T: Record>(answer: &Tagged<T>) -> Result<T, ClientError> {
    answer.decode().map_err(|error| {
        ClientError::Call(CallError::Protocol {
            address: "the cluster".to_owned(),
            method: M::NAME,
            reason: error.to_string(),
            unsent: false,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn addresses_are_checked_before_anything_is_tried() {
        assert!(matches!(Client::new(Vec::new()), Err(ClientError::NoAddress)));
        for address in ["node", ":7000", "node:", "node:port"] {
            let error = Client::new(vec![address.to_owned()]).err();
            assert!(matches!(error, Some(ClientError::BadAddress(_))), "{address}");
        }
    }

    #[tokio::test]
    async fn a_cluster_that_is_not_there_is_named() {
        let client = Client::new(vec!["127.0.0.1:1".to_owned()]).expect("a fine address");
        let error = client.status().await.expect_err("nobody listens on port 1");
        assert!(error.to_string().contains("127.0.0.1:1"), "{error}");
    }
}
