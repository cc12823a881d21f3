//! The namespace's group: the real state machine behind one log that all nodes reach through a leader.
//! Raft itself is simulated elsewhere; here a leader is whoever reaches a majority.
//!
//! A command is sent with its session until it is answered. It may be applied late, twice, or after
//! its sender has given it up; a leader that was replaced may not know it for a while.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use onefold_files_api::FilesError;
use onefold_files_erasure::chunk_of;
use onefold_files_layout::{ChunkRecord, Layout};
use onefold_files_namespace::{Command, Namespace, Query, Reply, check_invariants, decode_answer};
use onefold_raft::{Entry, Membership, Payload};
use onefold_replica_core::{
    Apply, ProposeError, SessionTag, StateMachine,
    state::{Generations, GroupState, seal_command},
};
use onefold_table_core::{MemoryTable, Space, SpaceView, TableError};
use onefold_types::{ChunkId, GroupId, NodeId, SessionId, Term, Timestamp};

use super::{
    coverage::{Branch, FaultKind},
    sabotage::Sabotage,
    world::{MILLISECOND, Micros, Process, SECOND, Shared, World},
};
use crate::sampling::Sampling;

/// The bucket of all files.
pub(super) const BUCKET: &str = "bucket";

/// How long a command or a read may take, elections included.
const DEADLINE: Micros = 15 * SECOND;

/// After this time without an answer a command is sent again.
const RESEND: Micros = 2 * SECOND;

/// The pause before a leader is looked for again.
const RETRY: Micros = 50 * MILLISECOND;

/// How often nodes look for a leader.
const ELECTION_TICK: Micros = 200 * MILLISECOND;

/// Silence after which a leader is replaced, or gives up.
const ELECTION_TIMEOUT: Micros = 1_200 * MILLISECOND;

/// A session with one command; idle again when it is dropped.
pub(super) struct Turn {
    process: Process,
    number: u64,
    tag: SessionTag,
}

impl Turn {
    pub(super) fn new(process: &Process) -> Self {
        let idle = process.with(|running| running.idle.pop());
        let mut world = process.world();
        world.log.proposed += 1;
        let fresh = (SessionId(world.random.any()), 1);
        let (session, sequence) = idle.map_or(fresh, |last| (last.session, last.sequence + 1));
        let tag = SessionTag { session, sequence, acknowledged_below: sequence };
        Self { process: process.clone(), number: world.log.proposed, tag }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        if let Some(running) = self.process.world().running(&self.process) {
            running.idle.push(self.tag);
        }
    }
}

/// A command on its way.
struct Proposal {
    number: u64,
    tag: SessionTag,
    command: Command,
    /// The bytes that its extents stand for.
    written: Bytes,
}

/// The real state machine, and how often it was asked to execute something.
struct Counted(Namespace, Arc<AtomicU64>);

impl StateMachine for Counted {
    fn apply(&mut self, context: &mut Apply<'_, '_>, command: &Bytes) -> Result<Bytes, TableError> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.apply(context, command)
    }

    fn restored(&mut self, view: &SpaceView) -> Result<(), TableError> {
        self.0.restored(view)
    }
}

/// The group as the world knows it.
pub(super) struct Log {
    state: GroupState,
    executions: Arc<AtomicU64>,
    /// Numbers of proposals that were executed.
    executed: BTreeSet<u64>,
    proposed: u64,
    whole_checks: Sampling,
    pub(super) applied: u64,
    pub(super) term: u64,
    pub(super) leader: Option<NodeId>,
    /// Since when the leader does not reach a majority.
    lost_since: Option<Micros>,
}

impl Log {
    pub(super) fn new() -> Self {
        let space = Space::new(Arc::new(MemoryTable::new()), GroupId::NAMESPACE);
        let formed = Membership::of_voters([NodeId(1)]);
        let generations = Generations::open(GroupId::NAMESPACE, space, &formed);
        let generations = Arc::new(generations.expect("memory does not fail"));
        let executions = Arc::new(AtomicU64::new(0));
        let machine = Box::new(Counted(Namespace, executions.clone()));
        let state = GroupState::open(generations, machine).expect("memory does not fail");
        Self {
            state,
            executions,
            executed: BTreeSet::new(),
            proposed: 0,
            whole_checks: Sampling::default(),
            applied: 0,
            term: 0,
            leader: None,
            lost_since: None,
        }
    }

    /// Somebody has made the bucket before the run.
    pub(super) fn create_bucket(&mut self) {
        let create = Command::CreateBucket { bucket: BUCKET.to_owned() };
        let sealed = seal_command(Timestamp(1), None, &create.encode());
        self.apply(sealed.expect("it is small")).expect("it is executed");
    }

