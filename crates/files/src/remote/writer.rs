//! A file that a client writes through one node.

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use onefold_transport::{CallError, Class, Method, Peers, Turn};
use tokio::task::JoinHandle;

use super::client::{PIECE_TIMEOUT, RemoteFiles, files_error};
use super::methods::{AbortWriter, FinishWriter, Piece, TRANSFER_BYTES_MAX, WritePiece};
use crate::api::{FileInfo, FileWriter, FilesError, FinishOptions};

/// The node that a file is written through.
#[derive(Clone)]
pub(super) struct Connection {
    pub(super) peers: Peers,
    pub(super) address: String,
    pub(super) writer: u64,
}

impl Connection {
    async fn call<M: Method>(
        &self,
        class: Class,
        request: &M::Request,
        body: Bytes,
    ) -> Result<M::Response, CallError> {
        let call = self.peers.call_address::<M>(&self.address, class, request, body, PIECE_TIMEOUT);
        Ok(call.await?.0)
    }

    async fn send(&self, sequence: u64, bytes: Bytes) -> Result<(), FilesError> {
        let piece = Piece { writer: self.writer, sequence };
        let sent = self.call::<WritePiece>(Class::Bulk, &piece, bytes).await;
        // Nothing of the file is visible, so there is no doubt about that.
        sent.map_err(|error| FilesError::Unavailable { reason: error.to_string() })?
    }

    async fn abort(self) {
        if let Err(error) = self.call::<AbortWriter>(Class::Call, &self.writer, Bytes::new()).await
        {
            tracing::debug!(%error, "the node gives the file up when it was idle for long enough");
        }
    }
}

fn given_up() -> FilesError {
    FilesError::Invalid { reason: "the file was given up".to_owned() }
}

pub(super) struct RemoteWriter {
    files: RemoteFiles,
    /// The name of the command that makes the file visible.
    turn: Turn,
    /// `None` once it was finished or aborted.
    connection: Option<Connection>,
    buffer: BytesMut,
    sequence: u64,
    /// The piece that is under way while the caller fetches the next.
    sending: Option<JoinHandle<Result<(), FilesError>>>,
}

impl RemoteWriter {
    pub(super) fn new(files: RemoteFiles, turn: Turn, connection: Connection) -> Self {
        let connection = Some(connection);
        Self { files, turn, connection, buffer: BytesMut::new(), sequence: 0, sending: None }
    }

    async fn settle(&mut self) -> Result<(), FilesError> {
        let Some(sending) = self.sending.take() else { return Ok(()) };
        let stopped = |error| FilesError::Internal { reason: format!("a write stopped: {error}") };
        sending.await.map_err(stopped)?
    }

    async fn submit(&mut self, bytes: Bytes) -> Result<(), FilesError> {
        self.settle().await?;
        let connection = self.connection.clone().ok_or_else(given_up)?;
        let sequence = self.sequence;
        self.sequence += 1;
        self.sending = Some(tokio::spawn(async move { connection.send(sequence, bytes).await }));
        Ok(())
    }
}

#[async_trait]
impl FileWriter for RemoteWriter {
    async fn write(&mut self, mut bytes: Bytes) -> Result<(), FilesError> {
        while !bytes.is_empty() {
            let room = TRANSFER_BYTES_MAX - self.buffer.len();
            self.buffer.extend_from_slice(&bytes.split_to(bytes.len().min(room)));
            if self.buffer.len() == TRANSFER_BYTES_MAX {
                let full = self.buffer.split().freeze();
                self.submit(full).await?;
            }
        }
        Ok(())
    }

    async fn finish(mut self: Box<Self>, options: FinishOptions) -> Result<FileInfo, FilesError> {
        if !self.buffer.is_empty() {
            let rest = self.buffer.split().freeze();
            self.submit(rest).await?;
        }
        self.settle().await?;
        let connection = self.connection.take().ok_or_else(given_up)?;
        let request = (connection.writer, options);
        match connection.call::<FinishWriter>(Class::Call, &request, Bytes::new()).await {
            Err(error) if error.is_unsent() => Err(files_error(&error)),
            // The node may be gone, and the file visible or not.
            Err(_) | Ok(Err(FilesError::Unknown { .. })) => self.files.settle(&self.turn).await,
            Ok(answer) => answer,
        }
    }

    async fn abort(mut self: Box<Self>) {
        if let Some(sending) = self.sending.take() {
            sending.abort();
        }
        if let Some(connection) = self.connection.take() {
            connection.abort().await;
        }
    }
}

impl Drop for RemoteWriter {
    fn drop(&mut self) {
        if let Some(sending) = self.sending.take() {
            sending.abort();
        }
        if let (Some(connection), Ok(runtime)) =
            (self.connection.take(), tokio::runtime::Handle::try_current())
        {
            runtime.spawn(connection.abort());
        }
    }
}
