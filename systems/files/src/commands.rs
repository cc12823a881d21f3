//! Talking to the namespace: commands exactly once, reads as fresh as they must be.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use onefold_files_client::router::{Groups, Name, Router};
use onefold_files_layout::Layout;
use onefold_files_namespace::{
    Command, Found, GuardSwap, Lookup, Presumption, Query, ROOT, Reply, StorageCommand,
};
use onefold_replica::{Consistency, RoutedGroup};
use onefold_table::SpaceView;
use onefold_transport::Sessions;
use onefold_types::{ChunkId, Feature, SessionTag};
use onefold_worker::spawn;
use quick_cache::sync::Cache;
use tokio::time::Instant;

use crate::api::settings::BucketSetting;
use crate::api::{BucketInfo, FilesError};
use crate::durations::{OperationHistograms, Timer};
use crate::groups::NamespaceGroups;
use crate::origin::with_origin;
use crate::service_files::{self, ServiceFolders};
use crate::sessions::Once;
use crate::staleness;

/// Chunks whose places a node without a replica of the root remembers, and for how long. As with a replica that
/// lags, an old place costs a reader one more attempt and never gives wrong bytes.
const CHUNKS_CACHED_MAX: usize = 16 << 10;
const CHUNK_CACHE_TIME: Duration = Duration::from_secs(60);

/// The namespace as a node reaches it. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Commands {
    inner: Arc<Inner>,
    /// The name under which a client has its command carried out.
    once: Option<Once>,
    /// The guard that its commands change.
    swap: Option<Arc<GuardSwap>>,
    /// What has to hold for its commands.
    presumption: Option<Arc<Presumption>>,
    /// Whether its commands may remove the files of services.
    is_of_services: bool,
}

struct Inner {
    groups: Arc<NamespaceGroups>,
    chunks: Cache<ChunkId, (Instant, Layout)>,
    histograms: OperationHistograms,
    /// The root is known to give new buckets a storage setting.
    has_storage: AtomicBool,
    service_folders: OnceLock<Box<dyn ServiceFolders>>,
}

impl Commands {
    pub(crate) fn new(groups: NamespaceGroups) -> Self {
        let (chunks, histograms) = (Cache::new(CHUNKS_CACHED_MAX), OperationHistograms::default());
        Self {
            inner: Arc::new(Inner {
                groups: Arc::new(groups),
                chunks,
                histograms,
                has_storage: false.into(),
                service_folders: OnceLock::new(),
            }),
            once: None,
            swap: None,
            presumption: None,
            is_of_services: false,
        }
    }

    /// Where this node records how long its operations take.
    pub(crate) fn histograms(&self) -> &OperationHistograms {
        &self.inner.histograms
    }

    pub(crate) fn groups(&self) -> &Arc<NamespaceGroups> {
        &self.inner.groups
    }

