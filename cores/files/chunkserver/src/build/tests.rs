use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::ready;
use onefold_files_api::storage::Code;
use onefold_files_erasure::CELL_BYTES;
use onefold_files_layout::testing::sealed;
use onefold_files_layout::{ChunkRecord, Coding, Layout};
use onefold_types::limits::CHUNK_BLOCK_BYTES;
use onefold_types::{ChunkId, NodeId};
use rustfs_erasure_codec::galois_8::ReedSolomon;

use super::*;
use crate::{At, ChunkError, CopyRequest, Order, ReadRequest};

const CHUNK: ChunkId = ChunkId(0x2a);

fn code(data: u8, parity: u8) -> Code {
    Code::new(data, parity).unwrap()
}

fn noise(length: usize) -> Bytes {
    (0..length as u64)
        .map(|at| ((at * at).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8)
        .collect()
}

/// A chunk and its files; `damaged` has files with an offset that cannot be read.
#[derive(Clone)]
struct Stored {
    layout: Layout,
    files: BTreeMap<ChunkId, Bytes>,
    damaged: BTreeMap<ChunkId, u64>,
}

impl Stored {
    fn new(data: Bytes) -> Self {
        let record = ChunkRecord { length: data.len() as u64, ..sealed(&[NodeId(1)]) };
        let layout = Layout::of_copies(CHUNK, record);
        Self { layout, files: [(CHUNK, data)].into(), damaged: BTreeMap::new() }
    }

    fn read(&self, node: NodeId, request: ReadRequest) -> Result<Bytes, ChunkError> {
        let ReadRequest { at: At { chunk, .. }, offset, length } = request;
        if self
            .damaged
            .get(&chunk)
            .is_some_and(|at| (offset..offset + u64::from(length)).contains(at))
        {
            return Err(ChunkError::Corrupt { chunk, node, reason: String::new() });
        }
        let file = self.files.get(&chunk).ok_or(ChunkError::NotFound { chunk, node })?;
        Ok(file.slice(offset as usize..offset as usize + length as usize))
    }

    fn build(&self, file: ChunkId, length: u64, cell_bytes: u32) -> Result<Bytes, ChunkError> {
        let at = At { chunk: file, version: self.layout.record.version };
        let sources = vec![NodeId(1)];
        let copy = CopyRequest { order: Order::default(), at, length, sources, is_urgent: false };
        let request = BuildRequest { copy, cell_bytes, source: self.layout.clone() };
        let read = |node, request| ready(self.read(node, request)).boxed();
        let pieces = request.copy.pieces(cell_bytes as usize);
        let pieces = pieces.map(|it| {
            let mut piece = Box::pin(request.piece(NodeId(1), it, &read));
            std::iter::repeat_with(|| piece.as_mut().now_or_never()).flatten().next().unwrap()
        });
        Ok(pieces.collect::<Result<Vec<_>, _>>()?.concat().into())
    }

    fn coded(&self, code: Code, cell_bytes: u32) -> Self {
        let coding = Some(Coding::new(code, cell_bytes, &vec![NodeId(1); code.width()]));
        let layout = Layout { coding, ..self.layout.clone() };
        let build = |(file, _)| (file, self.build(file, layout.file_bytes(), cell_bytes).unwrap());
        let files = layout.files().into_iter().map(build).collect();
        Self { layout, files, damaged: BTreeMap::new() }
    }
}

#[test]
fn fragments_are_the_vectors_of_the_format() {
    let page = include_str!("../../../../../docs/formats/fragment.md");
    for code in [code(2, 1), code(4, 2), code(8, 3)] {
        let stored = Stored::new(Bytes::from_static(b"one fold, many")).coded(code, CELL_BYTES);
        let hex = |bytes: &Bytes| String::from_iter(bytes.iter().map(|it| format!("{it:02x}")));
        let fragments = Vec::from_iter(stored.files.values().map(hex)).join(" ");
        let last = stored.files.keys().last().unwrap().0;
        let row = format!("| {code} | `{fragments}` | `{last:016x}` |");
        assert!(page.contains(&row), "{row}");
    }
}

#[test]
fn parity_is_that_of_the_inverted_vandermonde_matrix() {
    for code in [code(2, 1), code(3, 2), code(6, 3), code(16, 8)] {
        let stored = Stored::new(noise(300_001)).coded(code, 20_000);
        let shards = Vec::from_iter(stored.files.into_values());
        assert!(ReedSolomon::new(code.data(), code.parity()).unwrap().verify(&shards).unwrap());
    }
}

#[test]
fn every_loss_of_m_fragments_is_survived_and_none_of_more() {
    for (code, length) in [(code(2, 1), 1), (code(3, 2), 96), (code(4, 2), 131), (code(8, 3), 137)]
    {
        let whole = Stored::new(noise(length)).coded(code, 16);
        for lost in
            (0..1u32 << code.width()).filter(|it| it.count_ones() as usize <= code.parity() + 1)
        {
            let mut rest = whole.clone();
            rest.files.retain(|file, _| lost >> (file.0 & 0xff) & 1 == 0);
            let may = lost.count_ones() as usize <= code.parity();
            for (file, bytes) in whole.files.iter().filter(|(it, _)| !rest.files.contains_key(it)) {
                let rebuilt = rest.build(*file, bytes.len() as u64, 16).ok();
                assert_eq!(rebuilt.as_ref(), may.then_some(bytes));
            }
            assert!(!may || rest.build(CHUNK, length as u64, 23) == Ok(noise(length)));
        }
    }
}

#[test]
fn recoding_gives_what_coding_does() {
    for length in 0..200 {
        let copies = Stored::new(noise(length));
        let recoded = copies.coded(code(3, 2), 8).coded(code(8, 3), 8);
        assert_eq!(recoded.files, copies.coded(code(8, 3), 8).files);
        assert!(recoded.files.values().all(|it| it.len() == length.div_ceil(8)));
    }
}

#[test]
fn all_fragments_may_be_damaged_in_different_blocks() {
    let length = 6 * CHUNK_BLOCK_BYTES;
    let mut stored = Stored::new(noise(length as usize)).coded(code(2, 1), CELL_BYTES);
    stored.damaged =
        stored.files.keys().map(|it| (*it, (it.0 & 0xff) * CHUNK_BLOCK_BYTES)).collect();
    assert_eq!(stored.build(CHUNK, length, CELL_BYTES), Ok(noise(length as usize)));
}
