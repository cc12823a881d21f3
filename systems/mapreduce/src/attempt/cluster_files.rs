//! The cluster's files as tasks see them: streams read and written from threads that may block.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use onefold_authz::{Action, Agent, Authorizer, Denial, Request, Resource};
use onefold_files::posix::refuse_symlink;
use onefold_files::{
    Condition, CreateOptions, ErrorKind, FilePath, FileReader, FileSystem, FileWriter, FilesError,
    FinishOptions,
};
use onefold_types::retry::RetryPolicy;
use onefold_worker::boxed;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::{InputFile, OutputFile, Pieces, TaskError, TaskFiles};
use crate::api::limits::FILES_RETRY_TIMEOUT;
use crate::api::{FileRange, JobDefinition, JobId};

/// Pieces read ahead of a mapper, besides what the file system reads ahead itself.
const PIECES_AHEAD: usize = 2;

/// Files of a split that are opened at once.
const OPENS_MAX: usize = 32;

/// The files of a cluster, and where one job's attempts write.
pub(crate) struct ClusterFiles {
    files: Arc<dyn FileSystem>,
    runtime: Handle,
    /// Where attempts write their output; ends in `/`.
    temporary: String,
    rights: Option<Rights>,
    ahead: Mutex<Ahead>,
}

/// Who decides what a job may read beside its input paths.
pub(crate) struct Rights {
    pub(crate) authorizer: Arc<dyn Authorizer>,
    pub(crate) job: JobId,
    pub(crate) spec: Arc<JobDefinition>,
}

impl Rights {
    pub(crate) async fn authorize_read(&self, resource: Resource<'_>) -> Result<(), Denial> {
        let principal = match (&self.spec.owner, &self.spec.user) {
            // A plain cluster knows neither users nor rights.
            (None, None) => return Ok(()),
            // A node of release 0.2.0 records the user, and leaves the owner as its caller wrote it.
            (Some(owner), Some(user)) if owner.name == *user => owner,
            _ => {
                let reason = "the job has no owner; submit it to an upgraded node";
                return Err(Denial::Denied(reason.to_owned()));
            }
        };
        let job = self.job.to_string();
        let request =
            Request { principal, agent: Agent::Job(&job), action: Action::Read, resource };
        self.authorizer.authorize(request).await
    }
}

/// Ranges that will be read in this order. Their files are opened in batches, since the leader of the
/// namespace confirms reads that arrive together in one round.
#[derive(Default)]
struct Ahead {
    ranges: VecDeque<FileRange>,
    /// For the first of the ranges; `None` where opening failed.
    readers: VecDeque<Option<FileReader>>,
}

impl ClusterFiles {
    pub(crate) fn new(
        files: Arc<dyn FileSystem>,
        temporary: String,
        rights: Option<Rights>,
    ) -> Self {
        Self { files, runtime: Handle::current(), temporary, rights, ahead: Mutex::default() }
    }

    fn input(&self, path: FilePath, reader: FileReader) -> Result<Box<dyn InputFile>, TaskError> {
        refuse_symlink(path.bucket(), path.key(), &reader.info().attributes)
            .map_err(|error| TaskError::input(error.to_string()))?;
        let source = Source { files: self.files.clone(), path, etag: reader.info().etag.clone() };
        Ok(Box::new(ClusterFile { source, reader, runtime: self.runtime.clone() }))
    }

    /// Announces the ranges that will be opened.
    pub(crate) fn expect(&self, ranges: &[FileRange]) {
        self.ahead.lock().ranges = ranges.iter().cloned().collect();
    }

    /// A reader for the next range that was announced, unless its file has to be opened with more care.
    fn open_ahead(&self, range: &FileRange) -> Option<FileReader> {
        let mut ahead = self.ahead.lock();
        if ahead.ranges.front() != Some(range) {
            return None;
        }
        if ahead.readers.is_empty() {
            let opens = ahead.ranges.iter().take(OPENS_MAX).map(|range| async {
                let path: FilePath = range.file.parse().ok()?;
                let reader = self.files.open(path.bucket(), path.key()).await.ok()?;
                (reader.info().etag == range.etag).then_some(reader)
            });
            ahead.readers = self.runtime.block_on(futures::future::join_all(opens)).into();
        }
        ahead.ranges.pop_front();
        ahead.readers.pop_front().flatten()
    }
}