    /// The state as it is now.
    pub(super) fn view(&self) -> SpaceView {
        self.state.view()
    }

    fn apply(&mut self, sealed: Bytes) -> Result<Bytes, ProposeError> {
        let (term, index) = (Term(self.term.max(1)), self.state.applied().next());
        let mut entries =
            VecDeque::from([Entry { term, index, payload: Payload::Command(sealed) }]);
        let applied = self.state.apply(&mut entries, usize::MAX).expect("memory does not fail");
        self.applied += 1;
        if self.whole_checks.is_due(self.applied) {
            self.state.check_invariants().expect("memory does not fail");
            check_invariants(&self.view());
        }
        applied.answers.into_iter().next().expect("a command has an answer").1
    }
}

impl World {
    /// All that the namespace knows of the chunk of a replica or fragment.
    pub(super) fn layout(&self, file: ChunkId) -> Option<Layout> {
        Query(&self.log.view()).layout(chunk_of(file)).expect("memory does not fail")
    }

    /// The record of a chunk, as it applies to one of its files: who is to have that, and how long it is.
    pub(super) fn record(&self, chunk: ChunkId) -> Option<ChunkRecord> {
        let layout = self.layout(chunk)?;
        let replicas =
            layout.files().into_iter().filter(|it| it.0 == chunk).map(|it| it.1).collect();
        Some(ChunkRecord { replicas, length: layout.file_bytes(), ..layout.record })
    }

    /// A node has applied all that is committed; unless it leads, it lags from now on.
    pub(super) fn catch_up(&mut self, id: NodeId) {
        let lagging = (self.log.leader != Some(id)).then(|| self.log.view());
        if let Some(running) = &mut self.node_mut(id).running {
            running.lagging = lagging;
        }
    }

    /// Whether a node and a majority hear each other.
    fn has_majority(&self, id: NodeId) -> bool {
        let is_up = |id: NodeId| {
            let node = self.node(id);
            node.running.is_some() && node.paused_until <= self.now
        };
        let hears =
            |other: NodeId| self.network.reaches(id, other) && self.network.reaches(other, id);
        let members = self.ids();
        let heard =
            members.iter().filter(|other| is_up(**other) && (**other == id || hears(**other)));
        is_up(id) && heard.count() > members.len() / 2
    }

    fn leads(&self, id: NodeId) -> bool {
        self.log.leader == Some(id) && self.has_majority(id)
    }

    /// A command is committed, perhaps not for the first time.
    fn commit(&mut self, proposal: &Proposal) -> Result<Bytes, ProposeError> {
        let tag = (self.sabotage != Some(Sabotage::NoDedupe)).then_some(proposal.tag);
        let sealed =
            seal_command(self.wall(), tag, &proposal.command.encode()).expect("commands are small");
        let before = self.log.executions.load(Ordering::Relaxed);
        let moving = self.layout_to_change(&proposal.command);
        let answer = self.log.apply(sealed);
        if self.log.executions.load(Ordering::Relaxed) == before {
            let is_trimmed = matches!(answer, Err(ProposeError::SequenceTrimmed { .. }));
            let branch = if is_trimmed { Branch::RetryTrimmed } else { Branch::RetryAnswered };
            self.coverage.hit(branch);
            return answer;
        }
        let is_first = self.log.executed.insert(proposal.number);
        self.ensure(is_first, "commands are executed exactly once", || {
            format!("{:?}", proposal.command)
        });
        if let Ok(bytes) = &answer {
            let answer = decode_answer(bytes);
            self.explain(|| format!("applied {:?}: {answer:?}", proposal.command));
            self.applied(&proposal.command, &proposal.written, &answer);
            if let Some(layout) = moving {
                self.judge_change(&layout);
            }
        }
        answer
    }

    /// Makes some node the leader of a new term.
    pub(super) fn elect(&mut self) {
        let able: Vec<NodeId> =
            self.ids().into_iter().filter(|id| self.has_majority(*id)).collect();
        if able.is_empty() {
            return;
        }
        let leader = self.random.pick(&able);
        self.log.term += 1;
        self.log.lost_since = None;
        let deposed = self.log.leader.replace(leader);
        deposed.into_iter().chain([leader]).for_each(|id| self.catch_up(id));
        let known = (self.log.term, Some(leader));
        self.explain(|| format!("n{leader} leads term {}", known.0));
        let others = self.nodes.iter().filter(|node| node.id != leader);
        let believers = others.filter(|node| {
            node.running.as_ref().is_some_and(|running| running.leader.1 == Some(node.id))
        });
        if believers.count() > 0 {
            self.coverage.hit(Branch::TwoLeaders);
        }
        if let Some(running) = &mut self.node_mut(leader).running {
            running.leader = known;
        }
    }
}

