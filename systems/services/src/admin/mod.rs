//! What operators ask about services, which any node answers.

mod change;
mod deploy;
mod files;
mod resources;
mod sharing;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use onefold_authz::Principal;
use onefold_kv::{KvError, PutRequest, RangeRequest};
use onefold_pair::ModuleId;
use onefold_transport::{Class, Method, RemoteCode, RemoteError};
use onefold_types::Feature;
use onefold_types::service::{Compilation, ServiceInfo, ServiceLine};
use onefold_types::service_options::{ModulePiece, OptionsSummary, ServiceKind};
use tokio::time::Instant;

use crate::bucket;
use crate::catalog::Known;
use crate::context::Context;
use crate::host::forget_orders;
use crate::methods::{HandOver, Lines, NOTHING, REPORT_TIMEOUT};
use crate::node::ServicesNode;
use crate::store::{Deployment, OWNERS, deployer_key, module_key};

/// How long a node may take to learn which services there are.
const INFORMED_TIMEOUT: Duration = Duration::from_secs(8);

/// How long a service may take to begin, or to move.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the nodes are waited for that have not opened a service's port.
const PORTS_TIMEOUT: Duration = Duration::from_secs(1);

/// Pause between two looks at a service that begins.
const LOOK_PAUSE: Duration = Duration::from_millis(10);

/// How long a WASI program may compute before it first waits.
const START_TIMEOUT: Duration = Duration::from_secs(300);

/// Pause between two looks at such a program.
const START_PAUSE: Duration = Duration::from_millis(100);

/// Lines of its log that are quoted when it does not start.
const QUOTED_LINES: usize = 5;

type Outcome<T> = Result<T, RemoteError>;

fn refuse(code: RemoteCode, reason: impl std::fmt::Display) -> RemoteError {
    RemoteError::new(code, reason.to_string())
}

fn invalid(reason: impl std::fmt::Display) -> RemoteError {
    refuse(RemoteCode::Invalid, reason)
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

    /// Takes a piece of a module that is too large for one call.
    ///
    /// # Errors
    /// When the pieces before it are not here, or the module or the number of uploads is too large.
    pub fn upload(&self, piece: ModulePiece, bytes: &[u8], user: Option<&str>) -> Outcome<()> {
        self.supervisor.context.modules.uploads.add(piece, bytes, user)
    }

    /// Refuses `what` until the cluster's level has its feature.
    async fn require(&self, feature: Feature, what: &str) -> Outcome<()> {
        let has_feature = self.supervisor.context.has(feature).await;
        if has_feature.ok_or_else(|| unanswered("its format level is not known; try again"))? {
            return Ok(());
        }
        let reason = format!(
            "{what} is off, so that nodes can go back to the release before; when all are upgraded, run \
             `onefold upgrade finish`"
        );
        Err(refuse(RemoteCode::Conflict, reason))
    }

    /// Checks and compiles the module of a deployment, and says what it is.
    async fn compile(&self, deployment: &Deployment, module: Bytes) -> Outcome<ServiceKind> {
        let checked = self.supervisor.context.modules.check(deployment, module).await;
        let kind = checked.map_err(invalid)?;
        if kind.is_process() {
            self.require(Feature::WasiServices, &format!("running {}", kind.description())).await?;
        }
        Ok(kind)
    }

    /// Puts it where all nodes find it.
    async fn publish_module(&self, deployment: &Deployment, module: Bytes) -> Outcome<()> {
        let kept = self.supervisor.context.modules.publish(deployment, module).await;
        kept.map_err(|error| unanswered(format_args!("its module is not stored: {error}")))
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

    /// Waits until a WASI program that was just launched is running. Otherwise the error has its last words.
    async fn until_started(&self, name: &str) -> Outcome<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        let mut reason = loop {
            let details =
                self.details().await.services.remove(name).ok_or_else(|| no_such(name))?;
            if let Some(failure) = details.failure() {
                break format!("the program fails when it begins: {failure}");
            }
            if details.program.is_some_and(|program| !program.is_starting) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                break format!("the program has not begun to serve within {START_TIMEOUT:?}");
            }
            tokio::time::sleep(START_PAUSE).await;
        };
        let lines = self.log(name).await.unwrap_or_default();
        let last = &lines[lines.len().saturating_sub(QUOTED_LINES)..];
        if !last.is_empty() {
            let texts: Vec<&str> = last.iter().map(|line| line.text.as_str()).collect();
            reason = format!("{reason}; its log ends with {texts:?}");
        }
        Err(invalid(reason))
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
        let known = self.known(service)?;
        let (name, timeout) = (service.to_owned(), REPORT_TIMEOUT * 5);
        let mut lines = self.ask_primary::<Lines>(service, &name, timeout).await?;
        if let Some(backup) = known.view.backup {
            let peers = &self.supervisor.context.peers;
            let call = peers.call::<Lines>(backup, Class::Call, &name, NOTHING, REPORT_TIMEOUT);
            lines.extend(call.await.map(|(others, _)| others).unwrap_or_default());
            lines.sort_by_key(|line| line.time);
        }
        // A primary of release 0.4.0 masks nothing.
        if known.profile.kind.is_process() {
            let store = &self.supervisor.context.store;
            let options = store.recent_options(&known.deployment).await.map_err(unanswered)?;
            for line in &mut lines {
                line.text = options.mask_secrets(&line.text);
            }
        }
        Ok(lines)
    }

    /// The options of a service, without the values of its secrets.
    ///
    /// # Errors
    /// When there is no such service, or they cannot be read.
    pub async fn options(&self, service: &str) -> Outcome<OptionsSummary> {
        let known = self.known(service)?;
        let options = self.supervisor.context.store.recent_options(&known.deployment).await;
        Ok(options.map_err(unanswered)?.summary())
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
                 `onefold service show {service}` shows one"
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
            bucket::remove(&context.own_files, &bucket::folder(deployment), |_| true).await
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

fn taken<T>(reason: String) -> Outcome<T> {
    Err(refuse(RemoteCode::AlreadyExists, reason))
}

fn no_such(name: &str) -> RemoteError {
    let reason =
        format!("there is no service {name:?}; `onefold service list` shows those there are");
    refuse(RemoteCode::NotFound, reason)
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

/// The owners of services.
impl ServicesNode {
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
