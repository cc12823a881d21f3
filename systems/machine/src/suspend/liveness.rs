//! Which locals may still be read at each label. Only those are saved, so all others need no register or stack slot.

use super::flatten::{Flat, Instruction, Label, Local};
use super::{Budget, too_complex};
use crate::check::ModuleError;

/// Most words of the sets of one function: 256 MiB.
const WORDS_MAX: usize = 32 << 20;

/// Words of a set that count as one step.
const WORDS_PER_STEP: usize = 8;

/// A bit set of locals for each label.
pub(super) struct Live {
    words_per_set: usize,
    sets: Vec<u64>,
}

impl Live {
    fn set(&self, label: Label) -> &[u64] {
        &self.sets[label * self.words_per_set..][..self.words_per_set]
    }

    /// The live locals in ascending order.
    pub(super) fn at(&self, label: Label) -> Vec<Local> {
        let mut locals = Vec::new();
        for (word, first) in self.set(label).iter().zip((0..).step_by(64)) {
            let mut bits = *word;
            while bits != 0 {
                locals.push(first + bits.trailing_zeros());
                bits &= bits - 1;
            }
        }
        locals
    }

    fn add_to(&self, present: &mut [u64], label: Label) {
        for (word, other) in present.iter_mut().zip(self.set(label)) {
            *word |= other;
        }
    }

    fn record(&mut self, present: &[u64], label: Label) {
        self.sets[label * self.words_per_set..][..self.words_per_set].copy_from_slice(present);
    }

    /// Goes through the function backwards. Returns whether the set of a loop's head has grown.
    fn pass(&mut self, flat: &Flat<'_>) -> bool {
        let mut has_grown = false;
        let mut present = vec![0_u64; self.words_per_set];
        for instruction in flat.instructions.iter().rev() {
            match instruction {
                Instruction::Plain(_) | Instruction::EndLoop => {}
                Instruction::Exit(_) | Instruction::Return => present.fill(0),
                Instruction::Get(local) => present[*local as usize / 64] |= 1 << (local % 64),
                Instruction::Set(local) | Instruction::Tee(local) => {
                    present[*local as usize / 64] &= !(1 << (local % 64))
                }
                Instruction::Label(label) | Instruction::Site(label, _) => {
                    self.record(&present, *label)
                }
                Instruction::Loop(head) => {
                    has_grown |= self.set(*head) != present;
                    self.record(&present, *head);
                }
                Instruction::Jump(label) => present.copy_from_slice(self.set(*label)),
                Instruction::JumpIf(label) | Instruction::JumpUnless(label) => {
                    self.add_to(&mut present, *label)
                }
                Instruction::JumpTable(labels) => {
                    present.fill(0);
                    for label in labels {
                        self.add_to(&mut present, *label);
                    }
                }
            }
        }
        has_grown
    }
}

pub(super) fn analyse(flat: &Flat<'_>, budget: &mut Budget) -> Result<Live, ModuleError> {
    let words_per_set = flat.locals.len().div_ceil(64);
    if flat.labels * words_per_set > WORDS_MAX {
        return Err(too_complex());
    }
    let sets_touched = |instruction: &Instruction| match instruction {
        Instruction::Plain(_) | Instruction::Get(_) | Instruction::Set(_) | Instruction::Tee(_) => {
            0
        }
        Instruction::JumpTable(labels) => labels.len(),
        _ => 1,
    };
    let sets_per_pass: usize = flat.instructions.iter().map(sets_touched).sum();
    let mut live = Live { words_per_set, sets: vec![0; flat.labels * words_per_set] };
    loop {
        budget.spend(
            flat.instructions.len() + sets_per_pass * words_per_set.div_ceil(WORDS_PER_STEP),
        )?;
        if !live.pass(flat) {
            return Ok(live);
        }
    }
}
