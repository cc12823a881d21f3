//! Changing a service that runs: its options, its module, or only its process.

use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use onefold_authz::Principal;
use onefold_transport::{RemoteCode, RemoteError};
use onefold_types::Feature;
use onefold_types::service::ServiceInfo;
use onefold_types::service_options::{
    COMPUTE_SECONDS_MAX, InvalidOption, OptionChange, ServiceChange, ServiceKind, ServiceOptions,
};
use onefold_types::tagged::Tagged;

use super::resources::Resources;
use super::sharing::Claim;
use super::{Outcome, invalid, record_owner, refuse, unanswered};
use crate::catalog::Known;
use crate::methods::{Mask, ModuleFile, Relaunch, Replace};
use crate::modules::identify;
use crate::node::ServicesNode;
use crate::options::write_options;
use crate::store::{Deployment, LOG_GIVEN_UP, LOG_UNUSABLE, Profile, is_deployed};

/// Longest wait for a primary to take another module. The old program may be computing, and the new one too.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(60 + 2 * COMPUTE_SECONDS_MAX as u64);

/// How long a change of secret headers waits for the primary to mask them.
const MASK_TIMEOUT: Duration = Duration::from_secs(2);

impl ServicesNode {
    /// Changes the options that need no restart. The service keeps its memory.
    ///
    /// # Errors
    /// When there is no such service, a change is invalid or needs a restart, or the cluster does not answer.
    pub async fn set_options(
        &self,
        change: ServiceChange,
        user: Option<&Principal>,
    ) -> Outcome<ServiceInfo> {
        let service = &change.service;
        let known = self.known(service)?;
        self.check_change(&known, known.profile.kind, &change).await?;
        if change.options.iter().any(OptionChange::needs_restart) {
            return Err(invalid(format!(
                "a program gets its arguments, environment and files when it starts; give them to `onefold service \
                 restart {service}`"
            )));
        }
        let resources = Resources::of(&known.deployment).changed(&change.options)?;
        let node = self.clone();
        let user = user.cloned();
        self.uninterrupted(Box::pin(async move {
            node.reconfigure(&change.service, resources).await?;
            let changed = |options: ServiceOptions| options.changed(&change.options);
            node.update_options(&known, None, user.as_ref(), &changed).await?;
            node.info(&change.service).await
        }))
        .await
    }

    /// Makes a change of several steps, also if its client leaves meanwhile.
    async fn uninterrupted(
        &self,
        change: BoxFuture<'static, Outcome<ServiceInfo>>,
    ) -> Outcome<ServiceInfo> {
        self.supervisor.context.runtime.spawn(change).await.map_err(unanswered)?
    }

