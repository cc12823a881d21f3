//! Compiles modules.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use onefold_pair::{Fault, ModuleId, Program};
use sha2::{Digest, Sha256};
use wasmparser::Parser;
use wasmtime::{Config, Linker, OperatorCost, Store};

use crate::check::{FEATURES, ModuleError, check, read, validate};
use crate::compiled::compile;
use crate::events::{self, EventLoan, Machine};
use crate::instance::{Data, Prepared};
use crate::limits::{Limits, STACK_BYTES};
use crate::link::{Outline, is_command, link};
use crate::process::{Template, WasiProcess};
use crate::rewrite::{Rewritten, rewrite};
use crate::signatures::Signatures;
use crate::suspend;
use crate::trusted::code;
use crate::trusted::memory::Memories;
use crate::watchdog::Watchdog;

/// Compiles modules and runs their programs. There is one in a process; clones are the same one.
#[derive(Clone)]
pub struct Engine(Arc<Shared>);

struct Shared {
    engine: wasmtime::Engine,
    linker: Linker<Data<EventLoan>>,
    signatures: Signatures,
    memories: Arc<Memories>,
    watchdog: Arc<Watchdog>,
    limits: Limits,
}

impl Engine {
    /// An engine whose programs have these limits.
    ///
    /// # Panics
    /// When wasmtime does not know the machine's processor.
    pub fn new(limits: Limits) -> Self {
        Self::with(limits, Memories::new()).expect("the settings are the same everywhere")
    }

    pub(crate) fn with(limits: Limits, memories: Memories) -> wasmtime::Result<Self> {
        let memories = Arc::new(memories);
        let mut config = config();
        config.with_host_memory(memories.clone()).epoch_interruption(true);
        let engine = wasmtime::Engine::new(&config)?;
        let mut linker = Linker::new(&engine);
        events::define(&mut linker)?;
        let signatures = Signatures::of(&linker, Store::new(&engine, Data::new(0)));
        let watchdog = Watchdog::new(engine.clone());
        Ok(Self(Arc::new(Shared { engine, linker, signatures, memories, watchdog, limits })))
    }

    /// Why images look at a program's whole memory here, and not only at the pages that changed: the kernel
    /// does not list them (it is older than Linux 6.7, or does not allow `userfaultfd`).
    pub fn untracked(&self) -> Option<String> {
        self.0.memories.problem().map(ToString::to_string)
    }

    #[cfg(test)]
    pub(crate) fn knows(&self, module: &str, function: &str) -> bool {
        self.0.signatures.get(module, function).is_some()
    }

    /// Compiles a module or component, in binary or in text form. A large one takes many seconds.
    ///
    /// # Errors
    /// When it is none, or one that cannot be a service. The reason says what to do.
    pub fn compile(&self, bytes: &[u8]) -> Result<Module, ModuleError> {
        let (rewritten, outline) = self.rewrite(bytes)?;
        let module = compile(&self.0.engine, &rewritten.bytes).map_err(|error| {
            ModuleError::new(format_args!("it is valid, but does not compile: {error:#}"))
        })?;
        self.prepare(bytes, rewritten, outline, module)
    }

    /// Names the kind of processor and the compiler with its settings. Engines with the same target can
    /// [load](Self::load) each other's code.
    pub fn target(&self) -> String {
        let mut hasher = DefaultHasher::new();
        self.0.engine.precompile_compatibility_hash().hash(&mut hasher);
        format!("{:016x}", hasher.finish())
    }

    /// A module from its [code](Module::code), without compiling. `None` if that is damaged, or was made of
    /// another module or for another target.
    ///
    /// The code runs outside of any sandbox. Damage is found, forgery is not: it must come from where only
    /// those can write who may do all that this process may.
    pub fn load(&self, bytes: &[u8], code: &[u8]) -> Option<Module> {
        let (rewritten, outline) = self.rewrite(bytes).ok()?;
        let module = code::unpack(&self.0.engine, code, &Sha256::digest(&rewritten.bytes).into())?;
        self.prepare(bytes, rewritten, outline, module).ok()
    }

