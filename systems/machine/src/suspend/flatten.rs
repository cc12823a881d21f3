//! Turns a function's blocks and conditionals into labels and jumps, so that a resumed call can jump to any site.
//!
//! Only loops stay nested. The operand stack is empty at each label and jump: its values wait in further locals,
//! one for each depth and type, which the compiler turns back into the same values.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use wasm_encoder::{FuncType, ValType};
use wasmparser::{
    BlockType, BrTable, FuncValidator, FunctionBody, Operator, OperatorsReader, ValidatorResources,
};

use super::reach::Reach;
use super::{Budget, too_complex};
use crate::check::ModuleError;

/// Most instructions of a flat function. More would not fit into the largest function that wasmtime takes.
const INSTRUCTIONS_MAX: usize = 8 << 20;

pub(super) type Label = usize;
pub(super) type Local = u32;

pub(super) enum Instruction {
    /// These bytes of the module, which neither jump nor use locals.
    Plain(Range<usize>),
    /// The same for an instruction that leaves the function.
    Exit(Range<usize>),
    Return,
    Get(Local),
    Set(Local),
    Tee(Local),
    Label(Label),
    /// A loop begins, whose head has this label.
    Loop(Label),
    EndLoop,
    Jump(Label),
    JumpIf(Label),
    JumpUnless(Label),
    /// The last label is the default.
    JumpTable(Vec<Label>),
    /// A call that can suspend has returned, and its results are in these locals. It is resumed at the label.
    Site(Label, Vec<Local>),
}

pub(super) struct Flat<'a> {
    pub(super) module: &'a [u8],
    pub(super) ty: &'a FuncType,
    /// With the parameters.
    pub(super) locals: Vec<ValType>,
    pub(super) instructions: Vec<Instruction>,
    pub(super) labels: usize,
}

/// A block, loop or conditional that has begun, or the function itself.
#[derive(Clone, Copy)]
struct Frame {
    /// Where a branch to it goes.
    label: Label,
    /// The depth of the operand stack below it.
    height: usize,
    /// How many operands a branch to it takes along.
    arity: usize,
    is_loop: bool,
    /// The label of an `if` whose `else` has not come.
    otherwise: Option<Label>,
}

pub(super) fn flatten<'a>(
    module: &'a [u8],
    body: &FunctionBody<'_>,
    mut validator: FuncValidator<ValidatorResources>,
    reach: &'a Reach,
    budget: &mut Budget,
) -> Result<Flat<'a>, ModuleError> {
    let mut reader = body.get_binary_reader();
    validator.read_locals(&mut reader)?;
    let locals = (0..validator.len_locals()).filter_map(|local| validator.get_local_type(local));
    let locals: Vec<ValType> = locals.map(TryInto::try_into).collect::<Result<_, _>>()?;
    budget.spend(locals.len())?;
    let ty = reach.type_of(validator.index());
    let mut flattener = Flattener {
        flat: Flat { module, ty, locals, instructions: Vec::new(), labels: 0 },
        validator,
        reach,
        budget,
        frames: Vec::new(),
        slots: HashMap::new(),
        is_targeted: Vec::new(),
        is_reachable: true,
        skipped_depth: 0,
    };
    let label = flattener.new_label();
    flattener.frames.push(Frame {
        label,
        height: 0,
        arity: ty.results().len(),
        is_loop: false,
        otherwise: None,
    });
    let mut operators = OperatorsReader::new(reader);
    while !operators.eof() {
        let (operator, start) = operators.read_with_offset()?;
        flattener.translate(&operator, start..operators.original_position())?;
        flattener.check_size()?;
    }
    if flattener.is_reachable {
        flattener.push(Instruction::Return);
    }
    Ok(flattener.flat)
}

struct Flattener<'a, 'b> {
    flat: Flat<'a>,
    /// Knows the types of the operands.
    validator: FuncValidator<ValidatorResources>,
    reach: &'a Reach,
    budget: &'b mut Budget,
    frames: Vec<Frame>,
    /// The local for an operand, by its depth and type.
    slots: HashMap<(usize, ValType), Local>,
    /// Whether anything jumps to a label.
    is_targeted: Vec<bool>,
    /// Code that cannot be reached is left out.
    is_reachable: bool,
    /// Blocks that have begun in such code.
    skipped_depth: usize,
}

