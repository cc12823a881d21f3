//! Refuses what cannot run alike on every machine, or whose state cannot be taken, and says what to do.

use std::borrow::Cow;

use wasmparser::types::Types;
use wasmparser::{
    ExternalKind, FunctionBody, Operator, Parser, Payload, TypeRef, Validator, WasmFeatures,
};

use crate::limits::MODULE_BYTES_MAX;
use crate::signatures::{Signatures, signature};

/// Why a module is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ModuleError(pub(crate) String);

impl ModuleError {
    pub(crate) fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

impl From<wasmparser::BinaryReaderError> for ModuleError {
    fn from(error: wasmparser::BinaryReaderError) -> Self {
        Self::new(format_args!("it is not a valid WebAssembly module: {error}"))
    }
}

impl From<wasm_encoder::reencode::Error> for ModuleError {
    fn from(error: wasm_encoder::reencode::Error) -> Self {
        Self::new(format_args!("it is not a valid WebAssembly module: {error}"))
    }
}

/// What a module may use of WebAssembly: all that gives the same results everywhere and leaves its state in
/// its memory, globals and tables.
pub(crate) const FEATURES: WasmFeatures = WasmFeatures::WASM2
    .union(WasmFeatures::TAIL_CALL)
    .union(WasmFeatures::EXTENDED_CONST)
    .difference(WasmFeatures::GC_TYPES);

/// What else there is, and what to do about a module that uses it.
const REFUSED: [(WasmFeatures, &str); 9] = [
    (
        WasmFeatures::CM_ASYNC.union(WasmFeatures::CM_ERROR_CONTEXT),
        "it uses the asynchronous calls of WASI 0.3, which are not supported; build it for WASI 0.2",
    ),
    (
        WasmFeatures::THREADS.union(WasmFeatures::SHARED_EVERYTHING_THREADS),
        "it uses threads, which do not run alike twice; build it without them (no -pthread, no atomics)",
    ),
    (
        WasmFeatures::RELAXED_SIMD,
        "it uses relaxed SIMD, whose results depend on the processor; build it without \
         (-mno-relaxed-simd, or no +relaxed-simd)",
    ),
    (WasmFeatures::MEMORY64, "its addresses have 64 bits; build it for wasm32"),
    (
        WasmFeatures::EXCEPTIONS.union(WasmFeatures::LEGACY_EXCEPTIONS),
        "it uses WebAssembly's exceptions, which are not supported; build it without \
         (-fno-exceptions, no setjmp; in Rust panic=abort)",
    ),
    (
        WasmFeatures::MULTI_MEMORY,
        "it has more than one memory, and only one is supported; link it into one",
    ),
    (
        WasmFeatures::GC.union(WasmFeatures::GC_TYPES).union(WasmFeatures::FUNCTION_REFERENCES),
        "it keeps objects outside its memory (garbage collection, externref), where their state cannot be \
         taken; use a compiler that keeps them in its memory",
    ),
    (
        WasmFeatures::STACK_SWITCHING,
        "it switches stacks, whose state cannot be taken; build it without",
    ),
    (
        WasmFeatures::CUSTOM_PAGE_SIZES.union(WasmFeatures::WIDE_ARITHMETIC),
        "it uses proposals for WebAssembly that are not finished; build it without (custom page sizes, \
         wide arithmetic)",
    ),
];

/// The exports that a module may have, and their types.
const EXPORTS: [(&str, &str); 6] = [
    ("handle", "(i32, i64, i32)"),
    ("init", "()"),
    ("save", "()"),
    ("load", "(i32)"),
    ("_initialize", "()"),
    ("__wasm_call_ctors", "()"),
];

/// A module in binary form, from that or from text.
pub(crate) fn read(bytes: &[u8]) -> Result<Cow<'_, [u8]>, ModuleError> {
    if bytes.is_empty() {
        return Err(ModuleError::new("it is empty; build it again"));
    }
    if bytes.len() > MODULE_BYTES_MAX {
        return Err(ModuleError::new(format_args!(
            "it has {} MiB, and {} MiB are the most; build it without debug information",
            bytes.len() >> 20,
            MODULE_BYTES_MAX >> 20
        )));
    }
    if bytes.starts_with(b"\0asm") {
        return Ok(Cow::Borrowed(bytes));
    }
    if bytes.starts_with(b"\x7fELF") || bytes.starts_with(b"MZ") {
        return Err(ModuleError::new(
            "it is a program for an operating system; build it for WebAssembly (clang: --target=wasm32, \
             Rust: --target wasm32-unknown-unknown, Go: GOOS=wasip1 GOARCH=wasm)",
        ));
    }
    if !matches!(bytes.trim_ascii_start().first(), Some(b'(' | b';')) {
        return Err(ModuleError::new(
            "it is neither a WebAssembly module nor the text of one; name the .wasm file",
        ));
    }
    let binary = wat::parse_bytes(bytes);
    binary.map_err(|error| ModuleError::new(format_args!("its text does not parse: {error}")))
}

