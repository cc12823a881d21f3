//! The engine for services' modules, as a node wants it.

use std::fmt;
use std::sync::{Arc, OnceLock};

use onefold_machine::{Engine, Limits, Module};
use onefold_services::Compiled;

/// Compiles modules. It costs nothing until the first service comes.
#[derive(Default)]
pub struct LazyEngine(OnceLock<Engine>);

impl LazyEngine {
    fn engine(&self) -> &Engine {
        self.0.get_or_init(|| {
            let engine = Engine::new(Limits::default());
            if let Some(reason) = engine.untracked() {
                tracing::warn!("services with much memory will pause now and then: {reason}");
            }
            engine
        })
    }
}

impl fmt::Debug for LazyEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LazyEngine").finish_non_exhaustive()
    }
}

impl onefold_services::Engine for LazyEngine {
    fn target(&self) -> String {
        self.engine().target()
    }

    fn compile(&self, module: &[u8]) -> Result<(Compiled, Vec<u8>), String> {
        let module = self.engine().compile(module).map_err(|error| error.to_string())?;
        let code = module.code().map_err(|error| error.to_string())?;
        Ok((programs(module), code))
    }

    fn load(&self, module: &[u8], code: &[u8]) -> Option<Compiled> {
        self.engine().load(module, code).map(programs)
    }
}

fn programs(module: Module) -> Compiled {
    Arc::new(move |memory_bytes_max| match memory_bytes_max {
        Some(bytes) => module.with_memory(bytes).program(),
        None => module.program(),
    })
}
