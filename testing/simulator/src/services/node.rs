//! A node with the process that runs on it, as far as services are concerned.

use std::collections::BTreeMap;

use onefold_pair::View;
use onefold_replica_core::liveness::Liveness;
use onefold_types::NodeId;

use super::{event::Process, member::Member, store::Call, supervisor::Supervisor};
use crate::clock::{Clock, Micros};

/// Ticks without a beat after which a node is down.
const SILENCE_TICKS: u32 = 20;

pub(super) struct Node {
    pub(super) id: NodeId,
    /// The number of its process, also of one that has ended.
    pub(super) process: Process,
    pub(super) running: Option<Running>,
    pub(super) clock: Clock,
    /// The process stands still until then.
    pub(super) paused_until: Micros,
    /// The store cannot be reached until then.
    pub(super) store_cut_until: Micros,
}

/// What a process has in its memory.
pub(super) struct Running {
    pub(super) liveness: Liveness,
    pub(super) ticks: u64,
    /// Tells the channels of this process from all others.
    pub(super) front: u64,
    pub(super) channels: u64,
    pub(super) member: Option<Member>,
    pub(super) supervisor: Supervisor,
    questions: BTreeMap<u64, Question>,
    next_question: u64,
}

/// Something that the store was asked.
pub(super) struct Question {
    pub(super) call: Call,
    pub(super) then: Then,
    /// By the node's clock, when it was first asked: nobody knows which time is answered.
    pub(super) asked_at: u64,
}

/// Whom an answer of the store is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Then {
    /// The core of a replica.
    Core(u64),
    /// A replica that makes its log durable.
    Write(u64),
    /// A replica that is to lead, and has to know the durable log.
    Lead(u64),
    /// A replica whose snapshot was written.
    Save(u64),
    /// A replica that had an order carried out.
    Order(u64, u64),
    /// Whoever looks after the services of the node.
    Supervisor,
    /// The supervisor, while it begins the service in this view.
    Begin(View),
}

impl Running {
    pub(super) fn new(process: u64, front: u64) -> Self {
        Self {
            liveness: Liveness::new(process, SILENCE_TICKS),
            ticks: 0,
            front,
            channels: 0,
            member: None,
            supervisor: Supervisor::default(),
            questions: BTreeMap::new(),
            next_question: 0,
        }
    }

    pub(super) fn question(&mut self, call: Call, then: Then) -> u64 {
        self.next_question += 1;
        self.questions.insert(self.next_question, Question { call, then, asked_at: u64::MAX });
        self.next_question
    }

    /// A question that has no answer yet, to be asked now.
    pub(super) fn asked(&mut self, question: u64, now_ms: u64) -> Option<&Call> {
        let question = self.questions.get_mut(&question)?;
        question.asked_at = question.asked_at.min(now_ms);
        Some(&question.call)
    }

    pub(super) fn answered(&mut self, question: u64) -> Option<Question> {
        self.questions.remove(&question)
    }

    /// Whether the service is being begun here.
    pub(super) fn is_beginning(&self) -> bool {
        self.questions.values().any(|question| matches!(question.then, Then::Begin(_)))
    }

    pub(super) fn is_asking(&self, then: Then) -> bool {
        self.questions.values().any(|question| question.then == then)
    }
}
