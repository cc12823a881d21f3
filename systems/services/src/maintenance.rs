//! Background work: snapshots, and the removal of old logs and unused modules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use onefold_pair::Mark;
use onefold_types::Timestamp;
use onefold_worker::Worker;

use crate::catalog::{Known, Services};
use crate::host::Member;
use crate::methods::ModuleFile;
use crate::state::snapshots;
use crate::supervisor::Supervisor;

/// How often services are looked at.
const ROUND: Duration = Duration::from_secs(2);

/// Shortest time between two snapshots of a service.
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(10);

/// Most bytes of a service's snapshots in a second, on average: large states are written less often.
const SNAPSHOT_BYTES_PER_SECOND: u64 = 8 << 20;

/// Most bytes in a second that are restored to check them: an increment is checked with all that it builds on.
const CHECKED_BYTES_PER_SECOND: u64 = 64 << 20;

/// Most services of a node whose snapshots are written at once.
const SNAPSHOTS_MAX: usize = 4;

/// How often unused modules and states are looked for.
const UNUSED_INTERVAL: Duration = Duration::from_secs(10);

/// What was written of a service last.
#[derive(Default)]
struct Written {
    writer: snapshots::Writer,
    mark: Mark,
    next_at: Option<Instant>,
    has_failed: bool,
}

impl Written {
    fn is_due(&self, member: &Member) -> bool {
        // The checkpoint of a snapshot is followed by the entry that compares it.
        let has_changed = member.report().position != self.mark.position.next();
        member.halted.wants_snapshot()
            || member.wants_snapshot()
            || self.next_at.is_none_or(|at| has_changed && Instant::now() >= at)
    }
}

/// Works for as long as the future is polled.
pub(crate) async fn run(supervisor: Arc<Supervisor>, worker: Worker) {
    let mut written = BTreeMap::<_, Written>::new();
    let (mut looked_at, mut news) = (Instant::now(), supervisor.catalog.subscribe());
    news.mark_changed();
    loop {
        tokio::time::sleep(ROUND).await;
        let mut before = std::mem::take(&mut written);
        let mut rounds = Vec::new();
        for member in supervisor.all().into_iter().filter(|member| member.leads()) {
            let (supervisor, worker, token) = (&supervisor, &worker, member.deployment.token);
            let mut last: Written = before.remove(&token).unwrap_or_default();
            rounds.push(async move {
                if last.is_due(&member) {
                    Box::pin(snapshot(supervisor, &member, &mut last, worker)).await;
                }
                (token, last)
            });
        }
        written = stream::iter(rounds).buffer_unordered(SNAPSHOTS_MAX).collect().await;
        if written.values().all(|it| !it.has_failed) {
            worker.recover();
        }
        if looked_at.elapsed() >= UNUSED_INTERVAL {
            looked_at = Instant::now();
            for member in supervisor.all() {
                member.exports.expire();
            }
            let running: BTreeSet<_> =
                supervisor.all().iter().filter_map(|it| it.module()).collect();
            supervisor.context.modules.retain(|module| running.contains(&module));
            // A state becomes stale only by a change of the catalog.
            if news.has_changed().unwrap_or(false) {
                let services = Arc::clone(&news.borrow_and_update());
                remove_stale_states(&supervisor, &services).await;
            }
        }
    }
}

/// Brings the machine code of all services to this node, so that it can take any of them over without
/// compiling. Works for as long as the future is polled.
pub(crate) async fn prefetch(supervisor: Arc<Supervisor>) {
    let (mut settled, mut news) = (BTreeSet::new(), supervisor.catalog.subscribe());
    loop {
        tokio::time::sleep(ROUND).await;
        let services = Arc::clone(&news.borrow_and_update());
        let before = std::mem::take(&mut settled);
        for Known { deployment, .. } in services.values() {
            let id = deployment.module;
            if before.contains(&id)
                || supervisor.context.modules.prefetch(&ModuleFile::of(deployment, id)).await
            {
                settled.insert(id);
            }
        }
        let is_settled = services.values().all(|it| settled.contains(&it.deployment.module));
        if is_settled && news.changed().await.is_err() {
            return;
        }
    }
}

/// Removes the states on this node's disk that no member of a service can go on with.
async fn remove_stale_states(supervisor: &Supervisor, services: &Services) {
    if services.is_empty() {
        // Nor does a node know any before it has heard from the others.
        return;
    }
    if !supervisor.catalog.damage().is_empty() {
        // Which states such a service needs is not known.
        return;
    }
    let names = |known: &Known| {
        let epochs = [known.view.epoch, known.view.epoch.before()];
        epochs.map(|epoch| supervisor.states.name(&known.deployment, epoch))
    };
    let present: BTreeSet<String> = services.values().flat_map(names).collect();
    let states = supervisor.states.clone();
    let tidying = move || states.retain(|name| present.contains(name));
    // A panic there was logged.
    let _ = tokio::task::spawn_blocking(tidying).await;
}

/// Writes a service's state into the cluster's files.
async fn snapshot(
    supervisor: &Supervisor,
    member: &Arc<Member>,
    last: &mut Written,
    worker: &Worker,
) {
    let _busy = worker.busy();
    let (service, halt) = (&member.deployment.name, member.halted.current());
    let Some(base) = member.image().await else { return };
    let (Some(view), mark) = (member.view(), base.state.mark()) else { return };
    // A state that a fail-over can still undo would not fit the log that the next primary writes.
    if !member.is_safe(mark.position).await {
        if let Some(error) = &*member.log_error.lock() {
            last.has_failed = true;
            worker.fail(&format_args!("service {service}: its log takes no writes: {error}"));
        }
        return;
    }
    last.next_at = Some(Instant::now() + SNAPSHOT_INTERVAL);
    let bytes =
        match last.writer.write(&supervisor.context, &member.deployment, view.epoch, &base).await {
            Ok(bytes) => bytes,
            Err(error) => {
                last.has_failed = true;
                member.halted.note_snapshot(halt, Err(error.to_string()));
                worker.fail(&format_args!("service {service}: {error}"));
                return tracing::warn!(service, "no snapshot is written: {error}");
            }
        };
    last.has_failed = false;
    member.halted.note_snapshot(halt, Ok(()));
    member.note_snapshot(Timestamp(member.context.wall_ms()), mark.position);
    let seconds =
        (bytes / SNAPSHOT_BYTES_PER_SECOND).max(base.image.bytes() / CHECKED_BYTES_PER_SECOND);
    last.next_at = Some(Instant::now() + Duration::from_secs(seconds).max(SNAPSHOT_INTERVAL));
    last.mark = mark;
    if let Some(journal) = &member.journal
        && let Err(error) = journal.forget(mark.position).await
    {
        tracing::debug!(service, "its log stays as long as it is: {error}");
    }
}
