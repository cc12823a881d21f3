//! The calls of a mount: each is repeated, at one node after the other, until it is answered or its time is up.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use onefold_transport::Refusal::Untrusted;
use onefold_transport::{Attempts, CallError, Class, Method, RemoteCode};
use onefold_types::Timestamp;
use onefold_types::retry::RetryPolicy;
use tokio::time::{sleep, timeout};

use super::client::{RemoteFiles, SMALL, files_error};
use super::failover::{Failover, is_transient};
use super::methods::{
    AskMount, AskMountStale, ChangeMount, EvictMount, ListMounts, MountAnswer, StoreForMount,
};
use super::reader::{OpenFile, RemoteSource};
use super::stale::StaleReads;
use super::vouchers::Wallet;
use crate::api::{Attributes, FileInfo, FileReader, FilesError, RangeSource, sectors};
use crate::content::{Content, Extent, class, extents_in};
use crate::encryption::{SealingKey, needs_customer_key};
use crate::mount::{
    MountCommand, MountId, Mounts, Nanos, Operation, Outcome, Question, Refusal, Token,
};
use crate::sessions::Once;

/// Longer than most changes of a leader take.
const HEDGE_DELAY: Duration = Duration::from_secs(3);

/// How often an edit is sent whose bytes a chunk has lost. The node stores those that come with it anew.
const SENDS_MAX: usize = 3;

/// Why a call of a mount has no answer.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MountError {
    /// The cluster has refused it.
    #[error(transparent)]
    Files(FilesError),
    /// The login lacks a right.
    #[error("{0}")]
    Denied(String),
    /// Its time is up. A change may still be carried out.
    #[error("the cluster has not answered for {0:?}; see `onefold status`")]
    Unanswered(Duration),
    /// The node cannot decode it.
    #[error(transparent)]
    Unreadable(FilesError),
}

/// One bucket as a mount reaches it. Internal to Onefold.
pub struct MountClient {
    files: RemoteFiles,
    bucket: String,
    timeout: Duration,
    has_met_former: AtomicBool,
    stale: Option<StaleReads>,
}

/// Bytes in the cluster, which stay there until this is dropped.
pub struct StoredBytes {
    reader: FileReader,
    source: Arc<dyn RangeSource>,
    content: Arc<Content>,
    wallet: Arc<Wallet>,
    timeout: Duration,
}

type Answer = Result<(Outcome, Option<StoredBytes>), MountError>;

/// Repeats an attempt while it fails for now.
async fn persist<T, F: Future<Output = Result<T, MountError>>>(
    time: Duration,
    attempt: impl Fn() -> F,
) -> Result<T, MountError> {
    let attempts = async {
        let mut backoff = RetryPolicy::ELECTION.backoff();
        loop {
            match attempt().await {
                Err(MountError::Files(error)) if is_transient(&error) => {
                    tracing::debug!(%error, "a mount tries again")
                }
                answer => return answer,
            }
            sleep(backoff.next_pause()).await;
        }
    };
    timeout(time, attempts).await.unwrap_or(Err(MountError::Unanswered(time)))
}

/// All that a reader has to know of stored bytes.
fn info_of(content: &Content, attributes: Attributes) -> FileInfo {
    let size = sectors::file_size(&attributes, content);
    FileInfo { size, etag: String::new(), modified: Timestamp::ZERO, attributes }
}

impl From<CallError> for MountError {
    fn from(error: CallError) -> Self {
        match error.remote_code() {
            Some(RemoteCode::Denied) => Self::Denied(error.to_string()),
            None if matches!(error, CallError::Refused { reason: Untrusted(_), .. }) => {
                Self::Denied(error.to_string())
            }
            Some(RemoteCode::Unsupported) => {
                let reason = "the nodes run a release without mounts; upgrade them".to_owned();
                Self::Files(FilesError::Invalid { reason })
            }
            Some(RemoteCode::Invalid) => Self::Unreadable(files_error(&error)),
            _ => Self::Files(FilesError::Unknown { reason: error.to_string() }),
        }
    }
}

impl StoredBytes {
    /// The plain bytes of a range.
    ///
    /// # Errors
    /// When they cannot be read in time, or their chunk is gone.
    pub async fn read(&self, range: Range<u64>) -> Result<Bytes, MountError> {
        if needs_customer_key(&self.reader.info().attributes) {
            return Err(MountError::Denied(
                "the file is encrypted with a client's key; read it through S3".to_owned(),
            ));
        }
        persist(self.timeout, async || {
            self.reader.read_bytes(range.clone()).await.map_err(MountError::Files)
        })
        .await
    }

    /// Where all of them are.
    pub fn content(&self) -> &Content {
        &self.content
    }

