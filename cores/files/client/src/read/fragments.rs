//! Reading a piece of a coded chunk: from the fragment that has it, and else from K others (a degraded read).

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;
use core::pin::pin;
use core::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Either, select};
use onefold_files_api::FilesError;
use onefold_files_api::content::Extent;
use onefold_files_chunkserver::{ChunkError, Fragments, ReadRequest};
use onefold_files_erasure::interpolate;
use onefold_files_host::Host;
use onefold_files_layout::Coded;
use onefold_types::NodeId;

use super::ChunkReader;
use super::shared::Turn;

/// A holder that did not answer is asked only as a last resort for this long.
const SILENT_FOR: Duration = Duration::from_secs(20);

/// How long a reader waits for a cell that another one is fetching.
const SHARE_WAIT: Duration = Duration::from_millis(250);

impl<H: Host> ChunkReader<H> {
    pub(super) fn read_coded<'a>(
        &'a self,
        coded: Coded<'a>,
        piece: Extent,
    ) -> BoxFuture<'a, Result<Bytes, FilesError>> {
        Box::pin(async move {
            let (own, locations) = (self.host.node(), self.host.locations());
            let data = coded.file(0)..coded.file(coded.coding.code.data());
            let shares = piece.length >= H::CELL_BYTES
                && (0..coded.coding.code.data()).any(|index| self.is_decoded(coded, index));
            let mut order = Vec::from_iter(coded.indexes());
            order.sort_by_cached_key(|index| {
                let node = coded.holder(*index);
                (
                    self.is_decoded(coded, *index),
                    shares && !data.contains(&coded.file(*index)),
                    locations.distance(own, node),
                )
            });
            let read = |node, request: ReadRequest| match shares && data.contains(&request.at.chunk)
            {
                true => self.read_shared(coded, node, request).boxed(),
                false => self.read_holder(coded, node, request).boxed(),
            };
            let fragments = &Fragments { coded, order, read: &read };
            let fetch = |index, part| async move {
                match self.read_part(fragments, index, part).await {
                    Some(bytes) => Ok(bytes),
                    None => fragments.fetch(index, part).await,
                }
            };
            fragments.assemble(piece.offset.into()..piece.end(), fetch).await.map_err(|error| {
                self.host.info(format_args!("a fragment was not read error={error}"));
                let (chunk, code) = (coded.chunk, coded.coding.code);
                let reason = format!(
                    "fewer than {} of the {} fragments of chunk {chunk} can be read; `onefold \
                     doctor` names the nodes and disks to bring back",
                    code.data(),
                    code.width()
                );
                FilesError::Unavailable { reason }
            })
        })
    }

    /// Whether the fragments of a node are rather decoded from others: it did not answer, or is known to be slow.
    pub(super) fn is_avoided(&self, node: NodeId) -> bool {
        let until = self.state.lock().silent.get(&node).copied();
        until.is_some_and(|until| self.host.now() < until) || self.host.reads_slowly(node)
    }

    /// Whether a fragment is rather decoded than read: its holder is avoided, or K others answer much faster.
    fn is_decoded(&self, coded: Coded<'_>, index: usize) -> bool {
        let node = coded.holder(index);
        if self.is_avoided(node) {
            return true;
        }
        let holders = coded.indexes().map(|other| coded.holder(other));
        let now = self.host.now();
        self.state.lock().latencies.count_faster(node, holders, now) >= coded.coding.code.data()
    }

    async fn read_shared(
        &self,
        coded: Coded<'_>,
        node: NodeId,
        request: ReadRequest,
    ) -> Result<Bytes, ChunkError> {
        let turn = self.state.lock().cells.turn(request);
        match turn {
            Turn::First(second) => {
                let read = self.read_holder(coded, node, request).await;
                read.inspect(|bytes| drop(second.send(bytes.clone())))
            }
            // The first one may belong to a client that has stopped reading.
            Turn::Second(first) => match select(first, pin!(self.host.sleep(SHARE_WAIT))).await {
                Either::Left((Ok(bytes), _)) => Ok(bytes),
                _ => self.read_holder(coded, node, request).await,
            },
        }
    }

    async fn read_holder(
        &self,
        coded: Coded<'_>,
        node: NodeId,
        request: ReadRequest,
    ) -> Result<Bytes, ChunkError> {
        let recorded = coded.checksum_of(request.at.chunk, node);
        let began = self.host.now();
        let read = self.host.read_fragment(node, request, recorded).await;
        let now = self.host.now();
        let mut state = self.state.lock();
        state.latencies.record(node, now - began, now);
        match read {
            Err(ChunkError::Unreachable { .. }) => state.silent.insert(node, now + SILENT_FOR),
            _ => state.silent.remove(&node),
        };
        read
    }

    /// Decodes beside a holder that is late by the rules for hedging, in which that counts as K reads.
    async fn read_part(
        &self,
        fragments: &Fragments<'_>,
        index: usize,
        part: ReadRequest,
    ) -> Option<Bytes> {
        let (delay, began) = (self.begin_read(part), self.host.now());
        let decoded = pin!(async {
            let known = fragments.others(index, part, None).await.ok()?;
            self.state.lock().counts.degraded += 1;
            Some(interpolate(&known, index))
        });
        if self.is_decoded(fragments.coded, index) {
            return decoded.await;
        }
        let mut direct = pin!(async {
            let bytes = fragments.ask(index, part).await.ok()?;
            let took = self.host.now() - began;
            self.state.lock().hedge(part).learn(took);
            Some(bytes)
        });
        let requests = fragments.coded.coding.code.data() as u32;
        let hedged = pin!(self.until_hedged(part, delay, requests));
        if let Either::Left((answer, _)) = select(direct.as_mut(), hedged).await {
            return if answer.is_some() { answer } else { decoded.await };
        }
        match select(direct, decoded).await {
            Either::Left((None, decoded)) => decoded.await,
            Either::Right((None, direct)) => direct.await,
            Either::Left((bytes, _)) => bytes,
            Either::Right((bytes, _)) => {
                let now = self.host.now();
                let mut state = self.state.lock();
                state.counts.hedges_won += 1;
                // The holder takes this long at least. One that hangs would else never count as slow.
                state.latencies.record(fragments.coded.holder(index), now - began, now);
                bytes
            }
        }
    }
}
