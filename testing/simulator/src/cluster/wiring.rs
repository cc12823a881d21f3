//! Where the outputs of consensus go: into the network, the disk and the queue of events.

use bytes::Bytes;
use onefold_raft::{Entry, Input, Output, Persist, Raft, Role, SnapshotMark, StepError, Stepped};
use onefold_replica_core::{
    ProposeError, ReadError,
    consensus::{GroupChange, Notice, Outputs, Proposal, Report, Waiter},
    divergence::Finding,
    frames::FrameKind,
    liveness::LivenessChange,
    spool::{Spool, Stretch},
};
use onefold_types::{LogIndex, NodeId};

use super::{
    coverage::Branch,
    event::{Event, Outcome, Packet},
    node::{Hosted, Question, Reply},
    sabotage::Sabotage,
    world::{World, group_id},
};
use crate::violation::{Checked, ensure};

impl World {
    /// A group on the node whose round it is.
    fn here(&mut self, group: usize) -> &mut Hosted {
        &mut self.process(self.stepping).groups[group]
    }

    /// Outputs cannot fail: a violation waits for the end of the round.
    pub(super) fn check(&mut self, check: impl FnOnce(&mut Self, NodeId) -> Checked) {
        if self.violated.is_none() {
            self.violated = check(self, self.stepping).err();
        }
    }
}

impl Outputs for World {
    type Handle = usize;
    type Proposer = Reply;
    type Reader = Question;

    fn send(&mut self, to: NodeId, kind: FrameKind, frame: Bytes) {
        Self::send(self, self.stepping, to, Packet::Frame(kind, frame));
    }

    fn persist(&mut self, &group: &usize, persist: Persist) {
        let id = self.stepping;
        if self.sabotage == Some(Sabotage::AckBeforeSync) {
            self.report(id, Report::Persisted(vec![(group_id(group), persist.sequence)]));
        }
        if self.node(id).disk.is_full {
            self.process(id).is_out_of_room = true;
        } else {
            self.node_mut(id).disk.append(group, persist);
        }
    }

    fn apply(&mut self, &group: &usize, entries: Vec<Entry>, waiters: Vec<Waiter<Reply>>) {
        let skips = self.sabotage == Some(Sabotage::SnapshotSkipsEntry);
        let hosted = self.here(group);
        let last = hosted.applying.back().map_or(hosted.state.applied(), |entry| entry.index);
        let first = entries[0].index;
        hosted.applying.extend(entries);
        hosted.answers.extend(waiters);
        self.check(|_, id| {
            ensure(
                first == last.next() || skips,
                "entries are handed out once and in order",
                || format!("g{group} n{id}: {first} after {last}"),
            )
        });
    }

    fn install(&mut self, &group: &usize, mark: SnapshotMark) {
        self.here(group).installing = Some(mark);
    }

    fn discard(&mut self, &group: &usize) {
        self.here(group).is_discarding = true;
    }

    fn send_snapshot(&mut self, &group: &usize, to: NodeId) {
        self.check(|world, id| world.begin_transfer(id, group, to));
    }

    fn write_spool(&mut self, &group: &usize, stretch: Stretch) {
        if !self.node(self.stepping).disk.is_full {
            let space = self.here(group).state.generations().space();
            Spool(space).write(&stretch).expect("memory does not fail");
        }
    }

    fn read_spool(&mut self, &group: &usize, to: NodeId, after: LogIndex) {
        let bytes = self.plan.piece_bytes;
        let space = self.here(group).state.generations().space();
        let stretch = Spool(space).read(after, bytes).expect("memory does not fail");
        if stretch.is_some() {
            self.coverage.hit(Branch::FedFromSpool);
        }
        self.report(self.stepping, Report::SpoolRead(group_id(group), to, stretch));
    }

    fn trim_spool(&mut self, &group: &usize, through: LogIndex) {
        let space = self.here(group).state.generations().space();
        Spool(space).trim(through).finish(usize::MAX).expect("memory does not fail");
    }

    fn sync_table(&mut self) {
        let (node, life) = (self.stepping, self.node(self.stepping).life);
        // Read first: what is applied after this moment may not be in the sync.
        let applied = (0..self.plan.groups)
            .map(|group| (group_id(group), self.here(group).state.applied()))
            .collect();
        let delay = self.random.within(1..=self.plan.table_sync_delay_max);
        self.schedule(delay, Event::TableSynced { node, life, applied });
    }

    fn refuse(&mut self, reply: Reply, error: ProposeError) {
        let outcome = if error.is_not_executed() { Outcome::Refused } else { Outcome::Unknown };
        self.reply(self.stepping, reply, outcome);
    }

    fn put_back(&mut self, proposals: Vec<Proposal<Reply>>) {
        self.coverage.hit(Branch::PutBack);
        self.process(self.stepping).arrived.proposals.extend(proposals);
    }

    fn answer_read(&mut self, question: Question, index: Result<LogIndex, ReadError>) {
        self.here(question.group).reads -= 1;
        self.check(|world, id| world.answer_question(id, question, index.ok()));
    }

    fn publish(&mut self, &group: &usize, news: GroupChange<'_>) {
        let id = self.stepping;
        match news {
            GroupChange::Leadership(change) => {
                let hosted = self.here(group);
                hosted.leader = change.leader;
                hosted.leads = (change.role == Role::Leader).then_some(change.term);
                self.note_leadership(id, group);
            }
            GroupChange::Members(now) => {
                self.explain(|| format!("n{id} g{group} has the members {now:?}"))
            }
            GroupChange::Progress(_) | GroupChange::Forks(_) => {}
        }
    }

    fn neighbour_changed(&mut self, change: LivenessChange) {
        self.explain(|| format!("n{} believes {change:?}", self.stepping));
    }

    fn log(&mut self, notice: Notice<'_>) {
        self.explain(|| format!("n{} notes {notice:?}", self.stepping));
        match notice {
            Notice::Compacted(..) => self.coverage.hit(Branch::Compacted),
            Notice::Found(_, Finding::Diverged { .. }) => {
                self.coverage.hit(Branch::DivergenceFound)
            }
            Notice::Forked(..) => {
                panic!("no history forks unless disks are rolled back: {notice:?}")
            }
            Notice::Undecodable(_, reason) => panic!("frames arrive whole: {reason}"),
            Notice::Role(..)
            | Notice::SnapshotOvertaken(..)
            | Notice::Found(..)
            | Notice::Uncompared(..)
            | Notice::Dropped(..) => {}
        }
    }

    fn has_given_up(_: &Reply) -> bool {
        false
    }

    fn step(
        &mut self,
        &group: &usize,
        core: &mut Raft,
        input: Input,
    ) -> Result<Stepped, StepError> {
        if self.is_withheld(core, &input) {
            return Ok(Stepped::Done);
        }
        self.observe_step(group, core, input)
    }

    fn take_output(&mut self, &group: &usize, core: &mut Raft) -> Output {
        let mut output = self.observe(group, core, Raft::take_output);
        self.sabotage_output(self.stepping, group, core, &mut output);
        self.check(|world, id| world.check_output(id, group, core, &output));
        output
    }
}
