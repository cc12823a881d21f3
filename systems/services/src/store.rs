//! The services in the system keyspace. A view is changed by test-and-set only, and mode, memory and the shard of a log
//! only together with it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use onefold_authz::{Denial, Principal};
use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyValue, Keyspaces, Kv, KvError,
    Operation, OperationResponse, PutRequest, RangeRequest, TxnRequest,
};
use onefold_pair::{Mode, ModuleId, View};
use onefold_records::{Record, Table, commit, schema};
use onefold_transport::{Class, Peers, RemoteCode};
use onefold_types::retry::RetryPolicy;
use onefold_types::service::Protocol;
use onefold_types::service_options::{HostName, ServiceKind, ServiceOptions, TrustedProxy};
use onefold_types::{Feature, GroupId, NodeId, Revision, Timestamp, tagged};
use serde::{Deserialize, Serialize};

use crate::hedged::HedgedKv;
use crate::methods::{CallBack, NOTHING};

pub(crate) const PREFIX: &str = schema::SERVICES.prefix;
pub(crate) const ENTRIES: &str = schema::SERVICE_ENTRIES.prefix;
pub(crate) const VIEWS: &str = schema::SERVICE_VIEWS.prefix;
pub(crate) const FAIL_OVERS: &str = schema::SERVICE_FAIL_OVERS.prefix;
pub(crate) const LOG_SHARDS: &str = schema::SERVICE_LOG_SHARDS.prefix;
pub(crate) const PROFILES: &str = schema::SERVICE_PROFILES.prefix;
pub(crate) const OPTIONS: Table<ServiceOptions> = schema::SERVICE_OPTIONS.of();

fn entry_of(service: &str) -> Record<Deployment> {
    schema::SERVICE_ENTRIES.of().record(service)
}

fn view_of(service: &str) -> Record<View> {
    schema::SERVICE_VIEWS.of().record(service)
}

fn fail_overs_of(service: &str) -> Record<u64> {
    schema::SERVICE_FAIL_OVERS.of().record(service)
}

fn log_shard_of(service: &str) -> Record<u16> {
    schema::SERVICE_LOG_SHARDS.of().record(service)
}

pub(crate) fn profile_of(service: &str) -> Record<Profile> {
    schema::SERVICE_PROFILES.of().record(service)
}

/// The condition that a service was not removed.
pub(crate) fn is_deployed(service: &str) -> Compare {
    entry_of(service).exists()
}

/// How long the leader of the system group may take to call this node back.
const CALL_BACK_TIMEOUT: Duration = Duration::from_secs(2);

/// How the problem of a deployment begins that quotes its program.
pub(crate) const FAILS_AT_START: &str = "the program fails when it begins";

/// How the problem of a durable service begins whose snapshot and log do not fit together.
pub(crate) const LOG_UNUSABLE: &str = "its log cannot be used";

/// The problem of such a service from when a person has given its log up until its primary has discarded that.
pub(crate) const LOG_GIVEN_UP: &str = "its log was given up, and it goes back to its last snapshot";

/// The bound on memory that the engine sets for a service without one.
pub(crate) const MEMORY_BYTES_DEFAULT: u64 = 1 << 30;

/// What was deployed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Deployment {
    pub(crate) name: String,
    /// Drawn at random, so that a service of the same name later is another one.
    pub(crate) token: u64,
    pub(crate) port: u16,
    pub(crate) mode: Mode,
    pub(crate) protocol: Protocol,
    pub(crate) module: ModuleId,
    pub(crate) memory_bytes_max: Option<u64>,
    pub(crate) deployed: Timestamp,
    /// What went wrong last: why it could not begin, or what was lost.
    pub(crate) problem: Option<String>,
}

/// What every node has to know of a service to serve its port, or to run it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Profile {
    pub(crate) kind: ServiceKind,
    pub(crate) hosts: BTreeSet<HostName>,
    pub(crate) compute_seconds: Option<u32>,
    pub(crate) trusted_proxies: BTreeSet<TrustedProxy>,
}

