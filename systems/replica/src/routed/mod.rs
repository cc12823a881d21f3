//! A group from any node, whether or not that has a replica of it.
//!
//! A node without one keeps a call waiting at a holder, which answers when the leader changes. The answers come
//! from the group's own members and from no record, so this also finds the group that holds the records.

mod search;
mod stall;
mod time;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::{ClusterTime, GroupId, Leadership, LogIndex, NodeId, SessionTag};
use onefold_worker::boxed;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use self::search::{Answer, Location, Search};
use self::stall::StallDetector;
use self::time::TellTime;
use crate::command::{AnswerSize, Command};
use crate::shared::lock;
use crate::{Group, GroupStatus, ProposeError, propose};

/// How long a call waits at a holder for news, and how often a member asks whether it still is one.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How long a node may take to answer, beside that wait.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause after a call that named no leader grows by the first with each, up to the second.
const MISS_PAUSE_STEP: Duration = Duration::from_millis(10);
const MISS_PAUSE_MAX: Duration = Duration::from_secs(1);

/// Time between two looks at a replica that catches up.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(20);

/// Entries that a new replica may be behind when it begins to be served from.
const CAUGHT_UP_ENTRIES: u64 = 1_000;

methods! {
    /// Asks where a group is. A member waits for a while if that is what the caller knows already.
    25 Locate "replica.locate" (GroupId, Option<Location>) => Answer, Peer on Cluster;
}

/// Where a node has a group's state read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// At its own replica.
    Local,
    /// At these nodes, which are tried in this order. Empty until the group is found.
    Remote(Arc<[NodeId]>),
}

/// A group that may be on other nodes only. Cheap to clone.
#[derive(Clone)]
pub struct RoutedGroup {
    state: Arc<State>,
    /// Ends the search with the last clone.
    _task: Arc<JoinSet<()>>,
}

struct State {
    replica: Group,
    search: watch::Sender<Search>,
    is_wanted: watch::Sender<bool>,
    route: watch::Sender<Route>,
    /// Whether the replica has not applied what another member knew to be committed a poll ago.
    is_lagging: AtomicBool,
    /// The index at which the replica has stalled, as on a full or hanging disk. Other nodes are read until it moves.
    stalled_at: Mutex<Option<LogIndex>>,
    /// Without a replica: the time that a holder told last, and when by the monotonic clock.
    told_time: Mutex<Option<(ClusterTime, u64)>>,
}

impl RoutedGroup {
    /// Routes the group of a replica, which may be empty or retired. Call it within a tokio runtime.
    pub fn new(replica: Group) -> Self {
        let status = replica.status();
        let state = Arc::new(State {
            search: watch::Sender::new(Search::new(status.node, &status.voters)),
            is_wanted: watch::Sender::new(true),
            route: watch::Sender::new(Route::Local),
            is_lagging: false.into(),
            stalled_at: Mutex::default(),
            told_time: Mutex::default(),
            replica,
        });
        state.update();
        let (mut task, own) = (JoinSet::new(), state.clone());
        task.spawn(boxed(async move {
            tokio::join!(own.locate(), own.follow(), own.follow_time());
        }));
        Self { state, _task: Arc::new(task) }
    }

    /// Tells other nodes where these groups are.
    pub fn register(groups: &[&Self], router: &mut Router) {
        let by_id = groups.iter().map(|group| (group.replica().id(), (*group).clone()));
        let groups = Arc::new(by_id.collect::<BTreeMap<_, _>>());
        router.answer_node(Locate, &groups, async |groups, _, (group, known)| {
            let unknown = || RemoteError::new(RemoteCode::NotFound, "this group is not routed");
            groups.get(&group).ok_or_else(unknown)?.state.answer(known).await
        });
        router.answer_node(TellTime, &groups, async |groups, _, group| {
            Ok(groups.get(&group).and_then(|group| group.replica().time()))
        });
    }

    /// This node's replica, which has the group's state only while the route is [`Route::Local`].
    pub fn replica(&self) -> &Group {
        &self.state.replica
    }

    /// Whether the state is read at this node.
    pub fn is_local(&self) -> bool {
        *self.state.route.borrow() == Route::Local
    }

    /// The route, and its changes.
    pub fn route(&self) -> watch::Receiver<Route> {
        self.state.route.subscribe()
    }

    /// The other nodes that vote in the group, as far as this one has heard.
    pub fn holders(&self) -> Vec<NodeId> {
        self.state.search.borrow().holders()
    }

    /// Sees each change of leadership: as this node's replica does, or else as a holder tells.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.state.replica.cell.routed_leadership.subscribe()
    }

    /// Says whether this node shall go on holding the group. A replica that is about to leave it is not read
    /// any more, since it would miss the entries that a read waits for.
    pub fn set_wanted(&self, is_wanted: bool) {
        publish(&self.state.is_wanted, is_wanted);
    }

    /// As [`Group::propose_sized`], from any node.
    ///
    /// # Errors
    /// As [`Group::propose`].
    pub async fn propose_sized(
        &self,
        command: Bytes,
        session: Option<SessionTag>,
        answer: AnswerSize,
        deadline: Duration,
    ) -> Result<Bytes, ProposeError> {
        let Group { shared, cell, .. } = &self.state.replica;
        let command = Command { bytes: command, session, answer };
        propose::via_leader(shared, cell, self.leadership(), command, deadline).await
    }
}

