//! The groups, the clock, and what is on its way to them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::channel::oneshot;
use onefold_files_api::{FilesError, image::BucketEntry};
use onefold_files_namespace::{
    Command, Declined, GroupCommand, NamespaceGroup, Query, ROOT, Reply, decode_answer,
};
use onefold_raft::{Entry, Membership, Payload};
use onefold_replica_core::state::{Generations, GroupState, seal_command};
use onefold_table_core::{MemoryTable, Space, SpaceView};
use onefold_types::{ChunkId, GroupId, NodeId, SessionId, SessionTag, Term, Timestamp};
use parking_lot::Mutex;

use super::coverage::{Branch, Coverage, FaultKind, Faults};
use super::sabotage::Sabotage;
use crate::queue::Queue;
use crate::random::Random;
use crate::tasks::{Owner, Tasks, Work};
use crate::trace::Trace;
use crate::violation::{Checked, Violation};

pub(super) type Micros = u64;
pub(super) const MILLISECOND: Micros = 1_000;
pub(super) const SECOND: Micros = 1_000_000;

/// Owns the tasks that no crash ends.
pub(super) const OUTSIDE: Owner = (NodeId(0), 0);

pub(super) type Shared = Arc<Mutex<World>>;
type Answer = Result<Reply, FilesError>;

enum Event {
    Wake(oneshot::Sender<()>),
    Deliver(GroupId, Box<Command>, SessionTag, Option<oneshot::Sender<Answer>>),
}

pub(super) struct Group {
    pub(super) state: GroupState,
    /// What a replica that lags shows.
    pub(super) stale: SpaceView,
    pub(super) down_until: Micros,
}

pub(super) struct World {
    pub(super) now: Micros,
    pub(super) random: Random,
    pub(super) trace: Trace,
    pub(super) sabotage: Option<Sabotage>,
    pub(super) has_faults: bool,
    pub(super) groups: BTreeMap<GroupId, Group>,
    /// The chunk that writers for each group append to, and its length.
    pub(super) open_chunks: BTreeMap<GroupId, (ChunkId, u32)>,
    /// The group that has carried out the command of each name.
    pub(super) executed: BTreeMap<(SessionId, u64), GroupId>,
    /// When the last copy of the command of each name arrives.
    pub(super) arrivals: BTreeMap<(SessionId, u64), Micros>,
    /// Each bucket's stamp and entries when they were looked at last.
    pub(super) stamps: BTreeMap<(GroupId, String), (u64, Vec<BucketEntry>)>,
    pub(super) commands: u64,
    pub(super) reads: u64,
    pub(super) faults: Faults,
    pub(super) coverage: Coverage,
    pub(super) violation: Option<Violation>,
    queue: Queue<Event>,
    begun: Vec<(Owner, Work)>,
    ended: Vec<Owner>,
}

impl Group {
    fn new(id: GroupId) -> Self {
        let (space, formed) =
            (Space::new(Arc::new(MemoryTable::new()), id), Membership::of_voters([NodeId(1)]));
        let generations =
            Arc::new(Generations::open(id, space, &formed).expect("memory does not fail"));
        let state = GroupState::open(generations, Box::new(NamespaceGroup(id)))
            .expect("memory does not fail");
        Self { stale: state.view(), state, down_until: 0 }
    }
}

impl World {
    /// A world without faults, with so many groups beside the root.
    pub(super) fn new(seed: u64, groups: u8, trace: Trace) -> Self {
        let others = (1..=groups).map(|index| GroupId::of_namespace(index, 16 + u32::from(index)));
        Self {
            now: SECOND,
            random: Random::new(seed),
            trace,
            sabotage: None,
            has_faults: false,
            groups: others.chain([ROOT]).map(|id| (id, Group::new(id))).collect(),
            open_chunks: BTreeMap::new(),
            executed: BTreeMap::new(),
            arrivals: BTreeMap::new(),
            stamps: BTreeMap::new(),
            commands: 0,
            reads: 0,
            faults: Faults::default(),
            coverage: Coverage::default(),
            violation: None,
            queue: Queue::default(),
            begun: Vec::new(),
            ended: Vec::new(),
        }
    }

