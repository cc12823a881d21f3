//! Generated modules do the same with and without the linker and the suspension pass, although each call of the
//! host suspends them and moves them to a new instance.

use std::convert::Infallible;
use std::sync::Arc;

use arbitrary::Unstructured;
use chacha20::ChaCha20Rng;
use rand_core::{Rng, SeedableRng};
use wasm_encoder::reencode::{self, Reencode, utils};
use wasm_encoder::{
    CodeSection, EntityType, ExportKind, ExportSection, Function, FunctionSection, ImportSection,
    InstructionSink, SectionId, TypeSection,
};
use wasmparser::types::Types;
use wasmparser::{FuncType, Parser, ValType};
use wasmtime::{Caller, Linker, Store, Trap};

use super::LIMITS;
use crate::check::{FEATURES, validate};
use crate::instance::{Data, Prepared, Running};
use crate::link::{ENTER, HOST, INITIALIZE, link};
use crate::rewrite::rewrite;
use crate::suspend::{self, Stack};
use crate::trusted::memory::Memories;
use crate::wasi::preview1;

/// An import that may suspend. Its fourth parameter, of 64 bits, carries what the test observes.
const OBSERVE: &str = "fd_pwrite";

/// What a run has done.
#[derive(Debug, PartialEq)]
struct Trace {
    observed: Vec<i64>,
    trap: Option<Trap>,
    memory: Vec<u8>,
}

fn generate(seed: u64) -> Vec<u8> {
    let mut random = ChaCha20Rng::seed_from_u64(seed);
    let mut entropy = vec![0; 6000];
    random.fill_bytes(&mut entropy);
    let config = wasm_smith::Config {
        min_types: 2,
        min_funcs: 4,
        max_funcs: 8,
        max_imports: 0,
        max_exports: 0,
        min_memories: 1,
        max_memories: 1,
        max_memory32_bytes: 2 << 16,
        memory_max_size_required: true,
        max_table_elements: 16,
        max_instructions: 200,
        // Without traps runs are longer, but the generator then leaves out indirect calls.
        disallow_traps: !seed.is_multiple_of(4),
        custom_page_sizes_enabled: false,
        exceptions_enabled: false,
        gc_enabled: false,
        memory64_enabled: false,
        reference_types_enabled: false,
        relaxed_simd_enabled: false,
        threads_enabled: false,
        wide_arithmetic_enabled: false,
        ..wasm_smith::Config::default()
    };
    let mut module = wasm_smith::Module::new(config, &mut Unstructured::new(&entropy)).unwrap();
    module.ensure_termination(60).unwrap();
    let bytes = module.to_bytes();
    let mut observer = Observer { types: validate(&bytes, FEATURES).unwrap(), random };
    let mut module = wasm_encoder::Module::new();
    observer.parse_core_module(&mut module, Parser::new(0), &bytes).unwrap();
    module.finish()
}

/// Makes a command of a module, and lets it show its locals and results to the host.
struct Observer {
    types: Types,
    random: ChaCha20Rng,
}

/// Shows the host a local.
fn observe(code: &mut InstructionSink<'_>, local: u32, ty: ValType) {
    code.i32_const(0).i32_const(0).i32_const(0).local_get(local);
    match ty {
        ValType::I32 => code.i64_extend_i32_s(),
        ValType::F32 => code.i32_reinterpret_f32().i64_extend_i32_s(),
        ValType::F64 => code.i64_reinterpret_f64(),
        ValType::V128 => {
            code.i64x2_extract_lane(0).local_get(local).i64x2_extract_lane(1).i64_sub()
        }
        _ => &mut *code,
    };
    code.i32_const(0).call(0).drop();
}

impl Observer {
    fn type_of(&self, function: u32) -> FuncType {
        self.types[self.types.as_ref().core_function_at(function)].unwrap_func().clone()
    }

    fn main(&mut self) -> Function {
        let locals = [ValType::I32, ValType::I64, ValType::F32, ValType::F64, ValType::V128];
        let mut main = Function::new_with_locals_types(locals.map(|ty| ty.try_into().unwrap()));
        let mut code = main.instructions();
        for function in 0..self.types.as_ref().function_count() {
            let ty = self.type_of(function);
            for parameter in ty.params() {
                let value = self.random.next_u64();
                match parameter {
                    ValType::I32 => code.i32_const(value as i32),
                    ValType::I64 => code.i64_const(value.cast_signed()),
                    ValType::F32 => code.f32_const((value as f32).into()),
                    ValType::F64 => code.f64_const((value as f64).into()),
                    _ => code.v128_const(i128::from(value) << 40),
                };
            }
            code.call(function + 1);
            for result in ty.results().iter().rev() {
                let local = locals.iter().position(|ty| ty == result).unwrap() as u32;
                observe(code.local_set(local), local, *result);
            }
        }
        code.end();
        main
    }
}

