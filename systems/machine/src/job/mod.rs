//! Runs the modules of MapReduce jobs (`docs/formats/job.md`).
//!
//! No task is replayed instruction by instruction, so these modules run without what that costs a service: they
//! are interrupted by epochs and not by fuel, and their memory is not tracked.

mod imports;
mod run;

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock};

use onefold_mapreduce_core::module::{self, JOB_MODULE_BYTES_MAX};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use wasmtime::{Config, InstancePre, Linker, Store};

use self::imports::INTERFACE;
use self::run::{Data, JobModule, Ticker};
use crate::check::{ModuleError, Outline, read};
use crate::compiled::compile;
use crate::limits::{JOB_CACHE_BYTES_MAX, JOB_STACK_BYTES};
use crate::signatures::Signatures;

/// The exports that a module may have, and their types.
const EXPORTS: [(&str, &str); 4] =
    [("map", "()"), ("reduce", "()"), ("describe", "()"), ("_initialize", "()")];

/// What a small module counts for in the cache.
const CACHED_BYTES_MIN: usize = 1 << 20;

/// The process's engine for jobs. It costs nothing until the first module comes.
#[derive(Clone, Copy, Debug)]
pub struct JobEngine;

static SHARED: LazyLock<Shared> =
    LazyLock::new(|| Shared::new().expect("the settings are the same everywhere"));

struct Shared {
    linker: Linker<Data>,
    signatures: Signatures,
    ticker: Ticker,
    /// The least recently used module comes first.
    cache: Mutex<VecDeque<Arc<Cached>>>,
}

struct Cached {
    hash: [u8; 32],
    bytes: usize,
    /// Locked while it is compiled, so that other tasks wait for that.
    template: Mutex<Option<InstancePre<Data>>>,
}

impl Shared {
    fn new() -> wasmtime::Result<Self> {
        let mut config = Config::new();
        config.epoch_interruption(true).max_wasm_stack(JOB_STACK_BYTES);
        let engine = wasmtime::Engine::new(&config)?;
        let mut linker = Linker::new(&engine);
        imports::define(&mut linker)?;
        let signatures = Signatures::of(&linker, Store::new(&engine, Data::default()));
        Ok(Self { linker, signatures, ticker: Ticker::default(), cache: Mutex::default() })
    }

    fn cached(&self, module: &[u8]) -> Arc<Cached> {
        let (hash, bytes) = (Sha256::digest(module).into(), module.len().max(CACHED_BYTES_MIN));
        let mut cache = self.cache.lock();
        let known = cache.iter().position(|it| it.hash == hash).and_then(|at| cache.remove(at));
        let cached =
            known.unwrap_or_else(|| Arc::new(Cached { hash, bytes, template: Mutex::default() }));
        cache.push_back(cached.clone());
        while cache.iter().map(|it| it.bytes).sum::<usize>() > JOB_CACHE_BYTES_MAX {
            cache.pop_front();
        }
        cached
    }

    fn compile(&self, bytes: &[u8]) -> wasmtime::Result<InstancePre<Data>> {
        JobEngine.check(bytes)?;
        self.linker.instantiate_pre(&compile(self.linker.engine(), &read(bytes)?)?)
    }
}

impl JobEngine {
    /// Checks a module, in binary or in text form, without compiling it.
    ///
    /// # Errors
    /// When it is none, or one that cannot be a job. The reason says what to do.
    pub fn check(self, bytes: &[u8]) -> Result<(), ModuleError> {
        if bytes.len() > JOB_MODULE_BYTES_MAX {
            return Err(ModuleError::new(format_args!(
                "it is larger than {} MiB; build it with --release, and send data along with --file",
                JOB_MODULE_BYTES_MAX >> 20
            )));
        }
        let binary = read(bytes)?;
        let outline = Outline::of(&binary, &SHARED.signatures, unknown_import)?;
        outline.check_exports(&EXPORTS)?;
        match ["map", "reduce"].into_iter().find(|name| !outline.exports(name)) {
            None => Ok(()),
            Some(name) => Err(ModuleError::new(format_args!(
                "it does not export `{name}()`; in Rust, add `onefold_job::export!(job);` to a cdylib"
            ))),
        }
    }
}

impl module::Engine for JobEngine {
    fn load(&self, bytes: &[u8]) -> Result<(Box<dyn module::Module>, bool), String> {
        let cached = SHARED.cached(bytes);
        let mut slot = cached.template.lock();
        let is_new = slot.is_none();
        let template = match &mut *slot {
            Some(template) => template,
            none => none.insert(SHARED.compile(bytes).map_err(|error| format!("{error:#}"))?),
        };
        Ok((Box::new(JobModule { template: template.clone(), ticker: &SHARED.ticker }), is_new))
    }
}

fn unknown_import(module: &str) -> String {
    match module {
        "onefold" => "so it is a service; run it with `onefold service deploy`".to_owned(),
        _ if module.starts_with("wasi") => {
            "and jobs have no WASI; build it for wasm32-unknown-unknown".to_owned()
        }
        _ if module.starts_with("onefold_job") => format!(
            "which this release's interface, {INTERFACE}, does not have; build it for this release"
        ),
        _ => "which jobs do not have; remove what needs it".to_owned(),
    }
}