    /// The same bytes as sectors that this key has sealed.
    #[must_use]
    pub fn sealed_with(self, key: &SealingKey) -> Self {
        let reader = FileReader::new(info_of(&self.content, key.attributes()), self.source.clone());
        Self { reader, ..self }
    }

    /// Where a range of the stored bytes lies, but for the bytes that came with the record.
    pub fn extents(&self, range: Range<u64>) -> Vec<Extent> {
        extents_in(&self.content, range)
    }
}

impl MountClient {
    /// A call fails after `timeout`.
    pub fn new(files: RemoteFiles, bucket: String, timeout: Duration) -> Self {
        Self { files, bucket, timeout, has_met_former: false.into(), stale: None }
    }

    /// Lets a mount that only reads miss the changes of this last span of time.
    #[must_use]
    pub fn with_staleness(self, staleness: Option<Duration>) -> Self {
        Self { stale: staleness.map(|age| StaleReads::new(&self.files, age)), ..self }
    }

    async fn call<M: Method<Response = Result<MountAnswer, FilesError>>>(
        &self,
        request: &M::Request,
        body: Bytes,
        class: Class,
    ) -> Result<(MountAnswer, Bytes), MountError> {
        self.call_at::<M>(&self.files.failover, request, body, class).await
    }

    async fn call_at<M: Method<Response = Result<MountAnswer, FilesError>>>(
        &self,
        failover: &Failover,
        request: &M::Request,
        body: Bytes,
        class: Class,
    ) -> Result<(MountAnswer, Bytes), MountError> {
        let attempt = || async {
            let nodes = failover.nodes();
            let reply = nodes.call::<M>(request, body.clone(), Attempts { class, ..SMALL }).await?;
            match &reply.response {
                // Stale answers are as quick at the first node, which is in the mount's zone.
                Ok(_) if self.stale.is_some() => {}
                Ok(answer) => nodes.prefer_leader(reply.place, answer.is_leader),
                // It may be cut off from the others.
                Err(error) if is_transient(error) => {
                    failover.demote(&nodes.addresses()[reply.place])
                }
                Err(_) => {}
            }
            Ok((reply.response.map_err(MountError::Files)?, reply.body))
        };
        persist(self.timeout, || Self::hedged(failover, class, attempt)).await
    }

    /// Makes a second attempt at the next node beside one that takes long. A node that is cut off from the others
    /// says so only after a time in which the mount's lease runs out.
    async fn hedged<F: Future>(
        failover: &Failover,
        class: Class,
        attempt: impl Fn() -> F,
    ) -> F::Output {
        let nodes = failover.nodes();
        // Many bytes take long on a slow link, and longer if they are sent twice.
        if nodes.addresses().len() < 2 || matches!(class, Class::Bulk) {
            return attempt().await;
        }
        let asked = &nodes.addresses()[nodes.preferred()];
        let second = async {
            sleep(HEDGE_DELAY).await;
            failover.demote(asked);
            Box::pin(attempt()).await
        };
        tokio::select! {
            biased;
            answer = attempt() => answer,
            answer = second => answer,
        }
    }

    fn stored(&self, content: Content, vouchers: &[u8], attributes: Attributes) -> StoredBytes {
        let info = info_of(&content, attributes);
        let wallet = Wallet::new(&content, vouchers);
        let files = self.stale.as_ref().map_or(&self.files, |stale| &stale.files);
        let file = OpenFile::new(files.clone(), content, wallet);
        let (content, wallet) = (file.content.clone(), file.wallet.clone());
        let source: Arc<dyn RangeSource> = Arc::new(RemoteSource::unnamed(file));
        let reader = FileReader::new(info, source.clone());
        StoredBytes { reader, source, content, wallet, timeout: self.timeout }
    }

    /// A read, which is linearizable unless the mount accepts staleness. The content of a file that it opens is moved into the second of the results.
    ///
    /// # Errors
    /// `NoSuchBucket`, and those of any call.
    pub async fn ask(&self, question: Question) -> Answer {
        let (mut answer, vouchers) = self.send_question(question).await?;
        let Outcome::Opened { info, content, .. } = &mut answer.outcome else {
            return Ok((answer.outcome, None));
        };
        let stored = self.stored(std::mem::take(content), &vouchers, info.attributes.clone());
        Ok((answer.outcome, Some(stored)))
    }

    async fn send_question(&self, question: Question) -> Result<(MountAnswer, Bytes), MountError> {
        if let Some(stale) = &self.stale {
            let request = (self.bucket.clone(), question.clone(), stale.age);
            let failover = &stale.files.failover;
            failover.set_addresses(self.files.failover.nodes().addresses());
            stale.try_to_return(&request);
            match self.call_at::<AskMountStale>(failover, &request, Bytes::new(), Class::Call).await
            {
                // A node of 0.4.0 has only fresh answers.
                Err(MountError::Files(FilesError::Invalid { .. })) => {}
                answer => return answer,
            }
        }
        self.call::<AskMount>(&(self.bucket.clone(), question), Bytes::new(), Class::Call).await
    }

