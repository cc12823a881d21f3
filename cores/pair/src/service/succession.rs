//! How a process begins, and how one program takes the place of another. The old one stays if that fails.

use alloc::boxed::Box;
use alloc::string::ToString;
use alloc::vec::Vec;

use super::channels::Reply;
use super::clients::ProcessState;
use super::process::{Input, Launch, Process, ProcessStatus, Setup};
use super::program::{Event, Fault, ModuleId, Modules, Program};
use super::state::Timers;
use super::steps;
use super::turn::Turn;
use crate::limits::START_STEPS_MAX;

const REPLACED: &str = "the service was restarted or upgraded";

type BoxedProgram = Box<dyn Program + Send>;

/// Prepares the first process of a service, which starts at the next [`Wake`](super::Cause::Wake).
pub(super) fn launch(
    modules: &mut impl Modules,
    program: &mut dyn Program,
    turn: &mut Turn<'_>,
    launch: &Launch,
    setup: Option<&Setup>,
) -> Result<(), Fault> {
    let process = program.process_mut().ok_or_else(|| Fault::new("it is not a WASI program"))?;
    process.launch(launch, None)?;
    set_up(modules, process, turn, setup)?;
    turn.state.process = Some(ProcessState::new(process.kind()));
    Ok(())
}

fn set_up(
    modules: &mut impl Modules,
    process: &mut dyn Process,
    turn: &Turn<'_>,
    setup: Option<&Setup>,
) -> Result<(), Fault> {
    let Some(setup) = setup else { return Ok(()) };
    let files = setup.files.map(|id| modules.file_set(id)).transpose()?;
    process.set_up(files.as_ref(), turn.state.time_ms)
}

/// The new program loads what the old one saves.
pub(super) fn upgrade(
    modules: &mut impl Modules,
    program: &mut BoxedProgram,
    turn: &mut Turn<'_>,
    module: ModuleId,
) -> Result<(), Fault> {
    let mut next = modules.make(module)?;
    if program.process().is_some() || next.process().is_some() {
        return Err(Fault::new("an upgrade from or to a WASI program cannot keep the memory"));
    }
    let saved = program.save(turn)?;
    next.load(&saved, turn)?;
    *program = next;
    turn.state.module = module;
    Ok(())
}

/// The new program starts with its initial memory. A process gets the files of a process.
pub(super) fn replace(
    modules: &mut impl Modules,
    program: &mut BoxedProgram,
    turn: &mut Turn<'_>,
    module: ModuleId,
    launch: &Launch,
    setup: Option<&Setup>,
) -> Result<(), Fault> {
    let mut next = modules.make(module)?;
    let kind = next.process().map(Process::kind);
    let mut inherited = turn.state.process.take().filter(|state| Some(state.kind) == kind);
    if let Some(state) = inherited.as_mut().filter(|_| setup.is_some()) {
        state.settle_begun_answers(turn);
    }
    match &mut inherited {
        Some(state) => state.pass_on(turn, REPLACED),
        None => interrupt_all(turn),
    }
    turn.state.timers = Timers::default();
    if let Some(process) = next.process_mut() {
        let files = program.process_mut().map(Process::files);
        process.launch(launch, files.as_ref())?;
        set_up(modules, process, turn, setup)?;
        let mut state = inherited.unwrap_or_else(|| ProcessState::new(process.kind()));
        start(process, &mut state, turn)?;
        turn.state.process = Some(state);
    } else {
        next.handle(Event::Start, turn)?;
    }
    *program = next;
    turn.state.module = module;
    Ok(())
}

/// Runs a successor until it first waits, within the entry, so that a failure undoes the replacement.
fn start(
    process: &mut dyn Process,
    state: &mut ProcessState,
    turn: &mut Turn<'_>,
) -> Result<(), Fault> {
    for _ in 0..START_STEPS_MAX {
        if *process.status() != ProcessStatus::Starting {
            break;
        }
        let outputs = steps::step(process, turn, &Input::Wake, None)?;
        steps::carry_out(state, turn, outputs, false)?;
    }
    match process.status() {
        ProcessStatus::Failed(reason) => Err(Fault::new(reason)),
        ProcessStatus::Starting | ProcessStatus::Running => Ok(()),
    }
}

/// Ends every connection and every open request.
fn interrupt_all(turn: &mut Turn<'_>) {
    turn.state.answers.free_all();
    let channels = turn.state.channels.all();
    let clients: Vec<_> = channels.map(|(number, known)| known.request.unwrap_or(number)).collect();
    for client in clients {
        turn.reply_only(client, Reply::Interrupted(REPLACED.to_string()));
    }
}