    /// The module as it is compiled, with its outline if it is a WASI program.
    fn rewrite(&self, bytes: &[u8]) -> Result<(Rewritten, Option<Outline>), ModuleError> {
        let binary = read(bytes)?;
        if !Parser::is_component(&binary) && !is_command(&binary) {
            return Ok((rewrite(&binary, &check(&binary, &self.0.signatures)?)?, None));
        }
        let linked = link(&binary)?;
        let suspendable = suspend::rewrite(&linked.bytes)?;
        Ok((rewrite(&suspendable, &validate(&suspendable, FEATURES)?)?, Some(linked.outline)))
    }

    fn prepare(
        &self,
        bytes: &[u8],
        rewritten: Rewritten,
        outline: Option<Outline>,
        code: wasmtime::Module,
    ) -> Result<Module, ModuleError> {
        let memories = self.0.memories.clone();
        let watchdog = self.0.watchdog.clone();
        let parts = rewritten.parts;
        let interface = if let Some(outline) = outline {
            let template = Template::new(&code, outline, parts, memories, watchdog)
                .map_err(ModuleError::new)?;
            Interface::Wasi(Arc::new(template))
        } else {
            let linked = self.0.linker.instantiate_pre(&code).map_err(ModuleError::new)?;
            Interface::Events(Arc::new(Prepared { linked, parts, memories, watchdog }))
        };
        let compiled = Compiled {
            id: ModuleId(Sha256::digest(bytes).into()),
            source: Sha256::digest(&rewritten.bytes).into(),
            code,
            interface,
        };
        Ok(Module { compiled: Arc::new(compiled), limits: self.0.limits })
    }
}

/// What makes programs run alike: every result that WebAssembly leaves open is fixed here.
pub(crate) fn config() -> Config {
    let mut config = Config::new();
    config
        .cranelift_nan_canonicalization(true)
        .wasm_relaxed_simd(false)
        .wasm_memory64(false)
        .wasm_multi_memory(false)
        .wasm_branch_hinting(true)
        .consume_fuel(true)
        .operator_cost(operator_cost())
        .max_wasm_stack(STACK_BYTES)
        .memory_init_cow(false);
    config
}

/// Fuel for the instructions that take much longer than others; one for each of those.
fn operator_cost() -> OperatorCost {
    OperatorCost {
        MemoryGrow: 200,
        TableGrow: 200,
        MemoryFill: 10,
        MemoryCopy: 10,
        MemoryInit: 10,
        TableFill: 10,
        TableCopy: 10,
        TableInit: 10,
        ..OperatorCost::new()
    }
}

/// A compiled module. Clones are the same one.
#[derive(Clone)]
pub struct Module {
    compiled: Arc<Compiled>,
    limits: Limits,
}

struct Compiled {
    id: ModuleId,
    /// Of what was compiled: the module as it was rewritten.
    source: code::Hash,
    code: wasmtime::Module,
    interface: Interface,
}

/// What a module was written for.
enum Interface {
    Events(Arc<Prepared<EventLoan>>),
    Wasi(Arc<Template>),
}

impl Module {
    /// The hash of the module as it was given.
    pub fn id(&self) -> ModuleId {
        self.compiled.id
    }

    /// Its machine code, for [`Engine::load`].
    ///
    /// # Errors
    /// When wasmtime cannot write it down.
    pub fn code(&self) -> Result<Vec<u8>, ModuleError> {
        code::pack(&self.compiled.code, &self.compiled.source).map_err(ModuleError::new)
    }

    /// The same module, whose programs may have so much memory. It has to be the same on every replica.
    #[must_use]
    pub fn with_memory(&self, bytes: u64) -> Self {
        let limits = Limits { memory_bytes: bytes, ..self.limits };
        Self { compiled: self.compiled.clone(), limits }
    }

    /// A program of this module that has not begun.
    ///
    /// # Errors
    /// When it needs more memory than it may have, or than the machine has.
    pub fn program(&self) -> Result<Box<dyn Program + Send>, Fault> {
        Ok(match &self.compiled.interface {
            Interface::Events(module) => Box::new(Machine::new(module.clone(), self.limits)?),
            Interface::Wasi(template) => Box::new(WasiProcess::new(template.clone(), self.limits)?),
        })
    }
}
