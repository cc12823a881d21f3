//! What the namespace's leader does besides answering commands: it places chunks, seals them, and
//! keeps every chunk replicated. GFS's master, elected anew when it dies.
//!
//! What it knows of chunkservers is soft state, learned from their heartbeats; whatever matters is a
//! command to the namespace. So two leaders at once, or one that died half-way, can do no harm:
//! versions decide which replicas count, and neither chunkservers nor the namespace obey a deposed
//! leader.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

mod absence;
mod allocate;
mod balance;
mod coding;
mod collect;
mod compaction;
pub mod compat;
mod copies;
mod load;
mod losses;
mod meter;
mod orphans;
mod patrol;
mod plan;
mod purge;
mod queue;
mod quorums;
mod ranking;
mod repair;
mod retries;
mod rollback;
mod room;
mod schedule;
mod seal;
mod second_zone;
mod servers;
mod survey;
#[cfg(test)]
mod tests;
mod usage;
mod waiting;

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;

use lock_api::MutexGuard;
use onefold_files_api::{ErrorKind, FilesError};
use onefold_files_chunkserver::{Heartbeat, HeartbeatAnswer, Order};
use onefold_files_host::{Host, Shared};
use onefold_files_namespace::{Command, Reply};
use onefold_table_core::SpaceView;
use onefold_types::{ChunkId, NodeId, Term, Timestamp};

pub use self::coding::policy::tolerance;
pub use self::compaction::Compaction;
pub use self::quorums::Voters;
pub use self::room::{CodingRoom, CompactionRoom};
use self::servers::Servers;
pub use self::usage::Stock;

/// How often the leader looks after its chunks.
const TICK: Duration = Duration::from_secs(1);

/// Most damaged replicas that are remembered at once. The patrol logs further ones as lost.
const DAMAGED_MAX: usize = 4_096;

/// The pause before a decision whose fate is unknown is sent again.
const DECISION_PAUSE: Duration = Duration::from_millis(200);

/// How long a picture of the nodes is used. Drawing one takes time for each node, and one is needed
/// for each replica of each report.
const NODES_FRESH_MS: u64 = 100;

/// Settings of the leader's work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MasterConfig {
    /// How long bytes stay that nothing refers to any more.
    pub garbage_grace: Duration,
    /// How long what was removed can be brought back.
    pub undelete_grace: Duration,
    /// How long a silent node is waited for before its fragments are rebuilt.
    pub fragment_grace: Duration,
}

/// The leader's side of the file system; it runs on every node and acts on the one that leads.
/// Cheap to clone.
#[derive(Clone)]
pub struct Master<H: Host> {
    host: H,
    config: MasterConfig,
    state: Shared<H, State>,
    /// When the maintenance of nodes ends.
    maintenance: Shared<H, BTreeMap<NodeId, Timestamp>>,
    /// Whether an operator has paused rebalancing.
    is_paused: Arc<AtomicBool>,
    /// Whether the nodes of one zone only vote.
    has_tie_breaker: Arc<AtomicBool>,
}

/// Soft state; forgotten when another term begins.
#[derive(Default)]
struct State {
    term: u64,
    /// When this leadership began, in milliseconds on its clock.
    since_ms: u64,
    /// Whether this node has applied all that earlier leaders committed.
    has_caught_up: bool,
    servers: Servers,
    /// The last picture of the nodes, and its time. Dropped when a node returns, or `damaged`,
    /// `outages` or the lost files change.
    nodes: Option<(u64, Arc<plan::Nodes>)>,
    outages: absence::Outages,
    /// When the writers of open chunks were last heard of.
    leases: BTreeMap<ChunkId, u64>,
    seals: seal::State,
    /// Replicas that do not hold all that they should, as far as is known.
    damaged: Arc<BTreeSet<(ChunkId, NodeId)>>,
    repair: repair::State,
    patrol: patrol::State,
    orphans: orphans::State,
    rollback: rollback::State,
    /// Orders given to chunkservers.
    orders: u64,
    ticks: u64,
    copies: copies::State,
    scheduler: schedule::Scheduler,
    survey: survey::State,
    purge: purge::State,
    recode: coding::recode::State,
    /// What there was when stock was taken last.
    stock: Option<Stock>,
    stock_ticks: u64,
}

impl State {
    /// Whether work on the files of a chunk may begin: none is under way, or has just failed.
    fn may_change(&self, now: u64, chunk: ChunkId) -> bool {
        self.scheduler.may_begin(now, chunk) && !self.repair.removing.contains(&chunk)
    }

    fn has_room_for_damage(&self) -> bool {
        self.damaged.len() < DAMAGED_MAX
    }

    /// Notes that a replica does not hold all that it should; whether that is news.
    fn damaged(&mut self, chunk: ChunkId, node: NodeId) -> bool {
        let is_news = self.has_room_for_damage() && !self.damaged.contains(&(chunk, node));
        if is_news {
            self.nodes = None;
            Arc::make_mut(&mut self.damaged).insert((chunk, node));
        }
        is_news
    }

