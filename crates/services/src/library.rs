//! The modules of services: kept in the cluster's files, compiled once on each node that needs them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use onefold_files::{FileSystem, FilesError};
use onefold_pair::{Fault, ModuleId, Modules, Program};
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;

use crate::bucket::{self, BUCKET};
use crate::store::Deployment;

/// What runs modules.
pub trait Engine: std::fmt::Debug + Send + Sync {
    /// Checks a module and makes it ready to run, with at most so many bytes of memory.
    ///
    /// # Errors
    /// In one sentence, why it cannot be a service and what to do.
    fn compile(&self, module: &[u8], memory_bytes_max: Option<u64>) -> Result<Compiled, String>;
}

/// Makes programs of one module that have not begun.
pub type Compiled = Arc<dyn Fn() -> Result<Box<dyn Program + Send>, Fault> + Send + Sync>;

/// Compiled modules, each with the memory that its programs may have.
type Ready = BTreeMap<(ModuleId, Option<u64>), Compiled>;

/// The modules of a cluster. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Library {
    engine: Arc<dyn Engine>,
    files: Arc<dyn FileSystem>,
    compiled: Arc<Mutex<Ready>>,
}

impl Library {
    pub(crate) fn new(engine: Arc<dyn Engine>, files: Arc<dyn FileSystem>) -> Self {
        Self { engine, files, compiled: Arc::default() }
    }

    /// Checks a module.
    pub(crate) async fn check(&self, module: Bytes, memory: Option<u64>) -> Result<(), String> {
        let engine = Arc::clone(&self.engine);
        let compiling = tokio::task::spawn_blocking(move || engine.compile(&module, memory));
        compiling.await.map_err(|_| "the compiler gave up on the module".to_owned())?.map(drop)
    }

    /// Puts a module where all nodes find it.
    pub(crate) async fn keep(
        &self,
        deployment: &Deployment,
        module: Bytes,
    ) -> Result<(), FilesError> {
        bucket::write(self.files.as_ref(), &module_key(deployment, deployment.module), [module])
            .await
    }

    /// A module, ready to run.
    async fn get(&self, deployment: &Deployment, id: ModuleId) -> Result<Compiled, Fault> {
        let memory = deployment.memory_bytes_max;
        if let Some(compiled) = self.compiled().get(&(id, memory)) {
            return Ok(Arc::clone(compiled));
        }
        let missing =
            |error: FilesError| Fault::new(format_args!("its module is missing: {error}"));
        let file = self.files.open(BUCKET, &module_key(deployment, id)).await.map_err(missing)?;
        let module = file.read_bytes(0..file.info().size).await.map_err(missing)?;
        let engine = Arc::clone(&self.engine);
        let compiling = tokio::task::spawn_blocking(move || engine.compile(&module, memory));
        let compiled = compiling.await.map_err(|_| Fault::new("the compiler gave up on it"))?;
        let compiled = compiled.map_err(Fault)?;
        self.compiled().insert((id, memory), Arc::clone(&compiled));
        Ok(compiled)
    }

    /// Forgets what no service uses.
    pub(crate) fn retain(&self, is_used: impl Fn(ModuleId) -> bool) {
        self.compiled().retain(|(id, _), _| is_used(*id));
    }

    fn compiled(&self) -> MutexGuard<'_, Ready> {
        self.compiled.lock()
    }

    /// The library as a replica's own thread uses it.
    pub(crate) fn shelf(&self, deployment: &Deployment) -> Shelf {
        Shelf { library: self.clone(), deployment: deployment.clone(), runtime: Handle::current() }
    }
}

/// Gives modules to a thread that may wait for them.
pub(crate) struct Shelf {
    library: Library,
    deployment: Deployment,
    runtime: Handle,
}

impl Modules for Shelf {
    fn make(&mut self, module: ModuleId) -> Result<Box<dyn Program + Send>, Fault> {
        self.runtime.block_on(self.library.get(&self.deployment, module))?()
    }
}

fn module_key(deployment: &Deployment, id: ModuleId) -> String {
    format!("{}modules/{id}.wasm", bucket::folder(deployment))
}
