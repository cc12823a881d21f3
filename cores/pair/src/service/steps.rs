//! What each entry does to a service whose program is a process.
//!
//! An entry adds to the backlog, and then gives the process at most one input. So a fault has one input to
//! blame, and every replica finds the same one.

use alloc::vec::Vec;

use super::calls::OpenCall;
use super::clients::ProcessState;
use super::entry::Cause;
use super::process::{Input, Output, Process, ProcessStatus, Source};
use super::program::{Fault, Host, Number};
use super::turn::Turn;

/// Does what a cause asks for. `fault` is why the program failed at it before.
pub(super) fn handle(
    process: &mut dyn Process,
    turn: &mut Turn<'_>,
    cause: &Cause,
    fault: Option<&str>,
) -> Result<(), Fault> {
    // A launch that failed leaves none.
    let Some(mut state) = turn.state.process.take() else { return Ok(()) };
    if let Some(input) = input_for(&mut state, process, turn, cause) {
        if let Input::Data(number, bytes) = &input {
            state.credit(turn, *number, bytes);
        }
        let had_failed = matches!(process.status(), ProcessStatus::Failed(_));
        let outputs = step(process, turn, &input, fault)?;
        carry_out(&mut state, turn, outputs, fault.is_some() || had_failed)?;
    }
    turn.state.process = Some(state);
    Ok(())
}

fn input_for(
    state: &mut ProcessState,
    process: &dyn Process,
    turn: &mut Turn<'_>,
    cause: &Cause,
) -> Option<Input> {
    match cause {
        Cause::Wake => return Some(Input::Wake),
        Cause::Feed => {}
        Cause::Message { channel, received, key, bytes } => {
            state.receive(turn, *channel, *received, key.as_ref(), bytes);
        }
        Cause::Close { channel } => state.close(turn, *channel),
        Cause::Call { call, progress } => {
            state.calls.advance(*call, progress.clone(), &mut state.backlog);
        }
        _ => {
            keep_books(state, turn, cause);
            return None;
        }
    }
    state.backlog.pop(process, state.admits())
}

/// Does a cause for which the program does not run.
fn keep_books(state: &mut ProcessState, turn: &mut Turn<'_>, cause: &Cause) {
    match cause {
        Cause::Open { id, kind } => {
            let number = turn.state.next_number();
            turn.state.channels.open(number, *id, *kind);
        }
        Cause::TakeOver => state.calls.terminate(OpenCall::is_repeatable, &mut state.backlog),
        // The state may be days old, and even a PUT from then must not be repeated.
        Cause::Reseed { seed } => {
            turn.state.reseed(*seed);
            state.calls.terminate(|_| false, &mut state.backlog);
        }
        Cause::Anew { seed } => {
            turn.state.restart_after_loss(*seed);
            state.calls.terminate(|_| false, &mut state.backlog);
            let lost: Vec<Number> = turn.state.channels.all().map(|(number, _)| number).collect();
            for channel in lost {
                state.close(turn, channel);
            }
        }
        // An order of the module that the process replaced.
        Cause::Done { .. } => drop(turn.state.orders.waiting.pop_front()),
        _ => {}
    }
}

/// Gives the process an input. Its lines are logged even if it fails, since they say why.
pub(super) fn step(
    process: &mut dyn Process,
    turn: &mut Turn<'_>,
    input: &Input,
    fault: Option<&str>,
) -> Result<Vec<Output>, Fault> {
    let context = turn.step_context();
    let mut outputs = Vec::new();
    let stepped = if let Some(reason) = fault {
        process.recover(input, reason, context, &mut outputs)
    } else {
        let mut timing = turn.timing();
        let stepped = process.step(input, context, &mut timing, &mut outputs);
        turn.record(&timing);
        stepped
    };
    for output in &outputs {
        if let Output::Log(line) = output {
            turn.log(line);
        }
    }
    stepped.map(|()| outputs)
}

/// `is_undone` says that the requests which fail have changed nothing.
pub(super) fn carry_out(
    state: &mut ProcessState,
    turn: &mut Turn<'_>,
    outputs: Vec<Output>,
    is_undone: bool,
) -> Result<(), Fault> {
    for output in outputs {
        match output {
            Output::Answer(number, answer) => state.answer(turn, number, answer),
            Output::Head(number, head) => state.head(turn, number, head),
            Output::Data(number, bytes) => state.send(turn, number, bytes),
            Output::End(number) => state.end(turn, number),
            Output::HalfClose(number) => state.half_close(turn, number),
            Output::Fail(number, reason) => state.fail(turn, number, reason, is_undone),
            Output::BreakOff(number, reason) => state.break_off(turn, number, reason),
            Output::Call(id, call) => state.calls.begin(turn, id, call)?,
            Output::Cancel(id) => {
                state.calls.cancel(id);
                state.backlog.discard(Source::Call(id));
            }
            Output::Log(_) => {}
        }
    }
    Ok(())
}