    pub(super) fn wall_time(&self) -> Timestamp {
        Timestamp(self.now / MILLISECOND)
    }

    pub(super) fn view(&self, group: GroupId) -> SpaceView {
        self.groups[&group].state.view()
    }

    pub(super) fn any_group(&mut self) -> GroupId {
        self.random.pick(&Vec::from_iter(self.groups.keys().copied()))
    }

    pub(super) fn note(&mut self, checked: Checked) {
        self.violation = self.violation.take().or(checked.err());
    }

    pub(super) fn begin(&mut self, owner: Owner, work: impl Future<Output = ()> + Send + 'static) {
        self.begun.push((owner, Box::pin(work)));
    }

    pub(super) fn end(&mut self, owner: Owner) {
        self.ended.push(owner);
    }

    pub(super) fn timer(&mut self, time: Duration) -> oneshot::Receiver<()> {
        let (wake, woken) = oneshot::channel();
        self.queue.schedule(self.now + time.as_micros() as u64, Event::Wake(wake));
        woken
    }

    /// A name that no command had.
    pub(super) fn fresh_tag(&mut self) -> SessionTag {
        SessionTag { session: SessionId(self.random.any()), sequence: 1, acknowledged_below: 1 }
    }

    /// The time that a message to a group takes.
    pub(super) fn latency(&mut self, group: GroupId) -> Micros {
        let most = if self.has_faults && self.random.chance(15) {
            300 * MILLISECOND
        } else {
            3 * MILLISECOND
        };
        self.groups[&group].down_until.saturating_sub(self.now) + self.random.within(100..=most)
    }

    /// Sends a command, which arrives whatever becomes of the sender. The answer may be lost.
    pub(super) fn send(
        &mut self,
        group: GroupId,
        command: &Command,
        tag: SessionTag,
    ) -> oneshot::Receiver<Answer> {
        let (reply, answer) = oneshot::channel();
        let mut reply = Some(reply);
        if self.has_faults && self.random.chance(8) {
            self.faults.hit(FaultKind::LostAnswer);
            reply = None;
        }
        let at = self.now + self.latency(group);
        let mut copies = vec![(at, reply)];
        // A copy of an import matters only within the few milliseconds that its transfer lasts.
        let (chance, delay_max) = match command {
            Command::Group(GroupCommand::Import { .. }) => (200, 40 * MILLISECOND),
            _ => (20, SECOND),
        };
        if self.has_faults && self.random.chance(chance) {
            self.faults.hit(FaultKind::Duplicate);
            copies.push((at + self.random.within(0..=delay_max), None));
        }
        for (at, reply) in copies {
            let last = self.arrivals.entry((tag.session, tag.sequence)).or_default();
            *last = at.max(*last);
            self.queue.schedule(at, Event::Deliver(group, Box::new(command.clone()), tag, reply));
        }
        answer
    }

    fn deliver(&mut self, id: GroupId, mut command: Command, tag: SessionTag) -> Answer {
        if self.sabotage == Some(Sabotage::StaleRouteAccepted)
            && let Command::Group(GroupCommand::Finish { id: transfer, is_committed }) =
                &mut command
        {
            let intents = Query(&self.view(id)).group_state()?.intents;
            *is_committed &=
                id == ROOT || !intents.iter().any(|it| it.id == *transfer && it.is_move());
        }
        let sealed =
            seal_command(self.wall_time(), Some(tag), &command.encode()).expect("it is small");
        let group = self.groups.get_mut(&id).expect("commands go to groups that exist");
        if self.has_faults && self.random.chance(50) {
            group.stale = group.state.view();
        }
        let (term, index) = (Term(1), group.state.applied().next());
        let mut entries =
            VecDeque::from([Entry { term, index, payload: Payload::Command(sealed) }]);
        let applied =
            group.state.apply(&mut entries, usize::MAX).expect("the state machine goes on");
        let answer = applied.answers.into_iter().next().expect("a command has an answer").1;
        let answer = decode_answer(&answer.expect("sessions have room"));
        self.commands += 1;
        self.trace.add(&(self.now, id, tag.session, answer.is_ok()));
        self.trace.show(|| {
            format!(
                "{} {id}: {:.300} → {:.200}",
                self.now,
                format!("{command:?}"),
                format!("{answer:?}")
            )
        });
        self.observe(&command, &answer);
        let checked = self.check_command(id, &command, tag, &answer);
        self.note(checked);
        answer
    }