impl Profile {
    pub(crate) fn of(kind: ServiceKind, options: &ServiceOptions) -> Self {
        Self {
            kind,
            hosts: options.hosts.clone(),
            compute_seconds: options.compute_seconds,
            trusted_proxies: options.trusted_proxies.clone(),
        }
    }
}

impl tagged::Record for Profile {
    const NAME: &'static str = "the profile of a service";

    fn required(&self) -> Vec<Feature> {
        vec![Feature::WasiServices, Feature::ServiceOptions]
    }
}

/// The services, read and changed from any node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Store {
    node: NodeId,
    peers: Peers,
    system: Arc<HedgedKv>,
}

impl Store {
    pub(crate) fn new(node: NodeId, peers: Peers, keyspaces: &Keyspaces) -> Self {
        let system = Arc::new(HedgedKv::new(keyspaces, GroupId::SYSTEM, &peers));
        Self { node, peers, system }
    }

    /// The system keyspace.
    pub(crate) fn kv(&self) -> &dyn Kv {
        self.system.kv()
    }

    /// Moves this node's requests and watches away from a holder of the system keyspace that may have died.
    pub(crate) async fn find_holder(&self) {
        self.system.find_holder().await;
    }

    /// Replaces a view by the next one, if it is still the one. Tries until the fate is known, and says
    /// which view there is then; `None` when the service is gone.
    pub(crate) async fn replace(&self, service: &str, from: View, to: View) -> Option<View> {
        let mut backoff = RetryPolicy::ELECTION.backoff();
        loop {
            match self.try_to_replace(service, from, to).await {
                Ok(view) => return view,
                Err(error) => tracing::debug!(service, "changing who serves it: {error}"),
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    /// A node that can call others but cannot be called takes all of them for dead, and must not act on
    /// that. So it first shows that the leader of the system group reaches it. With a replica, it writes the
    /// view unchanged and reads it back from there. Without one, it has the leader call back.
    async fn try_to_replace(
        &self,
        service: &str,
        from: View,
        to: View,
    ) -> Result<Option<View>, KvError> {
        let holders = self.system.holders();
        let found = match holders.is_empty() {
            true => self.compare_and_swap(service, from, from).await?,
            false => self.view(service).await?,
        };
        if found != Some(from) {
            return Ok(found);
        }
        match holders.is_empty() {
            true => drop(self.view(service).await?),
            false => self.await_call_back(holders).await?,
        }
        self.compare_and_swap(service, from, to).await
    }

    /// Has whichever of the holders leads call this node. That may be this node, while its replica moves.
    async fn await_call_back(&self, holders: Vec<NodeId>) -> Result<(), KvError> {
        let ask = |node| {
            self.peers.call::<CallBack>(node, Class::Consensus, &(), NOTHING, CALL_BACK_TIMEOUT)
        };
        let mut asked: FuturesUnordered<_> =
            holders.into_iter().chain([self.node]).map(ask).collect();
        while let Some(answer) = asked.next().await {
            // Beside a node before 0.3.0, only a node that is still catching up has no replica.
            if answer.err().is_none_or(|it| it.remote_code() == Some(RemoteCode::Unsupported)) {
                return Ok(());
            }
        }
        let reason = "the leader of the system group cannot call this node".to_owned();
        Err(KvError::Unavailable { reason })
    }

    async fn compare_and_swap(
        &self,
        service: &str,
        from: View,
        to: View,
    ) -> Result<Option<View>, KvError> {
        let record = view_of(service);
        let request = TxnRequest {
            compare: vec![record.has(&from)],
            success: vec![record.put(&to)],
            failure: vec![Operation::Range(RangeRequest::key(record.key().to_owned()))],
        };
        let answer = self.kv().txn(request).await?;
        if answer.succeeded {
            return Ok(Some(to));
        }
        match answer.responses.first() {
            Some(OperationResponse::Range(range)) => view_in(&range.kvs),
            _ => Ok(None),
        }
    }

    /// The present view; `None` when the service is gone.
    ///
    /// # Errors
    /// When the store does not answer, or the record is damaged.
    pub(crate) async fn view(&self, service: &str) -> Result<Option<View>, KvError> {
        let found = self.system.get(view_of(service).key().to_owned()).await?;
        view_in(&found.kvs)
    }

    /// Enters a service in one transaction with `also`. False if there is one of that name, or a condition of
    /// `also` fails.
    pub(crate) async fn create(
        &self,
        new: &Deployment,
        view: View,
        log_shard: u16,
        owner: Option<&Principal>,
        also: TxnRequest,
    ) -> Result<bool, KvError> {
        let entry = entry_of(&new.name);
        let mut conditions = vec![entry.is_absent()];
        conditions.extend(also.compare);
        let mut writes = vec![entry.put(new), view_of(&new.name).put(&view)];
        if log_shard > 0 {
            writes.push(log_shard_of(&new.name).put(&log_shard));
        }
        writes.extend(also.success);
        writes.extend(owner.map(|owner| put_deployer(new, owner)));
        commit(self.kv(), conditions, writes).await
    }

    /// Changes the record of a service, unless it is gone. What others have changed in it stays.
    pub(crate) async fn update(
        &self,
        service: &Deployment,
        change: impl Fn(&mut Deployment),
    ) -> Result<(), KvError> {
        let record = entry_of(&service.name);
        loop {
            let found = self.system.get(record.key().to_owned()).await?;
            let Some(stored) = found.kvs.first() else { return Ok(()) };
            let mut deployment: Deployment = decode(&stored.key, &stored.value)?;
            if deployment.token != service.token {
                return Ok(());
            }
            change(&mut deployment);
            let before = CompareTarget::Value(stored.value.clone());
            let is_unchanged = Compare::new(stored.key.clone(), CompareResult::Equal, before);
            if commit(self.kv(), vec![is_unchanged], vec![record.put(&deployment)]).await? {
                return Ok(());
            }
        }
    }

    /// Writes the record, the shard and the view of a service at once, if it still has the view `from`. Tries until the
    /// fate is known.
    pub(crate) async fn reconfigure(
        &self,
        from: View,
        deployment: &Deployment,
        log_shard: u16,
        view: View,
    ) -> bool {
        let name = &deployment.name;
        let mut backoff = RetryPolicy::ELECTION.backoff();
        loop {
            let writes = vec![
                entry_of(name).put(deployment),
                log_shard_of(name).put(&log_shard),
                view_of(name).put(&view),
            ];
            let is_written = match commit(self.kv(), vec![view_of(name).has(&from)], writes).await {
                Ok(true) => Ok(true),
                // An earlier try may have been the one.
                Ok(false) => {
                    let conditions = vec![entry_of(name).has(deployment), view_of(name).has(&view)];
                    commit(self.kv(), conditions, Vec::new()).await
                }
                Err(error) => Err(error),
            };
            match is_written {
                Ok(is_written) => return is_written,
                Err(error) => tracing::debug!(service = name, "changing its record: {error}"),
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    /// Writes how often a backup took over.
    pub(crate) async fn count(&self, service: &str, fail_overs: u64) -> Result<(), KvError> {
        fail_overs_of(service).set(self.kv(), &fail_overs).await
    }

    /// Removes a service; false if there is none.
    pub(crate) async fn remove(&self, service: &str) -> Result<bool, KvError> {
        let deletions = vec![
            entry_of(service).delete(),
            view_of(service).delete(),
            fail_overs_of(service).delete(),
            log_shard_of(service).delete(),
            profile_of(service).delete(),
            OPTIONS.within(service).delete_all(),
            delete_owners(service),
        ];
        commit(self.kv(), vec![is_deployed(service)], deletions).await
    }

    /// Whose rights a service has while it runs a module.
    ///
    /// One linearizable read: a replica that lags would take a new module for the former owner's.
    pub(crate) async fn owner(
        &self,
        deployment: &Deployment,
        module: ModuleId,
    ) -> Result<Option<Principal>, Denial> {
        let key = entry_of(&deployment.name).key().to_owned();
        let keys = [module_key(deployment, module), deployer_key(deployment), key.clone()];
        let success = keys.map(|key| Operation::Range(RangeRequest::key(key))).into();
        let answer = self.kv().txn(TxnRequest { success, ..TxnRequest::default() }).await;
        let answer = answer.map_err(|error| Denial::Unavailable(error.to_string()))?;
        let mut values = answer.responses.into_iter().map(|response| match response {
            OperationResponse::Range(mut range) => range.kvs.pop().map(|found| found.value),
            _ => None,
        });
        let [of_module, deployer, entry] = [(); 3].map(|()| values.next().flatten());
        // A replica runs on for a moment after its records were removed, which must not pass for having no owner.
        let entry = entry.map(|value| decode::<Deployment>(key.as_bytes(), &value)).transpose();
        let entry = entry.map_err(|damaged| Denial::Unavailable(damaged.to_string()))?;
        if entry.is_none_or(|entry| entry.token != deployment.token) {
            return Err(Denial::Unavailable(
                "the service is not deployed here any more".to_owned(),
            ));
        }
        of_module.or(deployer).map(|stored| Principal::from_json(&stored)).transpose()
    }

    /// The keys of all services that the catalog needs, and the revision that they are from.
    pub(crate) async fn all(&self) -> Result<(Vec<(Bytes, Bytes)>, Revision), KvError> {
        let prefixes = [ENTRIES, VIEWS, FAIL_OVERS, LOG_SHARDS, PROFILES];
        let success = prefixes.map(|prefix| Operation::Range(RangeRequest::prefix(prefix))).into();
        let answer = self.kv().txn(TxnRequest { success, ..TxnRequest::default() }).await?;
        let mut pairs = Vec::new();
        for response in answer.responses {
            if let OperationResponse::Range(range) = response {
                pairs.extend(range.kvs.into_iter().map(|found| (found.key, found.value)));
            }
        }
        Ok((pairs, answer.header.revision))
    }
}

/// # Errors
/// `Internal`, with the key, for a damaged record. It must not pass for the end of its service.
pub(crate) fn decode<T: for<'a> Deserialize<'a>>(key: &[u8], value: &[u8]) -> Result<T, KvError> {
    serde_json::from_slice(value).map_err(|error| {
        let key = String::from_utf8_lossy(key);
        let reason = format!(
            "the cluster's record {key:?} is damaged ({error}); copy its folder in /onefold-services, \
             then remove the service, and deploy it again"
        );
        KvError::Internal { reason }
    })
}

fn view_in(found: &[KeyValue]) -> Result<Option<View>, KvError> {
    found.first().map(|record| decode(&record.key, &record.value)).transpose()
}

pub(crate) const OWNERS: &str = schema::SERVICE_OWNERS.prefix;

/// The key of the user who deployed a service.
pub(crate) fn deployer_key(Deployment { name, token, .. }: &Deployment) -> String {
    format!("{OWNERS}{name}/{token:016x}")
}

/// The key of the user who supplied one of its modules.
pub(crate) fn module_key(deployment: &Deployment, module: ModuleId) -> String {
    format!("{}/{module}", deployer_key(deployment))
}

/// The write that records who deploys a service.
fn put_deployer(deployment: &Deployment, owner: &Principal) -> Operation {
    Operation::Put(PutRequest::new(deployer_key(deployment), owner.to_json()))
}

/// The deletion of all owners that a service has had.
fn delete_owners(service: &str) -> Operation {
    Operation::DeleteRange(DeleteRangeRequest::prefix(format!("{OWNERS}{service}/")))
}