impl Reencode for Observer {
    type Error = Infallible;

    fn function_index(&mut self, function: u32) -> Result<u32, reencode::Error> {
        Ok(function + 1)
    }

    fn parse_type_section(
        &mut self,
        types: &mut TypeSection,
        section: wasmparser::TypeSectionReader<'_>,
    ) -> Result<(), reencode::Error> {
        utils::parse_type_section(self, types, section)?;
        types.ty().func_type(&preview1::find(OBSERVE).unwrap().1);
        types.ty().function([], []);
        Ok(())
    }

    fn parse_function_section(
        &mut self,
        functions: &mut FunctionSection,
        section: wasmparser::FunctionSectionReader<'_>,
    ) -> Result<(), reencode::Error> {
        utils::parse_function_section(self, functions, section)?;
        functions.function(self.types.as_ref().core_type_count_in_module() + 1);
        Ok(())
    }

    fn parse_export_section(
        &mut self,
        exports: &mut ExportSection,
        _: wasmparser::ExportSectionReader<'_>,
    ) -> Result<(), reencode::Error> {
        self.export(exports);
        Ok(())
    }

    fn intersperse_section_hook(
        &mut self,
        module: &mut wasm_encoder::Module,
        after: Option<SectionId>,
        before: Option<SectionId>,
    ) -> Result<(), reencode::Error> {
        if before == Some(SectionId::Function) {
            let ty = EntityType::Function(self.types.as_ref().core_type_count_in_module());
            module.section(ImportSection::new().import(preview1::MODULE, OBSERVE, ty));
        }
        if after == Some(SectionId::Global) && before != Some(SectionId::Export) {
            let mut exports = ExportSection::new();
            self.export(&mut exports);
            module.section(&exports);
        }
        Ok(())
    }

    fn parse_function_body(
        &mut self,
        code: &mut CodeSection,
        body: wasmparser::FunctionBody<'_>,
    ) -> Result<(), reencode::Error> {
        let mut locals = self.type_of(code.len()).params().to_vec();
        for declared in body.get_locals_reader()? {
            let (count, ty) = declared?;
            locals.extend(std::iter::repeat_n(ty, count as usize));
        }
        let mut function = self.new_function_with_parsed_locals(&body)?;
        for operator in body.get_operators_reader()? {
            if !locals.is_empty() && self.random.next_u32().is_multiple_of(24) {
                let local = self.random.next_u32() % locals.len() as u32;
                observe(&mut function.instructions(), local, locals[local as usize]);
            }
            function.instruction(&self.instruction(operator?)?);
        }
        code.function(&function);
        if code.len() == self.types.as_ref().function_count() {
            code.function(&self.main());
        }
        Ok(())
    }
}

impl Observer {
    fn export(&self, exports: &mut ExportSection) {
        exports.export("memory", ExportKind::Memory, 0);
        exports.export("_start", ExportKind::Func, self.types.as_ref().function_count() + 1);
    }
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
    let prepared = Prepared { linked, parts: rewritten.parts, memories: memories.clone() };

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

fn compare(seeds: std::ops::Range<u64>) {
    let memories = Arc::new(Memories::new());
    let engine =
        wasmtime::Engine::new(crate::engine::config().with_host_memory(memories.clone())).unwrap();
    let mut suspensions = 0;
    for seed in seeds.clone() {
        let module = generate(seed);
        let Some(plain) = run_plain(&engine, &module) else { continue };
        let moved = run_moved(&engine, &memories, &module);
        assert_eq!(moved.observed, plain.observed, "seed {seed}");
        assert_eq!(moved.trap, plain.trap, "seed {seed}");
        assert!(moved.memory == plain.memory, "seed {seed}: the memories differ");
        suspensions += plain.observed.len();
    }
    assert!(suspensions > 10 * seeds.count(), "only {suspensions} suspensions were tried");
}

#[test]
fn generated_modules_do_not_notice_that_they_move() {
    compare(0..16);
}

#[test]
#[ignore = "takes minutes with an unoptimised compiler"]
fn many_generated_modules_do_not_notice_that_they_move() {
    compare(16..400);
}