/// What is checked of a valid module beyond its imports.
pub(crate) struct Outline<'a> {
    types: Types,
    imported_functions: u32,
    exports: Vec<(&'a str, ExternalKind, u32)>,
    bodies: Vec<FunctionBody<'a>>,
}

/// Says what to do about an unknown import from this module.
type Advice = fn(&str) -> String;

impl<'a> Outline<'a> {
    /// Validates a module in binary form, and checks its imports.
    pub(crate) fn of(
        bytes: &'a [u8],
        known: &Signatures,
        advice: Advice,
    ) -> Result<Self, ModuleError> {
        if Parser::is_component(bytes) {
            return Err(ModuleError::new(
                "it is a component, and only core modules run here; build it without a component adapter \
             (for instance for wasm32-wasip1 instead of wasm32-wasip2)",
            ));
        }
        let types = validate(bytes, FEATURES)?;
        let (mut functions, mut found, mut bodies) = (0, Vec::new(), Vec::new());
        for payload in Parser::new(0).parse_all(bytes) {
            match payload.map_err(ModuleError::new)? {
                Payload::ImportSection(imports) => {
                    // Imported functions come first among all functions, in this order.
                    for import in imports.into_imports() {
                        let import = import.map_err(ModuleError::new)?;
                        // The validator lets this pass although its proposal is switched off.
                        if matches!(import.ty, TypeRef::FuncExact(_)) {
                            return Err(ModuleError::new(
                                "it imports a function of an exact type; build it without custom descriptors",
                            ));
                        }
                        let is_function = matches!(import.ty, TypeRef::Func(_));
                        let found = is_function.then(|| function(&types, functions));
                        functions += u32::from(is_function);
                        check_import(import.module, import.name, found, known, advice)?;
                    }
                }
                Payload::ExportSection(exports) => {
                    for export in exports {
                        let export = export.map_err(ModuleError::new)?;
                        found.push((export.name, export.kind, export.index));
                    }
                }
                Payload::CodeSectionEntry(body) => bodies.push(body),
                _ => {}
            }
        }
        Ok(Self { types, imported_functions: functions, exports: found, bodies })
    }

    pub(crate) fn exports(&self, name: &str) -> bool {
        self.exports.iter().any(|(it, ..)| *it == name)
    }

    /// Checks that the memory is exported, and the types of those functions that are.
    pub(crate) fn check_exports(&self, functions: &[(&str, &str)]) -> Result<(), ModuleError> {
        let Self { exports: found, types, .. } = self;
        for &(name, expected) in functions {
            let Some((_, kind, index)) = found.iter().find(|(it, ..)| *it == name) else {
                continue;
            };
            let actual = match kind {
                ExternalKind::Func | ExternalKind::FuncExact => function(types, *index),
                _ => "no function".to_string(),
            };
            if actual != expected {
                return Err(ModuleError::new(format_args!(
                    "it exports `{name}` as {actual}, but that has to be {expected}; correct its declaration"
                )));
            }
        }
        if !found.iter().any(|(name, kind, _)| *name == "memory" && *kind == ExternalKind::Memory) {
            return Err(ModuleError::new(
                "it does not export its memory; link it with --export-memory, so that it exports `memory`",
            ));
        }
        Ok(())
    }
}

