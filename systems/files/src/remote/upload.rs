//! The client's side of a file being written, which outlives the node that takes it.
//!
//! The node answers each piece with a checkpoint of the pieces before: their extents and the state of
//! their MD5. The client keeps that, and the pieces behind it. When the node fails or has forgotten the
//! writer, any node takes over the checkpoint and gets those pieces again.

use std::collections::VecDeque;

use bytes::Bytes;
use onefold_transport::{Attempts, CallError, Class, Method, Peers, RemoteCode, Turn};

use super::client::{RemoteFiles, SMALL, ask_any_release, files_error};
use super::failover::{PIECE_TIMEOUT, Retries, TRANSFER, is_transient};
use super::methods::{
    AbortWriter, Advance, CHECKPOINT_BYTES_MAX, Checkpoint, FinishWriter, OpenWriter, Piece,
    ResumeCall, ResumeWriter, Resumed, Settle, StorePiece, TRANSFER_BYTES_MAX, WritePiece,
};
use super::vouchers::{VOUCHER_BYTES, Wallet};
use crate::api::{FileInfo, FilesError, FinishOptions, WriteTarget};
use crate::encryption::FileKey;
use crate::sessions::Once;

/// Most pieces behind the checkpoint that are kept. Only nodes of older releases, which make no
/// checkpoints, let more gather; a longer file then depends on its node.
const PENDING_MAX: usize = CHECKPOINT_BYTES_MAX / TRANSFER_BYTES_MAX + 2;

pub(super) struct Upload {
    files: RemoteFiles,
    target: WriteTarget,
    /// What the pieces are encrypted with.
    key: Option<String>,
    checkpoint: Checkpoint,
    /// One for each extent of the checkpoint; none for a user who needs none.
    vouchers: Vec<u8>,
    /// The pieces behind the checkpoint.
    pending: VecDeque<Bytes>,
    /// Whether checkpoint and pending pieces are all of the file so far.
    is_resumable: bool,
    has_started: bool,
    writer: Option<NodeWriter>,
}

/// The file's writer on one node.
struct NodeWriter {
    peers: Peers,
    address: String,
    id: u64,
    /// The name of the command that makes the file visible.
    turn: Turn,
    makes_checkpoints: bool,
    /// The number of its next piece.
    sequence: u64,
    /// How many of the pending pieces it has.
    sent: usize,
}

/// Why an attempt at a step failed.
enum Failure {
    /// Nothing is visible, and another writer may succeed.
    Transient(FilesError),
    Final(FilesError),
}

impl From<FilesError> for Failure {
    fn from(error: FilesError) -> Self {
        if is_transient(&error) { Self::Transient(error) } else { Self::Final(error) }
    }
}

impl From<CallError> for Failure {
    /// For calls that make nothing visible, so that there is no doubt about them.
    fn from(error: CallError) -> Self {
        match error.remote_code() {
            Some(RemoteCode::Denied) => Self::Final(files_error(&error)),
            _ => Self::Transient(FilesError::Unavailable { reason: error.to_string() }),
        }
    }
}

impl Upload {
    /// Opens the file's first writer.
    pub(super) async fn start(files: RemoteFiles, target: WriteTarget) -> Result<Self, FilesError> {
        let mut upload = Self {
            files,
            target,
            key: None,
            checkpoint: Checkpoint::default(),
            vouchers: Vec::new(),
            pending: VecDeque::new(),
            is_resumable: true,
            has_started: false,
            writer: None,
        };
        upload.flush().await?;
        Ok(upload)
    }

    /// The key with which the caller has to encrypt the pieces.
    pub(super) fn key(&self) -> Result<Option<FileKey>, FilesError> {
        self.key.as_deref().map(FileKey::parse).transpose()
    }

    pub(super) async fn send(&mut self, piece: Bytes) -> Result<(), FilesError> {
        self.pending.push_back(piece);
        self.flush().await
    }

    /// Has a node go on holding what is stored. After a failure the next step tries again, and reports it.
    pub(super) async fn keep_alive(&mut self) {
        if let Err(error) = self.send(Bytes::new()).await {
            tracing::debug!(%error, "no node holds the file that is being written");
        }
    }

