//! Writes the instances of a plan as one module.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::convert::Infallible;

use wasm_encoder::reencode::{self, Reencode};
use wasm_encoder::{
    BlockType, CodeSection, ConstExpr, DataCountSection, DataSection, ElementSection, Elements,
    Encode, EntityType, ExportKind, ExportSection, FuncType, Function, FunctionSection,
    GlobalSection, ImportSection, InstructionSink, MemorySection, Module, NameMap, NameSection,
    TableSection, TypeSection, ValType,
};
use wasmparser::{DataKind, ElementKind, Operator};

use super::module::CoreModule;
use super::plan::{Entry, Indices, Part, Plan};
use super::{ENTER, HOST, INITIALIZE, allocator_name};
use crate::check::ModuleError;
use crate::suspend;

/// Longest constant expression in bytes, once the globals in it are replaced by their values.
const CONSTANT_BYTES_MAX: usize = 4096;

pub(super) fn merge(plan: &Plan<'_>, entry: &Entry) -> Result<Vec<u8>, ModuleError> {
    let memory =
        plan.memory.ok_or_else(|| ModuleError::new("it has no memory; build it for WASI"))?;
    let mut merged = Merged {
        imported: (suspend::IMPORTS.len() + plan.imports.len()) as u32,
        ..Merged::default()
    };
    for (name, parameters) in suspend::IMPORTS {
        merged.import(suspend::MODULE, name, FuncType::new(parameters.iter().copied(), []));
    }
    let mut number = 0;
    for part in &plan.parts {
        match part {
            Part::Host(ty) => {
                merged.add_host(number, ty, plan.imports[number].may_suspend);
                number += 1;
            }
            Part::Instance(module, indices) => merged.add_instance(module, indices)?,
        }
    }
    merged.add_entries(entry)?;
    for (number, function) in plan.allocators.iter().enumerate() {
        merged.exports.export(
            &allocator_name(number),
            ExportKind::Func,
            merged.imported + function,
        );
    }
    Ok(merged.finish(memory.into()))
}

#[derive(Default)]
struct Merged {
    /// How many functions it imports.
    imported: u32,
    /// Each type is there once, so that equal types have equal indices.
    type_indices: HashMap<FuncType, u32>,
    types: TypeSection,
    imports: ImportSection,
    /// The type of each function that it defines.
    functions: Vec<u32>,
    code: CodeSection,
    tables: TableSection,
    globals: GlobalSection,
    /// The instructions that give each global its first value.
    initial_values: Vec<Vec<u8>>,
    exports: ExportSection,
    elements: ElementSection,
    data: DataSection,
    /// The functions to which code takes references. The exports that declared some of them are gone.
    referenced: BTreeSet<u32>,
    /// What has to run before the program. From the first start function on, that includes copying segments.
    initialization: Vec<u8>,
    names: BTreeMap<u32, String>,
}

impl Merged {
    fn type_index(&mut self, ty: FuncType) -> u32 {
        *self.type_indices.entry(ty).or_insert_with_key(|ty| {
            self.types.ty().func_type(ty);
            self.types.len() - 1
        })
    }

    fn import(&mut self, module: &str, name: &str, ty: FuncType) -> u32 {
        let ty = self.type_index(ty);
        self.imports.import(module, name, EntityType::Function(ty));
        self.imports.len() - 1
    }

    fn define(&mut self, ty: FuncType, mut function: Function) -> u32 {
        let ty = self.type_index(ty);
        function.instructions().end();
        self.functions.push(ty);
        self.code.function(&function);
        self.imported + self.code.len() - 1
    }

    /// Adds the function by which the program calls an import, again and again while that says so.
    fn add_host(&mut self, number: usize, ty: &FuncType, may_suspend: bool) {
        let results = ty.results().iter().copied().chain(may_suspend.then_some(ValType::I32));
        let import = self.import(
            HOST,
            &number.to_string(),
            FuncType::new(ty.params().iter().copied(), results),
        );
        let mut function = Function::new([]);
        let mut code = function.instructions();
        if may_suspend {
            code.loop_(BlockType::Empty);
        }
        for parameter in 0..ty.params().len() as u32 {
            code.local_get(parameter);
        }
        code.call(import);
        if may_suspend {
            // The outer label is that of the function: it returns the other results.
            code.i32_eqz().br_if(1);
            code.call(suspend::SUSPEND).br(0);
            code.end().unreachable();
        }
        self.define(ty.clone(), function);
    }

