//! A set of records in the system keyspace, read and changed from any node. Each node keeps a copy, which
//! it updates from its own replica and from what other nodes send.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, EventKind, KeyValue, Kv, KvError,
    Operation, PutRequest, RangeRequest, TxnRequest, WatchRequest,
};
use onefold_node_core::records::{Change, Record, Records};
use onefold_transport::{RemoteCode, RemoteError};
use onefold_types::Revision;
use onefold_worker::Worker;
use tokio::sync::watch;

/// Pause before a watch that failed is started again.
pub const RETRY_PAUSE: Duration = Duration::from_millis(500);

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

/// A set of records in the system keyspace, and what this node knows of it.
pub struct WatchedRecords<R: Record> {
    kv: Arc<dyn Kv>,
    current: watch::Sender<Arc<Records<R>>>,
    is_read: AtomicBool,
    /// Changes of one node take turns: at once, all but one would have to be made again.
    turn: tokio::sync::Mutex<()>,
}

impl<R: Record> WatchedRecords<R> {
    /// The set in `kv`, the system keyspace, of which this is `known` to begin with.
    pub fn new(kv: Arc<dyn Kv>, known: Records<R>) -> Self {
        Self {
            kv,
            current: watch::Sender::new(Arc::new(known)),
            is_read: false.into(),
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

    /// Replaces the copy with `records`, if those are newer.
    pub fn offer(&self, records: &Records<R>) {
        self.current.send_if_modified(|current| {
            let is_later = records.next > 0 && records.revision > current.revision;
            if is_later {
                *current = Arc::new(records.clone());
            }
            is_later
        });
    }

    /// The set as it is now, which this node knows from then on.
    ///
    /// # Errors
    /// When the keyspace does not answer, or a record does not decode.
    pub async fn read(&self) -> Outcome<R, Records<R>> {
        let (records, _) = self.read_at().await?;
        self.offer(&records);
        Ok(records)
    }

    /// The set as it is now, and the revision that the keyspace is at.
    async fn read_at(&self) -> Outcome<R, (Records<R>, Revision)> {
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
        Ok((records, found.header.revision))
    }

    /// Keeps the copy current. Writes `first` if nobody has written to the set. Never ends.
    pub async fn watch(&self, first: Option<Change<R>>, worker: &Worker) {
        loop {
            if let Err(error) = self.watch_once(first.as_ref(), worker).await {
                worker.fail(&error);
                tracing::debug!("watching the cluster's {}: {error}", R::SUBJECT);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn watch_once(&self, first: Option<&Change<R>>, worker: &Worker) -> Outcome<R, ()> {
        let (mut records, mut read_at) = self.read_at().await?;
        if let Some(first) = first.filter(|_| records.next == 0) {
            self.write(Compare::absent(R::NEXT_KEY), first).await?;
            (records, read_at) = self.read_at().await?;
        }
        self.offer(&records);
        self.current.send_if_modified(|_| !self.is_read.swap(true, Ordering::AcqRel));
        let request = WatchRequest {
            key: R::PREFIX.into(),
            range_end: range_end::<R>().into(),
            from_revision: read_at.next(),
            ..WatchRequest::default()
        };
        let mut watcher = self.kv.watch(request).await.map_err(kv_error::<R>)?;
        worker.recover();
        loop {
            let batch = watcher.next().await.map_err(kv_error::<R>)?;
            if batch.compacted.is_some() {
                return Ok(());
            }
            for event in &batch.events {
                match event.kind {
                    EventKind::Put => apply_put(&mut records, &event.kv)?,
                    EventKind::Delete => apply_delete(&mut records, &event.kv),
                }
            }
            self.offer(&records);
        }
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
            let (records, _) = self.read_at().await?;
            if records.next == 0 {
                R::begin().map_err(RecordsError::Refused)?;
            }
            let change = decide(&records).map_err(RecordsError::Refused)?;
            if change.is_empty() || self.write(unchanged(&records), &change).await? {
                return Ok(change.answer);
            }
        }
        Err(RecordsError::Contended { subject: R::SUBJECT })
    }

    /// Writes a change if `condition` holds; says whether it did.
    async fn write<T>(&self, condition: Compare, change: &Change<R, T>) -> Outcome<R, bool> {
        let mut success: Vec<_> = change.put.iter().map(put).collect();
        success.extend(change.remove.iter().map(|key| {
            Operation::DeleteRange(DeleteRangeRequest::key(format!("{}{key}", R::PREFIX)))
        }));
        if let Some(next) = change.next {
            success.push(Operation::Put(PutRequest::new(R::NEXT_KEY, next.to_string())));
        }
        let txn = TxnRequest { compare: vec![condition], success, failure: vec![] };
        Ok(self.kv.txn(txn).await.map_err(kv_error::<R>)?.succeeded)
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
fn unchanged<R: Record>(read: &Records<R>) -> Compare {
    let after_read = i64::try_from(read.revision.next().get()).unwrap_or(i64::MAX);
    let target = CompareTarget::ModRevision(after_read);
    let compare = Compare::new(R::PREFIX, CompareResult::Less, target);
    Compare { range_end: range_end::<R>().into(), ..compare }
}

fn put<R: Record>(record: &R) -> Operation {
    let value = serde_json::to_vec(record).expect("plain data always serializes");
    Operation::Put(PutRequest::new(format!("{}{}", R::PREFIX, record.key()), value))
}

/// Applies a put of one key to the copy.
///
/// # Errors
/// When the record does not decode.
fn apply_put<R: Record>(records: &mut Records<R>, found: &KeyValue) -> Outcome<R, ()> {
    let undecodable = |reason: String| {
        let key = String::from_utf8_lossy(&found.key).into_owned();
        RecordsError::Undecodable { key, reason }
    };
    records.revision = records.revision.max(found.mod_revision);
    if found.key == R::NEXT_KEY.as_bytes() {
        records.next = number::<R>(&found.value).map_err(undecodable)?;
    } else {
        let record: R =
            serde_json::from_slice(&found.value).map_err(|error| undecodable(error.to_string()))?;
        records.all.insert(record.key(), record);
    }
    Ok(())
}

/// Applies a deletion of one key to the copy.
fn apply_delete<R: Record>(records: &mut Records<R>, found: &KeyValue) {
    records.revision = records.revision.max(found.mod_revision);
    let name = found.key.strip_prefix(R::PREFIX.as_bytes()).unwrap_or_default();
    records.all.retain(|key, _| key.to_string().as_bytes() != name);
}

/// A number that can be given next.
fn number<R: Record>(value: &[u8]) -> Result<u64, String> {
    let text = String::from_utf8_lossy(value);
    let number = text.parse::<u64>().map_err(|error| error.to_string())?;
    if number < R::NUMBER_MIN {
        return Err(format!("{number} is never given; the first number is {}", R::NUMBER_MIN));
    }
    Ok(number)
}

#[cfg(test)]
mod tests {

    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    struct Pet {
        name: String,
        legs: u8,
    }

    #[derive(Debug, thiserror::Error)]
    #[error("no")]
    struct No;

    impl Record for Pet {
        type Key = String;
        type Refused = No;

        const SUBJECT: &'static str = "pets";
        const PREFIX: &'static str = "pets/entry/";
        const NEXT_KEY: &'static str = "pets/next";
        const NUMBER_MIN: u64 = 16;

        fn key(&self) -> String {
            self.name.clone()
        }
    }

    fn stored(key: &str, value: &str, revision: u64) -> KeyValue {
        let (key, value) = (key.to_owned().into(), value.to_owned().into());
        KeyValue { key, value, mod_revision: Revision(revision), ..KeyValue::default() }
    }

    #[test]
    fn a_set_learns_its_records_and_the_next_number_and_forgets_what_is_gone() {
        let mut pets = Records::<Pet>::default();
        apply_put(&mut pets, &stored("pets/entry/a", r#"{"name":"a","legs":4}"#, 7)).unwrap();
        apply_put(&mut pets, &stored("pets/entry/ab", r#"{"name":"ab","legs":2}"#, 5)).unwrap();
        apply_put(&mut pets, &stored("pets/next", "18", 6)).unwrap();
        assert_eq!((pets.revision, pets.next, pets.all.len()), (Revision(7), 18, 2));
        apply_delete(&mut pets, &stored("pets/entry/a", "", 9));
        assert_eq!(pets.all.keys().collect::<Vec<_>>(), ["ab"]);
        assert_eq!(pets.revision, Revision(9));
    }

    #[test]
    fn what_a_newer_program_wrote_is_named_and_not_guessed() {
        let mut pets = Records::<Pet>::default();
        for (key, value) in [("pets/entry/a", "{}"), ("pets/next", "x"), ("pets/next", "15")] {
            let error = apply_put(&mut pets, &stored(key, value, 1)).unwrap_err();
            assert!(matches!(&error, RecordsError::Undecodable { key: named, .. } if named == key));
        }
    }
}
