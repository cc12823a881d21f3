//! The outgoing calls of a process, and the host that they reach.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_pair::process::{Call, CallProgress};
use onefold_pair::{Cause, Mark, Number};
use onefold_types::NodeId;

use super::{
    coverage::Branch,
    event::Event,
    member::{Member, Role},
    sabotage::Sabotage,
    world::World,
};
use crate::violation::{Checked, ensure};

/// The called host.
#[derive(Default)]
pub(super) struct Callee {
    /// The idempotency key of each call that came, by the chain of the entry that made it.
    keys: BTreeMap<u64, Bytes>,
    connections: u64,
}

/// A call that a primary has made.
pub(super) struct Made {
    connection: u64,
    /// How many parts of the response are logged.
    parts: u8,
}

impl World {
    /// Makes the calls that may leave.
    pub(super) fn release_calls(&mut self, id: NodeId) -> Checked {
        let now_ms = self.now_ms(id);
        let is_too_early = self.sabotage == Some(Sabotage::CallBeforeAck);
        let Some(Member { role: Role::Primary(primary), service, calls, life, .. }) =
            self.member(id)
        else {
            return Ok(());
        };
        let life = *life;
        let tip = service.mark();
        let released = if is_too_early { tip.position } else { primary.released(now_ms) };
        let new = service.calls().filter(|(call, _)| !calls.contains_key(call));
        let new: Vec<_> = new.map(|(call, open)| (call, open.clone())).collect();
        if !new.is_empty() {
            primary.keep_contact(now_ms);
        }
        for (call, open) in new {
            let Some(request) = open.request.filter(|_| open.position <= released) else {
                continue;
            };
            let mark = self.history.released(life, tip, open.position)?;
            self.check_call(mark, &request)?;
            self.callee.connections += 1;
            let connection = self.callee.connections;
            self.member(id).expect("it leads").calls.insert(call, Made { connection, parts: 0 });
            self.respond_later(id, call, connection);
        }
        Ok(())
    }

    fn check_call(&mut self, mark: Mark, request: &Call) -> Checked {
        let describe = || format!("{request:?} of {mark:?}");
        let (_, key) = &request.headers[0];
        let is_key_known = self.callee.keys.values().any(|known| known == key);
        let Some(former) = self.callee.keys.insert(mark.chain, key.clone()) else {
            return ensure(!is_key_known, "each call has a key of its own", describe);
        };
        self.coverage.hit(Branch::CallRepeated);
        ensure(request.method != "POST", "only idempotent calls are repeated", describe)?;
        ensure(former == key, "a repeated call has the same key", describe)
    }

    fn respond_later(&mut self, node: NodeId, call: Number, connection: u64) {
        let delay = self.random.within(1..=20 * self.plan.delay_max);
        let process = self.node(node).process;
        self.schedule(delay, Event::Response { node, process, call, connection });
    }

    /// The next part of a response is there.
    pub(super) fn responded(&mut self, id: NodeId, call: Number, connection: u64) -> Checked {
        let Some(Member { role: Role::Primary(primary), service, calls, .. }) = self.member(id)
        else {
            return Ok(());
        };
        let Some(made) = calls.get_mut(&call).filter(|made| made.connection == connection) else {
            return Ok(());
        };
        if primary.accepts() && service.wants_progress(call) {
            made.parts += 1;
            let progress = match made.parts {
                1 => CallProgress::Head { status: 200, headers: Vec::new() },
                2 => CallProgress::Piece(Bytes::from_static(b"done")),
                _ => {
                    calls.remove(&call);
                    CallProgress::End
                }
            };
            self.make(id, Cause::Call { call, progress })?;
        }
        self.respond_later(id, call, connection);
        self.settle(id)
    }

    /// A backup was promoted: the calls that are open were another primary's.
    pub(super) fn take_calls_over(&mut self, id: NodeId) -> Checked {
        let is_skipped = self.sabotage == Some(Sabotage::CallsNotTakenOver);
        let Some(member) = self.member(id) else { return Ok(()) };
        member.calls.clear();
        if member.service.calls().next().is_none() || is_skipped {
            return Ok(());
        }
        self.make(id, Cause::TakeOver)
    }
}
