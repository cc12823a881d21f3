//! When a WASI program runs, and for how long.

use std::time::Duration;

use onefold_pair::process::{Input, Output, ProcessKind, ProcessStatus, StepContext};
use onefold_pair::{Budget, Fault, Number, Timing};
use serde::{Deserialize, Serialize};

use super::WasiProcess;
use super::guest::{Entry, Outcome};
use super::host::Slicing;
use crate::limits::{
    BUSY_EVENTS_MAX, HANDLER_GRACE_MS, HANDLER_STALL_MS_MAX, RETRY_TIME_FACTOR, SLICES_PER_EVENT,
    START_SLEEP_MS_MAX, UNWINDING_MS_MIN,
};
use crate::watchdog::{fuel_for, overrun};

/// Which call of the program is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    /// None has been made.
    New,
    /// The start functions of its modules.
    Initializing,
    Main,
    /// A handler has no request.
    Idle,
    /// The request fails at the deadline, which moves on while its bytes do.
    Handling {
        request: Number,
        deadline_ms: u64,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Schedule {
    pub(super) status: ProcessStatus,
    pub(super) phase: Phase,
    /// The program can go on, with the subject that it has.
    pub(super) has_yielded: bool,
    /// What it has used since it last waited or took input.
    pub(super) busy_fuel: u64,
    /// Traps of `main` in a row for which no connection was to blame.
    pub(super) traps: u32,
    /// After one of those, it does not run before this time.
    pub(super) retry_at_ms: u64,
}

impl Schedule {
    pub(super) const NEW: Self = Self {
        status: ProcessStatus::Starting,
        phase: Phase::New,
        has_yielded: false,
        busy_fuel: 0,
        traps: 0,
        retry_at_ms: 0,
    };
}

const fn client_of(input: &Input) -> Option<Number> {
    match input {
        Input::Request { number, .. }
        | Input::Opened(number, _)
        | Input::Data(number, _)
        | Input::End(number)
        | Input::Closed(number)
        | Input::Delivered(number, _) => Some(*number),
        Input::Wake | Input::Call(..) => None,
    }
}

impl WasiProcess {
    /// When the program can run without further input.
    pub(super) fn due_ms(&self) -> Option<u64> {
        let system = self.guest.system();
        let due_ms = match self.schedule.phase {
            _ if matches!(self.schedule.status, ProcessStatus::Failed(_)) => None,
            _ if self.schedule.has_yielded => Some(0),
            Phase::New => Some(0),
            Phase::Idle => system.next_client().map(|_| 0),
            Phase::Initializing | Phase::Main => system.wait_ends_ms(),
            Phase::Handling { deadline_ms, .. } => {
                Some(system.wait_ends_ms().unwrap_or(u64::MAX).min(deadline_ms))
            }
        };
        due_ms.map(|due_ms| due_ms.max(self.schedule.retry_at_ms))
    }

    /// Takes an input, and runs the program if it can go on. Returns the fuel that it has used.
    pub(super) fn advance(
        &mut self,
        input: &Input,
        context: StepContext,
        timing: &mut Timing,
        outputs: &mut Vec<Output>,
    ) -> Result<u64, Fault> {
        self.take(input, context);
        // A program that computes gets one slice for each wake-up, so that many inputs do not delay each other.
        let is_its_turn = !self.schedule.has_yielded || *input == Input::Wake;
        let is_due = self.due_ms().is_some_and(|due_ms| due_ms <= context.time_ms);
        let used =
            if is_its_turn && is_due { self.run_timed(context.time_ms, timing) } else { Ok(0) };
        self.guest.system_mut().end_step(outputs);
        used.map_err(|fault| self.attribute(fault))
    }

    pub(super) fn take(&mut self, input: &Input, context: StepContext) {
        let system = self.guest.system_mut();
        system.begin_step(input, context);
        if let ProcessStatus::Failed(reason) = &self.schedule.status {
            system.abort_all(reason);
        }
        let client = client_of(input);
        match &mut self.schedule.phase {
            Phase::Main if !self.schedule.has_yielded => system.outside.subject = client,
            Phase::Handling { request, deadline_ms } if client == Some(*request) => {
                // One whose answer has begun cannot be undone. It learns of the end at its next write, and returns.
                let is_undone = matches!(input, Input::Closed(_)) && !system.has_answer_begun();
                let more_ms = if is_undone { HANDLER_GRACE_MS } else { HANDLER_STALL_MS_MAX };
                *deadline_ms = context.time_ms.saturating_add(more_ms);
            }
            _ => {}
        }
    }

    /// Runs the program, and adds up how long it has computed without a pause.
    fn run_timed(&mut self, time_ms: u64, timing: &mut Timing) -> Result<u64, Fault> {
        self.guest.system_mut().start_stopwatch(timing);
        let budget = self.extended(&timing.budget);
        let used = self.run(time_ms, &budget);
        let elapsed = self.guest.system_mut().stop_stopwatch(timing);
        let Budget::Time { limit_ms, .. } = budget else { return used };
        let is_busy = used.is_err() || self.schedule.busy_fuel > 0;
        self.busy_time = if is_busy { self.busy_time + elapsed } else { Duration::ZERO };
        if used.is_ok() && self.busy_time > Duration::from_millis(limit_ms) {
            return Err(overrun(limit_ms));
        }
        used
    }

    /// The budget of this try. Unwinding is never undone, nor is work that no request can be blamed for. So their time
    /// is better spent than the memory lost.
    fn extended(&self, budget: &Budget) -> Budget {
        let mut budget = budget.clone();
        if let Budget::Time { limit_ms, .. } = &mut budget {
            *limit_ms *= RETRY_TIME_FACTOR.pow(self.schedule.traps);
            let is_handling = matches!(self.schedule.phase, Phase::Handling { .. });
            if is_handling && self.guest.system().is_answer_stopped() {
                *limit_ms = UNWINDING_MS_MIN.max(*limit_ms);
            }
        }
        budget
    }

    fn slicing(&self) -> Slicing {
        let may_be_stopped = self.template.can_unwind && self.guest.system().has_answer_begun();
        match (&self.schedule.status, self.template.kind) {
            _ if !self.is_version2() => Slicing::Anywhere,
            (ProcessStatus::Starting, _) => Slicing::Never,
            (_, ProcessKind::Command) => Slicing::BetweenRequests,
            (_, ProcessKind::Handler) if may_be_stopped => Slicing::Never,
            (_, ProcessKind::Handler) => Slicing::Anywhere,
        }
    }

    /// Whether a program that waits is still on its way to its first client. The runtime of Go sleeps a moment even
    /// before it reports a panic.
    fn is_starting(&self) -> bool {
        self.is_version2()
            && self.schedule.status == ProcessStatus::Starting
            && !self.guest.system().awaits_clients()
    }

    /// Like [`Self::enter`], but a program that starts sleeps within its step, so that its failure undoes an upgrade.
    fn enter_and_start(&mut self, time_ms: u64) -> Result<Outcome, Fault> {
        let until_ms = self.guest.system().time_ms().saturating_add(START_SLEEP_MS_MAX);
        loop {
            let outcome = self.enter(time_ms)?;
            let system = self.guest.system();
            let sleeps =
                outcome == Outcome::Waits && self.is_starting() && !system.has_open_calls();
            match sleeps.then(|| system.wait_ends_ms()).flatten() {
                Some(due_ms) if due_ms <= until_ms => self.guest.system_mut().sleep_until(due_ms),
                _ => return Ok(outcome),
            }
        }
    }

    fn run(&mut self, time_ms: u64, budget: &Budget) -> Result<u64, Fault> {
        let is_version2 = self.is_version2();
        if self.template.needs_version2 && !is_version2 {
            return Err(Fault::new(
                "it uses `onefold:service`, which needs format level 5; when all nodes are upgraded, run `onefold upgrade finish`",
            ));
        }
        let slice = self.limits.fuel_per_event / SLICES_PER_EVENT;
        let fuel = fuel_for(budget, self.limits) + slice;
        self.guest.refuel(fuel, slice, self.slicing())?;
        let busy_time = if self.schedule.busy_fuel > 0 { self.busy_time } else { Duration::ZERO };
        let watched = self.guest.watch(budget, busy_time);
        let outcome = self.enter_and_start(time_ms)?;
        drop(watched);
        let used = fuel - self.guest.fuel();

        let is_starting = self.is_starting() && self.guest.system().has_open_calls();
        let schedule = &mut self.schedule;
        let system = self.guest.system_mut();
        schedule.has_yielded = matches!(outcome, Outcome::Yielded | Outcome::Polled);
        // An event loop that polls serves its other clients.
        let is_serving = is_version2 && outcome == Outcome::Polled && schedule.phase == Phase::Main;
        let is_busy = schedule.has_yielded && !system.step.has_taken_input && !is_serving;
        if !(is_busy && is_version2) {
            schedule.traps = 0;
        }
        schedule.busy_fuel = if is_busy { schedule.busy_fuel.saturating_add(used) } else { 0 };
        let busy_fuel_max = match budget {
            Budget::Fuel => self.limits.fuel_per_event.saturating_mul(BUSY_EVENTS_MAX),
            Budget::Time { .. } | Budget::Repetition => fuel,
        };
        if schedule.busy_fuel > busy_fuel_max {
            return Err(Fault::new(
                "it worked for too long without waiting for anything; does it loop?",
            ));
        }
        match (outcome, schedule.phase) {
            (Outcome::Yielded | Outcome::Polled, _) => system.flush_calls(),
            (Outcome::Waits, _) => {
                system.flush();
                if system.step.has_streamed
                    && let Phase::Handling { deadline_ms, .. } = &mut schedule.phase
                {
                    *deadline_ms = time_ms.saturating_add(HANDLER_STALL_MS_MAX);
                }
                if !is_starting {
                    schedule.status = ProcessStatus::Running;
                }
            }
            (Outcome::Returned | Outcome::Exited, Phase::Main) => {
                let reason = "its `main` has ended, with exit code 0; a service has to listen, and keep running";
                system.close_all(reason);
                system.end_line();
                system.log(reason);
                schedule.status = ProcessStatus::Failed(reason.to_owned());
            }
            (Outcome::Exited, _) => return Err(Fault::new("it exited with code 0")),
            (Outcome::Returned, Phase::Handling { .. }) => self.end_request()?,
            (Outcome::Returned, _) => {
                schedule.phase = Phase::Idle;
                schedule.status = ProcessStatus::Running;
            }
        }
        Ok(used)
    }

    /// Makes or resumes the call that is due. A step works on one request at most, so that a trap has one to blame.
    fn enter(&mut self, time_ms: u64) -> Result<Outcome, Fault> {
        let entry = match self.schedule.phase {
            Phase::New => {
                self.schedule.phase = Phase::Initializing;
                Entry::Initialize
            }
            Phase::Idle => {
                let system = self.guest.system_mut();
                let request = system.next_client().expect("an idle handler is due for a request");
                self.schedule.phase = Phase::Handling {
                    request,
                    deadline_ms: time_ms.saturating_add(HANDLER_STALL_MS_MAX),
                };
                Entry::Handler(system.begin_request(request)?)
            }
            Phase::Handling { deadline_ms, .. } if time_ms >= deadline_ms => {
                return Err(Fault::new(format_args!(
                    "its handler has not returned {} s after its client left, or {} s after the last byte of the request or answer",
                    HANDLER_GRACE_MS / 1000,
                    HANDLER_STALL_MS_MAX / 1000
                )));
            }
            Phase::Initializing | Phase::Main | Phase::Handling { .. } => Entry::Resume,
        };
        let outcome = self.guest.call(entry)?;
        let is_initialized =
            self.schedule.phase == Phase::Initializing && outcome == Outcome::Returned;
        if is_initialized && self.template.kind == ProcessKind::Command {
            self.schedule.phase = Phase::Main;
            return self.guest.call(Entry::Main);
        }
        Ok(outcome)
    }

    fn end_request(&mut self) -> Result<(), Fault> {
        let system = self.guest.system_mut();
        system.end_request()?;
        if system.outside.launch.is_fresh {
            self.schedule.phase = Phase::New;
            return self.guest.renew(&self.pristine);
        }
        system.reclaim();
        self.schedule.phase = Phase::Idle;
        Ok(())
    }
}
