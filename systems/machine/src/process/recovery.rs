//! Who bears the cost when a WASI program traps.

use std::time::Duration;

use onefold_pair::process::ProcessStatus;
use onefold_pair::{Fault, INTERRUPTED, Number};

use super::WasiProcess;
use super::schedule::{Phase, Schedule};
use crate::limits::{HANDLER_GRACE_MS, TRAP_RETRY_MS, TRAPS_MAX};
use crate::wasi::Peer;

/// What the reason of a fault in background work begins with, before its number. Replicas learn only the reason.
const BACKGROUND_TASK: &str = "background task ";

impl WasiProcess {
    /// Names the background task in which a fault has happened, if it was one.
    pub(super) fn attribute(&self, fault: Fault) -> Fault {
        let version2 = self.guest.system().outside.version2.as_ref();
        let running = version2.map_or(0, |version2| version2.background.running);
        if running == 0 || fault.0 == INTERRUPTED {
            return fault;
        }
        Fault::new(format_args!("{BACKGROUND_TASK}{running} has failed, and is dropped: {fault}"))
    }

    /// Draws the consequences of a trap, in the state before the program ran. A request that can be undone has been.
    pub(super) fn blame(&mut self, reason: &str, time_ms: u64) -> Result<(), Fault> {
        let system = self.guest.system_mut();
        if let Some(version2) = &mut system.outside.version2 {
            let named =
                reason.strip_prefix(BACKGROUND_TASK).and_then(|rest| rest.split(' ').next());
            let failed = named.and_then(|number| number.parse().ok());
            version2.background.failed = failed.unwrap_or(version2.background.failed);
            version2.background.running = 0;
        }
        match self.schedule.phase {
            Phase::Idle => {
                if let Some(request) = system.next_client() {
                    system.abort(Peer::Client(request), reason);
                }
                self.busy_time = Duration::ZERO;
            }
            Phase::Handling { request, deadline_ms } if system.has_answer_begun() => {
                let grace_ends_ms = time_ms.saturating_add(HANDLER_GRACE_MS);
                if self.template.can_unwind && system.stop_answer(request, reason) {
                    self.try_again(request, grace_ends_ms);
                } else if time_ms < deadline_ms && system.mute_answer(request) {
                    // Many handlers give up when a write fails. In this try none does.
                    self.try_again(request, deadline_ms.min(grace_ends_ms));
                } else {
                    self.abandon(request, reason)?;
                }
            }
            Phase::Handling { request, .. } => {
                system.abort(Peer::Client(request), reason);
                self.become_idle();
            }
            Phase::Main if self.schedule.status == ProcessStatus::Running => {
                self.blame_connection(reason, time_ms);
            }
            Phase::New | Phase::Initializing | Phase::Main => self.fail(reason),
        }
        Ok(())
    }

    /// Has the handler go on from where it last waited.
    fn try_again(&mut self, request: Number, deadline_ms: u64) {
        self.schedule.phase = Phase::Handling { request, deadline_ms };
        self.schedule.has_yielded = true;
        self.schedule.busy_fuel = 0;
        self.busy_time = Duration::ZERO;
    }

    /// Ends a call of the handler where it last waited. Its memory stays, since the client may have read of it.
    fn abandon(&mut self, request: Number, reason: &str) -> Result<(), Fault> {
        self.guest.system_mut().break_off_answer(request, reason);
        self.guest.drop_stack(&self.pristine)?;
        self.become_idle();
        if self.guest.system().outside.launch.is_fresh {
            self.schedule.phase = Phase::New;
            return self.guest.renew(&self.pristine);
        }
        self.guest.system_mut().log(
            "the handler was stopped in the middle of its answer, and what it had done stays; \
             if it held a lock, so that later requests fail, restart the service",
        );
        Ok(())
    }

    fn become_idle(&mut self) {
        self.guest.system_mut().cancel_calls();
        self.schedule =
            Schedule { status: ProcessStatus::Running, phase: Phase::Idle, ..Schedule::NEW };
        self.busy_time = Duration::ZERO;
    }

    fn blame_connection(&mut self, reason: &str, time_ms: u64) {
        let system = self.guest.system_mut();
        if let Some(subject) = system.outside.subject
            && (system.reset(subject, reason) || system.end_cleanly(subject))
        {
            self.busy_time = Duration::ZERO;
            return;
        }
        // The next try is about no connection, so that new clients are not blamed in turn.
        system.outside.subject = None;
        let schedule = &mut self.schedule;
        schedule.has_yielded = true;
        schedule.traps += 1;
        schedule.retry_at_ms = time_ms.saturating_add(TRAP_RETRY_MS);
        if schedule.traps >= TRAPS_MAX {
            self.fail(reason);
        }
    }

    fn fail(&mut self, reason: &str) {
        self.guest.system_mut().abort_all(reason);
        self.schedule.status = ProcessStatus::Failed(reason.to_owned());
    }
}
