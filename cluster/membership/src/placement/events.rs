//! The log of events: a ring of records in the system keyspace, which the controller writes.
//!
//! ```text
//! events/<slot>   the event's number and the event, as JSON; the slot is that number modulo EVENTS_MAX
//! ```

use std::collections::VecDeque;
use std::sync::Arc;

use onefold_admin::{ClusterEvent, GetEvents};
use onefold_kv::{Kv, KvError, Operation, PutRequest, RangeRequest, TxnRequest};
use onefold_transport::{RemoteCode, RemoteError, Router};

use crate::member::Membership;

const PREFIX: &str = "events/";

/// Events that are kept.
const EVENTS_MAX: usize = 1_000;

/// Events that one transaction writes.
const EVENTS_AT_ONCE: usize = 100;

/// The controller's end of the log.
#[derive(Default)]
pub(super) struct EventLog {
    /// The number of the next event, once the log has been read.
    next: Option<u64>,
    unwritten: VecDeque<ClusterEvent>,
}

impl EventLog {
    /// Appends events, after those that could not be written before.
    pub(super) async fn append(
        &mut self,
        member: &Membership,
        events: Vec<ClusterEvent>,
    ) -> Result<(), KvError> {
        self.unwritten.extend(events);
        self.unwritten.drain(..self.unwritten.len().saturating_sub(EVENTS_MAX));
        while !self.unwritten.is_empty() {
            let next = match self.next {
                Some(next) => next,
                None => read(member, false).await?.last().map_or(0, |(number, _)| number + 1),
            };
            self.next = Some(next);
            let put = |record: (u64, &ClusterEvent)| {
                let value = serde_json::to_vec(&record).expect("plain data always serializes");
                Operation::Put(PutRequest::new(
                    format!("{PREFIX}{}", record.0 % EVENTS_MAX as u64),
                    value,
                ))
            };
            let success: Vec<_> =
                (next..).zip(&self.unwritten).take(EVENTS_AT_ONCE).map(put).collect();
            let count = success.len();
            member.system.txn(TxnRequest { success, ..TxnRequest::default() }).await?;
            self.unwritten.drain(..count);
            self.next = Some(next + count as u64);
        }
        Ok(())
    }
}

/// The events with their numbers, the oldest first. One that does not decode is left out.
async fn read(
    member: &Membership,
    serializable: bool,
) -> Result<Vec<(u64, ClusterEvent)>, KvError> {
    let found =
        member.system.range(RangeRequest { serializable, ..RangeRequest::prefix(PREFIX) }).await?;
    let mut events: Vec<(u64, _)> =
        found.kvs.iter().filter_map(|it| serde_json::from_slice(&it.value).ok()).collect();
    events.sort_by_key(|(number, _)| *number);
    Ok(events)
}

/// The events by the nearest replica, the oldest first.
pub(super) async fn logged(member: &Membership) -> Result<Vec<ClusterEvent>, KvError> {
    let mut events = Vec::from_iter(read(member, true).await?.into_iter().map(|(_, event)| event));
    // Moves of buckets are logged some seconds late.
    events.sort_by_key(|it| it.time);
    Ok(events)
}

/// The latest events as operators get them, the oldest first. It needs no majority.
///
/// # Errors
/// When no replica of the system group answers.
pub async fn latest(member: &Membership) -> Result<Vec<ClusterEvent>, RemoteError> {
    let events = logged(member).await;
    events.map_err(|error| RemoteError::new(RemoteCode::Unavailable, error.to_string()))
}

pub(super) fn register(member: &Arc<Membership>, router: &mut Router) {
    router.answer(GetEvents, member, async |member, ()| latest(&member).await);
}
