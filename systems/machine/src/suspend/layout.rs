//! Where a function saves and restores each of its locals.
//!
//! The function and each of its loops is a *level*. A resumed call goes from the head of one level to that of the next,
//! and at last to its site. A local that is live at a head is restored before it. If each site restored it, the
//! compiler would take it for one that changes there, and copy it around in every round of the loop: an interpreter
//! then runs four times as long.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::Budget;
use super::flatten::{Flat, Instruction, Label, Local};
use super::liveness::Live;
use super::registers::words;
use crate::check::ModuleError;

/// The function itself, or one of its loops.
#[derive(Default)]
pub(super) struct Level {
    /// In their order.
    pub(super) labels: Vec<Label>,
    pub(super) entries: Vec<Entry>,
    /// The locals that a resumed call has restored when it comes to the head.
    pub(super) restored: BTreeSet<Local>,
    /// Those of them that the loop never sets. All its sites share the code that saves them.
    pub(super) invariant: BTreeSet<Local>,
}

/// Where a resumed call jumps from the head of a level: behind a site, or before an inner loop.
pub(super) struct Entry {
    /// The number of the first site that it leads to. They are counted from 1.
    pub(super) first_site: u32,
    pub(super) label: Label,
    /// The label whose live locals it needs.
    pub(super) live_at: Label,
    /// For a site, the locals that take the results of its call.
    pub(super) results: Option<Vec<Local>>,
}

pub(super) struct Layout {
    /// In the order in which they begin.
    pub(super) levels: Vec<Level>,
    /// The first register of each local that is live at some site.
    pub(super) registers: BTreeMap<Local, u32>,
    /// All those registers. The ones before them have the results of a call.
    pub(super) frame: Range<u32>,
}

/// A loop that has begun.
struct Open {
    outer_level: usize,
    head: Label,
    position: usize,
}

pub(super) fn plan(
    flat: &Flat<'_>,
    live: &Live,
    budget: &mut Budget,
) -> Result<Layout, ModuleError> {
    let words_of =
        |locals: &[Local]| words(locals.iter().map(|local| flat.locals[*local as usize]));
    // A resumed call gets its parameters as arguments.
    let parameters = (0..flat.ty.params().len() as Local).collect();
    let mut levels = vec![Level { restored: parameters, ..Level::default() }];
    let mut present = 0;
    let mut loops = Vec::new();
    let mut last_set_at = vec![0; flat.locals.len()];
    let mut saved = BTreeSet::new();
    let mut result_words = 0;
    let mut sites = 0;
    for (position, instruction) in flat.instructions.iter().enumerate() {
        let level = &mut levels[present];
        match instruction {
            Instruction::Set(local) | Instruction::Tee(local) => {
                last_set_at[*local as usize] = position
            }
            Instruction::Label(label) => level.labels.push(*label),
            Instruction::Site(label, results) => {
                sites += 1;
                level.labels.push(*label);
                level.entries.push(Entry {
                    first_site: sites,
                    label: *label,
                    live_at: *label,
                    results: Some(results.clone()),
                });
                let locals = live.at(*label);
                budget.spend(locals.len() * (1 + results.len()))?;
                saved.extend(locals.into_iter().filter(|local| !results.contains(local)));
                result_words = result_words.max(words_of(results));
            }
            Instruction::Loop(head) => {
                loops.push(Open { outer_level: present, head: *head, position });
                present = levels.len();
                levels.push(Level::default());
            }
            Instruction::EndLoop => {
                let open = loops.pop().expect("each loop has begun");
                present = open.outer_level;
                level.restored = live.at(open.head).into_iter().collect();
                budget.spend(16 * level.restored.len())?;
                let is_invariant = |local: &Local| last_set_at[*local as usize] <= open.position;
                level.invariant = level.restored.iter().copied().filter(is_invariant).collect();
                let Some(&Entry { first_site, .. }) = level.entries.first() else { continue };
                // Each loop has a second label, before it.
                let label = flat.labels + open.head;
                levels[present].labels.push(label);
                levels[present].entries.push(Entry {
                    first_site,
                    label,
                    live_at: open.head,
                    results: None,
                });
            }
            _ => {}
        }
    }
    let mut frame = result_words..result_words;
    let mut registers = BTreeMap::new();
    for local in saved {
        registers.insert(local, frame.end);
        frame.end += words_of(&[local]);
    }
    Ok(Layout { levels, registers, frame })
}
