//! Ranges whose answer does not fit into a frame. Their pages are read at one revision, in the order of keys, and
//! the client sorts them if another order is asked for.

use bytes::Bytes;
use onefold_types::Revision;

use super::Carrier;
use super::methods::Range;
use crate::{KeyValue, KvError, RangePage, RangeRequest, RangeResponse, SortOrder, SortTarget};

/// How often a range of the present is begun whose pages a compaction overtakes.
const ATTEMPTS: usize = 3;

/// Answers a range, unless it has more than `bytes_max` of keys and values.
pub(super) async fn read(
    kv: &impl Carrier,
    request: &RangeRequest,
    bytes_max: usize,
) -> Result<RangeResponse, KvError> {
    for _ in 0..ATTEMPTS {
        let first = page(kv, request.clone()).await?;
        if !first.cut {
            return Ok(first.response);
        }
        match Box::pin(complete(kv, request, first.response, bytes_max)).await {
            // The present is never compacted: that was the revision of the first page.
            Err(KvError::Compacted { .. }) if request.revision == Revision::ZERO => {}
            answer => return answer,
        }
    }
    let reason = "compactions have overtaken the pages of a large range".to_owned();
    Err(KvError::Unavailable { reason })
}

async fn page(kv: &impl Carrier, request: RangeRequest) -> Result<RangePage, KvError> {
    kv.scan::<Range>(request.serializable, &kv.at(request)).await
}

/// Gives the first page all its records. Its other fields are those of the whole answer.
async fn complete(
    kv: &impl Carrier,
    request: &RangeRequest,
    mut response: RangeResponse,
    bytes_max: usize,
) -> Result<RangeResponse, KvError> {
    // Another replica may answer the next page: it must have the revision.
    let mut rest = RangeRequest { serializable: false, ..request.clone() };
    if request.revision == Revision::ZERO {
        rest.revision = response.header.revision;
    }
    let is_sorted =
        request.sort_target != SortTarget::Key || request.sort_order == SortOrder::Descend;
    if is_sorted {
        response.kvs.clear();
        rest = candidates(kv, rest).await?;
    }
    let mut has_more = skip(&mut rest, &response.kvs);
    let mut bytes = size(&response.kvs);
    while has_more {
        let next = page(kv, rest.clone()).await?;
        has_more = next.cut && skip(&mut rest, &next.response.kvs);
        bytes += size(&next.response.kvs);
        response.kvs.extend(next.response.kvs);
        if request.limit > 0 && response.kvs.len() as u64 > request.limit {
            sort(request, &mut response.kvs);
            bytes -= size(&response.kvs.split_off(request.limit as usize));
        }
        if bytes > bytes_max {
            return Err(KvError::AnswerTooLarge);
        }
    }
    sort(request, &mut response.kvs);
    if request.keys_only {
        for record in &mut response.kvs {
            record.value = Bytes::new();
        }
    }
    Ok(response)
}

/// A range in the order of keys that has all records of a sorted one.
async fn candidates(kv: &impl Carrier, sorted: RangeRequest) -> Result<RangeRequest, KvError> {
    let is_by_value = sorted.sort_target == SortTarget::Value;
    let mut all = RangeRequest {
        sort_order: SortOrder::None,
        sort_target: SortTarget::Key,
        limit: 0,
        keys_only: sorted.keys_only && !is_by_value,
        ..sorted.clone()
    };
    if sorted.limit == 0 {
        return Ok(all);
    }
    let filters = [
        sorted.min_mod_revision,
        sorted.max_mod_revision,
        sorted.min_create_revision,
        sorted.max_create_revision,
    ];
    if sorted.sort_order == SortOrder::None && filters == [None; 4] {
        // Without an order, etcd sorts only one record more than the limit.
        all.limit = sorted.limit.saturating_add(1);
    } else if !is_by_value {
        // The keys alone may fit into a page, and then no value outside of their span is read.
        let outline = page(kv, RangeRequest { keys_only: true, ..sorted }).await?;
        let keys = outline.response.kvs.iter().map(|record| &record.key);
        if !outline.cut
            && let Some(first) = keys.clone().min()
            && let Some(last) = keys.max()
        {
            all.key = first.clone();
            all.range_end = after(last);
        }
    }
    Ok(all)
}

/// Lets a range begin after these of its records. Says whether its limit leaves any.
fn skip(range: &mut RangeRequest, records: &[KeyValue]) -> bool {
    if let Some(last) = records.last() {
        range.key = after(&last.key);
    }
    if range.limit == 0 {
        return true;
    }
    range.limit = range.limit.saturating_sub(records.len() as u64);
    range.limit > 0
}

/// Equal records stay in the order of their keys, as in the store.
fn sort(request: &RangeRequest, records: &mut [KeyValue]) {
    records.sort_by(|one, other| {
        let ascending = match request.sort_target {
            SortTarget::Key => one.key.cmp(&other.key),
            SortTarget::Version => one.version.cmp(&other.version),
            SortTarget::Create => one.create_revision.cmp(&other.create_revision),
            SortTarget::Mod => one.mod_revision.cmp(&other.mod_revision),
            SortTarget::Value => one.value.cmp(&other.value),
        };
        if request.sort_order == SortOrder::Descend { ascending.reverse() } else { ascending }
    });
}

fn size(records: &[KeyValue]) -> usize {
    records.iter().map(|record| record.key.len() + record.value.len()).sum()
}

/// The smallest key after this one.
fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
