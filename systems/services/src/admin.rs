//! What operators ask about services, which any node answers.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::future::join_all;
use onefold_authz::Principal;
use onefold_kv::{KvError, PutRequest, RangeRequest};
use onefold_pair::{Epoch, Mode, ModuleId, View};
use onefold_transport::{Class, Method, RemoteCode, RemoteError};
use onefold_types::Timestamp;
use onefold_types::service::{Compilation, NewService, ServiceInfo, ServiceLine};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use crate::bucket;
use crate::catalog::Known;
use crate::context::Context;
use crate::host::forget_orders;
use crate::methods::{HandOver, Lines, ModuleFile, NOTHING, REPORT_TIMEOUT, Replace};
use crate::node::ServicesNode;
use crate::placement::log_shard;
use crate::store::{Deployment, OWNERS, deployer_key, module_key};

/// How long a node may take to learn which services there are.
const INFORMED_TIMEOUT: Duration = Duration::from_secs(8);

/// How long a service may take to begin, or to move.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the nodes are waited for that have not opened a service's port.
const PORTS_TIMEOUT: Duration = Duration::from_secs(1);

/// Pause between two looks at a service that begins.
const LOOK_PAUSE: Duration = Duration::from_millis(10);

/// Longest wait for a primary to take another module.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(60);

/// Most services of a cluster.
const SERVICES_MAX: usize = 1_000;

/// What a service's memory can be bounded to.
const MEMORY_BYTES: std::ops::RangeInclusive<u64> = 64 << 10..=4 << 30;

/// Longest name.
const NAME_CHARACTERS_MAX: usize = 63;

type Outcome<T> = Result<T, RemoteError>;

fn refuse(code: RemoteCode, reason: impl std::fmt::Display) -> RemoteError {
    RemoteError::new(code, reason.to_string())
}

fn unanswered(error: impl std::fmt::Display) -> RemoteError {
    refuse(
        RemoteCode::Unavailable,
        format_args!("the cluster cannot decide on services now: {error}"),
    )
}

impl ServicesNode {
    /// A node that has just started waits until it knows which services there are. This precedes every answer to an
    /// operator.
    ///
    /// # Errors
    /// When it has not learned them in time.
    pub async fn await_catalog(&self) -> Outcome<()> {
        if !self.supervisor.catalog.is_read_within(INFORMED_TIMEOUT).await {
            return Err(unanswered("this node does not know them yet; try again"));
        }
        Ok(())
    }

    /// Who compiles a module for a service of this name, which need not exist yet.
    pub async fn compilation(&self, service: &str) -> Option<Compilation> {
        let all = self.supervisor.context.modules.compilations().await;
        all.into_iter().find(|compilation| compilation.service == service)
    }

    /// Checks and compiles the module of a deployment.
    async fn compile(&self, deployment: &Deployment, module: Bytes) -> Outcome<()> {
        let checked = self.supervisor.context.modules.check(deployment, module).await;
        checked.map_err(|reason| refuse(RemoteCode::Invalid, reason))
    }

    /// Puts it where all nodes find it.
    async fn publish_module(&self, deployment: &Deployment, module: Bytes) -> Outcome<()> {
        let kept = self.supervisor.context.modules.publish(deployment, module).await;
        kept.map_err(|error| unanswered(format_args!("its module is not stored: {error}")))
    }

