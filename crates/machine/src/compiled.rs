//! Compiles modules on all processors, but behind everything else that the machine does.

use std::thread;

use rayon::ThreadPoolBuilder;
use wasmtime::{Engine, Module};

/// How much others come first, on the scale of `nice`.
const NICENESS: i32 = 10;

pub(crate) fn compile(engine: &Engine, bytes: &[u8]) -> wasmtime::Result<Module> {
    let threads = thread::available_parallelism().map_or(1, Into::into);
    let begin = |_| {
        // On Linux this is about the thread. If it is refused, others wait a little.
        let _ = rustix::process::setpriority_process(None, NICENESS);
    };
    // The threads end with the pool: a node at rest has none of them.
    let pool = ThreadPoolBuilder::new().num_threads(threads).start_handler(begin).build()?;
    pool.install(|| Module::new(engine, bytes))
}
