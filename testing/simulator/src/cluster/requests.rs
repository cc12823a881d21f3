//! What a node does with a client's request: proposes it, passes it on to the leader, or reads.

use onefold_kv_core::{LeaseId, RangeRequest, store::Question as _};
use onefold_replica_core::{consensus::Proposal, state::seal_command};
use onefold_types::{LogIndex, NodeId, SessionTag};

use super::{
    clock::Micros,
    coverage::Branch,
    event::{Ask, Freshness, Outcome, Packet, Query, Request},
    history::OpId,
    node::{Asker, Question, Reading, Reply},
    plan::NODES_MAX,
    sabotage::Sabotage,
    store::convert,
    world::{World, group_id},
};
use crate::violation::{Checked, Violation, ensure};

/// The client by whose name nodes send commands of their own to others.
const OWN_CLIENT: u32 = u32::MAX;

impl World {
    /// A request arrives at a node.
    pub(super) fn requested(&mut self, id: NodeId, request: Request) -> Checked {
        let Request { op, group, ask } = request;
        if self.node(id).process.is_none() {
            // Nobody listens there.
            self.answer_client(op, Outcome::Refused);
            return Ok(());
        }
        self.count_stale_route(id, group);
        match ask {
            Ask::Read { query, freshness } if self.accepts_stale_route(id, group, freshness) => {
                self.read_state(id, group, Reading { op, query, freshness })
            }
            Ask::Write { tag, command } => {
                self.propose(id, group, tag, &command, Reply::Client(op))
            }
            Ask::Read { query, freshness } => {
                self.read(id, group, Reading { op, query, freshness })
            }
            Ask::KeepAlive(lease) => self.asked_to_keep_alive(id, group, op, lease),
        }
    }

    /// A command at a node: proposed here if it leads, sent on to the leader if it is a client's.
    pub(super) fn propose(
        &mut self,
        id: NodeId,
        group: usize,
        tag: Option<SessionTag>,
        command: &bytes::Bytes,
        reply: Reply,
    ) -> Checked {
        let is_untagged = self.sabotage == Some(Sabotage::NoDedupe);
        let Some(hosted) = self.hosted(id, group) else { return Ok(()) };
        if hosted.leads.is_none() && !matches!(reply, Reply::Node(..)) {
            let Some(leader) = hosted.leader else {
                self.reply(id, reply, Outcome::Refused);
                return Ok(());
            };
            self.coverage.hit(Branch::Forwarded);
            let process = self.process(id);
            let op = if let Reply::Client(op) = reply {
                op
            } else {
                process.own_sent += 1;
                OpId { client: OWN_CLIENT, number: process.own_sent }
            };
            process.forwarded.insert(op, reply);
            self.send(id, leader, Packet::Propose { group, op, tag, command: command.clone() });
            return Ok(());
        }
        let Some(time) = self.stamp(id, group) else {
            self.reply(id, reply, Outcome::Refused);
            return Ok(());
        };
        let sealed = seal_command(time, tag.filter(|_| !is_untagged), command);
        let sealed = sealed.expect("commands of clients are small");
        if let (Reply::Client(op) | Reply::Node(_, op), Some(tag)) = (reply, tag)
            && !self.plan.is_store(group)
        {
            self.history.sealed(&sealed, op, tag);
        }
        let proposal = Proposal { group: group_id(group), command: sealed, reply };
        self.process(id).arrived.proposals.push(proposal);
        Ok(())
    }

    /// Answers whoever waits for a command.
    pub(super) fn reply(&mut self, id: NodeId, reply: Reply, outcome: Outcome) {
        match reply {
            Reply::Client(op) => self.answer_client(op, outcome),
            Reply::Node(to, op) => self.send(id, to, Packet::Proposed { op, outcome }),
            Reply::Own(group, own) => self.own_done(id, group, own, &outcome),
            Reply::Nobody => {}
        }
    }

    fn read(&mut self, id: NodeId, group: usize, reading: Reading) -> Checked {
        let began = self.node(id).clock.monotonic(self.now);
        let hosted = self.hosted(id, group).expect("requests come to nodes that run");
        match reading.freshness {
            Freshness::Local => {
                self.coverage.hit(Branch::LocalRead);
                return self.answer_read(id, group, reading, None);
            }
            Freshness::Bounded(lag) => {
                let is_fresh = hosted
                    .confirmed
                    .is_some_and(|(at, index)| began - at < lag && hosted.state.applied() >= index);
                if is_fresh {
                    self.coverage.hit(Branch::StaleReadServed);
                    return self.answer_read(id, group, reading, None);
                }
                self.coverage.hit(Branch::StaleReadAsked);
            }
            Freshness::Linearizable => {}
        }
        let hosted = self.hosted(id, group).expect("requests come to nodes that run");
        if hosted.leads.is_some() {
            return self.ask_core(id, group, Asker::Read(reading, began));
        }
        let Some(leader) = hosted.leader else {
            self.answer_client(reading.op, Outcome::Refused);
            return Ok(());
        };
        hosted.reads_asked += 1;
        let question = hosted.reads_asked;
        hosted.questions.insert(question, (reading, began));
        while hosted.questions.len() > 64 * NODES_MAX {
            hosted.questions.pop_first();
        }
        self.send(id, leader, Packet::AskIndex { group, question });
        Ok(())
    }

