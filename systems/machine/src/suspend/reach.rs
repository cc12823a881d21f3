//! Finds the calls that can lead to the import `suspend`.

use std::collections::{BTreeMap, BTreeSet};

use wasm_encoder::FuncType;
use wasmparser::{ElementItems, ElementKind, Operator, OperatorsReader, Parser, Payload, TypeRef};

use super::SUSPEND;
use crate::check::ModuleError;

/// What a call names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Callee {
    Function(u32),
    /// Any function of a type in a table. The linker has given equal types one index.
    Indirect {
        table: u32,
        ty: u32,
    },
}

impl Callee {
    const fn of(operator: &Operator<'_>) -> Option<Self> {
        match *operator {
            Operator::Call { function_index } | Operator::ReturnCall { function_index } => {
                Some(Self::Function(function_index))
            }
            Operator::CallIndirect { type_index, table_index }
            | Operator::ReturnCallIndirect { type_index, table_index } => {
                Some(Self::Indirect { table: table_index, ty: type_index })
            }
            _ => None,
        }
    }
}

#[derive(Default)]
pub(super) struct Reach {
    pub(super) types: Vec<FuncType>,
    /// The type of each function.
    pub(super) functions: Vec<u32>,
    pub(super) globals: u32,
    suspending: BTreeSet<Callee>,
}

/// Who calls what, and where references to functions can get.
#[derive(Default)]
struct Graph {
    callers: BTreeMap<Callee, Vec<u32>>,
    /// The functions to which there are references, and the tables that begin with one.
    referenced: BTreeMap<u32, BTreeSet<u32>>,
    /// These may hold any of those functions.
    changing_tables: BTreeSet<u32>,
}

impl Reach {
    pub(super) fn of(bytes: &[u8]) -> Result<Self, ModuleError> {
        let mut reach = Self::default();
        let mut graph = Graph::default();
        let mut next_function = 0;
        for payload in Parser::new(0).parse_all(bytes) {
            match payload? {
                Payload::TypeSection(section) => {
                    for ty in section.into_iter_err_on_gc_types() {
                        reach.types.push(ty?.try_into()?);
                    }
                }
                Payload::ImportSection(section) => {
                    for import in section.into_imports() {
                        if let TypeRef::Func(ty) = import?.ty {
                            reach.functions.push(ty);
                            next_function += 1;
                        }
                    }
                }
                Payload::FunctionSection(section) => {
                    for ty in section {
                        reach.functions.push(ty?);
                    }
                }
                Payload::GlobalSection(section) => reach.globals = section.count(),
                Payload::ElementSection(section) => {
                    for element in section {
                        graph.read_element(element?)?;
                    }
                }
                Payload::CodeSectionEntry(body) => {
                    graph.read_code(next_function, body.get_operators_reader()?)?;
                    next_function += 1;
                }
                _ => {}
            }
        }
        reach.spread(&graph);
        Ok(reach)
    }

    fn spread(&mut self, graph: &Graph) {
        let mut pending = vec![Callee::Function(SUSPEND)];
        while let Some(callee) = pending.pop() {
            if !self.suspending.insert(callee) {
                continue;
            }
            pending.extend(
                graph.callers.get(&callee).into_iter().flatten().copied().map(Callee::Function),
            );
            if let Callee::Function(function) = callee
                && let Some(tables) = graph.referenced.get(&function)
            {
                let ty = self.functions[function as usize];
                pending.extend(
                    tables
                        .union(&graph.changing_tables)
                        .map(|table| Callee::Indirect { table: *table, ty }),
                );
            }
        }
    }

    pub(super) fn type_of(&self, function: u32) -> &FuncType {
        &self.types[self.functions[function as usize] as usize]
    }

    pub(super) fn may_suspend(&self, function: u32) -> bool {
        self.suspending.contains(&Callee::Function(function))
    }

    /// How many results an instruction has, if it is a call that can suspend.
    pub(super) fn results_of_site(&self, operator: &Operator<'_>) -> Option<usize> {
        let ty = match Callee::of(operator).filter(|callee| self.suspending.contains(callee))? {
            Callee::Function(function) => self.type_of(function),
            Callee::Indirect { ty, .. } => &self.types[ty as usize],
        };
        Some(ty.results().len())
    }
}

impl Graph {
    /// The linker has declared in a segment each function to which code or a global refers.
    fn read_element(&mut self, element: wasmparser::Element<'_>) -> wasmparser::Result<()> {
        let table = match element.kind {
            ElementKind::Active { table_index, .. } => Some(table_index.unwrap_or(0)),
            ElementKind::Passive | ElementKind::Declared => None,
        };
        match element.items {
            ElementItems::Functions(functions) => {
                for function in functions {
                    self.referenced.entry(function?).or_default().extend(table);
                }
            }
            ElementItems::Expressions(_, expressions) => {
                for expression in expressions {
                    if let Operator::RefFunc { function_index } =
                        expression?.get_operators_reader().read()?
                    {
                        self.referenced.entry(function_index).or_default().extend(table);
                    }
                }
            }
        }
        Ok(())
    }

    fn read_code(
        &mut self,
        function: u32,
        operators: OperatorsReader<'_>,
    ) -> wasmparser::Result<()> {
        for operator in operators {
            let operator = operator?;
            self.changing_tables.extend(crate::rewrite::changed_table(&operator));
            if let Some(callee) = Callee::of(&operator) {
                self.callers.entry(callee).or_default().push(function);
            }
        }
        Ok(())
    }
}