    /// Deploys a service, and answers once it runs. It has no owner on a plain cluster.
    ///
    /// # Errors
    /// When it is invalid, its name or port is taken, or the cluster does not answer.
    pub fn deploy<'a>(
        &'a self,
        new: NewService,
        module: Bytes,
        owner: Option<&'a Principal>,
    ) -> BoxFuture<'a, Outcome<ServiceInfo>> {
        Box::pin(async move {
            validate(&new)?;
            if self.is_entered(&new).await? {
                return self.until_begun(&new.name).await;
            }
            let deployment = Deployment {
                name: new.name.clone(),
                token: new.token,
                port: new.port,
                mode: new.mode,
                protocol: new.protocol,
                module: ModuleId(Sha256::digest(&module).into()),
                memory_bytes_max: new.memory_bytes_max,
                deployed: Timestamp(self.supervisor.context.wall_ms()),
                problem: None,
            };
            self.compile(&deployment, module.clone()).await?;
            // That may have taken minutes.
            if self.is_entered(&new).await? {
                return self.until_begun(&new.name).await;
            }
            self.publish_module(&deployment, module).await?;
            let context = &self.supervisor.context;
            let chosen = self.supervisor.choose(self.supervisor.absent(), None).await;
            let primary = chosen.unwrap_or(context.node);
            context.modules.prepare(primary, &ModuleFile::of(&deployment, deployment.module)).await;
            let view = View { epoch: Epoch(0), primary, backup: None };
            let log_shard = match new.mode {
                Mode::Pair => 0,
                Mode::Durable => {
                    log_shard(self.supervisor.logs.shards(), &self.supervisor.catalog.get())
                }
            };
            if !context
                .store
                .create(&deployment, view, log_shard, owner)
                .await
                .map_err(unanswered)?
            {
                return taken(format!("there is a service {:?} already", new.name));
            }
            let begun = self.until_begun(&new.name).await;
            // What never served has nothing to lose.
            if begun.is_err()
                && let Err(left) =
                    self.remove(&Known { deployment, view, fail_overs: 0, log_shard }).await
            {
                tracing::warn!(service = new.name, "stays although it did not begin: {left}");
            }
            begun
        })
    }

    /// Whether this very service is there already, since its client asks again. Refuses one that has no place.
    async fn is_entered(&self, new: &NewService) -> Outcome<bool> {
        let services = self.supervisor.catalog.get();
        if let Some(known) = services.get(&new.name) {
            if known.deployment.token == new.token {
                return Ok(true);
            }
            let name = &new.name;
            return taken(format!(
                "there is a service {name:?} already; `onefold service upgrade {name}` gives it another \
                 module, `onefold service remove {name}` ends it"
            ));
        }
        if let Some(other) = services.values().find(|it| it.deployment.port == new.port) {
            return taken(format!(
                "port {} is that of the service {:?}; choose another one",
                new.port, other.deployment.name
            ));
        }
        if let Some((other, address)) =
            self.list().await.iter().find_map(|it| Some((&it.name, overlap(it, new.port)?)))
        {
            return taken(format!(
                "nodes that share a host add offsets to port {}, and {address} is that of the service \
                 {other:?}; choose a port further away",
                new.port
            ));
        }
        if services.len() >= SERVICES_MAX {
            let reason = format!("there are {SERVICES_MAX} services already, which is the most");
            return Err(refuse(RemoteCode::Overloaded, reason));
        }
        Ok(false)
    }

    /// Waits until a service that was just entered serves.
    async fn until_begun(&self, name: &str) -> Outcome<ServiceInfo> {
        self.until(name, |known| known.view.epoch.0 > 0).await?;
        self.until_running(name).await
    }

    /// Waits until a service meets a condition.
    async fn until(&self, name: &str, is_wished: impl Fn(&Known) -> bool) -> Outcome<()> {
        let mut news = self.supervisor.catalog.subscribe();
        let deadline = Instant::now() + BEGIN_TIMEOUT;
        loop {
            let services = std::sync::Arc::clone(&news.borrow_and_update());
            if let Some(known) = services.get(name) {
                if is_wished(known) {
                    return Ok(());
                }
                if let Some(problem) = &known.deployment.problem
                    && known.view.epoch.0 == 0
                {
                    return Err(refuse(RemoteCode::Invalid, problem));
                }
            }
            if tokio::time::timeout_at(deadline, news.changed()).await.is_err() {
                let reason =
                    format!("the service {name:?} takes too long; look at `onefold status`");
                return Err(refuse(RemoteCode::DeadlineExceeded, reason));
            }
        }
    }

    /// Waits until the primary says that it serves, and the nodes have tried to open their ports: a moment
    /// after the view says who that is.
    async fn until_running(&self, name: &str) -> Outcome<ServiceInfo> {
        let (began, nodes) = (Instant::now(), self.supervisor.topology.lock().nodes.len());
        loop {
            let info = self.info(name).await?;
            let (waited, has_ports) = (began.elapsed(), info.endpoints.len() >= nodes);
            let is_served = info.running.is_some() && (has_ports || waited >= PORTS_TIMEOUT);
            if is_served {
                return Ok(info);
            }
            if waited >= BEGIN_TIMEOUT {
                let silent = || format!("node {} has not begun it", info.primary);
                let why = info.problem.clone().unwrap_or_else(silent);
                let reason = format!("the service {name:?} does not serve: {why}");
                return Err(refuse(RemoteCode::DeadlineExceeded, reason));
            }
            tokio::time::sleep(LOOK_PAUSE).await;
        }
    }

    pub(crate) async fn info(&self, name: &str) -> Outcome<ServiceInfo> {
        let found = self.list().await.into_iter().find(|info| info.name == name);
        found.ok_or_else(|| no_such(name))
    }

    pub(crate) fn known(&self, name: &str) -> Outcome<Known> {
        let catalog = &self.supervisor.catalog;
        let known = catalog.get().get(name).cloned();
        known.ok_or_else(|| match catalog.damage().remove(name) {
            Some(damaged) => refuse(RemoteCode::Corrupt, damaged),
            None => no_such(name),
        })
    }

    /// Calls the primary of a service.
    async fn ask_primary<M: Method>(
        &self,
        service: &str,
        request: &M::Request,
        timeout: Duration,
    ) -> Outcome<M::Response> {
        let primary = self.known(service)?.view.primary;
        // A node reaches itself as it reaches others.
        let calling = self.supervisor.context.peers.call::<M>(
            primary,
            Class::Call,
            request,
            NOTHING,
            timeout,
        );
        calling.await.map(|(answer, _)| answer).map_err(|error| {
            let reason =
                format!("node {primary}, which serves {service:?}, does not answer: {error}");
            refuse(RemoteCode::Unavailable, reason)
        })
    }

    /// The lines that the members have, in their order: each those of its own time as the primary.
    ///
    /// # Errors
    /// When there is no such service, or its primary does not answer.
    pub async fn log(&self, service: &str) -> Outcome<Vec<ServiceLine>> {
        let backup = self.known(service)?.view.backup;
        let (name, timeout) = (service.to_owned(), REPORT_TIMEOUT * 5);
        let mut lines = self.ask_primary::<Lines>(service, &name, timeout).await?;
        if let Some(backup) = backup {
            let peers = &self.supervisor.context.peers;
            let call = peers.call::<Lines>(backup, Class::Call, &name, NOTHING, REPORT_TIMEOUT);
            lines.extend(call.await.map(|(others, _)| others).unwrap_or_default());
            lines.sort_by_key(|line| line.time);
        }
        Ok(lines)
    }

    /// Has another module take over a service's state.
    ///
    /// # Errors
    /// When there is no such service, the module is invalid or refuses the state, or the cluster does not answer.
    pub async fn upgrade(
        &self,
        service: &str,
        module: Bytes,
        owner: Option<&Principal>,
    ) -> Outcome<ServiceInfo> {
        let Known { deployment, .. } = self.known(service)?;
        let id = ModuleId(Sha256::digest(&module).into());
        let is_new = id != deployment.module;
        let upgraded = Deployment { module: id, problem: None, ..deployment };
        self.compile(&upgraded, module.clone()).await?;
        self.publish_module(&upgraded, module).await?;
        // Or the service would stand still while its members get the code.
        let (modules, file) = (&self.supervisor.context.modules, ModuleFile::of(&upgraded, id));
        join_all(self.known(service)?.view.members().map(|node| modules.prepare(node, &file)))
            .await;
        // Compiling may have taken minutes, and a new service of the name has another owner.
        if self.known(service)?.deployment.token != upgraded.token {
            let reason = format!("{service:?} was deployed anew meanwhile; upgrade it again");
            return Err(refuse(RemoteCode::Conflict, reason));
        }
        // Before the module can run; but the one that runs already changes hands only if the upgrade succeeds.
        record_owner(&self.supervisor.context, &upgraded, id, owner.filter(|_| is_new)).await?;
        let request = (service.to_owned(), id);
        if let Some(reason) =
            self.ask_primary::<Replace>(service, &request, UPGRADE_TIMEOUT).await?
        {
            let reason = format!("{service:?} goes on with its old module: {reason}");
            return Err(refuse(RemoteCode::Conflict, reason));
        }
        record_owner(&self.supervisor.context, &upgraded, id, owner.filter(|_| !is_new)).await?;
        self.supervisor.context.store.update(&upgraded).await.map_err(unanswered)?;
        self.info(service).await
    }

    /// Lets a service's backup lead, without losing a request.
    ///
    /// # Errors
    /// When there is no such service, it has no backup, or its primary does not answer.
    pub async fn hand_over(&self, service: &str) -> Outcome<ServiceInfo> {
        let Known { view, .. } = self.known(service)?;
        if view.backup.is_none() {
            let reason = format!(
                "the service {service:?} has no backup at the moment that could take over; try again when \
                 `onefold service status {service}` shows one"
            );
            return Err(refuse(RemoteCode::Conflict, reason));
        }
        self.ask_primary::<HandOver>(service, &service.to_owned(), REPORT_TIMEOUT * 5).await?;
        self.until(service, |known| known.view.primary != view.primary).await?;
        self.until_running(service).await
    }

    /// Removes a service with its state. Of one that is unknown because it is damaged, only the records go.
    ///
    /// # Errors
    /// When there is no such service, or the cluster does not answer.
    pub async fn remove_named(&self, name: &str) -> Outcome<()> {
        match self.known(name) {
            Ok(known) => self.remove(&known).await,
            Err(error) if error.code == RemoteCode::Corrupt => {
                self.supervisor.context.store.remove(name).await.map(drop).map_err(unanswered)
            }
            Err(error) => Err(error),
        }
    }

    async fn remove(&self, known: &Known) -> Outcome<()> {
        let deployment = &known.deployment;
        let (context, service) = (&self.supervisor.context, deployment.name.as_str());
        if !context.store.remove(service).await.map_err(unanswered)? {
            return Err(no_such(service));
        }
        if let Err(error) =
            bucket::remove(context.files.as_ref(), &bucket::folder(deployment), |_| true).await
        {
            tracing::warn!(service, "files of a removed service stay: {error}");
        }
        let journal = self.supervisor.journal(known).await;
        if let Ok(Some(journal)) = journal
            && let Err(error) = journal.remove().await
        {
            tracing::warn!(service, "the log of a removed service stays: {error}");
        }
        if let Err(error) = forget_orders(context, service).await {
            tracing::warn!(service, "a key of a removed service stays: {error}");
        }
        Ok(())
    }
}

