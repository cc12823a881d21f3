//! A set of records in the system keyspace, read and changed from any node. Each node keeps a copy, which
//! it updates from a watch and from what other nodes send.
//!
//! Every change also writes the key of the next number, so that key's revision is the set's. A read
//! fetches that one key and answers from the copy, and a write compares that one key. Nodes of 0.2.0 do
//! not write it each time: below level 3 the whole set is read and compared.

mod copy;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, Event, Kv, KvError, Operation,
    PutRequest, RangeRequest, TxnRequest, WatchRequest,
};
use onefold_node_core::records::{Change, Record, Records};
use onefold_records::schema;
use onefold_records::{Applied, Follower, follow};
use onefold_transport::{RemoteCode, RemoteError};
use onefold_types::{Feature, Revision};
use onefold_worker::Worker;
use parking_lot::Mutex;
use tokio::sync::watch;

use self::copy::{Journal, apply_events, apply_put};

/// How long a read waits for the watch to bring the latest change, before it fetches the whole set.
const WATCH_LAG_MAX: Duration = Duration::from_millis(250);

/// Attempts at a change that others keep overtaking.
const ATTEMPTS_MAX: u32 = 32;

/// The longest pause before the next attempt grows by this with each, so that two nodes do not meet again.
const BACKOFF_STEP: Duration = Duration::from_millis(2);

/// How long a change waits for those that this node makes before it.
const TURN_TIMEOUT: Duration = Duration::from_secs(7);

/// Why records were not read or changed.
#[derive(Debug, thiserror::Error)]
pub enum RecordsError<E> {
    /// The change is not allowed.
    #[error(transparent)]
    Refused(E),
    /// The system keyspace does not answer.
    #[error("the cluster cannot decide on its {subject} now: {source}")]
    Kv {
        /// What the records are about.
        subject: &'static str,
        /// What the keyspace said.
        source: KvError,
    },
    /// A record does not decode.
    #[error(
        "the cluster's record {key:?} does not decode ({reason}); it was written by a newer \
         program: start this node with that one"
    )]
    Undecodable {
        /// The record's key.
        key: String,
        /// What is wrong.
        reason: String,
    },
    /// Others changed the records each time.
    #[error("the cluster's list of {subject} keeps changing; try again")]
    Contended {
        /// What the records are about.
        subject: &'static str,
    },
}

impl<E: std::error::Error> RecordsError<E> {
    /// The error for a remote caller; `code` classifies refusals.
    pub fn to_remote(&self, code: fn(&E) -> RemoteCode) -> RemoteError {
        let code = match self {
            Self::Refused(refused) => code(refused),
            Self::Undecodable { .. } => RemoteCode::Internal,
            Self::Kv { .. } | Self::Contended { .. } => RemoteCode::Unavailable,
        };
        RemoteError::new(code, self.to_string())
    }
}

type Outcome<R, T> = Result<T, RecordsError<<R as Record>::Refused>>;

/// What a write compares to find that the set has not changed since it was read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Compared {
    NextKey,
    AllKeys,
}

/// A set of records in the system keyspace, and what this node knows of it.
pub struct WatchedRecords<R: Record> {
    kv: Arc<dyn Kv>,
    current: watch::Sender<Arc<Records<R>>>,
    /// Changed only while `current` is locked for writing.
    journal: Mutex<Journal>,
    is_read: AtomicBool,
    /// Whether the copy has all changes that left the key of the next number alone, and no more can come.
    is_tracked: AtomicBool,
    /// Changes of one node take turns: at once, all but one would have to be made again.
    turn: tokio::sync::Mutex<()>,
}

impl<R: Record> WatchedRecords<R> {
    /// The set in `kv`, the system keyspace, of which this is `known` to begin with.
    pub fn new(kv: Arc<dyn Kv>, known: Records<R>) -> Self {
        Self {
            kv,
            current: watch::Sender::new(Arc::new(known)),
            journal: Mutex::default(),
            is_read: false.into(),
            is_tracked: false.into(),
            turn: Default::default(),
        }
    }

    /// What is known now.
    pub fn get(&self) -> Arc<Records<R>> {
        Arc::clone(&self.current.borrow())
    }

    /// Whether the copy has caught up at least once. Subscribers are notified when it has.
    pub fn is_read(&self) -> bool {
        self.is_read.load(Ordering::Acquire)
    }

    /// A receiver of each change.
    pub fn subscribe(&self) -> watch::Receiver<Arc<Records<R>>> {
        self.current.subscribe()
    }

