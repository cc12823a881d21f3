//! A file that a client writes. A task sends its pieces, and keeps the upload alive while the caller has
//! none.

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use super::client::RemoteFiles;
use super::methods::TRANSFER_BYTES_MAX;
use super::upload::Upload;
use crate::api::{FileInfo, FileWriter, FilesError, FinishOptions, WriteTarget};
use crate::encryption::WHOLE;

/// What the task is to do next.
enum Step {
    Send(Bytes),
    Finish(FinishOptions),
}

pub(super) struct RemoteWriter {
    /// Bytes that do not fill a piece yet.
    buffer: BytesMut,
    steps: mpsc::Sender<Step>,
    /// `None` once its result was taken.
    task: Option<JoinHandle<Result<FileInfo, FilesError>>>,
    /// Dropping it has the task give the file up.
    cancel: Option<oneshot::Sender<()>>,
}

fn given_up() -> FilesError {
    FilesError::Invalid { reason: "the file was given up".to_owned() }
}

impl RemoteWriter {
    pub(super) async fn start(
        files: RemoteFiles,
        target: WriteTarget,
    ) -> Result<Box<dyn FileWriter>, FilesError> {
        let keep_alive = files.keep_alive;
        let mut upload = Upload::start(files, target).await?;
        let key = upload.key()?;
        let ((steps, mut next), (cancel, cancelled)) = (mpsc::channel(1), oneshot::channel());
        let task = tokio::spawn(async move {
            let work = async {
                loop {
                    match tokio::time::timeout(keep_alive, next.recv()).await {
                        Ok(Some(Step::Send(piece))) => upload.send(piece).await?,
                        Ok(Some(Step::Finish(options))) => return upload.finish(options).await,
                        Ok(None) => return Err(given_up()),
                        Err(_) => upload.keep_alive().await,
                    }
                }
            };
            let outcome = tokio::select! {
                outcome = work => outcome,
                _ = cancelled => Err(given_up()),
            };
            // The caller hears of an error without waiting for a node that may be its cause.
            let abort = upload.abort();
            match &outcome {
                Err(error) if *error == given_up() => abort.await,
                _ => drop(tokio::spawn(abort)),
            }
            outcome
        });
        let (task, cancel) = (Some(task), Some(cancel));
        let writer = Box::new(Self { buffer: BytesMut::new(), steps, task, cancel });
        Ok(match key {
            Some(key) => key.encrypting(writer, WHOLE),
            None => writer,
        })
    }

    async fn submit(&mut self, step: Step) -> Result<(), FilesError> {
        match self.steps.send(step).await {
            Ok(()) => Ok(()),
            // Only an error ends the task before the last step.
            Err(_) => Err(self.outcome().await.err().unwrap_or_else(given_up)),
        }
    }

    async fn submit_buffer(&mut self) -> Result<(), FilesError> {
        let piece = self.buffer.split().freeze();
        self.submit(Step::Send(piece)).await
    }

    async fn outcome(&mut self) -> Result<FileInfo, FilesError> {
        let stopped = |error| FilesError::Internal { reason: format!("a write stopped: {error}") };
        self.task.take().ok_or_else(given_up)?.await.map_err(stopped)?
    }
}

#[async_trait]
impl FileWriter for RemoteWriter {
    async fn write(&mut self, mut bytes: Bytes) -> Result<(), FilesError> {
        while !bytes.is_empty() {
            let room = TRANSFER_BYTES_MAX - self.buffer.len();
            self.buffer.extend_from_slice(&bytes.split_to(bytes.len().min(room)));
            if self.buffer.len() == TRANSFER_BYTES_MAX {
                self.submit_buffer().await?;
            }
        }
        Ok(())
    }

    async fn finish(mut self: Box<Self>, options: FinishOptions) -> Result<FileInfo, FilesError> {
        if !self.buffer.is_empty() {
            self.submit_buffer().await?;
        }
        self.submit(Step::Finish(options)).await?;
        self.outcome().await
    }

    async fn abort(mut self: Box<Self>) {
        self.cancel.take();
        let _ = self.outcome().await;
    }
}
