//! Dirty pages of mappings, which the kernel writes back.
//!
//! No signal ends the kernel's wait for them, in `msync`, `close` or a dying process. So they are accepted at once,
//! also while a call that waits for the cluster holds their file's gate. Whatever makes them durable, or reads them,
//! comes behind them at that gate.

use alloc::sync::Arc;

use bytes::Bytes;
use futures_util::future::join;

use crate::{HandleId, Host, Mount, Placement, Result};

impl<H: Host> Mount<H> {
    /// As [`write`](Self::write), but calls `accept` as soon as the kernel may forget the bytes. Each handle of the
    /// file hears of a later failure.
    pub async fn write_back(
        self: &Arc<Self>,
        handle: HandleId,
        offset: u64,
        bytes: Bytes,
        accept: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let placement = Placement::at(offset);
        if self.write_budget.is_spent() {
            self.write(handle, placement, bytes).await?;
            return accept();
        }
        let handle = self.handle(handle)?;
        let inode = &handle.inode;
        let charge = self.write_budget.charge(bytes.len());
        inode.with(|state| state.queued_writes += 1);
        let queued = async {
            let turn = inode.gate.enter().await;
            drop(charge);
            let written = self.write_in_turn(&handle, &turn, placement, bytes).await;
            inode.with(|state| {
                state.queued_writes -= 1;
                if let Err(error) = &written {
                    state.note_loss(error);
                }
            });
            written
        };
        // The first is polled first, and so has its place at the gate before the kernel goes on.
        let (written, accepted) = join(queued, async { accept() }).await;
        written.and(accepted)
    }
}
