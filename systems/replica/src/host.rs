//! The host: all groups of a node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use onefold_log::{Log, Recovered};
use onefold_table::Table;
use onefold_transport::{Peers, RemoteError, Router};
use onefold_types::{GroupId, NodeId};
use onefold_worker::{boxed, try_blocking};
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tokio::time::Instant;

use crate::forward::proposals;
use crate::liveness::LivenessMap;
use crate::shared::inbox::Event;
use crate::shared::{Shared, lock};
use crate::start::{Started, start};
use crate::wire::{
    BEATS, CHECKPOINTS, ChangeMembership, MESSAGES, ProposeMany, ReadIndex, Refusal,
};
use crate::{
    ChangeError, Group, GroupError, GroupStatus, HostConfig, HostError, HostMetrics, LivenessWatch,
    ProposeError, ReadError, Role, SnapshotMetrics, StateMachine, change, driver, lifecycle, read,
    snapshot,
};

/// How often it is looked whether commands still wait for their outcome.
const SETTLE_INTERVAL: Duration = Duration::from_millis(5);

/// A group that a node hosts.
pub struct GroupSpec {
    /// The group.
    pub id: GroupId,
    /// How it came to this node. Later the node knows the members from its own data.
    pub formed: Formation,
    /// The place of this node in the order of those that should lead the group; 0 is preferred.
    pub election_rank: u32,
    /// What it replicates.
    pub state_machine: Box<dyn StateMachine>,
}

impl GroupSpec {
    /// A group that this node should lead as much as any other.
    pub fn new(id: GroupId, formed: Formation, state_machine: Box<dyn StateMachine>) -> Self {
        Self { id, formed, election_rank: 0, state_machine }
    }
}

/// How a group came to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Formation {
    /// These nodes founded it, and vote from the beginning. All of them must be told the same.
    Founders(BTreeSet<NodeId>),
    /// The node came later: it waits until the group's leader tells it who the members are, and
    /// never stands for election before.
    Joining,
}

/// Many Raft groups on one node. Cheap to clone; the host ends with the last clone of it and of its
/// [`Group`]s.
#[derive(Clone)]
pub struct Host {
    shared: Arc<Shared>,
    life: Arc<ShutdownGuard>,
}

/// Ends the host when it is dropped. The host's own threads and handlers do not hold it.
pub(crate) struct ShutdownGuard {
    shared: Arc<Shared>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

impl Drop for ShutdownGuard {
    fn drop(&mut self) {
        self.shared.close();
    }
}

impl Host {
    /// Recovers the groups from log and table, and starts to take part in them. Call it within a
    /// tokio runtime; [`register`](Self::register) its methods, or it hears from nobody.
    ///
    /// `recovered` is what [`Log::open`] gave, and `table` must be opened from the same data directory.
    /// Groups that are in neither are formed as their [`GroupSpec`] says.
    ///
    /// # Errors
    /// When the configuration cannot work, when log and table contradict each other, or when they
    /// fail. Nothing runs then.
    pub fn start(
        config: HostConfig,
        log: Log,
        recovered: Recovered,
        table: Arc<dyn Table>,
        peers: Peers,
        groups: Vec<GroupSpec>,
    ) -> Result<Self, HostError> {
        let Started { shared, threads } = start(config, log, recovered, table, peers, groups)?;
        let life = Arc::new(ShutdownGuard { shared: shared.clone(), threads: Mutex::new(threads) });
        Ok(Self { shared, life })
    }

    /// Tells which nodes of the cluster have a full data directory; see [`Group::blocked_by_full`].
    pub fn set_full_nodes(&self, nodes: BTreeSet<NodeId>) {
        *self.shared.full_nodes.write() = nodes;
    }

    /// Has users' writes wait from this time on, until it is set anew; see [`Group::pass_write_deadline`].
    pub fn set_write_deadline(&self, deadline: Option<Instant>) {
        self.shared.write_deadline.set(deadline);
    }

