//! Gives a service that runs another mode, or another bound on its memory.
//!
//! A replica has both for its whole life. So the primary ends its replica, changes the record and the view in one
//! transaction, and begins a new replica with the same state. Clients see a pause, as in a failover.

use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_pair::{Base, Cause, Log, Mode, View};
use onefold_types::service_options::COMPUTE_SECONDS_MAX;

use super::{STOPS, Supervisor, Work};
use crate::catalog::Known;
use crate::host::{Member, Start, StartRole};
use crate::placement::log_shard;
use crate::state::journal::Journal;
use crate::state::{snapshots, transfer};
use crate::store::Deployment;

/// How long the snapshot before the change may take behind the longest computation, and the pause between two looks at it.
const SAVE_TIMEOUT: Duration = Duration::from_secs(60 + COMPUTE_SECONDS_MAX as u64);
const SAVE_PAUSE: Duration = Duration::from_millis(20);

const MOVED: &str = "the service has moved meanwhile; try again";

impl Supervisor {
    /// Changes a service whose primary is here. It goes on unchanged after an error.
    pub(crate) async fn reconfigure(
        self: Arc<Self>,
        member: Arc<Member>,
        mode: Mode,
        memory_bytes_max: Option<u64>,
    ) -> Result<(), String> {
        // Nothing else takes the service up while it has no replica.
        let work = (member.deployment.name.clone(), Work::TakeUp);
        if !self.busy.lock().insert(work.clone()) {
            return Err(MOVED.to_owned());
        }
        let outcome = self.try_to_reconfigure(&member, mode, memory_bytes_max).await;
        member.halted.set(false);
        self.busy.lock().remove(&work);
        outcome
    }

    async fn try_to_reconfigure(
        &self,
        member: &Arc<Member>,
        mode: Mode,
        memory_bytes_max: Option<u64>,
    ) -> Result<(), String> {
        let store = &self.context.store;
        let (services, _) = self.catalog.read(store).await.map_err(|error| error.to_string())?;
        let known = services.get(&member.deployment.name).ok_or(MOVED)?;
        let mut next = known.clone();
        next.deployment.mode = mode;
        next.deployment.memory_bytes_max = memory_bytes_max;
        let gets_log = mode == Mode::Durable && known.deployment.mode == Mode::Pair;
        if gets_log {
            next.log_shard = log_shard(self.logs.shards(), &services);
        }
        let journal = self.journal(&next).await?;
        if let Some(journal) = journal.as_ref().filter(|_| gets_log) {
            journal.remove().await.map_err(|error| format!("a former log stays: {error}"))?;
        }
        self.check_room(member, &next.deployment).await?;
        save(member).await?;

        let view = member.view().ok_or(MOVED)?;
        let (_, base) = member.stop().await.ok_or(MOVED)?;
        next.view = view.succeeded_by(self.context.node, None);
        let asked_at = self.context.now();
        if !store.reconfigure(view, &next.deployment, next.log_shard, next.view).await {
            return Err(MOVED.to_owned());
        }
        self.resume(&next, journal, base, asked_at).await?;
        if let Some(former) = member.journal.as_ref().filter(|_| mode == Mode::Pair)
            && let Err(error) = former.remove().await
        {
            tracing::warn!(service = next.deployment.name, "its former log stays: {error}");
        }
        Ok(())
    }

    /// Refuses a bound on memory that the present state does not keep.
    async fn check_room(&self, member: &Member, next: &Deployment) -> Result<(), String> {
        let Some(bytes_max) = next.memory_bytes_max else { return Ok(()) };
        let base = member.image().await.ok_or(MOVED)?;
        let is_too_large = base.image.bytes() > bytes_max
            || transfer::install(&self.context, next, base).await.is_err();
        if is_too_large {
            return Err("it has more memory and files than --memory would allow".to_owned());
        }
        Ok(())
    }

    /// Begins the new replica. After an error the service is taken up from its snapshot, which has all that it answered.
    async fn resume(
        &self,
        next: &Known,
        journal: Option<Journal>,
        base: Base,
        asked_at: u64,
    ) -> Result<(), String> {
        let Known { deployment, view: view @ View { epoch, .. }, .. } = next;
        if let Some(journal) = &journal {
            if !journal.fence(*epoch).await {
                return Err(MOVED.to_owned());
            }
            // The state may be ahead of the log, so it takes the log's place.
            snapshots::Writer::default().write(&self.context, deployment, *epoch, &base).await?;
            journal.forget_all().await.map_err(|error| error.to_string())?;
        }
        let service = transfer::install(&self.context, deployment, base).await?;
        // A new backup is sent the catalog's record.
        self.catalog.await_known(deployment).await?;
        let first_entry = service.calls().next().map(|_| Cause::TakeOver);
        let log = Log::after(service.mark());
        let role = StartRole::Primary { view: *view, asked_at, first_entry };
        let admission = self.admit().await.ok_or(STOPS)?;
        self.host(&admission, deployment.clone(), Start { service, log, role, journal });
        Ok(())
    }
}

/// Has a primary answer nobody, and waits until a snapshot has all that it has answered.
async fn save(member: &Member) -> Result<(), String> {
    member.halted.set(true);
    let until = Instant::now() + SAVE_TIMEOUT;
    while member.halted.wants_snapshot() {
        if !member.leads() || Instant::now() >= until {
            return Err("its snapshot cannot be written; see `onefold doctor`".to_owned());
        }
        tokio::time::sleep(SAVE_PAUSE).await;
    }
    Ok(())
}
