//! The modules of services: kept in the cluster's files, and compiled once for each kind of processor.
//!
//! ```text
//! a module is needed ─▶ memory ─▶ this node's disk ─▶ another node ─▶ the compiler
//!                                 cache               peers
//! ```
//!
//! Machine code runs with the rights of the node. So it is never read from the cluster's files, which
//! clients and backups write to, and no node is sent any that it has not asked a member for.

mod cache;
mod peers;
mod uploads;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_files::{FileSystem, FilesError};
use onefold_pair::process::{Process, ProcessKind};
use onefold_pair::{Fault, ModuleId, Modules, Program};
use onefold_transport::Peers;
use onefold_types::service::Compilation;
use onefold_types::service_options::{FileSet, FileSetId, ServiceKind};
use onefold_types::{NodeId, tagged};
use onefold_worker::{spawn, try_blocking};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};

use self::peers::Offers;
use self::uploads::Uploads;
use crate::bucket::{self, BUCKET};
use crate::methods::ModuleFile;
use crate::store::Deployment;

pub(crate) use cache::Cache;

/// Most modules that a node compiles at once. Each takes all processors; two, so that a small one need not
/// wait for a large one.
const COMPILING_MAX: usize = 2;

/// How long a module that no replica runs stays in memory, and how long a failure is remembered.
const UNUSED_TIME: Duration = Duration::from_secs(60);

/// What runs modules.
pub trait Engine: std::fmt::Debug + Send + Sync {
    /// Names the kind of processor and the compiler, in letters and digits. Engines with the same target can
    /// load each other's code.
    fn target(&self) -> String;

    /// Checks and compiles a module. Returns it ready to run, and its machine code.
    ///
    /// # Errors
    /// In one sentence, why it cannot be a service and what to do.
    fn compile(&self, module: &[u8]) -> Result<(Compiled, Vec<u8>), String>;

    /// Makes a module ready to run from machine code that a node of this cluster compiled. `None` if that is
    /// damaged or does not fit.
    fn load(&self, module: &[u8], code: &[u8]) -> Option<Compiled>;
}

/// Makes programs of one module that have not begun, with at most so many bytes of memory.
pub type Compiled =
    Arc<dyn Fn(Option<u64>) -> Result<Box<dyn Program + Send>, Fault> + Send + Sync>;

/// Hashes a module, and lets other tasks run meanwhile.
pub(crate) async fn identify(module: &[u8]) -> ModuleId {
    let mut hasher = Sha256::new();
    for piece in module.chunks(256 << 10) {
        hasher.update(piece);
        tokio::task::yield_now().await;
    }
    ModuleId(hasher.finalize().into())
}

fn files_key(deployment: &Deployment, id: FileSetId) -> String {
    format!("{}files/{id}", bucket::folder(deployment))
}

/// How far this node is with a module.
#[derive(Clone)]
enum Phase {
    /// It looks for the code, or waits for another node's.
    Looking,
    /// It will compile unless another node does.
    Claimed,
    Compiling(Instant),
    Done(Result<Compiled, String>),
}

/// A module that was asked for. All who ask wait for one task.
struct Slot {
    phase: watch::Receiver<Phase>,
    /// The service that asked first.
    service: String,
    module_bytes: u64,
    used_at: Instant,
}

/// The modules of a cluster.
pub(crate) struct ModuleStore {
    node: NodeId,
    peers: Peers,
    engine: Arc<dyn Engine>,
    files: Arc<dyn FileSystem>,
    cache: Cache,
    slots: Mutex<BTreeMap<ModuleId, Slot>>,
    compilers: Semaphore,
    compilations: AtomicU64,
    offers: Offers,
    pub(crate) uploads: Uploads,
}

impl ModuleStore {
    pub(crate) fn new(
        node: NodeId,
        peers: Peers,
        engine: Arc<dyn Engine>,
        files: Arc<dyn FileSystem>,
        cache: Cache,
    ) -> Arc<Self> {
        Arc::new(Self {
            node,
            peers,
            engine,
            files,
            cache,
            slots: Mutex::default(),
            compilers: Semaphore::new(COMPILING_MAX),
            compilations: AtomicU64::new(0),
            offers: Offers::default(),
            uploads: Uploads::default(),
        })
    }

