//! Answering heartbeats: at once, or as a long poll when there is something to say.

use std::collections::BTreeSet;

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{ActiveJob, HeartbeatReply, Term, WorkOrder, WorkOrderInput};
use crate::api::{JobId, TaskKind};
use crate::coordinator::handed::HandedJob;
use crate::job::{Heartbeat, Instructions, Work};
use crate::timing::wall_clock;

/// Bytes of work in one answer, estimated; the rest comes with the next.
const START_BYTES_MAX: usize = 4 << 20;

/// A heartbeat, and where its answer goes.
pub(in crate::coordinator) struct Call {
    pub(in crate::coordinator) heartbeat: Heartbeat,
    /// Whether the answer may wait until there is something to say.
    pub(in crate::coordinator) may_wait: bool,
    pub(in crate::coordinator) reply: oneshot::Sender<HeartbeatReply>,
}

/// A heartbeat that is not answered yet.
pub(super) struct Held {
    call: Call,
    until: Instant,
}

impl Term {
    pub(super) fn take_call(&mut self, call: Call) {
        if !self.is_ready() {
            // Dropping the reply tells the worker to try again.
            return;
        }
        // A worker waits only for its latest call.
        self.held.remove(&call.heartbeat.worker.node);
        self.slots = self.slots.max(call.heartbeat.slots);
        for it in &call.heartbeat.attempts {
            self.context.timeline.note(
                it.name,
                call.heartbeat.worker.node,
                &it.report,
                wall_clock(),
            );
        }
        self.scheduler.tick(self.now());
        let instructions = self.scheduler.heartbeat(&call.heartbeat);
        let until = Instant::now() + self.context.timing.long_poll;
        self.answer_or_hold(Held { call, until }, instructions);
    }

    /// Answers the held heartbeats for which there is news, or whose time is up.
    pub(super) fn answer_held(&mut self) {
        for held in std::mem::take(&mut self.held).into_values() {
            let instructions = self.scheduler.instruct(&held.call.heartbeat);
            self.answer_or_hold(held, instructions);
        }
    }

    fn answer_or_hold(&mut self, held: Held, instructions: Instructions) {
        if held.call.may_wait && !instructions.is_urgent() && Instant::now() < held.until {
            self.held.insert(held.call.heartbeat.worker.node, held);
        } else {
            let Call { heartbeat, reply, .. } = held.call;
            // A worker that does not listen any more asks again.
            let _ = reply.send(self.reply_to(&heartbeat, instructions));
        }
    }

    fn reply_to(&self, heartbeat: &Heartbeat, instructions: Instructions) -> HeartbeatReply {
        let Instructions { start, stop, forget, ended } = instructions;
        let mut orders = Vec::new();
        let mut bytes = 0;
        let mut told: BTreeSet<JobId> = heartbeat.jobs.iter().copied().collect();
        for work in start {
            let Some(job) = self.jobs.get(&work.name.job) else { continue };
            // Its own worker knows better whether the order arrives.
            if heartbeat.worker.node != self.context.node {
                self.context.timeline.begin(work.name, heartbeat.worker.node, wall_clock());
            }
            let order = job.order(work, &mut told, &mut bytes);
            orders.push(order);
            if bytes > START_BYTES_MAX {
                break;
            }
        }
        HeartbeatReply { epoch: self.epoch, start: orders, stop, forget, ended }
    }
}

impl ActiveJob {
    fn order(&self, work: Work, told: &mut BTreeSet<JobId>, bytes: &mut usize) -> WorkOrder {
        let input = match work.name.task.kind {
            TaskKind::Map => {
                let input = self.inputs[work.name.task.index as usize].clone();
                *bytes += input.ranges.iter().map(|range| range.file.len() + 64).sum::<usize>();
                WorkOrderInput::Map(input)
            }
            TaskKind::Reduce => {
                *bytes += work.sources.len() * 40;
                WorkOrderInput::Reduce(work.sources)
            }
        };
        let mut job = HandedJob::Known;
        if told.insert(work.name.job) {
            job = self.handed.clone();
            *bytes += self.spec.files.iter().map(|file| file.content.len()).sum::<usize>();
        }
        WorkOrder { name: work.name, job, maps: self.plan.maps, reduces: self.plan.reduces, input }
    }
}
