//! Writes a flat function as WebAssembly again, with the code that saves and resumes it.
//!
//! The blocks for all labels of a [`Level`] begin at its head, so a jump from there reaches each of its sites.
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

use wasm_encoder::{BlockType, BranchHint, Function, InstructionSink, ValType};

use super::flatten::{Flat, Instruction, Label, Local};
use super::layout::{Entry, Layout, Level};
use super::liveness::Live;
use super::registers::{Registers, words, zero};
use super::{SAVE, too_complex};
use crate::check::ModuleError;

/// The largest function that wasmtime takes, in bytes, and its most locals.
const FUNCTION_BYTES_MAX: usize = 7_654_321;
const LOCALS_MAX: usize = 50_000;

pub(super) struct Emitted {
    pub(super) function: Function,
    /// They keep the added code out of the way of the program's own.
    pub(super) hints: Vec<BranchHint>,
}

/// `number` is the function's place among those that can be resumed.
pub(super) fn emit(
    flat: &Flat<'_>,
    live: &Live,
    layout: &Layout,
    number: usize,
    registers: &mut Registers,
) -> Result<Emitted, ModuleError> {
    if flat.locals.len() > LOCALS_MAX {
        return Err(too_complex());
    }
    let function =
        Function::new_with_locals_types(flat.locals[flat.ty.params().len()..].iter().copied());
    let mut emitter = Emitter {
        flat,
        live,
        layout,
        registers,
        function,
        hints: Vec::new(),
        depths: vec![0; 2 * flat.labels],
        depth: 0,
        level: Open { level: &layout.levels[0], unwind_depth: 0 },
        outer_levels: Vec::new(),
        sites: 0,
    };
    emitter.code().block(BlockType::Empty);
    emitter.body()?;
    emitter.code().unreachable().end();
    emitter.unwind(number);
    emitter.check_size()?;
    Ok(Emitted { function: emitter.function, hints: emitter.hints })
}

/// A level that has begun, and the block behind which it saves its invariant locals.
#[derive(Clone, Copy)]
struct Open<'a> {
    level: &'a Level,
    unwind_depth: u32,
}

struct Emitter<'a> {
    flat: &'a Flat<'a>,
    live: &'a Live,
    layout: &'a Layout,
    registers: &'a mut Registers,
    function: Function,
    hints: Vec<BranchHint>,
    /// How deeply the block of each label is nested. That of `$unwind` has depth 0.
    depths: Vec<u32>,
    depth: u32,
    level: Open<'a>,
    outer_levels: Vec<Open<'a>>,
    /// Sites so far.
    sites: u32,
}

impl<'a> Emitter<'a> {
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
        self.if_unlikely();
    }

    fn if_unlikely(&mut self) {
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
        self.begin_level()?;
        let mut loops = 0;
        for instruction in &self.flat.instructions {
            match instruction {
                Instruction::Plain(range) | Instruction::Exit(range) => {
                    self.function.raw(self.flat.module[range.clone()].iter().copied());
                }
                Instruction::Label(_) => self.end(),
                Instruction::EndLoop => self.end_loop()?,
                Instruction::Loop(head) => {
                    loops += 1;
                    self.begin_loop(*head, &self.layout.levels[loops])?;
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

    fn begin_loop(&mut self, head: Label, level: &'a Level) -> Result<(), ModuleError> {
        if !level.entries.is_empty() {
            // The label before it ends. The blocks are for leaving it, and for unwinding.
            self.end();
            self.block();
            self.block();
        }
        // Cranelift sees that a value stays the same in a loop only if an instruction has made it, and not a join
        // of paths such as that with a resumed call. It removes this `select` afterwards.
        for local in level.invariant.difference(&self.level.level.invariant) {
            let ty = self.type_of(*local);
            self.code()
                .local_get(*local)
                .local_get(*local)
                .i32_const(1)
                .typed_select(ty)
                .local_set(*local);
        }
        self.outer_levels.push(self.level);
        self.level = Open { level, unwind_depth: self.depth };
        self.code().loop_(BlockType::Empty);
        self.depth += 1;
        self.depths[head] = self.depth;
        self.begin_level()
    }

    fn end_loop(&mut self) -> Result<(), ModuleError> {
        let inner = self.level.level;
        self.level = self.outer_levels.pop().expect("each loop has begun");
        self.end();
        if !inner.entries.is_empty() {
            self.code().br(1);
            self.end();
            self.store_and_unwind(inner.invariant.iter().copied())?;
            self.end();
        }
        Ok(())
    }

    fn begin_level(&mut self) -> Result<(), ModuleError> {
        let level = self.level.level;
        for label in level.labels.iter().rev() {
            self.block();
            self.depths[*label] = self.depth;
        }
        let Some((first, others)) = level.entries.split_first() else { return Ok(()) };
        self.if_state_is_set();
        // The last entry comes first. Cranelift orders blocks depth-first, and so puts each entry beside its site. In
        // any other order the loaded values would all be alive at once, and each would get a stack slot of its own.
        for entry in others.iter().rev() {
            let mut code = self.function.instructions();
            code.global_get(self.registers.state)
                .i32_const(entry.first_site.cast_signed())
                .i32_ge_u();
            self.if_unlikely();
            self.enter(entry)?;
            self.end();
        }
        self.enter(first)?;
        self.end();
        Ok(())
    }

    fn load(&mut self, local: Local, word: Option<u32>) -> Result<(), ModuleError> {
        let ty = self.type_of(local);
        self.registers.load(&mut self.function.instructions(), ty, word)?;
        self.code().local_set(local);
        Ok(())
    }

    fn enter(&mut self, entry: &Entry) -> Result<(), ModuleError> {
        let results = entry.results.as_deref().unwrap_or_default();
        for local in self.live.at(entry.live_at) {
            if !self.level.level.restored.contains(&local) && !results.contains(&local) {
                self.load(local, self.layout.registers.get(&local).copied())?;
            }
        }
        let mut word = 0;
        for result in results {
            self.load(*result, Some(word))?;
            word += words([self.type_of(*result)]);
        }
        if entry.results.is_some() {
            self.function.instructions().i32_const(0).global_set(self.registers.state);
        }
        self.jump(entry.label);
        self.check_size()
    }

    fn save(&mut self, label: Label, results: &[Local]) -> Result<(), ModuleError> {
        self.sites += 1;
        self.if_state_is_set();
        self.function
            .instructions()
            .i32_const(self.sites.cast_signed())
            .global_set(self.registers.state);
        self.store_and_unwind(
            self.live.at(label).into_iter().filter(|local| !results.contains(local)),
        )?;
        self.end();
        Ok(())
    }

    /// Stores those of the locals that the present level does not save itself, and goes on to where it does.
    fn store_and_unwind(&mut self, locals: impl Iterator<Item = Local>) -> Result<(), ModuleError> {
        let Open { level, unwind_depth } = self.level;
        for local in locals.filter(|local| !level.invariant.contains(local)) {
            let Some(word) = self.layout.registers.get(&local) else { continue };
            let ty = self.type_of(local);
            self.code().local_get(local);
            self.registers.store(&mut self.function.instructions(), ty, *word, local)?;
        }
        self.function.instructions().br(self.depth - unwind_depth);
        self.check_size()
    }

    fn unwind(&mut self, number: usize) {
        let frame = &self.layout.frame;
        let mut code = self.function.instructions();
        code.i32_const(number as i32).global_get(self.registers.state);
        code.i32_const(frame.start.cast_signed()).i32_const(frame.len() as i32);
        code.call(SAVE);
        for result in self.flat.ty.results() {
            zero(&mut code, *result);
        }
        code.end();
    }
}
