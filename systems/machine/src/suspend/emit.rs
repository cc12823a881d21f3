//! Writes a flat function as WebAssembly again, with the code that saves and resumes it.
//!
//! The function and each of its loops is a *level*. The blocks for all labels of a level begin at its head, so one
//! jump table there reaches each of its sites, and the head of each inner loop, which has a table of its own.
//!
//! ```text
//!  block $unwind
//!    block $site2  block $site1
//!      if state: jump by state, to code that loads the frame, clears state, and jumps to $site1 or $site2
//!      …  call
//!      if state: store the live locals, and jump to $unwind
//!    end $site1
//!    …
//!  end $unwind
//!  call save, and return
//! ```

use std::ops::Range;

use wasm_encoder::{BlockType, BranchHint, Function, InstructionSink, ValType};

use super::flatten::{Flat, Instruction, Label, Local};
use super::liveness::Live;
use super::registers::{Registers, words, zero};
use super::{Budget, SAVE, too_complex};
use crate::check::ModuleError;

/// The largest function that wasmtime takes, in bytes, and its most locals.
const FUNCTION_BYTES_MAX: usize = 7_654_321;
const LOCALS_MAX: usize = 50_000;

/// Locals for the arguments of `save` behind the first.
const SAVE_LOCALS: u32 = 3;

pub(super) struct Emitted {
    pub(super) function: Function,
    /// They keep the added code out of the way of the program's own.
    pub(super) hints: Vec<BranchHint>,
}

/// The function itself, or one of its loops.
#[derive(Default)]
struct Level<'a> {
    /// In their order.
    labels: Vec<Label>,
    entries: Vec<Entry<'a>>,
    /// The numbers of its sites and those of inner loops. The first of a function is 1.
    sites: Range<u32>,
}

/// Where the jump table of a level leads.
enum Entry<'a> {
    Site(Label, &'a [Local]),
    Loop { head: Label, sites: usize },
}

/// The label before the loop with this head.
const fn before(flat: &Flat<'_>, head: Label) -> Label {
    flat.labels + head
}

/// The levels in the order in which they begin.
fn levels<'a>(flat: &'a Flat<'_>) -> Vec<Level<'a>> {
    let mut levels = vec![Level { sites: 1..1, ..Level::default() }];
    let mut present = 0;
    let mut enclosing = Vec::new();
    for instruction in &flat.instructions {
        let level = &mut levels[present];
        match instruction {
            Instruction::Label(label) => level.labels.push(*label),
            Instruction::Site(label, results) => {
                level.labels.push(*label);
                level.entries.push(Entry::Site(*label, results));
                level.sites.end += 1;
            }
            Instruction::Loop(head) => {
                let sites = level.sites.end..level.sites.end;
                enclosing.push((present, *head));
                present = levels.len();
                levels.push(Level { sites, ..Level::default() });
            }
            Instruction::EndLoop => {
                let sites = level.sites.clone();
                let (outer, head) = enclosing.pop().expect("each loop has begun");
                present = outer;
                if !sites.is_empty() {
                    levels[outer].labels.push(before(flat, head));
                    levels[outer].entries.push(Entry::Loop { head, sites: sites.len() });
                    levels[outer].sites.end = sites.end;
                }
            }
            _ => {}
        }
    }
    levels
}

/// `number` is the function's place among those that can be resumed.
pub(super) fn emit(
    flat: &Flat<'_>,
    live: &Live,
    number: usize,
    registers: &mut Registers,
    budget: &mut Budget,
) -> Result<Emitted, ModuleError> {
    if flat.locals.len() + SAVE_LOCALS as usize > LOCALS_MAX {
        return Err(too_complex());
    }
    let locals = flat.locals[flat.ty.params().len()..].iter().copied();
    let function =
        Function::new_with_locals_types(locals.chain([ValType::I32; SAVE_LOCALS as usize]));
    let mut emitter = Emitter {
        flat,
        live,
        registers,
        function,
        hints: Vec::new(),
        depths: vec![0; 2 * flat.labels],
        depth: 0,
        sites: 0,
    };
    emitter.code().block(BlockType::Empty);
    emitter.body()?;
    emitter.code().unreachable().end();
    emitter.unwind(number);
    emitter.check_size()?;
    // Output costs memory and the compiler's time, so it counts more than a step of the analysis.
    budget.spend(4 * emitter.function.byte_len())?;
    Ok(Emitted { function: emitter.function, hints: emitter.hints })
}

struct Emitter<'a> {
    flat: &'a Flat<'a>,
    live: &'a Live,
    registers: &'a mut Registers,
    function: Function,
    hints: Vec<BranchHint>,
    /// How deeply the block of each label is nested. That of `$unwind` has depth 0.
    depths: Vec<u32>,
    depth: u32,
    /// Sites so far.
    sites: u32,
}

