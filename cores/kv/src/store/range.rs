//! Reading a span: filters, sorting, limit, counting.
//!
//! Etcd answers how many keys a span has with every range, and with a limit of ten, too.

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt::Debug;

use bytes::Bytes;
use onefold_table_core::{Order, TableError, View};
use onefold_types::Revision;

use super::error::StoreError;
use super::state::State;
use super::stored::{Version, damaged};
use super::versions::{self, Versions};
use super::{counts, history};
use crate::{
    Header, KeySpan, KeyValue, RangePage, RangePart, RangePartRequest, RangeRequest, RangeResponse,
    SortOrder, SortTarget,
};

/// Records beyond the limit that a sorted range holds before it sorts and cuts.
const SORT_SLACK: usize = 1024;

/// Most bytes of the two keys of a [`RemainingKeys`].
const REST_BYTES_MAX: usize = 4 << 10;

/// What a list has left: the keys of a revision from one that exists up to the end of a span.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemainingKeys {
    revision: Revision,
    first: Bytes,
    range_end: Bytes,
}

/// Where a page leaves the count for the next page, which would have to read a few thousand keys and all
/// events since the list began. A count is true for as long as the store has the same history.
pub trait RemainingKeysCache: Debug + Send + Sync {
    /// The keys of a rest, if they are still known.
    fn count(&self, rest: &RemainingKeys) -> Option<u64>;

    /// A rest has so many keys.
    fn note(&self, rest: RemainingKeys, count: u64);
}

/// Reads a range from a view of the whole store, in which nothing waits for its commit.
///
/// It reads no more records than it answers, but to sort them, or for a filter to find them.
pub(crate) fn range(
    view: &dyn View,
    state: &State,
    request: &RangeRequest,
    bytes_max: usize,
    rests: Option<&dyn RemainingKeysCache>,
) -> Result<RangePage, StoreError> {
    let at = state.readable(request.revision)?;
    let span = request.span();
    let header = Header { revision: state.revision, ..Header::default() };
    let mut collector = Collector::new(request, bytes_max);
    let is_present = at == state.revision;
    let versions = if request.count_only {
        versions::none()
    } else if is_present && is_by_key_descending(request) {
        collector.sorted = false;
        versions::currents(view, &span, Order::Descending)
    } else if is_present {
        versions::currents(view, &span, Order::Ascending)
    } else {
        versions::at(view, &span, at)
    };
    let rests = rests.filter(|_| !is_by_key_descending(request));
    // Copies, since a key may be a slice of a block of the table.
    let rest_from = |first: &[u8]| {
        (first.len() + request.range_end.len() <= REST_BYTES_MAX).then(|| RemainingKeys {
            revision: at,
            first: Bytes::copy_from_slice(first),
            range_end: Bytes::copy_from_slice(&request.range_end),
        })
    };
    let mut known = None;
    for version in versions {
        let version = version?;
        let rest = || rests.and_then(|rests| Some((rests, rest_from(&version.head().key)?)));
        if collector.count == 0 {
            known = rest().and_then(|(rests, rest)| rests.count(&rest));
        }
        collector.add(view, &version)?;
        if collector.is_satisfied() {
            let count = known.map_or_else(|| count_at(view, state, &span, at), Ok)?;
            // This key is the first that is not answered.
            if let Some(((rests, rest), left)) = rest().zip(count.checked_sub(collector.count - 1))
            {
                rests.note(rest, left);
            }
            return Ok(collector.finish(header, count));
        }
    }
    // A range that read everything has counted on the way.
    let count =
        if request.count_only { count_at(view, state, &span, at)? } else { collector.count };
    Ok(collector.finish(header, count))
}

/// Reads a part of a range from a view of the whole store. Nothing behind the part is looked at.
pub(crate) fn part(
    view: &dyn View,
    state: &State,
    request: &RangePartRequest,
) -> Result<RangePart, StoreError> {
    let at = state.readable(request.revision)?;
    let span = request.span();
    let versions = if at == state.revision {
        versions::currents(view, &span, Order::Ascending)
    } else {
        versions::at(view, &span, at)
    };
    let limit = match request.limit {
        0 => usize::MAX,
        limit => usize::try_from(limit).unwrap_or(usize::MAX),
    };
    let header = Header { revision: state.revision, ..Header::default() };
    let mut part = RangePart { header, ..RangePart::default() };
    let mut bytes = 0;
    for version in versions {
        let version = version?;
        let kv = if request.keys_only { version.without_value() } else { version.whole(view)? };
        bytes += size(&kv) as u64;
        let is_full = part.kvs.len() >= limit || bytes > request.bytes_max;
        if is_full && !part.kvs.is_empty() {
            part.next = Some(kv.key);
            break;
        }
        part.kvs.push(kv);
    }
    Ok(part)
}

/// Makes the answer out of all of the span's records in key order.
pub(crate) fn collect(
    view: &dyn View,
    versions: Versions<'_>,
    request: &RangeRequest,
    header: Header,
    bytes_max: usize,
) -> Result<RangePage, StoreError> {
    let mut collector = Collector::new(request, bytes_max);
    for version in versions {
        collector.add(view, &version?)?;
    }
    let count = collector.count;
    Ok(collector.finish(header, count))
}

/// How many keys a span had at a readable revision: from how many it has, and what was created and
/// deleted since; or by reading it where that is less.
fn count_at(
    view: &dyn View,
    state: &State,
    span: &KeySpan,
    at: Revision,
) -> Result<u64, StoreError> {
    if matches!(span, KeySpan::One(_)) && at < state.revision {
        return read_count(view, span, at);
    }
    let now = counts::count(view, span)?;
    let since = state.revision.get() - at.get();
    if since > now {
        return read_count(view, span, at);
    }
    let (created, deleted) = history::changes(view, span, at.next(), state.revision)?;
    let count = (now + deleted).checked_sub(created);
    Ok(count.ok_or_else(|| damaged("a count of keys"))?)
}

