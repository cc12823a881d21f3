//! Deprecated: the store without a node around it, under the names of release 0.1.0. Each item
//! passes on to `onefold-kv-core`.

mod attendant;

use bytes::Bytes;
use onefold_kv_core::leader::LeaderCommand;
use onefold_kv_core::store::question::{History, Leases, Status};
use onefold_kv_core::store::{
    Answer, AuthState, Change as _, Observer, Position, Question, Revoke, Round,
};
use onefold_table::View;
use onefold_types::{Revision, Term};

pub use self::attendant::{Attendant, Change, Found, Watching};
use crate::{
    CompactRequest, CompactResponse, DeleteRangeRequest, DeleteRangeResponse, Event, HashResponse,
    HashScope, KeySpan, KvError, KvStore, LeaseGrantRequest, LeaseGrantResponse, LeaseId,
    LeaseRevokeResponse, PutRequest, PutResponse, RangeRequest, RangeResponse, TxnRequest,
    TxnResponse, WatchFilters,
};

/// What a command was answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// To [`put`].
    Put(PutResponse),
    /// To [`delete_range`].
    DeleteRange(DeleteRangeResponse),
    /// To [`txn`].
    Txn(TxnResponse),
    /// To [`compact`].
    Compact(CompactResponse),
    /// To [`lease_grant`].
    LeaseGrant(LeaseGrantResponse),
    /// To [`lease_revoke`].
    LeaseRevoke(LeaseRevokeResponse),
    /// To another command.
    Other,
}

/// A store that tells nobody what it commits.
pub fn store() -> KvStore {
    KvStore::new(NoObserver)
}

/// The command that writes one key.
pub fn put(request: PutRequest) -> Bytes {
    request.encode()
}

/// The command that deletes a span.
pub fn delete_range(request: DeleteRangeRequest) -> Bytes {
    request.encode()
}

/// The command that runs a transaction.
pub fn txn(request: TxnRequest) -> Bytes {
    request.encode()
}

/// The command that makes the history below a revision unreadable.
pub fn compact(revision: Revision) -> Bytes {
    CompactRequest { revision, physical: false }.encode()
}

/// The command that removes some of what is unreadable: what at most so many events have left.
pub fn sweep(events_max: u32) -> Bytes {
    LeaderCommand::sweep(events_max).encode()
}

/// The command that creates a lease.
pub fn lease_grant(request: LeaseGrantRequest) -> Bytes {
    request.encode()
}

/// The command that ends a lease because a client says so.
pub fn lease_revoke(id: LeaseId) -> Bytes {
    Revoke(id).encode()
}

/// The command with which the leader of a term begins to count the time of leases.
pub fn lead(term: Term) -> Bytes {
    LeaderCommand::lead(term).encode()
}

/// The command that ends a lease whose time is over.
pub fn lease_expire(id: LeaseId, term: Term) -> Bytes {
    LeaderCommand::expire(id, term).encode()
}

/// The command that notes the seconds that leases have left; 0 for all of a lease's time.
pub fn lease_checkpoint(term: Term, left: Vec<(LeaseId, i64)>) -> Bytes {
    LeaderCommand::checkpoint(term, left).encode()
}

/// What the state machine answered to a command.
///
/// # Errors
/// The store's refusal, or [`KvError::Internal`] if these bytes are no answer.
pub fn response(answer: &[u8]) -> Result<Response, KvError> {
    Ok(match Answer::decode(answer)? {
        Answer::Put(response) => Response::Put(response),
        Answer::DeleteRange(response) => Response::DeleteRange(response),
        Answer::Txn(response) => Response::Txn(response),
        Answer::Compact(response) => Response::Compact(response),
        Answer::LeaseGrant(response) => Response::LeaseGrant(response),
        Answer::LeaseRevoke(response) => Response::LeaseRevoke(response),
        _ => Response::Other,
    })
}

/// Reads a range from a view of the store's own key space.
///
/// # Errors
/// What the request did wrong, or that the view does not hold a store.
pub fn read(view: &dyn View, request: &RangeRequest) -> Result<RangeResponse, KvError> {
    request.ask(view)
}

