//! The primitives of [`FileSystem`] on a node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use onefold_files_client::router::Groups;
use onefold_files_host::Host;
use onefold_files_namespace::{
    Command, FileRecord, Found, Lookup, NewRecords, Presumption, Query, Reply, Work, WriteTargetExt,
};
use onefold_replica::Consistency;
use onefold_transport::Peers;
use onefold_types::{ClusterTime, Feature, NodeId, Timestamp};

use super::named_keys::KeyringSlot;
use super::sectors::Change;
use crate::api::journal::{ChangePage, ChangesRequest};
use crate::api::limits::PIECE_BYTES_MAX;
use crate::api::{
    AppendRequest, Appended, FileInfo, FileReader, FileSystem, FileWriter, FilesError,
    FilesMetrics, RangeSource, Request, Response, VersionedFiles, WriteTarget,
};
use crate::commands::Commands;
use crate::content::{Content, class};
use crate::durations::FilesDurations;
use crate::encryption::{FileKey, Keyring, WHOLE, conceal, no_appends};
use crate::groups::NamespaceGroups;
use crate::host::NodeHost;
use crate::master::Leader;
use crate::read::{ChunkReader, Counts, LocalSource, OpenFiles};
use crate::remote::methods::{Append, AppendCall};
use crate::sessions::Once;
use crate::storage::Storage;
use crate::versioned::{Hosted, RECENT};
use crate::write::{
    Appender, Appenders, HeldChunks, LocalWriter, PieceWriter, Pools, check_append,
};

/// The longest that a client waits for a change with one call: less than it waits for an answer.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// How long the node on which a file's appends meet may take, before this one appends.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(3);

/// The file system on a node. Cheap to clone; all clones share the node's open chunks.
#[derive(Clone)]
pub struct LocalFiles {
    pub(super) commands: Commands,
    pub(super) pools: Pools,
    pub(super) held: HeldChunks,
    pub(super) open: OpenFiles,
    pub(super) reader: ChunkReader,
    pub(super) leader: Leader,
    pub(super) appender: Appender,
    pub(super) appenders: Arc<Appenders>,
    pub(super) peers: Peers,
    pub(super) mount_counts: Arc<parking_lot::Mutex<super::MountMetrics>>,
    pub(super) keyring: Arc<KeyringSlot>,
    pub(super) packing_counts: Arc<super::packing::PackingCounts>,
    pub(super) check_rounds: Arc<super::check_rounds::Rounds>,
    pub(super) direct_read_bytes: Arc<std::sync::atomic::AtomicU64>,
    /// See [`for_gateway`](Self::for_gateway).
    pub(super) caller_reads_settings: bool,
}

impl LocalFiles {
    /// The same file system for a caller that begins each request with a linearizable read of the
    /// bucket's settings. Its writes do not ask the leader for them a second time.
    #[must_use]
    pub fn for_gateway(&self) -> Arc<dyn VersionedFiles> {
        Arc::new(Self { caller_reads_settings: true, ..self.clone() })
    }

    /// The same file system for one change, which is carried out once under this name.
    pub(crate) fn named(&self, once: Once) -> Self {
        Self { commands: self.commands.named(once), ..self.clone() }
    }

    /// The same file system for changes that have no names yet.
    pub(super) fn unnamed(&self) -> Self {
        Self { commands: self.commands.unnamed(), ..self.clone() }
    }

    /// What the change of this name did to a file; `None` if it was not carried out, and then it never
    /// will be.
    pub(crate) async fn settle(&self, once: Once) -> Result<Option<FileInfo>, FilesError> {
        match self.commands.run_once(&Command::Settle, once).await? {
            Reply::Done => Ok(None),
            reply => reply.into_response()?.try_into().map(Some),
        }
    }

    /// Whether this node leads the namespace's group, as far as it knows: for work that one node does
    /// for all.
    pub fn leads(&self) -> bool {
        self.host().term().is_some()
    }

