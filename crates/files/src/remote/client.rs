//! The primitives of [`FileSystem`] for a process that is no node.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use onefold_transport::{
    AnyNode, Attempts, CallError, Class, Method, Peers, Persistence, RemoteCode, Reply, Sessions,
    Turn,
};

use super::methods::{
    Answer, Append, AppendCall, Call, OpenWriter, ReadExtents, Settle, WriteAt, WriteAtCall,
};
use super::vouchers::Wallet;
use super::writer::{Connection, RemoteWriter};
use crate::api::limits::PIECE_BYTES_MAX;
use crate::api::{
    AppendRequest, Appended, ByteStream, FileInfo, FilePath, FileReader, FileSystem, FileWriter,
    FilesError, NativeFiles, RangeSource, Request, Response, WriteTarget,
};
use crate::content::{Content, Extent, PIECES_AHEAD, Pieces, class, inline, pieces, until_error};
use crate::sessions::{Once, sessions};

/// How a small request is tried. It may take longer than a node itself tries.
const SMALL: Attempts = Attempts {
    class: Class::Call,
    timeout: Duration::from_secs(30),
    persistence: Persistence::AtLeast { rounds: 3, time: Duration::from_millis(400) },
    is_final: |_| false,
};

/// How long a piece may take.
pub(super) const PIECE_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a change is sent while nodes do not know what became of it, and the pause after each time.
const DOUBTS_MAX: usize = 3;
const DOUBT_PAUSE: Duration = Duration::from_millis(200);

/// The file system through any of a list of nodes. Cheap to clone.
#[derive(Clone)]
pub struct RemoteFiles {
    /// For files' bytes, which every node moves.
    carrier: AnyNode,
    /// For what the namespace answers: the way is shorter when its leader is asked.
    leader: AnyNode,
    sessions: Sessions,
}

/// What a call's error means to the user of files.
pub(super) fn files_error(error: &CallError) -> FilesError {
    let reason = error.to_string();
    match error {
        CallError::Overloaded { .. } => FilesError::Overloaded { reason },
        error if error.is_unsent() => FilesError::Unavailable { reason },
        CallError::Remote(error) if error.code == RemoteCode::Denied => {
            FilesError::Invalid { reason: error.message.clone() }
        }
        CallError::Remote(error) if error.code == RemoteCode::Unavailable => {
            FilesError::Unavailable { reason }
        }
        CallError::Remote(_) => FilesError::Internal { reason },
        _ => FilesError::Unknown { reason },
    }
}

async fn ask<M: Method>(
    nodes: &AnyNode,
    mut request: M::Request,
    body: Bytes,
    attempts: Attempts,
) -> Result<Reply<M::Response>, FilesError> {
    ask_any_release::<M>(nodes, &mut request, body, attempts, |_| false).await
}

/// As [`ask`]. A node of the former release that cannot read the request gets it again as `make_former` leaves it.
async fn ask_any_release<M: Method>(
    nodes: &AnyNode,
    request: &mut M::Request,
    body: Bytes,
    attempts: Attempts,
    make_former: fn(&mut M::Request) -> bool,
) -> Result<Reply<M::Response>, FilesError> {
    if nodes.addresses().is_empty() {
        return Err(FilesError::Invalid { reason: "no node's address is given".to_owned() });
    }
    loop {
        match nodes.call::<M>(request, body.clone(), attempts).await {
            Err(error)
                if error.remote_code() == Some(RemoteCode::Invalid) && make_former(request) => {}
            answer => return answer.map_err(|error| files_error(&error)),
        }
    }
}

impl RemoteFiles {
    /// The file system of the cluster whose nodes listen at these addresses, `host:port` each.
    pub fn new(peers: Peers, addresses: Vec<String>) -> Self {
        let carrier = AnyNode::new(peers.clone(), addresses.clone());
        Self { carrier, leader: AnyNode::new(peers, addresses), sessions: sessions() }
    }

    /// Finds out whether a file became visible, and sees to it that it does not later if it did not.
    pub(super) async fn settle(&self, turn: &Turn) -> Result<FileInfo, FilesError> {
        let settled = ask::<Settle>(&self.carrier, turn.into(), Bytes::new(), SMALL).await?;
        let reason = "the node that stored the file was lost before it was done; write it again";
        settled.response?.ok_or_else(|| FilesError::Unavailable { reason: reason.to_owned() })
    }

    async fn send<M: Method>(
        &self,
        mut request: M::Request,
        bytes: Bytes,
        make_former: fn(&mut M::Request) -> bool,
    ) -> Result<M::Response, FilesError> {
        let attempts = Attempts { class: class(bytes.len()), timeout: PIECE_TIMEOUT, ..SMALL };
        let asked = ask_any_release::<M>(&self.carrier, &mut request, bytes, attempts, make_former);
        Ok(asked.await?.response)
    }

    async fn read(&self, extents: Vec<Extent>, vouchers: Bytes) -> Result<Bytes, FilesError> {
        let wanted: u64 = extents.iter().map(|extent| u64::from(extent.length)).sum();
        let attempts = Attempts { class: Class::Bulk, timeout: PIECE_TIMEOUT, ..SMALL };
        let Reply { response, body, .. } =
            ask::<ReadExtents>(&self.carrier, extents, vouchers, attempts).await?;
        response?;
        if body.len() as u64 == wanted {
            return Ok(body);
        }
        let reason = format!("{} bytes came instead of {wanted}", body.len());
        Err(FilesError::Internal { reason })
    }

