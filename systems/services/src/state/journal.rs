//! The durable log of services that survive the loss of power: their entries in a keyspace. A large cluster has
//! several, the shards; a service stays in the one that it got when it was deployed.
//!
//! ```text
//! fence/<token>             the epoch that may write, 16 hexadecimal digits
//! log/<token>/<position>    entries, the first of which has that position
//! part/<token>/<position>/<number>   the beginning of a record that is too large for one write
//! ```
//!
//! A primary writes the fence before it reads what it lacks. Whoever wrote before cannot write any more,
//! since each write asks for its own epoch there: so what was read is all that ever was safe.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, Keyspaces, Kv, KvError, Operation,
    OperationResponse, PutRequest, RangeRequest, RangeResponse, TxnRequest,
};
use onefold_pair::{Epoch, Position};
use onefold_transport::Peers;
use onefold_types::GroupId;
use onefold_types::retry::RetryPolicy;
use parking_lot::Mutex;

use crate::hedged::HedgedKv;

/// Records that are read at once.
const READ_RECORDS: u64 = 16;

/// Records that are deleted at once.
const DELETE_RECORDS: u64 = 512;

/// Most bytes of one write.
const PART_BYTES: usize = 1280 << 10;

/// Where durable logs are.
pub trait Journals: Send + Sync {
    /// Over how many shards new logs are spread; at least one.
    fn shards(&self) -> u16;

    /// Finds the keyspace of a shard, and makes it if there is none.
    fn group(&self, shard: u16) -> BoxFuture<'_, Result<GroupId, String>>;

    /// This node has written to such a keyspace. The node that writes most should lead it.
    fn note_write(&self, group: GroupId);
}

/// The keyspaces for durable logs. All services of a node share one client of each.
pub(crate) struct LogKeyspaces {
    journals: Arc<dyn Journals>,
    keyspaces: Keyspaces,
    clients: Mutex<BTreeMap<u16, Arc<HedgedKv>>>,
}

impl LogKeyspaces {
    pub(crate) fn new(journals: Box<dyn Journals>, keyspaces: Keyspaces) -> Self {
        Self { journals: journals.into(), keyspaces, clients: Mutex::default() }
    }

    pub(crate) fn shards(&self) -> u16 {
        self.journals.shards()
    }

    /// The log of the service with this token.
    pub(crate) async fn journal(
        &self,
        peers: &Peers,
        shard: u16,
        token: u64,
    ) -> Result<Journal, String> {
        let group = self.journals.group(shard).await?;
        let new = || Arc::new(HedgedKv::new(&self.keyspaces, group, peers));
        let mut clients = self.clients.lock();
        let client = clients.entry(shard).or_insert_with(new);
        // Somebody may have deleted the keyspace since.
        if client.group() != group {
            *client = new();
        }
        Ok(Journal { journals: Arc::clone(&self.journals), keyspace: Arc::clone(client), token })
    }
}

/// The durable log of one service. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Journal {
    journals: Arc<dyn Journals>,
    keyspace: Arc<HedgedKv>,
    token: u64,
}

impl Journal {
    fn kv(&self) -> &dyn Kv {
        self.keyspace.kv()
    }

    /// Whether a majority of the keyspace's replicas answers.
    pub(crate) async fn is_available(&self) -> bool {
        self.keyspace.get(self.fence_key()).await.is_ok()
    }

    fn fence_key(&self) -> String {
        format!("fence/{:016x}", self.token)
    }

    fn key(&self, position: Position) -> String {
        format!("log/{:016x}/{:016x}", self.token, position.0)
    }

    fn part_key(&self, position: Position, number: u8) -> String {
        format!("part/{:016x}/{:016x}/{number:02x}", self.token, position.0)
    }