impl Flattener<'_, '_> {
    fn translate(
        &mut self,
        operator: &Operator<'_>,
        range: Range<usize>,
    ) -> Result<(), ModuleError> {
        use Operator::{Block, Br, BrIf, BrTable, Else, End, If, Loop};
        let is_control = matches!(
            operator,
            Loop { .. } | If { .. } | Else | End | Br { .. } | BrIf { .. } | BrTable { .. }
        );
        // The operands before the instruction.
        let operands = if is_control && self.is_reachable { self.operands()? } else { Vec::new() };
        self.validator.op(range.start, operator)?;
        if !self.is_reachable {
            match operator {
                Block { .. } | Loop { .. } | If { .. } => self.skipped_depth += 1,
                End if self.skipped_depth > 0 => self.skipped_depth -= 1,
                End => self.end(&operands)?,
                Else if self.skipped_depth == 0 => self.otherwise(&operands)?,
                _ => {}
            }
            return Ok(());
        }
        match *operator {
            Block { blockty } => {
                self.begin(blockty, false, None);
            }
            Loop { blockty } => {
                self.spill(&operands);
                let head = self.begin(blockty, true, None);
                self.push(Instruction::Loop(head));
                self.reload(&operands);
            }
            If { blockty } => {
                let otherwise = self.new_label();
                self.is_targeted[otherwise] = true;
                let operands = self.spill_below_top(&operands);
                self.push(Instruction::JumpUnless(otherwise));
                self.begin(blockty, false, Some(otherwise));
                self.reload(operands);
            }
            Else => self.otherwise(&operands)?,
            End => self.end(&operands)?,
            Br { relative_depth } => {
                self.spill(&operands);
                self.branch(relative_depth, &operands);
                self.is_reachable = false;
            }
            BrIf { relative_depth } => self.branch_if(relative_depth, &operands),
            BrTable { ref targets } => self.branch_table(targets, &operands)?,
            Operator::LocalGet { local_index } => self.push(Instruction::Get(local_index)),
            Operator::LocalSet { local_index } => self.push(Instruction::Set(local_index)),
            Operator::LocalTee { local_index } => self.push(Instruction::Tee(local_index)),
            Operator::Return
            | Operator::Unreachable
            | Operator::ReturnCall { .. }
            | Operator::ReturnCallIndirect { .. } => {
                self.push(Instruction::Exit(range));
                self.is_reachable = false;
            }
            _ => {
                self.copy(range);
                if let Some(results) = self.reach.results_of_site(operator) {
                    self.site(results)?;
                }
            }
        }
        Ok(())
    }

    fn push(&mut self, instruction: Instruction) {
        self.flat.instructions.push(instruction);
    }

    fn check_size(&self) -> Result<(), ModuleError> {
        if self.flat.instructions.len() > INSTRUCTIONS_MAX { Err(too_complex()) } else { Ok(()) }
    }

    fn copy(&mut self, range: Range<usize>) {
        match self.flat.instructions.last_mut() {
            Some(Instruction::Plain(last)) if last.end == range.start => last.end = range.end,
            _ => self.push(Instruction::Plain(range)),
        }
    }

    fn new_label(&mut self) -> Label {
        self.is_targeted.push(false);
        self.flat.labels += 1;
        self.flat.labels - 1
    }

    fn slot(&mut self, depth: usize, ty: ValType) -> Local {
        *self.slots.entry((depth, ty)).or_insert_with(|| {
            self.flat.locals.push(ty);
            self.flat.locals.len() as Local - 1
        })
    }

    /// The locals for all present operands, from the bottom.
    fn operands(&mut self) -> Result<Vec<Local>, ModuleError> {
        let height = self.validator.operand_stack_height() as usize;
        self.budget.spend(height)?;
        let mut slots = Vec::new();
        for depth in 0..height {
            let ty = self.validator.get_operand_type(height - 1 - depth).flatten();
            let ty = match ty.expect("the operands of reachable code have types") {
                // The validator knows the exact type of `ref.func`.
                wasmparser::ValType::Ref(_) => ValType::FUNCREF,
                ty => ty.try_into()?,
            };
            slots.push(self.slot(depth, ty));
        }
        Ok(slots)
    }

    fn spill(&mut self, operands: &[Local]) {
        self.flat.instructions.extend(operands.iter().rev().copied().map(Instruction::Set));
    }

    fn reload(&mut self, operands: &[Local]) {
        self.flat.instructions.extend(operands.iter().copied().map(Instruction::Get));
    }

