//! Deploying a service.

use bytes::Bytes;
use futures::future::BoxFuture;
use onefold_authz::Principal;
use onefold_kv::TxnRequest;
use onefold_pair::{Epoch, Mode, View};
use onefold_transport::RemoteCode;
use onefold_types::Timestamp;
use onefold_types::service::{NewService, ServiceInfo};
use onefold_types::service_options::{DeployRequest, OptionChange, ServiceOptions};

use super::resources::check_memory_bytes;
use super::sharing::Claim;
use super::{Outcome, invalid, refuse, taken, unanswered};
use crate::catalog::{Known, Services};
use crate::methods::ModuleFile;
use crate::modules::identify;
use crate::node::ServicesNode;
use crate::options::write_options;
use crate::placement::log_shard;
use crate::store::Deployment;
use crate::store::Profile;

/// Most services of a cluster.
const SERVICES_MAX: usize = 1_000;

/// Longest name.
const NAME_CHARACTERS_MAX: usize = 63;

impl ServicesNode {
    /// Deploys a service, and answers once it runs. It has no owner on a plain cluster.
    ///
    /// # Errors
    /// When it is invalid or fails at its start, its name, port or a host name is taken, or the cluster does not
    /// answer.
    pub fn deploy<'a>(
        &'a self,
        request: DeployRequest,
        body: Bytes,
        owner: Option<&'a Principal>,
    ) -> BoxFuture<'a, Outcome<ServiceInfo>> {
        Box::pin(async move {
            let new = &request.service;
            let context = &self.supervisor.context;
            let module = context.modules.uploads.take(&new.name, request.upload, body)?;
            let files = self.take_files(&new.name, &request.options).await?;
            validate(new)?;
            let is_for_later =
                |option: &_| matches!(option, OptionChange::Mode(_) | OptionChange::MemoryBytes(_));
            if request.options.iter().any(is_for_later) {
                return Err(invalid(
                    "a new service has its mode and its memory beside its options",
                ));
            }
            let options = self.preview(ServiceOptions::default(), &request.options).await?;
            let claim =
                Claim { service: &new.name, port: new.port, hosts: &options.hosts, user: owner };
            if self.is_known(&claim, new.token).await? {
                return self.until_begun(&new.name).await;
            }
            let deployment = Deployment {
                name: new.name.clone(),
                token: new.token,
                port: new.port,
                mode: new.mode,
                protocol: new.protocol,
                module: identify(&module).await,
                memory_bytes_max: new.memory_bytes_max,
                deployed: Timestamp(context.wall_ms()),
                problem: None,
            };
            let kind = self.compile(&deployment, module.clone()).await?;
            options.check_for(kind, new.protocol).map_err(invalid)?;
            // Compiling may have taken minutes.
            if self.is_known(&claim, new.token).await? {
                return self.until_begun(&new.name).await;
            }
            self.publish_module(&deployment, module).await?;
            self.publish_files(&deployment, files).await?;
            let known = self.place(deployment, Profile::of(kind, &options)).await;
            self.enter(&known, &options, &claim).await?;
            let begun = self.until_begun(&new.name).await;
            // What never served has nothing to lose.
            if begun.is_err()
                && let Err(left) = self.remove(&known).await
            {
                tracing::warn!(service = new.name, "stays although it did not begin: {left}");
            }
            begun
        })
    }

    /// [`is_entered`] by this node's catalog.
    async fn is_known(&self, claim: &Claim<'_>, token: u64) -> Outcome<bool> {
        if is_entered(&self.supervisor.catalog.get(), claim, token)? {
            return Ok(true);
        }
        claim.check_offsets(&self.list().await)?;
        Ok(false)
    }

    /// Chooses the first primary, which gets the module ready, and the shard of the log.
    async fn place(&self, deployment: Deployment, profile: Profile) -> Known {
        let supervisor = &self.supervisor;
        let context = &supervisor.context;
        let chosen = supervisor.choose(&deployment.name, supervisor.absent(), None).await;
        let primary = chosen.unwrap_or(context.node);
        context.modules.prepare(primary, &ModuleFile::of(&deployment, deployment.module)).await;
        let view = View { epoch: Epoch(0), primary, backup: None };
        let log_shard = match deployment.mode {
            Mode::Pair => 0,
            Mode::Durable => log_shard(supervisor.logs.shards(), &supervisor.catalog.get()),
        };
        Known { deployment, view, fail_overs: 0, log_shard, profile }
    }

    /// Writes the records of a service, and checks its claim again whenever another service was faster.
    async fn enter(
        &self,
        known: &Known,
        options: &ServiceOptions,
        claim: &Claim<'_>,
    ) -> Outcome<()> {
        let Known { deployment, view, log_shard, profile, .. } = known;
        let store = &self.supervisor.context.store;
        let mut tried_with = None;
        loop {
            let (services, revision) =
                self.supervisor.catalog.read(store).await.map_err(unanswered)?;
            if is_entered(&services, claim, deployment.token)? {
                return Ok(());
            }
            let is_damaged = self.supervisor.catalog.damage().contains_key(&deployment.name);
            if is_damaged || tried_with.replace(revision) == Some(revision) {
                return taken(format!("there is a service {:?} already", deployment.name));
            }
            let also = if *profile == Profile::default() {
                TxnRequest::default()
            } else {
                write_options(deployment, profile.kind, options, revision)
            };
            let creating = store.create(deployment, *view, *log_shard, claim.user, also);
            if creating.await.map_err(unanswered)? {
                return Ok(());
            }
        }
    }

    /// Waits until a service that was just entered serves.
    async fn until_begun(&self, name: &str) -> Outcome<ServiceInfo> {
        self.until(name, |known| known.view.epoch.0 > 0).await?;
        let info = self.until_running(name).await?;
        if !self.known(name)?.profile.kind.is_process() {
            return Ok(info);
        }
        self.until_started(name).await?;
        self.info(name).await
    }
}

/// Whether this very service is there already, since its client asks again. Refuses one that has no place.
fn is_entered(services: &Services, claim: &Claim<'_>, token: u64) -> Outcome<bool> {
    let name = claim.service;
    if let Some(known) = services.get(name) {
        if known.deployment.token == token {
            return Ok(true);
        }
        return taken(format!(
            "there is a service {name:?} already; `onefold service upgrade {name}` gives it another \
             module, `onefold service remove {name}` deletes it with its state"
        ));
    }
    claim.check(services)?;
    // The token alone names a durable log, and the client chooses it.
    if services.values().any(|other| other.deployment.token == token) {
        return taken("another service has this token; draw each at random".to_owned());
    }
    if services.len() >= SERVICES_MAX {
        let reason = format!("there are {SERVICES_MAX} services already, which is the most");
        return Err(refuse(RemoteCode::Overloaded, reason));
    }
    Ok(false)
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
    check_memory_bytes(new.memory_bytes_max)?;
    if new.port == 0 {
        return Err(refuse(RemoteCode::Invalid, "port 0 is none; choose one from 1 to 65535"));
    }
    Ok(())
}