    /// Keeps those out who wrote in earlier epochs. False if somebody did that in a later one. Tries until
    /// the fate is known.
    pub(crate) async fn fence(&self, epoch: Epoch) -> bool {
        let (key, own) = (self.fence_key(), fence_value(epoch));
        let mut backoff = RetryPolicy::ELECTION.backoff();
        loop {
            let absent = TxnRequest {
                compare: vec![Compare::absent(key.clone())],
                success: vec![Operation::Put(PutRequest::new(key.clone(), own.clone()))],
                failure: vec![Operation::Txn(TxnRequest {
                    compare: vec![Compare::new(
                        key.clone(),
                        CompareResult::Less,
                        CompareTarget::Value(own.clone()),
                    )],
                    success: vec![Operation::Put(PutRequest::new(key.clone(), own.clone()))],
                    failure: vec![Operation::Range(RangeRequest::key(key.clone()))],
                })],
            };
            let fencing = async {
                // The read finds a holder that answers: the former primary may have been one.
                self.keyspace.get(key.clone()).await?;
                self.kv().txn(absent).await
            };
            match fencing.await {
                Ok(answer) => {
                    let inner = answer.responses.into_iter().find_map(|response| match response {
                        OperationResponse::Txn(inner) => Some(inner),
                        _ => None,
                    });
                    let Some(inner) = inner.filter(|inner| !inner.succeeded) else { return true };
                    return inner.responses.iter().any(|response| match response {
                        OperationResponse::Range(found) => {
                            found.kvs.first().is_some_and(|found| found.value == own)
                        }
                        _ => false,
                    });
                }
                Err(error) => tracing::debug!("fencing a service's log: {error}"),
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    /// Writes entries behind a position. False if this epoch is over.
    ///
    /// # Errors
    /// When it is not known whether they are written: writing them again is harmless.
    pub(crate) async fn write(
        &self,
        epoch: Epoch,
        behind: Position,
        entries: &[Bytes],
    ) -> Result<bool, KvError> {
        let value = postcard::to_allocvec(entries).expect("plain data always serializes");
        let mut parts = value.chunks(PART_BYTES);
        let last = parts.next_back().unwrap_or_default();
        let count = u8::try_from(parts.len()).expect("an entry has less than 256 MiB");
        for (number, part) in (0..count).zip(parts) {
            if !self.put(epoch, self.part_key(behind.next(), number), part.to_vec()).await? {
                return Ok(false);
            }
        }
        // Parts count only once the record is there.
        self.put(epoch, self.key(behind.next()), [&[count], last].concat()).await
    }

    async fn put(&self, epoch: Epoch, key: String, value: Vec<u8>) -> Result<bool, KvError> {
        let is_written =
            self.apply(Some(epoch), Operation::Put(PutRequest::new(key, value))).await?;
        self.journals.note_write(self.keyspace.group());
        Ok(is_written)
    }

    /// False, and without effect, if an epoch is given and is over.
    async fn apply(&self, epoch: Option<Epoch>, operation: Operation) -> Result<bool, KvError> {
        let is_fenced_with = |epoch| {
            let fence = CompareTarget::Value(fence_value(epoch));
            Compare::new(self.fence_key(), CompareResult::Equal, fence)
        };
        let request = TxnRequest {
            compare: Vec::from_iter(epoch.map(is_fenced_with)),
            success: vec![operation],
            failure: Vec::new(),
        };
        Ok(self.kv().txn(request).await?.succeeded)
    }

    /// Tries until the store answers.
    async fn range(&self, request: RangeRequest) -> RangeResponse {
        let mut backoff = RetryPolicy::ELECTION.backoff();
        loop {
            match self.kv().range(request.clone()).await {
                Ok(found) => return found,
                Err(error) => tracing::debug!("reading a service's log: {error}"),
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    /// The entries behind a position, without a gap.
    pub(crate) async fn read(&self, behind: Position) -> Result<Vec<Bytes>, String> {
        // A record may begin at or before the position and go beyond it.
        let mut from = self.record_of(behind.next()).await.unwrap_or(behind.next());
        let mut entries = Vec::new();
        loop {
            let request = RangeRequest {
                range_end: self.key(Position(u64::MAX)).into(),
                limit: READ_RECORDS,
                ..RangeRequest::key(self.key(from))
            };
            let found = self.range(request).await;
            for record in &found.kvs {
                let first = position_of(&record.key).ok_or("a record has no position")?;
                let next = Position(behind.next().0 + entries.len() as u64);
                if first > next {
                    return Err(format!("entries from {next} to {first} are missing"));
                }
                let known = usize::try_from(next.0 - first.0).unwrap_or(usize::MAX);
                entries.extend(self.entries(first, &record.value).await?.into_iter().skip(known));
                from = first.next();
            }
            if !found.more {
                return Ok(entries);
            }
        }
    }

    /// The entries of a record.
    async fn entries(&self, first: Position, record: &[u8]) -> Result<Vec<Bytes>, String> {
        let (count, last) = record.split_first().ok_or("a record is empty")?;
        let mut whole = Vec::new();
        for number in 0..*count {
            let found = self.range(RangeRequest::key(self.part_key(first, number))).await;
            whole.extend_from_slice(&found.kvs.first().ok_or("a record lacks a part")?.value);
        }
        whole.extend_from_slice(last);
        postcard::from_bytes(&whole).map_err(|error| format!("a record does not decode: {error}"))
    }

    /// Where the last record begins that begins at or before a position.
    async fn record_of(&self, position: Position) -> Option<Position> {
        let request = RangeRequest {
            range_end: self.key(position.next()).into(),
            limit: 1,
            keys_only: true,
            sort_order: onefold_kv::SortOrder::Descend,
            ..RangeRequest::key(self.key(Position::ZERO))
        };
        position_of(&self.range(request).await.kvs.first()?.key)
    }

    /// The last entry.
    pub(crate) async fn end(&self) -> Result<Position, String> {
        let Some(last) = self.record_of(Position(u64::MAX - 1)).await else {
            return Ok(Position::ZERO);
        };
        let before = last.0.saturating_sub(1);
        Ok(Position(before + self.read(Position(before)).await?.len() as u64))
    }

    /// Removes what a snapshot has: the records before the one that holds the entry behind it.
    pub(crate) async fn forget(&self, up_to: Position) -> Result<(), KvError> {
        let Some(kept) = self.record_of(up_to.next()).await else { return Ok(()) };
        self.delete_before(kept, None).await.map(drop)
    }

    /// Removes all entries, once a snapshot has more than they do. The fence stays.
    pub(crate) async fn forget_all(&self) -> Result<(), KvError> {
        self.delete_before(Position(u64::MAX), None).await.map(drop)
    }

    /// Removes all entries although no snapshot has them. False if this epoch is over, whose successor may write new
    /// entries at the same positions.
    pub(crate) async fn discard(&self, epoch: Epoch) -> Result<bool, KvError> {
        self.delete_before(Position(u64::MAX), Some(epoch)).await
    }

    /// Removes the whole log of a service that is removed, or needs none any more.
    pub(crate) async fn remove(&self) -> Result<(), KvError> {
        // Without a fence nobody adds to it.
        self.kv().delete_range(DeleteRangeRequest::key(self.fence_key())).await?;
        self.forget_all().await
    }

    async fn delete_before(&self, end: Position, epoch: Option<Epoch>) -> Result<bool, KvError> {
        let records = self.key(Position::ZERO)..self.key(end);
        let parts = self.part_key(Position::ZERO, 0)..self.part_key(end, 0);
        Ok(self.delete(records, epoch).await? && self.delete(parts, epoch).await?)
    }

    /// In steps: the store bounds what one revision deletes.
    async fn delete(&self, keys: Range<String>, epoch: Option<Epoch>) -> Result<bool, KvError> {
        let (key, range_end) = (Bytes::from(keys.start), Bytes::from(keys.end));
        let first = RangeRequest {
            range_end: range_end.clone(),
            limit: DELETE_RECORDS,
            keys_only: true,
            ..RangeRequest::key(key.clone())
        };
        loop {
            let found = self.kv().range(first.clone()).await?;
            let Some(last) = found.kvs.last() else { return Ok(true) };
            let range_end = if found.more { &last.key } else { &range_end }.clone();
            let step = DeleteRangeRequest { range_end, ..DeleteRangeRequest::key(key.clone()) };
            if !self.apply(epoch, Operation::DeleteRange(step)).await? {
                return Ok(false);
            }
        }
    }
}

fn fence_value(epoch: Epoch) -> Bytes {
    format!("{:016x}", epoch.0).into()
}

fn position_of(key: &[u8]) -> Option<Position> {
    let digits = key.rsplit(|byte| *byte == b'/').next()?;
    u64::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok().map(Position)
}
