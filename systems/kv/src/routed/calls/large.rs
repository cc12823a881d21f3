//! Answers that do not fit into a frame. A holder makes one as for a client of its own, from one view, and keeps it
//! until the other node has taken its records. No compaction can come between the pieces, and they may be in any order.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use onefold_transport::{Class, Peers, Router, methods};
use onefold_types::NodeId;
use onefold_worker::{boxed, spawn};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};

use super::compat::if_served;
use super::served_replica;
use super::tour::LONG_ATTEMPT_TIMEOUT;
use crate::limits::REQUEST_TIMEOUT;
use crate::remote::error_of_call;
use crate::remote::methods::At;
use crate::routed::route::Routes;
use crate::{
    KeyValue, KvError, LocalKv, OperationResponse, RangeResponse, TxnRequest, TxnResponse,
};

/// Bytes after which a piece takes no further record.
const PIECE_BYTES: usize = 2 << 20;

/// Most bytes of a record on the wire, beside its key and value.
const RECORD_OVERHEAD_BYTES: usize = 64;

/// An answer of which nothing was taken for so long is dropped: other large ones wait for its place.
const HELD_ANSWER_IDLE: Duration = Duration::from_secs(10);

/// An answer without its records.
#[derive(Serialize, Deserialize)]
struct Outline {
    /// By which the holder knows it.
    number: u64,
    response: TxnResponse,
    /// How many records each of its ranges has.
    counts: Vec<usize>,
}

methods! {
    /// Answers a transaction that cannot write, and keeps the records of that answer.
    101 HoldAnswer "kv.answer_hold" At<TxnRequest> => Result<Outline, KvError>, Peer on Cluster;
    /// Takes the next records of an answer; none once it is dropped.
    102 TakeRecords "kv.answer_take" u64 => Vec<KeyValue>, Peer on Cluster;
    /// Drops an answer.
    103 DropAnswer "kv.answer_drop" u64 => (), Peer on Cluster;
}

/// What is left of an answer.
struct Held {
    records: VecDeque<KeyValue>,
    idle_at: Instant,
    /// Bounds the answers that are held, together with those for the holder's own clients.
    _permit: OwnedSemaphorePermit,
}

/// The held answers by their numbers.
type Answers = Mutex<BTreeMap<u64, Held>>;

pub(super) fn register(routes: &Routes, router: &mut Router) {
    let answers = Arc::new(Answers::default());
    let state = (routes.clone(), answers.clone());
    router.answer_node(HoldAnswer, &state, async |(routes, answers), _, at| {
        let At { group, caller, request } = at;
        let kv = served_replica(&routes, group)?.for_caller(caller, None);
        Ok(hold(answers, kv, request).await)
    });
    router.answer_node(TakeRecords, &answers, async |answers, _, number| {
        Ok(take_piece(&answers, number))
    });
    router.answer_node(DropAnswer, &answers, async |answers, _, number| {
        answers.lock().remove(&number);
        Ok(())
    });
}

async fn hold(answers: Arc<Answers>, kv: LocalKv, request: TxnRequest) -> Result<Outline, KvError> {
    if !request.is_read_only() {
        let reason = "a transaction that may write was sent as a read".to_owned();
        return Err(KvError::Internal { reason });
    }
    let (mut response, permit) = kv.large_txn(request).await?;
    let mut records: VecDeque<KeyValue> = VecDeque::new();
    let mut counts = Vec::new();
    for range in ranges_of(&mut response) {
        counts.push(range.kvs.len());
        records.extend(std::mem::take(&mut range.kvs));
    }
    let number: u64 = rand::random();
    if !records.is_empty() {
        let idle_at = Instant::now() + HELD_ANSWER_IDLE;
        answers.lock().insert(number, Held { records, idle_at, _permit: permit });
        spawn(drop_when_idle(Arc::downgrade(&answers), number, idle_at));
    }
    Ok(Outline { number, response, counts })
}

fn take_piece(answers: &Answers, number: u64) -> Vec<KeyValue> {
    let mut answers = answers.lock();
    let Some(held) = answers.get_mut(&number) else { return Vec::new() };
    held.idle_at = Instant::now() + HELD_ANSWER_IDLE;
    let mut piece = Vec::new();
    let mut bytes = 0;
    while bytes < PIECE_BYTES
        && let Some(record) = held.records.pop_front()
    {
        bytes += record.key.len() + record.value.len() + RECORD_OVERHEAD_BYTES;
        piece.push(record);
    }
    if held.records.is_empty() {
        answers.remove(&number);
    }
    piece
}

async fn drop_when_idle(answers: Weak<Answers>, number: u64, mut idle_at: Instant) {
    loop {
        sleep_until(idle_at).await;
        let Some(answers) = answers.upgrade() else { return };
        let mut answers = answers.lock();
        let Some(held) = answers.get(&number) else { return };
        if held.idle_at == idle_at {
            answers.remove(&number);
            return;
        }
        idle_at = held.idle_at;
    }
}

/// The ranges of an answer at any depth, in their order.
fn ranges_of(response: &mut TxnResponse) -> Vec<&mut RangeResponse> {
    let mut ranges = Vec::new();
    for operation in &mut response.responses {
        match operation {
            OperationResponse::Range(range) => ranges.push(range),
            OperationResponse::Txn(inner) => ranges.extend(ranges_of(inner)),
            OperationResponse::Put(_) | OperationResponse::DeleteRange(_) => {}
        }
    }
    ranges
}

/// Has a holder answer a transaction that cannot write. None if its release cannot hold answers.
pub(super) async fn read(
    peers: &Peers,
    node: NodeId,
    request: &At<TxnRequest>,
) -> Result<Option<TxnResponse>, KvError> {
    let asked = peers.ask::<HoldAnswer>(node, request, LONG_ATTEMPT_TIMEOUT).await;
    let Some(outline) = if_served(asked)? else { return Ok(None) };
    let Outline { number, mut response, counts } = outline?;
    let _claim = Claim { peers: peers.clone(), node, number, runtime: Handle::current() };

    let total: usize = counts.iter().sum();
    let mut records: Vec<KeyValue> = Vec::new();
    while records.len() < total {
        let call =
            peers.call::<TakeRecords>(node, Class::Bulk, &number, Bytes::new(), REQUEST_TIMEOUT);
        let (piece, _) = call.await.map_err(error_of_call)?;
        if piece.is_empty() {
            let reason = format!("node {node} has dropped the answer before all of it was taken");
            return Err(KvError::Unavailable { reason });
        }
        records.extend(piece);
    }

    let mut records = records.into_iter();
    for (range, count) in ranges_of(&mut response).into_iter().zip(counts) {
        range.kvs = records.by_ref().take(count).collect();
    }
    Ok(Some(response))
}

/// Frees the holder of an answer when its client leaves early.
struct Claim {
    peers: Peers,
    node: NodeId,
    number: u64,
    runtime: Handle,
}

impl Drop for Claim {
    fn drop(&mut self) {
        let peers = self.peers.clone();
        let Self { node, number, .. } = *self;
        // If this is lost, the answer is dropped as idle.
        self.runtime.spawn(boxed(async move {
            peers.ask::<DropAnswer>(node, &number, REQUEST_TIMEOUT).await
        }));
    }
}