    /// Checks and compiles the module of a deployment, and says what it is. That goes on if the caller gives up.
    pub(crate) async fn check(
        self: &Arc<Self>,
        deployment: &Deployment,
        module: Bytes,
    ) -> Result<ServiceKind, String> {
        let phase = self.begin(&deployment.name, deployment.module, module);
        let compiled = self.outcome(deployment.module, phase).await?;
        let memory_bytes_max = deployment.memory_bytes_max;
        let making = self.offload(move |_| {
            compiled(memory_bytes_max).map(|program| program.process().map(Process::kind))
        });
        match making.await.ok_or("the program could not be made")? {
            Ok(None) => Ok(ServiceKind::Events),
            Ok(Some(ProcessKind::Handler)) => Ok(ServiceKind::Handler),
            Ok(Some(ProcessKind::Command)) => Ok(ServiceKind::Command),
            Err(fault) => Err(format!("the program fails when it begins: {fault}")),
        }
    }

    /// Puts a module where all nodes find it.
    pub(crate) async fn publish(
        &self,
        deployment: &Deployment,
        module: Bytes,
    ) -> Result<(), FilesError> {
        let file = ModuleFile::of(deployment, deployment.module);
        bucket::write(self.files.as_ref(), &file.key, [module]).await
    }

    /// Puts an encoded set of files where all nodes find it.
    pub(crate) async fn publish_files(
        &self,
        deployment: &Deployment,
        id: FileSetId,
        encoded: Bytes,
    ) -> Result<(), FilesError> {
        bucket::write(self.files.as_ref(), &files_key(deployment, id), [encoded]).await
    }

    async fn read_files(&self, deployment: &Deployment, id: FileSetId) -> Result<FileSet, String> {
        let key = files_key(deployment, id);
        let encoded = self.read_whole(&key).await;
        let encoded = encoded.map_err(|error| format!("its files are missing: {error}"))?;
        if FileSetId::new(identify(&encoded).await.0) != id {
            return Err(format!("its files /{BUCKET}/{key} were changed; bring them back"));
        }
        tagged::decode(&encoded).map_err(|error| error.to_string())
    }

    async fn read_whole(&self, key: &str) -> Result<Bytes, FilesError> {
        let opened = self.files.open(BUCKET, key).await?;
        opened.read_bytes(0..opened.info().size).await
    }

    /// A module, ready to run.
    pub(crate) async fn get(self: &Arc<Self>, file: &ModuleFile) -> Result<Compiled, String> {
        let known = self.slots.lock().get(&file.id).map(|slot| slot.phase.clone());
        let phase = match known {
            Some(phase) => phase,
            None => self.begin(&file.service, file.id, self.read(file).await?),
        };
        self.outcome(file.id, phase).await
    }

    /// Brings a module's code to this node's disk, if there is room. False if that is worth another try.
    pub(crate) async fn prefetch(self: &Arc<Self>, file: &ModuleFile) -> bool {
        let id = file.id;
        let is_wanted = self.offload(move |it| !it.cache.has(&it.name(id)) && it.cache.has_room());
        if is_wanted.await != Some(true) {
            return true;
        }
        let Ok(module) = self.read(file).await else { return false };
        if let Err(reason) = self.outcome(id, self.begin(&file.service, id, module)).await {
            tracing::warn!(service = file.service, "cannot run on this node: {reason}");
        }
        true
    }

    async fn read(&self, file: &ModuleFile) -> Result<Bytes, String> {
        let missing = |error: FilesError| format!("its module is missing: {error}");
        let module = self.read_whole(&file.key).await.map_err(missing)?;
        if identify(&module).await != file.id {
            return Err(format!("its module /{BUCKET}/{} was changed; bring it back", file.key));
        }
        Ok(module)
    }

    /// Starts to make a module ready, unless that was started before.
    fn begin(
        self: &Arc<Self>,
        service: &str,
        id: ModuleId,
        module: Bytes,
    ) -> watch::Receiver<Phase> {
        let mut slots = self.slots.lock();
        let slot = slots.entry(id).or_insert_with(|| {
            let (modules, module_bytes) = (Arc::clone(self), module.len() as u64);
            let (sender, phase) = watch::channel(Phase::Looking);
            spawn(async move {
                let outcome = modules.obtain(id, module, &sender).await;
                modules.note_use(id);
                sender.send_replace(Phase::Done(outcome));
            });
            Slot { phase, service: service.to_owned(), module_bytes, used_at: Instant::now() }
        });
        slot.phase.clone()
    }

    async fn outcome(
        &self,
        id: ModuleId,
        mut phase: watch::Receiver<Phase>,
    ) -> Result<Compiled, String> {
        let done = phase.wait_for(|it| matches!(it, Phase::Done(_))).await.map(|it| it.clone());
        let Ok(Phase::Done(outcome)) = done else { return Err("this node stops".to_owned()) };
        outcome.inspect(|_| self.note_use(id))
    }

    fn note_use(&self, id: ModuleId) {
        if let Some(slot) = self.slots.lock().get_mut(&id) {
            slot.used_at = Instant::now();
        }
    }