    pub(crate) fn router(&self) -> Router<'_> {
        self.groups().router()
    }

    /// The group that has the chunks.
    pub(crate) fn root(&self) -> &RoutedGroup {
        &self.groups().routed
    }

    /// Names for commands of this node.
    pub(crate) fn sessions(&self) -> &Sessions {
        &self.groups().sessions
    }

    /// A handle for one command, which is executed once under this name.
    pub(crate) fn named(&self, once: Once) -> Self {
        Self { once: Some(once), ..self.clone() }
    }

    /// A handle whose commands each get a fresh name.
    pub(crate) fn unnamed(&self) -> Self {
        Self { once: None, ..self.clone() }
    }

    /// A handle without a name, a guard or a presumption.
    pub(crate) fn plain(&self) -> Self {
        Self { once: None, swap: None, presumption: None, ..self.clone() }
    }

    /// A handle for one command, which is carried out only together with this swap.
    pub(crate) fn guarded(&self, swap: GuardSwap) -> Self {
        Self { swap: Some(Arc::new(swap)), ..self.clone() }
    }

    /// A handle for one command, which is carried out only if a presumption holds.
    pub(crate) fn presuming(&self, presumption: Presumption) -> Self {
        Self { presumption: Some(Arc::new(presumption)), ..self.clone() }
    }

    /// The only handle that may remove files in these folders from now on.
    pub(crate) fn reserve(&self, folders: Box<dyn ServiceFolders>) -> Self {
        self.inner.service_folders.get_or_init(|| folders);
        Self { is_of_services: true, ..self.clone() }
    }

    /// Carries out a command, exactly once.
    pub(crate) fn run<'a>(
        &'a self,
        command: &'a Command,
    ) -> BoxFuture<'a, Result<Reply, FilesError>> {
        Box::pin(async move {
            if let Some(copy) = command.as_copy_onto_itself()
                && self.groups().confirm(Feature::CopyOntoItself).await?
            {
                return self.run(&copy).await;
            }
            if let Command::Expire { bucket, targets } = command
                && !self.groups().confirm(Feature::Expiry).await?
            {
                let former =
                    Command::RemoveVersions { bucket: bucket.clone(), targets: targets.clone() };
                return self.run(&former).await;
            }
            let level = self.groups().known_level();
            let requested = with_origin(|origin| command.with_origin(origin, level));
            if let Some(presumption) = &self.presumption {
                let command = Box::new(requested.unwrap_or_else(|| command.clone()));
                return self.run_presuming(Presumption::clone(presumption), command, level).await;
            }
            let command = requested.as_ref().unwrap_or(command);
            if let Some(swap) = &self.swap {
                let swap = GuardSwap::clone(swap);
                return self
                    .run_here(&Command::Guarded { swap, command: command.clone().into() })
                    .await;
            }
            let creates_bucket =
                matches!(command, Command::CreateBucket { .. } | Command::CreateBucketWith { .. });
            if creates_bucket {
                self.enable_storage().await?;
            }
            let spans_groups = creates_bucket || command.foreign_source().is_some();
            if !spans_groups || !self.groups().has_several() {
                return self.run_here(command).await;
            }
            // A transfer that its caller drops would hold its files until its lease ends.
            let (own, command) = (self.clone(), command.clone());
            let ran = spawn(async move { own.run_here(&command).await }).await;
            ran.unwrap_or_else(|error| Err(FilesError::Unknown { reason: error.to_string() }))
        })
    }

    async fn run_presuming(
        &self,
        presumption: Presumption,
        command: Box<Command>,
        level: u32,
    ) -> Result<Reply, FilesError> {
        if Feature::PresumedSettings.is_in(level) {
            return self.run_here(&Command::Presuming { presumption, command }).await;
        }
        // Replicas of 0.4.0 cannot check it, so a read does before.
        let lookup = Lookup::Settings(presumption.bucket.clone(), presumption.settings.clone());
        let values: Vec<_> = self.look_up(lookup, Consistency::Linearizable).await?;
        presumption.check(&values)?;
        self.run_here(&command).await
    }

    /// Has new buckets get `auto`, once all nodes know what that is.
    async fn enable_storage(&self) -> Result<(), FilesError> {
        if !Feature::ErasureCoding.is_in(self.groups().level().await?)
            || self.inner.has_storage.load(Ordering::Relaxed)
        {
            return Ok(());
        }
        let enabled = self.router().run_in(ROOT, &StorageCommand::Enable.into(), None).await;
        enabled.map_err(|error| match error {
            FilesError::Unknown { reason } => FilesError::Unavailable { reason },
            error => error,
        })?;
        self.inner.has_storage.store(true, Ordering::Relaxed);
        Ok(())
    }

    async fn run_here(&self, command: &Command) -> Result<Reply, FilesError> {
        if let Some(once) = self.once {
            return self.run_once(command, once).await;
        }
        let turn = self.sessions().turn();
        self.run_named(command, Name { tag: Once::from(&turn).tag(), is_shared: false }).await
    }

    /// Carries out a command unless one of this name was: then it answers what that did.
    pub(crate) async fn run_once(
        &self,
        command: &Command,
        once: Once,
    ) -> Result<Reply, FilesError> {
        self.run_tagged(command, once.tag()).await
    }

    /// As [`Self::run_once`], with the name as the group's sessions know it.
    pub(crate) async fn run_tagged(
        &self,
        command: &Command,
        tag: SessionTag,
    ) -> Result<Reply, FilesError> {
        self.run_named(command, Name { tag, is_shared: true }).await
    }

    fn run_named<'a>(
        &'a self,
        command: &'a Command,
        name: Name,
    ) -> BoxFuture<'a, Result<Reply, FilesError>> {
        Box::pin(async move {
            if let Some(folders) = self.inner.service_folders.get()
                && !self.is_of_services
            {
                service_files::check(command, &**folders, &self.router()).await?;
            }
            let _timer = Timer::start(&self.histograms().namespace_writes);
            self.count(|| command.bucket());
            self.router().run(command, name).await
        })
    }

    fn count<'a>(&self, bucket: impl FnOnce() -> Option<&'a str>) {
        if let Some(bucket) = self.groups().has_several().then(bucket).flatten() {
            self.groups().load.count(bucket);
        }
    }

    /// Answers a lookup from a state that is as fresh as asked for.
    pub(crate) fn find(
        &self,
        lookup: Lookup,
        consistency: Consistency,
    ) -> BoxFuture<'_, Result<Found, FilesError>> {
        Box::pin(async move {
            let waits = matches!(lookup, Lookup::Change(..) | Lookup::Changes(_));
            let _timer = (!waits).then(|| Timer::start(&self.histograms().namespace_reads));
            self.count(|| lookup.bucket());
            self.router().look_up(lookup, staleness::relax(consistency)).await
        })
    }

    /// All buckets by name, each with a setting if one is asked for.
    pub(crate) async fn buckets(
        &self,
        setting: Option<BucketSetting>,
    ) -> Result<Vec<(BucketInfo, Option<Bytes>)>, FilesError> {
        self.router().buckets(setting, staleness::relax(Consistency::Linearizable)).await
    }

    /// Answers a lookup that finds a `T`.
    pub(crate) async fn look_up<T: TryFrom<Found, Error = FilesError>>(
        &self,
        lookup: Lookup,
        consistency: Consistency,
    ) -> Result<T, FilesError> {
        self.find(lookup, consistency).await?.try_into()
    }

    /// A state of this node's replica of the root that shows everything acknowledged before the call.
    pub(crate) async fn root_view(&self) -> Result<SpaceView, FilesError> {
        let _timer = Timer::start(&self.histograms().namespace_reads);
        self.groups().root.own_view().await
    }

    /// The layout of a chunk: the latest, or one that may be older.
    pub(crate) async fn chunk(
        &self,
        chunk: ChunkId,
        is_latest: bool,
    ) -> Result<Option<Layout>, FilesError> {
        let (is_local, chunks) = (self.root().is_local(), &self.inner.chunks);
        if !is_latest && is_local {
            return Query(&self.root().replica().view()).layout(chunk);
        }
        let cached = chunks.get(&chunk).filter(|(at, _)| at.elapsed() < CHUNK_CACHE_TIME);
        if let Some((_, record)) = cached.filter(|_| !is_latest) {
            return Ok(Some(record));
        }
        let consistency = if is_latest { Consistency::Linearizable } else { Consistency::Local };
        let record: Option<Layout> = self.look_up(Lookup::Chunk(chunk), consistency).await?;
        if let Some(record) = record.as_ref().filter(|_| !is_local) {
            chunks.insert(chunk, (Instant::now(), record.clone()));
        }
        Ok(record)
    }
}