    /// Enters the host's methods and messages into the node's router.
    pub fn register(&self, router: &mut Router) {
        let shared = self.shared.clone();
        router.one_way(MESSAGES, move |from, frame| driver::deliver(&shared, from, frame));

        let shared = self.shared.clone();
        router.one_way(BEATS, move |from, beat| driver::deliver_beat(&shared, from, &beat));

        let shared = self.shared.clone();
        router.one_way(CHECKPOINTS, move |from, frame| {
            driver::deliver_checkpoints(&shared, from, &frame);
        });

        let shared = self.shared.clone();
        router.node_call::<ProposeMany, _, _>(move |_, request, commands| {
            let shared = shared.clone();
            shared.has_follower_asked.store(true, Ordering::Relaxed);
            async move {
                let group = request.group;
                let cell = shared
                    .group(group)
                    .ok_or_else(|| ProposeError::NotHosted { group }.remote())?;
                proposals::answer(&shared, &cell, request, commands).await.map_err(Refusal::remote)
            }
        });

        let shared = self.shared.clone();
        router.node_call::<ReadIndex, _, _>(move |_, request, _| {
            let shared = shared.clone();
            shared.has_follower_asked.store(true, Ordering::Relaxed);
            async move {
                let group = request.group;
                let cell =
                    shared.group(group).ok_or_else(|| ReadError::NotHosted { group }.remote())?;
                let until = Instant::now() + Duration::from_millis(request.deadline_ms);
                let index =
                    read::confirm_here(&shared, &cell, until).await.map_err(Refusal::remote)?;
                Ok::<_, RemoteError>((index, Bytes::new()))
            }
        });
        let shared = self.shared.clone();
        router.node_call::<ChangeMembership, _, _>(move |_, request, _| {
            let shared = shared.clone();
            async move {
                let group = request.group;
                let cell =
                    shared.group(group).ok_or_else(|| ChangeError::NotHosted { group }.remote())?;
                let until = Instant::now() + Duration::from_millis(request.deadline_ms);
                change::as_leader(&shared, &cell, &request.change, until)
                    .await
                    .map_err(Refusal::remote)?;
                Ok::<_, RemoteError>(((), Bytes::new()))
            }
        });
        snapshot::register(&self.shared, router);
    }

    /// A group, if this node hosts it.
    pub fn group(&self, id: GroupId) -> Option<Group> {
        let cell = self.shared.group(id)?;
        Some(Group::new(self.shared.clone(), cell, self.life.clone()))
    }

    /// Creates a group on this node and takes part in it from now on, also after a restart: name it
    /// to [`start`](Self::start) then, with those that [`stored_groups`](crate::state::stored_groups)
    /// finds. When this returns, the group is durable.
    ///
    /// # Errors
    /// See [`GroupError`].
    pub async fn create_group(&self, spec: GroupSpec) -> Result<Group, GroupError> {
        let shared = self.shared.clone();
        let cell = try_blocking(unfinished, move || lifecycle::create(&shared, spec)).await?;
        Ok(Group::new(self.shared.clone(), cell, self.life.clone()))
    }

    /// Destroys a group on this node, for good: the node forgets all of it and never hosts a group
    /// of that number again. When this returns, that is durable; the space comes back by and by.
    /// Says whether the group was here. Other nodes keep theirs.
    ///
    /// Only for groups that shall be nowhere any more: a voter that forgets can break what others
    /// rely on. A replica that moves away [retires](Group::retire).
    ///
    /// # Errors
    /// See [`GroupError`].
    pub async fn destroy_group(&self, group: GroupId) -> Result<bool, GroupError> {
        let shared = self.shared.clone();
        try_blocking(unfinished, move || lifecycle::destroy(&shared, group)).await
    }

    /// All nodes understand a time that goes back: from now on, leaders here stamp [two times](onefold_types::ClusterTime)
    /// while the clocks are in doubt. Each group remembers that from its next command on.
    pub fn allow_time_reversal(&self) {
        self.shared.is_time_reversible.store(true, Ordering::Relaxed);
    }

    /// Has a read that meets damage in the table fail alone, for a table that a restart could not replace. A command that
    /// meets damage still stops the host.
    pub fn tolerate_table_damage(&self) {
        self.shared.tolerates_damage.store(true, Ordering::Relaxed);
    }

    /// Tells how long a round trip takes to each node in another zone, which then may be silent for that much longer.
    pub fn set_distances(&self, distances: BTreeMap<NodeId, Duration>) {
        self.shared.inbox.report(Event::Distances(distances));
    }