    /// The response, and the body that came with it.
    async fn exchange(&self, request: Request) -> Result<(Response, Bytes), FilesError> {
        let turn = self.sessions.turn();
        let mut call = (request, Once::from(&turn));
        let mut doubt = None;
        for _ in 0..DOUBTS_MAX {
            let asked =
                ask_any_release::<Call>(&self.leader, &mut call, Bytes::new(), SMALL, |it| {
                    it.0.make_former()
                })
                .await;
            // That nobody answers now says nothing about the attempt before.
            let reply = asked.map_err(|error| doubt.take().unwrap_or(error))?;
            let Answer { answer, is_leader } = reply.response;
            self.leader.prefer_leader(reply.place, is_leader);
            match answer {
                // The node does not know what became of it: another one may.
                Err(error @ FilesError::Unknown { .. }) => doubt = Some(error),
                Err(error) if error.is_retryable() && doubt.is_some() => {}
                answer => return Ok((answer?, reply.body)),
            }
            tokio::time::sleep(DOUBT_PAUSE).await;
        }
        Err(doubt.expect("only doubts are asked about again"))
    }
}

#[async_trait]
impl FileSystem for RemoteFiles {
    async fn call(&self, request: Request) -> Result<Response, FilesError> {
        Ok(self.exchange(request).await?.0)
    }

    async fn open(&self, bucket: &str, key: &str) -> Result<FileReader, FilesError> {
        let (opened, vouchers) =
            self.exchange(Request::Open { bucket: bucket.to_owned(), key: key.to_owned() }).await?;
        let (info, content) = opened.try_into()?;
        let wallet = Wallet::new(&content, &vouchers).into();
        Ok(FileReader::new(
            info,
            Arc::new(RemoteSource { files: self.clone(), content: Arc::new(content), wallet }),
        ))
    }

    async fn writer(&self, target: WriteTarget) -> Result<Box<dyn FileWriter>, FilesError> {
        let turn = self.sessions.turn();
        let mut request = (target, Once::from(&turn));
        // A writer that was opened and not answered expires by itself: asking again is harmless.
        let opened =
            ask_any_release::<OpenWriter>(&self.carrier, &mut request, Bytes::new(), SMALL, |it| {
                it.0.make_former()
            })
            .await?;
        let connection = Connection {
            peers: self.carrier.peers().clone(),
            address: self.carrier.addresses()[opened.place].clone(),
            writer: opened.response?,
        };
        Ok(Box::new(RemoteWriter::new(self.clone(), turn, connection)))
    }

    fn source(&self, content: Content) -> Result<Arc<dyn RangeSource>, FilesError> {
        Ok(Arc::new(RemoteSource {
            files: self.clone(),
            content: content.into(),
            wallet: Arc::default(),
        }))
    }

    async fn append(&self, request: AppendRequest, bytes: Bytes) -> Result<Appended, FilesError> {
        let turn = self.sessions.turn();
        let call = AppendCall { request, once: Once::from(&turn), is_forwarded: false };
        self.send::<Append>(call, bytes, |it| it.request.options.condition.make_former()).await?
    }
}

#[async_trait]
impl NativeFiles for RemoteFiles {
    async fn write_at(
        &self,
        file: &FilePath,
        offset: u64,
        bytes: Bytes,
    ) -> Result<FileInfo, FilesError> {
        let turn = self.sessions.turn();
        let call = WriteAtCall { file: file.clone(), offset, once: Once::from(&turn) };
        self.send::<WriteAt>(call, bytes, |_| false).await?
    }
}

/// The content of a file that was opened through a node: any node reads it.
struct RemoteSource {
    files: RemoteFiles,
    content: Arc<Content>,
    wallet: Arc<Wallet>,
}

impl RangeSource for RemoteSource {
    fn read(&self, range: Range<u64>) -> ByteStream {
        let (first, pieces) = pieces(self.content.clone(), range);
        let (files, wallet) = (self.files.clone(), self.wallet.clone());
        let reads = batches(pieces).map(move |batch| {
            let (files, vouchers) = (files.clone(), wallet.show(&batch));
            async move { files.read(batch, vouchers).await }
        });
        let rest = futures::stream::iter(reads).buffered(PIECES_AHEAD);
        until_error(inline(first).chain(rest).boxed())
    }
}

/// Pieces that are fetched with one call: as many as fill one.
fn batches(pieces: Pieces) -> impl Iterator<Item = Vec<Extent>> {
    let mut pieces = pieces.peekable();
    std::iter::from_fn(move || {
        let mut batch = vec![pieces.next()?];
        let mut bytes = batch[0].length as usize;
        while let Some(piece) =
            pieces.next_if(|piece| bytes + piece.length as usize <= PIECE_BYTES_MAX)
        {
            bytes += piece.length as usize;
            batch.push(piece);
        }
        Some(batch)
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use onefold_transport::{
        Identity, IdentityCell, Limits, RemoteCode, RemoteError, Router, Server,
    };

    use super::*;

    #[tokio::test]
    async fn a_doubt_stays_when_no_node_answers_afterwards() {
        let doubt = || FilesError::Unknown { reason: "the leader was lost".to_owned() };
        let mut router = Router::default();
        router.answer(Call, &Arc::new(AtomicBool::new(false)), move |was_asked, _| async move {
            match was_asked.swap(true, Ordering::Relaxed) {
                false => Ok(Answer { answer: Err(doubt()), is_leader: false }),
                true => Err(RemoteError::new(RemoteCode::Overloaded, "busy")),
            }
        });
        let server = Server::bind("127.0.0.1:0").await.unwrap();
        let addresses = vec![server.local_address().to_string()];
        let identity = Arc::new(IdentityCell::new(Identity::CLIENT));
        tokio::spawn(server.serve(identity.clone(), router, Default::default()));
        let files = RemoteFiles::new(Peers::new(identity, Limits::default()), addresses);
        assert_eq!(files.create_bucket("bucket").await, Err(doubt()));
    }
}
