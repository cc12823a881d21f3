//! Orders about single fragments, and the commands that record their outcome.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

use futures_util::future::join_all;
use onefold_files_api::FilesError;
use onefold_files_chunkserver::{At, BuildRequest, CopyRequest, ReplicaReport, Request};
use onefold_files_erasure::chunk_of;
use onefold_files_host::Host;
use onefold_files_layout::{Coded, Layout};
use onefold_files_namespace::{Command, Query, Reply, StorageCommand};
use onefold_types::{ChunkId, NodeId};

use super::plan;
use crate::Master;
use crate::plan::Repair;

impl<H: Host> Master<H> {
    /// The command that ends the sealing of a coded chunk. A silent holder keeps its fragment: when it returns,
    /// that is sealed, or rebuilt if it is too short.
    pub(crate) async fn coded_seal(
        &self,
        coded: Coded<'_>,
        fenced: &[(NodeId, ReplicaReport)],
        silent: usize,
    ) -> Result<Command, FilesError> {
        let (chunk, code) = (coded.chunk, coded.coding.code);
        let reports = Vec::from_iter(fenced.iter().map(|(_, report)| *report));
        let Some(length) = plan::seal(coded, &reports, silent) else {
            let reason = format!("fewer than {} fragments of chunk {chunk} answer", code.data());
            return Err(FilesError::Unavailable { reason });
        };
        let checksum = |index| async move {
            let file = coded.file(index);
            let node = fenced.iter().find(|(_, report)| report.chunk == file && !report.damaged)?.0;
            self.host.checksum(node, file, length / code.data() as u64).await.ok()
        };
        let checksums = join_all(coded.indexes().map(checksum)).await;
        let version = coded.record.version;
        Ok(StorageCommand::FinishSeal { chunk, version, length, checksums }.into())
    }

    /// Has a node make a file from the chunk as it is stored.
    pub(super) async fn build(
        &self,
        term: u64,
        source: &Layout,
        repair: &Repair,
        is_urgent: bool,
    ) -> Result<(), FilesError> {
        let Repair { chunk, version, length, target, .. } = *repair;
        let (at, sources) = (At { chunk, version }, repair.sources.clone());
        let copy = CopyRequest { order: self.order(term), at, length, sources, is_urgent };
        let request = BuildRequest { copy, cell_bytes: H::CELL_BYTES, source: source.clone() };
        self.host.ask(target, Request::Build(Box::new(request))).await?;
        self.state(term).repaired(chunk, target);
        Ok(())
    }

    /// Rebuilds or moves a fragment.
    pub(crate) async fn copy_fragment(
        &self,
        term: u64,
        repair: &Repair,
        is_urgent: bool,
    ) -> Result<(), FilesError> {
        let Repair { chunk: file, length, target, instead_of, .. } = *repair;
        let Some(layout) = Query(&self.host.view()).layout(chunk_of(file))? else { return Ok(()) };
        self.build(term, &layout, repair, is_urgent).await?;
        self.enter_fragment(term, (file, target), length).await?;
        self.clear_loss(term, target, file).await?;
        self.delete_replaced(term, instead_of.map(|old| (file, old)).as_slice(), length).await;
        Ok(())
    }

    /// Makes a node that has a sealed fragment its holder.
    pub(crate) async fn enter_fragment(
        &self,
        term: u64,
        (file, node): (ChunkId, NodeId),
        length: u64,
    ) -> Result<(), FilesError> {
        let (chunk, checksum) = (chunk_of(file), self.host.checksum(node, file, length).await?);
        let entered =
            self.decide(term, StorageCommand::Move { file, node, checksum }.into()).await?;
        if let Reply::Chunk { changed: true, .. } = entered {
            self.host.info(format_args!("a chunk has a new fragment chunk={chunk} node={node}"));
            return Ok(());
        }
        // Or it would be offered again and again.
        if !self.is_listed(file, node)? {
            self.delete_replaced(term, &[(file, node)], length).await;
        }
        let reason = "its fragment is not the one on record".into();
        Err(FilesError::Corrupt { chunk, node, reason })
    }
}
