//! The reasons of faults.

use onefold_pair::Fault;
use wasmtime::{Trap, WasmBacktrace};

use crate::limits::FRAMES_MAX;

/// Says why a program failed, for whoever wrote it. A program that gives up can tell its reason only by logging
/// it before.
pub(crate) fn explain(
    error: &wasmtime::Error,
    last_line: &str,
    refused_at: Option<usize>,
) -> Fault {
    if let Some(fault) = error.downcast_ref::<Fault>() {
        return fault.clone();
    }
    let trap = error.downcast_ref::<Trap>();
    let has_said_why = trap == Some(&Trap::UnreachableCodeReached) && !last_line.is_empty();
    let reason = match trap {
        _ if has_said_why => format!("it gave up: {last_line}"),
        Some(Trap::OutOfFuel) => "it worked for too long on one event".to_string(),
        Some(Trap::StackOverflow) => "its functions call each other too deeply".to_string(),
        Some(trap) => trap.to_string(),
        None => error.root_cause().to_string(),
    };
    // Whoever says why was called only to give up.
    let place = if has_said_why { String::new() } else { call_stack(error) };
    let memory = refused_at.map_or_else(String::new, |bytes| {
        format!("; its memory may not grow beyond {} MiB", bytes >> 20)
    });
    Fault::new(format_args!("{reason}{place}{memory}"))
}

/// The innermost functions at a trap, to append to its reason; empty if they have no names.
pub(crate) fn call_stack(error: &wasmtime::Error) -> String {
    let frames = error.downcast_ref::<WasmBacktrace>().map(WasmBacktrace::frames);
    let names = frames.unwrap_or_default().iter().filter_map(|frame| frame.func_name());
    let names = names.map(|name| format!("{:#}", rustc_demangle::demangle(name)));
    let names: Vec<_> = names.take(FRAMES_MAX).collect();
    if names.is_empty() { String::new() } else { format!(", in {}", names.join(" < ")) }
}
