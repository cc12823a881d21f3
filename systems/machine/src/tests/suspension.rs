//! Generated modules do the same with and without the linker and the suspension pass, although each call of the
//! host suspends them and moves them to a new instance.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use wasmtime::{Caller, Linker, Store, Trap};

use super::LIMITS;
use crate::check::{FEATURES, validate};
use crate::instance::{Data, Prepared, Running};
use crate::link::{ENTER, HOST, INITIALIZE, link};
use crate::rewrite::rewrite;
use crate::suspend::{self, Stack};
use crate::trusted::memory::Memories;
use crate::wasi::preview1;
use crate::watchdog::Watchdog;

/// An import that may suspend. Its fourth parameter, of 64 bits, carries what the test observes.
const OBSERVE: &str = "fd_pwrite";

/// What a run has done.
#[derive(Debug, PartialEq)]
struct Trace {
    observed: Vec<i64>,
    trap: Option<Trap>,
    memory: Vec<u8>,
}

/// `None` if it traps before it has an instance.
fn run_plain(engine: &wasmtime::Engine, bytes: &[u8]) -> Option<Trace> {
    let mut linker = Linker::new(engine);
    let observe = |mut caller: Caller<'_, Vec<i64>>, _: i32, _: i32, _: i32, value: i64, _: i32| {
        caller.data_mut().push(value);
        0
    };
    linker.func_wrap(preview1::MODULE, OBSERVE, observe).unwrap();
    let mut store = Store::new(engine, Vec::new());
    store.set_fuel(u64::MAX).unwrap();
    let instance =
        linker.instantiate(&mut store, &wasmtime::Module::new(engine, bytes).unwrap()).ok()?;
    let ended =
        instance.get_typed_func::<(), ()>(&mut store, "_start").unwrap().call(&mut store, ());
    let memory = instance.get_memory(&mut store, "memory").unwrap().data(&store).to_vec();
    Some(Trace {
        observed: store.into_data(),
        trap: ended.err().map(|error| error.downcast().unwrap()),
        memory,
    })
}

#[derive(Default)]
struct Context {
    stack: Stack,
    observed: Vec<i64>,
    is_resumed: bool,
}

impl AsMut<Stack> for Data<Context> {
    fn as_mut(&mut self) -> &mut Stack {
        &mut self.context.stack
    }
}

fn instantiate(prepared: &Prepared<Context>) -> Running<Context> {
    let mut running = prepared.instantiate(LIMITS).unwrap();
    running.store.data_mut().context.stack = Stack::of(&running.instance, &mut running.store);
    running
}

/// Resumes the call that was just made until it ends, each time in a new instance.
fn complete(prepared: &Prepared<Context>, running: &mut Running<Context>) -> wasmtime::Result<()> {
    running.store.data_mut().context.stack.end_call();
    while running.store.data().context.stack.is_suspended() {
        let mut former = std::mem::replace(running, instantiate(prepared));
        let image = former.state.image(&mut former.store);
        assert!(running.state.restore(&mut running.store, &image).unwrap());
        let former = former.store.into_data().context;
        let frames = postcard::to_allocvec(former.stack.frames()).unwrap();
        let context = &mut running.store.data_mut().context;
        context.stack.restore(postcard::from_bytes(&frames).unwrap());
        context.observed = former.observed;
        context.is_resumed = true;
        suspend::resume(&mut running.store)?;
    }
    Ok(())
}

fn run_moved(engine: &wasmtime::Engine, memories: &Arc<Memories>, bytes: &[u8]) -> Trace {
    let bytes = suspend::rewrite(&link(bytes).unwrap().bytes).unwrap();
    let rewritten = rewrite(&bytes, &validate(&bytes, FEATURES).unwrap()).unwrap();
    let mut linker = Linker::new(engine);
    suspend::define(&mut linker).unwrap();
    let observe =
        |mut caller: Caller<'_, Data<Context>>, _: i32, _: i32, _: i32, value: i64, _: i32| {
            let context = &mut caller.data_mut().context;
            let is_resumed = std::mem::take(&mut context.is_resumed);
            context.observed.extend(is_resumed.then_some(value));
            (0, i32::from(!is_resumed))
        };
    linker.func_wrap(HOST, "0", observe).unwrap();
    let linked =
        linker.instantiate_pre(&wasmtime::Module::new(engine, &rewritten.bytes).unwrap()).unwrap();
    let watchdog = Watchdog::new(engine.clone());
    let prepared =
        Prepared { linked, parts: rewritten.parts, memories: memories.clone(), watchdog };

    let mut running = instantiate(&prepared);
    let initialize =
        running.instance.get_typed_func::<(), ()>(&mut running.store, INITIALIZE).unwrap();
    initialize.call(&mut running.store, ()).unwrap();
    complete(&prepared, &mut running).unwrap();
    let enter =
        running.instance.get_typed_func::<(u32, u32), ()>(&mut running.store, ENTER).unwrap();
    let ended =
        enter.call(&mut running.store, (0, 0)).and_then(|()| complete(&prepared, &mut running));
    let memory = running.state.memory().data(&running.store).to_vec();
    let observed = running.store.into_data().context.observed;
    Trace { observed, trap: ended.err().map(|error| error.downcast().unwrap()), memory }
}

#[test]
#[ignore = "builds the generator, and takes minutes"]
fn generated_modules_do_not_notice_that_they_move() {
    const MODULES: usize = 400;
    let folder = tempfile::tempdir().unwrap();
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let generated = Command::new("cargo")
        .args(["run", "--quiet", "--locked", "--target-dir"])
        .arg(package.join("../../target/tmp/generator"))
        .arg(folder.path())
        .arg(MODULES.to_string())
        .current_dir(package.join("tests/wasi/generator"))
        .status();
    assert!(generated.unwrap().success());

    let memories = Arc::new(Memories::new());
    let engine =
        wasmtime::Engine::new(crate::engine::config().with_host_memory(memories.clone())).unwrap();
    let mut suspensions = 0;
    for seed in 0..MODULES {
        let module = std::fs::read(folder.path().join(seed.to_string())).unwrap();
        let Some(plain) = run_plain(&engine, &module) else { continue };
        let moved = run_moved(&engine, &memories, &module);
        assert_eq!(moved.observed, plain.observed, "seed {seed}");
        assert_eq!(moved.trap, plain.trap, "seed {seed}");
        assert!(moved.memory == plain.memory, "seed {seed}: the memories differ");
        suspensions += plain.observed.len();
    }
    assert!(suspensions > 10 * MODULES, "only {suspensions} suspensions were tried");
}