    /// The [numbers](Record::number) of the records that were written or removed after `revision`. None
    /// if that is not known any more: then any may have been.
    pub fn changed_since(&self, revision: Revision) -> Option<BTreeSet<u64>> {
        self.journal.lock().since(revision)
    }

    /// Replaces the copy with `records`, if those are newer.
    pub fn offer(&self, records: &Records<R>) {
        self.current.send_if_modified(|current| {
            let is_later = records.next > 0 && records.revision > current.revision;
            if is_later {
                *current = Arc::new(records.clone());
                *self.journal.lock() = Journal::after(records.revision);
            }
            is_later
        });
    }

    /// The set as it is now, which this node knows from then on.
    ///
    /// # Errors
    /// When the keyspace does not answer, or a record does not decode.
    pub async fn read(&self) -> Outcome<R, Records<R>> {
        Ok(self.latest().await?.0)
    }

    /// The set as it is now, and what a write that is decided on it has to compare.
    async fn latest(&self) -> Outcome<R, (Records<R>, Compared)> {
        if self.is_tracked.load(Ordering::Acquire) {
            let found =
                self.kv.range(RangeRequest::key(R::NEXT_KEY)).await.map_err(kv_error::<R>)?;
            let records = match found.kvs.first() {
                None => Records::default(),
                Some(next) => match self.copy_at(next.mod_revision).await {
                    Some(records) => records,
                    None => self.fetch().await?.0,
                },
            };
            return Ok((records, Compared::NextKey));
        }
        // The level is read first, so the set has all that older nodes wrote before it was raised.
        let found =
            self.kv.range(RangeRequest::key(schema::LEVEL.key)).await.map_err(kv_error::<R>)?;
        let level = found.kvs.first().and_then(|it| str::from_utf8(&it.value).ok()?.parse().ok());
        let (records, _) = self.fetch().await?;
        if level < Some(Feature::GuardedRecords.level()) {
            return Ok((records, Compared::AllKeys));
        }
        self.is_tracked.store(true, Ordering::Release);
        Ok((records, Compared::NextKey))
    }

    /// The copy once it has reached `revision`, unless the watch is late or does not run.
    async fn copy_at(&self, revision: Revision) -> Option<Records<R>> {
        let wait = if self.is_read() { WATCH_LAG_MAX } else { Duration::ZERO };
        let mut news = self.subscribe();
        let reached = tokio::time::timeout(wait, news.wait_for(|it| it.revision >= revision));
        let records = reached.await.ok()?.ok()?;
        Some(Records::clone(&records))
    }

    /// Reads the whole set into the copy. Also returns the revision that the keyspace is at.
    async fn fetch(&self) -> Outcome<R, (Records<R>, Revision)> {
        let range = RangeRequest {
            key: R::PREFIX.into(),
            range_end: range_end::<R>().into(),
            ..RangeRequest::default()
        };
        let found = self.kv.range(range).await.map_err(kv_error::<R>)?;
        let mut records = Records::default();
        for record in &found.kvs {
            apply_put(&mut records, record)?;
        }
        self.offer(&records);
        Ok((records, found.header.revision))
    }

    /// Keeps the copy current. Writes `first` if nobody has written to the set. Never ends.
    pub async fn watch(&self, first: Option<Change<R>>, worker: &Worker) {
        follow(&*self.kv, SetFollower { set: self, first }, worker).await;
    }

    /// Applies all of the events to the copy, or none.
    fn apply(&self, events: &[Event]) -> Outcome<R, ()> {
        let mut outcome = Ok(());
        self.current.send_if_modified(|current| {
            // What a node knows before anything is written is no part of the set.
            let mut records =
                if current.next > 0 { Records::clone(current) } else { Records::default() };
            match apply_events(&mut records, events) {
                Ok(changed) if records.revision > current.revision => {
                    self.journal.lock().extend(changed);
                    *current = Arc::new(records);
                    return true;
                }
                applied => outcome = applied.map(drop),
            }
            false
        });
        outcome
    }

