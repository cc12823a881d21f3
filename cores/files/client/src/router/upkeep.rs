//! What the leader of a group does by itself: it ends the transfers that their drivers have left, and outside the
//! root, whose master does that, gives space back.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::future::join_all;
use onefold_files_api::FilesError;
use onefold_files_namespace::{
    Arrival, COMMAND_CHUNKS_MAX, Chore, GroupCommand, GroupState, Lookup, Query, ROOT, Reply,
    TransferId,
};
use onefold_table_core::SpaceView;
use onefold_types::GroupId;

use super::Router;

/// How long a transfer may make no progress before it is aborted, if users wait for it and if not.
const URGENT_LEASE: Duration = Duration::from_secs(4);
const LEASE: Duration = Duration::from_secs(30);

/// How long a driver has to end a transfer that is decided.
const DECIDED_LEASE: Duration = Duration::from_secs(1);

/// How long each kind of chore may take in one round.
const WORK: Duration = Duration::from_secs(2);

/// How long a group keeps what nothing needs.
#[derive(Clone, Copy, Debug)]
pub struct Graces {
    /// What was removed.
    pub undelete: Duration,
    /// The pin of a chunk that no file refers to. The root's grace for the chunk begins after it.
    pub pin: Duration,
}

/// What a leader remembers of its group's transfers. Leases count by its own clock, from when it saw the last
/// change.
pub struct Upkeep {
    group: GroupId,
    arrivals: BTreeMap<u64, (Arrival, Duration)>,
    intents: BTreeMap<TransferId, Duration>,
}

impl Upkeep {
    /// How often [`end_stalled`](Self::end_stalled) is due.
    pub const INTERVAL: Duration = Duration::from_millis(500);

    /// For a leader that has just begun.
    pub fn new(group: GroupId) -> Self {
        Self { group, arrivals: BTreeMap::new(), intents: BTreeMap::new() }
    }

    /// Ends the transfers of `state`, the group's as far as the leader has applied it, whose leases are over.
    ///
    /// # Errors
    /// When the other group of one does not answer.
    pub async fn end_stalled(
        &mut self,
        router: Router<'_>,
        state: GroupState,
    ) -> Result<(), FilesError> {
        let (group, now) = (self.group, router.0.now());
        let seen = |arrival: Arrival| {
            let before =
                self.arrivals.get(&arrival.number).filter(|(before, _)| *before == arrival);
            (arrival.number, (arrival, before.map_or(now, |(_, since)| *since)))
        };
        self.arrivals = state.arrivals.into_iter().map(seen).collect();
        let seen = |id| (id, self.intents.get(&id).copied().unwrap_or(now));
        self.intents = state.intents.iter().map(|intent| seen(intent.id)).collect();

        let stalled =
            self.arrivals.values().filter(|(arrival, since)| now >= *since + lease(arrival));
        let ending = stalled.map(|(Arrival { source, number, .. }, _)| {
            router.glance(
                *source,
                end_arrival(router, *source, TransferId { target: group, number: *number }),
            )
        });
        let old = self.intents.iter().filter(|(_, since)| now >= **since + DECIDED_LEASE);
        let asking = old.map(|(id, _)| router.glance(id.target, end_intent(router, group, *id)));
        let (ending, asking): (Vec<_>, Vec<_>) = (ending.collect(), asking.collect());
        let (ended, asked) = futures_util::future::join(join_all(ending), join_all(asking)).await;
        ended.into_iter().chain(asked).collect()
    }

    /// Does the chores that are due in a group beside the root. `view` gives its state as the leader has it.
    ///
    /// # Errors
    /// When the group or the root does not answer.
    pub async fn tidy(
        router: Router<'_>,
        group: GroupId,
        view: &(dyn Fn() -> SpaceView + Sync),
        graces: Graces,
    ) -> Result<(), FilesError> {
        assert_ne!(group, ROOT, "the master tidies the root");
        for chore in Chore::on_rows(graces.undelete).into_iter().chain([Chore::Collect(graces.pin)])
        {
            let until = router.0.now() + WORK;
            while router.0.now() < until {
                let Some(command) = chore.step(&Query(&view()), router.0.cluster_time(group))?
                else {
                    break;
                };
                let may_have_more = match chore {
                    Chore::Collect(_) => router.unpin(group, &command).await? == COMMAND_CHUNKS_MAX,
                    _ => {
                        router.run_in(group, &command, None).await?
                            == Reply::Progress { more: true }
                    }
                };
                if !may_have_more {
                    break;
                }
            }
        }
        Ok(())
    }
}

fn lease(arrival: &Arrival) -> Duration {
    match arrival {
        Arrival { arrived: Some(_), .. } => DECIDED_LEASE,
        Arrival { is_urgent: true, .. } => URGENT_LEASE,
        _ => LEASE,
    }
}

async fn end_arrival(
    router: Router<'_>,
    source: GroupId,
    id: TransferId,
) -> Result<(), FilesError> {
    if router.exists(source).await? {
        return router.conclude(source, id).await.map(drop);
    }
    router.step(id.target, GroupCommand::Resolve(id.number)).await?;
    router.step(id.target, GroupCommand::Forget(id.number)).await?;
    Ok(())
}

/// An intent is prepared after its arrival was opened, and finished before that is forgotten. So one without an
/// arrival is aborted; one that has an arrival is the target's to end.
async fn end_intent(router: Router<'_>, source: GroupId, id: TransferId) -> Result<(), FilesError> {
    if router.exists(id.target).await? {
        let target: GroupState = router.read(id.target, Lookup::State).await?;
        if target.arrivals.iter().any(|arrival| arrival.number == id.number) {
            return Ok(());
        }
    }
    router.step(source, GroupCommand::Finish { id, is_committed: false }).await?;
    Ok(())
}