impl Emitter<'_> {
    fn code(&mut self) -> InstructionSink<'_> {
        self.function.instructions()
    }

    fn check_size(&self) -> Result<(), ModuleError> {
        if self.function.byte_len() > FUNCTION_BYTES_MAX { Err(too_complex()) } else { Ok(()) }
    }

    fn block(&mut self) {
        self.code().block(BlockType::Empty);
        self.depth += 1;
    }

    fn end(&mut self) {
        self.code().end();
        self.depth -= 1;
    }

    fn if_state_is_set(&mut self) {
        self.function.instructions().global_get(self.registers.state);
        self.hints.push(BranchHint {
            branch_func_offset: self.function.byte_len() as u32,
            branch_hint_value: 0,
        });
        self.code().if_(BlockType::Empty);
        self.depth += 1;
    }

    fn jump(&mut self, label: Label) {
        self.function.instructions().br(self.depth - self.depths[label]);
    }

    fn type_of(&self, local: Local) -> ValType {
        self.flat.locals[local as usize]
    }

    fn body(&mut self) -> Result<(), ModuleError> {
        let levels = levels(self.flat);
        self.begin_level(&levels[0])?;
        let mut loops = 0;
        for instruction in &self.flat.instructions {
            match instruction {
                Instruction::Plain(range) | Instruction::Exit(range) => {
                    self.function.raw(self.flat.module[range.clone()].iter().copied());
                }
                Instruction::Label(_) | Instruction::EndLoop => self.end(),
                Instruction::Loop(head) => {
                    loops += 1;
                    self.begin_loop(*head, &levels[loops])?;
                }
                Instruction::Site(label, results) => {
                    self.save(*label, results)?;
                    self.end();
                }
                simple => self.simple(simple),
            }
        }
        Ok(())
    }

    fn simple(&mut self, instruction: &Instruction) {
        let relative = |label: &Label| self.depth - self.depths[*label];
        let mut code = self.function.instructions();
        match instruction {
            Instruction::Return => code.return_(),
            Instruction::Get(local) => code.local_get(*local),
            Instruction::Set(local) => code.local_set(*local),
            Instruction::Tee(local) => code.local_tee(*local),
            Instruction::Jump(label) => code.br(relative(label)),
            Instruction::JumpIf(label) => code.br_if(relative(label)),
            Instruction::JumpUnless(label) => code.i32_eqz().br_if(relative(label)),
            Instruction::JumpTable(labels) => {
                let (cases, default) = labels.split_at(labels.len() - 1);
                code.br_table(cases.iter().map(relative), relative(&default[0]))
            }
            _ => unreachable!("`body` writes the other instructions"),
        };
    }

    fn begin_loop(&mut self, head: Label, level: &Level<'_>) -> Result<(), ModuleError> {
        if !level.sites.is_empty() {
            // The label before it.
            self.end();
        }
        self.code().loop_(BlockType::Empty);
        self.depth += 1;
        self.depths[head] = self.depth;
        self.begin_level(level)
    }

    fn begin_level(&mut self, level: &Level<'_>) -> Result<(), ModuleError> {
        for label in level.labels.iter().rev() {
            self.block();
            self.depths[*label] = self.depth;
        }
        if level.entries.is_empty() {
            return Ok(());
        }
        self.if_state_is_set();
        if let [entry] = &level.entries[..] {
            self.enter(entry)?;
        } else {
            self.dispatch(level)?;
        }
        self.end();
        Ok(())
    }

    fn dispatch(&mut self, level: &Level<'_>) -> Result<(), ModuleError> {
        let mut table = Vec::new();
        for (entry, depth) in level.entries.iter().zip(0..) {
            let sites = if let Entry::Loop { sites, .. } = entry { *sites } else { 1 };
            table.extend(std::iter::repeat_n(depth, sites));
            self.block();
        }
        let mut code = self.function.instructions();
        code.global_get(self.registers.state).i32_const(level.sites.start.cast_signed()).i32_sub();
        code.br_table(table, 0);
        for entry in &level.entries {
            self.end();
            self.enter(entry)?;
        }
        Ok(())
    }

    fn enter(&mut self, entry: &Entry<'_>) -> Result<(), ModuleError> {
        match *entry {
            Entry::Site(label, results) => {
                let mut word = 0;
                for local in results.iter().copied().chain(self.frame(label, results)) {
                    let ty = self.type_of(local);
                    self.registers.load(&mut self.function.instructions(), ty, word)?;
                    self.code().local_set(local);
                    word += words([ty]);
                }
                self.function.instructions().i32_const(0).global_set(self.registers.state);
                self.jump(label);
            }
            Entry::Loop { head, .. } => {
                // Without this, the compiler would keep their earlier values alive for a path that never reads them.
                for local in self.live.at(head) {
                    let ty = self.type_of(local);
                    zero(&mut self.code(), ty);
                    self.code().local_set(local);
                }
                self.jump(before(self.flat, head));
            }
        }
        self.check_size()
    }

    /// The locals that are saved at a site. In the registers they follow the results of its call.
    fn frame(&self, label: Label, results: &[Local]) -> Vec<Local> {
        let mut locals = self.live.at(label);
        locals.retain(|local| !results.contains(local));
        locals
    }

    fn save(&mut self, label: Label, results: &[Local]) -> Result<(), ModuleError> {
        self.sites += 1;
        self.if_state_is_set();
        let first = words(results.iter().map(|local| self.type_of(*local)));
        let mut word = first;
        for local in self.frame(label, results) {
            let ty = self.type_of(local);
            self.code().local_get(local);
            self.registers.store(&mut self.function.instructions(), ty, word, local)?;
            word += words([ty]);
        }
        for (value, local) in
            [self.sites, first, word - first].into_iter().zip(self.flat.locals.len() as Local..)
        {
            self.code().i32_const(value.cast_signed()).local_set(local);
        }
        self.function.instructions().br(self.depth);
        self.end();
        self.check_size()
    }

    fn unwind(&mut self, number: usize) {
        let first = self.flat.locals.len() as Local;
        let mut code = self.function.instructions();
        code.i32_const(number as i32);
        for local in first..first + SAVE_LOCALS {
            code.local_get(local);
        }
        code.call(SAVE);
        for result in self.flat.ty.results() {
            zero(&mut code, *result);
        }
        code.end();
    }
}