    /// Starts a WASI program anew, with its scratch files and without its memory. A service whose log cannot be used
    /// goes back to its last snapshot instead.
    ///
    /// # Errors
    /// When there is no such program, it may not lose its memory or fails again, or the cluster does not answer.
    pub fn restart<'a>(
        &'a self,
        change: ServiceChange,
        user: Option<&'a Principal>,
    ) -> BoxFuture<'a, Outcome<ServiceInfo>> {
        Box::pin(async move {
            let service = &change.service;
            let files = self.take_files(service, &change.options).await?;
            let known = self.known(service)?;
            if has_unusable_log(&known.deployment) {
                return self.give_up_log(&known.deployment, &change).await;
            }
            let kind = known.profile.kind;
            if !kind.is_process() {
                return Err(invalid(format!(
                    "{service:?} is {}, which has no state but its memory; to begin again, remove it and \
                     deploy it",
                    kind.description()
                )));
            }
            self.check_memory(&known, kind, &change, "a restart").await?;
            let module = self.info(service).await?.module;
            let running = Deployment { module, ..known.deployment.clone() };
            let resources = Resources::of(&running).changed(&change.options)?;
            self.check_change(&known, kind, &change).await?;
            self.publish_files(&running, files).await?;
            let node = self.clone();
            let user = user.cloned();
            self.uninterrupted(Box::pin(async move {
                let service = &change.service;
                node.replace_with_room(&known, &running, kind, &change, user.as_ref()).await?;
                node.until_started(service).await?;
                node.reconfigure(service, resources).await.map_err(in_spite_of_new_program)?;
                node.info(service).await
            }))
            .await
        })
    }

    /// Allows the primary to discard a log that does not fit the snapshot, and waits until the service runs.
    async fn give_up_log(
        &self,
        deployment: &Deployment,
        change: &ServiceChange,
    ) -> Outcome<ServiceInfo> {
        let service = &change.service;
        if !change.may_lose_log || !change.options.is_empty() {
            let reason = format!(
                "the log of {service:?} cannot be used, so a restart loses what came after its last snapshot; to go \
                 ahead, give --lose-log and change no option"
            );
            return Err(refuse(RemoteCode::Conflict, reason));
        }
        let allow = |stored: &mut Deployment| {
            if has_unusable_log(stored) {
                stored.problem = Some(LOG_GIVEN_UP.to_owned());
            }
        };
        self.supervisor.context.store.update(deployment, allow).await.map_err(unanswered)?;
        self.until_running(service).await
    }

    /// Has another module take over a service's state; of a WASI program, its scratch files.
    ///
    /// # Errors
    /// When there is no such service, the module is invalid or refuses the state, memory would be
    /// lost that may not be, or the cluster does not answer.
    pub fn upgrade<'a>(
        &'a self,
        change: ServiceChange,
        body: Bytes,
        owner: Option<&'a Principal>,
    ) -> BoxFuture<'a, Outcome<ServiceInfo>> {
        Box::pin(async move {
            let service = &change.service;
            let context = &self.supervisor.context;
            let module = context.modules.uploads.take(service, change.upload, body)?;
            let files = self.take_files(service, &change.options).await?;
            let known = self.known(service)?;
            let resources = Resources::of(&known.deployment).changed(&change.options)?;
            // What can be refused without the compiler is refused at once.
            if known.profile.kind.is_process() {
                self.check_memory(&known, known.profile.kind, &change, "an upgrade").await?;
            }
            self.preview(self.stored_options(&known).await?, &change.options).await?;
            let (upgraded, kind) = self.prepare_upgrade(&known, &change, module).await?;
            // A new service of the name has another owner.
            if self.known(service)?.deployment.token != upgraded.token {
                return Err(replaced(service));
            }
            self.publish_files(&upgraded, files).await?;
            let node = self.clone();
            let owner = owner.cloned();
            self.uninterrupted(Box::pin(async move {
                node.switch_module(&known, &upgraded, kind, &change, owner.as_ref()).await?;
                let service = &change.service;
                node.reconfigure(service, resources).await.map_err(in_spite_of_new_program)?;
                node.info(service).await
            }))
            .await
        })
    }

    /// Has a module that is prepared take over, and records that.
    async fn switch_module(
        &self,
        known: &Known,
        upgraded: &Deployment,
        kind: ServiceKind,
        change: &ServiceChange,
        owner: Option<&Principal>,
    ) -> Outcome<()> {
        let service = &change.service;
        let context = &self.supervisor.context;
        // Before the module can run; but the one that runs already changes hands only if the upgrade succeeds.
        let is_new = upgraded.module != known.deployment.module;
        record_owner(context, upgraded, upgraded.module, owner.filter(|_| is_new)).await?;
        self.replace_with_room(known, upgraded, kind, change, owner).await?;
        record_owner(context, upgraded, upgraded.module, owner.filter(|_| !is_new)).await?;
        let note = |stored: &mut Deployment| {
            stored.module = upgraded.module;
            stored.problem = None;
        };
        context.store.update(upgraded, note).await.map_err(unanswered)?;
        if !kind.is_process() {
            return Ok(());
        }
        self.until_started(service).await.map_err(|error| {
            let reason = error.message;
            refuse(
                error.code,
                format_args!("{service:?} has its new module and its files, but {reason}"),
            )
        })
    }

    /// Compiles and stores a module, and brings its code to the members.
    async fn prepare_upgrade(
        &self,
        known: &Known,
        change: &ServiceChange,
        module: Bytes,
    ) -> Outcome<(Deployment, ServiceKind)> {
        let service = &known.deployment.name;
        let id = identify(&module).await;
        let Resources { memory_bytes_max, .. } =
            Resources::of(&known.deployment).changed(&change.options)?;
        let upgraded = Deployment { module: id, memory_bytes_max, ..known.deployment.clone() };
        let kind = self.compile(&upgraded, module.clone()).await?;
        // Compiling may have taken minutes, and a program that had failed may run again.
        self.check_memory(known, kind, change, "an upgrade").await?;
        self.check_change(known, kind, change).await?;
        self.publish_module(&upgraded, module).await?;
        // Or the service would stand still while its members get the code.
        let modules = &self.supervisor.context.modules;
        let file = ModuleFile::of(&upgraded, id);
        join_all(self.known(service)?.view.members().map(|node| modules.prepare(node, &file)))
            .await;
        Ok((upgraded, kind))
    }

    /// Refuses to discard memory without consent. A program that has failed, or runs with `--fresh`, has none to lose.
    async fn check_memory(
        &self,
        known: &Known,
        next: ServiceKind,
        change: &ServiceChange,
        what: &str,
    ) -> Outcome<()> {
        let service = &change.service;
        let present = known.profile.kind;
        let loss = match (present.is_process(), next.is_process()) {
            (false, false) if change.may_lose_memory => {
                return Err(invalid(format!(
                    "{service:?} is {}, which hands its state to the next one; leave out --lose-memory",
                    present.description()
                )));
            }
            (false, false) => return Ok(()),
            _ if change.may_lose_memory => return Ok(()),
            (true, true) => {
                let details = self.details().await.services.remove(service).unwrap_or_default();
                if details.failure().is_some() || self.stored_options(known).await?.is_fresh {
                    return Ok(());
                }
                "loses its memory and its connections; its scratch files stay unless the next program is not one for WASI".to_owned()
            }
            _ => format!("to {} loses all its state", next.description()),
        };
        let reason = format!(
            "{service:?} is {}, so {what} {loss}; add --lose-memory to go ahead",
            present.description()
        );
        Err(refuse(RemoteCode::Conflict, reason))
    }

    /// Like [`Self::replace`], but a bound on memory that grows does so first, since the new program may need that.
    async fn replace_with_room(
        &self,
        known: &Known,
        next: &Deployment,
        kind: ServiceKind,
        change: &ServiceChange,
        user: Option<&Principal>,
    ) -> Outcome<()> {
        let service = &change.service;
        let present = Resources::of(&self.known(service)?.deployment);
        self.reconfigure(service, present.with_room_of(present.changed(&change.options)?)).await?;
        let replaced = self.replace(known, next, kind, change, user).await;
        if replaced.is_err()
            && let Err(left) = self.reconfigure(service, present).await
        {
            tracing::warn!(service, "keeps the memory that its upgrade was to have: {left}");
        }
        replaced
    }

    /// Has the primary go on with the module of `next`, and changes the options with it.
    ///
    /// The allow-list changes first, since a program may call as soon as it starts. Arguments and environment are
    /// stored last, so that no status shows what the program has not got.
    async fn replace(
        &self,
        known: &Known,
        next: &Deployment,
        kind: ServiceKind,
        change: &ServiceChange,
        user: Option<&Principal>,
    ) -> Outcome<()> {
        let service = &change.service;
        let wanted = self.check_change(known, kind, change).await?;
        let (at_start, at_once): (Vec<_>, Vec<_>) =
            change.options.iter().cloned().partition(OptionChange::needs_restart);
        let (before, after) =
            self.update_options(known, None, user, &|options| options.changed(&at_once)).await?;
        let refusal = if kind.is_process() || known.profile.kind.is_process() {
            let request = (next.clone(), Tagged::new(&wanted));
            self.ask_primary::<Relaunch>(service, &request, UPGRADE_TIMEOUT).await?
        } else {
            let request = (service.clone(), next.module);
            self.ask_primary::<Replace>(service, &request, UPGRADE_TIMEOUT).await?
        };
        if let Some(reason) = refusal {
            // What somebody else has changed since then stays.
            let undo = |options| Ok(if options == after { before.clone() } else { options });
            self.update_options(known, None, user, &undo).await?;
            let reason = format!(
                "{service:?} goes on with its old module: {}",
                wanted.mask_secrets(&reason)
            );
            return Err(refuse(RemoteCode::Conflict, reason));
        }
        self.update_options(known, Some(kind), user, &|options| options.changed(&at_start))
            .await
            .map(drop)
    }

    async fn stored_options(&self, known: &Known) -> Outcome<ServiceOptions> {
        self.supervisor.context.store.options(&known.deployment).await.map_err(unanswered)
    }

    /// The options after some changes, if the cluster's level has options.
    pub(super) async fn preview(
        &self,
        options: ServiceOptions,
        changes: &[OptionChange],
    ) -> Outcome<ServiceOptions> {
        for change in changes {
            let name = change.redacted();
            let flag = name.split(' ').next().unwrap_or_default();
            let what = match change.feature() {
                Feature::ServiceOptions => "giving options to services".to_owned(),
                _ => format!("the option --{flag}"),
            };
            self.require(change.feature(), &what).await?;
        }
        options.changed(changes).map_err(invalid)
    }

    /// The options that a service would have after a change, if it heeds them all.
    async fn check_change(
        &self,
        known: &Known,
        kind: ServiceKind,
        change: &ServiceChange,
    ) -> Outcome<ServiceOptions> {
        if change.may_lose_log {
            return Err(invalid(
                "--lose-log is only for the restart of a service whose log cannot be used",
            ));
        }
        let options = self.preview(self.stored_options(known).await?, &change.options).await?;
        options.check_for(kind, known.deployment.protocol).map_err(invalid)?;
        Ok(options)
    }

    /// Replaces the stored options by what `change` makes of them, again if somebody was faster. Returns them as
    /// they were before, and as they are now.
    async fn update_options(
        &self,
        known: &Known,
        new_kind: Option<ServiceKind>,
        user: Option<&Principal>,
        change: &(dyn Fn(ServiceOptions) -> Result<ServiceOptions, InvalidOption> + Sync),
    ) -> Outcome<(ServiceOptions, ServiceOptions)> {
        let Deployment { name, token, port, .. } = &known.deployment;
        let store = &self.supervisor.context.store;
        loop {
            let (services, revision) =
                self.supervisor.catalog.read(store).await.map_err(unanswered)?;
            if services.get(name).is_none_or(|current| current.deployment.token != *token) {
                return Err(replaced(name));
            }
            let before = self.stored_options(known).await?;
            let after = change(before.clone()).map_err(invalid)?;
            let present_kind = services[name].profile.kind;
            let kind = new_kind.unwrap_or(present_kind);
            if after == before && kind == present_kind {
                return Ok((before, after));
            }
            if after.hosts != before.hosts {
                Claim { service: name, port: *port, hosts: &after.hosts, user }.check(&services)?;
            }
            if after.secret_headers != before.secret_headers {
                // A member that does not hear this reads the options when it begins to lead.
                let request = (name.clone(), Tagged::new(&after));
                drop(self.ask_primary::<Mask>(name, &request, MASK_TIMEOUT).await);
            }
            let mut request = write_options(&known.deployment, kind, &after, revision);
            request.compare.push(is_deployed(name));
            if store.kv().txn(request).await.map_err(unanswered)?.succeeded {
                let written = Profile::of(kind, &after);
                self.until(name, |current| current.profile == written).await?;
                return Ok((before, after));
            }
        }
    }
}

fn has_unusable_log(deployment: &Deployment) -> bool {
    let problem = deployment.problem.as_deref().unwrap_or_default();
    problem.starts_with(LOG_UNUSABLE) || problem == LOG_GIVEN_UP
}

fn replaced(service: &str) -> RemoteError {
    refuse(
        RemoteCode::Conflict,
        format_args!("{service:?} was removed or deployed anew meanwhile; try again"),
    )
}

fn in_spite_of_new_program(error: RemoteError) -> RemoteError {
    refuse(error.code, format_args!("the new program runs, but {}", error.message))
}