    fn observe(&mut self, command: &Command, answer: &Answer) {
        let command = if let Command::Group(command) = command { Some(command) } else { None };
        let branch = match (command, answer) {
            (Some(GroupCommand::Probe), Ok(Reply::Declined(_))) | (_, Err(_)) => return,
            (_, Ok(Reply::Declined(Declined::Missing(_)))) => Branch::StaleRoute,
            (_, Ok(Reply::Declined(Declined::Busy(_)))) => Branch::Waited,
            (_, Ok(Reply::Declined(Declined::Unpinned))) => return,
            (Some(GroupCommand::Probe), _) => Branch::AnsweredByFormer,
            (Some(GroupCommand::Arrive { .. }), _) => Branch::BucketMoved,
            (Some(GroupCommand::Commit { .. }), _) => Branch::FilesTransferred,
            (_, Ok(Reply::Resolved(None))) => Branch::Aborted,
            (Some(GroupCommand::ClosePin { .. }), _) => Branch::PinClosed,
            (Some(GroupCommand::DisownPins(_)), _) => Branch::PinDisowned,
            _ => return,
        };
        self.coverage.hit(branch);
    }
}

/// Runs a world until some work has ended, and answers what that does.
pub(super) fn drive<T: Send + 'static>(
    shared: &Shared,
    time_max: Micros,
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, Violation> {
    let (done, mut outcome) = oneshot::channel();
    let mut tasks = Tasks::default();
    tasks.begin(OUTSIDE, Box::pin(async move { drop(done.send(work.await)) }));
    let result = loop {
        while tasks.go_on() {}
        let mut world = shared.lock();
        if let Some(violation) = world.violation.take() {
            break Err(violation);
        }
        if let Ok(Some(value)) = outcome.try_recv() {
            break Ok(value);
        }
        let (begun, ended) = (std::mem::take(&mut world.begun), std::mem::take(&mut world.ended));
        if !begun.is_empty() || !ended.is_empty() {
            drop(world);
            begun.into_iter().for_each(|(owner, work)| tasks.begin(owner, work));
            ended.into_iter().for_each(|owner| tasks.end(owner));
            continue;
        }
        let Some((at, event)) = world.queue.next(time_max) else {
            break Err(Violation {
                invariant: "all work comes to an end",
                detail: format!("at {} µs", world.now),
            });
        };
        world.now = at;
        match event {
            Event::Wake(wake) => {
                let _ = wake.send(());
            }
            Event::Deliver(group, command, tag, reply) => {
                let answer = world.deliver(group, *command, tag);
                drop(reply.map(|reply| reply.send(answer)));
            }
        }
    };
    // Work that has not begun refers to the world.
    let begun = std::mem::take(&mut shared.lock().begun);
    drop(begun);
    result
}

pub(super) async fn sleep(shared: &Shared, micros: Micros) {
    let timer = shared.lock().timer(Duration::from_micros(micros));
    let _ = timer.await;
}

/// Sleeps for up to so long.
pub(super) async fn idle(shared: &Shared, most: Micros) {
    let micros = shared.lock().random.within(1..=most);
    sleep(shared, micros).await;
}
