//! WASI on plain data: all handles, buffers and deadlines of a program are values in its image.
//!
//! [`System`] is the operating system of one program; `preview1` and `preview2` are two interfaces to it.
//! A function that would block returns [`Interrupt::Wait`] and is called again later with the same arguments,
//! so it must not have changed anything by then.
//!
//! What a function returns is replayed from logs, so a change to it needs a new version of the image.

mod bodies;
mod channels;
mod clock;
mod conditions;
mod messages;
pub(crate) mod preview1;
pub(crate) mod preview2;
mod resources;
mod system;

pub(crate) use channels::Peer;
pub(crate) use system::{Handles, Interrupt, Outside, System, Version2};

/// A function of the host, and whether the program's stack can be saved at a call of it.
#[derive(Clone, Copy)]
pub(crate) struct Binding<F> {
    pub(crate) function: F,
    pub(crate) may_suspend: bool,
}
