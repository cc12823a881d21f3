//! Starts a service that no node runs: for the first time, after a graceful shutdown, or from a snapshot.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onefold_pair::{Base, Cause, Epoch, Fault, Log, Service, View};
use onefold_transport::Class;
use onefold_types::{Feature, NodeId};

use super::Supervisor;
use crate::catalog::Known;
use crate::context::Context;
use crate::host::{Start, StartRole};
use crate::methods::{Holds, NOTHING};
use crate::modules::ModuleLoader;
use crate::state::journal::Journal;
use crate::state::saved::SavedStates;
use crate::state::{snapshots, transfer};
use crate::store::{Deployment, FAILS_AT_START, LOG_GIVEN_UP, LOG_UNUSABLE};

/// How long another node may take to say whether it has a replica.
const HOLDS_TIMEOUT: Duration = Duration::from_secs(1);

/// Pause after a service could not be taken up.
const FAILURE_PAUSE: Duration = Duration::from_millis(500);

/// The one problem that stays noted when the service runs again.
const STATE_LOST: &str = "all who ran it were gone: it was begun anew from its last snapshot, and whatever \
                          came after that is lost";

impl Supervisor {
    /// Begins to serve a service whose view names this node and which nobody runs here.
    pub(super) async fn activate(self: Arc<Self>, known: Known, absent: BTreeSet<NodeId>) {
        if let Err(problem) = self.try_to_activate(&known, &absent).await {
            self.set_problem(&known.deployment, Some(problem)).await;
            tokio::time::sleep(FAILURE_PAUSE).await;
        }
    }

    /// Whether this node, which has no replica, shall lead and not the other member.
    async fn has_turn(&self, known: &Known, has_saved: bool, absent: &BTreeSet<NodeId>) -> bool {
        let (service, View { primary, backup, .. }) = (&known.deployment.name, known.view);
        if primary != self.context.node {
            // What a backup kept has all that was answered in its view.
            return has_saved
                && (absent.contains(&primary) || !self.may_be_held(primary, service).await);
        }
        match backup.filter(|_| !has_saved) {
            // One that stays absent is given up by `appoint`.
            Some(backup) => !absent.contains(&backup) && !self.may_be_held(backup, service).await,
            None => true,
        }
    }

    async fn try_to_activate(
        &self,
        known: &Known,
        absent: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let Known { deployment, view, .. } = known;
        let (context, node) = (&self.context, self.context.node);
        let saved = self.saved_state(deployment, *view).await;
        if !self.has_turn(known, saved.is_some(), absent).await {
            return Ok(());
        }
        let is_first = view.epoch.0 == 0;
        let next = match is_first {
            true => View { epoch: view.epoch.next(), ..*view },
            false => view.succeeded_by(node, None),
        };
        let journal = self.journal(known).await?;
        let has_everything = is_first || saved.is_some() || journal.is_some();
        let may_reseed = context.has(Feature::Reseed).await;
        let may_reseed = may_reseed.ok_or("the cluster's format level is not known yet")?;
        let saved_epoch = saved.as_ref().map(|(epoch, _)| *epoch);
        let local = match saved {
            Some((_, base)) => Some(transfer::install(context, deployment, base).await?),
            None if is_first => Some(initial_service(context, deployment).await?),
            None => None,
        };
        if self.leaves.load(Ordering::Relaxed) {
            return Ok(());
        }
        let epoch = view.epoch;
        if let Some(from) = saved_epoch {
            // Should this node stop from here on, the saved state is valid in this view and in the next.
            self.change_saved(deployment, move |states, it| states.renumber(it, from, epoch))
                .await?;
        }
        let asked_at = context.now();
        if context.store.replace(&deployment.name, *view, next).await != Some(next) {
            return Ok(());
        }
        let recovered = recover(context, deployment, next.epoch, journal.as_ref(), local).await;
        if let (Err(problem), Some(journal)) = (&recovered, &journal)
            && problem.starts_with(LOG_UNUSABLE)
            && deployment.problem.as_deref() == Some(LOG_GIVEN_UP)
        {
            return self.discard_log(deployment, journal, next.epoch).await;
        }
        let (service, log) = recovered?;
        if !has_everything {
            self.set_problem(deployment, Some(format!("{STATE_LOST} (epoch {})", next.epoch)))
                .await;
        } else if deployment.problem.as_ref().is_some_and(|it| !it.starts_with(STATE_LOST)) {
            self.set_problem(deployment, None).await;
        }
        let seed = rand::random();
        let first_entry = if has_everything {
            // Nobody can tell whether the state comes from a backup, or from a disk that was set back.
            (may_reseed && !is_first).then_some(Cause::Reseed { seed })
        } else {
            Some(Cause::Anew { seed })
        };
        let role = StartRole::Primary { view: next, asked_at, first_entry };
        let Some(admission) = self.admit().await else { return Ok(()) };
        // The first answer outdates the saved state, which must not come back after a crash.
        self.change_saved(deployment, move |states, it| states.remove(it, epoch)).await?;
        self.host(&admission, deployment.clone(), Start { service, log, role, journal });
        Ok(())
    }