    fn add_instance(
        &mut self,
        module: &CoreModule<'_>,
        indices: &Indices,
    ) -> Result<(), ModuleError> {
        let mut relocation = Relocation {
            indices,
            imported: self.imported,
            types: Vec::new(),
            first_element: self.elements.len(),
            first_data: self.data.len(),
            referenced: BTreeSet::new(),
        };
        for ty in &module.types {
            relocation.types.push(self.type_index(ty.clone().try_into()?));
        }
        for table in &module.tables {
            self.tables.table(relocation.table_type(table.ty)?);
        }
        for global in &module.globals {
            let value = self.constant(&global.init_expr, &mut relocation)?;
            self.globals.global(relocation.global_type(global.ty)?, &ConstExpr::raw(value.clone()));
            self.initial_values.push(value);
        }
        for (ty, body) in module.functions.iter().zip(&module.bodies) {
            self.functions.push(relocation.types[*ty as usize]);
            relocation.parse_function_body(&mut self.code, body.clone())?;
        }
        for element in &module.elements {
            self.add_element(element, &mut relocation)?;
        }
        for data in &module.data {
            self.add_data(data, &mut relocation)?;
        }
        if let Some(start) = module.start {
            InstructionSink::new(&mut self.initialization).call(relocation.function_index(start)?);
        }
        for naming in &module.function_names {
            if let Some(function) = indices.functions.get(naming.index as usize) {
                self.names
                    .entry(self.imported + function)
                    .or_insert_with(|| naming.name.to_owned());
            }
        }
        self.referenced.append(&mut relocation.referenced);
        Ok(())
    }

    /// The instructions of a constant expression. It may read only imported globals, and none is imported any more.
    fn constant(
        &self,
        expression: &wasmparser::ConstExpr<'_>,
        relocation: &mut Relocation<'_>,
    ) -> Result<Vec<u8>, ModuleError> {
        let mut bytes = Vec::new();
        for operator in expression.get_operators_reader() {
            match operator? {
                Operator::End => {}
                Operator::GlobalGet { global_index } => {
                    bytes.extend(
                        &self.initial_values[relocation.global_index(global_index)? as usize],
                    );
                }
                operator => relocation.instruction(operator)?.encode(&mut bytes),
            }
            if bytes.len() > CONSTANT_BYTES_MAX {
                return Err(ModuleError::new(
                    "one of its constant expressions is too long; let the compiler compute it",
                ));
            }
        }
        Ok(bytes)
    }

    fn add_element(
        &mut self,
        element: &wasmparser::Element<'_>,
        relocation: &mut Relocation<'_>,
    ) -> Result<(), ModuleError> {
        let items = relocation.element_items(element.items.clone())?;
        match &element.kind {
            ElementKind::Passive => self.elements.passive(items),
            ElementKind::Declared => self.elements.declared(items),
            ElementKind::Active { table_index, offset_expr } => {
                let table = relocation.table_index(table_index.unwrap_or(0))?;
                let offset = self.constant(offset_expr, relocation)?;
                if self.initialization.is_empty() {
                    self.elements.active(Some(table), &ConstExpr::raw(offset), items)
                } else {
                    let length = match &items {
                        Elements::Functions(functions) => functions.len(),
                        Elements::Expressions(_, expressions) => expressions.len(),
                    };
                    let segment = self.elements.len();
                    self.begin_copy(&offset, length).table_init(table, segment);
                    self.elements.passive(items)
                }
            }
        };
        Ok(())
    }

    fn add_data(
        &mut self,
        data: &wasmparser::Data<'_>,
        relocation: &mut Relocation<'_>,
    ) -> Result<(), ModuleError> {
        let bytes = data.data.iter().copied();
        if let DataKind::Active { offset_expr, .. } = &data.kind {
            let offset = self.constant(offset_expr, relocation)?;
            if self.initialization.is_empty() {
                self.data.active(0, &ConstExpr::raw(offset), bytes);
                return Ok(());
            }
            let segment = self.data.len();
            self.begin_copy(&offset, bytes.len()).memory_init(0, segment);
        }
        self.data.passive(bytes);
        Ok(())
    }