    /// Changes the set as `decide` says, on a state that nobody changed meanwhile.
    ///
    /// # Errors
    /// What `decide` refuses, or when the keyspace does not answer: then the change may be made or
    /// not, and asking again is harmless.
    pub async fn change<T>(
        &self,
        decide: impl Fn(&Records<R>) -> Result<Change<R, T>, R::Refused>,
    ) -> Outcome<R, T> {
        // Without its turn it is made all the same, and so gets the error that holds up the others.
        let _turn = tokio::time::timeout(TURN_TIMEOUT, self.turn.lock()).await;
        for attempt in 0..ATTEMPTS_MAX {
            if attempt > 0 {
                tokio::time::sleep((BACKOFF_STEP * attempt).mul_f32(rand::random())).await;
            }
            let (records, compared) = self.latest().await?;
            if records.next == 0 {
                R::begin().map_err(RecordsError::Refused)?;
            }
            let change = decide(&records).map_err(RecordsError::Refused)?;
            if change.is_empty() || self.write(&records, compared, &change).await? {
                return Ok(change.answer);
            }
        }
        Err(RecordsError::Contended { subject: R::SUBJECT })
    }

    /// Has every node read the set anew after the keyspace has lost its last changes, which some copies may have.
    /// No number below `next_min` is given from then on.
    ///
    /// # Errors
    /// When the keyspace does not answer, or a record does not decode.
    pub async fn supersede_copies(&self, next_min: u64) -> Outcome<R, ()> {
        for _ in 0..ATTEMPTS_MAX {
            let (records, _) = self.fetch().await?;
            let next = records.next.max(next_min);
            let change = Change { next: Some(next), ..Change::none(()) };
            if next == 0 || self.write(&records, Compared::NextKey, &change).await? {
                return self.fetch().await.map(drop);
            }
        }
        Err(RecordsError::Contended { subject: R::SUBJECT })
    }

    /// Writes a change if the set is still as it was `read`; says whether it did.
    async fn write<T>(
        &self,
        read: &Records<R>,
        compared: Compared,
        change: &Change<R, T>,
    ) -> Outcome<R, bool> {
        let mut success: Vec<_> = change.put.iter().map(put).collect();
        success.extend(change.remove.iter().map(|key| {
            Operation::DeleteRange(DeleteRangeRequest::key(format!("{}{key}", R::PREFIX)))
        }));
        let next = change.next.unwrap_or(read.next).max(R::NUMBER_MIN);
        success.push(Operation::Put(PutRequest::new(R::NEXT_KEY, next.to_string())));
        let txn = TxnRequest { compare: vec![unchanged(read, compared)], success, failure: vec![] };
        Ok(self.kv.txn(txn).await.map_err(kv_error::<R>)?.succeeded)
    }
}

struct SetFollower<'a, R: Record> {
    set: &'a WatchedRecords<R>,
    first: Option<Change<R>>,
}

impl<R: Record> Follower for SetFollower<'_, R> {
    type Error = RecordsError<R::Refused>;

    fn watched(&self) -> WatchRequest {
        WatchRequest {
            key: R::PREFIX.into(),
            range_end: range_end::<R>().into(),
            ..WatchRequest::default()
        }
    }

    async fn load(&mut self) -> Outcome<R, Revision> {
        let set = self.set;
        let (records, mut read_at) = set.fetch().await?;
        if let Some(first) = self.first.as_ref().filter(|_| records.next == 0) {
            set.write(&records, Compared::NextKey, first).await?;
            (_, read_at) = set.fetch().await?;
        }
        set.current.send_if_modified(|_| !set.is_read.swap(true, Ordering::AcqRel));
        Ok(read_at)
    }

    fn apply(&mut self, events: &[Event]) -> Outcome<R, Applied> {
        self.set.apply(events)?;
        Ok(Applied::Done)
    }
}

/// The end of the range of the records and the next number.
fn range_end<R: Record>() -> String {
    format!("{}\0", R::NEXT_KEY)
}

fn kv_error<R: Record>(source: KvError) -> RecordsError<R::Refused> {
    RecordsError::Kv { subject: R::SUBJECT, source }
}

/// That nothing of the set was changed since it was read.
fn unchanged<R: Record>(read: &Records<R>, compared: Compared) -> Compare {
    let after_read = i64::try_from(read.revision.next().get()).unwrap_or(i64::MAX);
    let target = CompareTarget::ModRevision(after_read);
    let compare = Compare::new(R::NEXT_KEY, CompareResult::Less, target);
    match compared {
        Compared::NextKey => compare,
        Compared::AllKeys => {
            Compare { key: R::PREFIX.into(), range_end: range_end::<R>().into(), ..compare }
        }
    }
}

fn put<R: Record>(record: &R) -> Operation {
    let value = serde_json::to_vec(record).expect("plain data always serializes");
    Operation::Put(PutRequest::new(format!("{}{}", R::PREFIX, record.key()), value))
}
