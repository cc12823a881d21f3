//! The primitives of [`FileSystem`] for a process that is no node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use onefold_transport::{
    AnyNode, Attempts, CallError, Class, Method, Peers, Persistence, RemoteCode, Reply, Sessions,
};

use super::direct::DirectReads;
use super::failover::Failover;
use super::methods::{
    Answer, Append, AppendCall, Call, CanShare, ReadChanges, Share, WriteAt, WriteAtCall,
};
use super::reader::{OpenFile, RemoteSource};
use super::vouchers::Wallet;
use super::writer::RemoteWriter;
use crate::api::{
    AppendRequest, Appended, Condition, CopyOptions, FileInfo, FilePath, FileReader, FileSystem,
    FileWriter, FilesError, NativeFiles, RangeSource, Request, Response, WriteTarget,
};
use crate::content::Content;
use crate::journal::{ChangePage, ChangesRequest};
use crate::sessions::{Once, sessions};
use crate::sharing::Sharing;

/// How a small request is tried. It may take longer than a node itself tries.
pub(super) const SMALL: Attempts = Attempts {
    class: Class::Call,
    timeout: Duration::from_secs(30),
    persistence: Persistence::AtLeast { rounds: 3, time: Duration::from_millis(400) },
    is_final: |_| false,
};

/// How a small request is tried that the client can do without at a node of 0.4.0.
pub(super) const IF_KNOWN: Attempts =
    Attempts { is_final: |error| error.code == RemoteCode::Unsupported, ..SMALL };

/// How often readers and writers that wait tell a node that they are still there: several times before
/// a node gives a writer up.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// How often a change is sent while nodes do not know what became of it, and the pause after each time.
const DOUBTS_MAX: usize = 3;
const DOUBT_PAUSE: Duration = Duration::from_millis(200);

/// The file system through any of a list of nodes. Cheap to clone.
#[derive(Clone)]
pub struct RemoteFiles {
    /// For files' bytes, which every node moves.
    pub(super) failover: Failover,
    /// For what the namespace answers: the way is shorter when its leader is asked.
    pub(super) leader: AnyNode,
    pub(super) direct: Arc<DirectReads>,
    pub(super) sessions: Sessions,
    pub(super) keep_alive: Duration,
    /// Whether the last copy or move met a node of 0.4.0.
    pub(super) has_older_node: Arc<AtomicBool>,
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

/// Whether the node does not know the call.
pub(super) fn is_unknown(error: &CallError) -> bool {
    error.remote_code() == Some(RemoteCode::Unsupported)
}

fn check_addresses(nodes: &AnyNode) -> Result<(), FilesError> {
    if nodes.addresses().is_empty() {
        return Err(FilesError::Invalid { reason: "no node's address is given".to_owned() });
    }
    Ok(())
}

/// Asks any node. One of the former release that cannot read the request gets it again as `make_former`
/// leaves it.
pub(super) async fn ask_any_release<M: Method>(
    nodes: &AnyNode,
    request: &mut M::Request,
    body: Bytes,
    attempts: Attempts,
    make_former: fn(&mut M::Request) -> bool,
) -> Result<Reply<M::Response>, FilesError> {
    check_addresses(nodes)?;
    loop {
        match nodes.call::<M>(request, body.clone(), attempts).await {
            Err(error)
                if error.remote_code() == Some(RemoteCode::Invalid) && make_former(request) => {}
            answer => return answer.map_err(|error| files_error(&error)),
        }
    }
}

impl RemoteFiles {
    /// Has the mounts that use it turn to these nodes from now on. Internal to Onefold.
    #[doc(hidden)]
    pub fn set_nodes_of_mounts(&self, addresses: &[String]) {
        self.failover.set_addresses(addresses);
    }

    /// The file system of the cluster whose nodes listen at these addresses, `host:port` each.
    pub fn new(peers: Peers, addresses: Vec<String>) -> Self {
        let failover = Failover::new(AnyNode::new(peers.clone(), addresses.clone()));
        let direct = Arc::new(DirectReads::new(peers.clone()));
        let leader = AnyNode::new(peers, addresses);
        Self {
            failover,
            leader,
            direct,
            sessions: sessions(),
            keep_alive: KEEP_ALIVE,
            has_older_node: Arc::default(),
        }
    }

    /// Sets the interval between the keep-alives of waiting readers and writers, for nodes
    /// that keep garbage for less than the usual ten minutes.
    #[must_use]
    pub fn with_keep_alive(self, keep_alive: Duration) -> Self {
        Self { keep_alive, ..self }
    }