    /// Adds the operands with which the initialization copies a whole segment.
    fn begin_copy(&mut self, offset: &[u8], length: usize) -> InstructionSink<'_> {
        self.initialization.extend(offset);
        let mut code = InstructionSink::new(&mut self.initialization);
        code.i32_const(0).i32_const(length as i32);
        code
    }

    fn add_entries(&mut self, entry: &Entry) -> Result<(), ModuleError> {
        let mut initialize = Function::new([]);
        initialize.raw(self.initialization.iter().copied());
        for function in entry.startup() {
            if self.type_index(FuncType::new([], [])) != self.functions[*function as usize] {
                return Err(ModuleError::new(
                    "its `start` has parameters or a result; take them away",
                ));
            }
            initialize.instructions().call(self.imported + function);
        }
        let initialize = self.define(FuncType::new([], []), initialize);
        self.exports.export(INITIALIZE, ExportKind::Func, initialize);

        let two_handles = FuncType::new([ValType::I32; 2], []);
        let mut enter = Function::new([]);
        let (function, expected, then) = match *entry {
            Entry::Command { main, exit } => {
                (main, FuncType::new([], exit.map(|_| ValType::I32)), exit)
            }
            Entry::Handler { handle, post_return, .. } => {
                enter.instructions().local_get(0).local_get(1);
                (handle, two_handles.clone(), post_return)
            }
        };
        if self.type_index(expected) != self.functions[function as usize] {
            return Err(ModuleError::new(
                "its entry point has another type than WASI gives it; correct its declaration",
            ));
        }
        for function in [function].into_iter().chain(then) {
            enter.instructions().call(self.imported + function);
        }
        let enter = self.define(two_handles, enter);
        self.exports.export(ENTER, ExportKind::Func, enter);
        Ok(())
    }

    fn finish(mut self, memory: wasm_encoder::MemoryType) -> Vec<u8> {
        self.exports.export("memory", ExportKind::Memory, 0);
        self.elements.declared(Elements::Functions(self.referenced.into_iter().collect()));
        let mut functions = FunctionSection::new();
        for ty in self.functions {
            functions.function(ty);
        }
        let mut function_names = NameMap::new();
        for (function, name) in &self.names {
            function_names.append(*function, name);
        }
        let mut names = NameSection::new();
        names.functions(&function_names);
        let mut module = Module::new();
        module
            .section(&self.types)
            .section(&self.imports)
            .section(&functions)
            .section(&self.tables)
            .section(MemorySection::new().memory(memory))
            .section(&self.globals)
            .section(&self.exports)
            .section(&self.elements)
            .section(&DataCountSection { count: self.data.len() })
            .section(&self.code)
            .section(&self.data)
            .section(&names);
        module.finish()
    }
}

/// Replaces the indices of one instance by those of the merged module.
struct Relocation<'a> {
    indices: &'a Indices,
    imported: u32,
    types: Vec<u32>,
    first_element: u32,
    first_data: u32,
    referenced: BTreeSet<u32>,
}

impl Reencode for Relocation<'_> {
    type Error = Infallible;

    fn function_index(&mut self, index: u32) -> Result<u32, reencode::Error> {
        Ok(self.imported + self.indices.functions[index as usize])
    }

    fn table_index(&mut self, index: u32) -> Result<u32, reencode::Error> {
        Ok(self.indices.tables[index as usize])
    }

    fn global_index(&mut self, index: u32) -> Result<u32, reencode::Error> {
        Ok(self.indices.globals[index as usize])
    }

    fn type_index(&mut self, index: u32) -> Result<u32, reencode::Error> {
        Ok(self.types[index as usize])
    }

    fn element_index(&mut self, index: u32) -> Result<u32, reencode::Error> {
        Ok(self.first_element + index)
    }

    fn data_index(&mut self, index: u32) -> Result<u32, reencode::Error> {
        Ok(self.first_data + index)
    }

    fn instruction<'a>(
        &mut self,
        operator: Operator<'a>,
    ) -> Result<wasm_encoder::Instruction<'a>, reencode::Error> {
        if let Operator::RefFunc { function_index } = operator {
            let function = self.function_index(function_index)?;
            self.referenced.insert(function);
        }
        reencode::utils::instruction(self, operator)
    }
}
