//! The engine for services' modules, as a node wants it.

use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use onefold_machine::{Engine, Limits};
use onefold_services::Compiled;

/// Compiles modules. It costs nothing until the first service comes.
pub struct LazyEngine {
    engine: OnceLock<Engine>,
    folder: Option<PathBuf>,
}

impl LazyEngine {
    /// An engine that keeps what it compiled in a folder of its own, if it has one.
    pub fn new(folder: Option<PathBuf>) -> Self {
        Self { engine: OnceLock::new(), folder }
    }

    fn engine(&self) -> &Engine {
        self.engine.get_or_init(|| {
            let engine = match self.folder.clone() {
                Some(folder) => Engine::with_folder(Limits::default(), folder),
                None => Engine::new(Limits::default()),
            };
            if let Some(reason) = engine.untracked() {
                tracing::warn!("services with much memory will pause now and then: {reason}");
            }
            engine
        })
    }
}

impl fmt::Debug for LazyEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LazyEngine").field("folder", &self.folder).finish_non_exhaustive()
    }
}

impl onefold_services::Engine for LazyEngine {
    fn compile(&self, module: &[u8], memory_bytes_max: Option<u64>) -> Result<Compiled, String> {
        let module = self.engine().compile(module).map_err(|error| error.to_string())?;
        let module = match memory_bytes_max {
            Some(bytes) => module.with_memory(bytes),
            None => module,
        };
        Ok(Arc::new(move || module.program()))
    }
}
