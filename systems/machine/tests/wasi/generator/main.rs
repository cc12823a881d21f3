//! `generator FOLDER COUNT` writes so many modules, named by their seeds. Each passes the values of its locals and
//! results to `fd_pwrite`, as the offset, at random places in its code.

use std::convert::Infallible;

use arbitrary::Unstructured;
use chacha20::ChaCha20Rng;
use rand_core::{Rng, SeedableRng};
use wasm_encoder::ValType::{I32, I64};
use wasm_encoder::reencode::{self, Reencode, utils};
use wasm_encoder::{
    CodeSection, EntityType, ExportKind, ExportSection, Function, FunctionSection, ImportSection,
    InstructionSink, SectionId, TypeSection,
};
use wasmparser::types::Types;
use wasmparser::{FuncType, Parser, ValType};

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    for seed in 0..arguments[2].parse().unwrap() {
        std::fs::write(format!("{}/{seed}", arguments[1]), generate(seed)).unwrap();
    }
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
    let mut observer = Observer { types: wasmparser::validate(&bytes).unwrap(), random };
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
    fn export(&self, exports: &mut ExportSection) {
        exports.export("memory", ExportKind::Memory, 0);
        exports.export("_start", ExportKind::Func, self.types.as_ref().function_count() + 1);
    }

    fn import(&self, imports: &mut ImportSection) {
        let ty = EntityType::Function(self.types.as_ref().core_type_count_in_module());
        imports.import("wasi_snapshot_preview1", "fd_pwrite", ty);
    }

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
        types.ty().function([I32, I32, I32, I64, I32], [I32]);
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

    fn parse_import_section(
        &mut self,
        imports: &mut ImportSection,
        _: wasmparser::ImportSectionReader<'_>,
    ) -> Result<(), reencode::Error> {
        self.import(imports);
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
        if after == Some(SectionId::Type) && before == Some(SectionId::Function) {
            let mut imports = ImportSection::new();
            self.import(&mut imports);
            module.section(&imports);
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