    /// All nodes can compare histories: from now on, replicas here talk only to those that have not forked from them.
    pub fn require_comparisons(&self) {
        self.shared.inbox.report(Event::RequireComparisons);
    }

    /// The nodes that hold another history of some group than this node does.
    pub fn forked_nodes(&self) -> BTreeSet<NodeId> {
        self.shared.groups.unretired().flat_map(|cell| lock(&cell.forks).clone()).collect()
    }

    /// What this node knows of each of its groups, in the order of their numbers. Retired replicas are left out.
    pub fn status(&self) -> Vec<GroupStatus> {
        self.shared.groups.unretired().map(|cell| cell.status()).collect()
    }

    /// What this node's transfers of snapshots amount to since it was started.
    pub fn snapshot_metrics(&self) -> SnapshotMetrics {
        self.shared.transfers.metrics()
    }

    /// Everything that this host counted.
    pub fn metrics(&self) -> HostMetrics {
        let counters = &self.shared.counters;
        self.shared.inbox.count(counters);
        let groups = self.shared.groups.unretired().map(|cell| (cell.id, cell.metrics())).collect();
        HostMetrics { node: counters.values(), snapshots: self.snapshot_metrics(), groups }
    }

    /// Becomes `Some` when the host stopped because log, table or a thread failed. It serves nothing
    /// any more; the process should end with the error and be started again.
    pub fn failure(&self) -> watch::Receiver<Option<HostError>> {
        self.shared.failure.subscribe()
    }

    /// A watch of no node yet, by which further nodes get into [`Self::lives`].
    pub fn liveness_watch(&self) -> LivenessWatch {
        LivenessWatch::new(self.shared.clone())
    }

    /// The lives of the nodes that share a group with this one or are in a [`LivenessWatch`], as their beats tell.
    pub fn lives(&self) -> watch::Receiver<LivenessMap> {
        self.shared.lives.subscribe()
    }

    /// Hands each group that this node leads to the voter that has the most of its log, and waits for
    /// that up to `deadline`. Call it before [`shutdown`](Self::shutdown) while the node still hears
    /// the others, and nobody has to wait for an election. Says how many groups this node still
    /// leads.
    pub async fn hand_over_leadership(&self, deadline: Duration) -> usize {
        let mut transfers = JoinSet::new();
        for cell in self.shared.groups.all() {
            let Some(to) = successor(&cell.status()) else { continue };
            let group = Group::new(self.shared.clone(), cell, self.life.clone());
            transfers.spawn(boxed(async move { group.transfer_leadership(to, deadline).await }));
        }
        while let Some(transfer) = transfers.join_next().await {
            if let Ok(Err(error)) = transfer {
                tracing::debug!("before the node stops: {error}");
            }
        }
        let leads = |status: &&GroupStatus| status.role == Role::Leader && status.voters.len() > 1;
        self.status().iter().filter(leads).count()
    }

    /// Waits up to `deadline` until nobody waits for a command that this node took. Call it once it leads
    /// nothing: what it had in its log is committed by its successors, and only it can answer for that.
    pub async fn settle(&self, deadline: Duration) {
        let until = Instant::now() + deadline;
        while self.shared.awaited.get() > 0 && Instant::now() < until {
            tokio::time::sleep(SETTLE_INTERVAL).await;
        }
    }

    /// Stops serving and waits until the threads have ended and the log is closed. What was
    /// acknowledged is durable.
    pub async fn shutdown(&self) {
        self.shared.close();
        let threads = std::mem::take(&mut *lock(&self.life.threads));
        let joined = tokio::task::spawn_blocking(move || {
            for thread in threads {
                // A panic was reported as the host's failure.
                let _ = thread.join();
            }
        });
        // Fails only when the runtime itself shuts down.
        let _ = joined.await;
    }
}

/// Who should lead a group when this node, its leader, stops.
fn successor(status: &GroupStatus) -> Option<NodeId> {
    let progress = status.progress.as_ref().filter(|_| status.role == Role::Leader)?;
    let others = status.voters.iter().filter(|voter| **voter != status.node);
    let reach = |voter: &NodeId| progress.get(voter).map(|it| (it.is_active, it.matched));
    others.copied().max_by_key(reach)
}

fn unfinished(error: JoinError) -> GroupError {
    GroupError::Stopped { reason: error.to_string() }
}