impl TaskFiles for ClusterFiles {
    fn open(&self, range: &FileRange) -> Result<Box<dyn InputFile>, TaskError> {
        let path: FilePath = range.file.parse()?;
        let open_now = || self.runtime.block_on(open(&self.files, &path, &range.etag));
        let reader = match self.open_ahead(range).map_or_else(open_now, Ok) {
            // Unlike other errors, it does not say which file it is about.
            Err(error @ FilesError::Invalid { .. }) => {
                return Err(TaskError::Input {
                    reason: format!("{}: {error}", range.shown_name()),
                });
            }
            opened => opened?,
        };
        self.input(path, reader)
    }

    fn open_path(&self, path: &str) -> Result<Option<Box<dyn InputFile>>, TaskError> {
        let path: FilePath = path.parse()?;
        match self.runtime.block_on(with_retries(|| self.files.open(path.bucket(), path.key()))) {
            Ok(reader) => Ok(Some(self.input(path, reader)?)),
            Err(error)
                if matches!(error.kind(), ErrorKind::NoSuchKey | ErrorKind::NoSuchBucket) =>
            {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    fn authorize_read(&self, path: &str) -> Result<(), TaskError> {
        let Some(rights) = &self.rights else { return Ok(()) };
        let path: FilePath = path.parse()?;
        let resource = Resource::File { bucket: path.bucket(), key: path.key() };
        let decision = self.runtime.block_on(rights.authorize_read(resource));
        decision.map_err(|denial| TaskError::user(denial.to_string()))
    }

    fn temporary(&self, name: &str) -> String {
        format!("{}{name}", self.temporary)
    }

    fn create_once(&self, path: &str, content: Bytes) -> Result<(), TaskError> {
        let path: FilePath = path.parse()?;
        let options = CreateOptions { condition: Condition::IfAbsent, ..CreateOptions::default() };
        let files = self.files.clone();
        // In a task of the runtime, as for `ClusterOutput`.
        let task = self.runtime.spawn(boxed(async move {
            let create = || files.create(path.bucket(), path.key(), options.clone());
            let mut writer = with_retries(create).await?;
            writer.write(content).await?;
            writer.finish(FinishOptions::default()).await
        }));
        match self.runtime.block_on(task).map_err(|_| interrupted_output())? {
            Ok(_) | Err(FilesError::PreconditionFailed { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn create(&self, path: &str) -> Result<Box<dyn OutputFile + '_>, TaskError> {
        let path: FilePath = path.parse()?;
        let create = || self.files.create(path.bucket(), path.key(), CreateOptions::default());
        let writer = self.runtime.block_on(with_retries(create))?;
        Ok(Box::new(ClusterOutput { writer: Some(writer), runtime: self.runtime.clone() }))
    }
}

/// Tries again for a while what may succeed later.
async fn with_retries<T, F>(mut attempt: impl FnMut() -> F) -> Result<T, FilesError>
where
    F: Future<Output = Result<T, FilesError>>,
{
    let deadline = Instant::now() + FILES_RETRY_TIMEOUT;
    let mut backoff = RetryPolicy::BACKGROUND.backoff();
    loop {
        match attempt().await {
            Err(error) if error.is_retryable() && Instant::now() < deadline => {
                tracing::debug!(%error, "trying again");
                sleep(backoff.next_pause()).await;
            }
            result => return result,
        }
    }
}

async fn open(
    files: &Arc<dyn FileSystem>,
    path: &FilePath,
    etag: &str,
) -> Result<FileReader, FilesError> {
    let reader = with_retries(|| files.open(path.bucket(), path.key())).await?;
    if reader.info().etag == etag {
        return Ok(reader);
    }
    Err(FilesError::PreconditionFailed {
        bucket: path.bucket().to_owned(),
        key: path.key().to_owned(),
        reason: "it was changed while the job ran; start the job again".to_owned(),
    })
}

#[derive(Clone)]
struct Source {
    files: Arc<dyn FileSystem>,
    path: FilePath,
    etag: String,
}

struct ClusterFile {
    source: Source,
    reader: FileReader,
    runtime: Handle,
}

impl InputFile for ClusterFile {
    fn size(&self) -> u64 {
        self.reader.info().size
    }

    fn read<'a>(&self, range: Range<u64>) -> Box<dyn Pieces + 'a>
    where
        Self: 'a,
    {
        let (pieces, receiver) = mpsc::channel(PIECES_AHEAD);
        let left_bytes = range.end.min(self.size()).saturating_sub(range.start);
        self.runtime.spawn(boxed(pump(self.source.clone(), self.reader.clone(), range, pieces)));
        Box::new(Pumped { receiver, left_bytes })
    }
}

/// Reads a range to its end, through interruptions, until nobody listens any more.
async fn pump(
    source: Source,
    mut reader: FileReader,
    range: Range<u64>,
    pieces: mpsc::Sender<Result<Bytes, FilesError>>,
) {
    let end = range.end.min(reader.info().size);
    let mut position = range.start;
    let mut retry_until = Instant::now() + FILES_RETRY_TIMEOUT;
    let mut backoff = RetryPolicy::REQUEST.backoff();
    while position < end {
        let mut stream = reader.read(position..end);
        let interruption = loop {
            match stream.next().await {
                Some(Ok(piece)) => {
                    position += piece.len() as u64;
                    retry_until = Instant::now() + FILES_RETRY_TIMEOUT;
                    if pieces.send(Ok(piece)).await.is_err() {
                        return;
                    }
                }
                Some(Err(error)) => break error,
                None if position >= end => return,
                None => {
                    let reason = format!("{} ended early", source.path);
                    break FilesError::Unavailable { reason };
                }
            }
        };
        let retried = if interruption.is_retryable() && Instant::now() < retry_until {
            sleep(backoff.next_pause()).await;
            open(&source.files, &source.path, &source.etag).await
        } else {
            Err(interruption)
        };
        match retried {
            Ok(reopened) => reader = reopened,
            Err(error) => {
                // Nobody may be listening; then it does not matter.
                let _ = pieces.send(Err(error)).await;
                return;
            }
        }
    }
}

struct Pumped {
    receiver: mpsc::Receiver<Result<Bytes, FilesError>>,
    left_bytes: u64,
}

impl Pieces for Pumped {
    fn next(&mut self) -> Result<Option<Bytes>, TaskError> {
        let piece = self.receiver.blocking_recv().transpose()?;
        match &piece {
            Some(piece) => self.left_bytes = self.left_bytes.saturating_sub(piece.len() as u64),
            // The channel also closes when the node stops, which is not the end of the file.
            None if self.left_bytes > 0 => {
                let reason = "reading the input was interrupted".to_owned();
                return Err(FilesError::Unavailable { reason }.into());
            }
            None => {}
        }
        Ok(piece)
    }
}

/// Its writer works in tasks of the runtime. On the attempt's thread it would start threads for disks and for
/// hashing, which serve everybody and would inherit the attempt's low priority.
struct ClusterOutput {
    /// `None` while a task has it, and after one that did not end.
    writer: Option<Box<dyn FileWriter>>,
    runtime: Handle,
}

impl ClusterOutput {
    fn wait_for<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, FilesError> {
        let task = self.runtime.spawn(boxed(work));
        self.runtime.block_on(task).map_err(|_| interrupted_output())
    }
}

fn interrupted_output() -> FilesError {
    FilesError::Unavailable { reason: "writing the output was interrupted".to_owned() }
}

impl OutputFile for ClusterOutput {
    fn write(&mut self, bytes: Bytes) -> Result<(), TaskError> {
        let mut writer = self.writer.take().ok_or_else(interrupted_output)?;
        let (writer, written) = self.wait_for(async move {
            let written = writer.write(bytes).await;
            (writer, written)
        })?;
        self.writer = Some(writer);
        Ok(written?)
    }

    fn finish(mut self: Box<Self>) -> Result<(), TaskError> {
        let writer = self.writer.take().ok_or_else(interrupted_output)?;
        let finished =
            self.wait_for(async move { writer.finish(FinishOptions::default()).await })?;
        finished?;
        Ok(())
    }
}
