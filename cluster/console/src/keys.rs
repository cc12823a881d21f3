//! The key-value store: `POST /api/kv/VERB`. Keys and values are bytes, and travel in base64.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use bytes::Bytes;
use hyper::StatusCode;
use onefold_admin::FindKeyspace;
use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, EventKind, KeyValue, Kv, KvError,
    Operation, PutRequest, RangePartRequest, RangeRequest, RemoteKv, TxnRequest, WatchPoll,
    WatchRequest,
};
use onefold_types::Revision;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::calls::Calls;
use crate::reply::{Refusal, Reply, json, parse};

/// What one page of keys, or of events, reads at most.
const PAGE_KEYS_MAX: u64 = 500;
const PAGE_BYTES_MAX: usize = 2 << 20;
/// Of a value in such a page.
const GLIMPSE_BYTES_MAX: usize = 200;
/// How long a watch waits for an event. Its user's rights are looked at again after that.
const WATCH_WAIT: Duration = Duration::from_secs(10);

#[derive(Default, Deserialize)]
#[serde(default)]
struct Asked {
    keyspace: String,
    /// For `list` and `watch`, a prefix.
    key: String,
    /// Where a page begins.
    from: Option<String>,
    value: String,
    /// To read at, to watch from, or at which the key was last written; 0 for none.
    revision: Revision,
}

pub(crate) async fn answer(calls: &Calls, verb: &str, body: &[u8]) -> Reply {
    let Asked { keyspace, key, from, value, revision } = parse(body)?;
    let (key, (peers, addresses)) = (decode(&key)?, calls.nodes());
    let kv = RemoteKv::new(peers, calls.ask::<FindKeyspace>(&keyspace).await?, addresses);
    let change = match verb {
        "list" => return list(&kv, key, from.as_deref().map(decode).transpose()?).await,
        "watch" => return watch(&kv, key, revision).await,
        "get" => {
            let found = kv.range(RangeRequest { revision, ..RangeRequest::key(key) }).await?;
            return json(&found.kvs.first().map(|it| record(it, usize::MAX)));
        }
        "put" => Operation::Put(PutRequest {
            ignore_lease: revision != Revision::ZERO,
            ..PutRequest::new(key.clone(), decode(&value)?)
        }),
        "delete" => Operation::DeleteRange(DeleteRangeRequest::key(key.clone())),
        _ => return Err(Refusal::unknown()),
    };
    // People are slow: what they change must be what they saw.
    let seen = CompareTarget::ModRevision(revision.get().cast_signed());
    let compare = vec![Compare::new(key, CompareResult::Equal, seen)];
    let done = kv.txn(TxnRequest { compare, success: vec![change], failure: Vec::new() }).await?;
    if !done.succeeded {
        let reason = match revision {
            Revision::ZERO => "the key exists already; open it to change it",
            _ => "somebody has changed the key meanwhile; open it again",
        };
        return Err(Refusal::new(StatusCode::CONFLICT, reason));
    }
    json(&done.header.revision)
}

async fn list(kv: &RemoteKv, prefix: Bytes, from: Option<Bytes>) -> Reply {
    let RangeRequest { key, range_end, .. } = RangeRequest::prefix(prefix);
    let (key, limit, bytes_max) = (from.unwrap_or(key), PAGE_KEYS_MAX, PAGE_BYTES_MAX as u64);
    let request = RangePartRequest { key, range_end, limit, bytes_max, ..Default::default() };
    let page = kv.range_part(request).await?;
    json(&json!({
        "records": Vec::from_iter(page.kvs.iter().map(|it| record(it, GLIMPSE_BYTES_MAX))),
        "next": page.next.map(|it| BASE64.encode(it)),
        "revision": page.header.revision,
    }))
}

async fn watch(kv: &RemoteKv, prefix: Bytes, from_revision: Revision) -> Reply {
    let watch = WatchRequest { from_revision, ..WatchRequest::prefix(prefix) };
    let batch =
        kv.watch_poll(WatchPoll { watch, wait: WATCH_WAIT, bytes_max: PAGE_BYTES_MAX }).await?;
    if let Some(compacted) = batch.compacted {
        return Err(KvError::Compacted { requested: from_revision, compacted }.into());
    }
    let events = batch.events.iter().map(|event| {
        let mut shown = record(&event.kv, GLIMPSE_BYTES_MAX);
        shown["is_deleted"] = (event.kind == EventKind::Delete).into();
        shown
    });
    json(&json!({ "events": Vec::from_iter(events), "next": batch.next_revision }))
}

fn record(stored: &KeyValue, value_bytes_max: usize) -> Value {
    json!({
        "key": BASE64.encode(&stored.key),
        "value": BASE64.encode(&stored.value[..stored.value.len().min(value_bytes_max)]),
        "bytes": stored.value.len(),
        "created": stored.create_revision,
        "revision": stored.mod_revision,
        "version": stored.version,
        "lease": stored.lease.is_some().then(|| stored.lease.to_string()),
    })
}

fn decode(text: &str) -> Result<Bytes, Refusal> {
    BASE64
        .decode(text)
        .map(Bytes::from)
        .map_err(|_| Refusal::invalid("keys and values travel in base64"))
}

impl From<KvError> for Refusal {
    fn from(error: KvError) -> Self {
        match error {
            KvError::Auth(_) => Self::new(StatusCode::FORBIDDEN, error),
            _ if error.is_worth_another_try() => Self::unavailable(error),
            _ => Self::invalid(error),
        }
    }
}
