//! The cluster as a program sees it while it handles an event.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::ServiceLine;
use onefold_files::{FilePath, FilesError};
use onefold_kv::RangeRequest;
use onefold_pair::{Cause, Finding, Outside, Question};
use onefold_types::Timestamp;
use parking_lot::Mutex;

use crate::context::{Context, wall_ms};

/// How long a program waits for what it reads.
const FIND_TIMEOUT: Duration = Duration::from_secs(5);

/// Most bytes of a request and of what its event reads: they travel to the backup in one frame.
const EVENT_BYTES_MAX: usize = 18 << 20;

/// Most lines of a service's log that are kept.
const LINES_MAX: usize = 2_000;

/// Longest line that is kept whole.
const LINE_BYTES_MAX: usize = 4 << 10;

/// The last lines of a service's log.
#[derive(Default)]
pub(crate) struct Lines {
    lines: Mutex<VecDeque<ServiceLine>>,
}

impl Lines {
    pub(crate) fn get(&self) -> Vec<ServiceLine> {
        self.lines.lock().iter().cloned().collect()
    }

    pub(super) fn add(&self, text: &str) {
        let end = text.floor_char_boundary(LINE_BYTES_MAX);
        let line = ServiceLine { time: Timestamp(wall_ms()), text: text[..end].to_owned() };
        let mut lines = self.lines.lock();
        if lines.len() >= LINES_MAX {
            lines.pop_front();
        }
        lines.push_back(line);
    }
}

/// What a primary's program reads.
pub(super) struct Cluster {
    context: Arc<Context>,
    lines: Arc<Lines>,
    /// What the present event may still read.
    room_bytes: usize,
}

/// The cluster for a program that nobody runs yet.
pub(crate) fn cluster(context: Arc<Context>) -> impl Outside {
    Cluster::new(context, Arc::default())
}

impl Cluster {
    pub(super) fn new(context: Arc<Context>, lines: Arc<Lines>) -> Self {
        Self { context, lines, room_bytes: EVENT_BYTES_MAX }
    }

    /// The next event begins.
    pub(super) fn begin(&mut self, cause: &Cause) {
        let taken = if let Cause::Message { bytes, .. } = cause { bytes.len() } else { 0 };
        self.room_bytes = EVENT_BYTES_MAX.saturating_sub(taken);
    }
}

impl Outside for Cluster {
    fn find(&mut self, question: &Question) -> Finding {
        // A timeout has to be made within the runtime that counts it.
        let finding =
            async { tokio::time::timeout(FIND_TIMEOUT, find(&self.context, question)).await };
        match self.context.runtime.block_on(finding) {
            Err(_) => Finding::Failed("it was not read in time".to_owned()),
            Ok(Finding::Found(bytes)) if bytes.len() > self.room_bytes => {
                let most = EVENT_BYTES_MAX >> 20;
                Finding::Failed(format!(
                    "an event takes in {most} MiB at most; read the rest in the next"
                ))
            }
            Ok(Finding::Found(bytes)) => {
                self.room_bytes -= bytes.len();
                Finding::Found(bytes)
            }
            Ok(finding) => finding,
        }
    }

    fn log(&mut self, line: &str) {
        self.lines.add(line);
    }
}

async fn find(context: &Context, question: &Question) -> Finding {
    match question {
        Question::Get { key } => match context.kv.range(RangeRequest::key(key.clone())).await {
            Ok(mut found) => {
                found.kvs.pop().map_or(Finding::Absent, |found| Finding::Found(found.value))
            }
            Err(error) => Finding::Failed(error.to_string()),
        },
        Question::Read { path, offset, length } => {
            let read = async {
                let path: FilePath = path.parse()?;
                // The memory of other services lies there.
                if path.bucket() == crate::bucket::BUCKET {
                    return Err(FilesError::NoSuchBucket { bucket: path.bucket().to_owned() });
                }
                let file = context.files.open(path.bucket(), path.key()).await?;
                file.read_bytes(*offset..offset.saturating_add(u64::from(*length))).await
            };
            match read.await {
                Ok(bytes) => Finding::Found(bytes),
                Err(FilesError::NoSuchBucket { .. } | FilesError::NoSuchKey { .. }) => {
                    Finding::Absent
                }
                Err(error) => Finding::Failed(error.to_string()),
            }
        }
    }
}