/// Checks a service's module in binary form.
pub(crate) fn check(bytes: &[u8], known: &Signatures) -> Result<Types, ModuleError> {
    let outline = Outline::of(bytes, known, unknown_import)?;
    outline.check_exports(&EXPORTS)?;
    check_entry_points(&outline)?;
    let Outline { types, imported_functions: functions, exports: found, bodies } = outline;
    let handle = found.iter().find(|(name, ..)| *name == "handle").map(|(.., index)| *index);
    let handle = handle.and_then(|it| bodies.get(it.checked_sub(functions)? as usize));
    if handle
        .zip(bodies.first())
        .is_some_and(|(it, first)| repeats_constructors(it, functions, first))
    {
        return Err(ModuleError::new(
            "its constructors would run again at each event, and undo what it knows; link it with \
             --export=__wasm_call_ctors, or as a reactor (clang: -mexec-model=reactor)",
        ));
    }
    Ok(types)
}

/// Validates a module or component, and names the feature that it must do without.
pub(crate) fn validate(bytes: &[u8], features: WasmFeatures) -> Result<Types, ModuleError> {
    let problem = match Validator::new_with_features(features).validate_all(bytes) {
        Ok(types) => return Ok(types),
        Err(problem) => problem,
    };
    let is_valid_with =
        |features| Validator::new_with_features(features).validate_all(bytes).is_ok();
    if is_valid_with(WasmFeatures::all()) {
        // It is one of these that it cannot do without.
        let needed = REFUSED.iter().find(|it| !is_valid_with(WasmFeatures::all().difference(it.0)));
        if let Some((_, reason)) = needed {
            return Err(ModuleError::new(reason));
        }
    }
    Err(problem.into())
}

fn check_import(
    module: &str,
    name: &str,
    found: Option<String>,
    known: &Signatures,
    advice: Advice,
) -> Result<(), ModuleError> {
    let Some(expected) = known.get(module, name) else {
        return Err(ModuleError::new(format_args!(
            "it imports {module}.{name}, {}",
            advice(module)
        )));
    };
    let found = found.unwrap_or_else(|| "no function".to_string());
    if found == *expected {
        return Ok(());
    }
    Err(ModuleError::new(format_args!(
        "it imports {module}.{name} as {found}, but that is {expected}; correct its declaration"
    )))
}

fn unknown_import(module: &str) -> String {
    let advice = match module {
        "env" => "define it, or link the library that does",
        _ if module.starts_with("onefold_job") => "run it with `onefold mr run`",
        _ => "remove what needs it",
    };
    format!("which services do not have; {advice}")
}

fn check_entry_points(outline: &Outline<'_>) -> Result<(), ModuleError> {
    let has = |name| outline.exports(name);
    if has("_start") && !has("_initialize") {
        return Err(ModuleError::new(
            "it is a command, which ends when its `main` returns; build it as a reactor, which stays \
             (clang: -mexec-model=reactor, Rust: a cdylib, Go: -buildmode=c-shared)",
        ));
    }
    if !has("handle") {
        return Err(ModuleError::new(
            "it does not export `handle(event: i32, subject: i64, length: i32)`, which services are \
             called with; define and export it",
        ));
    }
    Ok(())
}

/// Whether a module's constructors run at each event. The linker makes its first function of them, and wraps
/// each export in one that calls it, unless somebody else does.
fn repeats_constructors(
    handle: &FunctionBody<'_>,
    functions: u32,
    first: &FunctionBody<'_>,
) -> bool {
    let (Some(handle), Some(first)) = (beginning(handle), beginning(first)) else { return false };
    let [Operator::Call { function_index }, wrapped @ ..] = &handle[..] else { return false };
    let passes_on = matches!(
        wrapped,
        [
            Operator::LocalGet { local_index: 0 },
            Operator::LocalGet { local_index: 1 },
            Operator::LocalGet { local_index: 2 },
            Operator::Call { .. },
            ..,
            Operator::End
        ]
    );
    let only_calls = |it: &Operator<'_>| matches!(it, Operator::Call { .. } | Operator::End);
    *function_index == functions && passes_on && first.iter().all(only_calls)
}

fn beginning<'a>(body: &FunctionBody<'a>) -> Option<Vec<Operator<'a>>> {
    let operators = body.get_operators_reader().ok()?.into_iter();
    operators.take(WRAPPER_LENGTH_MAX).collect::<Result<_, _>>().ok()
}

/// Instructions of such an export: both calls, three parameters, a call for destructors, the end.
const WRAPPER_LENGTH_MAX: usize = 7;

/// The type of a function as text.
fn function(types: &Types, index: u32) -> String {
    let types = types.as_ref();
    let ty = types[types.core_function_at(index)].unwrap_func();
    signature(ty.params(), ty.results())
}
