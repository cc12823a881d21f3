//! Finds the state before the request for which a handler is suspended.
//!
//! A handler that traps after it has waited goes back to that state, and an image must have it. A snapshot before
//! each request would cost more than most requests do, and is hardly ever needed. So the process keeps its last
//! checkpoint and the inputs since, and replays those when the state is asked for. Replicas do that at different
//! times, and come to the same result.

use onefold_pair::process::{CallProgress, Input, StepContext};
use onefold_pair::{Fault, Timing};

use super::WasiProcess;
use super::image::{Checkpoint, decode, encode};
use super::schedule::Phase;
use crate::wasi::Outside;

/// The cost of a journal, in fuel, from which a new checkpoint is taken between two requests. A large memory takes
/// longer to look at, and adds one for each byte.
const JOURNAL_COST_MAX: u64 = 200_000_000;

/// During a request a checkpoint needs a replay, so it waits for this many times that cost.
const SUSPENDED_FACTOR: u64 = 3;

/// What an input costs, and each of its bytes. They bound the journal's memory.
const COST_PER_INPUT: u64 = 10_000;
const COST_PER_BYTE: u64 = 32;

/// A handler's last checkpoint, and what has happened since.
pub(super) struct Journal {
    base: Checkpoint,
    /// Each with the readings of the clock in its step.
    inputs: Vec<(Input, StepContext, Vec<u64>)>,
    /// The last input before which the handler had no request. `None` if its request is that of the checkpoint.
    last_idle: Option<usize>,
    cost: u64,
}

impl Journal {
    pub(super) const fn new(base: Checkpoint) -> Self {
        Self { base, inputs: Vec::new(), last_idle: None, cost: 0 }
    }

    pub(super) fn record(
        &mut self,
        input: &Input,
        context: StepContext,
        timing: &Timing,
        phase_before: Phase,
        fuel: u64,
    ) {
        if phase_before == Phase::Idle {
            self.last_idle = Some(self.inputs.len());
        }
        let bytes = match input {
            Input::Request { message: bytes, .. }
            | Input::Data(_, bytes)
            | Input::Call(_, CallProgress::Piece(bytes)) => bytes.len(),
            Input::Call(_, CallProgress::Head { headers, .. }) => {
                headers.iter().map(|(name, value)| name.len() + value.len()).sum()
            }
            _ => 0,
        };
        self.cost += fuel + COST_PER_INPUT + COST_PER_BYTE * bytes as u64;
        self.inputs.push((input.clone(), context, timing.readings.clone()));
    }
}

impl WasiProcess {
    const fn is_handling(&self) -> bool {
        matches!(self.schedule.phase, Phase::Handling { .. })
    }

    /// Whether a handler has a request of whose answer nothing has left.
    pub(super) fn may_undo_request(&self) -> bool {
        self.is_handling() && !self.guest.system().has_answer_begun()
    }

    /// Whether a handler should take a checkpoint before its next input.
    pub(super) fn is_checkpoint_due(&self) -> bool {
        let factor = if self.is_handling() { SUSPENDED_FACTOR } else { 1 };
        let most = factor * (JOURNAL_COST_MAX + self.guest.memory_bytes());
        self.journal.as_ref().is_none_or(|journal| journal.cost > most)
    }

    /// The whole state. If the replay fails, which takes a machine without memory, so does the next step.
    pub(super) fn checkpoint(&mut self) -> Checkpoint {
        let outside = &self.guest.system().outside;
        let control = match &outside.version2 {
            Some(version2) => encode(&(&self.schedule, outside, version2)),
            None => encode(&(&self.schedule, outside)),
        };
        let mut checkpoint = Checkpoint {
            is_version2: self.is_version2(),
            present: self.guest.snapshot(),
            before_request: None,
            control,
        };
        if let Some(journal) = self.journal.take().filter(|_| self.may_undo_request())
            && let Err(fault) = self.add_before_request(journal, &mut checkpoint)
        {
            self.broken = Some(fault);
        }
        self.begin_journal(&checkpoint);
        checkpoint
    }

    pub(super) fn begin_journal(&mut self, base: &Checkpoint) {
        self.journal = self.is_handler().then(|| Journal::new(base.clone()));
    }

    fn add_before_request(
        &mut self,
        journal: Journal,
        checkpoint: &mut Checkpoint,
    ) -> Result<(), Fault> {
        let Some(last_idle) = journal.last_idle else {
            checkpoint.before_request = journal.base.before_request;
            return Ok(());
        };
        self.install(&journal.base)?;
        for (input, context, readings) in journal.inputs.into_iter().take(last_idle) {
            self.advance(&input, context, &mut Timing::repeating(readings), &mut Vec::new())?;
        }
        checkpoint.before_request = Some(self.guest.snapshot());
        self.install(checkpoint)
    }

    pub(super) fn install(&mut self, checkpoint: &Checkpoint) -> Result<(), Fault> {
        let (schedule, outside) = if checkpoint.is_version2 {
            let (schedule, mut outside, version2): (_, Outside, _) = decode(&checkpoint.control)?;
            outside.version2 = Some(version2);
            (schedule, outside)
        } else {
            decode(&checkpoint.control)?
        };
        self.guest.restore(&checkpoint.present)?;
        self.guest.system_mut().outside = outside;
        self.schedule = schedule;
        Ok(())
    }
}
