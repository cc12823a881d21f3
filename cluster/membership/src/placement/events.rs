//! The log of events: a ring of records in the system keyspace, which the controller writes.

use std::collections::VecDeque;
use std::sync::Arc;

use onefold_admin::{ClusterEvent, GetEvents};
use onefold_kv::KvError;
use onefold_records::Consistency::{self, Linearizable, Serializable};
use onefold_records::{Table, schema};
use onefold_transport::{RemoteCode, RemoteError, Router};

use crate::member::Membership;

/// Each event with its number. The name of its record is that number modulo [`EVENTS_MAX`].
const EVENTS: Table<(u64, ClusterEvent)> = schema::EVENTS.of();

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
                None => {
                    read(member, Linearizable).await?.last().map_or(0, |(number, _)| number + 1)
                }
            };
            self.next = Some(next);
            let put = |(number, event): (u64, &ClusterEvent)| {
                let slot = EVENTS.record(number % EVENTS_MAX as u64);
                slot.put(&(number, event.clone()))
            };
            let success: Vec<_> =
                (next..).zip(&self.unwritten).take(EVENTS_AT_ONCE).map(put).collect();
            let count = success.len();
            onefold_records::commit(&member.system, Vec::new(), success).await?;
            self.unwritten.drain(..count);
            self.next = Some(next + count as u64);
        }
        Ok(())
    }
}

/// The events with their numbers, the oldest first. One that does not decode is left out.
async fn read(
    member: &Membership,
    consistency: Consistency,
) -> Result<Vec<(u64, ClusterEvent)>, KvError> {
    let mut events = EVENTS.values(&member.system, consistency).await?;
    events.sort_by_key(|(number, _)| *number);
    Ok(events)
}

/// The events by the nearest replica, the oldest first.
pub(super) async fn logged(member: &Membership) -> Result<Vec<ClusterEvent>, KvError> {
    let mut events =
        Vec::from_iter(read(member, Serializable).await?.into_iter().map(|(_, event)| event));
    // Moves of buckets are logged some seconds late.
    events.sort_by_key(|event| event.time);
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