/// Runs a transaction that only reads on a view of the store.
///
/// # Errors
/// What the request did wrong, or that the view does not hold a store.
pub fn read_txn(view: &dyn View, request: &TxnRequest) -> Result<TxnResponse, KvError> {
    request.ask(view)
}

/// The newest and the oldest readable revision in a view.
///
/// # Errors
/// When the view does not hold a store.
pub fn revisions(view: &dyn View) -> Result<(Revision, Revision), KvError> {
    let status = Status.ask(view)?;
    Ok((status.header.revision, status.compacted))
}

/// All events from a revision on, with what was before each.
///
/// # Errors
/// [`KvError::Compacted`] if some of them are gone, or that the view does not hold a store.
pub fn events(view: &dyn View, from: Revision) -> Result<Vec<Event>, KvError> {
    let query = History {
        span: KeySpan::From(Bytes::from_static(&[0])),
        filters: WatchFilters::default(),
        prev_kv: true,
        from,
        bytes_max: usize::MAX,
        looks_max: usize::MAX,
    };
    Ok(query.ask(view)?.events)
}

/// The hash of the readable history in a view.
///
/// # Errors
/// When the view does not hold a store.
pub fn hash_history(view: &dyn View) -> Result<HashResponse, KvError> {
    HashScope::History(Revision::ZERO).ask(view)
}

/// The leases in a view.
///
/// # Errors
/// When the view does not hold a store.
pub fn leases(view: &dyn View) -> Result<Vec<LeaseId>, KvError> {
    Ok(Leases.ask(view)?.leases)
}

struct NoObserver;

impl Observer for NoObserver {
    fn committed(&mut self, _: Round) {}

    fn restored(&mut self, _: Position, _: &AuthState) {}
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Duration;

    use onefold_replica::{Apply, StateMachine};
    use onefold_table::{MemoryTable, Overlay, Space};
    use onefold_types::{GroupId, LogIndex, Timestamp};

    use super::*;
    use crate::WatchRequest;

    #[test]
    fn a_program_of_the_first_release_writes_reads_watches_and_times_a_lease() {
        let seconds = Arc::new(AtomicU64::new(0));
        let clock = seconds.clone();
        let attendant =
            Attendant::new(move || Duration::from_secs(clock.load(Ordering::Relaxed)), 8);
        let (table, mut store) = (MemoryTable::new(), attendant.store());
        store.restored(&Space::new(Arc::new(MemoryTable::new()), GroupId::KV).snapshot()).unwrap();
        let mut overlay = Overlay::new(&table);
        let (term, id) = (Term(1), LeaseId(7));
        let commands = [
            lead(term),
            put(PutRequest::new("key", "value")),
            lease_grant(LeaseGrantRequest { id, ttl_seconds: 5 }),
        ];
        let mut responses = Vec::new();
        for (index, command) in (1..).zip(commands) {
            let (index, time) = (LogIndex(index), Timestamp::ZERO);
            let mut context = Apply {
                index,
                term,
                time: time.into(),
                table: &mut overlay,
                sessions: Default::default(),
            };
            responses.push(response(&store.apply(&mut context, &command).unwrap()).unwrap());
        }
        store.committed(LogIndex(3));
        assert!(matches!(responses[1..], [Response::Put(_), Response::LeaseGrant(_)]));
        assert_eq!(read(&overlay, &RangeRequest::key("key")).unwrap().kvs[0].value, "value");
        assert_eq!(leases(&overlay).unwrap(), [id]);

        let (newest, _) = revisions(&overlay).unwrap();
        let history = events(&overlay, newest).unwrap();
        assert_eq!(attendant.take_committed(), [(newest, history.clone())]);
        let request =
            WatchRequest { key: "key".into(), from_revision: newest, ..Default::default() };
        assert_eq!(attendant.watch(request, 1 << 20).unwrap().next(&overlay).unwrap(), history);

        attendant.lead(term, Duration::from_secs(300));
        attendant.complete(&overlay).unwrap();
        assert!(matches!(attendant.renew(term, id), Found::Alive { .. }));
        assert_eq!(attendant.due(9), []);
        for _ in 0..60 {
            seconds.fetch_add(1, Ordering::Relaxed);
            attendant.tick();
        }
        assert_eq!(attendant.due(9), [id]);
    }
}
