//! The root's table of a cluster with 10 PB. Its rows are computed when they are read; only changes take memory.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use bytes::Bytes;
use onefold_files_api::Totals;
use onefold_files_api::storage::{Code, Storage};
use onefold_files_erasure::{CELL_BYTES, FragmentId, chunk_of};
use onefold_files_layout::testing::sealed;
use onefold_files_layout::{ChunkRecord, Coding, Digest, FileRange, RangeLevel, Wanted};
use onefold_files_namespace::Counters;
use onefold_table_core::{Batch, KeyRange, Operation, Order, Scan, TableError, View};
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkId, NodeId, serialize_after};
use parking_lot::Mutex;
use serde::Serialize;

pub(crate) const NODES: u64 = 128;

/// 149 million chunks of 64 MiB, which fill 570 branches.
pub(crate) const CHUNKS: Range<u64> = 1 << 18..571 << 18;
const CHUNK_COUNT: u64 = CHUNKS.end - CHUNKS.start;
const _: () = assert!(CHUNK_COUNT * CHUNK_BYTES_MAX >= 10_u64.pow(16));

/// All are coded as 8+3.
pub(crate) const WIDTH: u64 = 11;
pub(crate) const FRAGMENT_BYTES: u64 = CHUNK_BYTES_MAX / 8;

fn code() -> Code {
    Code::new(8, 3).expect("it is a code")
}

/// Fragment `i` of chunk `c` began on node `(c + i) % NODES + 1`. These are a node's, from a chunk on.
pub(crate) fn first_files(node: NodeId, from: u64) -> impl Iterator<Item = ChunkId> {
    let code = code();
    let mut next = from.max(CHUNKS.start);
    std::iter::from_fn(move || {
        let distance = (node.0 - 1 + NODES - next % NODES) % NODES;
        let index = distance.min(WIDTH - 1);
        let chunk = ChunkId(next + distance - index);
        next = chunk.0 + 1;
        CHUNKS.contains(&chunk.0).then(|| FragmentId { chunk, code, index: index as usize }.file())
    })
}

/// The number of the chunk in an id that need not be a fragment's; zero below all fragments.
pub(crate) fn chunk_at(id: ChunkId) -> u64 {
    id.0.saturating_sub(FragmentId::BEFORE_ALL.0) >> 16
}

/// The ranges of a level in which every node began with files, from an id on.
pub(crate) fn ranges(level: RangeLevel, from: ChunkId) -> impl Iterator<Item = FileRange> {
    let range_at = move |chunk| Some(FileRange::of(level, first_files(NodeId(1), chunk).next()?));
    std::iter::successors(range_at(chunk_at(from)), move |range| {
        range_at(chunk_at(range.last()) + 1)
    })
}

/// The digest with which each node and the root began. Digests are sums that are only compared, so both sides leave
/// out the same 1.6 billion hashes.
pub(crate) fn first_digest(range: FileRange) -> Digest {
    let start = chunk_at(range.first()).max(CHUNKS.start);
    let end = (chunk_at(range.last()) + 1).min(CHUNKS.end);
    let files = end.saturating_sub(start) / NODES * WIDTH;
    Digest { files, hash: 0, bytes: files * FRAGMENT_BYTES }
}

fn row(value: &impl Serialize) -> Bytes {
    const RECORD_FORMAT: u8 = 3;
    serialize_after(vec![RECORD_FORMAT], value).expect("it is plain").into()
}

fn number_at(key: &[u8], at: usize) -> u64 {
    key.get(at..).and_then(<[u8]>::first_chunk).copied().map_or(0, u64::from_be_bytes)
}

/// It has no snapshots: every view shows the present.
pub(crate) struct Table {
    /// The record and the layout of chunk `c`, at `c % NODES`.
    chunks: Vec<(Bytes, Bytes)>,
    changes: Mutex<BTreeMap<Bytes, Option<Bytes>>>,
}