    /// Whether a client would save a hop by asking another node. With several groups no node is best, and with several
    /// zones a client that looked for the leader would take its reads out of its zone.
    pub(crate) fn is_best_for_clients(&self) -> bool {
        self.leads() || self.groups().has_several() || self.peers.has_other_zones()
    }

    /// Whether it [leads](Self::leads), and the namespace takes writes.
    pub fn leads_open_namespace(&self) -> bool {
        self.leads() && Query(&self.host().view()).check_open().is_ok()
    }

    /// The groups of the namespace on this node.
    pub fn groups(&self) -> &Arc<NamespaceGroups> {
        self.commands.groups()
    }

    /// Numbers of this node.
    pub fn metrics(&self) -> FilesMetrics {
        let Counts { reads, hedged, hedges_won, .. } = self.reader.counts();
        FilesMetrics { reads, reads_hedged: hedged, hedges_won, ..self.leader.metrics() }
    }

    /// How long operations have taken on this node.
    pub fn durations(&self) -> FilesDurations {
        FilesDurations::new(self.commands.histograms(), self.host().0.chunks.store().histograms())
    }

    /// Has every node that answers read and verify all file data that it holds; says when each began.
    /// [`ServerUsage::scrub`](crate::ServerUsage::scrub) shows how far they are.
    ///
    /// # Errors
    /// When the namespace has no leader.
    pub async fn scrub(&self) -> Result<BTreeMap<NodeId, Timestamp>, FilesError> {
        self.leader.scrub().await
    }

    /// A file's description and where its bytes are.
    pub(crate) async fn find(&self, bucket: &str, key: &str) -> Result<FileRecord, FilesError> {
        let lookup = Lookup::File(bucket.to_owned(), key.to_owned());
        self.commands.look_up(lookup, Consistency::Linearizable).await
    }

    /// How fresh the state is in which a new write finds its bucket's settings: it has all that was acknowledged.
    pub(super) fn settings_consistency(&self) -> Consistency {
        if self.caller_reads_settings { RECENT } else { Consistency::Linearizable }
    }

    /// A writer that stores bytes as they come, and the key with which the caller has to encrypt them.
    /// A file that is resumed keeps the `key` that it was begun with.
    pub(crate) async fn open_writer(
        &self,
        mut target: WriteTarget,
        key: Option<FileKey>,
    ) -> Result<(LocalWriter, Option<FileKey>), FilesError> {
        target.validate()?;
        let consistency = match target {
            // Where a file ends changes too often for a state that lags.
            WriteTarget::Record { .. } => Consistency::Linearizable,
            _ => self.settings_consistency(),
        };
        // The command checks it again; this is so that nobody sends bytes in vain.
        let (encrypts, storage): (bool, Storage) =
            self.commands.look_up(Lookup::Target(target.clone()), consistency).await?;
        let key = match (&mut target, key) {
            (WriteTarget::File { options, .. }, Some(key)) => {
                key.keep(&mut options.attributes, None);
                Some(key)
            }
            (WriteTarget::File { options, .. }, None)
                if !options.attributes.is_encrypted() && encrypts =>
            {
                Some(FileKey::create(&mut options.attributes, None))
            }
            (WriteTarget::Record { bucket, key, options, .. }, _)
                if encrypts
                    || options.attributes.is_encrypted()
                    || self.is_encrypted(bucket, key).await? =>
            {
                return Err(no_appends());
            }
            _ => None,
        };
        if let WriteTarget::File { bucket, options, .. } = &mut target {
            conceal(&mut options.attributes);
            if key.is_some()
                && let Some(wrapping) = self.default_key(bucket).await?
            {
                wrapping.protect(&mut options.attributes);
            }
        }
        let pieces = self.pools.writer(bucket_of(&target), storage, &self.held);
        let mut writer = LocalWriter::new(self.commands.clone(), pieces, target);
        if key.is_some() {
            // The caller sees the plaintext, and supplies the ETag.
            writer.skip_md5();
        }
        Ok((writer, key))
    }