    /// Carries out an operation at most once, whose extents are those of `sources`. Also answers the bytes of its
    /// pieces that the node has stored.
    ///
    /// # Errors
    /// `QuotaExceeded`, `NoSpace`, and those of any call.
    pub async fn change(
        &self,
        (token, now): (Token, Nanos),
        operation: Operation,
        sources: Vec<&StoredBytes>,
    ) -> Answer {
        let extents =
            Vec::from_iter(operation.pieces().iter().flat_map(|it| it.extents.iter().copied()));
        let vouchers = Wallet::joined(sources.iter().map(|it| &*it.wallet)).show(&extents);
        let class = class(operation.pieces().iter().map(|it| it.bytes.len()).sum());
        let command = MountCommand { bucket: self.bucket.clone(), token, now, operation };
        let lost = Outcome::Refused(Refusal::BytesLost);
        for _ in 0..SENDS_MAX {
            let turn = self.files.sessions.turn();
            let (answer, vouchers) =
                self.send(command.clone(), Once::from(&turn), vouchers.clone(), class).await?;
            if answer.outcome != lost {
                let stored = Some(answer.stored).filter(|it| !it.extents.is_empty());
                return Ok((
                    answer.outcome,
                    stored.map(|it| self.stored(it, &vouchers, Attributes::default())),
                ));
            }
        }
        Ok((lost, None))
    }

    /// A node of release 0.3.0 that cannot read the command gets its former form, under the same name.
    async fn send(
        &self,
        mut command: MountCommand,
        once: Once,
        vouchers: Bytes,
        class: Class,
    ) -> Result<(MountAnswer, Bytes), MountError> {
        if command.operation.needs_journal() && !self.has_met_former.load(Relaxed) {
            match self.call::<ChangeMount>(&(command.clone(), once), vouchers.clone(), class).await
            {
                Err(MountError::Unreadable(_)) => self.has_met_former.store(true, Relaxed),
                answer => return answer,
            }
        }
        let Some(former) = command.operation.into_former() else {
            let done = MountAnswer {
                outcome: Outcome::Done,
                stored: Content::default(),
                is_leader: false,
            };
            return Ok((done, Bytes::new()));
        };
        command.operation = former;
        let is_exclusive = command.operation.is_of_exclusive_mount();
        match self.call::<ChangeMount>(&(command, once), vouchers, class).await {
            Err(MountError::Unreadable(_)) if is_exclusive => {
                let reason = "a node runs a release without exclusive mounts; upgrade it".into();
                Err(MountError::Files(FilesError::Invalid { reason }))
            }
            answer => answer,
        }
    }

    /// The mount that alone writes to the bucket.
    ///
    /// # Errors
    /// Those of any call.
    pub async fn exclusive_mount(&self) -> Result<Option<MountId>, MountError> {
        match self.ask(Question::ExclusiveMount).await {
            Ok((Outcome::ExclusiveMount(mount), _)) => Ok(mount),
            // Beside a node of release 0.3.0 there is none.
            Ok(_) | Err(MountError::Unreadable(_)) => Ok(None),
            Err(MountError::Files(FilesError::NoSuchBucket { .. })) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Stores bytes for the file of a key.
    ///
    /// # Errors
    /// `NoSpace`, and those of any call.
    pub async fn store(&self, key: String, bytes: Bytes) -> Result<StoredBytes, MountError> {
        let class = class(bytes.len());
        let (answer, vouchers) =
            self.call::<StoreForMount>(&(self.bucket.clone(), key), bytes, class).await?;
        Ok(self.stored(answer.stored, &vouchers, Attributes::default()))
    }
}

impl RemoteFiles {
    /// The mounts of all machines.
    ///
    /// # Errors
    /// When the namespace does not answer.
    pub async fn mounts(&self) -> Result<Mounts, MountError> {
        let attempts = Attempts { is_final: |it| it.code == RemoteCode::Unsupported, ..SMALL };
        self.leader
            .call::<ListMounts>(&(), Bytes::new(), attempts)
            .await?
            .response
            .map_err(MountError::Files)
    }

    /// Ends the lease of a mount for good, and frees its locks.
    ///
    /// # Errors
    /// When there is no such mount, or the namespace does not answer.
    pub async fn evict_mount(&self, bucket: String, mount: MountId) -> Result<(), MountError> {
        self.leader
            .call::<EvictMount>(&(bucket, mount), Bytes::new(), SMALL)
            .await?
            .response
            .map_err(MountError::Files)
    }
}