fn read_count(view: &dyn View, span: &KeySpan, at: Revision) -> Result<u64, StoreError> {
    let mut count = 0;
    for version in versions::at(view, span, at) {
        version?;
        count += 1;
    }
    Ok(count)
}

struct Collector<'a> {
    request: &'a RangeRequest,
    /// Most records to answer.
    limit: usize,
    /// Records to hold: first ones in key order, or (when sorting) the best ones so far.
    keep: usize,
    sorted: bool,
    bytes_max: usize,
    kvs: Vec<KeyValue>,
    bytes: usize,
    count: u64,
    matched: u64,
    cut: bool,
}

impl<'a> Collector<'a> {
    fn new(request: &'a RangeRequest, bytes_max: usize) -> Self {
        let limit = match request.limit {
            0 => usize::MAX,
            limit => usize::try_from(limit).unwrap_or(usize::MAX),
        };
        let by_key = request.sort_target == SortTarget::Key;
        let sorted = match request.sort_order {
            SortOrder::None => !by_key,
            SortOrder::Ascend => !by_key,
            SortOrder::Descend => true,
        };
        // Etcd sorts what it fetched; without an order it has fetched one record more than the
        // limit, unless a filter made it fetch all.
        let keep = if sorted && request.sort_order == SortOrder::None && !has_filter(request) {
            limit.saturating_add(1)
        } else {
            limit
        };
        Self {
            request,
            limit,
            keep,
            sorted,
            bytes_max,
            kvs: Vec::new(),
            bytes: 0,
            count: 0,
            matched: 0,
            cut: false,
        }
    }

    fn add(&mut self, view: &dyn View, version: &Version) -> Result<(), TableError> {
        self.count += 1;
        if self.request.count_only || !passes(self.request, version.head()) {
            return Ok(());
        }
        self.matched += 1;
        let takes_first = !self.sorted || self.keep > self.limit;
        if self.cut || (takes_first && self.kvs.len() >= self.keep) {
            return Ok(());
        }
        let needs_value = !self.request.keys_only || self.request.sort_target == SortTarget::Value;
        let kv = if needs_value { version.whole(view)? } else { version.clone().without_value() };
        self.bytes += size(&kv);
        self.kvs.push(kv);
        let slack = SORT_SLACK.max(self.keep);
        if !takes_first && self.kvs.len() >= self.keep.saturating_add(slack) {
            self.keep_best();
        }
        if self.bytes > self.bytes_max && !takes_first && self.kvs.len() > self.keep {
            self.keep_best();
        }
        // One record is always answered, so that the next page can go on after it.
        if self.bytes > self.bytes_max && self.kvs.len() > 1 {
            self.kvs.pop();
            self.cut = true;
        }
        Ok(())
    }

    /// Whether no further record can change the answer but for its count.
    fn is_satisfied(&self) -> bool {
        // Without a filter the count says whether there are more.
        let is_cut = self.cut && (self.limit == usize::MAX || !has_filter(self.request));
        !self.sorted && (is_cut || self.matched > self.limit as u64)
    }

    fn keep_best(&mut self) {
        self.sort();
        self.kvs.truncate(self.keep);
        self.bytes = self.kvs.iter().map(size).sum();
    }

    fn sort(&mut self) {
        let target = self.request.sort_target;
        match self.request.sort_order {
            SortOrder::Descend => self.kvs.sort_by(|a, b| compare(target, b, a)),
            SortOrder::None | SortOrder::Ascend => self.kvs.sort_by(|a, b| compare(target, a, b)),
        }
    }

    fn finish(mut self, header: Header, count: u64) -> RangePage {
        if self.sorted {
            self.sort();
        }
        self.kvs.truncate(self.limit);
        if self.request.keys_only {
            // An emptied value would still keep its memory.
            self.kvs.iter_mut().for_each(|kv| kv.value = Bytes::new());
        }
        let matched = if has_filter(self.request) { self.matched } else { count };
        let more = !self.request.count_only && matched > self.limit as u64;
        let response = RangeResponse { header, kvs: self.kvs, more, count };
        RangePage { response, cut: self.cut }
    }
}

/// Whether the table's own order, backwards, is the one that is asked for.
fn is_by_key_descending(request: &RangeRequest) -> bool {
    request.sort_target == SortTarget::Key && request.sort_order == SortOrder::Descend
}

fn size(kv: &KeyValue) -> usize {
    kv.key.len() + kv.value.len()
}

fn has_filter(request: &RangeRequest) -> bool {
    request.min_mod_revision.is_some()
        || request.max_mod_revision.is_some()
        || request.min_create_revision.is_some()
        || request.max_create_revision.is_some()
}

fn passes(request: &RangeRequest, kv: &KeyValue) -> bool {
    let within = |min: Option<Revision>, value: Revision, max: Option<Revision>| {
        min.is_none_or(|min| min <= value) && max.is_none_or(|max| value <= max)
    };
    within(request.min_mod_revision, kv.mod_revision, request.max_mod_revision)
        && within(request.min_create_revision, kv.create_revision, request.max_create_revision)
}

fn compare(target: SortTarget, a: &KeyValue, b: &KeyValue) -> Ordering {
    match target {
        SortTarget::Key => a.key.cmp(&b.key),
        SortTarget::Version => a.version.cmp(&b.version),
        SortTarget::Create => a.create_revision.cmp(&b.create_revision),
        SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
        SortTarget::Value => a.value.cmp(&b.value),
    }
}