    async fn small_writer(
        &self,
        target: WriteTarget,
        commands: Commands,
    ) -> Result<Box<dyn FileWriter>, FilesError> {
        target.validate()?;
        let pieces = PieceWriter::new(self.pools.of_bucket(bucket_of(&target)).await, &self.held);
        Ok(Box::new(LocalWriter::new(commands, pieces, target)))
    }

    /// This node, to the core.
    pub(crate) fn host(&self) -> &NodeHost {
        &self.leader.host
    }

    /// Reads chunks on behalf of this node.
    pub(crate) fn reader(&self) -> &ChunkReader {
        &self.reader
    }

    /// Appends records once, on the node where small appends to their file meet.
    pub(crate) fn append_call(
        &self,
        mut call: AppendCall,
        bytes: Bytes,
    ) -> BoxFuture<'_, Result<Appended, FilesError>> {
        Box::pin(async move {
            check_append(&call.request, &bytes)?;
            let mut doubt = None;
            let may_forward = bytes.len() < PIECE_BYTES_MAX && !call.is_forwarded;
            if let Some(node) = may_forward.then(|| self.other_appender(&call.request)).flatten() {
                call.is_forwarded = true;
                let class = class(bytes.len());
                let there =
                    self.peers.call::<Append>(node, class, &call, bytes.clone(), FORWARD_TIMEOUT);
                match there.await {
                    Ok((answer, _)) => return answer,
                    // Whatever became of it there, it is carried out once.
                    Err(error) => {
                        tracing::info!(%node, %error, "appending on this node instead");
                        self.appenders.note_failure(node);
                        doubt = (!error.is_unsent()).then(|| error.to_string());
                    }
                }
            }
            match (self.append_here(call, bytes).await, doubt) {
                (Err(error), Some(reason)) if error.is_retryable() => {
                    Err(FilesError::Unknown { reason })
                }
                (appended, _) => appended,
            }
        })
    }

    async fn append_here(&self, call: AppendCall, bytes: Bytes) -> Result<Appended, FilesError> {
        let AppendCall { request, once, .. } = call;
        let brings_key = request.options.attributes.is_encrypted();
        if !brings_key && !self.is_secret(&request.bucket, &request.key).await? {
            return self.appender.append(request, bytes, once).await;
        }
        let AppendRequest { bucket, key, lengths, options, offset } = request;
        let records = NewRecords { lengths, options, offset };
        let change = Change::Append(&records, &bytes);
        let reply = self.named(once).change_sectors((&bucket, &key), change).await?;
        self.appender.appended((bucket, key), reply)
    }

    /// The node on which the appends to a file meet, unless it is this one.
    fn other_appender(&self, request: &AppendRequest) -> Option<NodeId> {
        let host = self.host();
        let staying = &host.hosts() - &host.leaving();
        let chosen = self.appenders.choose((&request.bucket, &request.key), staying.into_iter());
        chosen.filter(|node| *node != host.node())
    }
}

fn bucket_of(target: &WriteTarget) -> &str {
    let (WriteTarget::File { bucket, .. }
    | WriteTarget::Part { bucket, .. }
    | WriteTarget::Record { bucket, .. }) = target;
    bucket
}

#[async_trait]
impl FileSystem for LocalFiles {
    fn versioned(&self) -> Option<&dyn VersionedFiles> {
        Some(self)
    }