    /// Takes the code from the disk or from another node, and compiles only if there is none.
    async fn obtain(
        self: &Arc<Self>,
        id: ModuleId,
        module: Bytes,
        phase: &watch::Sender<Phase>,
    ) -> Result<Compiled, String> {
        let source = module.clone();
        if let Some(compiled) = self.offload(move |it| it.load_own(id, &source)).await.flatten() {
            return Ok(compiled);
        }
        let mut tried = BTreeSet::new();
        while let Some(node) = self.find_holder(id, &tried, phase).await {
            tried.insert(node);
            let (Some(code), source) = (self.fetch(node, id).await, module.clone()) else {
                continue;
            };
            let loading = self
                .offload(move |it| it.engine.load(&source, &code).inspect(|_| it.store(id, code)));
            if let Some(compiled) = loading.await.flatten() {
                return Ok(compiled);
            }
        }
        phase.send_replace(Phase::Compiling(Instant::now()));
        let _turn = self.compilers.acquire().await;
        let compiled = self.offload(move |it| it.compile(id, &module)).await;
        compiled.unwrap_or_else(|| Err("the compiler gave up on the module".to_owned()))
    }

    fn load_own(&self, id: ModuleId, module: &[u8]) -> Option<Compiled> {
        let name = self.name(id);
        let compiled = self.cache.read(&name).and_then(|code| self.engine.load(module, &code));
        if compiled.is_none() {
            // Other nodes must not be told that it is here.
            self.cache.remove(&name);
        }
        compiled
    }

    fn compile(&self, id: ModuleId, module: &[u8]) -> Result<Compiled, String> {
        let began = Instant::now();
        let (compiled, code) = self.engine.compile(module)?;
        tracing::info!(module = %id, "compiled a module in {:.1?}", began.elapsed());
        self.compilations.fetch_add(1, Ordering::Relaxed);
        self.store(id, code.into());
        Ok(compiled)
    }

    fn store(&self, id: ModuleId, code: Bytes) {
        if let Err(error) = self.cache.write(&self.name(id), code) {
            tracing::warn!(module = %id, "its machine code is not kept on this node: {error}");
        }
        self.offers.withdraw(id);
    }

    /// What a module's code is called in the cache.
    fn name(&self, id: ModuleId) -> String {
        format!("{id}.{}", self.engine.target())
    }

    /// Runs what waits for the disk or the engine. `None` after a panic, which was logged.
    async fn offload<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Option<T> {
        let modules = Arc::clone(self);
        try_blocking(drop, move || Ok(work(&modules))).await.ok()
    }

    /// How many modules this process has compiled.
    pub(crate) fn compilations_total(&self) -> u64 {
        self.compilations.load(Ordering::Relaxed)
    }

    /// What this node is compiling.
    fn own_compilations(&self) -> Vec<Compilation> {
        let compilation = |slot: &Slot| {
            let Phase::Compiling(since) = *slot.phase.borrow() else { return None };
            let elapsed_s = since.elapsed().as_secs();
            Some(Compilation::new(slot.service.clone(), self.node, slot.module_bytes, elapsed_s))
        };
        self.slots.lock().values().filter_map(compilation).collect()
    }

    /// Frees the memory of modules that are not needed here, and forgets old failures.
    pub(crate) fn retain(&self, is_running: impl Fn(ModuleId) -> bool) {
        self.slots.lock().retain(|id, slot| match &*slot.phase.borrow() {
            Phase::Done(Ok(_)) if is_running(*id) => true,
            Phase::Done(_) => slot.used_at.elapsed() < UNUSED_TIME,
            Phase::Looking | Phase::Claimed | Phase::Compiling(_) => true,
        });
        self.offers.expire();
        self.uploads.expire();
    }

    /// A blocking handle, for a replica's own thread.
    pub(crate) fn loader(self: &Arc<Self>, deployment: &Deployment) -> ModuleLoader {
        ModuleLoader {
            modules: Arc::clone(self),
            deployment: deployment.clone(),
            runtime: Handle::current(),
        }
    }
}

/// Gives modules to a thread that may wait for them.
pub(crate) struct ModuleLoader {
    modules: Arc<ModuleStore>,
    deployment: Deployment,
    runtime: Handle,
}

impl Modules for ModuleLoader {
    fn make(&mut self, module: ModuleId) -> Result<Box<dyn Program + Send>, Fault> {
        let file = ModuleFile::of(&self.deployment, module);
        let compiled = self.runtime.block_on(self.modules.get(&file)).map_err(Fault)?;
        compiled(self.deployment.memory_bytes_max)
    }

    fn file_set(&mut self, id: FileSetId) -> Result<FileSet, Fault> {
        self.runtime.block_on(self.modules.read_files(&self.deployment, id)).map_err(Fault)
    }
}