impl State {
    /// Asks other nodes where the group is. Never ends.
    async fn locate(&self) {
        let (group, peers) = (self.replica.id(), &self.replica.shared.peers);
        let mut stall = StallDetector::new(POLL_INTERVAL);
        loop {
            let is_local = *self.route.borrow() == Route::Local;
            let (next, known) = {
                let search = self.search.borrow();
                let waits = !is_local && search.misses() == 0;
                let next = search.next(|| peers.addresses().into_keys().collect());
                (next, search.location().filter(|_| waits).cloned())
            };
            let Some(node) = next else {
                sleep(MISS_PAUSE_MAX).await;
                continue;
            };
            let time = ANSWER_TIMEOUT + known.as_ref().map_or(Duration::ZERO, |_| POLL_INTERVAL);
            let answer = peers.ask::<Locate>(node, &(group, known), time).await;
            self.search.send_modify(|search| {
                search.heard(node, answer.ok());
                search.measure(|holder| peers.distance(holder));
                let applied = self.replica.applied();
                let is_stalled = stall.observe(Instant::now(), applied, search.commit());
                *lock(&self.stalled_at) = is_stalled.then_some(applied);
            });
            let misses = u32::try_from(self.search.borrow().misses()).unwrap_or(u32::MAX);
            let has_leader = self.replica.leadership().borrow().leader.is_some();
            sleep(match is_local && has_leader {
                true => POLL_INTERVAL,
                false => MISS_PAUSE_STEP.saturating_mul(misses.max(1)).min(MISS_PAUSE_MAX),
            })
            .await;
            let is_behind = self.replica.applied() < self.search.borrow().commit();
            self.is_lagging.store(is_behind && is_local && has_leader, Ordering::Relaxed);
        }
    }

    /// Keeps route and leadership current. Never ends.
    async fn follow(&self) {
        let (mut search, mut is_wanted) = (self.search.subscribe(), self.is_wanted.subscribe());
        let mut leadership = self.replica.leadership();
        loop {
            let pause = if self.update() { CATCH_UP_INTERVAL } else { POLL_INTERVAL };
            tokio::select! {
                _ = search.changed() => {}
                _ = is_wanted.changed() => {}
                _ = leadership.changed() => {}
                () = sleep(pause) => {}
            }
        }
    }

    /// Derives route and leadership. True while the replica is about to be served from.
    fn update(&self) -> bool {
        let (status, search) = (self.replica.status(), self.search.borrow().clone());
        let is_member = self.is_member(&status, &search);
        // The only voter has nobody to leave its requests to.
        let is_wanted = *self.is_wanted.borrow() || status.voters == [status.node].into();
        let is_current = *self.route.borrow() == Route::Local || has_caught_up(&status);
        // Without a leader, the own state is as good as any.
        let is_ready = search.leader().is_none() || is_current && !self.is_stalled();
        let is_local = is_member && is_wanted && is_ready;
        publish(
            &self.route,
            if is_local { Route::Local } else { Route::Remote(search.holders().into()) },
        );
        let leadership = match (is_member, search.location()) {
            (false, Some(location)) => {
                Leadership { leader: search.leader(), term: location.term, is_self: false }
            }
            _ => *self.replica.leadership().borrow(),
        };
        publish(&self.replica.cell.routed_leadership, leadership);
        !is_local && is_wanted && !self.replica.is_retired() && status.leader.is_some()
    }

    fn is_stalled(&self) -> bool {
        let applied = self.replica.applied();
        *lock(&self.stalled_at) == Some(applied)
    }

    fn is_member(&self, status: &GroupStatus, search: &Search) -> bool {
        !self.replica.is_retired()
            && Location::of(status).contains(status.node)
            && !search.excludes_replica(status.applied)
    }

    async fn answer(&self, known: Option<Location>) -> Result<Answer, RemoteError> {
        let mut leadership = self.replica.cell.routed_leadership.subscribe();
        if matches!(self.describe(), Answer::Member(now, _) if Some(&now) == known.as_ref()) {
            // Other members are told at the end of the wait: requests still reach most of them.
            let _ = timeout(POLL_INTERVAL, leadership.changed()).await;
        }
        match self.replica.shared.inbox.closed() {
            Some(reason) => Err(RemoteError::new(RemoteCode::Unavailable, reason)),
            None => Ok(self.describe()),
        }
    }

    fn describe(&self) -> Answer {
        let (status, search) = (self.replica.status(), self.search.borrow());
        let is_lagging = status.is_state_lost
            || self.is_lagging.load(Ordering::Relaxed)
            || self.is_stalled()
            || self.replica.shared.peers.is_slow(status.node);
        match self.is_member(&status, &search) {
            true if is_lagging => Answer::Lagging(Location::of(&status), status.commit),
            true => Answer::Member(Location::of(&status), status.commit),
            false => Answer::Ask(search.holders()),
        }
    }
}

/// Whether a replica is a member of its group, and so little behind that reads hardly wait for it.
pub fn has_caught_up(status: &GroupStatus) -> bool {
    (status.voters.contains(&status.node) || status.learners.contains(&status.node))
        && status.leader.is_some()
        && !status.is_state_lost
        && status.applied > LogIndex::ZERO
        && status.commit.get().saturating_sub(status.applied.get()) <= CAUGHT_UP_ENTRIES
}

/// Wakes the receivers only if the value is another one.
fn publish<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|current| {
        let is_changed = *current != value;
        *current = value;
        is_changed
    });
}
