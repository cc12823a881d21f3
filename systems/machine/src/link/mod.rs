//! Links a WASI program statically into one core module.
//!
//! A component is a recipe that instantiates several core modules and connects them to each other and to the host.
//! Following it here, and not at run time, leaves one instance whose state can be taken, makes calls between the
//! modules direct, and lets the suspension pass see the whole program. A module of preview 1 is the simple case.
//!
//! ```text
//!  component ──┐
//!              ├──▶ plan: instances, and what their imports are ──▶ merge ──▶ one module
//!  command ────┘
//! ```

mod command;
mod component;
mod merge;
mod module;
mod plan;

use onefold_pair::process::ProcessKind;
use wasmparser::Parser;

pub(crate) use self::command::is_command;
pub(crate) use self::plan::HostFunction;
use crate::check::ModuleError;

/// The module from which a linked program imports its host functions, each under its number.
pub(crate) const HOST: &str = "host";

/// The export that runs the start functions of all modules.
pub(crate) const INITIALIZE: &str = "initialize";

/// The export that runs `main`, or the handler with the handles of a request and its response-outparam.
pub(crate) const ENTER: &str = "enter";

/// The export of the `realloc` with this number.
pub(crate) fn allocator_name(number: usize) -> String {
    format!("allocator:{number}")
}

/// A program as one module.
pub(crate) struct Linked {
    pub(crate) bytes: Vec<u8>,
    pub(crate) outline: Outline,
}

/// What the host has to know of a linked program.
pub(crate) struct Outline {
    pub(crate) kind: ProcessKind,
    pub(crate) is_preview1: bool,
    /// It is a handler with a function that runs at its start.
    pub(crate) has_startup: bool,
    pub(crate) imports: Vec<Import>,
    pub(crate) allocators: usize,
}

/// A function that a linked program imports.
pub(crate) struct Import {
    /// What the program calls it.
    pub(crate) name: String,
    pub(crate) function: HostFunction,
    /// If so, it has a further result, which is 1 if the program has to suspend itself and then call again.
    pub(crate) may_suspend: bool,
}

impl Import {
    /// Whether an event loop calls it to look for other work.
    pub(crate) fn is_poll(&self) -> bool {
        matches!(&*self.name, "poll" | "poll_oneoff" | "pollable.ready" | "sched_yield")
    }
}

/// Links a component, or a module for which [`is_command`] holds.
pub(crate) fn link(bytes: &[u8]) -> Result<Linked, ModuleError> {
    let is_preview1 = !Parser::is_component(bytes);
    let (plan, entry) = if is_preview1 { command::plan(bytes)? } else { component::plan(bytes)? };
    let bytes = merge::merge(&plan, &entry)?;
    let outline = Outline {
        kind: entry.kind(),
        is_preview1,
        has_startup: !entry.startup().is_empty(),
        allocators: plan.allocators.len(),
        imports: plan.imports,
    };
    Ok(Linked { bytes, outline })
}
