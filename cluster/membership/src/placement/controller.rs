//! The controller: on the leader of the system group, it moves every group's members and leaders to
//! what the registry asks for, one small step at a time.
//!
//! It runs on every node and acts only on the one that leads the system group. Two that act at once,
//! around a change of leadership, do no harm: each step is checked again by the group's leader or by
//! the registry's transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use onefold_admin::{GetPlacement, PlacementStatus, ZoneSubject};
use onefold_node_core::placement::{
    ChosenReplicas, Contents, Controller, Observation, Plan, World,
};
use onefold_records::schema;
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::{GroupId, NodeId};
use onefold_worker::Worker;
use tokio::time::timeout;

use super::events::{self, EventLog};
use super::steps::{self, Outcome};
pub use super::steps::{DrainClients, TRANSFER_TIMEOUT};
use super::{
    LastRound, Placement, counts, forgotten, maintenance, namespace, rebalancing, wall_time,
};
use crate::level::STATUS_TIMEOUT;

/// Pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// In one of so many rounds the leaders are asked for the sizes of their keyspaces.
const SIZE_ROUNDS: u64 = 10;

methods! {
    /// Asks the controller for its last round.
    368 GetLastRound "node.last_round" () => PlacementStatus, Peer on Cluster;
}

/// What the controller keeps for as long as this node leads.
struct Term {
    controller: Controller,
    events: EventLog,
    began: Instant,
    rounds: u64,
    /// The numbers of replicas in the last round.
    replicas: Option<ChosenReplicas>,
    /// The groups of the buckets that prefer a zone.
    buckets: BTreeMap<String, GroupId>,
}

impl Term {
    fn new(config: ControllerConfig) -> Self {
        Self {
            controller: Controller::new(config.replace_dead_after),
            events: EventLog::default(),
            began: Instant::now(),
            rounds: 0,
            replicas: None,
            buckets: BTreeMap::new(),
        }
    }

    /// Enters the distances and the rules of zones into a world.
    async fn observe_zones(&mut self, placement: &Placement, world: &mut World) {
        let rules = &placement.member.zone_rules.get().rules;
        let is_due = self.rounds.is_multiple_of(SIZE_ROUNDS);
        let known = std::mem::take(&mut self.buckets);
        let locate = async |subject: &ZoneSubject| {
            let ZoneSubject::Bucket(bucket) = subject else { return None };
            let before = known.get(bucket).copied();
            if !is_due {
                return Some((bucket.clone(), before?));
            }
            let found = timeout(STATUS_TIMEOUT, placement.local.group_of_bucket(bucket)).await;
            Some((bucket.clone(), found.unwrap_or(before)?))
        };
        let (buckets, distances) = tokio::join!(
            join_all(rules.preferred.keys().map(locate)),
            placement.distances.between_zones(&world.up),
        );
        self.buckets = buckets.into_iter().flatten().collect();
        world.zones.distances = distances;
        world.heed(rules, &placement.member.catalog.get(), &self.buckets);
    }
}

/// What a node was started with for its time as the controller.
#[derive(Clone, Copy, Debug)]
pub struct ControllerConfig {
    /// How long a node is silent before others get its seats; zero for never.
    pub replace_dead_after: Duration,
    /// How many groups the namespace has beside `files`; without it, as many as the nodes call for.
    pub namespace_groups: Option<u8>,
    /// How many replicas each of them has; without it, as many as the buckets' storage settings need.
    pub namespace_replicas: Option<u8>,
}

/// Runs the controller. Never ends.
pub async fn run(placement: &Placement, config: ControllerConfig, worker: &Worker) {
    let member = &placement.member;
    let leadership = member.group(GroupId::SYSTEM).leadership();
    let mut current = None;
    let mut rounds = tokio::time::interval(ROUND_INTERVAL);
    rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        rounds.tick().await;
        let now = *leadership.borrow();
        // What it saw in an earlier term says nothing about who was silent in between.
        current.take_if(|(term, _)| *term != now.term);
        if !now.is_self || member.registry.get().next == 0 {
            (current, *placement.last_round.lock()) = (None, None);
            worker.recover();
            continue;
        }
        let (_, term) = current.get_or_insert_with(|| (now.term, Term::new(config)));
        let outcomes = round(placement, term, config, worker).await;
        if outcomes.iter().all(Result::is_ok) {
            worker.recover();
        }
        for reason in outcomes.into_iter().filter_map(Result::err) {
            tracing::info!("not done yet, and tried again: {reason}");
            worker.fail(&reason);
        }
    }
}

