//! The suspension pass: rewrites a module so that its call stack can be saved as data, and resumed in another instance.
//!
//! **Saving.** The import `suspend` sets the global `state`. After each call that can lead there (a *site*), a
//! function tests it. If it is set, the function writes its live locals to globals (the *registers*), passes them
//! to the import `save`, and returns. So the stack unwinds, one frame at a time.
//!
//! **Resuming** goes from the inside out. The host loads the innermost frame into the registers, sets `state` to the
//! number of its site, and calls its function, which jumps behind that site. When it returns, its results are in the
//! first registers, and the host resumes the next frame. Outer frames stay saved for as long as inner ones run, so
//! the cost of an event does not grow with the depth of the stack, and tail calls need nothing.
//!
//! A running program pays one test at each site, at the entry of a function with sites, and at the head of a loop
//! with sites.
//!
//! ```text
//!  reach: which calls are sites ──▶ flatten: labels and jumps ──▶ liveness ──▶ layout ──▶ emit
//! ```
//!
//! The numbers of functions and sites, the order of a frame's words and the fuel that the code uses are a stored
//! format (`docs/formats/process.md`).

mod emit;
mod flatten;
mod layout;
mod liveness;
mod reach;
mod registers;
mod stack;

use std::collections::BTreeMap;

use wasm_encoder::reencode::{Reencode, RoundtripReencoder};
use wasm_encoder::{
    BlockType, BranchHints, CodeSection, ConstExpr, ExportKind, ExportSection, Function,
    FunctionSection, GlobalSection, GlobalType, Module, RawSection, TypeSection, ValType,
};
use wasmparser::{FuncValidatorAllocations, Parser, Payload, ValidPayload, Validator};

use self::reach::Reach;
use self::registers::Registers;
pub(crate) use self::stack::{Stack, abandon, define, resume};
use crate::check::{FEATURES, ModuleError};

/// From here a module imports its first functions, which are [`IMPORTS`].
pub(crate) const MODULE: &str = "stack";

/// `suspend()`, and `save(function, site, first register, number of registers)`.
pub(crate) const IMPORTS: [(&str, &[ValType]); 2] =
    [("suspend", &[]), ("save", &[ValType::I32; 4])];
pub(crate) const SUSPEND: u32 = 0;
const SAVE: u32 = 1;

/// The export of the global that is 0 while the program runs.
const STATE: &str = "stack:state";

/// Functions that one exported function can resume. One for all would be slow to compile.
const FUNCTIONS_PER_RESUMER: usize = 256;

/// What the pass may do for each byte of a module, and beyond that, in steps of about a byte read or written.
/// Compilers' output needs a tenth of it; a crafted function could take time and memory by the square of its size.
const STEPS_PER_BYTE: usize = 64;
const STEPS_MIN: usize = 1 << 26;

fn register_name(number: usize) -> String {
    format!("stack:register:{number}")
}

fn resumer_name(number: usize) -> String {
    format!("stack:resume:{number}")
}

/// The steps that are left.
struct Budget(usize);

impl Budget {
    fn spend(&mut self, steps: usize) -> Result<(), ModuleError> {
        self.0 = self.0.checked_sub(steps).ok_or_else(too_complex)?;
        Ok(())
    }
}

fn too_complex() -> ModuleError {
    ModuleError::new(
        "a function has too many locals and calls for its stack to be saved; build it with optimisation, or divide the function",
    )
}

/// Rewrites a module that the linker has made.
pub(crate) fn rewrite(bytes: &[u8]) -> Result<Vec<u8>, ModuleError> {
    let reach = Reach::of(bytes)?;
    let mut registers = Registers::behind(reach.globals);
    let mut budget = Budget(STEPS_MIN + STEPS_PER_BYTE * bytes.len());
    let mut code = CodeSection::new();
    let mut hints = BranchHints::new();
    let mut resumable = Vec::new();
    let mut validator = Validator::new_with_features(FEATURES);
    for payload in Parser::new(0).parse_all(bytes) {
        let ValidPayload::Func(function, body) = validator.payload(&payload?)? else { continue };
        let index = function.index;
        if !reach.may_suspend(index) {
            code.raw(body.as_bytes());
            continue;
        }
        let validator = function.into_validator(FuncValidatorAllocations::default());
        let flat = flatten::flatten(bytes, &body, validator, &reach, &mut budget)?;
        let live = liveness::analyse(&flat, &mut budget)?;
        let layout = layout::plan(&flat, &live, &mut budget)?;
        let emitted = emit::emit(&flat, &live, &layout, resumable.len(), &mut registers)?;
        // Output costs memory and the compiler's time, so it counts more than a step of the analysis.
        budget.spend(4 * emitted.function.byte_len())?;
        code.function(&emitted.function);
        hints.function_hints(index, emitted.hints);
        resumable.push(Resumable { index, registers: layout.registers });
    }
    let groups = resumable.chunks(FUNCTIONS_PER_RESUMER);
    let resumers = groups.len();
    for functions in groups {
        code.function(&resumer(functions, &reach, &mut registers)?);
    }
    assemble(bytes, &reach, &Additions { code, hints, resumers, registers })
}

