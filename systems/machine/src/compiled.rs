//! Compiles modules on all processors; large ones behind everything else that the machine does.

use std::thread;

use rayon::ThreadPoolBuilder;
use wasmtime::{Engine, Module};

/// How much others come first, on the scale of `nice`.
const NICENESS: i32 = 10;

/// Modules up to this size keep the node's priority. They take seconds at most, and ten times as long behind
/// others on a busy machine.
const SMALL_MODULE_BYTES: usize = 1 << 20;

pub(crate) fn compile(engine: &Engine, bytes: &[u8]) -> wasmtime::Result<Module> {
    let threads = thread::available_parallelism().map_or(1, Into::into);
    let is_large = bytes.len() > SMALL_MODULE_BYTES;
    let begin = move |_| {
        if is_large {
            // On Linux this is about the thread. If it is refused, others wait a little.
            let _ = rustix::process::setpriority_process(None, NICENESS);
        }
    };
    // The threads end with the pool: a node at rest has none of them.
    let pool = ThreadPoolBuilder::new().num_threads(threads).start_handler(begin).build()?;
    pool.install(|| Module::new(engine, bytes))
}