async fn round(
    placement: &Placement,
    term: &mut Term,
    config: ControllerConfig,
    worker: &Worker,
) -> Vec<Outcome> {
    let member = &placement.member;
    let (mut world, statuses) = placement.observe().await;
    // A damaged record is reported, and holds up no step.
    let mut damaged = Vec::new();
    let maintenance = match maintenance::read(member, &mut damaged).await {
        Ok(maintenance) => maintenance,
        Err(error) => return vec![Err(error.into())],
    };
    let before = term.replicas.as_ref();
    let read = counts::read(member, config.namespace_replicas, &world, before, &mut damaged).await;
    let replicas = match read {
        Ok(replicas) => replicas,
        Err(error) => return vec![Err(error.into())],
    };
    // Before that it is not known where the groups are, and no replica is given up.
    if world.may_move {
        term.replicas.clone_from(&replicas);
    }
    world.is_rebalancing_paused = match rebalancing::read(member, &mut damaged).await {
        Ok(is_paused) => is_paused,
        Err(error) => return vec![Err(error.into())],
    };
    term.observe_zones(placement, &mut world).await;
    let is_sizing = term.rounds.is_multiple_of(SIZE_ROUNDS);
    let contents = if is_sizing { contents(placement, &world).await } else { Contents::default() };
    let is_parity_damaged = damaged.iter().any(|record| record.key == schema::PARITY.key);
    if let Some(parity) = contents.parity
        && (is_parity_damaged || replicas.as_ref().is_some_and(|chosen| chosen.parity != parity))
        && let Err(error) = counts::write_parity(member, parity).await
    {
        return vec![Err(error.into())];
    }
    if term.rounds == 0 {
        term.controller.resume(&events::logged(member).await.unwrap_or_default());
    }
    term.rounds += 1;
    let observed = Observation {
        now: term.began.elapsed(),
        time: wall_time(),
        maintenance,
        contents,
        replicas,
    };
    let Plan { steps, keyspaces, places, events, status, misplaced } =
        term.controller.plan(&mut world, &member.catalog.get(), &observed);
    *placement.last_round.lock() = Some(LastRound { status: Arc::new(status), misplaced });

    let _busy = (steps.len() + keyspaces.len() + places.len() > 0).then(|| worker.busy());
    // Before the steps, one of which may make another node the controller.
    let mut outcomes = vec![term.events.append(member, events).await.map_err(Into::into)];
    outcomes
        .extend(join_all(steps.into_iter().map(|step| steps::take(member, step, &world))).await);
    outcomes.push(steps::advance_keyspaces(member, &keyspaces).await);
    outcomes.push(steps::place(member, places, &world).await);
    outcomes.push(match forgotten::adopt(member, &world, &statuses).await {
        Ok(()) => {
            namespace::grow(member, &world, config.namespace_groups, observed.replicas.as_ref())
                .await
        }
        Err(error) => Err(error.into()),
    });
    for record in damaged {
        outcomes.push(Err(record.into()));
    }
    outcomes
}

/// What the namespace holds, and the bytes of each keyspace as its leader counts them.
async fn contents(placement: &Placement, world: &World) -> Contents {
    let leaders: BTreeSet<NodeId> = world.groups.iter().map(|view| view.leader).collect();
    let ask = async |id| {
        let mut usage = placement.keyspace_usage_of(id).await;
        usage.retain(|it| world.group(it.group).is_some_and(|view| view.leader == id));
        usage
    };
    let (usage, mut contents) =
        tokio::join!(join_all(leaders.into_iter().map(ask)), placement.local.namespace_contents());
    let usage = usage.into_iter().flatten();
    contents
        .bytes
        .extend(usage.map(|it| (it.group, it.live_bytes.saturating_add(it.history_bytes))));
    contents
}

/// Tells operators what the controller saw, wherever it runs.
pub(super) fn register(placement: &Arc<Placement>, router: &mut Router) {
    router.answer_node(GetLastRound, placement, async |placement, _, ()| last_round(&placement));
    router.answer(GetPlacement, placement, async |placement, ()| placement.last_status().await);
}

impl Placement {
    /// What the controller saw in its last round, on whichever node it runs.
    ///
    /// # Errors
    /// When the system group has no leader, or that does not answer in time.
    pub async fn last_status(&self) -> Result<PlacementStatus, RemoteError> {
        let member = &self.member;
        let leader = member.routes.system.leadership().borrow().leader;
        let Some(leader) = leader.filter(|leader| *leader != member.id) else {
            return last_round(self);
        };
        let answer = member.peers.ask::<GetLastRound>(leader, &(), STATUS_TIMEOUT).await;
        answer.map_err(|error| {
            let reason = format!("the controller on node {leader}: {error}");
            RemoteError::new(RemoteCode::Unavailable, reason)
        })
    }
}

fn last_round(placement: &Placement) -> Result<PlacementStatus, RemoteError> {
    let status = placement.last_round.lock().as_ref().map(|round| round.status.clone());
    let none = "the system group has no leader, or has only just got one; try again";
    status.map(Arc::unwrap_or_clone).ok_or_else(|| RemoteError::new(RemoteCode::Unavailable, none))
}
