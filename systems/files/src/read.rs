//! Reading files on a node: several pieces at once.

use std::ops::Range;
use std::sync::Arc;

use futures::StreamExt;
pub(crate) use onefold_files_client::read::Counts;
use onefold_worker::spawn;
use tokio_util::task::AbortOnDropHandle;

use crate::FilesError;
use crate::api::{ByteStream, RangeSource};
use crate::content::{Content, PIECES_AHEAD, inline, pieces, until_error};
use crate::host::NodeHost;

pub(crate) type ChunkReader = onefold_files_client::read::ChunkReader<NodeHost>;
pub(crate) type OpenFiles = onefold_files_client::read::OpenFiles<parking_lot::RawMutex>;

/// The content of an opened file, read on this node.
pub(crate) struct LocalSource {
    pub(crate) reader: ChunkReader,
    /// From [`OpenFiles::open`]. Each stream has a clone, so the file stays open as long as one lives.
    pub(crate) content: Arc<Content>,
}

impl RangeSource for LocalSource {
    fn read(&self, range: Range<u64>) -> ByteStream {
        let (first, pieces) = pieces(self.content.clone(), range);
        let reader = self.reader.clone();
        let reads = pieces.enumerate().map(move |(index, piece)| {
            let reader = reader.clone();
            async move {
                if index == 0 {
                    return reader.read(piece).await;
                }
                // A task, since a read that a slow consumer leaves unpolled would keep its turn at the disk.
                let ahead = spawn(async move { reader.read(piece).await });
                let read = AbortOnDropHandle::new(ahead).await;
                read.map_err(|error| FilesError::Unavailable { reason: error.to_string() })?
            }
        });
        let rest = futures::stream::iter(reads).buffered(PIECES_AHEAD);
        until_error(inline(first).chain(rest).boxed())
    }
}
