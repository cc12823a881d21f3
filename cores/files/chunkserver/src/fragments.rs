//! Reading a coded chunk, whoever fetches the bytes of its fragments.

use alloc::format;
use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::{BoxFuture, try_join_all};
use futures_util::stream::FuturesUnordered;
use onefold_files_erasure::{FragmentId, interpolate};
use onefold_files_layout::Coded;
use onefold_types::{ChunkVersion, NodeId};

use crate::{At, ChunkError, ReadRequest, around_damage};

/// Fetches verified bytes of a file from a node.
pub(super) type Read<'a> =
    &'a (dyn Fn(NodeId, ReadRequest) -> BoxFuture<'a, Result<Bytes, ChunkError>> + Sync);

/// The fragments of a chunk, as one reader reaches them.
pub struct Fragments<'a> {
    /// The chunk.
    pub coded: Coded<'a>,
    /// Those that may be asked, the best first.
    pub order: Vec<usize>,
    /// How they are asked.
    pub read: Read<'a>,
}

impl Fragments<'_> {
    /// A range of the chunk. What a fragment does not give is decoded, and the decoding checked.
    ///
    /// # Errors
    /// When fewer than K fragments give one of its blocks.
    pub async fn read(&self, range: Range<u64>) -> Result<Bytes, ChunkError> {
        self.assemble(range, |index, part| self.fetch(index, part)).await
    }

    /// Joins what `fetch` gives of each data fragment that a range of the chunk lies in.
    ///
    /// # Errors
    /// `OutOfRange` beyond the end of the chunk, or the first error of `fetch`.
    pub async fn assemble<F: Future<Output = Result<Bytes, ChunkError>>>(
        &self,
        range: Range<u64>,
        fetch: impl Fn(usize, ReadRequest) -> F,
    ) -> Result<Bytes, ChunkError> {
        let geometry = self.coded.geometry();
        if range.end > geometry.length {
            let (chunk, node) = (self.coded.chunk, self.coded.holder(0));
            let (length, asked) = (geometry.length, range.end);
            return Err(ChunkError::OutOfRange { chunk, node, length, asked });
        }
        let parts = geometry.locate(range).map(|(index, part)| {
            let (offset, length) = (part.start, (part.end - part.start) as u32);
            fetch(index, ReadRequest { at: self.at(index), offset, length })
        });
        let mut parts = try_join_all(Vec::from_iter(parts)).await?;
        Ok(if parts.len() == 1 { parts.remove(0) } else { parts.concat().into() })
    }

    /// A fragment that has the bytes has the right ones, whether it has heard of the seal or not.
    fn at(&self, index: usize) -> At {
        At { chunk: self.coded.file(index), version: ChunkVersion::ZERO }
    }

    /// A part of one fragment: from its holder, or else decoded; block by block if it must be.
    ///
    /// # Errors
    /// When neither its holder nor K other fragments give one of its blocks.
    pub async fn fetch(&self, index: usize, part: ReadRequest) -> Result<Bytes, ChunkError> {
        let from_any = |part| async move {
            let mut problem = None;
            if self.order.contains(&index) {
                match self.ask(index, part).await {
                    Ok(bytes) => return Ok(bytes),
                    Err(error) => problem = Some(error),
                }
            }
            let known = self.others(index, part, problem).await?;
            interpolate_checked(known, self.coded.id(index), self.coded.holder(index))
        };
        around_damage(part, from_any).await
    }

    /// A part of one fragment, from its holder.
    ///
    /// # Errors
    /// Whatever the holder answers; nothing is decoded.
    pub async fn ask(&self, index: usize, part: ReadRequest) -> Result<Bytes, ChunkError> {
        (self.read)(self.coded.holder(index), ReadRequest { at: self.at(index), ..part }).await
    }

    /// The same part of K other fragments, each with its index. No more are asked than are needed.
    ///
    /// # Errors
    /// When fewer give it: the [one to act on](ChunkError::or) of their errors and `problem`, an earlier one.
    pub async fn others(
        &self,
        index: usize,
        part: ReadRequest,
        mut problem: Option<ChunkError>,
    ) -> Result<Vec<(usize, Bytes)>, ChunkError> {
        let needed = self.coded.coding.code.data();
        let mut spare = self.order.clone();
        spare.retain(|other| *other != index);
        let ask = |other| async move { (other, self.ask(other, part).await) };
        let mut spare = spare.into_iter().map(ask);
        let mut asked: FuturesUnordered<_> = spare.by_ref().take(needed).collect();
        let mut known = Vec::with_capacity(needed);
        while let Some((other, answer)) = asked.next().await {
            match answer {
                Ok(bytes) => known.push((other, bytes)),
                Err(error) => {
                    problem = problem.into_iter().chain([error]).reduce(ChunkError::or);
                    asked.extend(spare.next());
                }
            }
        }
        let (chunk, node) = (self.coded.file(index), self.coded.holder(index));
        let is_enough = known.len() == needed;
        is_enough.then_some(known).ok_or(problem.unwrap_or(ChunkError::NotFound { chunk, node }))
    }
}

/// Interpolates bytes that are to be stored, and then one of their sources from them: a wrong result would get
/// valid checksums.
pub(super) fn interpolate_checked(
    mut known: Vec<(usize, Bytes)>,
    wanted: FragmentId,
    node: NodeId,
) -> Result<Bytes, ChunkError> {
    let bytes = interpolate(&known, wanted.index);
    let (source, expected) = core::mem::replace(&mut known[0], (wanted.index, bytes.clone()));
    if interpolate(&known, source) == expected {
        return Ok(bytes);
    }
    let reason = format!("fragment {} was computed wrongly; check the memory", wanted.index);
    Err(ChunkError::Io { chunk: wanted.chunk, node, reason })
}