    /// Asks what is committed: the lease if it is held, or else consensus.
    pub(super) fn ask_core(&mut self, id: NodeId, group: usize, asker: Asker) -> Checked {
        let question = Question { group, asker, floor: self.checkers[group].committed_index() };
        let is_unasked = self.sabotage == Some(Sabotage::StaleRead);
        let now = self.node(id).clock.monotonic(self.now);
        let hosted = &mut self.process(id).groups[group];
        if is_unasked && hosted.leads.is_some() {
            let index = LogIndex(hosted.published.counters.commit_index.get());
            return self.answer_question(id, question, Some(index));
        }
        if let Some(index) = hosted.published.committed_under_lease(now) {
            self.coverage.hit(Branch::LeaseRead);
            return self.answer_question(id, question, Some(index));
        }
        hosted.reads += 1;
        self.process(id).arrived.reads.push((group_id(group), question));
        Ok(())
    }

    /// Tells who asked what is committed; `None` if this node cannot say.
    pub(super) fn answer_question(
        &mut self,
        id: NodeId,
        Question { group, asker, floor }: Question,
        index: Option<LogIndex>,
    ) -> Checked {
        index.map_or(Ok(()), |index| self.checkers[group].read(id, floor, index))?;
        match (asker, index) {
            (Asker::Node(to, question), _) => {
                self.send(id, to, Packet::Index { group, question, index })
            }
            (Asker::Read(reading, began), Some(index)) => {
                self.wait_until_applied(id, group, reading, began, index)?
            }
            (Asker::Read(reading, _), None) => self.answer_client(reading.op, Outcome::Refused),
            (Asker::Nobody, _) => {}
        }
        Ok(())
    }

    /// A leader said what is committed.
    pub(super) fn index_answered(
        &mut self,
        id: NodeId,
        group: usize,
        question: u64,
        index: Option<LogIndex>,
    ) -> Checked {
        let Some(hosted) = self.hosted(id, group) else { return Ok(()) };
        let Some((reading, began)) = hosted.questions.remove(&question) else { return Ok(()) };
        match index {
            Some(index) => {
                self.coverage.hit(Branch::FollowerRead);
                self.wait_until_applied(id, group, reading, began, index)
            }
            None => {
                self.answer_client(reading.op, Outcome::Refused);
                Ok(())
            }
        }
    }

    /// A read goes on as soon as this replica has applied an index.
    pub(super) fn wait_until_applied(
        &mut self,
        id: NodeId,
        group: usize,
        reading: Reading,
        began: Micros,
        index: LogIndex,
    ) -> Checked {
        let is_impatient = self.sabotage == Some(Sabotage::ReadBeforeApply);
        let hosted = self.hosted(id, group).expect("it runs");
        if hosted.state.applied() >= index || is_impatient {
            return self.answer_read(id, group, reading, Some((began, index)));
        }
        hosted.behind.push((index, reading, began));
        Ok(())
    }

    /// Reads from the replica's state, unless that is lost.
    pub(super) fn answer_read(
        &mut self,
        id: NodeId,
        group: usize,
        reading: Reading,
        confirmed: Option<(Micros, LogIndex)>,
    ) -> Checked {
        let hosted = self.hosted(id, group).expect("it runs");
        if let Some((at, index)) = confirmed {
            // The latest read to begin says the most.
            let is_newer = hosted.confirmed.is_none_or(|(before, _)| at > before);
            if is_newer {
                hosted.confirmed = Some((at, index));
            }
        }
        if hosted.published.is_state_lost() {
            self.answer_client(reading.op, Outcome::Refused);
            return Ok(());
        }
        let is_retired = hosted.state.generations().is_retired().expect("memory does not fail");
        ensure(!is_retired, "a retired replica serves nothing", || format!("g{group} n{id}"))?;
        self.read_state(id, group, reading)
    }

    fn read_state(&mut self, id: NodeId, group: usize, reading: Reading) -> Checked {
        let view = self.process(id).groups[group].state.view();
        let outcome = match reading.query {
            Query::Key(key) => {
                let read = RangeRequest::key(key).ask(&view);
                let read = read.map_err(|error| Violation {
                    invariant: "states can be read",
                    detail: format!("g{group} n{id}: {error}"),
                })?;
                Outcome::Read {
                    revision: read.header.revision.get(),
                    value: read.kvs.into_iter().next().map(|kv| kv.value),
                }
            }
            Query::Range(request) => {
                let read = request.ask(&view);
                Outcome::Answered(read.as_ref().map(convert::ranged).map_err(convert::refused))
            }
            Query::Txn(request) => {
                let read = request.ask(&view);
                Outcome::Answered(read.as_ref().map(convert::transacted).map_err(convert::refused))
            }
            Query::KeepAlive(lease, term) => {
                self.keep_alive(id, group, reading.op, lease, term);
                return Ok(());
            }
        };
        self.answer_client(reading.op, outcome);
        Ok(())
    }

    /// A lease is renewed by who leads, once it is sure that it does.
    fn asked_to_keep_alive(
        &mut self,
        id: NodeId,
        group: usize,
        op: OpId,
        lease: LeaseId,
    ) -> Checked {
        let is_unasked = self.sabotage == Some(Sabotage::RenewedUnasked);
        let hosted = self.hosted(id, group).expect("requests come to nodes that run");
        let Some(term) = hosted.leads else {
            self.answer_client(op, Outcome::Refused);
            return Ok(());
        };
        if is_unasked {
            self.keep_alive(id, group, op, lease, term);
            return Ok(());
        }
        let query = Query::KeepAlive(lease, term);
        self.read(id, group, Reading { op, query, freshness: Freshness::Linearizable })
    }
}