    /// Makes the file visible.
    pub(super) async fn finish(&mut self, options: FinishOptions) -> Result<FileInfo, FilesError> {
        let mut retries = Retries::new();
        loop {
            match self.try_finish(&options).await {
                Ok(info) => return Ok(info),
                Err(failure) => self.recover(failure, &mut retries).await?,
            }
        }
    }

    /// Has the node give up the file, unless it is finished.
    pub(super) fn abort(&mut self) -> impl Future<Output = ()> + use<> {
        let writer = self.writer.take();
        async move {
            let Some(writer) = writer else { return };
            if let Err(error) = writer.call::<AbortWriter>(&writer.id).await {
                tracing::debug!(%error, "the node gives the file up when it was idle for long enough");
            }
        }
    }

    /// Gets all pending pieces to a node.
    async fn flush(&mut self) -> Result<(), FilesError> {
        let mut retries = Retries::new();
        while let Err(failure) = self.try_flush().await {
            self.recover(failure, &mut retries).await?;
        }
        Ok(())
    }

    /// Leaves the writer that failed, and waits for the next attempt if there is to be one.
    async fn recover(&mut self, failure: Failure, retries: &mut Retries) -> Result<(), FilesError> {
        let address = self.writer.as_ref().map(|writer| writer.address.clone());
        tokio::spawn(self.abort());
        self.pending.retain(|piece| !piece.is_empty());
        let error = match failure {
            Failure::Transient(error) => error,
            Failure::Final(error) => return Err(error),
        };
        address.inspect(|address| self.files.failover.demote(address));
        if !self.is_resumable || !retries.pause().await {
            return Err(error);
        }
        tracing::info!(%error, "a file goes on from its checkpoint");
        Ok(())
    }

    async fn try_flush(&mut self) -> Result<&NodeWriter, Failure> {
        let writer = match self.writer.take() {
            Some(writer) => writer,
            None => self.open().await?,
        };
        let writer = self.writer.insert(writer);
        while let Some(piece) = self.pending.get(writer.sent) {
            if let Some((Advance { kept, rest }, vouchers)) = writer.send(piece.clone()).await? {
                let extents = &mut self.checkpoint.content.extents;
                extents.truncate(kept);
                extents.extend(rest.content.extents);
                self.checkpoint.digest = rest.digest;
                self.vouchers.truncate(kept.saturating_mul(VOUCHER_BYTES));
                self.vouchers.extend(vouchers);
                self.pending.drain(..std::mem::take(&mut writer.sent));
            }
            writer.sent += 1;
        }
        self.pending.retain(|piece| !piece.is_empty());
        if self.pending.len() > PENDING_MAX {
            self.pending.clear();
            self.is_resumable = false;
        }
        writer.sent = self.pending.len();
        Ok(writer)
    }

    async fn try_finish(&mut self, options: &FinishOptions) -> Result<FileInfo, Failure> {
        let writer = self.try_flush().await?;
        let once = Once::from(&writer.turn);
        let info = match writer.call::<FinishWriter>(&(writer.id, options.clone())).await {
            Err(error) if error.is_unsent() => return Err(error.into()),
            // The node may be gone, and the file visible or not.
            Err(_) | Ok(Err(FilesError::Unknown { .. })) => {
                let address = writer.address.clone();
                self.files.failover.demote(&address);
                self.settle(once).await?
            }
            Ok(answer) => answer?,
        };
        self.writer = None;
        Ok(info)
    }

    /// Finds out whether the file became visible, and sees to it that it does not later if it did not.
    async fn settle(&self, once: Once) -> Result<FileInfo, Failure> {
        let attempts = Attempts { class: Class::Call, ..TRANSFER };
        match self.files.failover.call::<Settle, _>(once, Bytes::new(), attempts, |_| false).await {
            Ok((Some(info), _)) => Ok(info),
            Ok((None, _)) => {
                let reason = "the node that stored the file was lost before it was done";
                Err(Failure::Transient(FilesError::Unavailable { reason: reason.to_owned() }))
            }
            Err(error) if error.is_retryable() => {
                Err(Failure::Final(FilesError::Unknown { reason: error.to_string() }))
            }
            Err(error) => Err(Failure::Final(error)),
        }
    }