/// An address of a service that some node would also take for another one at `port`.
fn overlap(service: &ServiceInfo, port: u16) -> Option<String> {
    service.endpoints.iter().find_map(|endpoint| {
        let (host, taken) = onefold_types::address::split(&endpoint.address)?;
        let offset = taken.checked_sub(service.port)?;
        let wanted = format!("{host}:{}", port.checked_add(offset)?);
        service.endpoints.iter().any(|it| it.address == wanted).then_some(wanted)
    })
}

fn taken<T>(reason: String) -> Outcome<T> {
    Err(refuse(RemoteCode::AlreadyExists, reason))
}

fn no_such(name: &str) -> RemoteError {
    let reason =
        format!("there is no service {name:?}; `onefold service list` shows those there are");
    refuse(RemoteCode::NotFound, reason)
}

fn validate(new: &NewService) -> Outcome<()> {
    let name = new.name.as_bytes();
    let is_allowed =
        |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || *byte == b'-';
    let is_valid = name.len() <= NAME_CHARACTERS_MAX
        && name.first().is_some_and(u8::is_ascii_lowercase)
        && name.last() != Some(&b'-')
        && name.iter().all(is_allowed);
    if !is_valid {
        let reason = format!(
            "{:?} cannot be a service's name: take 1 to {NAME_CHARACTERS_MAX} lower-case letters, digits \
             and hyphens, with a letter first and no hyphen last",
            new.name
        );
        return Err(refuse(RemoteCode::Invalid, reason));
    }
    if new.memory_bytes_max.is_some_and(|bytes| !MEMORY_BYTES.contains(&bytes)) {
        let reason = "a service's memory can be bounded to something from 64K to 4G";
        return Err(refuse(RemoteCode::Invalid, reason));
    }
    if new.port == 0 {
        return Err(refuse(RemoteCode::Invalid, "port 0 is none; choose one from 1 to 65535"));
    }
    Ok(())
}

