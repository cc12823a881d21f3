//! Finds or creates the keyspaces that hold the durable logs of services.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use onefold_admin::{
    CreateKeyspace, FindKeyspace, History, KeyspaceLimits, NewKeyspace, NodeState,
};
use onefold_kv::Keyspaces;
use onefold_membership::Membership;
use onefold_membership::placement::claims::LeaderClaims;
use onefold_node_core::catalog::{change, service_log_shards};
use onefold_node_core::grants::{is_reserved, service_log_name};
use onefold_services::Journals;
use onefold_transport::{CallError, RemoteCode};
use onefold_types::retry::RetryPolicy;
use onefold_types::{Feature, GroupId};

/// How long finding or creating a keyspace may take.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);

/// Revisions of it that are kept: what a log gave up is of no use.
const REVISIONS: u64 = 1;

/// The keyspaces for the logs of services. Each is created when the first service needs it.
pub struct ServiceLogs {
    member: Arc<Membership>,
    claims: LeaderClaims,
}

impl Journals for ServiceLogs {
    fn shards(&self) -> u16 {
        // An earlier release would look for every log in the first shard.
        if !self.member.level.has(Feature::ServiceLogShards) {
            return 1;
        }
        service_log_shards(self.member.registry.get().having(|it| it == NodeState::Active).count())
    }

    fn group(&self, shard: u16) -> BoxFuture<'_, Result<GroupId, String>> {
        Box::pin(async move {
            let name = service_log_name(shard);
            let opened = self.open(&name).await;
            opened.map_err(|error| format!("its log's keyspace {name} cannot be had: {error}"))
        })
    }

    fn note_write(&self, group: GroupId) {
        self.claims.note_write(&self.member, group);
    }
}

impl ServiceLogs {
    /// Those of this node's cluster.
    pub fn new(member: Arc<Membership>) -> Self {
        Self { member, claims: LeaderClaims::default() }
    }

    /// Keeps the clients of the peer port from changing keys in these keyspaces.
    pub fn reserve(member: &Membership, stores: &Keyspaces) {
        let catalog = member.catalog.subscribe();
        stores.reserve(Box::new(move |group| {
            group.is_in_catalog()
                && catalog.borrow().of_group(group).is_some_and(|record| is_reserved(&record.name))
        }));
    }

    async fn open(&self, name: &String) -> Result<GroupId, CallError> {
        let Membership { id, peers, catalog, .. } = &*self.member;
        if let Ok(group) = change::serving(&catalog.get(), name) {
            return Ok(group);
        }
        let give_up = Instant::now() + OPEN_TIMEOUT;
        let mut backoff = RetryPolicy::ELECTION.backoff();
        loop {
            match peers.ask::<FindKeyspace>(*id, name, OPEN_TIMEOUT).await {
                Ok(group) => return Ok(group),
                Err(error) if Instant::now() >= give_up => return Err(error),
                Err(error) if error.remote_code() == Some(RemoteCode::NotFound) => {
                    self.create(name).await?;
                }
                // Another node may be creating it.
                Err(error) => tracing::debug!("looking for the logs of services: {error}"),
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    async fn create(&self, name: &str) -> Result<(), CallError> {
        let history = Some(History::Revisions(REVISIONS));
        let limits = KeyspaceLimits { quota_bytes: Some(0), history };
        let new = NewKeyspace { name: name.to_owned(), port: None, limits };
        match self.member.peers.ask::<CreateKeyspace>(self.member.id, &new, OPEN_TIMEOUT).await {
            Err(CallError::Remote(error)) if error.code != RemoteCode::AlreadyExists => {
                Err(error.into())
            }
            _ => Ok(()),
        }
    }
}