/// Nodes replace a leader that is gone, and learn who leads.
pub(super) fn hold_elections(shared: &Shared) {
    let mut world = shared.lock();
    let (now, leader) = (world.now, world.log.leader);
    if leader.is_some_and(|leader| world.has_majority(leader)) {
        world.log.lost_since = None;
    } else {
        let since = *world.log.lost_since.get_or_insert(now);
        if now - since >= ELECTION_TIMEOUT {
            world.elect();
        }
    }
    let known = (world.log.term, world.log.leader);
    for id in world.ids() {
        let hears = known.1.is_some_and(|leader| world.network.reaches(leader, id));
        let is_alone = !world.has_majority(id);
        let learns = world.random.chance(700);
        let node = world.node_mut(id);
        if node.paused_until > now {
            continue;
        }
        let Some(running) = &mut node.running else { continue };
        if hears && learns {
            running.leader = known;
            world.catch_up(id);
        } else if running.leader.1 == Some(id) && is_alone && learns {
            // It notices that it reaches no majority.
            running.leader.1 = None;
        }
    }
    world.schedule(ELECTION_TICK, None, "elections", hold_elections);
}

impl Process {
    fn leader(&self) -> Option<NodeId> {
        self.world().running(self)?.leader.1
    }

    /// Has the leader do something, once, if the node knows one.
    pub(super) async fn call_leader<T, F>(
        &self,
        timeout: Micros,
        name: &'static str,
        handler: impl FnOnce(Process) -> F + Send + 'static,
    ) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let leader = self.leader()?;
        if leader == self.id {
            return self.within(timeout, handler(self.clone())).await;
        }
        self.call(leader, timeout, name, handler).await
    }

    /// Asks the leader, whoever it is by then, until it answers something or the time is over.
    pub(super) async fn at_leader<
        T: Send + 'static,
        F: Future<Output = Option<T>> + Send + 'static,
    >(
        &self,
        time: Micros,
        attempt: Micros,
        name: &'static str,
        handler: impl FnOnce(Process) -> F + Clone + Send + 'static,
    ) -> Result<T, FilesError> {
        let until = self.world().now + time;
        while self.world().now < until {
            if let Some(Some(answer)) = self.call_leader(attempt, name, handler.clone()).await {
                return Ok(answer);
            }
            self.wait(RETRY).await;
        }
        Err(FilesError::Unavailable { reason: "the namespace does not answer".to_owned() })
    }

    /// Sends a command until it is answered or given up; its extents stand for `written`.
    pub(super) async fn send(
        &self,
        command: &Command,
        written: Bytes,
        turn: &Turn,
    ) -> Result<Reply, FilesError> {
        let Turn { number, tag, .. } = *turn;
        let proposal = Arc::new(Proposal { number, tag, command: command.clone(), written });
        let commit = move |leader: Process| async move { leader.replicate(&proposal).await };
        let reason = match self.at_leader(DEADLINE, RESEND, "proposes", commit).await {
            Ok(Ok(answer)) => return decode_answer(&answer),
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        self.world().coverage.hit(Branch::OutcomeUnknown);
        Err(FilesError::Unknown { reason })
    }

    /// As the leader: replicates a command. Without a majority nobody knows what becomes of it.
    async fn replicate(&self, proposal: &Arc<Proposal>) -> Option<Result<Bytes, ProposeError>> {
        let delay = {
            let mut world = self.world();
            if world.log.leader != Some(self.id) {
                return None;
            }
            let delay_max = world.plan.delay_max + world.plan.disk_delay_max;
            world.random.within(100..=delay_max)
        };
        self.wait(delay).await;
        let mut world = self.world();
        let is_committed = world.leads(self.id);
        let answer = is_committed.then(|| world.commit(proposal));
        let chance = if is_committed { world.plan.doubled } else { 300 };
        if chance > 0 && world.random.chance(chance) {
            world.faults.hit(FaultKind::CommandDoubled);
            let delay = world.random.within(1..=20 * SECOND);
            let again = proposal.clone();
            world.schedule(delay, None, "a late command is committed", move |shared| {
                let _ = shared.lock().commit(&again);
            });
        }
        answer
    }

    /// Asks something of a state that shows everything acknowledged before the call.
    pub(super) async fn look<T: Send + 'static>(
        &self,
        query: impl Fn(&World) -> T + Clone + Send + 'static,
    ) -> Result<T, FilesError> {
        let look = move |leader: Process| async move {
            let delay = leader.world().plan.delay_max;
            leader.wait(delay).await;
            let world = leader.world();
            world.leads(leader.id).then(|| query(&world))
        };
        self.at_leader(DEADLINE, RESEND, "looks", look).await
    }
}
