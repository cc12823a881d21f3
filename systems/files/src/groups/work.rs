//! What a node does for the groups that it leads. An idle cluster with one group sends nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use onefold_files_client::router::{Auditor, Balancer, Graces, Groups, Upkeep};
use onefold_files_namespace::{Query, ROOT};
use onefold_types::GroupId;
use onefold_worker::{Routine, Worker};
use tokio::time::sleep;

use super::{NamespaceGroups, census, full, load};
use crate::api::FilesError;

/// Time between two looks for space to give back.
const TIDY_INTERVAL: Duration = Duration::from_secs(5);

/// Time between two looks for new groups, and between two rounds of the balancer while buckets move.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);

/// The workers, as `onefold status --workers` shows them.
pub(crate) struct Workers {
    pub(crate) transfers: Worker,
    pub(crate) tidying: Worker,
    pub(crate) balancer: Worker,
    pub(crate) audit: Worker,
    pub(crate) census: Worker,
}

/// Never ends.
pub(crate) async fn run(groups: Arc<NamespaceGroups>, graces: Graces, workers: Workers) {
    let balancing =
        Balancing { groups: &groups, balancer: Balancer::default(), pause: Balancer::INTERVAL };
    tokio::join!(
        workers.transfers.run(TransferRecovery { groups: &groups, upkeeps: BTreeMap::new() }),
        tidy(&groups, graces, &workers.tidying),
        workers.balancer.run(balancing),
        audit(&groups, graces, &workers.audit),
        census::run(&groups, &workers.census),
        load::report(&groups),
        full::purge_records(&groups),
    );
}

/// Ends the transfers whose node has died, in each group that this node leads.
struct TransferRecovery<'a> {
    groups: &'a NamespaceGroups,
    upkeeps: BTreeMap<GroupId, Upkeep>,
}

impl Routine for TransferRecovery<'_> {
    type Error = FilesError;

    async fn wait_for_work(&mut self) {
        sleep(if self.groups.has_several() { Upkeep::INTERVAL } else { TIDY_INTERVAL }).await;
    }

    async fn work(&mut self) -> Result<(), FilesError> {
        let groups = self.groups;
        let mut rounds = Vec::new();
        for (access, replica) in groups.led() {
            let group = access.id();
            let mut upkeep = self.upkeeps.remove(&group).unwrap_or_else(|| Upkeep::new(group));
            let state = Query(&replica.view()).group_state();
            rounds.push(async move {
                let ended = async { upkeep.end_stalled(groups.router(), state?).await }.await;
                ((group, upkeep), ended)
            });
        }
        let outcomes: Vec<_>;
        (self.upkeeps, outcomes) = join_all(rounds).await.into_iter().unzip();
        outcomes.into_iter().collect()
    }
}

async fn tidy(groups: &NamespaceGroups, graces: Graces, worker: &Worker) {
    let round = || async {
        let mut outcome = Ok(());
        for (access, replica) in groups.led().into_iter().filter(|(access, _)| access.id() != ROOT)
        {
            let view = || replica.view();
            outcome = outcome.and(Upkeep::tidy(groups.router(), access.id(), &view, graces).await);
        }
        outcome
    };
    worker.run_every(TIDY_INTERVAL, round).await;
}

/// The groups beside the root that are formed, and whether the operator wants buckets there.
fn formed(groups: &NamespaceGroups) -> Vec<(GroupId, bool)> {
    let (places, _) = &*groups.places.read();
    places.iter().filter_map(|place| Some((place.group, place.is_wanted?))).collect()
}

/// Moves buckets between groups while this node leads the root.
struct Balancing<'a> {
    groups: &'a NamespaceGroups,
    balancer: Balancer,
    pause: Duration,
}

impl Routine for Balancing<'_> {
    type Error = FilesError;

    async fn wait_for_work(&mut self) {
        sleep(std::mem::replace(&mut self.pause, Balancer::INTERVAL)).await;
    }

    async fn work(&mut self) -> Result<(), FilesError> {
        let groups = self.groups;
        let is_due = groups.has_several() && !groups.is_balancing_paused.load(Ordering::Relaxed);
        let Some(root) = groups.root.led().filter(|_| is_due) else { return Ok(()) };
        // For the metrics, which cannot wait for an answer.
        groups.ask_voters().await;
        let formed = formed(groups);
        let rates = groups.load.rates();
        let (moved, failure) =
            self.balancer.round(groups.router(), root.view(), &formed, &rates).await?;
        if moved > 0 {
            self.pause = BUSY_INTERVAL;
        }
        failure.map_or(Ok(()), Err)
    }
}

async fn audit(groups: &NamespaceGroups, graces: Graces, worker: &Worker) {
    let mut auditor = Auditor::new(graces.undelete);
    let mut next_round = Duration::ZERO;
    loop {
        sleep(BUSY_INTERVAL).await;
        let Some(root) = groups.root.led() else {
            worker.recover();
            continue;
        };
        let is_running = !groups.is_balancing_paused.load(Ordering::Relaxed);
        let is_lost = |group| groups.is_lost(group);
        let mut outcome =
            Balancer::enroll(groups.router(), root.view(), &formed(groups), &is_lost, is_running)
                .await;
        if groups.now() >= next_round {
            next_round = groups.now() + Auditor::INTERVAL;
            let _busy = worker.busy();
            outcome = outcome.and(auditor.round(groups.router(), root.view()).await);
            worker.record(&outcome);
        } else if let Err(error) = outcome {
            worker.fail(&error);
        }
    }
}
