//! Steps of many keys in one command. They are committed in the order in which they came.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use onefold_copy::Action;
use onefold_files::import::{Import, ImportStep};
use onefold_files::limits::INLINE_BYTES_MAX;
use onefold_files::{Content, pieces};
use onefold_transport::Class;
use tokio::sync::mpsc;

use crate::Error;
use crate::importer::Job;
use crate::methods::{BLOCK_BYTES, Commit};
use crate::settings::Mode;

pub(crate) const BATCH_STEPS_MAX: usize = 256;
/// A batch ends with the step that takes its command beyond this.
const COMMAND_BYTES: usize = 512 << 10;
/// How long a step waits for others to share its syncs.
const GATHER_TIME: Duration = Duration::from_millis(20);

/// A key and its step. The content of a put may have more inline bytes than a record takes.
pub(crate) type Pending = (String, ImportStep);

/// What a step does, as reports count it.
pub(crate) fn action_of(step: &ImportStep) -> Action {
    match step {
        ImportStep::Put { .. } => Action::Copy,
        ImportStep::Remove(..) => Action::Remove,
        _ => Action::Update,
    }
}

impl Job {
    /// Ends when all senders have. One batch is stored while the one before it is committed.
    pub(crate) async fn commit_all(
        &self,
        mut pending: mpsc::Receiver<Pending>,
        mode: Mode,
    ) -> Result<(), Error> {
        let mut batch = self.next_batch(&mut pending).await?;
        while !batch.is_empty() {
            (_, batch) = tokio::try_join!(self.commit(batch, mode), self.next_batch(&mut pending))?;
        }
        Ok(())
    }

    /// Takes the steps that are waiting, and stores their small files with one call.
    async fn next_batch(
        &self,
        pending: &mut mpsc::Receiver<Pending>,
    ) -> Result<Vec<Pending>, Error> {
        let (mut steps, mut command_bytes) = (Vec::new(), 0);
        let (mut block, mut ranges) = (BytesMut::new(), Vec::new());
        let mut next = pending.recv().await;
        let deadline = tokio::time::Instant::now() + GATHER_TIME;
        while let Some(mut step) = next.take() {
            if let ImportStep::Put { content, .. } = &mut step.1
                && content.inline.len() > INLINE_BYTES_MAX
            {
                let start = block.len() as u64;
                block.extend_from_slice(&std::mem::take(&mut content.inline));
                ranges.push((steps.len(), start..block.len() as u64));
            }
            command_bytes += postcard::experimental::serialized_size(&step)
                .expect("plain data always serializes");
            steps.push(step);
            if steps.len() < BATCH_STEPS_MAX
                && command_bytes < COMMAND_BYTES
                && block.len() < BLOCK_BYTES / 2
            {
                next = tokio::time::timeout_at(deadline, pending.recv()).await.unwrap_or_default();
            }
        }
        if !block.is_empty() {
            let stored = Arc::new(Content::in_chunks(self.store(block.freeze()).await?));
            for (at, range) in ranges {
                if let ImportStep::Put { content, .. } = &mut steps[at].1 {
                    content.extents = pieces(stored.clone(), range).1.collect();
                }
            }
        }
        Ok(steps)
    }

    async fn commit(&self, steps: Vec<Pending>, mode: Mode) -> Result<(), Error> {
        let turn = self.sessions.turn();
        let request = (turn.tag(), Import::new(self.bucket.clone(), !mode.has_locks, steps));
        let (refused, _) = self.cluster.call::<Commit>(Class::Bulk, &request, Bytes::new()).await?;
        let (mut report, mut refused) = (self.run.report(), refused.into_iter().peekable());
        for (at, (key, step)) in (0..).zip(&request.1.steps) {
            if let Some((_, error)) = refused.next_if(|(refused, _)| *refused == at) {
                report.fail(Some(key), None, error.to_string());
                continue;
            }
            report.count(action_of(step));
        }
        Ok(())
    }
}