/// A function with sites, and the registers of its locals.
struct Resumable {
    index: u32,
    registers: BTreeMap<flatten::Local, u32>,
}

/// The function that calls one of these, by its place, and puts the results into the registers.
fn resumer(
    functions: &[Resumable],
    reach: &Reach,
    registers: &mut Registers,
) -> Result<Function, ModuleError> {
    const VECTOR: u32 = 1;
    let mut resumer = Function::new([(1, ValType::V128)]);
    let mut code = resumer.instructions();
    for _ in functions {
        code.block(BlockType::Empty);
    }
    code.local_get(0).br_table(0..functions.len() as u32, 0);
    for function in functions {
        let ty = reach.type_of(function.index);
        code.end();
        for (parameter, local) in ty.params().iter().zip(0..) {
            registers.load(&mut code, *parameter, function.registers.get(&local).copied())?;
        }
        code.call(function.index);
        let mut word = registers::words(ty.results().iter().copied());
        for result in ty.results().iter().rev() {
            word -= registers::words([*result]);
            registers.store(&mut code, *result, word, VECTOR)?;
        }
        code.return_();
    }
    code.end();
    Ok(resumer)
}

struct Additions {
    /// All functions, with the resumers at the end.
    code: CodeSection,
    hints: BranchHints,
    resumers: usize,
    registers: Registers,
}

/// Copies the module with its additions. They all come last in their sections, so no index changes.
fn assemble(bytes: &[u8], reach: &Reach, additions: &Additions) -> Result<Vec<u8>, ModuleError> {
    let Additions { code, hints, resumers, registers } = additions;
    let mutable = |val_type| GlobalType { val_type, mutable: true, shared: false };
    let mut module = Module::new();
    for payload in Parser::new(0).parse_all(bytes) {
        match payload? {
            Payload::TypeSection(section) => {
                let mut types = TypeSection::new();
                RoundtripReencoder.parse_type_section(&mut types, section)?;
                types.ty().function([ValType::I32], []);
                module.section(&types);
            }
            Payload::FunctionSection(section) => {
                let mut functions = FunctionSection::new();
                RoundtripReencoder.parse_function_section(&mut functions, section)?;
                for _ in 0..*resumers {
                    functions.function(reach.types.len() as u32);
                }
                module.section(&functions);
            }
            Payload::GlobalSection(section) => {
                let mut globals = GlobalSection::new();
                RoundtripReencoder.parse_global_section(&mut globals, section)?;
                globals.global(mutable(ValType::I32), &ConstExpr::i32_const(0));
                for _ in 0..registers.count {
                    globals.global(mutable(ValType::I64), &ConstExpr::i64_const(0));
                }
                module.section(&globals);
            }
            Payload::ExportSection(section) => {
                let mut exports = ExportSection::new();
                RoundtripReencoder.parse_export_section(&mut exports, section)?;
                exports.export(STATE, ExportKind::Global, registers.state);
                for word in 0..registers.count {
                    exports.export(
                        &register_name(word as usize),
                        ExportKind::Global,
                        registers.global(word),
                    );
                }
                for number in 0..*resumers {
                    exports.export(
                        &resumer_name(number),
                        ExportKind::Func,
                        (reach.functions.len() + number) as u32,
                    );
                }
                module.section(&exports);
            }
            Payload::CodeSectionStart { .. } => {
                module.section(hints).section(code);
            }
            payload => {
                if let Some((id, range)) = payload.as_section() {
                    module.section(&RawSection { id, data: &bytes[range] });
                }
            }
        }
    }
    Ok(module.finish())
}