    /// Changes the files of a service's saved states, on a thread that may block.
    async fn change_saved(
        &self,
        deployment: &Deployment,
        change: impl FnOnce(&SavedStates, &Deployment) -> io::Result<()> + Send + 'static,
    ) -> Result<(), String> {
        let (states, deployment) = (self.states.clone(), deployment.clone());
        let changing = tokio::task::spawn_blocking(move || change(&states, &deployment));
        let changed = changing.await.unwrap_or_else(|panic| Err(panic.into()));
        changed.map_err(|error| format!("its state on this node's disk is in the way: {error}"))
    }

    /// Empties a log that a person has given up, so that the next attempt begins with the last snapshot.
    async fn discard_log(
        &self,
        deployment: &Deployment,
        journal: &Journal,
        epoch: Epoch,
    ) -> Result<(), String> {
        let discarded = journal.discard(epoch).await;
        if discarded.map_err(|error| format!("its log cannot be discarded: {error}"))? {
            self.set_problem(deployment, Some(format!("{STATE_LOST} (epoch {epoch})"))).await;
        }
        Ok(())
    }

    /// The state that this node saved when it was stopped as a member of this view, and the epoch of its file.
    async fn saved_state(&self, deployment: &Deployment, view: View) -> Option<(Epoch, Base)> {
        let View { epoch, primary, .. } = view;
        // Who was to lead, and stopped before it heard of that, has answered nobody since.
        let is_unheard = primary == self.context.node;
        let before = epoch.before();
        let (states, deployment) = (self.states.clone(), deployment.clone());
        let reading = tokio::task::spawn_blocking(move || {
            let read = |epoch| Some((epoch, states.read(&deployment, epoch)?));
            read(epoch).or_else(|| read(before).filter(|_| is_unheard))
        });
        reading.await.ok().flatten()
    }

    /// The view of a service of which this node has a replica, or kept the state when it was stopped.
    ///
    /// # Errors
    /// When that is not known yet.
    pub(crate) async fn holds(&self, service: &str) -> Result<Option<View>, String> {
        if let Some(member) = self.member(service) {
            return Ok(member.view());
        }
        let services = self.catalog.get();
        let known = services.get(service).ok_or("this node does not know the service yet")?;
        let view = self.context.store.view(service).await.map_err(|error| error.to_string())?;
        let Some(view) = view else { return Ok(None) };
        Ok(self.saved_state(&known.deployment, view).await.map(|_| view))
    }