    /// Has a node take over the checkpoint. A writer that was opened and not answered expires by itself,
    /// so asking again is harmless.
    async fn open(&mut self) -> Result<NodeWriter, Failure> {
        if !self.is_resumable {
            let reason = "the node that took the file is lost, and runs a release that cannot hand \
                          it over; write the file again";
            return Err(Failure::Final(FilesError::Unavailable { reason: reason.to_owned() }));
        }
        let (nodes, turn) = (self.files.failover.nodes(), self.files.sessions.turn());
        let content = &self.checkpoint.content;
        let vouchers = Wallet::new(content, &self.vouchers).show(&content.extents);
        let (target, once) = (self.target.clone(), Once::from(&turn));
        let call =
            ResumeCall { target, checkpoint: self.checkpoint.clone(), key: self.key.clone(), once };
        // A node of an older release can only start a file, and encrypts it by itself.
        let may_be_older = content.extents.is_empty() && self.key.is_none();
        let mut attempts = if self.has_started { TRANSFER } else { SMALL };
        if may_be_older {
            attempts.is_final = |error| error.code == RemoteCode::Unsupported;
        }
        let (place, resumed, makes_checkpoints) = match nodes
            .call::<ResumeWriter>(&call, vouchers, attempts)
            .await
        {
            Ok(reply) => (reply.place, reply.response, true),
            Err(error) if may_be_older && error.remote_code() == Some(RemoteCode::Unsupported) => {
                let (mut request, body) = ((call.target, once), Bytes::new());
                let asked =
                    ask_any_release::<OpenWriter>(&nodes, &mut request, body, SMALL, |it| {
                        it.0.make_former()
                    });
                let reply = asked.await.map_err(Failure::Final)?;
                let resumed = reply.response.map(|writer| Resumed::Writer { writer, key: None });
                (reply.place, resumed, false)
            }
            // All nodes were asked, for as long as is worth it.
            Err(error) => {
                let (Failure::Transient(error) | Failure::Final(error)) = error.into();
                return Err(Failure::Final(error));
            }
        };
        let address = nodes.addresses()[place].clone();
        let (id, key) = match resumed {
            Ok(Resumed::Writer { writer, key }) => (writer, key),
            Ok(Resumed::Lost(error)) => return Err(Failure::Final(error)),
            Err(error) => {
                if is_transient(&error) {
                    self.files.failover.demote(&address);
                }
                return Err(error.into());
            }
        };
        if self.has_started && key != self.key {
            let reason = "the bucket began to encrypt while the file was written; write it again";
            return Err(Failure::Final(FilesError::Unavailable { reason: reason.to_owned() }));
        }
        (self.key, self.has_started) = (key, true);
        let peers = nodes.peers().clone();
        Ok(NodeWriter { peers, address, id, turn, makes_checkpoints, sequence: 0, sent: 0 })
    }
}

impl NodeWriter {
    async fn call<M: Method>(&self, request: &M::Request) -> Result<M::Response, CallError> {
        Ok(self.call_with::<M>(Class::Call, request, Bytes::new()).await?.0)
    }

    async fn call_with<M: Method>(
        &self,
        class: Class,
        request: &M::Request,
        body: Bytes,
    ) -> Result<(M::Response, Bytes), CallError> {
        self.peers.call_address::<M>(&self.address, class, request, body, PIECE_TIMEOUT).await
    }

    /// Sends the next piece; answers how the checkpoint advances, with the vouchers for that.
    async fn send(&mut self, bytes: Bytes) -> Result<Option<(Advance, Bytes)>, Failure> {
        let piece = Piece { writer: self.id, sequence: self.sequence };
        self.sequence += 1;
        if !self.makes_checkpoints {
            self.call_with::<WritePiece>(Class::Bulk, &piece, bytes).await?.0?;
            return Ok(None);
        }
        let (advance, vouchers) = self.call_with::<StorePiece>(Class::Bulk, &piece, bytes).await?;
        Ok(advance?.map(|advance| (advance, vouchers)))
    }
}
