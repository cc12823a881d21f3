//! What a node does for the groups that it leads. An idle cluster with one group sends nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use onefold_files_client::router::{Auditor, Balancer, Graces, Groups, Upkeep};
use onefold_files_namespace::{Query, ROOT};
use onefold_types::GroupId;
use onefold_worker::Worker;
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
    tokio::join!(
        end_transfers(&groups, &workers.transfers),
        tidy(&groups, graces, &workers.tidying),
        balance(&groups, &workers.balancer),
        audit(&groups, graces, &workers.audit),
        census::run(&groups, &workers.census),
        load::report(&groups),
        full::purge_records(&groups),
    );
}

async fn end_transfers(groups: &NamespaceGroups, worker: &Worker) {
    let mut upkeeps = BTreeMap::<GroupId, Upkeep>::new();
    loop {
        sleep(if groups.has_several() { Upkeep::INTERVAL } else { TIDY_INTERVAL }).await;
        let rounds = groups.led().into_iter().map(|(access, replica)| {
            let group = access.id();
            let mut upkeep = upkeeps.remove(&group).unwrap_or_else(|| Upkeep::new(group));
            let state = Query(&replica.view()).group_state();
            async move {
                let ended = async { upkeep.end_stalled(groups.router(), state?).await }.await;
                ((group, upkeep), ended)
            }
        });
        let outcomes: Vec<_>;
        (upkeeps, outcomes) = join_all(Vec::from_iter(rounds)).await.into_iter().unzip();
        worker.record(&outcomes.into_iter().collect::<Result<(), FilesError>>());
    }
}

async fn tidy(groups: &NamespaceGroups, graces: Graces, worker: &Worker) {
    loop {
        sleep(TIDY_INTERVAL).await;
        let mut outcome = Ok(());
        for (access, replica) in groups.led().into_iter().filter(|(it, _)| it.id() != ROOT) {
            let view = || replica.view();
            outcome = outcome.and(Upkeep::tidy(groups.router(), access.id(), &view, graces).await);
        }
        worker.record(&outcome);
    }
}

/// The groups beside the root that are formed, and whether the operator wants buckets there.
fn formed(groups: &NamespaceGroups) -> Vec<(GroupId, bool)> {
    let (places, _) = &*groups.places.read();
    places.iter().filter_map(|place| Some((place.group, place.is_wanted?))).collect()
}

async fn balance(groups: &NamespaceGroups, worker: &Worker) {
    let (mut balancer, mut pause) = (Balancer::default(), Balancer::INTERVAL);
    loop {
        sleep(std::mem::replace(&mut pause, Balancer::INTERVAL)).await;
        let is_due = groups.has_several() && !groups.is_balancing_paused.load(Ordering::Relaxed);
        let Some(root) = groups.root.led().filter(|_| is_due) else {
            worker.recover();
            continue;
        };
        let _busy = worker.busy();
        // For the metrics, which cannot wait for an answer.
        groups.ask_voters().await;
        let outcome = balancer
            .round(groups.router(), root.view(), &formed(groups), &groups.load.rates())
            .await;
        if matches!(outcome, Ok((1.., _))) {
            pause = BUSY_INTERVAL;
        }
        worker.record(&outcome.and_then(|(_, failure)| failure.map_or(Ok(()), Err)));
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
            outcome = outcome.and(auditor.round(groups.router(), root.view()).await);
            worker.record(&outcome);
        } else if let Err(error) = outcome {
            worker.fail(&error);
        }
    }
}
