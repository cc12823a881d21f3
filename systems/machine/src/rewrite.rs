//! Changes a module so that all of its state can be reached from outside, and nothing else about it.

use std::collections::BTreeSet;
use std::ops::Range;

use wasm_encoder::{ExportKind, ExportSection, Module, RawSection, SectionId};
use wasmparser::types::Types;
use wasmparser::{ConstExpr, ElementItems, ExternalKind, FunctionBody, Operator, Parser, Payload};

use crate::check::ModuleError;

/// What names begin with that are added to a module's exports.
const ADDED: &str = "onefold:";

/// Names tell where a program failed, and hints how its code is best laid out. What else compilers leave is for debuggers.
const KEPT_SECTIONS: [&str; 2] = ["name", "metadata.code.branch_hint"];

/// The instruction that does nothing.
const NOP: u8 = 0x01;

/// A module as it is compiled.
pub(crate) struct Rewritten {
    pub(crate) bytes: Vec<u8>,
    pub(crate) parts: Parts,
}

/// Under which names a module exports its state.
#[derive(Debug, Default)]
pub(crate) struct Parts {
    /// All mutable globals.
    pub(crate) globals: Vec<String>,
    /// The tables that can change.
    pub(crate) tables: Vec<String>,
    /// All functions to which those can refer.
    pub(crate) functions: Vec<String>,
    /// What the module wants to be called first.
    pub(crate) start: Option<String>,
}

/// Exports what can change, and the start function, which cannot run before there is an event. Data that is
/// dropped stays, since whether it was dropped could not be told.
pub(crate) fn rewrite(bytes: &[u8], types: &Types) -> Result<Rewritten, ModuleError> {
    let invalid = |error| ModuleError::new(error);
    let mut patched = bytes.to_vec();
    let mut exports = ExportSection::new();
    let mut start = None;
    let mut changes = Changes::default();
    let mut kept: Vec<(u8, Range<usize>)> = Vec::new();
    for payload in Parser::new(0).parse_all(bytes) {
        let payload = payload.map_err(invalid)?;
        match &payload {
            Payload::ExportSection(section) => {
                for export in section.clone() {
                    let export = export.map_err(invalid)?;
                    if export.name.starts_with(ADDED) {
                        return Err(ModuleError::new(format_args!(
                            "it exports `{}`, and names that begin with `{ADDED}` are taken; rename it",
                            export.name
                        )));
                    }
                    exports.export(export.name, kind(export.kind), export.index);
                }
            }
            Payload::StartSection { func, .. } => {
                start = Some(*func);
                continue;
            }
            Payload::GlobalSection(section) => {
                for global in section.clone() {
                    changes.refer(&global.map_err(invalid)?.init_expr).map_err(invalid)?;
                }
            }
            Payload::ElementSection(section) => {
                for element in section.clone() {
                    match element.map_err(invalid)?.items {
                        ElementItems::Functions(functions) => {
                            for function in functions {
                                changes.functions.insert(function.map_err(invalid)?);
                            }
                        }
                        ElementItems::Expressions(_, expressions) => {
                            for expression in expressions {
                                changes.refer(&expression.map_err(invalid)?).map_err(invalid)?;
                            }
                        }
                    }
                }
            }
            Payload::CodeSectionEntry(body) => {
                changes.read(body, &mut patched).map_err(invalid)?;
            }
            Payload::CustomSection(section) if !KEPT_SECTIONS.contains(&section.name()) => continue,
            _ => {}
        }
        kept.extend(payload.as_section());
    }
    let parts = changes.export(types, start, &mut exports);
    let mut module = Module::new();
    for (id, range) in kept {
        if id == SectionId::Export as u8 {
            module.section(&exports);
        } else {
            module.section(&RawSection { id, data: &patched[range] });
        }
    }
    Ok(Rewritten { bytes: module.finish(), parts })
}

/// What a module's code can change beside memory and globals.
#[derive(Default)]
struct Changes {
    tables: BTreeSet<u32>,
    /// The functions of which there are references.
    functions: BTreeSet<u32>,
}

impl Changes {
    fn refer(&mut self, expression: &ConstExpr<'_>) -> wasmparser::Result<()> {
        for operator in expression.get_operators_reader() {
            if let Operator::RefFunc { function_index } = operator? {
                self.functions.insert(function_index);
            }
        }
        Ok(())
    }

    /// Reads the code of a function, and keeps it from dropping data.
    fn read(&mut self, body: &FunctionBody<'_>, patched: &mut [u8]) -> wasmparser::Result<()> {
        let mut operators = body.get_operators_reader()?;
        while !operators.eof() {
            let (operator, at) = operators.read_with_offset()?;
            match operator {
                Operator::DataDrop { .. } | Operator::ElemDrop { .. } => {
                    patched[at..operators.original_position()].fill(NOP);
                }
                Operator::RefFunc { function_index } => {
                    self.functions.insert(function_index);
                }
                _ => self.tables.extend(changed_table(&operator)),
            }
        }
        Ok(())
    }

    fn export(self, types: &Types, start: Option<u32>, exports: &mut ExportSection) -> Parts {
        let types = types.as_ref();
        let mut add = |what: &str, kind: ExportKind, index: u32| {
            let name = format!("{ADDED}{what}:{index}");
            exports.export(&name, kind, index);
            name
        };
        let mutable: Vec<_> =
            (0..types.global_count()).filter(|it| types.global_at(*it).mutable).collect();
        let refers = |it: &u32| types.global_at(*it).content_type.is_reference_type();
        let has_references = !self.tables.is_empty() || mutable.iter().any(refers);
        let functions = self.functions.into_iter().filter(|_| has_references);
        Parts {
            globals: mutable.into_iter().map(|it| add("global", ExportKind::Global, it)).collect(),
            tables: self.tables.into_iter().map(|it| add("table", ExportKind::Table, it)).collect(),
            functions: functions.map(|it| add("function", ExportKind::Func, it)).collect(),
            start: start.map(|it| add("start", ExportKind::Func, it)),
        }
    }
}

/// The table that an instruction changes.
pub(crate) const fn changed_table(operator: &Operator<'_>) -> Option<u32> {
    match *operator {
        Operator::TableSet { table }
        | Operator::TableGrow { table }
        | Operator::TableFill { table }
        | Operator::TableInit { table, .. }
        | Operator::TableCopy { dst_table: table, .. } => Some(table),
        _ => None,
    }
}

fn kind(kind: ExternalKind) -> ExportKind {
    match kind {
        ExternalKind::Func | ExternalKind::FuncExact => ExportKind::Func,
        ExternalKind::Table => ExportKind::Table,
        ExternalKind::Memory => ExportKind::Memory,
        ExternalKind::Global => ExportKind::Global,
        ExternalKind::Tag => ExportKind::Tag,
    }
}