    /// Leaves only the condition of a branch on the stack, and returns the other operands.
    fn spill_below_top<'o>(&mut self, operands: &'o [Local]) -> &'o [Local] {
        let (below, top) = operands.split_at(operands.len() - 1);
        if !below.is_empty() {
            self.spill(operands);
            self.reload(top);
        }
        below
    }

    fn begin(&mut self, ty: BlockType, is_loop: bool, otherwise: Option<Label>) -> Label {
        let (parameters, results) = match ty {
            BlockType::Empty => (0, 0),
            BlockType::Type(_) => (0, 1),
            BlockType::FuncType(index) => {
                let ty = &self.reach.types[index as usize];
                (ty.params().len(), ty.results().len())
            }
        };
        let label = self.new_label();
        let height = self.validator.operand_stack_height() as usize - parameters;
        let arity = if is_loop { parameters } else { results };
        self.frames.push(Frame { label, height, arity, is_loop, otherwise });
        label
    }

    fn otherwise(&mut self, operands: &[Local]) -> Result<(), ModuleError> {
        if self.is_reachable {
            self.spill(operands);
            self.branch(0, operands);
        }
        let label = self.frames.last_mut().and_then(|frame| frame.otherwise.take());
        self.land(label)
    }

    fn end(&mut self, operands: &[Local]) -> Result<(), ModuleError> {
        let frame = self.frames.pop().expect("the validator has matched the end");
        if frame.is_loop {
            self.spill(operands);
            self.push(Instruction::EndLoop);
            self.reload(operands);
            return Ok(());
        }
        let labels = frame.otherwise.into_iter().chain([frame.label]);
        let labels: Vec<_> = labels.filter(|label| self.is_targeted[*label]).collect();
        if labels.is_empty() {
            return Ok(());
        }
        self.spill(operands);
        self.land(labels)
    }

    /// Goes on at labels to which something has jumped.
    fn land(&mut self, labels: impl IntoIterator<Item = Label>) -> Result<(), ModuleError> {
        self.flat.instructions.extend(labels.into_iter().map(Instruction::Label));
        self.is_reachable = true;
        let operands = self.operands()?;
        self.reload(&operands);
        Ok(())
    }

    fn target(&mut self, relative_depth: u32) -> Frame {
        let frame = self.frames[self.frames.len() - 1 - relative_depth as usize];
        self.is_targeted[frame.label] = true;
        frame
    }

    /// The label of a branch whose operands are already where its target expects them.
    fn direct_label(&mut self, relative_depth: u32, operands: &[Local]) -> Option<Label> {
        let frame = self.target(relative_depth);
        (frame.arity == 0 || frame.height + frame.arity == operands.len()).then_some(frame.label)
    }

    /// Branches, with operands that have been spilled.
    fn branch(&mut self, relative_depth: u32, operands: &[Local]) {
        let frame = self.target(relative_depth);
        for (from, depth) in operands[operands.len() - frame.arity..].iter().zip(frame.height..) {
            let to = self.slot(depth, self.flat.locals[*from as usize]);
            if to != *from {
                self.push(Instruction::Get(*from));
                self.push(Instruction::Set(to));
            }
        }
        self.push(Instruction::Jump(frame.label));
    }

    fn branch_if(&mut self, relative_depth: u32, operands: &[Local]) {
        let operands = self.spill_below_top(operands);
        if let Some(label) = self.direct_label(relative_depth, operands) {
            self.push(Instruction::JumpIf(label));
        } else {
            let not_taken = self.new_label();
            self.push(Instruction::JumpUnless(not_taken));
            self.branch(relative_depth, operands);
            self.push(Instruction::Label(not_taken));
        }
        self.reload(operands);
    }

    fn branch_table(
        &mut self,
        targets: &BrTable<'_>,
        operands: &[Local],
    ) -> Result<(), ModuleError> {
        let operands = self.spill_below_top(operands);
        let mut indirect = BTreeMap::new();
        let mut labels = Vec::new();
        for depth in targets.targets().chain([Ok(targets.default())]) {
            let depth = depth?;
            let direct = self.direct_label(depth, operands);
            labels.push(
                direct
                    .unwrap_or_else(|| *indirect.entry(depth).or_insert_with(|| self.new_label())),
            );
        }
        self.push(Instruction::JumpTable(labels));
        for (depth, label) in indirect {
            self.push(Instruction::Label(label));
            self.branch(depth, operands);
            self.check_size()?;
        }
        self.is_reachable = false;
        Ok(())
    }

    fn site(&mut self, results: usize) -> Result<(), ModuleError> {
        let operands = self.operands()?;
        let label = self.new_label();
        self.spill(&operands);
        self.push(Instruction::Site(label, operands[operands.len() - results..].to_vec()));
        self.reload(&operands);
        Ok(())
    }
}