    /// Whether a node has a replica, or may have one.
    pub(super) async fn may_be_held(&self, node: NodeId, service: &str) -> bool {
        if node == self.context.node {
            return self.holds(service).await != Ok(None);
        }
        let (peers, service) = (&self.context.peers, service.to_owned());
        let asking = peers.call::<Holds>(node, Class::Call, &service, NOTHING, HOLDS_TIMEOUT);
        match asking.await {
            Ok((view, _)) => view.is_some(),
            Err(error) => {
                tracing::debug!(%node, service, "may still run the service: {error}");
                true
            }
        }
    }
}

/// A service before its first event that anybody saw.
async fn initial_service(
    context: &Arc<Context>,
    deployment: &Deployment,
) -> Result<Service<ModuleLoader>, String> {
    let loader = context.modules.loader(deployment);
    let (cluster, module) =
        (crate::host::cluster(Arc::clone(context), deployment), deployment.module);
    let options = context.store.options(deployment).await;
    let options = options.map_err(|error| format!("its options cannot be read: {error}"))?;
    let launch = crate::options::launch(&deployment.name, &options);
    let setup = context.setup(&options).await?;
    let now_ms = context.wall_ms();
    let beginning = tokio::task::spawn_blocking(move || {
        let mut cluster = cluster;
        let mut service = Service::new(loader, module, rand::random())?;
        for cause in [service.first_cause(launch, setup), Cause::Checkpoint] {
            let step = service.run(cause, now_ms, &mut cluster, |_| Vec::new());
            if let Some(fault) = step.map_err(Fault::new)?.fault {
                return Err(Fault(fault));
            }
        }
        Ok(service)
    });
    let begun = beginning.await.map_err(|_| "the program could not be made".to_owned())?;
    begun.map_err(|fault| format!("{FAILS_AT_START}: {fault}"))
}

/// The state that an epoch begins with: the local one or the last snapshot, and the durable log behind it.
/// View and fence come first, so that nothing is added behind what is read.
async fn recover(
    context: &Arc<Context>,
    deployment: &Deployment,
    epoch: Epoch,
    journal: Option<&Journal>,
    local: Option<Service<ModuleLoader>>,
) -> Result<(Service<ModuleLoader>, Log), String> {
    if let Some(journal) = journal
        && !journal.fence(epoch).await
    {
        return Err("another node leads since".to_owned());
    }
    let (mut service, has_snapshot) = match local {
        Some(service) => (service, false),
        None => match snapshots::last(context, deployment).await? {
            Some(base) => (transfer::install(context, deployment, base).await?, true),
            None => (initial_service(context, deployment).await?, false),
        },
    };
    let Some(journal) = journal else {
        let log = Log::after(service.mark());
        return Ok((service, log));
    };
    let unusable = |reason: String| unusable_log(&deployment.name, &reason);
    if !has_snapshot {
        if journal.end().await.map_err(unusable)?.0 > 0 {
            let reason = "its snapshot is gone; bring it back to /onefold-services with `onefold fs undelete -r`, or from a backup";
            return Err(unusable(reason.to_owned()));
        }
        let base = service.base().clone();
        let written = snapshots::Writer::default().write(context, deployment, epoch, &base).await;
        written.map_err(|error| format!("its first snapshot cannot be written: {error}"))?;
    }
    let entries = journal.read(service.mark().position).await.map_err(unusable)?;
    let repeating = tokio::task::spawn_blocking(move || {
        let mut log = Log::after(service.base().state.mark());
        for entry in entries {
            service.repeat(&entry).map_err(|error| error.to_string())?;
            log.append(entry);
            // A checkpoint among them makes what came before unnecessary.
            log.forget(service.base().state.mark().position);
        }
        Ok((service, log))
    });
    repeating.await.map_err(|_| "repeating its log failed".to_owned())?
}

/// A revival or a rollback can set the snapshots back and leave the log, since they are in different groups.
fn unusable_log(service: &str, reason: &str) -> String {
    format!(
        "{LOG_UNUSABLE}: {reason}. If neither newer disks nor a backup can bring its state back, `onefold service \
         restart {service} --lose-log` goes on from the last snapshot that is left"
    )
}