/// Records whose rights a service has while it runs this module.
async fn record_owner(
    context: &Context,
    deployment: &Deployment,
    module: ModuleId,
    owner: Option<&Principal>,
) -> Result<(), RemoteError> {
    let Some(owner) = owner else { return Ok(()) };
    let put = PutRequest::new(module_key(deployment, module), owner.to_json());
    context.store.kv().put(put).await.map(drop).map_err(unanswered)
}

/// The calls of an authenticated user, who becomes the service's owner.
impl ServicesNode {
    /// Deploys a service.
    ///
    /// # Errors
    /// As [`deploy`](Self::deploy).
    pub async fn deploy_as(
        &self,
        owner: &Principal,
        new: NewService,
        module: Bytes,
    ) -> Result<ServiceInfo, RemoteError> {
        self.await_catalog().await?;
        self.deploy(new, module, Some(owner)).await
    }

    /// Gives a service another module.
    ///
    /// # Errors
    /// As [`upgrade`](Self::upgrade).
    pub async fn upgrade_as(
        &self,
        owner: &Principal,
        service: &str,
        module: Bytes,
    ) -> Result<ServiceInfo, RemoteError> {
        self.await_catalog().await?;
        self.upgrade(service, module, Some(owner)).await
    }

    /// Leaves a service the module that it runs.
    ///
    /// # Errors
    /// When there is no such service, or the cluster does not answer.
    pub async fn take_over(&self, owner: &Principal, service: &str) -> Result<(), RemoteError> {
        self.await_catalog().await?;
        let (known, running) = (self.known(service)?, self.info(service).await?.module);
        record_owner(&self.supervisor.context, &known.deployment, running, Some(owner)).await
    }

    /// Each service with its owner, as any replica of the system keyspace has them.
    ///
    /// # Errors
    /// When that cannot be read.
    pub async fn owners(&self) -> Result<Vec<(String, Option<Principal>)>, KvError> {
        let (running, services) = (self.list().await, self.supervisor.catalog.get());
        let request = RangeRequest { serializable: true, ..RangeRequest::prefix(OWNERS) };
        let found = self.supervisor.context.store.kv().range(request).await?.kvs;
        let stored: BTreeMap<_, _> = found.iter().map(|it| (&it.key[..], &it.value)).collect();
        let owner = |info: ServiceInfo| {
            let deployment = &services.get(&info.name)?.deployment;
            let keys = [module_key(deployment, info.module), deployer_key(deployment)];
            let value = keys.iter().find_map(|key| stored.get(key.as_bytes()));
            Some((info.name, value.and_then(|it| Principal::from_json(it).ok())))
        };
        Ok(running.into_iter().filter_map(owner).collect())
    }
}