impl Table {
    pub(crate) fn new() -> Self {
        let wanted = Wanted::from(Storage::Code(code()));
        let none = BTreeMap::<u64, u64>::new();
        let rows_of = |chunk: u64| {
            let mut holders =
                Vec::from_iter((0..WIDTH).map(|index| NodeId((chunk + index) % NODES + 1)));
            let coding = Coding::new(code(), CELL_BYTES, &holders);
            holders.sort_unstable();
            let record = ChunkRecord { referenced_bytes: CHUNK_BYTES_MAX, ..sealed(&holders) };
            (row(&record), row(&(wanted, &none, Some(coding))))
        };
        let class = (wanted, Some(code()));
        let totals = Totals { files: CHUNK_COUNT, bytes: CHUNK_COUNT * CHUNK_BYTES_MAX };
        let counters =
            Counters { chunks: totals.files, live_bytes: totals.bytes, ..Counters::default() };
        let mut batch = Batch::new();
        batch.put("N", row(&counters));
        batch.put([b"n", &row(&class)[..]].concat(), row(&(class, totals)));
        batch.put("x", row(&(u64::MAX, &none)));
        let table = Self { chunks: (0..NODES).map(rows_of).collect(), changes: Mutex::default() };
        table.write(batch);
        table
    }

    pub(crate) fn write(&self, batch: Batch) {
        for operation in batch.into_operations() {
            match operation {
                Operation::Put { key, value } => self.changes.lock().insert(key, Some(value)),
                Operation::Delete { key } => self.changes.lock().insert(key, None),
            };
        }
    }

    fn first_value(&self, key: &[u8]) -> Option<Bytes> {
        let rows_of =
            |chunk| CHUNKS.contains(&chunk).then(|| &self.chunks[(chunk % NODES) as usize]);
        match key {
            [b'C', ..] => Some(rows_of(number_at(key, 1))?.0.clone()),
            [b'c', ..] => Some(rows_of(number_at(key, 1))?.1.clone()),
            [b'R', ..] => {
                let file = ChunkId(number_at(key, 9));
                let next = first_files(NodeId(number_at(key, 1)), chunk_of(file).0).next();
                (next == Some(file)).then(Bytes::new)
            }
            [b'x', b'd', ..] => {
                let range = FileRange::of(level_in(key), ChunkId(number_at(key, 18)));
                Some(row(&first_digest(range)))
            }
            _ => None,
        }
    }
}

fn level_in(digest_key: &[u8]) -> RangeLevel {
    RangeLevel::EACH[number_at(digest_key, 10) as usize]
}

/// The computed keys that differ from `start` only in their last number, from about there on.
fn first_keys(start: &Bytes) -> impl Iterator<Item = Bytes> + Send + use<> {
    let (prefix_bytes, numbers): (usize, Box<dyn Iterator<Item = u64> + Send>) = match &start[..] {
        [b'C', ..] => (1, Box::new(number_at(start, 1).max(CHUNKS.start)..CHUNKS.end)),
        [b'R', ..] => {
            let from = chunk_at(ChunkId(number_at(start, 9)));
            (9, Box::new(first_files(NodeId(number_at(start, 1)), from).map(|file| file.0)))
        }
        [b'x', b'd', ..] => {
            let ranges = ranges(level_in(start), ChunkId(number_at(start, 18)));
            (18, Box::new(ranges.map(|range| range.first().0)))
        }
        _ => (0, Box::new(0..0)),
    };
    let prefix = start.slice(..prefix_bytes);
    numbers.map(move |number| [&prefix[..], &number.to_be_bytes()].concat().into())
}

impl View for Table {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        Ok(self.changes.lock().get(key).cloned().unwrap_or_else(|| self.first_value(key)))
    }

    fn scan(&self, range: KeyRange, order: Order) -> Scan<'_> {
        assert_eq!(order, Order::Ascending);
        let (Bound::Included(start) | Bound::Excluded(start)) = &range.start else {
            unreachable!("the master never reads the whole table")
        };
        let open_ended = KeyRange { end: Bound::Unbounded, ..range.clone() };
        let mut computed =
            first_keys(start).skip_while(move |key| !open_ended.contains(key)).peekable();
        let next_change = |from: Bound<Bytes>| {
            let changes = self.changes.lock();
            changes
                .range((from, Bound::Unbounded))
                .next()
                .map(|(key, value)| (key.clone(), value.clone()))
        };
        let mut change = next_change(range.start.clone());
        let merged = std::iter::from_fn(move || {
            if let Some(key) =
                computed.next_if(|key| change.as_ref().is_none_or(|change| *key < change.0))
            {
                let value = self.first_value(&key);
                return Some((key, value));
            }
            let (key, value) = change.take()?;
            computed.next_if_eq(&key);
            change = next_change(Bound::Excluded(key.clone()));
            Some((key, value))
        });
        let within = merged.take_while(move |(key, _)| range.contains(key));
        Box::new(within.filter_map(|(key, value)| Some(Ok((key, value?)))))
    }
}