    /// Keeps all other work off the files of a chunk, unless some is under way.
    fn lock_files(&mut self, term: u64, chunk: ChunkId) -> bool {
        self.term == term && !self.scheduler.is_copying(chunk) && self.repair.removing.insert(chunk)
    }

    fn unlock_files(&mut self, term: u64, chunk: ChunkId) {
        if self.term == term {
            self.repair.removing.remove(&chunk);
        }
    }

    /// Notes that a replica is whole.
    fn repaired(&mut self, chunk: ChunkId, node: NodeId) {
        if self.damaged.contains(&(chunk, node)) {
            self.nodes = None;
            Arc::make_mut(&mut self.damaged).remove(&(chunk, node));
        }
    }
}

impl<H: Host> Master<H> {
    /// A master that does nothing by itself before it is [`run`](Self::run).
    pub fn new(host: H, config: MasterConfig) -> Self {
        Self {
            host,
            config,
            state: Arc::default(),
            maintenance: Arc::default(),
            is_paused: Arc::default(),
            has_tie_breaker: Arc::default(),
        }
    }

    fn now(&self) -> u64 {
        // Never zero, which stands for "not yet".
        u64::try_from(self.host.now().as_millis()).unwrap_or(u64::MAX).saturating_add(1)
    }

    /// The chunkservers that answered the leader of this term lately.
    pub fn alive(&self, term: u64) -> BTreeSet<NodeId> {
        self.state(term).servers.alive(self.now())
    }

    /// Where replicas can be.
    fn nodes(&self, term: u64) -> Arc<plan::Nodes> {
        let now = self.now();
        if let Some((drawn_ms, nodes)) = &self.state(term).nodes
            && now < drawn_ms + NODES_FRESH_MS
        {
            return nodes.clone();
        }
        let (members, leaving) = (self.host.hosts(), self.host.leaving());
        let (locations, mut awaited) = (self.host.locations(), self.in_maintenance());
        let mut state = self.state(term);
        awaited.extend(state.outages.nodes());
        let (alive, damaged) = (state.servers.alive(now), state.damaged.clone());
        let diskless = state.servers.diskless(now);
        let is_recent = |node: &&NodeId| !self.grace_left(&state, **node, now).is_zero();
        let absent = members.difference(&alive).chain(&diskless);
        let recent = absent.filter(is_recent).copied().collect();
        let disks = state.servers.disk_counts();
        // Read with the state locked, so that no picture outlives the command that outdates it.
        let losses = losses::Losses::read(self.host.view(), &members);
        let mut nodes = plan::Nodes {
            alive,
            recent,
            diskless,
            disks,
            members,
            leaving,
            awaited,
            locations,
            damaged,
            losses,
            has_tie_breaker: self.has_tie_breaker.load(Ordering::Relaxed),
        };
        for node in absence::given_up(&nodes) {
            nodes.awaited.remove(&node);
            nodes.recent.remove(&node);
        }
        let nodes = Arc::new(nodes);
        state.nodes = Some((now, nodes.clone()));
        nodes
    }

    /// For how long a node that is silent or has no disk is still waited for.
    fn grace_left(&self, state: &State, node: NodeId, now: u64) -> Duration {
        let since = state.servers.had_disk_ms(node).max(state.since_ms);
        self.config.fragment_grace.saturating_sub(Duration::from_millis(now.saturating_sub(since)))
    }

    /// Tells whether the nodes of one zone only vote. Coded data then has to survive each of two sites.
    pub fn set_has_tie_breaker(&self, has_tie_breaker: bool) {
        self.has_tie_breaker.store(has_tie_breaker, Ordering::Relaxed);
    }

    /// Stops or resumes the moves and the recoding that make no chunk safer.
    pub fn set_rebalancing_paused(&self, is_paused: bool) {
        self.is_paused.store(is_paused, Ordering::Relaxed);
    }

