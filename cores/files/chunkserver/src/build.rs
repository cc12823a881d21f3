//! Making one file of a chunk from the chunk as it is stored now: the one step of coding, recoding, going back to
//! copies, and of moving or rebuilding a fragment.

use alloc::format;
use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;
use futures_util::future::try_join_all;
use onefold_files_erasure::{FragmentId, Geometry};
use onefold_files_layout::{Coded, Layout};
use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::fragments::{Read, interpolate_checked};
use crate::{At, ChunkError, CopyRequest, Fragments, ReadRequest, fetch};

/// The leader wants a fragment made, or a replica of a coded chunk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BuildRequest {
    /// The file to be made, and the nodes that may be read for it.
    pub copy: CopyRequest,
    /// Bytes of its cells; it is made in pieces of this size.
    pub cell_bytes: u32,
    /// The chunk.
    pub source: Layout,
}

impl BuildRequest {
    /// One piece of the file that `node` makes.
    ///
    /// # Errors
    /// When the sources do not give it.
    pub async fn piece<'a>(
        &'a self,
        node: NodeId,
        piece: ReadRequest,
        read: Read<'a>,
    ) -> Result<Bytes, ChunkError> {
        let Some(wanted) = FragmentId::of_file(self.copy.at.chunk) else {
            let range = piece.offset..piece.offset + u64::from(piece.length);
            return self.data(node, range, read).await;
        };
        if let Some((coded, index)) = self.source.fragment(self.copy.at.chunk) {
            return self.fragments(coded, read).fetch(index, piece).await;
        }
        let (code, cell_bytes) = (wanted.code, self.cell_bytes);
        let geometry = Geometry { code, cell_bytes, length: self.source.record.length };
        let cell = |index| async move {
            let range = geometry.cell(piece.offset / u64::from(cell_bytes), index);
            let bytes = self.data(node, range, read).await?;
            Ok::<_, ChunkError>((index, padded(bytes, piece.length as usize)))
        };
        if wanted.index < code.data() {
            return Ok(cell(wanted.index).await?.1);
        }
        interpolate_checked(try_join_all((0..code.data()).map(cell)).await?, wanted, node)
    }

    /// Compares the checksum of the finished file with the one on record, before the file is installed.
    ///
    /// # Errors
    /// When they differ.
    pub fn verify(&self, node: NodeId, checksum: u32) -> Result<(), ChunkError> {
        let Some((coded, index)) = self.source.fragment(self.copy.at.chunk) else { return Ok(()) };
        match coded.coding.fragments[index].checksum {
            Some(expected) if expected != checksum => {
                let reason = format!(
                    "fragment {index} was rebuilt with the checksum {checksum:08x} instead of \
                     {expected:08x}"
                );
                Err(ChunkError::Corrupt { chunk: coded.chunk, node, reason })
            }
            _ => Ok(()),
        }
    }

    fn fragments<'a>(&self, coded: Coded<'a>, read: Read<'a>) -> Fragments<'a> {
        let held_by = |node| coded.indexes().filter(move |index| coded.holder(*index) == node);
        let order = self.copy.sources.iter().copied().flat_map(held_by).collect();
        Fragments { coded, order, read }
    }

    async fn data<'a>(
        &'a self,
        node: NodeId,
        range: Range<u64>,
        read: Read<'a>,
    ) -> Result<Bytes, ChunkError> {
        if let Some(coded) = self.source.coded() {
            return self.fragments(coded, read).read(range).await;
        }
        let at = At { chunk: self.source.chunk, version: self.source.record.version };
        let (offset, length) = (range.start, (range.end - range.start) as u32);
        fetch(node, &self.copy.sources, ReadRequest { at, offset, length }, read).await
    }
}

fn padded(bytes: Bytes, length: usize) -> Bytes {
    if bytes.len() == length {
        return bytes;
    }
    let mut bytes = Vec::from(bytes);
    bytes.resize(length, 0);
    bytes.into()
}

#[cfg(test)]
mod tests;