    async fn call(&self, request: Request) -> Result<Response, FilesError> {
        if let Request::CompleteUpload { bucket, key, upload, parts, .. } = &request {
            self.confirm_parts((bucket, key, upload), parts).await?;
        }
        match request {
            Request::ListBuckets => {
                let buckets = self.commands.buckets(None).await?;
                return Ok(Response::Buckets(buckets.into_iter().map(|(info, _)| info).collect()));
            }
            Request::Splits(request) => {
                return self.commands.router().splits(request).await.map(Response::Splits);
            }
            Request::Truncate { file, size }
                if self.is_encrypted(file.bucket(), file.key()).await? =>
            {
                let path = (file.bucket(), file.key());
                return self.change_sectors(path, Change::Truncate(size)).await?.into_response();
            }
            _ => {}
        }
        match request.clone().into() {
            Work::Change(command) => self.commands.run(&command).await?.into_response(),
            Work::Question(_) => {
                self.commands.look_up(Lookup::Request(request), Consistency::Linearizable).await
            }
            Work::Wait { file, etag, timeout } => {
                let change = Lookup::Change(file, etag, timeout.min(WAIT_MAX));
                self.commands.look_up(change, Consistency::Linearizable).await
            }
            Work::Usage => self.leader.usage().await.map(Response::Usage),
        }
    }

    async fn open(&self, bucket: &str, key: &str) -> Result<FileReader, FilesError> {
        self.reader_of(self.find(bucket, key).await?)
    }

    async fn changes(&self, request: ChangesRequest) -> Result<ChangePage, FilesError> {
        self.journal_page(request).await
    }

    async fn writer(&self, target: WriteTarget) -> Result<Box<dyn FileWriter>, FilesError> {
        if let WriteTarget::Record { bucket, key, options, offset } = &target
            && (options.attributes.is_encrypted() || self.is_secret(bucket, key).await?)
        {
            target.validate()?;
            let path = (bucket.clone(), key.clone());
            return Box::pin(self.sealing_writer(path, options.clone(), *offset)).await;
        }
        let (writer, key) = self.open_writer(target, None).await?;
        Ok(match key {
            Some(key) => key.encrypting(Box::new(writer), WHOLE),
            None => Box::new(writer),
        })
    }

    fn source(&self, content: Content) -> Result<Arc<dyn RangeSource>, FilesError> {
        Ok(Arc::new(LocalSource { reader: self.reader.clone(), content: self.open.open(content) }))
    }

    async fn append(&self, request: AppendRequest, bytes: Bytes) -> Result<Appended, FilesError> {
        let turn = self.commands.sessions().turn();
        let call = AppendCall { request, once: Once::from(&turn), is_forwarded: false };
        self.append_call(call, bytes).await
    }
}

impl Hosted for LocalFiles {
    fn named_keys(&self) -> Option<Arc<dyn Keyring>> {
        Some(self.keyring.clone())
    }

    async fn cluster_time(&self) -> Result<ClusterTime, FilesError> {
        self.commands.root().time().await.ok_or_else(|| FilesError::Unavailable {
            reason: "the time is not known: a majority of the nodes does not answer".to_owned(),
        })
    }

    async fn unchecked_writer(
        &self,
        target: WriteTarget,
    ) -> Result<Box<dyn FileWriter>, FilesError> {
        self.small_writer(target, self.commands.clone()).await
    }

    async fn presuming_writer(
        &self,
        target: WriteTarget,
        presumption: Presumption,
    ) -> Result<Box<dyn FileWriter>, FilesError> {
        self.small_writer(target, self.commands.presuming(presumption)).await
    }

    async fn run(&self, command: Command) -> Result<Reply, FilesError> {
        self.commands.run(&command).await
    }

    async fn look_up(&self, lookup: Lookup, consistency: Consistency) -> Result<Found, FilesError> {
        match lookup {
            Lookup::Buckets(setting) => self.commands.buckets(setting).await.map(Found::Buckets),
            Lookup::JournalReaders(_) if !self.groups().confirm(Feature::ChangeJournal).await? => {
                Ok(Found::JournalReaders(Vec::new()))
            }
            lookup => self.commands.find(lookup, consistency).await,
        }
    }
}