    /// What [`set_rebalancing_paused`](Self::set_rebalancing_paused) was told last.
    pub fn is_rebalancing_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    /// The soft state of the present leadership.
    fn state(&self, term: u64) -> MutexGuard<'_, H::Lock, State> {
        let mut state = self.state.lock();
        if state.term < term {
            *state = State { term, since_ms: self.now(), ..State::default() };
        }
        state
    }

    /// The namespace as its leader has it: all that earlier leaders did, and whatever this one has
    /// answered. Asks no other node, so that a cluster in which nothing happens falls silent. If
    /// there is a newer leader already, orders and commands that follow from it are refused.
    async fn leader_view(&self, term: u64) -> Result<SpaceView, FilesError> {
        if self.state(term).has_caught_up {
            return Ok(self.host.view());
        }
        let view = self.host.fresh_view().await?;
        let mut state = self.state(term);
        state.has_caught_up = true;
        // The picture may lack losses that the last leader logged.
        state.nodes = None;
        Ok(view)
    }

    /// Has the namespace carry out what this leader decided about replicas, or learns that it never
    /// will be: whoever removes a replica next must not be overtaken by a command that still counts on
    /// it.
    async fn decide(&self, term: u64, command: Command) -> Result<Reply, FilesError> {
        let turn = self.host.turn();
        let decision = Command::Decision { term: Term(term), command: Box::new(command) };
        let mut is_in_doubt = false;
        loop {
            let answer = self.host.propose(&decision, &turn).await;
            is_in_doubt |= matches!(answer, Err(FilesError::Unknown { .. }));
            let is_open = match &answer {
                Ok(_) => false,
                Err(error) => {
                    is_in_doubt && (error.is_retryable() || error.kind() == ErrorKind::Unknown)
                }
            };
            if !is_open || self.host.term() != Some(term) {
                return answer;
            }
            self.host.sleep(DECISION_PAUSE).await;
        }
    }

    /// What a new order to a chunkserver is known by.
    fn order(&self, term: u64) -> Order {
        let mut state = self.state(term);
        state.orders += 1;
        Order { term, number: state.orders }
    }

    /// The term that this node leads in.
    ///
    /// # Errors
    /// When it does not lead.
    pub fn term(&self) -> Result<u64, FilesError> {
        let reason = "this node does not lead the namespace";
        self.host.term().ok_or_else(|| FilesError::Unavailable { reason: reason.to_owned() })
    }

    /// Works whenever this node leads, until it is dropped.
    pub async fn run(self) {
        self.run_observed(&mut |_, _| ()).await;
    }

    /// As [`run`](Self::run), and tells `observer` after each tick whether chunks are being copied, and the
    /// last error of that tick.
    pub async fn run_observed(self, observer: &mut (dyn FnMut(bool, Option<FilesError>) + Send)) {
        let mut next = self.host.now();
        loop {
            self.host.sleep(next.saturating_sub(self.host.now())).await;
            next = self.host.now() + TICK;
            let Some(term) = self.host.term() else {
                // The picture holds a view, which keeps old rows in the table.
                self.state.lock().nodes = None;
                observer(false, None);
                continue;
            };
            let mut failure = None;
            for result in [
                self.build_digests(term).await,
                self.skip_numbers(term).await,
                self.seal_abandoned(term).await,
                self.find_repairs(term).await,
                self.survey(term).await,
                self.start_moves(term),
                self.collect(term).await,
                self.refresh_usage(term).await,
            ] {
                if let Err(error) = result {
                    self.host.warn(format_args!(
                        "looking after the chunks was interrupted error={error}"
                    ));
                    failure = Some(error);
                }
            }
            let is_copying = self.state(term).scheduler.has_running();
            observer(is_copying, failure);
        }
    }

    /// Takes up a chunkserver's heartbeat.
    ///
    /// # Errors
    /// When this node does not lead.
    pub fn heartbeat(&self, heartbeat: Heartbeat) -> Result<HeartbeatAnswer, FilesError> {
        let term = self.term()?;
        self.patrol(term, &heartbeat);
        let now = self.now();
        let mut state = self.state(term);
        if heartbeat.have_disks_changed {
            state.orphans.restart_wait(heartbeat.node);
        }
        let Heartbeat {
            node,
            term: obeyed_term,
            free_bytes,
            used_bytes,
            chunks,
            writable_disks,
            slowness,
            served,
            scrub,
            writing,
            damaged,
            page,
            ..
        } = heartbeat;
        let compares_digests = state.patrol.is_on;
        let page = page.filter(|_| !compares_digests);
        if !state.servers.is_alive(node, now) {
            state.nodes = None;
            state.scheduler.retries.reset_backoff();
            state.seals.reset_backoff();
        }
        state.servers.set_disks(node, writable_disks);
        state.servers.set_slowness(node, now, slowness);
        state.servers.served(node, now, served);
        state.servers.heard(node, now, (free_bytes, used_bytes, chunks));
        state.servers.verified(node, scrub);
        for chunk in writing {
            state.leases.insert(chunk, now);
        }
        // What a node reports counts once it obeys this leader: an older one that does not know of
        // its end may still have replicas removed.
        let is_free = obeyed_term == term && state.repair.begin_examination(node);
        let slow_nodes = state.servers.slow(now);
        drop(state);
        if is_free {
            let master = self.clone();
            self.host.spawn(async move {
                if let Err(error) = master.examine_report(term, node, damaged, page).await {
                    master.host.warn(format_args!(
                        "a chunk report was not worked through node={node} error={error}"
                    ));
                }
                master.state(term).repair.end_examination(node);
            });
        }
        Ok(HeartbeatAnswer { term, slow_nodes, compares_digests })
    }
}