    /// A file as it is now, and the vouchers for its bytes.
    pub(super) async fn find(
        &self,
        bucket: &str,
        key: &str,
    ) -> Result<(FileInfo, OpenFile), FilesError> {
        let (opened, vouchers) =
            self.exchange(Request::Open { bucket: bucket.to_owned(), key: key.to_owned() }).await?;
        let (info, content) = opened.try_into()?;
        let wallet = Wallet::new(&content, &vouchers);
        Ok((info, OpenFile::new(self.clone(), content, wallet)))
    }

    /// One attempt at a request, at any node.
    async fn send(&self, call: &mut (Request, Once)) -> Result<Reply<Answer>, FilesError> {
        if let Some(sharing) = Sharing::of(&call.0) {
            check_addresses(&self.leader)?;
            let answer = self.leader.call::<Share>(call, Bytes::new(), IF_KNOWN).await;
            let is_older = answer.as_ref().is_err_and(is_unknown);
            self.has_older_node.store(is_older, Ordering::Relaxed);
            if !is_older {
                return answer.map_err(|error| files_error(&error));
            }
            Box::pin(self.check_sharing(sharing)).await?;
        }
        let make_former = |call: &mut (Request, Once)| call.0.make_former();
        ask_any_release::<Call>(&self.leader, call, Bytes::new(), SMALL, make_former).await
    }

    /// The response, and the body that came with it.
    async fn exchange(&self, request: Request) -> Result<(Response, Bytes), FilesError> {
        let turn = self.sessions.turn();
        let mut call = (request, Once::from(&turn));
        let mut doubt = None;
        for _ in 0..DOUBTS_MAX {
            let asked = self.send(&mut call).await;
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

    async fn copy(
        &self,
        from: &FilePath,
        to: &FilePath,
        options: CopyOptions,
    ) -> Result<FileInfo, FilesError> {
        let request =
            Request::Copy { from: from.clone(), to: to.clone(), options: options.clone() };
        match self.call(request).await {
            Err(error) if error.is_for_default_key() => self.copy_anew(from, to, options).await,
            response => response?.try_into(),
        }
    }

    async fn rename(
        &self,
        from: &FilePath,
        to: &FilePath,
        condition: Condition,
    ) -> Result<(), FilesError> {
        let request =
            Request::Rename { from: from.clone(), to: to.clone(), condition: condition.clone() };
        match self.call(request).await {
            Err(error) if error.is_for_default_key() && !from.is_directory() => {
                self.move_anew(from, to, condition).await
            }
            response => response?.try_into(),
        }
    }

    async fn open(&self, bucket: &str, key: &str) -> Result<FileReader, FilesError> {
        let (info, file) = self.find(bucket, key).await?;
        let source = RemoteSource::named(file, bucket, key, info.clone());
        Ok(FileReader::new(info, Arc::new(source)))
    }

    async fn changes(&self, request: ChangesRequest) -> Result<ChangePage, FilesError> {
        check_addresses(&self.leader)?;
        match self.leader.call::<ReadChanges>(&request, Bytes::new(), SMALL).await {
            Ok(reply) => reply.response,
            Err(error) if is_unknown(&error) => {
                let reason = "the nodes run a release without journals of changes; upgrade them";
                Err(FilesError::Invalid { reason: reason.to_owned() })
            }
            Err(error) => Err(files_error(&error)),
        }
    }

    async fn writer(&self, target: WriteTarget) -> Result<Box<dyn FileWriter>, FilesError> {
        RemoteWriter::start(self.clone(), target).await
    }

    fn source(&self, content: Content) -> Result<Arc<dyn RangeSource>, FilesError> {
        let file = OpenFile::new(self.clone(), content, Wallet::default());
        Ok(Arc::new(RemoteSource::unnamed(file)))
    }

    async fn append(&self, request: AppendRequest, bytes: Bytes) -> Result<Appended, FilesError> {
        let turn = self.sessions.turn();
        let call = AppendCall { request, once: Once::from(&turn), is_forwarded: false };
        let make_former = |it: &mut AppendCall| it.request.options.condition.make_former();
        self.failover.change::<Append, _>(call, bytes, make_former).await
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
        self.failover.change::<WriteAt, _>(call, bytes, |_| false).await
    }

    async fn can_share(&self, from: &FilePath, to: &FilePath) -> Result<bool, FilesError> {
        check_addresses(&self.leader)?;
        let folders = (from.clone(), to.clone());
        match self.leader.call::<CanShare>(&folders, Bytes::new(), IF_KNOWN).await {
            Ok(reply) => reply.response,
            Err(error) if is_unknown(&error) => Ok(!self.encrypts_by_default(to).await?),
            Err(error) => Err(files_error(&error)),
        }
    }
}

#[cfg(test)]
mod tests {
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
