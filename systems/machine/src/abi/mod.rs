//! The canonical ABI of the component model: how values pass between a component's memory and the host.
//!
//! It is driven by the types that the component itself declares for its imports. So any version 0.2.x of WASI
//! links, and a declaration that does not fit the host's function is a fault of the program.

mod lift;
mod lower;
mod types;
mod value;

pub(crate) use lift::lift_arguments;
pub(crate) use lower::{Allocator, lower_result};
pub(crate) use types::Signature;
pub(crate) use value::{Arguments, Value};
