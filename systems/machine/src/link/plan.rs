//! The instances of a program, with the place of each of their items in the merged module.

use std::collections::BTreeMap;
use std::rc::Rc;

use onefold_pair::process::ProcessKind;
use wasm_encoder::FuncType;
use wasmparser::{ExternalKind, MemoryType, TypeRef};

use super::Import;
use super::module::CoreModule;
use crate::abi::Signature;
use crate::check::ModuleError;
use crate::limits::MODULE_BYTES_MAX;
use crate::wasi::{preview1, preview2};

/// Most host functions of a program. All of WASI 0.2 has about 200.
const IMPORTS_MAX: usize = 2000;

/// What the host does for an import.
pub(crate) enum HostFunction {
    Preview1(preview1::Function),
    Preview2 {
        function: preview2::Function,
        signature: Signature,
        /// The number of the `realloc` that gives room for its result.
        allocator: Option<usize>,
    },
}

/// The functions, tables, memories and globals that something refers to by index. The values are indices of the
/// merged module, where those of functions do not count its imports.
#[derive(Default)]
pub(super) struct Indices {
    pub(super) functions: Vec<u32>,
    pub(super) tables: Vec<u32>,
    memories: Vec<u32>,
    pub(super) globals: Vec<u32>,
}

impl Indices {
    pub(super) fn of_kind(&mut self, kind: ExternalKind) -> Result<&mut Vec<u32>, ModuleError> {
        match kind {
            ExternalKind::Func => Ok(&mut self.functions),
            ExternalKind::Table => Ok(&mut self.tables),
            ExternalKind::Memory => Ok(&mut self.memories),
            ExternalKind::Global => Ok(&mut self.globals),
            ExternalKind::Tag | ExternalKind::FuncExact => Err(unsupported_kind()),
        }
    }

    pub(super) fn export<'a>(
        &mut self,
        exports: &[wasmparser::Export<'a>],
    ) -> Result<Exports<'a>, ModuleError> {
        exports
            .iter()
            .map(|export| Ok((export.name, self.of_kind(export.kind)?[export.index as usize])))
            .collect()
    }
}

fn unsupported_kind() -> ModuleError {
    ModuleError::new(
        "it passes on a tag or a function of an exact type; build it without exceptions and custom descriptors",
    )
}

/// What a core instance exports, with indices as in [`Indices`].
pub(super) type Exports<'a> = BTreeMap<&'a str, u32>;

/// What defines functions of the merged module, in their order.
pub(super) enum Part<'a> {
    /// One function that calls the next import.
    Host(FuncType),
    Instance(Rc<CoreModule<'a>>, Indices),
}

/// Where a program begins.
pub(super) enum Entry {
    /// `_start`, or `wasi:cli/run`, whose result is then passed to `exit`.
    Command { main: u32, exit: Option<u32> },
    Handler {
        handle: u32,
        post_return: Option<u32>,
        /// The functions that run before the first request: its `start`, and the `post-return` of that.
        startup: Vec<u32>,
    },
}

impl Entry {
    pub(super) fn startup(&self) -> &[u32] {
        match self {
            Self::Command { .. } => &[],
            Self::Handler { startup, .. } => startup,
        }
    }

    pub(super) const fn kind(&self) -> ProcessKind {
        match self {
            Self::Command { .. } => ProcessKind::Command,
            Self::Handler { .. } => ProcessKind::Handler,
        }
    }
}

#[derive(Default)]
pub(super) struct Plan<'a> {
    pub(super) parts: Vec<Part<'a>>,
    pub(super) imports: Vec<Import>,
    pub(super) memory: Option<MemoryType>,
    /// The functions that are a `realloc`.
    pub(super) allocators: Vec<u32>,
    functions: u32,
    tables: u32,
    globals: u32,
    bytes: usize,
}

impl<'a> Plan<'a> {
    /// Adds a host function, and returns its index.
    pub(super) fn import(&mut self, import: Import, ty: FuncType) -> Result<u32, ModuleError> {
        if self.imports.len() >= IMPORTS_MAX {
            return Err(ModuleError::new(format_args!(
                "it imports more than {IMPORTS_MAX} functions; import each once"
            )));
        }
        self.imports.push(import);
        self.parts.push(Part::Host(ty));
        Ok(take(&mut self.functions, 1).start)
    }

    /// The number of a `realloc`.
    pub(super) fn allocator(&mut self, function: u32) -> usize {
        self.allocators.iter().position(|known| *known == function).unwrap_or_else(|| {
            self.allocators.push(function);
            self.allocators.len() - 1
        })
    }

    /// Accounts for a module or component that is instantiated, which a small component could do very often.
    pub(super) fn count(&mut self, bytes: usize) -> Result<(), ModuleError> {
        self.bytes += bytes.max(64 << 10);
        if self.bytes > 2 * MODULE_BYTES_MAX {
            return Err(ModuleError::new(
                "it makes too many instances of its modules; build it as one program",
            ));
        }
        Ok(())
    }

    /// Adds an instance whose imports are the items with these indices.
    pub(super) fn instantiate(
        &mut self,
        module: &Rc<CoreModule<'a>>,
        imported: &[u32],
    ) -> Result<Exports<'a>, ModuleError> {
        self.count(module.bytes)?;
        let mut indices = Indices::default();
        for (import, index) in module.imports.iter().zip(imported) {
            match import.ty {
                TypeRef::Func(_) => indices.functions.push(*index),
                TypeRef::Table(_) => indices.tables.push(*index),
                TypeRef::Memory(_) => indices.memories.push(*index),
                TypeRef::Global(_) => indices.globals.push(*index),
                TypeRef::Tag(_) | TypeRef::FuncExact(_) => return Err(unsupported_kind()),
            }
        }
        indices.functions.extend(take(&mut self.functions, module.functions.len()));
        indices.tables.extend(take(&mut self.tables, module.tables.len()));
        indices.globals.extend(take(&mut self.globals, module.globals.len()));
        for memory in &module.memories {
            if self.memory.replace(*memory).is_some() {
                return Err(ModuleError::new(
                    "it has more than one memory, as composed components do, and only one is supported; build it as one component",
                ));
            }
            indices.memories.push(0);
        }
        let exports = indices.export(&module.exports)?;
        self.parts.push(Part::Instance(module.clone(), indices));
        Ok(exports)
    }
}

/// The next indices.
const fn take(next: &mut u32, count: usize) -> std::ops::Range<u32> {
    let first = *next;
    *next += count as u32;
    first..*next
}
